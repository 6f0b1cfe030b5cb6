"""Single steps of a setup, for the playbooks that start the nodes themselves."""

from pathlib import Path
from typing import Optional

from ..module_utils import tree
from ..module_utils.host import CONFIG, Json, serve
from ..module_utils.service import SERVICE, Service

# The playbook migrate disables the old services itself.
MIGRATION_WARNINGS = ("old_service_enabled",)


def check_host(service: Service) -> bool:
    """The rest of the dry run concerns files that are not installed yet."""
    setup = service.set_up([f"--package={service.package}", "--dry-run"])
    if not setup.has("host_checked"):
        setup.report()
    return False


def check_files(service: Service) -> bool:
    service.set_up(["--dry-run", "--firewall=none"]).report(needs_complete_files=True)
    return False


def install_files(service: Service) -> bool:
    return tree.install(service.files)


def preview_flags(service: Service) -> bool:
    options = [f"--package={service.package}", f"--preview={service.scratch / 'generated'}"]
    setup = service.set_up([*options, "--no-start", "--generate-cluster-secret"])
    setup.report(expected=MIGRATION_WARNINGS)
    return True


def write_flags(service: Service) -> bool:
    setup = service.set_up(["--no-start"])
    setup.report(expected=MIGRATION_WARNINGS)
    return setup.has("changed")


def restore_flags(service: Service) -> bool:
    """The check must not see the present configuration, which may be broken or need other flags."""
    config = CONFIG / "alertmanager.yml"
    aside = CONFIG / "alertmanager.yml.aside"
    if config.exists():
        config.replace(aside)

    try:
        setup = service.set_up(["--no-start"])
    finally:
        if aside.exists():
            aside.replace(config)

    # The files that the flags name are restored next, and `check_files` then looks for them.
    setup.drop_plain_warnings()
    setup.report()
    return setup.has("changed")


STEPS = {
    work.__name__: work
    for work in (check_host, check_files, install_files, preview_flags, write_flags, restore_flags)
}


def step(name: str, service: Json, flags_file: Optional[str]) -> Json:
    wanted = Service(service)
    if flags_file:
        wanted.flags_file = Path(flags_file)
    return {"changed": STEPS[name](wanted)}


if __name__ == "__main__":
    serve(step, name={"choices": list(STEPS), "required": True}, service=SERVICE, flags_file={})
