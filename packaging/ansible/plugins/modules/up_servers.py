"""Returns the servers that this host's balancer checks and has up, with their addresses."""

from ..module_utils import balancer, checks
from ..module_utils.host import Json, serve


def up_servers() -> Json:
    config = checks.running_config()
    rows = checks.results(config) if config else {}

    servers = []
    for name, row in rows.items():
        host, port = balancer.split(row["addr"])
        if checks.is_up(row):
            servers.append({"name": name, "hosts": balancer.resolve(host), "port": port})
    return {"servers": servers}


if __name__ == "__main__":
    serve(up_servers)
