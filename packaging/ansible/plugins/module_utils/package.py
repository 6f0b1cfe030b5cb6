"""The binary of a package that may not be installed yet."""

import os
import shutil
from pathlib import Path

from .host import INSTALLED, STAGE, Failure, output, run

# For hosts whose /var forbids programs.
OUTSIDE_STAGE = Path("/usr/lib/tocsin-staged")

EDITABLE_FILES = (
    "/etc/tocsin/alertmanager.yml",
    "/etc/tocsin/lb.yml",
    "/etc/default/tocsin-node",
    "/etc/sysconfig/tocsin-node",
)

UNPACK_DEB = 'dpkg-deb --fsys-tarfile "$0" | tar -xOf - ./usr/bin/tocsin'
UNPACK_RPM = (
    'rpm2cpio "$0" | cpio -i --to-stdout ./usr/bin/tocsin'
    ' || rpm2archive - <"$0" | tar -xzOf - ./usr/bin/tocsin'
)


def program_of(package: Path) -> Path:
    program = INSTALLED if is_installed(package) else unpack(package)
    if program == INSTALLED and unpacked_path().exists():
        unpacked_path().unlink()

    return program


def is_installed(package: Path) -> bool:
    if package.suffix == ".deb":
        present = run(["dpkg-query", "--show", "tocsin"]).stdout
        wanted = output(["dpkg-deb", "--show", package])
    else:
        present = run(["rpm", "-q", "tocsin"]).stdout
        wanted = output(["rpm", "-qp", package])
    return INSTALLED.exists() and present == wanted


def refuse_downgrade(package: Path) -> None:
    """As apt would, but before any change."""
    if package.suffix != ".deb" or not INSTALLED.exists():
        return

    present = run(["dpkg-query", "--show", "--showformat=${Version}", "tocsin"]).stdout
    wanted = output(["dpkg-deb", "--field", package, "Version"]).strip()
    if run(["dpkg", "--compare-versions", wanted, "lt", present]).returncode == 0:
        raise Failure(
            f"tocsin_package is {wanted}, but the newer {present} is installed. To roll back, add "
            "-e tocsin_downgrade=true."
        )


def is_unchanged(path: Path) -> bool:
    """Whether the path is one of the package's files for users to edit, and nobody has done so."""
    if str(path) not in EDITABLE_FILES:
        return False

    verified = run(["dpkg" if shutil.which("dpkg") else "rpm", "--verify", "tocsin"])
    return not verified.stderr and str(path) not in verified.stdout.split()


def unpacked_path() -> Path:
    return OUTSIDE_STAGE if os.statvfs(STAGE).f_flag & os.ST_NOEXEC else STAGE / "tocsin"


def unpack(package: Path) -> Path:
    program = unpacked_path()
    if program.exists() and program.stat().st_mtime > package.stat().st_ctime:
        return program

    command = UNPACK_DEB if package.suffix == ".deb" else UNPACK_RPM
    script = f'({command}) >"$1.new" && chmod 755 "$1.new" && mv "$1.new" "$1"'
    output(["sh", "-c", script, package, program])
    return program
