"""The results of the health checks that this host's running balancer makes."""

import json
import re
from pathlib import Path
from typing import Dict

from . import balancer, unit
from .host import INSTALLED, STAGE, Json, output, warn
from .package import unpacked_path

# While a check runs, the previous result has the prefix `* `, and so does not count.
PASSED = ("L4OK", "L6OK", "L7OK")
UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}


def running_config() -> Json:
    """Empty if no balancer runs, or if its configuration cannot be read."""
    if not unit.is_running("lb"):
        return {}

    program = unpacked_path() if STAGE.exists() and unpacked_path().exists() else INSTALLED
    command = [program, "setup", "inspect", "lb", unit.flags_file("lb")]
    config = json.loads(output(command))["lb"]
    if not config:
        warn("cannot read lb.yml, so the run does not wait for this balancer's health checks")
    return config or {}


def results(config: Json) -> Dict[str, Json]:
    """The rows of `show stat` for the servers that are being checked, by `BACKEND/SERVER`."""
    rows = balancer.states(config)
    if rows is None:
        warn("the balancer has no admin socket, so its servers are probed from its host instead")
        servers = balancer.servers(config["backends"])
        return {name: probed(it) for name, it in servers if it["check"] and not it["disabled"]}

    return {
        name: row
        for name, row in rows.items()
        if row["check_status"] and row["status"] not in ("MAINT", "no check")
    }


def probed(server: Json) -> Json:
    """Stands in for the row of a balancer that has no admin socket."""
    responds = balancer.responds(server, Path)
    return {
        "addr": server["address"],
        "status": "UP" if responds else "DOWN",
        "check_status": "L7OK" if responds else "failed",
    }


def is_up(row: Json) -> bool:
    return bool(row["status"].startswith(("UP", "DRAIN")))


def has_passed(row: Json) -> bool:
    return is_up(row) and row["check_status"] in PASSED


def longest_pause(check: Json) -> float:
    """The seconds within which a server's next check begins."""
    interval = max(seconds(check[key]) for key in ("interval", "fast_interval", "down_interval"))
    return interval * (1 + int(str(check["spread"]).rstrip("%")) / 100)


def seconds(duration: str) -> float:
    parts = re.findall(r"(\d+)(ms|[smhd])", duration)
    return sum(int(number) * UNIT_SECONDS[name] for number, name in parts)
