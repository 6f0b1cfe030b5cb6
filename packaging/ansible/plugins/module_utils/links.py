"""Decides on a node whether each balancer can use that node before, during and after a change."""

import ipaddress
import socket
from typing import List

from . import unit
from .endpoint import Endpoint
from .host import STAGE, Failure, Json, warn

# This node's servers by balancer, from before its restart until they have passed a check.
AWAITED = STAGE / "awaited.json"


def check(present: Endpoint, future: Endpoint, name: str, described: Json, address: str) -> Json:
    """`described` is a balancer's `SERVERS`. Fails if the change would break the link."""

    def servers(time: str, node: Endpoint) -> List[Json]:
        candidates = [server for server in described[time] if server["port"] in node.ports]
        return [
            server
            for server in candidates
            if any(is_own(host, address, described["address"]) for host in server["hosts"])
        ]

    def working(time: str, node: Endpoint) -> List[str]:
        found = servers(time, node)
        return [it["name"] for it in found if not node.objection(it, described["authorities"])]

    serving = working("future", future)
    if servers("future", future) and not serving:
        server = servers("future", future)[0]
        why = future.objection(server, described["authorities"])
        message = f"{name} would be unable to use this node as server {server['name']}: {why}"

        # A fault that exists already must not block other changes.
        if server not in servers("present", present) or working("present", present):
            raise Failure(message)
        warn(message)

    # For a node that stays as it runs, the balancer's probe knows better than this prediction.
    differs = present.differs_from(future)
    is_predicted = differs or not unit.is_running("node")
    return {
        "serving": serving,
        "gained": serving if is_predicted else [],
        "judged": [server["name"] for server in servers("future", present) if is_predicted],
        "needs_bridge": differs and bool(serving and working("present", present)),
    }


def is_own(host: str, address: str, balancer_address: str) -> bool:
    """Whether a balancer means this node by `host`."""
    if host == address:
        return True

    try:
        ip = ipaddress.ip_address(host)
        if ip.is_loopback:
            return address == balancer_address

        # This only selects a route, and sends nothing.
        family = socket.AF_INET if ip.version == 4 else socket.AF_INET6
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((host, 9))
            return ipaddress.ip_address(probe.getsockname()[0]) == ip
    except (OSError, ValueError):
        return False
