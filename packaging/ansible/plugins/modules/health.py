"""Runs `tocsin doctor` until the cluster has no fault beyond the expected ones."""

from typing import List, Optional

from ..module_utils import balancer, contact, unit
from ..module_utils.host import Json, serve, wait_until

SECONDS = 60
ABSENCE_CODES = ("peer_down", "peer_unreachable", "peer_not_joined", "server_down")
UNCHECKED = (
    "Not checked: tocsin-{} requires a login for its health report. Set a viewer's login with "
    "http.config.file in /etc/amtool/config.yml."
)


def health(role: str, address: str, expected: List[str], only: List[str]) -> Json:
    """With `only`, a list of addresses and of `BACKEND/SERVER`, other nodes may be absent."""
    found: Optional[contact.Contact] = None

    def is_acceptable() -> bool:
        nonlocal found
        found = contact.find(role, address)
        if found is None:
            return is_locked(role)

        report = found.report
        faults = [it for it in report["findings"] if it["severity"] in ("error", "warning")]

        # A balancer may lack the nodes' reports; each node is asked too.
        is_known = report["verdict"] != "unknown" or role == "lb"
        return is_known and all(
            fault["code"] in expected or is_left_out(fault, report, only) for fault in faults
        )

    has_passed = wait_until(SECONDS, is_acceptable)
    if has_passed and found is None:
        return {"has_passed": True, "lines": [UNCHECKED.format(role)]}

    text = (found or contact.Contact()).doctor("simple")
    return {"has_passed": has_passed, "lines": text.splitlines()}


def is_locked(role: str) -> bool:
    if not unit.is_running(role):
        return False

    urls = [contact.node_url()] if role == "node" else [c.url for c in contact.balancer_contacts()]
    statuses = [contact.anonymous_status(url, "/api/v2/status/health") for url in urls if url]
    return 401 in statuses or 403 in statuses


def is_left_out(finding: Json, report: Json, only: List[str]) -> bool:
    if not only or finding["code"] not in ABSENCE_CODES:
        return False

    subject = finding["subject"]
    if finding["code"] == "server_down":
        # Only the balancer knows its servers, and is asked too.
        return not any(name.endswith(f"/{subject}") for name in only)

    known = report["members"]
    addresses = [it["address"] for it in known if subject in (it["name"], it.get("displayName"))]
    return not any(balancer.split(address)[0] in only for address in [subject, *addresses])


if __name__ == "__main__":
    serve(
        health,
        role={"choices": ["node", "lb"], "required": True},
        address={"required": True},
        expected={"type": "list", "elements": "str", "default": []},
        only={"type": "list", "elements": "str", "default": []},
    )
