//! Decides whether a button for acknowledgements still does what its page has shown.

use std::collections::HashSet;
use std::sync::Arc;

use tocsin_core::label::Fingerprint;
use tocsin_core::ownership::AckRequest;
use tocsin_core::silence::{Silence, State};

use super::acknowledge::{AckAction, AckButton};
use crate::app::App;
use crate::engine::{AcknowledgedAlert, AlertQuery};
use crate::ui::parts::shown::{ShownVersions, Version};

#[derive(PartialEq, Eq)]
pub(super) enum Verdict {
    AsShown,
    /// The visitor has done this already, as by a double click.
    Repeated,
    /// The button must not act, for this reason.
    Outdated(String),
}

impl Verdict {
    pub(super) fn into_notice(self) -> String {
        if let Self::Outdated(notice) = self { notice } else { String::new() }
    }
}

/// What a page shows of these alerts now.
pub(super) fn version(app: &App, alerts: &[Fingerprint]) -> Version {
    Version::of(of_alerts(app, alerts).iter().map(|(_, silence)| &**silence))
}

/// The acknowledgements of these alerts, including those that have ended.
fn of_alerts(app: &App, alerts: &[Fingerprint]) -> Vec<(Fingerprint, Arc<Silence>)> {
    let of_alert = |alert: &Fingerprint| {
        let (alert, all) = (*alert, app.engine.acknowledgements_of(*alert));
        all.into_iter().map(move |silence| (alert, silence))
    };

    alerts.iter().flat_map(of_alert).collect()
}

/// Leaves out the alerts that had an owner when a question offered to acknowledge a whole list.
pub(super) fn as_listed(
    app: &App,
    button: &AckButton,
    mut alerts: Vec<Fingerprint>,
) -> Vec<Fingerprint> {
    if let Some(asked) = button.asked
        && button.action == AckAction::Acknowledge
        && !button.names_alerts()
    {
        let now = app.engine.now();
        let is_freed =
            |one: &Silence| one.starts_at <= asked && (asked..=now).contains(&one.ends_at);
        let freed = of_alerts(app, &alerts).into_iter().filter(|(_, one)| is_freed(one));

        let freed = HashSet::<_>::from_iter(freed.map(|(alert, _)| alert));
        alerts.retain(|alert| !freed.contains(alert));
    }
    alerts
}

pub(super) fn is_owner(app: &App, alerts: &[Fingerprint], name: &str) -> bool {
    active(app, alerts).any(|silence| *silence.created_by == *name)
}

/// `chosen` are the button's alerts, and `affected` those that it would change, with their present
/// acknowledgements.
pub(super) fn judge(
    app: &App,
    (button, request): (&AckButton, &AckRequest),
    chosen: &[Fingerprint],
    (affected, acknowledged): (&[Fingerprint], &[AcknowledgedAlert]),
) -> Verdict {
    let now = app.engine.now();
    let all = of_alerts(app, chosen);
    let of_button = button.shown.get(ShownVersions::ALL).or(button.shown.get(&button.value));
    let changes = all.iter().filter_map(|(alert, silence)| {
        let own = || button.shown.get(&alert.to_string());
        of_button.or_else(own)?.change(silence, now)
    });
    let (own, foreign): (Vec<_>, Vec<_>) = changes.partition(|change| change.is_by(&request.by));

    // Acknowledging leaves owners alone, so it undoes no change.
    let latest = foreign.iter().max_by_key(|change| (!change.has_ended, change.silence.updated_at));
    if let Some(change) = latest.filter(|_| button.action != AckAction::Acknowledge) {
        return Verdict::Outdated(change.sentence());
    }

    let has_effect = match button.action {
        AckAction::Withdraw => !acknowledged.is_empty(),
        _ => !acknowledged.is_empty() || is_any_firing(app, affected),
    };
    if has_effect {
        Verdict::AsShown
    } else if button.action == AckAction::Withdraw && !own.is_empty() {
        Verdict::Repeated
    } else {
        without_effect(app, button, request, chosen)
    }
}

fn without_effect(
    app: &App,
    button: &AckButton,
    request: &AckRequest,
    chosen: &[Fingerprint],
) -> Verdict {
    let present = Vec::from_iter(active(app, chosen));
    let other = present.iter().find(|silence| *silence.created_by != request.by);
    let has_note = |one: &Arc<Silence>| request.reason.is_empty() || one.reason() == request.reason;

    let why = match other {
        Some(other) => format!("{} was first, and has acknowledged.", other.created_by),
        None if present.iter().any(has_note) => return Verdict::Repeated,
        None if !present.is_empty() => "you have acknowledged already.".to_owned(),
        None if button.value.is_empty() => "nothing was selected.".to_owned(),
        None if button.action == AckAction::Acknowledge => "no such alert fires any more.".into(),
        None => "the acknowledgements have ended, or have other owners.".to_owned(),
    };
    Verdict::Outdated(format!("Nothing was changed: {why}"))
}

fn active(app: &App, alerts: &[Fingerprint]) -> impl Iterator<Item = Arc<Silence>> {
    let now = app.engine.now();
    let all = of_alerts(app, alerts).into_iter().map(|(_, silence)| silence);

    all.filter(move |silence| silence.state(now) == State::Active)
}

pub(super) fn is_any_firing(app: &App, alerts: &[Fingerprint]) -> bool {
    let mut fires = false;
    app.engine.each_wanted(&AlertQuery::default(), alerts, |_| fires = true);
    fires
}
