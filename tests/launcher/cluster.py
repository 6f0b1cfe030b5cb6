"""Nodes of Tocsin or Alertmanager, and a balancer in front of them."""
import json
import os
import shutil
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from .client import Address, get
from .network import Network, free_port
from .process import Process, wait_for

# The guide's file, without the settings that only a system service needs.
HAPROXY = """\
global
  maxconn 4096
defaults
  mode http
  option http-server-close
  option forwardfor
  option redispatch
  retries 3
  timeout http-request 10s
  timeout queue 1m
  timeout connect 10s
  timeout client 1m
  timeout server 1m
  timeout http-keep-alive 10s
  timeout check 10s
  maxconn 3000
frontend alertmanager_frontend
  bind {address}
  default_backend alertmanager_backend
backend alertmanager_backend
  balance roundrobin
  option httpchk GET /-/healthy
  http-check expect status 200
{servers}
"""


class Node(Process):
    """A node whose addresses and files outlive its process."""

    def __init__(self, cluster: "Cluster", index: int) -> None:
        self.index = index
        self.address = Address(cluster.network.node(index), free_port())
        self.cluster_address = Address(self.address.host, free_port())
        self.config_file = Path(cluster.directory, f"node{index}.yml")
        self.data = os.path.join(cluster.directory, f"node{index}")
        # For each start that was awaited: the Unix times of the start and of readiness.
        self.startups: list[tuple[float, float]] = []
        self._started_at = 0.0

        command = [
            *cluster.network.inside(index),
            *cluster.program,
            f"--config.file={self.config_file}",
            f"--storage.path={self.data}",
            f"--web.listen-address={self.address}",
        ]
        super().__init__(f"node{index}", command, cluster.directory)
        os.mkdir(self.data)

    def join(self, nodes: Sequence["Node"]) -> None:
        """Names the peers. A node without any gets no cluster port."""
        peers = [f"--cluster.peer={node.cluster_address}" for node in nodes if node is not self]
        if not peers:
            self.command.append("--cluster.listen-address=")
            return

        self.command.append(f"--cluster.listen-address={self.cluster_address}")
        self.command.append(f"--cluster.advertise-address={self.cluster_address}")
        self.command.extend(peers)

    def start(self) -> Self:
        super().start()
        self._started_at = time.time()
        return self

    def is_ready(self) -> bool:
        return get(self.address, "/-/ready") is not None

    def wait_ready(self, seconds: float = 65) -> None:
        wait_for(f"{self.name} is ready", seconds, lambda: not self.is_alive() or self.is_ready())
        if not self.is_alive():
            raise RuntimeError("\n".join([f"{self.name} has exited:", *self.log_lines()[-20:]]))
        self.startups.append((self._started_at, time.time()))

    def get(self, path: str) -> str:
        """The body of a successful response, or else an empty string."""
        return get(self.address, path) or ""

    def metric(self, name: str) -> float:
        """The sum of a metric's samples."""
        lines = self.get("/metrics").splitlines()
        samples = [line for line in lines if line.startswith((f"{name} ", f"{name}{{"))]
        return sum(float(sample.rsplit(" ", 1)[1]) for sample in samples)

    def wipe(self) -> None:
        shutil.rmtree(self.data)
        os.mkdir(self.data)


class Cluster:
    """`program` is the command of one node, such as `[tocsin, "node"]`, with any further flags."""

    def __init__(self, program: Sequence[str], directory: str, count: int = 3,
                 network: Network | None = None) -> None:
        self.program = program
        self.directory = directory
        self.network = network or Network()
        self.balancer_address = Address(self.network.outside, free_port())
        self.balancer: Process | None = None

        self.nodes = [Node(self, index) for index in range(count)]
        for node in self.nodes:
            node.join(self.nodes)

    def configure(self, text: str) -> None:
        for node in self.nodes:
            node.config_file.write_text(text)

    def start(self) -> None:
        """Returns when every node is ready and lists all members."""
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_ready()
        if len(self.nodes) > 1:
            wait_for("the nodes form a cluster", 60, lambda: all(map(self._lists_all, self.nodes)))

    def start_tocsin_lb(self, tocsin: str) -> None:
        self._start_balancer([
            tocsin,
            "lb",
            f"--listen-address={self.balancer_address}",
            f"--stats.listen-address={self.network.outside}:{free_port()}",
            "--admin.socket=",
            *(f"--backend={node.address}" for node in self.nodes),
        ])

    def start_haproxy(self) -> None:
        servers = [f"  server {node.name} {node.address} check inter 10s fall 3 rise 2"
                   for node in self.nodes]
        file = Path(self.directory, "haproxy.cfg")
        file.write_text(HAPROXY.format(address=self.balancer_address, servers="\n".join(servers)))

        self._start_balancer(["haproxy", "-db", "-f", str(file)])

    def is_in_sync(self) -> bool:
        """Whether all Tocsin nodes are live and hold the same records."""
        views = [json.loads(node.get("/api/v2/status/ha")) for node in self.nodes]

        return all(view["live"] == len(self.nodes) and view["digests"] == views[0]["digests"]
                   for view in views)

    def wait_in_sync(self, seconds: float = 30) -> None:
        wait_for("all nodes are live and hold the same records", seconds, self.is_in_sync)

    def processes(self) -> list[Process]:
        """The nodes, and then the balancer."""
        return [*self.nodes, *([self.balancer] if self.balancer else [])]

    def close(self) -> None:
        for process in self.processes():
            process.kill()

    def _lists_all(self, node: Node) -> bool:
        text = node.get("/api/v2/status")
        status = json.loads(text)["cluster"] if text else {}
        return status.get("status") == "ready" and len(status["peers"]) == len(self.nodes)

    def _start_balancer(self, command: list[str]) -> None:
        self.balancer = Process("lb", command, self.directory).start()
        wait_for("the balancer is ready", 30,
                 lambda: get(self.balancer_address, "/-/ready") is not None)
