"""The real programs of a run: Prometheus servers, Tocsin's cluster, and one Alertmanager."""
import json
import math
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from launcher.cluster import Cluster
from launcher.network import free_port
from launcher.process import Process, wait_for

from .plan import Story
from .world import World

# The name of a rule's file decides at which instants Prometheus evaluates the rule.
RULE_FILES = {"main2": "shifted.yml", "new": "own.yml"}


@dataclass
class Programs:
    tocsin: str
    prometheus: str
    alertmanager: str


class Site:
    def __init__(self, story: Story, programs: Programs, folder: Path) -> None:
        self.story = story
        self.programs = programs
        self.folder = folder
        self.world = World(story)
        self.world_address = self.world.serve()
        self.senders: dict[str, Process] = {}

        for name in "tocsin", "alertmanager":
            (folder / name).mkdir()
        self.tocsin = Cluster([programs.tocsin, "node"], str(folder / "tocsin"))
        self.alertmanager = Cluster([programs.alertmanager], str(folder / "alertmanager"), 1)

    def play(self) -> None:
        self.start_receivers()
        for server in self.story.servers:
            self.start_prometheus(server)
        self.wait_until("all servers scrape", 60,
                        lambda: len(self.world.scraped_at) == len(self.story.servers))

        timers = self.story.timers
        self.world.origin = time.time() + 5
        if newcomer := self.senders.get("new"):
            self.play_until(timers.newcomer_joins_at)
            self.configure_prometheus("new", has_targets=True)
            newcomer.signal(signal.SIGHUP)
        self.play_until(timers.run_ends_at)

    def close(self) -> None:
        for process in self.processes():
            process.kill()

    def start_receivers(self) -> None:
        timers = self.story.timers
        # With a second less, no evaluation of a lone server meets a flush.
        group_wait = timers.group_wait - (0 if "edges" in self.story.features else 1)
        route = {
            "receiver": "pager",
            "group_by": ["site", "lane"],
            "group_wait": f"{group_wait}s",
            "group_interval": f"{timers.group_interval}s",
        }

        for name, cluster in ("tocsin", self.tocsin), ("alertmanager", self.alertmanager):
            webhook = {"url": f"http://{self.world_address}/pager/{name}"}
            receiver = {"name": "pager", "webhook_configs": [webhook]}
            cluster.configure(json.dumps({"route": route, "receivers": [receiver]}))
            cluster.start()
        self.tocsin.start_tocsin_lb(self.programs.tocsin)

    def start_prometheus(self, server: str) -> None:
        self.configure_prometheus(server, has_targets=server != "new")
        command = [
            self.programs.prometheus,
            f"--config.file={self.folder}/{server}.yml",
            f"--storage.tsdb.path={self.folder}/{server}",
            f"--web.listen-address=127.0.0.1:{free_port()}",
            f"--web.external-url=http://{server}.example",
            # The first evaluation after this delay resends.
            f"--rules.alert.resend-delay={self.story.timers.resend - 1}s",
        ]
        self.senders[server] = Process(server, command, str(self.folder)).start()

    def configure_prometheus(self, server: str, has_targets: bool) -> None:
        timers = self.story.timers
        rule_file = self.folder / RULE_FILES.get(server, "rules.yml")
        # With last_over_time, a failed scrape resolves nothing.
        rule = {"alert": "Down", "expr": f"last_over_time(outage[{10 * timers.scrape}s]) == 1"}
        if not rule_file.exists():
            rule_file.write_text(json.dumps({"groups": [{"name": "all", "rules": [rule]}]}))

        world = [{"targets": [str(self.world_address)]}]
        receivers = [self.tocsin.balancer_address, self.alertmanager.nodes[0].address]
        targets = [
            {"static_configs": [{"targets": [str(address) for address in receivers]}]},
            {"static_configs": world, "path_prefix": f"/posts/{server}"},
        ]
        config = {
            "global": {
                "scrape_interval": f"{timers.scrape}s",
                "evaluation_interval": f"{timers.evaluation}s",
                "external_labels": {"site": server.rstrip("012")},
            },
            "rule_files": [str(rule_file)],
            "alerting": {"alertmanagers": targets if has_targets else []},
            "scrape_configs": [{
                "job_name": "hosts",
                "honor_labels": True,
                "metrics_path": f"/metrics/{server}",
                "static_configs": world,
            }],
        }
        (self.folder / f"{server}.yml").write_text(json.dumps(config))

    def processes(self) -> list[Process]:
        return [*self.senders.values(), *self.tocsin.processes(), *self.alertmanager.processes()]

    def play_until(self, moment: float) -> None:
        self.wait_until("the story goes on", math.inf, lambda: self.world.now() > moment)

    def wait_until(self, what: str, seconds: float, condition: Callable[[], bool]) -> None:
        """Raises RuntimeError if a process ends meanwhile."""

        def holds() -> bool:
            for process in self.processes():
                if not process.is_alive():
                    last_lines = process.log_lines()[-10:]
                    raise RuntimeError("\n".join([f"{process.name} has ended:", *last_lines]))
            return condition()

        wait_for(what, seconds, holds)
