"""The systemd units of the roles `node` and `lb`."""

from pathlib import Path

from .host import CONFIG, Failure, output, read, run

RUNTIME_DIRECTORIES = {"node": Path("/run/tocsin"), "lb": Path("/run/tocsin-lb")}
# The beginnings of the names that concern no reload of a role.
UNRELATED = {"node": ("cluster.secret", "lb.yml"), "lb": ("cluster.secret", "alertmanager.yml")}


def show(role: str, name: str) -> str:
    return output(["systemctl", "show", "--value", "-p", name, f"tocsin-{role}"]).strip()


def is_running(role: str) -> bool:
    return show(role, "ActiveState") in ("active", "reloading")


def is_in_use(role: str) -> bool:
    return is_running(role) or show(role, "UnitFileState") == "enabled"


def flags_file(role: str) -> Path:
    """The unit reads both files, and the file in /etc/sysconfig wins."""
    path = Path(f"/etc/sysconfig/tocsin-{role}")
    return path if path.exists() else Path(f"/etc/default/tocsin-{role}")


def has_unloaded_files(role: str) -> bool:
    """Goes by the time of the last load, so that a run also completes an interrupted run."""
    load = RUNTIME_DIRECTORIES[role] / f"load.{show(role, 'MainPID')}"
    if b"loaded" not in (read(load) or b""):
        return True

    return any(
        path.lstat().st_ctime > load.stat().st_mtime
        for path in CONFIG.rglob("*")
        if not str(path.relative_to(CONFIG)).startswith(UNRELATED[role])
    )


def reload(role: str) -> None:
    if run(["systemctl", "reload", f"tocsin-{role}"]).returncode != 0:
        log = run(["journalctl", f"--unit=tocsin-{role}", "--lines=10"]).stdout
        raise Failure(f"tocsin-{role} failed to reload:\n{log}")
