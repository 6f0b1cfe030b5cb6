//! Findings about lost alerts, notifications and heartbeats.

use jiff::Timestamp;
use tocsin_core::heartbeat::{HeartbeatSource, HeartbeatState};
use tocsin_core::time;
use tocsin_service::health::{Code, Finding};

use crate::engine::{Loss, LossKind};

/// A note, because the cluster itself works and notifies about the loss.
pub(super) fn lost_heartbeats(sources: &[HeartbeatSource], now: Timestamp) -> Option<Finding> {
    let lost = sources.iter().filter(|source| source.pulse(now) == HeartbeatState::Lost);
    let first = lost.clone().min_by(|one, other| one.labels.order(&other.labels))?;
    let others = match lost.count() - 1 {
        0 => String::new(),
        count => format!(" and {count} more"),
    };

    Some(Finding::new(
        Code::HeartbeatLost,
        "",
        "A heartbeat is lost, so the alerts of its source may be missing.",
        &format!("No longer received: {}{others}.", first.labels),
        "Check that the source is running and can reach Tocsin. If the source was retired, forget \
         its heartbeat on the Status page.",
    ))
}

pub(super) fn finding(loss: &Loss) -> Finding {
    let Loss { subject, detail, .. } = loss;
    let (code, summary, cause, remedy) = match loss.kind {
        LossKind::Recipient => (
            Code::NotificationsLost,
            format!("Notifications to {subject} miss some recipients."),
            format!(
                "The service behind {detail} has refused a recipient. The node's log names the \
                 recipient."
            ),
            "Correct or remove that recipient, and reload.",
        ),
        LossKind::Dropped => (
            Code::NotificationsLost,
            format!("A notification to {subject} was dropped."),
            format!("It was given up because {detail}."),
            "The History page shows what was missed. This finding clears after an hour, or with a \
             reload.",
        ),
        LossKind::Panic => (
            Code::NotificationsLost,
            "A bug in Tocsin has interrupted a notification.".to_owned(),
            format!("{detail} The node retries at the next group interval."),
            "Report the bug, with the panic message from the node's log.",
        ),
        LossKind::NameLimit => (
            Code::LimitReached,
            "New alerts are refused: --alerts.per-alertname-limit is reached.".to_owned(),
            format!("The last refused alert was named {detail:?}. Its sender got status 200."),
            "Make that rule fire for fewer series, or raise the limit.",
        ),
        LossKind::Expired => (
            Code::AlertsExpired,
            "A sender's clock is behind, so its alerts have expired when they arrive.".to_owned(),
            format!(
                "{detail} The end time advances with each request. Prometheus' alerts then notify \
                 two resends late, and those of scripts notify nobody."
            ),
            "Correct the clock of the host that runs Prometheus.",
        ),
    };

    let since = Some(time::rfc3339_seconds(loss.since));
    Finding { since, ..Finding::new(code, subject, &summary, &cause, remedy) }
}
