"""Refuses a site whose CA this host does not trust."""

import base64
import json

from ..module_utils import site
from ..module_utils.host import Json, serve


def check_site(files: str) -> Json:
    """`files` is from the lookup tocsin.cluster.files, which also refuses an outdated site."""
    packed = json.loads(base64.b64decode(files))

    site.refuse_foreign_authority(base64.b64decode(packed["files"]["ca.crt"]))
    return {"revision": packed["revisions"][-1]}


if __name__ == "__main__":
    serve(check_site, files={"required": True, "no_log": True})
