"""Checks a service's future files, and finds what `apply` has to do. Changes only the stage.

The result names files, flags and variables, but has none of their contents.
"""

import base64
import json
from pathlib import Path
from typing import Dict, Iterator, List

from ..module_utils import balancer, bridge, contact, links, package, site, tree, unit
from ..module_utils.endpoint import Endpoint
from ..module_utils.host import CONFIG, INSTALLED, Failure, Json, output, read, run, serve
from ..module_utils.service import (
    DELETION_MARK,
    SERVICE,
    Service,
    SetupRun,
    flag_value,
    without_variable_values,
)

SECRET = "cluster.secret"
# The node's flags that also decide how amtool reads a configuration.
READING_FLAGS = ("--config.teams", "--config.team-label", "--config.expand-env")
MATCHER_MODES = ("classic-mode", "utf8-strict-mode")


def plan(
    service: Json, address: str, balancers: Dict[str, str], compare_routes: bool, overwrite: bool
) -> Json:
    wanted = Service(service)
    if wanted.site:
        site.refuse_node_without_routes(wanted)
        site.refuse_empty_folder(wanted)

    if not wanted.may_downgrade:
        package.refuse_downgrade(wanted.package)
    is_installed = INSTALLED.exists()
    is_running = unit.is_running(wanted.role)
    present = wanted.present_settings()

    is_guarded = keeps_firewall_restricted(wanted)
    if is_guarded:
        wanted.ports_before = present.get("ports") or []

    wrapper = future_view(wanted, present) if is_installed else []
    setup = preview(wanted, wrapper)
    future = wanted.future_settings()

    if is_guarded and not wanted.ports_before:
        refuse_unguarded_rules(setup)
    setup.report(needs_complete_files=is_installed)

    files = tree.changes(wanted.files, wanted.deletions)
    if wanted.role == "lb" and read(CONFIG / "lb.yml") != read(wanted.overlay / "lb.yml"):
        files.setdefault("lb.yml", "change" if is_installed else "add")

    if wanted.site and not overwrite:
        site.refuse_superseded_files(wanted)
        site.refuse_unknown_settings(wanted, files, list(setting_lines(present, future)))

    action = action_of(wanted.role, setup, bool(files)) if is_running else "start"
    changes = [*file_lines(files), *setting_lines(present, future), *setup_lines(setup)]
    result = {
        "is_installed": is_installed,
        "is_running": is_running,
        "is_new": not unit.is_in_use(wanted.role),
        "kept": wanted.kept,
        "leftovers": wanted.leftovers,
        "action": action,
        "needs_setup": setup.has("changed"),
        "has_new_flags": setup.has("flags_changed"),
        "ports_before": wanted.ports_before,
        "changes": changes + ([f"{action} tocsin-{wanted.role}"] if action else []),
    }

    if wanted.role == "lb":
        running = present["lb"] if is_running else {}
        return {**result, **balancer_facts(wanted, running, future["lb"], address)}

    routes = routes_diff(wanted, future, wrapper, address) if compare_routes else {}
    return {**result, **routes, **node_facts(wanted, present, future, address, balancers)}


def keeps_firewall_restricted(service: Service) -> bool:
    if any(option.startswith("--firewall") for option in service.options):
        return False
    return unit.is_in_use(service.role)


def refuse_unguarded_rules(setup: SetupRun) -> None:
    """The present ports are unknown if lb.yml is invalid."""
    for port, source in setup.firewall_rules():
        if source == "any":
            raise Failure(
                f"this run would open port {port} to everybody; add a firewall rule, or add "
                "--allow-from or --firewall to tocsin_setup_options"
            )


def future_view(service: Service, present: Json) -> List[object]:
    """The beginning of a command that sees the future /etc/tocsin in place of the present one."""
    files = dict(service.files)
    if service.role == "lb" and bridge.exists():
        files.setdefault("lb.yml", bridge.ORIGINAL.read_bytes())
    if service.role == "node" and not (CONFIG / SECRET).exists():
        files[SECRET] = output([service.program, "secret", "new"]).encode()

    future = service.scratch / "future"
    tree.make_future(future, files, service.deletions)
    view = ["unshare", "--mount", *bound(future, CONFIG)]

    # The check predicts a start, which may keep a deleted team. Here a reload follows.
    storage = present["environment"].get("TOCSIN_STORAGE_PATH", "")
    teams = CONFIG / (flag_value(present, "storage.path") or storage) / "teams.json"
    if (service.deletions or DELETION_MARK.exists()) and teams.exists():
        tree.write(service.scratch, teams.name, b"[]")
        view += bound(service.scratch / teams.name, teams)
    return view


def bound(source: Path, target: Path) -> List[object]:
    return ["sh", "-c", 'mount --bind -o ro "$0" "$1" && shift && exec "$@"', source, target]


def preview(service: Service, wrapper: List[object]) -> SetupRun:
    """A dry run, whose generated file becomes a part of the service's future."""
    generated = service.scratch / "generated"
    options = [f"--package={service.package}", f"--preview={generated}"]
    if service.role == "node" and not INSTALLED.exists():
        options.append("--generate-cluster-secret")

    setup = service.set_up(options, wrapper)
    if setup.code != 0:
        setup.report()

    if service.role == "lb":
        generated.replace(service.overlay / "lb.yml")
    else:
        service.merged_flags_file = generated
    return setup


def action_of(role: str, setup: SetupRun, has_new_files: bool) -> str:
    if setup.has("flags_changed") or setup.has("program_changed"):
        return "restart" if role == "node" else "upgrade"

    is_pending = unit.has_unloaded_files(role) or (role == "node" and DELETION_MARK.exists())
    return "reload" if has_new_files or is_pending else ""


def file_lines(files: Dict[str, str]) -> Iterator[str]:
    for name, change in sorted(files.items()):
        note = " (edited on the host; will be backed up)" if tree.is_edited(CONFIG / name) else ""
        yield f"{change} {CONFIG}/{name}{note}"


def setting_lines(present: Json, future: Json) -> Iterator[str]:
    def by_name(settings: Json) -> Json:
        named = {f"variable {name}": value for name, value in settings["variables"].items()}
        for flag in settings["flags"]:
            named.setdefault(f"flag {flag.partition('=')[0]}", []).append(flag)
        return named

    old = by_name(present)
    new = by_name(future)
    for name in sorted({*old, *new}):
        if old.get(name) != new.get(name):
            change = "add" if name not in old else "change" if name in new else "remove"
            yield f"{change} {name}"


def setup_lines(setup: SetupRun) -> Iterator[str]:
    if setup.has("flags_changed"):
        yield f"write {unit.flags_file('node')}"
    if setup.has("program_changed"):
        yield "install the package"
    for port, source in setup.firewall_rules():
        yield f"open port {port} to {'everybody' if source == 'any' else source}"


def balancer_facts(service: Service, present: Json, future: Json, address: str) -> Json:
    empty: Json = {"frontends": [], "backends": []}
    present = present or empty
    future = future or empty

    authorities: Json = {}
    described = {
        "address": address,
        "present": list(balancer.describe(present, Path, authorities)),
        "future": list(balancer.describe(future, service.future_path, authorities)),
        "authorities": authorities,
    }
    balancer.SERVERS.write_text(json.dumps(described))
    balancer.FUTURE_CONFIG.write_bytes((service.overlay / "lb.yml").read_bytes())

    has_server = bool(balancer.responding(present, Path))
    responding = balancer.responding(future, service.future_path) if has_server else []

    return {
        "before": list(balancer.entrances(present, Path)),
        "after": list(balancer.entrances(future, service.future_path)),
        "has_server": has_server,
        "responding": responding,
        "has_bridge": bridge.exists(),
    }


def node_facts(
    service: Service, present: Json, future: Json, address: str, balancers: Dict[str, str]
) -> Json:
    before = Endpoint(present, Path)
    after = Endpoint(future, service.future_path)
    advertised = balancer.split(flag_value(future, "cluster.advertise-address"))[0]

    return {
        "before": [before.shown_entrance()],
        "after": [after.shown_entrance()],
        "changes_endpoint": unit.is_running("node") and before.differs_from(after),
        "has_secret": (CONFIG / SECRET).exists(),
        "addresses": [address, advertised],
        "ports": before.ports,
        "is_awaited": links.AWAITED.exists(),
        "links": {
            name: links.check(before, after, name, json.loads(base64.b64decode(packed)), address)
            for name, packed in balancers.items()
        },
    }


def routes_diff(service: Service, future: Json, wrapper: List[object], address: str) -> Json:
    """The lines of the diff, or the reason why the node cannot be asked."""
    flags = [flag for flag in future["flags"] if flag.partition("=")[0] in READING_FLAGS]
    features = flag_value(future, "enable-feature").split(",")
    flags += [f"--enable-feature={mode}" for mode in MATCHER_MODES if mode in features]
    file = flag_value(future, "config.file") or future["environment"].get("TOCSIN_CONFIG_FILE")

    try:
        node = contact.find("node", address)
        if node is None:
            state = "gives no health report" if unit.is_running("node") else "is not running"
            return {"routes_problem": f"tocsin-node {state}"}

        command = [*wrapper, "env", "-C", CONFIG, service.program, "amtool", *node.amtool_options()]
        command += ["--no-version-check", "--output=simple", "config", "routes", "diff", file]
        done = run([*command, *flags], variables=future["environment"])
    except Failure as failure:
        reason = without_variable_values(str(failure), service.present_settings(), future)
        return {"routes_problem": reason}

    text = done.stdout + done.stderr
    text = without_variable_values(text, service.present_settings(), future)
    return {"routes": text.splitlines()}


if __name__ == "__main__":
    serve(
        plan,
        service=SERVICE,
        address={"required": True},
        balancers={"type": "dict", "default": {}, "no_log": True},
        compare_routes={"type": "bool", "default": False},
        overwrite={"type": "bool", "default": False},
    )
