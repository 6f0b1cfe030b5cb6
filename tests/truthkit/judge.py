"""Compares the incidents of one lane with its true outages.

The judge knows nothing of posts, flushes or nodes, so it can find a rule of the product that is
wrong.
"""
import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from .plan import Outage, Span, Story

FAULTS = ("lost", "late", "false page", "false all-clear", "stuck")
EXCUSED = ("excused all-clear", "excused page")

# The pager's Retry-After, and the time that the guarantees allow after a receiver's recovery.
RETRY_AFTER_SECONDS = 2
RECOVERY_SECONDS = 10


@dataclass
class Incident:
    opened: float
    closed: float = math.inf


class Finding(NamedTuple):
    kind: str
    moment: float


class Judge:
    def __init__(self, story: Story, lane: str, incidents: list[Incident]) -> None:
        self._timers = story.timers
        self._outages = [outage for outage in story.lanes[lane] if not outage.is_old]
        self._incidents = incidents
        self._refusals = [(start, end + RETRY_AFTER_SECONDS + RECOVERY_SECONDS)
                          for start, end in story.refusals]

    def findings(self) -> list[Finding]:
        unheard = [finding for outage in self._outages for finding in self._unheard(outage)]
        late_pages = {moment for kind, moment in unheard if kind == "late"}

        return sorted({*unheard, *self._pages(late_pages), *self._all_clears(), *self._stuck()})

    def _unheard(self, outage: Outage) -> Iterator[Finding]:
        """Each time that the outage has needed a page, and has got it late or never."""
        timers = self._timers
        doubts = [(end, end + timers.known_within + timers.resend) for end in outage.premature_ends]

        # A false all-clear is a finding already. After any other all-clear, a new page is due.
        needs_page_since = [
            one.closed for one in self._incidents
            if outage.start <= one.closed < outage.end
            and (not self._is_known(outage, one.closed) or self._is_in_doubt(outage, one.closed))
        ]
        if not any(one.opened <= outage.start <= one.closed for one in self._incidents):
            needs_page_since.append(outage.start)

        for since in needs_page_since:
            later_pages = (one.opened for one in self._incidents if one.opened >= since)
            page = min(later_pages, default=math.inf)

            has_lasted = self._deadline(since, timers.page_within, doubts) <= outage.end
            deadline = self._deadline(since, timers.page_within, doubts + self._refusals)
            if not has_lasted or page <= deadline:
                continue

            # A page after the start of the next outage belongs to that outage.
            later_starts = (one.start for one in self._outages if one.start > outage.end)
            next_start = min(later_starts, default=timers.run_ends_at)
            if page < max(next_start, outage.end + timers.known_within):
                yield Finding("late", page)
            else:
                yield Finding("lost", outage.end)

    def _pages(self, late_pages: set[float]) -> Iterator[Finding]:
        """The pages that have no outage of their own. Each outage justifies one page."""
        paged: set[Outage] = set()
        previous_close = -math.inf

        for incident in self._incidents:
            page = incident.opened
            recent = [one for one in self._outages
                      if one.start <= page <= self._after(one.end, self._timers.page_within)]

            if unpaged := [one for one in recent if one not in paged]:
                paged.add(min(unpaged, key=lambda one: one.end))
            elif recent or page not in late_pages:
                is_excused = any(self._replicas_disagree(one, previous_close) for one in recent)
                yield Finding("excused page" if is_excused else "false page", page)

            previous_close = incident.closed

    def _all_clears(self) -> Iterator[Finding]:
        for incident in self._incidents:
            if lasting := [one for one in self._outages if self._is_known(one, incident.closed)]:
                is_excused = all(self._is_in_doubt(one, incident.closed) for one in lasting)
                kind = "excused all-clear" if is_excused else "false all-clear"
                yield Finding(kind, incident.closed)

    def _stuck(self) -> Iterator[Finding]:
        for outage in self._outages:
            due = self._after(outage.end, self._timers.close_within)
            is_last = not any(one.start < due and one.end > outage.end for one in self._outages)

            paged_by = outage.end + self._timers.page_within
            is_open = any(one.opened < paged_by and due < one.closed for one in self._incidents)
            if is_last and is_open:
                yield Finding("stuck", due)

    def _is_known(self, outage: Outage, moment: float) -> bool:
        """Whether the outage lasts, and the nodes must have heard of it."""
        return self._after(outage.start, self._timers.known_within) < moment < outage.end

    def _is_in_doubt(self, outage: Outage, moment: float) -> bool:
        """Whether a blind replica has resolved the outage, and no other one need have resent it."""
        wait = self._timers.known_within + self._timers.resend
        return any(end <= moment <= self._after(end, wait) for end in outage.premature_ends)

    def _replicas_disagree(self, outage: Outage, moment: float) -> bool:
        # At a true end too, one replica resolves while another may still resend.
        is_at_end = outage.end <= moment <= self._after(outage.end, self._timers.known_within)
        return self._is_in_doubt(outage, moment) or (len(outage.seen_until) > 1 and is_at_end)

    def _after(self, moment: float, wait: float) -> float:
        return self._deadline(moment, wait, self._refusals)

    def _deadline(self, moment: float, wait: float, obstacles: list[Span]) -> float:
        """The end of a wait that begins at `moment`, and again after each obstacle in its way."""
        due = moment + wait
        for start, end in sorted(obstacles):
            if start <= due and moment <= end:
                due = max(due, end + min(wait, self._timers.page_within))
        return due
