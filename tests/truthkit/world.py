"""One HTTP server that plays the world: the failing hosts, the pager, and a witness of the posts.

  GET  /metrics/SERVER           The hosts, as that server sees them.
  POST /pager/PROGRAM            A webhook, which keeps one incident for each lane.
  POST /posts/SERVER/api/v2/...  A further Alertmanager of that server, only for the report.
"""
import json
import math
import threading
import time
from collections import defaultdict
from contextlib import suppress
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple

from launcher.client import Address

from .judge import RETRY_AFTER_SECONDS, Incident
from .plan import Story


class Event(NamedTuple):
    """A post of a server, or a message of a program."""

    moment: float
    who: str
    text: str


class World:
    def __init__(self, story: Story) -> None:
        self.story = story
        # The Unix time at which the story begins.
        self.origin = math.inf
        # The Unix time of each server's last scrape, and the longest that a scrape was overdue.
        self.scraped_at: dict[str, float] = {}
        self.longest_stall = 0.0

        # By program and lane.
        self.incidents: dict[tuple[str, str], list[Incident]] = defaultdict(list)
        self.events: dict[str, list[Event]] = defaultdict(list)
        self._lock = threading.Lock()

    def now(self) -> float:
        return time.time() - self.origin

    def serve(self) -> Address:
        world = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.respond(200, world.metrics(self.path.split("/")[2]))

            def do_POST(self) -> None:
                _, role, who, *_ = self.path.split("/")
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))

                with world._lock:
                    status = world.page(who, body) if role == "pager" else world.post(who, body)
                self.respond(status, "")

            def respond(self, status: int, text: str) -> None:
                with suppress(OSError):
                    self.send_response(status)
                    self.send_header("Content-Type", "text/plain; version=0.0.4")
                    self.send_header("Content-Length", str(len(text)))
                    if status == 429:
                        self.send_header("Retry-After", str(RETRY_AFTER_SECONDS))
                    self.end_headers()
                    self.wfile.write(text.encode())

            def log_message(self, *_: Any) -> None:
                pass

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.socket.listen(512)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return Address("127.0.0.1", server.server_port)

    def metrics(self, server: str) -> str:
        now = self.now()
        if now > 0:
            overdue = time.time() - self.scraped_at[server] - self.story.timers.scrape
            self.longest_stall = max(self.longest_stall, overdue)
        self.scraped_at[server] = time.time()

        is_down: dict[str, bool] = defaultdict(bool)
        for lane, outages in self.story.lanes.items():
            for outage in (one for one in outages if server in one.seen_until):
                series = f'outage{{lane="{lane.split("/")[1]}",instance="{outage.instance}"}}'
                is_down[series] |= outage.start <= now < outage.seen_until[server]

        return "".join(f"{series} {value:d}\n" for series, value in is_down.items())

    def page(self, program: str, message: dict[str, Any]) -> int:
        """Takes a notification as a paging service would, and returns the status."""
        now = self.now()
        lane = lane_of(message["groupLabels"])
        alerts = message["alerts"]
        status = self._pager_status(now)

        text = ", ".join(f"{one['labels']['instance']} {one['status']}" for one in alerts)
        if any("tocsin_already_resolved" in one["annotations"] for one in alerts):
            text += " (catch-up)"
        self.events[lane].append(Event(now, program, f"{text}: {status}"))
        if status != 200:
            return status

        incidents = self.incidents[program, lane]
        is_open = bool(incidents) and incidents[-1].closed == math.inf
        has_firing = any(one["status"] == "firing" for one in alerts)
        if has_firing and not is_open:
            incidents.append(Incident(now))
        elif is_open and not has_firing:
            incidents[-1].closed = now
        return status

    def post(self, server: str, alerts: list[dict[str, Any]]) -> int:
        now = self.now()

        for alert in alerts:
            start, end = (datetime.fromisoformat(alert[key]).timestamp() - self.origin
                          for key in ("startsAt", "endsAt"))
            text = f"fired from {start:.2f} to {end:.2f}"
            if end > now:
                text = f"fires since {start:.2f}"

            labels = alert["labels"]
            self.events[lane_of(labels)].append(Event(now, server, f"{labels['instance']} {text}"))
        return 200

    def _pager_status(self, now: float) -> int:
        for rank, (start, end) in enumerate(self.story.refusals):
            if start <= now < end:
                return 503 if rank % 2 else 429
        return 200


def lane_of(labels: dict[str, str]) -> str:
    return f"{labels['site']}/{labels['lane']}"
