"""Decides which files leave a host because its site no longer has them.

A team whose file was deleted must stop getting alerts, so the hosts follow the site. But a file
that one copy of the site lacks was not always deleted: a team's keys may be kept out of Git, and
exist only in a colleague's copy. Such a file stays if Git ignores it, or if the new configuration
names it.
"""

import json
import os
import re
from pathlib import Path
from typing import Dict, Iterator, List, Sequence, Set

from . import tree
from .host import CONFIG, STAGE, read

# For each file that Git ignored when it was installed: the checksums of its contents, the present
# one last. A colleague's Git may lack the rule, if it is in .git/info/exclude.
IGNORED_RECORD = STAGE / "ignored.json"
MAIN_FILES = ("alertmanager.yml", "lb.yml")
COMMENT = re.compile(rb"(?m)(^|\s)#.*$")


def installed() -> List[str]:
    """The names of the files below /etc/tocsin that a run has installed, and that still exist."""
    paths = (Path(path) for path in tree.sums() if os.path.lexists(path))
    return sorted(str(path.relative_to(CONFIG)) for path in paths if CONFIG in path.parents)


def staying(
    absent: Sequence[str],
    deleted: Sequence[str],
    ignored: Sequence[str],
    files: tree.Files,
    flags: bytes,
) -> Set[str]:
    """The `absent` files that stay.

    `deleted` are the files that tocsin_delete names. `files` and `flags` are the new configuration.
    """
    ignored_when_installed = ignored_record()
    kept = {name for name in absent if name in ignored or name in ignored_when_installed}

    # On a host with both roles, the other role's files are known only from the disk.
    others = [name for name in installed() if name not in absent and name not in deleted]
    unread = {name: read(CONFIG / name) or b"" for name in (*MAIN_FILES, *others, *kept)}
    unread.update(files)
    # The flags count as a file in /etc/tocsin, which is the node's working directory.
    unread["flags"] = flags

    # A file that stays may name further files, as a team's file names the team's keys.
    while unread:
        source, content = unread.popitem()
        for name in absent:
            if name not in kept and refers_to(source, content, name):
                kept.add(name)
                unread[name] = read(CONFIG / name) or b""
    return kept


def refers_to(source: str, content: bytes, name: str) -> bool:
    """Whether the file `source` has the path of the file `name`. A pattern names no file."""
    spellings = "|".join(re.escape(path) for path in paths_from(source, name))
    path = rf"(?<![\w./*-])(\./)?({spellings})(?![\w./*-])"

    return re.search(os.fsencode(path), COMMENT.sub(b"", content)) is not None


def paths_from(source: str, name: str) -> Iterator[str]:
    """A path starts in /etc/tocsin, beside the file, or for a team in the folder of its name."""
    target = CONFIG / name
    yield str(target)

    for start in (CONFIG, (CONFIG / source).parent, (CONFIG / source).with_suffix("")):
        if start in target.parents:
            yield str(target.relative_to(start))


def ignored_record() -> Dict[str, List[str]]:
    return dict(json.loads(read(IGNORED_RECORD) or b"{}"))


def remember_ignored(files: tree.Files, ignored: Sequence[str]) -> None:
    record = ignored_record()

    for name, content in files.items():
        checksum = tree.digest(content)
        earlier = [other for other in record.pop(name, []) if other != checksum]
        if name in ignored:
            record[name] = [*earlier, checksum]

    tree.write(STAGE, IGNORED_RECORD.name, json.dumps(record).encode())


def superseded(files: tree.Files, ignored: Sequence[str]) -> List[str]:
    """The ignored files whose content a later run has replaced. No pull brings the newer one."""
    record = ignored_record()

    def is_earlier_content(name: str) -> bool:
        *earlier, _present = record.get(name) or [""]
        return tree.digest(files[name]) in earlier

    return [name for name in ignored if name in files and is_earlier_content(name)]
