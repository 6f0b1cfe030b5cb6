"""Keeps tocsin-setup from opening a service to everybody after its firewall has been restricted."""

import re
import shutil
from typing import List

from . import balancer, unit
from .host import Failure, Json, run, warn
from .service import Service, SetupRun, flag_value


def firewall_options(service: Service, setup: SetupRun, present: Json, future: Json) -> List[str]:
    """Further options for a setup whose dry run is `setup`."""
    opened = {port for port, source in setup.firewall_rules() if source == "any"}
    if not opened or any(option.startswith("--firewall") for option in service.options):
        return []
    if not unit.is_running(service.role) and unit.show(service.role, "UnitFileState") != "enabled":
        return []

    before = ports(service.role, present)
    if opened.isdisjoint(before) and all(map(is_open_to_all, before)):
        return []

    hint = "add a firewall rule, or add --allow-from to tocsin_setup_options"
    new = sorted(opened.difference(before))
    if new and not set(before) <= set(ports(service.role, future)):
        raise Failure(f"the firewall is restricted, and blocks the new port {new[0]}; {hint}")

    for port in sorted(opened):
        warn(f"port {port} stays closed; to open the port, {hint}")
    return ["--firewall=none"]


def ports(role: str, settings: Json) -> List[str]:
    if role == "node":
        addresses = [flag_value(settings, "web.listen-address") or ":9093"]
        addresses.append(flag_value(settings, "cluster.listen-address") or ":9094")
    else:
        config = settings["lb"] or {}
        sections = [it for it in [*config.get("frontends", []), config.get("stats")] if it]
        addresses = [bind["address"] for section in sections for bind in balancer.binds(section)]
    return [balancer.split(address)[1] for address in addresses]


def is_open_to_all(port: str) -> bool:
    """Only a rule like those of tocsin-setup counts."""
    rules = run(["ufw", "show", "added"]).stdout if shutil.which("ufw") else ""
    if re.search(rf"(?m)^ufw allow {port}(/tcp)?( comment|$)", rules):
        return True

    query = ["firewall-cmd", f"--query-port={port}/tcp"]
    return bool(shutil.which(query[0])) and run(query).returncode == 0
