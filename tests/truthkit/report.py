"""Prints the findings of a run."""
from typing import NamedTuple

from .judge import EXCUSED, FAULTS, Judge
from .world import World

PROGRAMS = ("tocsin", "alertmanager")
# After a longer stall, the judge's limits would blame the programs for the machine.
STALL_MAX_SECONDS = 2.5


class LaneFinding(NamedTuple):
    kind: str
    moment: float
    lane: str


def report(world: World, shown: int) -> int:
    """Explains up to `shown` of Tocsin's faults of each kind. Returns the exit status."""
    found = {program: findings(world, program) for program in PROGRAMS}

    def counts(kinds: tuple[str, ...]) -> str:
        return ", ".join(f"{program} {sum(one.kind in kinds for one in found[program])}"
                         for program in PROGRAMS)

    faults = [one for one in found["tocsin"] if one.kind in FAULTS]
    for kind in FAULTS + EXCUSED:
        print(f"{kind:19}{counts((kind,))}")
        for fault in [one for one in faults if one.kind == kind][:shown]:
            explain(world, fault)

    lanes = world.story.lanes
    outages = sum(map(len, lanes.values()))
    print(f"findings in {outages} outages of {len(lanes)} lanes: {counts(FAULTS)}")

    if world.longest_stall > STALL_MAX_SECONDS:
        print(f"the machine has stalled for {world.longest_stall:.1f} s, so the run does not count")
        return 2
    return 1 if faults else 0


def findings(world: World, program: str) -> list[LaneFinding]:
    return [LaneFinding(kind, moment, lane)
            for lane in world.story.lanes
            for kind, moment in Judge(world.story, lane, world.incidents[program, lane]).findings()]


def explain(world: World, fault: LaneFinding) -> None:
    """Prints the lane's outages, and its posts and Tocsin's messages before the fault."""
    outages = "; ".join(map(str, world.story.lanes[fault.lane]))
    print(f"    {fault.lane} at {fault.moment:.0f} s. Outages: {outages}")

    since = fault.moment - world.story.timers.group_interval
    for moment, who, text in world.events[fault.lane]:
        if since <= moment <= fault.moment and who != "alertmanager":
            print(f"      {moment:7.2f} {who:7}{text}")
