//! What happened to alerts, those that are over included, from what a node of Tocsin remembers; upstream's servers
//! remember nothing.

use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;

use tocsin_core::time;
use tocsin_node::config::Config;
use tocsin_node::shapes::{Alert, EventKind, Timeline};

use super::deliveries::Deliveries;
use super::index::indexed;
use super::measured_label::Episode;
use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::shown;

/// Alerts that are asked for, the last changed first.
const ASKED_MAX: &str = "10000";
/// Alerts that are shown although they no longer fire.
const SHOWN_MAX: usize = 20;

/// What the server remembers, the last changed first.
pub(super) struct Timelines {
    all: Vec<Timeline>,
    /// Indexes into `all`, by fingerprint.
    by_alert: HashMap<String, Vec<usize>>,
}

impl Timelines {
    /// Asks for the alerts that these matchers fit.
    /// # Errors
    /// When there is no answer.
    pub(super) async fn find(client: &Client, matchers: &[String]) -> Result<Self, Failure> {
        let mut query: Vec<_> = matchers.iter().map(|text| ("filter", &**text)).collect();
        query.push(("limit", ASKED_MAX));
        let all: Vec<Timeline> = client.find("/history/alerts", &query).await?.unwrap_or_default();

        let by_alert = indexed(all.iter().map(|one| one.fingerprint.clone()).zip(0..));
        Ok(Self { all, by_alert })
    }

    /// What happened to an alert in that group.
    pub(super) fn lines(
        &self,
        alert: &Alert,
        (group_key, receiver): (&str, &str),
        context: &Context<'_>,
    ) -> String {
        let mut own = self
            .by_alert
            .get(&alert.fingerprint)
            .into_iter()
            .flatten()
            .map(|index| &self.all[*index]);
        let found = own.find(|one| one.group_key == group_key && one.receiver == receiver);

        found.map_or_else(String::new, |timeline| lines(timeline, context))
    }

    /// The timelines that [`Timelines::of_ended`] prints.
    pub(super) fn shown(&self) -> impl Iterator<Item = &Timeline> {
        self.all.iter().take(SHOWN_MAX)
    }

    /// What happened to the alerts, none of which fires.
    pub(super) fn of_ended(
        &self,
        deliveries: &Deliveries,
        config: &Config,
        context: &Context<'_>,
    ) -> String {
        let mut text = String::new();
        let mut before = "";
        for timeline in self.shown() {
            // A String takes everything.
            if timeline.fingerprint != before {
                let _ = writeln!(text, "{}", shown(&timeline.labels));
                text.extend(deliveries.answer(&timeline.fingerprint));
            }
            let _ =
                writeln!(text, "  receiver {}, group {}", timeline.receiver, timeline.group_key);
            text.push_str(&lines(timeline, context));
            text.extend(pending_resolution(timeline, config, context));
            text.extend(unwanted_resolution(timeline, config));
            before = &timeline.fingerprint;
        }
        if self.all.len() > SHOWN_MAX {
            let _ = writeln!(text, "more alerts match; add matchers to narrow the list");
        }
        text
    }

    /// How many alerts are not among these.
    pub(super) fn count_others(&self, firing: &[Alert]) -> usize {
        let firing = HashSet::<_>::from_iter(firing.iter().map(|alert| &alert.fingerprint));
        let all = HashSet::from_iter(self.all.iter().map(|timeline| &timeline.fingerprint));

        all.difference(&firing).count()
    }

    /// The episodes that have ended, once for all receivers.
    pub(super) fn episodes(&self) -> Vec<Episode> {
        let mut seen = HashSet::new();
        let mut episodes = Vec::new();

        for timeline in &self.all {
            let mut fired_at = None;
            for event in &timeline.events {
                if event.kind == EventKind::Fired {
                    fired_at = Some(event.at.at());
                } else if event.kind == EventKind::Ended
                    && let Some(start) = fired_at.take()
                    && seen.insert((&timeline.fingerprint, start))
                {
                    let labels = timeline.labels.iter().collect();
                    episodes.push(Episode { labels, start, end: event.at.at() });
                }
            }
        }
        episodes
    }
}

/// A line if the receiver has yet to be notified of an end that the next flush will find.
fn pending_resolution(
    timeline: &Timeline,
    config: &Config,
    context: &Context<'_>,
) -> Option<String> {
    let end = timeline.events.last().filter(|event| event.kind == EventKind::Ended)?;
    let is_owed = timeline.has_delivery() && !timeline.is_muted();
    let receiver = config.receivers.iter().find(|one| *one.name == timeline.receiver)?;

    let mut routes = config.routes.iter().map(|(_, route)| route);
    let route =
        routes.find(|one| one.receiver == receiver.name && one.has_group(&timeline.group_key))?;
    let left = time::since(time::add(end.at.at(), route.group_interval), context.now());

    let is_wanted = receiver.integrations.iter().any(|one| one.send_resolved);
    (is_owed && is_wanted && !left.is_zero()).then(|| {
        format!(
            "    the resolved notification is due within {} (group_interval)\n",
            time::span(left)
        )
    })
}

/// A line if the alert has ended, and integrations of its receiver never say so.
fn unwanted_resolution(timeline: &Timeline, config: &Config) -> Option<String> {
    let has_ended = timeline.events.iter().any(|event| event.kind == EventKind::Ended);
    let receiver = config.receivers.iter().find(|one| *one.name == timeline.receiver)?;

    let silent = receiver.integrations.iter().filter(|one| !one.send_resolved);
    let names = Vec::from_iter(silent.map(|one| format!("{}[{}]", one.kind, one.index)));
    (has_ended && timeline.has_delivery() && !names.is_empty()).then(|| {
        format!(
            "    no resolved notification is sent by {}, because of send_resolved: false\n",
            names.join(", ")
        )
    })
}

fn lines(timeline: &Timeline, context: &Context<'_>) -> String {
    let line = |event: &tocsin_node::shapes::TimelineEvent| {
        format!(
            "    {}  {}\n",
            context.date(&event.at),
            tocsin_core::timeline::display_text(&event.text, event.expired)
        )
    };
    timeline.events.iter().map(line).collect()
}
