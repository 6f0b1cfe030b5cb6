"""Waits until the servers of a balancer's bridge pass their health checks."""

import json
from pathlib import Path
from typing import List

from ..module_utils import balancer, unit
from ..module_utils.host import INSTALLED, Failure, Json, output, serve, wait_until
from ..module_utils.package import unpacked_path

SECONDS = 45
# A node may use its previous web.yml for two more seconds.
STABLE_SECONDS = 4


def await_servers(names: List[str]) -> Json:
    program = unpacked_path() if unpacked_path().exists() else INSTALLED
    config = json.loads(output([program, "setup", "inspect", "lb", unit.flags_file("lb")]))["lb"]

    # The bridge keeps the present names of the backends.
    servers = dict(balancer.servers(config["backends"]))
    renamed = [name.partition("/")[2] for name in names if name not in servers]
    awaited = [name for name in servers if name in names or servers[name]["name"] in renamed]

    def is_up(name: str) -> bool:
        states = balancer.states(config)
        if states is None:
            return balancer.responds(servers[name], Path)
        return bool(states[name]["status"].startswith(("UP", "DRAIN", "MAINT")))

    def stay_up() -> bool:
        return not wait_until(STABLE_SECONDS, lambda: not all(map(is_up, awaited)))

    if not wait_until(SECONDS, stay_up):
        raise Failure(
            f"The balancer cannot use {', '.join(awaited)} with the new settings, so no further "
            "node is changed. Run `tocsin doctor` on the balancer to find the cause. Correct or "
            "revert the change, and run the playbook again."
        )
    return {}


if __name__ == "__main__":
    serve(await_servers, names={"type": "list", "elements": "str", "required": True})
