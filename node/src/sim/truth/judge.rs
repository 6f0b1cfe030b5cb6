//! Compares the incidents of one group with its true outages.
//!
//! The judge knows nothing of posts, flushes or nodes. Of the configuration it knows only that a
//! page may wait for `group_wait`, and an all-clear for `group_interval`.

use std::iter;
use std::ops::Range;

use crate::sim::check::spans::{NEVER, Spans};
use crate::sim::scenario::{Ms, SECOND};

/// The time that a post and its message may spend on networks and disks.
const TRANSIT: Ms = SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sim) enum Mistake {
    /// An outage has outlasted `group_wait`, and has had no open incident.
    LostPage,
    /// The same, but an incident has opened before the outage was over.
    LatePage,
    /// An incident has opened without a recent outage, or for one that has had its incident.
    FalsePage,
    /// An incident has closed during an outage.
    FalseAllClear,
    /// An incident is open for more than `group_interval` after its outages.
    LeftOpen,
}

/// A true outage of one instance, with the limits of what any node can know about it.
#[derive(Clone, Debug)]
pub(super) struct Outage {
    pub(super) during: Range<Ms>,
    /// By this time, the senders have shown that the outage has begun.
    pub(super) known_at: Ms,
    /// By this time, the senders have shown that the outage is over.
    pub(super) over_at: Ms,
    /// The outage may seem over in these times. Each excuses an all-clear and the page after it.
    pub(super) doubts: Vec<Range<Ms>>,
}

impl Outage {
    /// An outage whose start and end the senders show within `sight`.
    pub(super) fn seen_within(during: Range<Ms>, sight: Ms) -> Self {
        let (known_at, over_at) = (during.start + sight, during.end + sight);
        Self { during, known_at, over_at, doubts: Vec::new() }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Incident {
    pub(super) opened_at: Ms,
    /// [`NEVER`] if the incident is still open at the end of the run.
    pub(super) closed_at: Ms,
}

pub(super) struct Judge {
    pub(super) outages: Vec<Outage>,
    /// The earliest incident comes first.
    pub(super) incidents: Vec<Incident>,
    /// A message that is due in one of these times may arrive only at its end.
    pub(super) refusals: Spans,
    pub(super) group_wait: Ms,
    pub(super) group_interval: Ms,
}

impl Judge {
    /// Each mistake with its time. The earliest comes first.
    pub(super) fn mistakes(&self) -> Vec<(Mistake, Ms)> {
        let mut mistakes = self.false_pages();
        mistakes.extend(self.outages.iter().filter_map(|outage| self.missing_page(outage)));
        mistakes.extend(self.incidents.iter().filter_map(|one| self.false_all_clear(one)));
        mistakes.extend(self.incidents.iter().filter_map(|one| self.left_open(one)));

        mistakes.sort_by_key(|(mistake, at)| (*at, *mistake));
        mistakes
    }

    /// When a message has arrived that is due at this time.
    fn delivered(&self, due: Ms) -> Ms {
        let at = due + TRANSIT;
        self.refusals.around(at).map_or(at, |refusal| refusal.end + TRANSIT)
    }

    fn is_in_doubt(&self, outage: &Outage, at: Ms) -> bool {
        outage.doubts.iter().any(|doubt| (doubt.start..=self.delivered(doubt.end)).contains(&at))
    }

    /// An outage needs an open incident once it is known, and again after each doubt.
    fn missing_page(&self, outage: &Outage) -> Option<(Mistake, Ms)> {
        let after_doubts = outage.doubts.iter().map(|doubt| doubt.end.max(outage.known_at));
        let mut certain = iter::once(outage.known_at).chain(after_doubts);
        let deadline = certain.find_map(|since| self.missed_deadline(outage, since))?;

        let rest = deadline..=self.delivered(outage.over_at);
        let is_late = self.incidents.iter().any(|one| rest.contains(&one.opened_at));
        Some((if is_late { Mistake::LatePage } else { Mistake::LostPage }, deadline))
    }

    /// The deadline of a page for an outage that is certain from `since` on, if it was missed.
    fn missed_deadline(&self, outage: &Outage, since: Ms) -> Option<Ms> {
        let is_certain_until = |at: Ms| {
            let interrupts = |doubt: &Range<Ms>| doubt.start <= at && since < doubt.end;
            at < outage.during.end && !outage.doubts.iter().any(interrupts)
        };
        if !is_certain_until(since + self.group_wait + TRANSIT) {
            return None;
        }

        // A refusal may delay the close of the former incident, and then the page. If the outage
        // ends meanwhile, any incident since its start will do.
        let settled_at = self.delivered(since);
        let deadline = self.delivered(settled_at + self.group_wait);
        let from = if is_certain_until(deadline) { settled_at } else { outage.during.start };

        let is_open = |one: &Incident| one.opened_at <= deadline && from <= one.closed_at;
        (!self.incidents.iter().any(is_open)).then_some(deadline)
    }

    /// Each page needs an outage of its own. Even an outage shorter than `group_wait` will do,
    /// because it may have shared the wait of another. So will one that began in the last interval
    /// of the former incident, because no message need have listed it.
    fn false_pages(&self) -> Vec<(Mistake, Ms)> {
        let mut unpaged = Vec::from_iter(&self.outages);
        unpaged.sort_by_key(|outage| outage.over_at);
        let closes = iter::once(-NEVER).chain(self.incidents.iter().map(|one| one.closed_at));

        let mut mistakes = Vec::new();
        for (incident, last_close) in self.incidents.iter().zip(closes) {
            let page = incident.opened_at;
            let is_recent = |one: &Outage| self.may_page(one).contains(&page);
            let is_news =
                |one: &&Outage| last_close <= self.delivered(one.known_at) + self.group_interval;
            let is_back = |one: &Outage| is_recent(one) && self.is_in_doubt(one, last_close);

            if self.outages.iter().any(is_back) {
                continue;
            }
            match unpaged.iter().position(|one| is_recent(one) && is_news(one)) {
                Some(index) => drop(unpaged.remove(index)),
                None => mistakes.push((Mistake::FalsePage, page)),
            }
        }
        mistakes
    }

    fn may_page(&self, outage: &Outage) -> Range<Ms> {
        outage.during.start..self.delivered(self.delivered(outage.over_at) + self.group_wait)
    }

    fn false_all_clear(&self, incident: &Incident) -> Option<(Mistake, Ms)> {
        let at = incident.closed_at;
        let lasts = |outage: &Outage| {
            self.delivered(outage.known_at) < at
                && at < outage.during.end
                && !self.is_in_doubt(outage, at)
        };

        self.outages.iter().any(lasts).then_some((Mistake::FalseAllClear, at))
    }

    fn left_open(&self, incident: &Incident) -> Option<(Mistake, Ms)> {
        let closed_by = |over_at: Ms| self.delivered(self.delivered(over_at) + self.group_interval);
        let reasons = self.outages.iter().map(|one| one.during.start..closed_by(one.over_at));

        // An incident that has opened without a reason may take as long to close as any other.
        let own = incident.opened_at..closed_by(incident.opened_at);
        let deadline = Spans::from_iter(reasons.chain([own])).around(incident.opened_at)?.end;

        (deadline < incident.closed_at).then_some((Mistake::LeftOpen, deadline))
    }
}

#[cfg(test)]
mod tests {
    use super::Mistake::{FalseAllClear, FalsePage, LatePage, LeftOpen, LostPage};
    use super::*;

    /// All times are in seconds. The senders show a change within 15 s, and the route has the
    /// default timers.
    fn judge(outages: &[(Ms, Ms)], incidents: &[(Ms, Ms)]) -> Judge {
        let outage = |(start, end): &(Ms, Ms)| Outage::seen_within(span(*start, *end), 15 * SECOND);
        let incident = |(opened_at, closed_at): &(Ms, Ms)| Incident {
            opened_at: opened_at * SECOND,
            closed_at: closed_at * SECOND,
        };

        Judge {
            outages: outages.iter().map(outage).collect(),
            incidents: incidents.iter().map(incident).collect(),
            refusals: Spans::default(),
            group_wait: 30 * SECOND,
            group_interval: 300 * SECOND,
        }
    }

    fn span(start: Ms, end: Ms) -> Range<Ms> {
        start * SECOND..end * SECOND
    }

    #[track_caller]
    fn check(judge: &Judge, expected: &[Mistake]) {
        assert_eq!(Vec::from_iter(judge.mistakes().into_iter().map(|(one, _)| one)), expected);
    }

    #[test]
    fn an_outage_needs_a_page_in_time() {
        check(&judge(&[(0, 200)], &[(45, 345)]), &[]);
        check(&judge(&[(0, 200)], &[(50, 350)]), &[LatePage]);
        check(&judge(&[(0, 200)], &[]), &[LostPage]);
    }

    #[test]
    fn a_short_outage_may_page_or_not() {
        check(&judge(&[(0, 40)], &[]), &[]);
        check(&judge(&[(0, 40)], &[(35, 335)]), &[]);
    }

    #[test]
    fn an_outage_needs_a_page_of_its_own_only_after_a_close() {
        check(&judge(&[(0, 60), (100, 200)], &[(35, 335)]), &[]);
        check(&judge(&[(0, 30), (100, 200)], &[(35, 35)]), &[LostPage]);
    }

    #[test]
    fn a_page_needs_a_recent_outage_that_has_had_no_incident() {
        check(&judge(&[], &[(35, 335)]), &[FalsePage]);
        check(&judge(&[(0, 20)], &[(120, 120)]), &[FalsePage]);
        check(&judge(&[(0, 330)], &[(35, 335), (340, 340)]), &[FalsePage]);
    }

    #[test]
    fn an_incident_closes_after_its_outages_and_in_time() {
        check(&judge(&[(0, 60), (100, 400)], &[(35, 335)]), &[FalseAllClear]);
        check(&judge(&[(0, 60)], &[(35, 635)]), &[LeftOpen]);
        check(&judge(&[(0, 60), (500, 600)], &[(35, 635)]), &[LeftOpen]);
    }

    #[test]
    fn a_doubt_excuses_one_all_clear_if_a_page_follows() {
        let in_doubt = |incidents| {
            let mut judge = judge(&[(0, 900)], incidents);
            judge.outages[0].doubts.push(span(300, 390));
            judge
        };

        check(&in_doubt(&[(35, 335), (400, 1_000)]), &[]);
        check(&in_doubt(&[(35, 335)]), &[LostPage]);
        check(&in_doubt(&[(35, 335), (400, 700), (730, 1_030)]), &[FalseAllClear, FalsePage]);
    }

    #[test]
    fn a_refusal_delays_a_page_and_excuses_no_loss() {
        let refused =
            |incidents| Judge { refusals: span(30, 90).into(), ..judge(&[(0, 60)], incidents) };

        check(&refused(&[(85, 85)]), &[]);
        check(&refused(&[]), &[LostPage]);
    }
}
