"""Waits until servers of this host's balancer pass a health check that begins after this call."""

import time
from typing import Dict, List

from ..module_utils import balancer, bridge, checks
from ..module_utils.host import Failure, Json, serve, wait_until

# A node may use its previous web.yml for two more seconds.
RELOAD_SECONDS = 3
# Beyond the checks that a server needs to come up.
GRACE_SECONDS = 15


def await_servers(names: List[str]) -> Json:
    config = checks.running_config()
    awaited = health_checks(config, names) if config else {}
    if not awaited:
        return {}

    # The balancer does not report when it has checked, so the result must have had time to change.
    pause = max(map(checks.longest_pause, awaited.values()))
    time.sleep(RELOAD_SECONDS + pause)

    failing: Dict[str, Json] = {}

    def have_passed() -> bool:
        nonlocal failing
        rows = checks.results(config).items()
        failing = {name: it for name, it in rows if name in awaited and not checks.has_passed(it)}
        return not failing

    rise = max(check["rise"] for check in awaited.values())
    if not wait_until(rise * pause + GRACE_SECONDS, have_passed):
        raise Failure(explanation(failing))
    return {}


def health_checks(config: Json, names: List[str]) -> Dict[str, Json]:
    """The settings by `BACKEND/SERVER`. A server that was added at run time has its backend's."""
    servers = dict(balancer.servers(config["backends"]))
    backends = {backend["name"]: backend for backend in config["backends"]}

    # The bridge keeps the present names of the backends.
    renamed = [name.partition("/")[2] for name in names if name not in servers and bridge.exists()]

    found = {}
    for name in checks.results(config):
        backend, _, server = name.partition("/")
        if name in names or server in renamed:
            settings = servers.get(name) or backends.get(backend) or config["backends"][0]
            found[name] = settings["health_check"]
    return found


def explanation(failing: Dict[str, Json]) -> str:
    sentences = ["The balancer cannot use this node, so no further node is changed."]
    for name, row in failing.items():
        result = " ".join(filter(None, map(row.get, ["check_status", "check_code", "last_chk"])))
        sentences.append(f"Last check of {name} at {row['addr']}: {result}.")

    if any(row.get("check_code") == "421" for row in failing.values()):
        sentences.append("--web.allowed-hosts must list every node as lb.yml names it.")
    else:
        sentences.append("Run `tocsin doctor` on the balancer to find the cause.")
    return " ".join([*sentences, "Correct or revert the change, and run the playbook again."])


if __name__ == "__main__":
    serve(await_servers, names={"type": "list", "elements": "str", "required": True})
