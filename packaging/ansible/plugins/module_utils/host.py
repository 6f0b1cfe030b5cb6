"""Commands, paths and messages that all modules share. Modules must run on Python 3.6."""

import os
import socket
import subprocess
import time
from pathlib import Path
from typing import Any, Callable, Dict, List, Optional, Sequence

from ansible.module_utils.basic import AnsibleModule  # type: ignore[import]

Json = Dict[str, Any]

CONFIG = Path("/etc/tocsin")
INSTALLED = Path("/usr/bin/tocsin")
# Only root can read these directories.
STAGE = Path("/var/lib/tocsin-setup/ansible")
BACKUPS = Path("/var/lib/tocsin-setup/backups")

_warnings: List[str] = []


class Failure(Exception):
    """Ends a module with a message for the operator."""


def serve(work: Callable[..., Json], **arguments: Json) -> None:
    """Runs a module. Tasks that change nothing set `check_mode: false`."""
    module = AnsibleModule(argument_spec=arguments)
    try:
        result = work(**module.params)
    except (Failure, OSError) as error:
        result = {"failed": True, "msg": str(error)}

    # Ansible names no host, and prints equal warnings once.
    for text in dict.fromkeys(_warnings):
        module.warn(f"{socket.gethostname()}: {text}")
    (module.fail_json if result.get("failed") else module.exit_json)(**result)


def warn(text: str) -> None:
    _warnings.append(text)


def run(
    words: Sequence[object],
    stdin: str = "",
    variables: Optional[Dict[str, str]] = None,
    timeout: float = 120,
) -> "subprocess.CompletedProcess[str]":
    try:
        return subprocess.run(
            [str(word) for word in words],
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="replace",
            env={**(variables or {}), **os.environ, "LC_ALL": "C"},
            timeout=timeout,
        )
    except subprocess.TimeoutExpired:
        raise Failure(f"{words[0]} timed out after {timeout} s") from None


def output(words: Sequence[object], stdin: str = "") -> str:
    result = run(words, stdin)
    if result.returncode != 0:
        raise Failure(f"{words[0]} failed: {result.stderr.strip()}")
    return result.stdout


def read(path: Path) -> Optional[bytes]:
    """None if the file is absent."""
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return None


def wait_until(seconds: float, condition: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() >= deadline:
            return False
        time.sleep(0.5)
    return True
