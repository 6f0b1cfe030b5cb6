"""`lookup('tocsin.cluster.files', DIRECTORY, ROLE, HOST)`: a host's files as one opaque string.

The role is `node`, `lb`, or `host` for only the host's own files. Vault files are decrypted.
The directory may be one of `tocsin site`.
"""

import base64
import hashlib
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any, Dict, Iterable, Iterator, List, Tuple

from ansible.errors import AnsibleError  # type: ignore[import]
from ansible.plugins.lookup import LookupBase  # type: ignore[import]
from ansible.utils.display import Display  # type: ignore[import]

Json = Dict[str, Any]

# What a host's folder in a site has for /etc/tocsin. A clone lacks the secrets.
SITE_FILES = ["ca.crt", "tocsin.crt", "host-login.yml", "web.yml"]
SITE_SECRETS = ["tocsin.key", "host.token"]
# These files never leave a host merely because node/ and lb/ lack them.
PERMANENT_FILES = [*SITE_FILES, *SITE_SECRETS, "access.yml", "alertmanager.yml", "lb.yml"]
ROLES = ("node", "lb")


def checksums(root: Path, path: Path) -> Iterator[Tuple[str, str]]:
    if path.is_dir():
        for child in path.iterdir():
            yield from checksums(root, child)
    elif path.exists():
        yield str(path.relative_to(root)), hashlib.sha256(path.read_bytes()).hexdigest()


def last_run(root: Path) -> Json:
    """The record of src/site/revisions.rs. The hosts' folders lack any edit that came after it."""
    remedy = f"first run: tocsin site {root.resolve()}"
    try:
        run = dict(json.loads((root / "last-run.json").read_bytes()))
    except FileNotFoundError:
        raise AnsibleError(f"this copy of the site is not prepared; {remedy}") from None

    present = {pair for name in run["covered"] for pair in checksums(root, root / name)}
    names = sorted({name for name, _ in present.symmetric_difference(run["checksums"].items())})
    if names:
        raise AnsibleError(f"the site was edited ({', '.join(names)}); {remedy}")
    return run


def current_secrets(folder: Path) -> List[str]:
    """Leaves out the secrets that a colleague has replaced, which `tocsin site` has listed."""
    listing = folder / "outdated"
    outdated = listing.read_text(encoding="utf-8").split() if listing.exists() else []

    return [name for name in SITE_SECRETS if (folder / name).exists() and name not in outdated]


def is_absent(root: Path, name: str) -> bool:
    in_role = any(os.path.lexists(root / role / name) for role in ROLES)
    return not in_role and name not in PERMANENT_FILES


def ignored_by_git(root: Path, names: Iterable[str]) -> List[str]:
    """The names that Git's rules ignore in node/ or lb/, whether or not the files exist."""
    paths = [f"{role}/{name}" for name in names for role in ROLES if not name.endswith("/")]
    if not paths or not shutil.which("git"):
        return []

    def git(*words: str, stdin: str = "") -> "subprocess.CompletedProcess[bytes]":
        command = ["git", "-C", str(root), *words]
        pipe = subprocess.PIPE
        return subprocess.run(command, input=os.fsencode(stdin), stdout=pipe, stderr=pipe)

    # Git refuses a path that leads through a symbolic link, so the link stands for what is below.
    asked = {path: first_link(root, path) for path in paths}

    with tempfile.TemporaryDirectory() as empty:
        # Outside a repository, or in one that ignores the whole site, only the site's rules count.
        repository = []
        if git("check-ignore", "--quiet", "site.yml").returncode != 1:
            git("init", "--quiet", "--bare", empty)
            repository = [f"--git-dir={empty}", "--work-tree=."]

        check = [*repository, "check-ignore", "--no-index", "--stdin", "-z"]
        done = git(*check, stdin="\0".join(asked.values()))

    if done.returncode not in (0, 1):
        raise AnsibleError(f"cannot read the site's Git rules: {os.fsdecode(done.stderr).strip()}")
    ignored = os.fsdecode(done.stdout).split("\0")
    return sorted({path.partition("/")[2] for path in paths if asked[path] in ignored})


def first_link(root: Path, path: str) -> str:
    """The path itself, if none of its folders is a symbolic link."""
    folders = [str(folder) for folder in reversed(Path(path).parents)][1:]
    return next((folder for folder in folders if (root / folder).is_symlink()), path)


class LookupModule(LookupBase):  # type: ignore[misc]
    def run(self, terms: List[str], variables: Any = None, **_: Any) -> List[str]:
        directory, role, host = map(str, terms)
        root = Path(directory)
        is_site = variables.get("tocsin_is_site")

        # A pull that removes a host leaves its secrets behind, but not its certificate.
        for path in root.glob("hosts/[!.]*"):
            is_leftover = is_site and not (path / "tocsin.crt").exists()
            if path.name not in variables["groups"]["all"] and not is_leftover:
                Display().warning(f"{path} is ignored, because the inventory has no such host")

        folder = root / "hosts" / host
        shared = {} if role == "host" else self.files(root / role)
        packed: Json = {}
        if is_site:
            run = last_run(root)
            # The module check_site has asked the host what earlier runs have installed.
            installed = variables.get("tocsin_site", {}).get("installed", [])
            absent = [str(name) for name in installed if role != "host" and is_absent(root, name)]
            packed["site"] = {
                "revision": run["revision"],
                "known_revisions": run["known_revisions"],
                "token_hash": (folder / "token.hash").read_text(encoding="utf-8").strip(),
                "absent": absent,
                "has_own_files": bool(shared),
                "ignored": ignored_by_git(root, [*absent, *shared]),
            }

            names = [*SITE_FILES, *current_secrets(folder)]
            names.append("lb.yml" if role == "lb" else "access.yml")
            own = {name: self.content(folder / name) for name in names}
            shared = {name: text for name, text in shared.items() if name not in SITE_SECRETS}
            flags = folder / "tocsin-node"
        else:
            own = self.files(folder)
            own.pop("alertmanager.yml" if role == "lb" else "lb.yml", None)
            flags = root / "tocsin-node"

        files = {**shared, **own}
        if "cluster.secret" in files:
            raise AnsibleError(f"remove cluster.secret from {root}; it is stored only on the nodes")

        packed["files"] = files
        if role == "node" and flags.exists():
            packed["flags"] = self.content(flags)
        return [base64.b64encode(json.dumps(packed).encode()).decode()]

    def files(self, directory: Path, prefix: str = "") -> Dict[str, str]:
        """The name of a directory ends with a slash."""
        try:
            paths = sorted(directory.iterdir())
        except FileNotFoundError:
            return {}

        found = {}
        for path in paths:
            name = prefix + path.name
            if path.is_dir():
                found.update({f"{name}/": "", **self.files(path, f"{name}/")})
            else:
                found[name] = self.content(path)
        return found

    def content(self, path: Path) -> str:
        decrypted = self._loader.get_real_file(str(path))
        try:
            return base64.b64encode(Path(decrypted).read_bytes()).decode()
        finally:
            self._loader.cleanup_tmp_file(decrypted)
