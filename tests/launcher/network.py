"""Where processes listen: on loopback, or in network namespaces whose links can be cut."""
import itertools
import os
import random
import socket
import subprocess
from collections.abc import Sequence

# Below the ports of outgoing connections, so that a restarted process finds its port free.
_PORTS = itertools.cycle(random.sample(range(12000, 19000), 7000))
_LOCK_PORT = 19001


def free_port() -> int:
    while True:
        port = next(_PORTS)
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
                return port
            except OSError:
                continue


def run(*command: str, text: str | None = None) -> None:
    done = subprocess.run(command, input=text, text=True, capture_output=True)
    if done.returncode:
        raise SystemExit(f"{' '.join(command)}: {done.stderr.strip()}")


class Network:
    """Everything listens on 127.0.0.1."""

    @property
    def outside(self) -> str:
        """The host of the balancer, the clients and the receivers."""
        return "127.0.0.1"

    def node(self, index: int) -> str:
        """The host of a node."""
        return self.outside

    def inside(self, index: int) -> list[str]:
        """The prefix that runs a command on a node's host."""
        return []

    def close(self) -> None:
        pass


class Loopback(Network):
    """Addresses in 127.77.N.0/24, where N is reserved until `close`."""

    def __init__(self) -> None:
        self._lock = socket.socket()
        for step in range(200):
            self.number = 1 + (os.getpid() + step) % 200
            self.prefix = f"127.77.{self.number}"
            try:
                self._lock.bind((self.outside, _LOCK_PORT))
                return
            except OSError:
                continue
        raise SystemExit("no free addresses on loopback")

    @property
    def outside(self) -> str:
        return f"{self.prefix}.254"

    def node(self, index: int) -> str:
        return f"{self.prefix}.{index + 1}"

    def close(self) -> None:
        self._lock.close()


class Namespaces(Loopback):
    """One namespace for each node, all on one bridge. Needs root."""

    def __init__(self, nodes: int = 3) -> None:
        super().__init__()
        self.prefix = f"10.77.{self.number}"
        self.nodes = nodes
        self._bridge = f"ha{self.number}b"

        run("ip", "link", "add", self._bridge, "type", "bridge")
        run("ip", "address", "add", f"{self.outside}/24", "dev", self._bridge)
        run("ip", "link", "set", self._bridge, "up")
        for index in range(nodes):
            self._add_namespace(index)

    def name(self, index: int) -> str:
        return f"ha{self.number}n{index}"

    def inside(self, index: int) -> list[str]:
        if index < self.nodes:
            return ["ip", "netns", "exec", self.name(index)]

        # A further node gets an address on the bridge.
        run("ip", "address", "replace", f"{self.node(index)}/24", "dev", self._bridge)
        return []

    def drop(self, to: int, senders: Sequence[int]) -> None:
        """Drops all packets from `senders` to `to`."""
        addresses = ", ".join(self.node(sender) for sender in senders)
        chain = f"type filter hook input priority 0;\nip saddr {{ {addresses} }} drop"
        rules = f"table inet cut {{\nchain input {{\n{chain}\n}}\n}}\n"
        run(*self.inside(to), "nft", "-f", "-", text=rules)

    def silence(self, index: int) -> None:
        """Drops all packets to and from a node. Unlike after `pull`, ARP reports no error."""
        chains = [f"chain {hook} {{ type filter hook {hook} priority 0; policy drop; }};"
                  for hook in ("input", "output")]
        run(*self.inside(index), "nft", f"table inet silence {{ {' '.join(chains)} }}")

    def part(self, side: Sequence[int], other: Sequence[int]) -> None:
        """Partitions two groups of nodes."""
        for node in side:
            self.drop(node, other)
        for node in other:
            self.drop(node, side)

    def heal(self) -> None:
        """Ends all partitions."""
        for index in range(self.nodes):
            run(*self.inside(index), "nft", "flush", "ruleset")

    def pull(self, index: int) -> None:
        """Disconnects a node, so that not even a reset reaches its peers."""
        run("ip", "link", "set", self._link(index), "down")

    def plug(self, index: int) -> None:
        run("ip", "link", "set", self._link(index), "up")

    def close(self) -> None:
        for index in range(self.nodes):
            subprocess.run(["ip", "netns", "del", self.name(index)], capture_output=True)
            subprocess.run(["ip", "link", "del", self._link(index)], capture_output=True)
        subprocess.run(["ip", "link", "del", self._bridge], capture_output=True)
        super().close()

    def _link(self, index: int) -> str:
        return f"ha{self.number}v{index}"

    def _add_namespace(self, index: int) -> None:
        name = self.name(index)
        link = self._link(index)
        run("ip", "netns", "add", name)
        run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "link", "set", link, "master", self._bridge, "up")

        run("ip", "-n", name, "address", "add", f"{self.node(index)}/24", "dev", "eth0")
        run("ip", "-n", name, "link", "set", "eth0", "up")
        run("ip", "-n", name, "link", "set", "lo", "up")
