"""A child process with a log file, and waiting for a condition."""
import ctypes
import os
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Self


def wait_for(what: str, seconds: float, condition: Callable[[], object]) -> None:
    """Raises TimeoutError unless the condition becomes true in time."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {seconds} s: {what}")
        time.sleep(0.05)


def memory_mb(pid: int, field: str = "VmRSS") -> float:
    with open(f"/proc/{pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith(field)) / 1024


class Process:
    """Can be started again. Changes to `command` and `environment` apply to the next start."""

    def __init__(self, name: str, command: Sequence[str], directory: str) -> None:
        self.name = name
        self.command = list(command)
        self.environment: dict[str, str] = {}
        self.log = Path(directory, f"{name}.log")
        self._child: subprocess.Popen[bytes] | None = None

    @property
    def child(self) -> "subprocess.Popen[bytes]":
        if self._child is None:
            raise RuntimeError(f"{self.name} has not been started")
        return self._child

    @property
    def pid(self) -> int:
        return self.child.pid

    def start(self) -> Self:
        environment = {**os.environ, **self.environment}
        with self.log.open("a") as log:
            self._child = subprocess.Popen(self.command, stdout=log, stderr=log, env=environment)
        return self

    def is_alive(self) -> bool:
        return self._child is not None and self._child.poll() is None

    def signal(self, number: int) -> None:
        self.child.send_signal(number)

    def kill(self) -> None:
        if self._child is not None:
            self._child.kill()
            self._child.wait()

    def stop(self, seconds: float = 40) -> float:
        """Sends SIGTERM, and returns how long the exit took. A late exit is an error."""
        begun = time.monotonic()
        self.signal(signal.SIGTERM)
        try:
            wait_for(f"{self.name} exits", seconds, lambda: not self.is_alive())
        finally:
            self.kill()
        return time.monotonic() - begun

    def cpu(self) -> float:
        """Seconds of CPU time so far. /proc counts only hundredths."""
        clock = ctypes.c_int()
        if ctypes.CDLL(None).clock_getcpuclockid(self.pid, ctypes.byref(clock)):
            raise RuntimeError(f"{self.name} has exited")
        return time.clock_gettime(clock.value)

    def log_lines(self, containing: str = "") -> list[str]:
        return [line for line in self.log.read_text(errors="replace").splitlines()
                if containing in line]
