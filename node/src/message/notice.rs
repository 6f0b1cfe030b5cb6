//! Facts about a notification that templates do not know, and without which it would mislead.

use std::collections::BTreeSet;
use std::time::Duration;

use tocsin_core::route::Route;
use tocsin_core::time;

use super::cut::{listed, short_line};
use super::{ALREADY_RESOLVED, AlertStatus, Data, FALLBACK_ANNOTATION};

/// The label of the link to the page on which somebody acknowledges the alerts.
pub(crate) const ACKNOWLEDGE_LABEL: &str = "I'm on it";

const CATCH_UP: &str = "already resolved";
const OWNERS_MAX: usize = 3;

/// What the engine knows about a notification besides its alerts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Situation {
    /// For an escalation receiver: how long nobody has acknowledged the alerts.
    pub unacknowledged_for: Option<Duration>,
    /// The acknowledged alerts of the group that still fire.
    pub acknowledged: usize,
    /// Who has acknowledged them.
    pub owners: BTreeSet<String>,
    /// The silenced and inhibited alerts of the group that still fire.
    pub muted: usize,
    /// For a follow-up: the fingerprints of the firing alerts that are new to the receiver.
    pub added: BTreeSet<String>,
    /// The fingerprints of the alerts that have ended without a resolution from their source.
    pub expired: BTreeSet<String>,
}

impl Situation {
    /// What holds for every notification of a route's own receiver.
    pub(crate) fn of_route(route: &Route) -> Self {
        let is_escalation = route.has_escalation_receiver && !route.group_wait.is_zero();
        Self { unacknowledged_for: is_escalation.then_some(route.group_wait), ..Self::default() }
    }
}

/// One fact.
pub(crate) struct Notice {
    pub(crate) text: String,
    /// A message that contains this tells the fact already.
    pub(crate) mark: String,
}

impl Notice {
    fn new(text: String) -> Self {
        Self { mark: text.clone(), text }
    }
}

impl Data {
    /// The number of firing alerts, and of the catch-ups among them.
    fn firing_counts(&self) -> (usize, usize) {
        let firing = || self.with_status(AlertStatus::Firing);
        let catch_ups = firing().filter(|alert| alert.annotations.has(ALREADY_RESOLVED));
        (firing().count(), catch_ups.count())
    }

    /// Whether the notification has an alert that still fires.
    pub(crate) fn is_live(&self) -> bool {
        let (firing, catch_ups) = self.firing_counts();
        catch_ups < firing
    }

    /// The same mark for titles as the template `__already_resolved` makes.
    pub(crate) fn catch_up_mark(&self) -> &'static str {
        match self.firing_counts() {
            (_, 0) => "",
            (firing, catch_ups) if catch_ups == firing => " [already resolved]",
            _ => " [some already resolved]",
        }
    }

    /// The address of the page for acknowledging, while there is something to acknowledge.
    pub(crate) fn acknowledge_link(&self) -> Option<&str> {
        Some(&*self.acknowledge_url).filter(|url| !url.is_empty() && self.is_live())
    }

    pub(crate) fn notices(&self) -> Vec<Notice> {
        let Situation { unacknowledged_for, acknowledged, owners, muted, .. } = &*self.situation;
        let mut notices = Vec::new();

        let (firing, catch_ups) = self.firing_counts();
        if catch_ups > 0 {
            let share = match catch_ups == firing {
                true => String::new(),
                false => format!("{catch_ups} of {firing} alerts "),
            };
            notices.push(Notice { text: share + CATCH_UP, mark: CATCH_UP.to_owned() });
        }

        let failure = self.common_annotations.get(FALLBACK_ANNOTATION);
        if firing > 0 && !failure.is_empty() {
            notices.push(Notice::new(short_line(failure, 300)));
        }

        if let Some(wait) = unacknowledged_for.filter(|_| catch_ups < firing) {
            let text = format!("escalated: not acknowledged for {}", time::span(wait));
            notices.push(Notice::new(text));
        }

        if firing == 0 && *acknowledged > 0 {
            let owners = listed(owners.iter().map(String::as_str), OWNERS_MAX);
            let text = format!("{} ({owners})", still_firing(*acknowledged, "acknowledged"));
            notices.push(Notice::new(text));
        }
        if firing == 0 && *muted > 0 {
            notices.push(Notice::new(still_firing(*muted, "silenced or inhibited")));
        }

        notices.extend(self.expiry_notice());
        notices
    }

    /// The notice claims no failure, because scripts recover by expiry.
    fn expiry_notice(&self) -> Option<Notice> {
        // A catch-up has the status firing, and may have expired too.
        let alerts = self.alerts.iter();
        let expired = alerts.filter(|one| self.situation.expired.contains(&one.fingerprint));

        let text = match (expired.count(), self.alerts.len()) {
            (0, _) => return None,
            (1, 1) => "expired because its source stopped sending it".to_owned(),
            (1, all) => format!("1 of {all} expired because its source stopped sending it"),
            (count, all) => {
                format!("{count} of {all} expired because their source stopped sending them")
            }
        };
        Some(Notice::new(text))
    }
}

/// The notices as one line.
pub(crate) fn notice_line(notices: impl IntoIterator<Item = Notice>) -> String {
    Vec::from_iter(notices.into_iter().map(|notice| notice.text)).join("; ")
}

fn still_firing(count: usize, state: &str) -> String {
    match count {
        1 => format!("1 {state} alert of this group is still firing"),
        _ => format!("{count} {state} alerts of this group are still firing"),
    }
}
