"""`lookup('tocsin.cluster.files', DIRECTORY, ROLE, HOST)`: a host's files as one opaque string.

The role is `node`, `lb`, or `host` for only the host's own files. Vault files are decrypted.
"""

import base64
import json
from pathlib import Path
from typing import Any, Dict, List

from ansible.errors import AnsibleError  # type: ignore[import]
from ansible.plugins.lookup import LookupBase  # type: ignore[import]
from ansible.utils.display import Display  # type: ignore[import]


class LookupModule(LookupBase):  # type: ignore[misc]
    def run(self, terms: List[str], variables: Any = None, **_: Any) -> List[str]:
        directory, role, host = map(str, terms)
        root = Path(directory)

        for path in root.glob("hosts/[!.]*"):
            if path.name not in variables["groups"]["all"]:
                Display().warning(f"{path} is ignored, because the inventory has no such host")

        own = self.files(root / "hosts" / host)
        own.pop("alertmanager.yml" if role == "lb" else "lb.yml", None)
        files = {**({} if role == "host" else self.files(root / role)), **own}
        if "cluster.secret" in files:
            raise AnsibleError(f"remove cluster.secret from {root}; it is stored only on the nodes")

        packed: Dict[str, object] = {"files": files}
        if role == "node" and (root / "tocsin-node").exists():
            packed["flags"] = self.content(root / "tocsin-node")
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
