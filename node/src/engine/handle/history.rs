//! What has happened: notifications, timelines of alerts, and outages.

use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matcher;
use tocsin_core::message_id::MessageId;
use tocsin_core::outages::{Outage, Period};
use tocsin_core::report::Report;
use tocsin_core::time;

use super::Handle;
use crate::engine::read::backlog::IntegrationName;
use crate::engine::read::outage_view::OutageView;
use crate::engine::read::outages::FoundOutages;
use crate::engine::read::report::{RankedReport, Ranking};
use crate::engine::tables::attempts::{AttemptTable, Failing};
use crate::engine::tables::nflog::LogTable;
use crate::engine::tables::pairs::Iter as PairIter;
use crate::engine::tables::timeline::{
    AlertTimeline, TimelineCandidate, TimelineKey, TimelineTable, timeline_key,
};

const LATE_END_MAX: Duration = Duration::from_mins(5);

impl Handle {
    /// The notification log.
    #[must_use]
    pub fn log(&self) -> &LogTable {
        &self.shared.tables.log
    }

    /// The last attempts of each integration for each group.
    #[must_use]
    pub fn attempts(&self) -> &AttemptTable {
        &self.shared.tables.attempts
    }

    /// What happened to each alert in each of its groups.
    #[must_use]
    pub fn timelines(&self) -> &TimelineTable {
        &self.shared.tables.timelines
    }

    /// One timeline, with what has happened since the last flush.
    #[must_use]
    pub fn timeline(&self, key: &TimelineKey) -> Option<AlertTimeline> {
        self.timelines().get(key).map(|timeline| self.shared.current_timeline(timeline))
    }

    /// The timelines of one alert, each as in [`Handle::timeline`].
    #[must_use]
    pub fn timelines_of(&self, alert: Fingerprint) -> Vec<AlertTimeline> {
        self.timelines()
            .of(alert)
            .into_iter()
            .map(|timeline| self.shared.current_timeline(timeline))
            .collect()
    }

    /// The outages of a period, made of the alerts that pass the matchers and whose labels and
    /// summary `holds` accepts. An empty `receiver` stands for all. It walks over all timelines.
    #[must_use]
    pub fn outages(
        &self,
        period: Period,
        matchers: &[Matcher],
        receiver: &str,
        holds: impl Fn(PairIter<'_>, &str) -> bool,
    ) -> FoundOutages {
        self.shared.outages(period, None, &self.heartbeat_matchers(), |labels, own, timeline| {
            timeline.concerns(own, receiver)
                && matchers.iter().all(|matcher| matcher.filters(&labels))
                && holds(labels, timeline.summary())
        })
    }

    /// The outages of a message's group at the time of the message; else those just before, since
    /// a source may report an end late.
    #[must_use]
    pub fn outages_of(&self, message: &MessageId) -> FoundOutages {
        let since = |from| {
            self.shared.outages(
                Period { from, to: message.at },
                Some(message.group),
                &[],
                |_, _, _| true,
            )
        };

        let found = since(message.at);
        if !found.outages.is_empty() {
            return found;
        }

        let mut earlier = since(time::sub(message.at, LATE_END_MAX));
        earlier.outages.retain(|outage| !outage.is_incomplete);
        earlier
    }

    /// The timeline of an alert of an outage; `None` if it has expired meanwhile.
    #[must_use]
    pub fn timeline_in(&self, outage: &Outage, alert: Fingerprint) -> Option<AlertTimeline> {
        self.timelines().get(&timeline_key(alert, outage.group))
    }

    /// `None` if the timeline of its most severe alert has expired meanwhile.
    #[must_use]
    pub fn describe_outage(&self, outage: &Outage) -> Option<OutageView> {
        self.shared.describe_outage(outage)
    }

    /// Up to `max` timelines that `wanted` accepts, the last changed first.
    #[must_use]
    pub fn find_timelines(
        &self,
        max: usize,
        wanted: impl Fn(&TimelineCandidate<'_>) -> bool,
    ) -> Vec<TimelineKey> {
        self.shared.find_timelines(max, wanted)
    }

    /// The last week of the alerts whose labels `wanted` accepts, summed by the labels that `by`
    /// names. An empty `receiver` stands for all.
    #[must_use]
    pub fn report(
        &self,
        by: &str,
        receiver: &str,
        ranking: Ranking,
        wanted: impl Fn(&Labels) -> bool,
    ) -> RankedReport {
        let report = Report::new(by, self.now()).for_receiver(receiver);

        RankedReport::new(std::sync::Arc::clone(&self.shared), report, ranking, wanted)
    }

    /// Notifications begun for a receiver since the start, and those of them that were given up.
    #[must_use]
    pub fn notifications(&self, receiver: &str) -> [u64; 2] {
        self.shared.metrics.notifications(receiver)
    }

    /// The name of a receiver's fallback.
    #[must_use]
    pub fn fallback(&self, receiver: &str) -> Option<Box<str>> {
        let active = self.shared.active.load();
        let fallback = active.integrations(receiver).iter().find(|one| one.is_fallback());

        fallback.map(|one| one.receiver.clone())
    }

    /// The last results of a receiver's integrations, and of its fallback's in that role.
    pub(crate) fn last_results(&self, receiver: &str) -> Vec<LastResult> {
        let active = self.shared.active.load();
        let now = self.now();

        let results = active.integrations(receiver).iter().filter_map(|integration| {
            let addressee = &*integration.addressee;
            let latest = self.attempts().latest_of(addressee)?;
            let sent = latest.sent;

            let own_refusal = latest.refusal_of(self.cluster().name()).filter(|refusal| {
                refusal.counts(integration.endpoint, false, now)
                    && self.files_changed_at(&integration.receiver) < Some(refusal.at)
            });
            let own_refusal = own_refusal.cloned();

            // A fallback may get no further message in that role, so its other successes count.
            let regular = active.regular(integration).map(|one| &*one.addressee);
            let succeeded_at =
                regular.and_then(|one| self.attempts().latest_of(one)?.succeeded_at());
            let failing = latest.into_failure().filter(|failure| {
                succeeded_at < Some(failure.at) && failure.counts(integration.endpoint, false, now)
            });

            let name = IntegrationName {
                receiver: receiver.to_owned(),
                is_fallback: integration.is_fallback(),
                integration: addressee.name(),
            };
            Some(LastResult { name, sent, failing, own_refusal })
        });
        results.collect()
    }
}

/// What an integration has last done, in any group and on any node.
pub(crate) struct LastResult {
    pub(crate) name: IntegrationName,
    pub(crate) sent: Option<Timestamp>,
    /// A recent failure. Only the backlog knows an older one whose message is still owed.
    pub(crate) failing: Option<Failing>,
    /// A recent refusal of this node with its present files, after which a peer has delivered.
    pub(crate) own_refusal: Option<Failing>,
}
