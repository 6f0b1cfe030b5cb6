"""Lets a balancer use the nodes with both their present and their future settings."""

from ..module_utils import bridge
from ..module_utils.host import Json, serve
from ..module_utils.service import SERVICE, Service


def open_bridge(service: Json) -> Json:
    bridge.install(Service(service))
    return {"changed": True}


if __name__ == "__main__":
    serve(open_bridge, service=SERVICE)
