"""A node or balancer as the inventory wants it, and the runs of tocsin-setup for that service."""

import base64
import json
import re
import tempfile
from pathlib import Path
from typing import List, Optional, Sequence

from . import leftovers, tree, unit
from .host import BACKUPS, CONFIG, STAGE, Failure, Json, output, read, run, warn
from .package import OUTSIDE_STAGE, program_of

SERVICE: Json = {
    "type": "dict",
    "required": True,
    "options": {
        "role": {"choices": ["node", "lb"], "required": True},
        "package": {"type": "path", "required": True},
        "peers": {"required": True},
        "options": {"type": "list", "elements": "str", "default": []},
        "delete": {"type": "list", "elements": "str", "default": []},
        "downgrade": {"type": "bool", "default": False},
        # From the lookup tocsin.cluster.files.
        "files": {"no_log": True},
    },
}

# Exists from a deletion until the next reload, because a start may keep a deleted team.
DELETION_MARK = STAGE / "deleted"

# A node would start with a broken team or without a receiver's file, but could not page.
REFUSED = re.compile(
    "error=|result=unchecked$|warning=(file_missing|file_unusable|template_fails|team_broken)$"
)
RESULT = re.compile("(result|error|warning|firewall)=")
CODED_WARNING = re.compile(r"(?m)^Warning \[(\w+)\]: (.*)$")
# apt waits five minutes for its lock, twice.
SETUP_SECONDS = 1200
# Shorter values occur in any message.
HIDDEN_MIN_LENGTH = 4


class Service:
    def __init__(self, wanted: Json) -> None:
        self.role: str = wanted["role"]
        self.package = Path(wanted["package"])
        self.peers: str = wanted["peers"]
        self.options: List[str] = wanted["options"]
        self.may_downgrade = bool(wanted.get("downgrade"))
        self.program = program_of(self.package)
        # With the installed service's ports, tocsin-setup keeps a restricted firewall restricted.
        self.ports_before: List[int] = []

        # Python removes the directory when the module ends.
        self._temporary = tempfile.TemporaryDirectory(dir=STAGE)
        self.scratch = Path(self._temporary.name)

        packed = json.loads(base64.b64decode(wanted["files"] or "") or "{}")
        self.files: tree.Files = {
            name: base64.b64decode(content) for name, content in packed.get("files", {}).items()
        }
        # What the lookup says about a site. It is empty for any other inventory.
        self.site: Json = packed.get("site", {})
        # The files that the site's Git rules ignore.
        self.ignored: List[str] = self.site.get("ignored", [])
        self.flags_file: Optional[Path] = None
        # With the node's own addresses and peers; known after a preview.
        self.merged_flags_file: Optional[Path] = None
        if "flags" in packed:
            self.flags_file = self.scratch / "tocsin-node"
            self.flags_file.write_bytes(base64.b64decode(packed["flags"]))

        # Earlier runs have installed the `absent` files, which this copy of the site lacks.
        absent = [name for name in self.site.get("absent", []) if name not in wanted["delete"]]
        flags = read(self.flags_file or unit.flags_file("node")) or b""
        self.kept = sorted(
            leftovers.staying(absent, wanted["delete"], self.ignored, self.files, flags)
        )
        self.leftovers = [name for name in absent if name not in self.kept]
        self.deletions: List[str] = [*wanted["delete"], *self.leftovers]

        self.overlay = self.scratch / "new"
        self.overlay.mkdir()
        for name, content in self.files.items():
            tree.write(self.overlay, name, content)

    def future_path(self, path: Path) -> Path:
        """Where the content is that a path will have."""
        if CONFIG in path.parents and (self.overlay / path.relative_to(CONFIG)).exists():
            return self.overlay / path.relative_to(CONFIG)
        return path

    def present_settings(self) -> Json:
        return self._inspect([])

    def future_settings(self) -> Json:
        flags = flags_option(self.merged_flags_file or self.flags_file)
        return self._inspect([f"--overlay={self.overlay}", *flags])

    def _inspect(self, options: List[str]) -> Json:
        command = [self.program, "setup", "inspect", self.role, unit.flags_file(self.role)]
        return dict(json.loads(output([*command, *options])))

    def set_up(self, options: Sequence[str], wrapper: Sequence[object] = ()) -> "SetupRun":
        words = ["sh", STAGE / "tocsin-setup", self.role, "--yes", *flags_option(self.flags_file)]
        if self.role == "lb" and "lb.yml" in self.files:
            words.append(f"--config={self.overlay / 'lb.yml'}")
        else:
            words.append(f"--peers={self.peers}")

        BACKUPS.mkdir(mode=0o700, exist_ok=True)
        words += [f"--backup-dir={BACKUPS}", *self.options, *options]

        variables = {"TOCSIN_SETUP_PORTS_BEFORE": " ".join(map(str, self.ports_before))}
        if self.may_downgrade:
            variables["TOCSIN_SETUP_DOWNGRADE"] = "yes"
        if OUTSIDE_STAGE.exists():
            variables["TOCSIN_SETUP_PROGRAM"] = str(OUTSIDE_STAGE)
        done = run([*wrapper, *words], variables=variables, timeout=SETUP_SECONDS)

        # The other lines of standard output have the values of flags.
        results = [line for line in done.stdout.splitlines() if RESULT.match(line)]
        stderr = done.stderr and without_flag_values(done.stderr, self.future_settings())
        return SetupRun(done.returncode, results, stderr)


class SetupRun:
    def __init__(self, code: int, results: List[str], stderr: str) -> None:
        self.code = code
        self.results = results
        self.stderr = stderr

    def has(self, result: str) -> bool:
        return f"result={result}" in self.results

    def firewall_rules(self) -> List[List[str]]:
        """Port and source of each new rule."""
        lines = [line for line in self.results if line.startswith("firewall=")]
        return [line.partition("=")[2].split(",") for line in lines]

    def drop_plain_warnings(self) -> None:
        """Keeps the warnings that have a code, and all that a failed run has said."""
        if self.code == 0:
            self.stderr = "\n".join(found.group() for found in CODED_WARNING.finditer(self.stderr))

    def report(self, needs_complete_files: bool = False, expected: Sequence[str] = ()) -> None:
        """Fails, or passes the warnings on, except those whose code is `expected`."""
        refused = [line for line in self.results if needs_complete_files and REFUSED.match(line)]
        if self.code != 0 or refused:
            raise Failure("\n".join([self.stderr.strip(), *refused]))

        for message in re.split(r"(?m)^ +warning: ", CODED_WARNING.sub("", self.stderr)):
            if message.strip():
                warn(message.strip())

        for code, message in CODED_WARNING.findall(self.stderr):
            if code not in expected:
                warn(f"[{code}] {message}")


def flags_option(file: Optional[Path]) -> List[str]:
    return [f"--flags-file={file}"] if file else []


def flag_value(settings: Json, name: str) -> str:
    """The last value of a flag; empty without the flag."""
    values = [flag.partition("=")[2] for flag in settings["flags"] if flag.startswith(f"--{name}=")]
    return str(values[-1]) if values else ""


def without_flag_values(text: str, settings: Json) -> str:
    """Paths stay, because messages need them."""
    for flag in settings["flags"]:
        name, _, value = flag.partition("=")
        if len(value) >= HIDDEN_MIN_LENGTH and not value.startswith("/"):
            text = text.replace(flag, name)
            text = re.sub(f"(['\"`]){re.escape(value)}\\1", "<value>", text)
    return text


def without_variable_values(text: str, *settings: Json) -> str:
    variables = [pair for one in settings for pair in one["environment"].items()]
    for name, value in sorted(variables, key=lambda pair: -len(pair[1])):
        if len(value) >= HIDDEN_MIN_LENGTH and not value.startswith(str(CONFIG)):
            text = text.replace(value, f"${{{name}}}")
    return text
