"""Returns the members of `amtool cluster credentials`; none if the node cannot be asked."""

import json

from ..module_utils import contact
from ..module_utils.host import INSTALLED, Json, run, serve, warn


def credentials(address: str) -> Json:
    node = contact.find("node", address) or contact.Contact(contact.node_url())
    done = run([INSTALLED, "amtool", *node.amtool_options(), "cluster", "credentials", "-ojson"])
    if not done.stdout:
        warn(done.stderr)
    return {"members": json.loads(done.stdout or "{}").get("members", [])}


if __name__ == "__main__":
    serve(credentials, address={"required": True})
