"""The bridge: an lb.yml for the time in which the nodes change their scheme, port or certificates.

The bridge keeps the present frontends, and lists each node with both its present and its future
settings. Alerts go to all servers, so a post succeeds whichever settings a node needs.
"""

import json
from pathlib import Path
from typing import Dict

from . import balancer, tree
from .host import CONFIG, Json, output
from .service import Service

# Holds copies of the servers' TLS files, which may keep their names and change their contents.
DIRECTORY = CONFIG / "lb.yml.bridge"
ORIGINAL = DIRECTORY / "original"

FAST_CHECK = {
    "interval": "500ms",
    "fast_interval": "0s",
    "down_interval": "0s",
    "fall": 1,
    "rise": 1,
    "init": "up",
}
# A check that only connects would pass with the wrong scheme, which gets status 400.
ANY_RESPONSE = {"mode": "http", "tls": True, "expect": ["200-399", "401-499"]}


def exists() -> bool:
    return ORIGINAL.exists()


def install(service: Service) -> None:
    tree.write(service.overlay, "lb.yml", balancer.FUTURE_CONFIG.read_bytes())
    present = service.present_settings()["lb"]
    future = service.future_settings()["lb"]
    states = balancer.states(present) or {}

    backends = []
    for old in present["backends"]:
        new = successor(old, future)
        servers: Dict[str, Json] = {}

        # Under their final names, these servers keep their health when the bridge ends.
        for _, server in balancer.servers([new]):
            servers[server["name"]] = bridged(server, service.future_path)

        for name, server in balancer.servers([old]):
            if not states.get(name, {}).get("status", "").startswith(("DRAIN", "MAINT")):
                servers.update(predecessors(server))

        backends.append({
            **old,
            "alerts": {**old["alerts"], "mode": "fanout"},
            "timeouts": {**old["timeouts"], "check": "5s"},
            "servers": list(servers.values()),
        })

    text = output([service.program, "setup", "backends", CONFIG / "lb.yml"], json.dumps(backends))
    if not exists():
        tree.write(DIRECTORY, ORIGINAL.name, (CONFIG / "lb.yml").read_bytes())
    balancer.load({"lb.yml": text.encode()})


def successor(backend: Json, future: Json) -> Json:
    by_name: Dict[str, Json] = {new["name"]: new for new in future["backends"]}
    return by_name.get(backend["name"], by_name[future["frontends"][0]["default_backend"]])


def bridged(server: Json, locate: balancer.Locate) -> Json:
    check = {**server["health_check"], **FAST_CHECK}
    if not balancer.statuses(server):
        check.update(ANY_RESPONSE)
    result: Json = {**server, "check": True, "slow_start": "0s", "health_check": check}

    if server.get("tls"):
        result["tls"] = dict(server["tls"])
        for key in filter(server["tls"].get, ["ca_file", "cert_file", "key_file"]):
            content = locate(Path("/", server["tls"][key])).read_bytes()
            tree.write(DIRECTORY, tree.digest(content), content)
            result["tls"][key] = str(DIRECTORY / tree.digest(content))
    return result


def predecessors(server: Json) -> Dict[str, Json]:
    """A present server by its IP addresses: two servers would divide a host name's addresses."""
    host, port = balancer.split(server["address"])
    server = bridged(server, Path)
    server["health_check"]["host"] = server["health_check"]["host"] or server["address"]
    if server.get("tls"):
        server["tls"]["server_name"] = server["tls"].get("server_name") or host

    found = {}
    for address in balancer.resolve(host):
        # Equal settings give equal names, so a repeated run adds no servers.
        settings = {**server, "name": "", "address": balancer.join(address, port)}
        name = "before-" + tree.digest(json.dumps(settings, sort_keys=True).encode())[:8]
        found[name] = {**settings, "name": name}
    return found
