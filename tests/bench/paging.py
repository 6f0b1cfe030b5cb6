"""What `failover` and `targets` share: a schedule, a webhook, its figures, and isolation."""
import json
import math
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import NamedTuple

from launcher.client import request
from launcher.cluster import Node
from launcher.network import run

# All times are in seconds.
GROUP_WAIT = 30
GROUP_INTERVAL = 60  # The default of five minutes would leave no time for a second flush.
RESPONSE_TIME = 0.2
LAG_MAX = 0.5
RESTART_DELAY = 2  # RestartSec in tocsin-lb.service.

CONFIG = """
route: {receiver: pager, group_by: [alertname], group_wait: %ds, group_interval: %ds}
receivers: [{name: pager, webhook_configs: [{url: "http://%s/"}]}]
"""


class Clock:
    """The time of a trial. `lag` is the longest that the machine has delayed a wake-up."""

    def __init__(self) -> None:
        self.origin = time.time()
        self.lag = 0.0

    def now(self) -> float:
        return time.time() - self.origin

    def sleep_until(self, moment: float) -> None:
        if (remaining := moment - self.now()) > 0:
            time.sleep(remaining)
            self.lag = max(self.lag, self.now() - moment)

    def rfc3339(self, moment: float) -> str:
        return datetime.fromtimestamp(self.origin + moment, UTC).isoformat()


class Notification(NamedTuple):
    at: float
    host: str
    alert: str
    status: str


class Receiver(ThreadingTCPServer):
    """A webhook. Requests from `hanging_hosts` get no response, and notify nobody."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self, host: str, clock: Clock) -> None:
        super().__init__((host, 80), Webhook)
        self.clock = clock
        self.hanging_hosts: set[str] = set()
        self.hung: list[Notification] = []
        self.delivered: list[Notification] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Webhook(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Receiver

    def handle(self) -> None:
        with suppress(ConnectionError):
            super().handle()

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        notification = Notification(self.server.clock.now(), self.client_address[0],
                                    body["groupLabels"]["alertname"], body["status"])

        if notification.host in self.server.hanging_hosts:
            self.server.hung.append(notification)
            self.rfile.read()  # Returns when the node gives up.
            return

        self.server.delivered.append(notification)
        time.sleep(RESPONSE_TIME)
        self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")


@dataclass
class Tally:
    """A page is an alert's first notification as firing.

    A page after the alert's end, such as a catch-up, is late, and its delay is in both lists. A
    late page that no resolution follows is false.
    """

    lost: int = 0
    delays: list[float] = field(default_factory=list)
    late_delays: list[float] = field(default_factory=list)
    false_pages: int = 0
    repeated_pages: int = 0
    repeated_resolutions: int = 0

    def add(self, receiver: Receiver, alert: str, start: float, end: float = math.inf) -> None:
        received = [one for one in receiver.delivered if one.alert == alert]
        firing = [one.at for one in received if one.status == "firing"]
        self.repeated_pages += max(0, len(firing) - 1)
        self.repeated_resolutions += max(0, len(received) - len(firing) - 1)

        if not firing:
            self.lost += 1
            return

        delay = max(0, min(firing) - start - GROUP_WAIT)
        self.delays.append(delay)

        if min(firing) > end:
            if received[-1].status == "resolved":
                self.late_delays.append(delay)
            else:
                self.false_pages += 1


def member_name(node: Node) -> str:
    return str(json.loads(request(node.address, "GET", "/api/v2/status").text)["cluster"]["name"])


def require(condition: object, failure: str) -> None:
    if not condition:
        raise RuntimeError(failure)


def print_rows(header: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    for cells in [header, ["---"] * len(header), *rows]:
        print(f"| {' | '.join(cells)} |")


def check_schedule(clocks: Sequence[Clock]) -> None:
    lag = max(clock.lag for clock in clocks)
    print(f"\nThe schedule was kept to within {lag:.2f} s.", flush=True)
    if lag > LAG_MAX:
        sys.exit("The figures are invalid: the machine was too busy. Select fewer scenarios.")


def prepare_namespaces() -> None:
    require(os.getpid() == 1, "the trials need namespaces of their own")
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/netns")
    run("ip", "link", "set", "lo", "up")

    # The receivers hold about 2,000 connections.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))


def run_isolated(keep: bool) -> int:
    """Runs this script in new namespaces, so that every process and link ends with the script."""
    directory = tempfile.mkdtemp(prefix="tocsin-bench-")
    command = ["setpriv", "--pdeathsig=KILL",
               "unshare", "--net", "--pid", "--mount-proc", "--kill-child",
               sys.executable, "-B", *sys.argv, f"--isolated-in={directory}"]

    status = 1
    with suppress(KeyboardInterrupt):
        status = subprocess.run(command, start_new_session=True).returncode

    if status or keep:
        print(f"The logs are in {directory}", file=sys.stderr)
    else:
        shutil.rmtree(directory)
    return status
