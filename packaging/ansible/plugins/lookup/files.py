"""`lookup('tocsin.cluster.files', DIRECTORY, ROLE, HOST)`: a host's files as one opaque string.

The role is `node`, `lb`, or `host` for only the host's own files. Vault files are decrypted.
The directory may be one of `tocsin site`.
"""

import base64
import hashlib
import json
from pathlib import Path
from typing import Any, Dict, Iterator, List

from ansible.errors import AnsibleError  # type: ignore[import]
from ansible.plugins.lookup import LookupBase  # type: ignore[import]
from ansible.utils.display import Display  # type: ignore[import]

# What users edit in a site, as in src/site/playbook.rs.
SITE_SOURCES = "site.yml tocsin-node web.yml access.yml lb.yml ca.crt node lb".split()
# What a host's folder in a site has for /etc/tocsin.
SITE_FILES = "ca.crt tocsin.crt tocsin.key host.token host-login.yml web.yml".split()


def checksums(root: Path, path: Path) -> Iterator[str]:
    if path.is_dir():
        for child in path.iterdir():
            yield from checksums(root, child)
    elif path.exists():
        yield f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.relative_to(root)}"


def refuse_edits(root: Path) -> None:
    """The hosts' folders lack the edits that `tocsin site` has not seen."""
    present = {line for name in SITE_SOURCES for line in checksums(root, root / name)}
    seen = (root / "checksums").read_text(encoding="utf-8").splitlines()

    names = sorted({line.split("  ", 1)[1] for line in present.symmetric_difference(seen)})
    if names:
        raise AnsibleError(
            f"the site was edited ({', '.join(names)}); first run: tocsin site {root.resolve()}"
        )


class LookupModule(LookupBase):  # type: ignore[misc]
    def run(self, terms: List[str], variables: Any = None, **_: Any) -> List[str]:
        directory, role, host = map(str, terms)
        root = Path(directory)

        for path in root.glob("hosts/[!.]*"):
            if path.name not in variables["groups"]["all"]:
                Display().warning(f"{path} is ignored, because the inventory has no such host")

        folder = root / "hosts" / host
        packed: Dict[str, object] = {}
        if variables.get("tocsin_is_site"):
            refuse_edits(root)
            names = [*SITE_FILES, "lb.yml" if role == "lb" else "access.yml"]
            own = {name: self.content(folder / name) for name in names}
            flags = folder / "tocsin-node"
            packed["revisions"] = (root / "revisions").read_text(encoding="utf-8").split()
        else:
            own = self.files(folder)
            own.pop("alertmanager.yml" if role == "lb" else "lb.yml", None)
            flags = root / "tocsin-node"

        files = {**({} if role == "host" else self.files(root / role)), **own}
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
