"""What the benchmarks share: load generators, and a cluster with a webhook for asyncio programs.

Importing this module also makes tests/launcher importable.
"""
import asyncio
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Self

ROOT = str(Path(__file__).resolve().parents[2])
sys.path.append(f"{ROOT}/tests")
sys.dont_write_bytecode = True

from launcher import client  # noqa: E402
from launcher.cluster import Cluster  # noqa: E402
from launcher.process import Process, wait_for  # noqa: E402

CONFIG = """
route:
  receiver: sink
  group_by: [alertname]
  group_wait: 1s
  group_interval: 5s
  repeat_interval: 1h
  routes: %(routes)s
receivers: [
  {name: sink, webhook_configs: [{url: "http://127.0.0.1:%(port)d/"}]}
  %(receivers)s ]
"""
NGINX = """
worker_processes 1; daemon off; pid {folder}/pid; error_log {folder}/error;
worker_rlimit_nofile 16384; events {{ worker_connections 16384; }}
http {{ access_log off; keepalive_requests 100000000; client_body_buffer_size 256k;
client_body_temp_path {folder}/1; proxy_temp_path {folder}/2; fastcgi_temp_path {folder}/3;
uwsgi_temp_path {folder}/4; scgi_temp_path {folder}/5;
{servers} }}
"""
NGINX_SERVER = 'server { listen 127.0.0.1:%d backlog=4096; location / { return 200 "%s"; } }\n'
CHUNK_BYTES = 1 << 16


class Topology:
    """Nodes behind `tocsin lb`, and a webhook in this process. `receivers` begins with a comma."""

    def __init__(self, tocsin: str, directory: str, receivers: str = "", routes: str = "[]",
                 flags: Sequence[str] = (), nodes: int = 3) -> None:
        self._tocsin = tocsin
        self._settings = {"routes": routes, "receivers": receivers}
        self.cluster = Cluster([tocsin, "node", *flags], directory, nodes)
        self.web = [node.address.port for node in self.cluster.nodes]
        self.lb = self.cluster.balancer_address.port
        # Each notification with the Unix time of its arrival.
        self.seen: list[tuple[float, Any]] = []

    async def __aenter__(self) -> Self:
        self._webhook = await asyncio.start_server(self._receive, "127.0.0.1", 0)
        port = self._webhook.sockets[0].getsockname()[1]
        self.cluster.configure(CONFIG % {"port": port, **self._settings})

        try:
            self.cluster.start()
            self.cluster.start_tocsin_lb(self._tocsin)
        except BaseException:
            self.cluster.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self.cluster.close()
        self._webhook.close()

    @property
    def servers(self) -> list[Process]:
        return self.cluster.processes()

    def was_notified(self, alertname: str) -> bool:
        labels = (alert["labels"] for _, body in self.seen for alert in body["alerts"])
        return any(one.get("alertname") == alertname for one in labels)

    def dead(self) -> list[str]:
        return [server.name for server in self.servers if not server.is_alive()]

    async def _receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        ends = (asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError)
        with closing(writer), suppress(*ends):
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
                length = int(head.split("content-length:")[1].split("\r\n")[0])
                self.seen.append((time.time(), json.loads(await reader.readexactly(length))))

                writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
                await writer.drain()


def listening(port: int) -> None:
    """Waits until the port accepts connections."""

    def accepts() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    wait_for(f"port {port} accepts connections", 10, accepts)


def nginx(folder: str, ports: Sequence[int], body: str) -> Process:
    """Starts servers that respond to every request with `body`."""
    os.chmod(folder, 0o755)  # nginx gives up root.
    servers = "".join(NGINX_SERVER % (port, body) for port in ports)
    Path(folder, "nginx.conf").write_text(NGINX.format(folder=folder, servers=servers))

    process = Process("nginx", ["nginx", "-c", f"{folder}/nginx.conf"], folder).start()
    for port in ports:
        listening(port)
    return process


def wrk(port: int, script: str, connections: int, seconds: int) -> int:
    """Loads /api/v2/alerts, and returns the number of requests. A failed request is an error."""
    url = f"http://127.0.0.1:{port}/api/v2/alerts"
    command = ["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "-s", script, url]
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout

    if "Non-2xx" in output or "Socket errors" in output:
        raise SystemExit(f"requests failed:\n{output}")
    return int(next(line.split()[0] for line in output.splitlines() if "requests in" in line))


def rfc3339(seconds_from_now: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds_from_now))


def alerts(name: str, count: int, start: int = 0, **labels: str) -> bytes:
    numbers = range(start, start + count)
    body = [{"labels": {"alertname": name, "i": str(number), **labels}} for number in numbers]
    return json.dumps(body).encode()


def ordinary_alert(number: int, groups: int) -> dict[str, object]:
    """As Prometheus sends it, without times. Name and cluster divide alerts into `groups`."""
    rule = number % groups % 100
    labels = {
        "alertname": f"Rule{rule}",
        "cluster": f"zone{number % groups // 100}",
        "instance": f"host-{number}.example.com:9100",
        "job": "node",
        "severity": ("critical", "warning", "info")[number % 3],
        "namespace": f"space{number % 50}",
        "pod": f"pod-{number}",
        "team": f"team{number % 7}",
    }
    annotations = {
        "summary": f"The disk of host {number} is nearly full",
        "runbook_url": f"https://runbooks.example.com/rule/{rule}",
        "description": "Less than a tenth of the file system has been free for the last quarter "
                       "of an hour.",
    }
    source = f"http://prometheus.example.com/graph?g0.expr=rule{rule}+%3C+0.1&g0.tab=1"
    return {"labels": labels, "annotations": annotations, "generatorURL": source}


async def until(what: str, seconds: float, condition: Callable[[], Awaitable[object]]) -> None:
    deadline = time.monotonic() + seconds
    while not await condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"not within {seconds} s: {what}")
        await asyncio.sleep(0.05)


async def ready(port: int) -> bool:
    status, _ = await request(port, "GET", "/-/ready", timeout=2)
    return status == 200


async def fetch(port: int, path: str) -> bytes:
    """The decoded body of a GET."""
    address = client.Address("127.0.0.1", port)
    response = await asyncio.to_thread(client.request, address, "GET", path, timeout=120)
    return response.text.encode()


async def request(port: int, method: str, path: str, body: bytes = b"",
                  headers: Sequence[str] = (), timeout: float = 30) -> tuple[int, bytes]:
    """Sends any bytes on a new connection. Returns the status, or 0, and the raw body."""
    lines = [f"{method} {path} HTTP/1.1", f"host: 127.0.0.1:{port}", "connection: close"]
    lines += [f"content-length: {len(body)}", "content-type: application/json", *headers]
    head = "\r\n".join(lines).encode() + b"\r\n\r\n"

    try:
        response = await asyncio.wait_for(_exchange(port, head, body), timeout)
    except (asyncio.TimeoutError, ConnectionError):
        return 0, b""

    head, _, rest = response.partition(b"\r\n\r\n")
    return int(head.split()[1]) if head else 0, rest


async def _exchange(port: int, head: bytes, body: bytes) -> bytes:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with closing(writer):
        writer.write(head)

        # The server may respond and close before it has read the whole body.
        with suppress(ConnectionError):
            for offset in range(0, len(body), CHUNK_BYTES):
                writer.write(body[offset:offset + CHUNK_BYTES])
                await writer.drain()
        return await reader.read()
