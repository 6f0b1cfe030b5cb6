"""Waits until this host's node is ready."""

import time

from ..module_utils import contact, unit
from ..module_utils.host import Failure, Json, serve, wait_until

# A node whose login hides its readiness gets this long to join its peers.
SETTLE_SECONDS = 10


def ready(address: str, seconds: int) -> Json:
    if not wait_until(seconds, lambda: is_ready(address)):
        raise Failure("The node is not ready. See `tocsin doctor` and `journalctl -u tocsin-node`.")
    return {"is_ready": True}


def is_ready(address: str) -> bool:
    node = contact.find("node", address)
    if node:
        members = node.report["members"]
        return any(it["ready"] for it in members if it["name"] == node.report["node"])

    url = contact.node_url()
    if not url or not unit.is_running("node"):
        return False

    status = contact.anonymous_status(url, "/-/ready")
    started = int(unit.show("node", "ActiveEnterTimestampMonotonic")) / 1e6
    return status == 200 or (status == 401 and time.monotonic() - started > SETTLE_SECONDS)


if __name__ == "__main__":
    serve(ready, address={"default": ""}, seconds={"type": "int", "default": 60})
