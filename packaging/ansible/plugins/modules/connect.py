"""Finds which addresses of another host accept a TCP connection from this host."""

import socket
from concurrent.futures import ThreadPoolExecutor
from typing import List, Optional

from ..module_utils import balancer, links
from ..module_utils.host import Json, serve, wait_until

# How long a virtual address may take to return or to move.
RETURN_SECONDS = 30


def connect(addresses: List[str], stable_seconds: Optional[int]) -> Json:
    """With `stable_seconds`, waits until all addresses have accepted connections for that long."""
    if stable_seconds is not None:
        return {"closed": unstable(addresses, stable_seconds)}

    # Both hosts may have an address, such as that of a container bridge.
    foreign = [it for it in addresses if not links.is_own(balancer.split(it)[0], "", "")]
    return {"open": sorted(set(foreign).difference(closed(foreign)))}


def unstable(addresses: List[str], seconds: int) -> List[str]:
    found: List[str] = []

    def is_any_closed() -> bool:
        nonlocal found
        found = closed(addresses)
        return bool(found)

    wait_until(RETURN_SECONDS, lambda: not wait_until(seconds, is_any_closed))
    return found


def closed(addresses: List[str]) -> List[str]:
    with ThreadPoolExecutor(max_workers=32) as pool:
        return [it for it, is_open in zip(addresses, pool.map(accepts, addresses)) if not is_open]


def accepts(address: str) -> bool:
    host, port = balancer.split(address)
    try:
        socket.create_connection((host, int(port)), balancer.TIMEOUT_SECONDS).close()
    except OSError:
        return False
    return True


if __name__ == "__main__":
    serve(
        connect,
        addresses={"type": "list", "elements": "str", "required": True},
        stable_seconds={"type": "int"},
    )
