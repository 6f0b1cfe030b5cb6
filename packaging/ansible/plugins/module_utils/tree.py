"""Compares, installs and backs up the files of /etc/tocsin."""

import grp
import hashlib
import json
import os
import shutil
import tempfile
import time
from pathlib import Path
from typing import Dict, List, Sequence

from . import package
from .host import BACKUPS, CONFIG, STAGE, output, read, warn

# By relative path. The name of a directory ends with a slash.
Files = Dict[str, bytes]

# The checksums of the files as the playbooks have left them.
SUMS = STAGE / "sums.json"
FILE_MODE = 0o640


def changes(files: Files, deletions: Sequence[str] = ()) -> Dict[str, str]:
    """What happens to each file that is not as wanted."""
    found = {name: "delete" for name in deletions if os.path.lexists(CONFIG / name)}
    for name, content in files.items():
        path = CONFIG / name
        if not path.exists():
            found[name] = "add"
        elif name.endswith("/"):
            continue
        elif path.read_bytes() != content:
            found[name] = "change"
        elif (path.stat().st_mode & 0o777, path.stat().st_gid) != (FILE_MODE, group()):
            found[name] = "set group and mode of"
    return found


def install(files: Files, deletions: Sequence[str] = ()) -> bool:
    """Returns whether anything has changed."""
    found = changes(files, deletions)

    # A node loads web.yml by itself, so certificates come first.
    for name in sorted(found, key=lambda name: (name.endswith((".yml", ".yaml")), name)):
        path = CONFIG / name
        if found[name] == "delete":
            for old in [path, *(path.rglob("*") if path.is_dir() else [])]:
                keep_deleted(old)
            remove(path)
            continue

        if found[name] == "change":
            keep_edits(path)
        write(CONFIG, name, files[name])

    remember([CONFIG / name for name in files])
    return bool(found)


def make_future(future: Path, files: Files, deletions: Sequence[str]) -> None:
    """Builds /etc/tocsin as it will be."""
    output(["cp", "-a", f"{CONFIG}/.", future])

    for name, change in changes(files, deletions).items():
        # A write through a link would reach the installed files.
        for parent in reversed(Path(name).parents):
            if (future / parent).is_symlink():
                (future / parent).unlink()
                output(["cp", "-a", f"{CONFIG / parent}/.", future / parent])

        if change == "delete":
            remove(future / name)
        else:
            write(future, name, files[name])


def write(root: Path, name: str, content: bytes) -> None:
    path = root / name
    if name.endswith("/"):
        make_directory(path)
        return

    make_directory(path.parent)
    with tempfile.NamedTemporaryFile(dir=path.parent, prefix=".", delete=False) as new:
        new.write(content)
        new.flush()
        os.fchown(new.fileno(), 0, group())
        os.fchmod(new.fileno(), FILE_MODE)
        os.fsync(new.fileno())
    os.replace(new.name, path)


def make_directory(path: Path) -> None:
    if not path.is_dir():
        make_directory(path.parent)
        path.mkdir()
        os.chown(path, 0, group())
        path.chmod(0o750)


def remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    elif os.path.lexists(path):
        path.unlink()


def group() -> int:
    """Root's group until the package has created the service's group."""
    try:
        return grp.getgrnam("tocsin").gr_gid
    except KeyError:
        return 0


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def sums() -> Dict[str, str]:
    return dict(json.loads(read(SUMS) or b"{}"))


def remember(paths: List[Path]) -> None:
    new = {str(path): digest(path.read_bytes()) for path in paths if path.is_file()}
    write(STAGE, SUMS.name, json.dumps({**sums(), **new}).encode())


def is_edited(path: Path) -> bool:
    known = sums().get(str(path))
    return known is not None and path.is_file() and known != digest(path.read_bytes())


def keep_edits(path: Path) -> None:
    """Backs up a file, unless the playbooks or the package have written its content."""
    if not path.is_file() or sums().get(str(path)) == digest(path.read_bytes()):
        return
    if package.is_unchanged(path):
        return

    reason = "was edited on the host" if is_edited(path) else "may have been edited on the host"
    warn(f"{path} {reason}; its backup is {back_up(path)}")


def keep_deleted(path: Path) -> None:
    """Backs up a file in any case, because the site may have lost it by mistake."""
    if is_edited(path):
        keep_edits(path)
    elif path.is_file():
        back_up(path)


def back_up(path: Path) -> Path:
    BACKUPS.mkdir(mode=0o700, exist_ok=True)
    copy = BACKUPS / time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()) / path.relative_to("/")
    copy.parent.mkdir(parents=True, exist_ok=True)
    copy.touch(mode=0o600)
    copy.write_bytes(path.read_bytes())
    return copy
