"""Selects this node's servers from those that the balancers have up, and records their names."""

import json
from typing import List

from ..module_utils import balancer, links, tree
from ..module_utils.host import STAGE, Json, read, serve


def own_servers(answers: List[Json], host: str, address: str, ports: List[str]) -> Json:
    """`answers` is the loop of `up_servers` over the balancers. `host` is the inventory's name."""
    recorded = json.loads(read(links.AWAITED) or b"{}")
    resolved = balancer.resolve(address)

    def is_own(server: Json, balancer_host: str) -> bool:
        balancer_address = address if balancer_host == host else ""
        return server["port"] in ports and any(
            ip in resolved or links.is_own(ip, address, balancer_address) for ip in server["hosts"]
        )

    awaited = {}
    for answer in answers:
        if "servers" in answer:
            name = answer["item"]
            own = [server["name"] for server in answer["servers"] if is_own(server, name)]
            awaited[name] = sorted({*own, *recorded.get(name, [])})

    tree.write(STAGE, links.AWAITED.name, json.dumps({**recorded, **awaited}).encode())
    return {"awaited": awaited, "record": str(links.AWAITED)}


if __name__ == "__main__":
    serve(
        own_servers,
        answers={"type": "list", "elements": "dict", "required": True},
        host={"required": True},
        address={"required": True},
        ports={"type": "list", "elements": "str", "required": True},
    )
