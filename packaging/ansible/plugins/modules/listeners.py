"""Returns the addresses, as `IP:PORT`, at which tocsin-lb or HAProxy listens on this host.

Of the `earlier` addresses, `kept` has those that the configuration has not removed. `causes` says
why the `closed` addresses accept no connection.
"""

import ipaddress
import shutil
from typing import List, Tuple

from ..module_utils import balancer, unit
from ..module_utils.host import Json, output, serve, warn


def listeners(earlier: List[str], closed: List[str]) -> Json:
    if not (shutil.which("ip") and shutil.which("ss")):
        warn("the balancer's addresses are not checked, because ip or ss is not installed")
        return {"addresses": [], "kept": [], "causes": []}

    binds = bound_sockets()
    held = host_addresses()

    def is_bound(ip: str, port: str) -> bool:
        return any((host, port) in binds for host in (ip, "*", "::" if ":" in ip else "0.0.0.0"))

    # A socket may be bound to a virtual address that another host holds.
    ips = {*held, *(host for host, _ in binds if is_external(host))}
    addresses = {balancer.join(ip, port) for ip in ips for _, port in binds if is_bound(ip, port)}

    kept = [address for address in earlier if not binds or is_bound(*balancer.split(address))]
    for address in earlier:
        if address not in kept:
            warn(f"the balancer's configuration no longer has {address}")

    causes = [f"{address}: {cause(address, bool(binds), held)}" for address in closed]
    return {"addresses": sorted(addresses), "kept": kept, "causes": causes}


def bound_sockets() -> List[Tuple[str, str]]:
    owners = ('("haproxy",', f",pid={unit.show('lb', 'MainPID')},")
    lines = output(["ss", "--listening", "--tcp", "--numeric", "--processes"]).splitlines()
    binds = [balancer.split(line.split()[3]) for line in lines if any(it in line for it in owners)]

    # A socket that is bound to an interface has `%NAME` after its address.
    return [(host.partition("%")[0].strip("[]"), port) for host, port in binds]


def host_addresses() -> List[str]:
    """Without the temporary addresses of IPv6, which expire."""
    lines = [line.split() for line in output(["ip", "-oneline", "address"]).splitlines()]
    ips = [words[3].partition("/")[0] for words in lines if "temporary" not in words]
    return list(filter(is_external, ips))


def is_external(host: str) -> bool:
    try:
        ip = ipaddress.ip_address(host)
    except ValueError:
        return False
    return not (ip.is_unspecified or ip.is_loopback or ip.is_link_local)


def cause(address: str, is_running: bool, held: List[str]) -> str:
    if not is_running:
        return "no balancer is running; see `journalctl -u tocsin-lb -u haproxy`."
    if balancer.split(address)[0] in held:
        return "the balancer listens there, so a firewall probably blocks the port."
    return (
        "the host does not have this IP address. keepalived has probably withdrawn it because a "
        "check fails; see `journalctl -u keepalived`, and use the check of "
        "/usr/share/doc/tocsin/examples/keepalived.conf."
    )


if __name__ == "__main__":
    serve(
        listeners,
        earlier={"type": "list", "elements": "str", "default": []},
        closed={"type": "list", "elements": "str", "default": []},
    )
