//! Compares Alertmanager's notification log with the node's.
//!
//! The two flush at different moments, and a log holds only the last message for each group and
//! integration. So single alerts are compared, and only those that were active for longer than any
//! timer. Times are milliseconds since 1970.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tocsin_core::label::Labels;
use tocsin_core::nflog::integration_name;
use tocsin_node::engine::LoggedMessage;

use super::groups::Alerts;
use super::verdict::{Class, Difference};

/// Alerts are forgotten this long after they were last seen. Alertmanager writes its log every 15
/// minutes.
const KEEP_MS: i64 = 2 * 3_600_000;

/// Indices of the two sides.
const ALERTMANAGER: usize = 0;
const NODE: usize = 1;

/// Group key, receiver and the name of the integration.
type Stream = (String, String, String);

/// What the configuration says about the messages of a stream.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    /// The longest time from a change to its message, on either side.
    pub(super) tolerance_ms: i64,
    pub(super) send_resolved: bool,
}

/// The polls in a row at which one side had the alert as firing and not muted.
#[derive(Clone, Copy)]
struct Activity {
    since: i64,
    until: i64,
}

#[derive(Default)]
struct Sighting {
    labels: Labels,
    activity: [Option<Activity>; 2],
    seen_at: i64,
    was_muted: bool,
    has_reached_node: bool,
}

#[derive(Default)]
pub(super) struct Observations {
    alerts: HashMap<u64, Sighting>,
    /// The node's last messages.
    log: BTreeMap<Stream, LoggedMessage>,
    /// The last poll at which the node's last message listed an alert as firing.
    notified_at: HashMap<(Stream, u64), i64>,
    polled_at: i64,
}

impl Observations {
    pub(super) fn add_poll(&mut self, sides: [&Alerts; 2], log: Vec<LoggedMessage>, now: i64) {
        for (side, alerts) in sides.into_iter().enumerate() {
            for (hash, alert) in alerts {
                let known = self.alerts.entry(*hash).or_default();
                known.labels.clone_from(&alert.labels);
                known.seen_at = now;
                known.has_reached_node |= side == NODE;
                known.was_muted = alert.is_silenced || alert.is_inhibited || alert.is_out_of_hours;

                if !known.was_muted {
                    let running = known.activity[side].filter(|one| one.until == self.polled_at);
                    let since = running.map_or(now, |activity| activity.since);
                    known.activity[side] = Some(Activity { since, until: now });
                }
            }
        }

        self.log = log.into_iter().map(|message| (stream(&message), message)).collect();
        for (stream, message) in &self.log {
            self.notified_at
                .extend(hashes(&message.firing).map(|hash| ((stream.clone(), hash), now)));
        }

        self.polled_at = now;
        self.alerts.retain(|_, alert| now - alert.seen_at < KEEP_MS);
        self.notified_at.retain(|(_, hash), _| self.alerts.contains_key(hash));
    }

    /// `theirs` is Alertmanager's log as it was written at `written_at`. Logs outlive changes of
    /// routes; `is_current` says whether an alert still belongs to the group of a message.
    pub(super) fn compare(
        &self,
        theirs: &[LoggedMessage],
        written_at: i64,
        timing: impl Fn(&LoggedMessage) -> Timing,
        is_current: impl Fn(&LoggedMessage, &Labels) -> bool,
    ) -> Vec<Difference> {
        let mut found = Vec::new();
        let mut add = |message: &LoggedMessage, hash, verdict: Option<(Class, &str)>| {
            let Some(((class, text), alert)) = verdict.zip(self.alerts.get(&hash)) else { return };
            if !is_current(message, &alert.labels) {
                return;
            }

            let (_, receiver, integration) = stream(message);
            let text = format!("{receiver} ({integration}): {text}");
            found.push(Difference {
                class,
                text,
                alert: Some(alert.labels.to_string()),
                depends_on_posts: true,
            });
        };

        for message in theirs {
            let timing = timing(message);
            for (listed, is_resolved) in [(&message.firing, false), (&message.resolved, true)] {
                for hash in hashes(listed) {
                    add(message, hash, self.judge_theirs(message, hash, is_resolved, timing));
                }
            }
        }

        let theirs = BTreeMap::from_iter(theirs.iter().map(|message| (stream(message), message)));
        for (stream, message) in &self.log {
            let timing = timing(message);
            let theirs = theirs.get(stream).into_iter().flat_map(|theirs| hashes(&theirs.firing));
            let theirs = BTreeSet::from_iter(theirs);

            for hash in hashes(&message.firing).filter(|hash| !theirs.contains(hash)) {
                let was_due = self.activity(hash, NODE).is_some_and(|activity| {
                    activity.until >= written_at
                        && activity.since + timing.tolerance_ms <= written_at
                });
                let text = "Tocsin would notify, but Alertmanager has not";
                add(message, hash, was_due.then_some((Class::Unexplained, text)));
            }

            let is_settled = message.sent_at_ms + timing.tolerance_ms <= written_at;
            for hash in hashes(&message.resolved).filter(|hash| theirs.contains(hash)) {
                let verdict = self.judge_our_resolution(hash, message);
                add(message, hash, verdict.filter(|_| is_settled && timing.send_resolved));
            }
        }
        found
    }

    fn judge_theirs(
        &self,
        message: &LoggedMessage,
        hash: u64,
        is_resolved: bool,
        timing: Timing,
    ) -> Option<(Class, &'static str)> {
        let notified_at = self.notified_at.get(&(stream(message), hash)).copied();
        let activity = self.activity(hash, ALERTMANAGER);

        let was_due = activity.is_some_and(|activity| {
            activity.until - activity.since >= timing.tolerance_ms
                && notified_at < Some(activity.since)
                && match self.activity(hash, NODE) {
                    Some(ours) => ours.until - ours.since >= timing.tolerance_ms,
                    // Until the next resend, the node may lack the alert.
                    None => self.alerts.get(&hash).is_some_and(|alert| alert.has_reached_node),
                }
        });
        if was_due {
            return Some((Class::Unexplained, "Alertmanager has notified, but Tocsin would not"));
        }

        let seen_at = self.alerts.get(&hash)?.seen_at;
        let is_over = seen_at.max(message.sent_at_ms) + timing.tolerance_ms <= self.polled_at;
        match notified_at {
            _ if !is_resolved || !is_over || !timing.send_resolved => None,
            Some(at) if at == self.polled_at => Some((
                Class::Unexplained,
                "Alertmanager has sent a resolution, but Tocsin would not",
            )),
            None => Some((
                Class::Documented,
                "Tocsin sends no resolution for an alert that it never notified as firing",
            )),
            Some(_) => None,
        }
    }

    /// The node has resolved an alert that Alertmanager's last message lists as firing.
    fn judge_our_resolution(
        &self,
        hash: u64,
        ours: &LoggedMessage,
    ) -> Option<(Class, &'static str)> {
        let alert = self.alerts.get(&hash).filter(|alert| alert.seen_at <= ours.sent_at_ms)?;

        Some(if alert.was_muted {
            (Class::Documented, "Tocsin also resolves an alert that was muted when it ended")
        } else {
            (Class::Unexplained, "Tocsin would send a resolution, but Alertmanager has not")
        })
    }

    fn activity(&self, hash: u64, side: usize) -> Option<Activity> {
        self.alerts.get(&hash)?.activity[side]
    }
}

fn stream(message: &LoggedMessage) -> Stream {
    let integration = integration_name(&message.integration, message.index);
    (message.group_key.clone(), message.receiver.clone(), integration)
}

fn hashes(texts: &[String]) -> impl Iterator<Item = u64> {
    texts.iter().filter_map(|text| u64::from_str_radix(text, 16).ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migrate::follow::groups::Handling;

    const HASH: u64 = 7;

    /// `F`: the alert is listed as firing; `R`: as resolved; `-`: there is no message.
    fn log(state: char, at: i64) -> Vec<LoggedMessage> {
        let listed = |wanted| Vec::from_iter((state == wanted).then(|| format!("{HASH:016x}")));
        let message = LoggedMessage {
            group_key: "{}:{}".to_owned(),
            receiver: "r".to_owned(),
            integration: "webhook".to_owned(),
            index: 0,
            sent_at_ms: at,
            firing: listed('F'),
            resolved: listed('R'),
        };
        Vec::from_iter((state != '-').then_some(message))
    }

    /// One letter for each poll. The alert is `a`ctive, `s`ilenced or absent on both sides; `ours`
    /// and `theirs` are the two logs. Alertmanager's log is compared at the last poll.
    #[track_caller]
    fn check(alert: &str, ours: &str, theirs: &str, expected: Option<(Class, &str)>) {
        let last = |states: &str, now: usize| {
            let state = states.as_bytes()[now];
            let since = states[..=now].trim_end_matches(char::from(state)).len();
            log(state.into(), i64::try_from(since).unwrap())
        };

        let mut observations = Observations::default();
        for (now, state) in alert.chars().enumerate() {
            let handling = Handling { is_silenced: state == 's', ..Handling::default() };
            let alerts = Alerts::from_iter((state != '-').then_some((HASH, handling)));
            observations.add_poll([&alerts; 2], last(ours, now), i64::try_from(now).unwrap());
        }

        let timing = |_: &LoggedMessage| Timing { tolerance_ms: 3, send_resolved: true };
        let found = observations.compare(
            &last(theirs, alert.len() - 1),
            observations.polled_at,
            timing,
            |_, _| true,
        );
        let found = Vec::from_iter(found.iter().map(|one| (one.class, one.text.as_str())));
        match (expected, &found[..]) {
            (None, []) => {}
            (Some((class, part)), [(is, text)]) if class == *is && text.contains(part) => {}
            _ => panic!("{found:?}"),
        }
    }

    #[test]
    fn timer_offsets_are_no_difference() {
        check("aaaaaa", "---FFF", "FFFFFF", None);
        check("aaaaaa", "FFFFFF", "---FFF", None);
        check("---aaa", "------", "---FFF", None);
        check("---aaa", "---FFF", "------", None);
        check("aaaa--", "FFFFFF", "FFFFRR", None);
        check("aaaa--", "FFFFRR", "FFFFFF", None);
    }

    #[test]
    fn a_message_that_only_one_side_sends_is_a_difference() {
        let unexplained = |text| Some((Class::Unexplained, text));

        check("aaaaaa", "------", "FFFFFF", unexplained("Tocsin would not"));
        check("aaaa--", "------", "FFFFRR", unexplained("Tocsin would not"));
        check("aaaaaa", "FFFFFF", "------", unexplained("Alertmanager has not"));
        check("aa----", "FFFFFF", "FFRRRR", unexplained("has sent a resolution"));
        check("aa----", "FFRRRR", "FFFFFF", unexplained("would send a resolution"));
    }

    #[test]
    fn documented_differences_are_labelled() {
        check("as----", "FFRRRR", "FFFFFF", Some((Class::Documented, "muted")));
        check("ss----", "------", "--RRRR", Some((Class::Documented, "never notified")));
    }
}
