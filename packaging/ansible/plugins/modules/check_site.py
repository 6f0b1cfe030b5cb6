"""Refuses a site whose CA this host does not trust, or whose secrets for this host nobody has."""

import base64
import json

from ..module_utils import leftovers, site
from ..module_utils.host import Json, serve


def check_site(files: str) -> Json:
    """`files` is from the lookup tocsin.cluster.files, which also refuses an edited site."""
    packed = json.loads(base64.b64decode(files))
    contents = {name: base64.b64decode(content) for name, content in packed["files"].items()}

    site.refuse_foreign_authority(contents["ca.crt"])
    site.require_secrets(contents, packed["site"]["token_hash"])

    applied = site.applied_revision()
    return {
        "revision": packed["site"]["revision"],
        "is_older": bool(applied) and applied not in packed["site"]["known_revisions"],
        "installed": leftovers.installed(),
    }


if __name__ == "__main__":
    serve(check_site, files={"required": True, "no_log": True})
