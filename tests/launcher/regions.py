"""Nodes in different regions: their packets to each other are delayed, and some are lost."""
import collections
import fcntl
import os
import random
import select
import socket
import struct
import threading
import time

from .network import Namespaces, run

ONE_WAY_S = 0.075
LOSS = 0.01
# What docs/guides/sizing.md recommends for such a cluster, and the delay that it states.
FLAGS = ["--cluster.claim-wait=1s", "--cluster.write-timeout=1s"]
DELAY_S = 1.0

TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000


class Regions(Namespaces):
    """Each node reaches its peers through a TUN device, and a thread carries the packets.

    Clients, balancer and receivers stay on the bridge, and so are close to every node.
    """

    def __init__(self, nodes: int = 3) -> None:
        super().__init__(nodes)
        self._devices = {socket.inet_aton(self.node(i)): self._connect(i) for i in range(nodes)}
        self._unplugged: set[bytes] = set()
        self._closed = threading.Event()
        self._carrier = threading.Thread(target=self._carry, daemon=True)
        self._carrier.start()

    def pull(self, index: int) -> None:
        super().pull(index)
        self._unplugged.add(socket.inet_aton(self.node(index)))

    def plug(self, index: int) -> None:
        super().plug(index)
        self._unplugged.discard(socket.inet_aton(self.node(index)))

    def close(self) -> None:
        self._closed.set()
        self._carrier.join()
        for device in self._devices.values():
            os.close(device)
        super().close()

    def _connect(self, index: int) -> int:
        name = f"ha{self.number}w{index}"
        device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TUN | IFF_NO_PI))

        inside = ["ip", "-n", self.name(index)]
        run("ip", "link", "set", name, "netns", self.name(index))
        run(*inside, "link", "set", name, "txqueuelen", "10000", "up")
        for peer in set(range(self.nodes)) - {index}:
            # CUBIC is the default of most distributions, and suffers most from loss.
            route = [self.node(peer), "dev", name, "src", self.node(index), "congctl", "cubic"]
            run(*inside, "route", "add", *route)
        return device

    def _carry(self) -> None:
        # TCP's windows bound the packets under way.
        under_way: collections.deque[tuple[float, int, bytes]] = collections.deque()
        while not self._closed.is_set():
            wait = max(0, under_way[0][0] - time.monotonic()) if under_way else 0.1
            readable, _, _ = select.select(list(self._devices.values()), [], [], wait)

            for device in readable:
                packet = os.read(device, 65536)
                source = packet[12:16]
                destination = packet[16:20]
                is_lost = random.random() < LOSS or self._unplugged & {source, destination}
                if destination in self._devices and not is_lost:
                    arrival = time.monotonic() + ONE_WAY_S
                    under_way.append((arrival, self._devices[destination], packet))

            while under_way and under_way[0][0] <= time.monotonic():
                _, device, packet = under_way.popleft()
                os.write(device, packet)
