"""What truly happens in a run: the outages of each lane, and the times at which the pager refuses.

All times are seconds since the start of the run.
"""
import math
import random
from dataclasses import dataclass, replace

FEATURES = ("edges", "replicas", "blind", "sites", "refusals", "newcomer")

# The servers that may watch one lane. main0 and main1 evaluate at the same instants.
REPLICA_SETS = [["main2", "main0"], ["main0", "main1"], *[["main2", "main0", "main1"]] * 2]

REFUSAL_SECONDS = 5
# What every limit allows for a busy machine.
SPARE_SECONDS = 4

Span = tuple[float, float]


@dataclass(frozen=True)
class Timers:
    """The timers of the senders and of the route, and the lengths that suit them."""

    scrape: int
    evaluation: int
    resend: int
    group_wait: int
    group_interval: int
    # Ordinary outages and the pauses between them have one of these lengths.
    outage_lengths: tuple[int, ...]
    pauses: tuple[int, ...]
    refusals_from: tuple[int, ...]
    newcomer_joins_at: int
    outages_end_by: int
    run_ends_at: int

    @property
    def known_within(self) -> int:
        """A node has heard of a change after this long."""
        return self.scrape + self.evaluation + SPARE_SECONDS

    @property
    def page_within(self) -> int:
        return self.known_within + self.group_wait

    @property
    def close_within(self) -> int:
        return self.scrape + self.evaluation + self.group_interval + self.page_within

    @property
    def edge_lengths(self) -> tuple[int, ...]:
        """Lengths around group_wait, where a post and a flush can come in either order."""
        return tuple(self.group_wait + steps * self.evaluation for steps in (-2, -1, 0, 0, 0, 0, 1))


# The resend is above the node's fixed limits for copies and late posts. Prometheus resends a
# resolution for 15 minutes, which cannot be scaled, so those resends matter more than by default.
SCALED = Timers(
    scrape=1, evaluation=2, resend=14, group_wait=6, group_interval=40,
    outage_lengths=(14, 18, 24, 60, 90), pauses=(5, 8, 14, 30, 50, 70),
    refusals_from=(45, 130, 205), newcomer_joins_at=80, outages_end_by=250, run_ends_at=315,
)


@dataclass(eq=False)
class Outage:
    instance: str
    start: float
    end: float
    # Until when each server sees the outage. A server that misses the outage has its start.
    seen_until: dict[str, float]
    # The outage has ended before its server was pointed at the cluster.
    is_old: bool = False

    @property
    def premature_ends(self) -> list[float]:
        """When replicas lose sight of the outage, and resolve it although it lasts."""
        return [until for until in self.seen_until.values() if self.start < until < self.end]

    def __str__(self) -> str:
        remarks = [f"{server} blind from {until:.0f}"
                   for server, until in self.seen_until.items() if until < self.end]
        remarks += ["old"] if self.is_old else []
        return ", ".join([f"{self.instance} {self.start:.0f} to {self.end:.0f}", *remarks])


@dataclass
class Story:
    timers: Timers
    features: set[str]
    # The outages of each lane, whose name is SITE/NUMBER.
    lanes: dict[str, list[Outage]]
    refusals: list[Span]

    @property
    def servers(self) -> list[str]:
        outages = (outage for lane in self.lanes.values() for outage in lane)
        return sorted({server for outage in outages for server in outage.seen_until})


def plan(seed: int, lane_count: int, features: set[str], timers: Timers) -> Story:
    planner = Planner(random.Random(seed), features, timers)
    lanes: dict[str, list[Outage]] = {}

    for number in range(lane_count):
        if "newcomer" in features and number % 10 == 9:
            lanes[f"new/{number}"] = planner.newcomer_lane()
        elif "sites" in features and number % 10 == 4:
            lanes[f"far/{number - 1}"] = planner.far_lane(lanes[f"main/{number - 1}"])
        else:
            lanes[f"main/{number}"] = planner.main_lane()

    return Story(timers, features, lanes, planner.refusals())


@dataclass
class Planner:
    dice: random.Random
    features: set[str]
    timers: Timers

    def main_lane(self) -> list[Outage]:
        has_replicas = self.features & {"replicas", "blind"}
        servers = self.dice.choice(REPLICA_SETS) if has_replicas else ["main0"]
        return self._lane(servers, 0, self.timers.outages_end_by)

    def far_lane(self, namesake: list[Outage]) -> list[Outage]:
        """A lane of the other site, whose alerts differ from `namesake` only by the site."""
        simultaneous = [replace(one, seen_until={"far": one.end}) for one in namesake]
        independent = self._lane(["far"], 0, self.timers.outages_end_by)
        return self.dice.choice((simultaneous, independent))

    def newcomer_lane(self) -> list[Outage]:
        joins_at = self.timers.newcomer_joins_at
        old = self._lane(["new"], 0, joins_at - 20)
        fresh = self._lane(["new"], joins_at + 4 * self.timers.resend, self.timers.outages_end_by)
        return [replace(one, is_old=True) for one in old] + fresh

    def refusals(self) -> list[Span]:
        moments = self.timers.refusals_from if "refusals" in self.features else ()
        starts = [moment + self.dice.uniform(0, 15) for moment in moments]
        return [(start, start + REFUSAL_SECONDS) for start in starts]

    def _lane(self, servers: list[str], since: float, until: float) -> list[Outage]:
        instances = self.dice.choice((1, 1, 1, 2, 3))
        outages = []

        for number in range(instances):
            start = since + self.dice.uniform(0, self.timers.group_interval * instances)
            previous: Outage | None = None

            while (end := start + self._length()) <= until:
                outage = Outage(f"host{number}", start, end, dict.fromkeys(servers, end))
                if "blind" in self.features and len(servers) > 1 and self.dice.random() < 0.5:
                    self._blind_replicas(outage, previous)
                outages.append(outage)

                previous = outage
                pause = self.dice.choice(self.timers.pauses) * instances
                start = end + pause + self.dice.uniform(0, self.timers.evaluation)

        return sorted(outages, key=lambda outage: outage.start)

    def _length(self) -> float:
        if "edges" in self.features and self.dice.random() < 0.4:
            return self.dice.choice(self.timers.edge_lengths)

        length = self.dice.choice(self.timers.outage_lengths)
        return length + self.dice.uniform(0, 1.5 * self.timers.evaluation)

    def _blind_replicas(self, outage: Outage, previous: Outage | None) -> None:
        timers = self.timers
        servers = list(outage.seen_until)

        # In a long outage, all replicas but the last lose sight of it, one after the other.
        if outage.end - outage.start > timers.group_interval and self.dice.random() < 0.7:
            moment = self.dice.uniform(outage.start + timers.page_within,
                                       outage.end - 2 * timers.resend)
            for rank, server in enumerate(servers[:-1]):
                outage.seen_until[server] = moment + rank * 2 * timers.evaluation
            return

        # A replica that misses a return keeps resending the previous outage's resolution. By
        # default those resends last for three group intervals, so the scaled run uses no more.
        resolved_at = -math.inf
        if previous and min(previous.seen_until.values()) == previous.end:
            resolved_at = previous.end
        if outage.end - resolved_at < 3 * timers.group_interval and self.dice.random() < 0.5:
            outage.seen_until[self.dice.choice(servers)] = outage.start
