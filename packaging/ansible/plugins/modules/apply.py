"""Installs a service's files, and reloads, restarts or starts the service as its plan says."""

from ..module_utils import balancer, bridge, leftovers, tree, unit
from ..module_utils.host import CONFIG, Json, serve
from ..module_utils.service import DELETION_MARK, SERVICE, Service


def apply(service: Json, plan: Json) -> Json:
    wanted = Service(service)
    leftovers.remember_ignored(wanted.files, wanted.ignored)

    work = apply_node if wanted.role == "node" else apply_balancer
    return {"changed": work(wanted, plan)}


def apply_node(service: Service, plan: Json) -> bool:
    if tree.changes({}, service.deletions):
        DELETION_MARK.touch()
    has_changed = tree.install(service.files, service.deletions)

    flags_file = unit.flags_file("node")
    if plan["has_new_flags"] and service.flags_file:
        tree.keep_edits(flags_file)

    # Before the reload, because the new files may depend on the new flags.
    has_changed |= set_up(service, plan)
    if plan["has_new_flags"] or not tree.is_edited(flags_file):
        tree.remember([flags_file])

    if plan["action"] == "reload" or DELETION_MARK.exists() or unit.has_unloaded_files("node"):
        unit.reload("node")
        tree.remove(DELETION_MARK)
        return True
    return has_changed


def apply_balancer(service: Service, plan: Json) -> bool:
    files = dict(service.files)
    if bridge.exists():
        files.setdefault("lb.yml", balancer.FUTURE_CONFIG.read_bytes())

    has_changed = balancer.load(files)
    tree.remove(bridge.DIRECTORY)

    # Only now, because a failed reload brings back a configuration that may need these files.
    if tree.install({}, service.deletions):
        balancer.load({})
        has_changed = True

    was_edited = tree.is_edited(CONFIG / "lb.yml")
    has_changed |= set_up(service, plan)
    if not was_edited and str(CONFIG / "lb.yml") in tree.sums():
        tree.remember([CONFIG / "lb.yml"])
    return has_changed


def set_up(service: Service, plan: Json) -> bool:
    if not plan["needs_setup"]:
        return False

    service.ports_before = plan["ports_before"]
    setup = service.set_up([f"--package={service.package}"])
    setup.report()
    return setup.has("changed")


if __name__ == "__main__":
    serve(apply, service=SERVICE, plan={"type": "dict", "required": True})
