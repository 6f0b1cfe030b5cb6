"""The binary of a package that may not be installed yet."""

from pathlib import Path

from .host import INSTALLED, STAGE, Failure, output, run

UNPACKED = STAGE / "tocsin"

UNPACK_DEB = 'dpkg-deb --fsys-tarfile "$0" | tar -xOf - ./usr/bin/tocsin'
UNPACK_RPM = (
    'rpm2cpio "$0" | cpio -i --to-stdout ./usr/bin/tocsin'
    ' || rpm2archive - <"$0" | tar -xzOf - ./usr/bin/tocsin'
)


def program_of(package: Path) -> Path:
    program = INSTALLED if is_installed(package) else unpack(package)
    if program == INSTALLED and UNPACKED.exists():
        UNPACKED.unlink()

    if not is_recent(program):
        raise Failure("tocsin_package is older than this collection; use both from one release")
    return program


def is_recent(program: Path) -> bool:
    return run([program, "setup", "inspect", "--help"]).returncode == 0


def is_installed(package: Path) -> bool:
    if package.suffix == ".deb":
        present = run(["dpkg-query", "--show", "tocsin"]).stdout
        wanted = output(["dpkg-deb", "--show", package])
    else:
        present = run(["rpm", "-q", "tocsin"]).stdout
        wanted = output(["rpm", "-qp", package])
    return INSTALLED.exists() and present == wanted


def unpack(package: Path) -> Path:
    if UNPACKED.exists() and UNPACKED.stat().st_mtime > package.stat().st_ctime:
        return UNPACKED

    command = UNPACK_DEB if package.suffix == ".deb" else UNPACK_RPM
    script = f'({command}) >"$1.new" && chmod 700 "$1.new" && mv "$1.new" "$1"'
    output(["sh", "-c", script, package, UNPACKED])
    return UNPACKED
