"""Installs the package where Tocsin is missing. That starts no service."""

from pathlib import Path
from typing import List

from ..module_utils import tree, unit
from ..module_utils.host import CONFIG, INSTALLED, Failure, Json, run, serve

LOCK_SECONDS = 300
APT = [
    "apt-get",
    f"-oDPkg::Lock::Timeout={LOCK_SECONDS}",
    "-oDpkg::Options::=--force-confdef",
    "-oDpkg::Options::=--force-confold",
]


def install(package: str) -> Json:
    if INSTALLED.exists():
        return {"changed": False}

    earlier = [path for path in packaged_files() if path.exists()]
    manager = APT if package.endswith(".deb") else ["dnf"]
    variables = {"DEBIAN_FRONTEND": "noninteractive"}
    done = run([*manager, "install", "-y", package], variables=variables, timeout=3 * LOCK_SECONDS)
    if done.returncode != 0:
        raise Failure(f"the package could not be installed: {done.stdout}{done.stderr}")

    # The package's own files need no backup.
    tree.remember([path for path in packaged_files() if path not in earlier])
    return {"changed": True}


def packaged_files() -> List[Path]:
    return [CONFIG / "alertmanager.yml", CONFIG / "lb.yml", unit.flags_file("node")]


if __name__ == "__main__":
    serve(install, package={"type": "path", "required": True})
