//! Events for the event recorder, made from the engine's values. Called only while the recorder is on.

use jiff::Timestamp;
use tocsin_core::alert::Alert;
use tocsin_core::group::{Group, GroupId, Groups};
use tocsin_core::inhibit::Rule;
use tocsin_core::label::{Fingerprint, Labels, Lookup};
use tocsin_core::notification::MemberState;
use tocsin_core::resolution;
use tocsin_core::route::Route;
use tocsin_core::silence::Silence;

use crate::engine::state::groups::dispatch::GroupingContext;
use crate::engine::tables::alerts::AlertRef;
use crate::events::{
    self, EventData, GroupInfo, GroupedAlert, InhibitRule, MutedAlert, NotifiedAlert, Recorder,
    matchers,
};
use crate::notify;

/// Upstream's end of a firing alert in a notification: year 1.
const NO_END: Timestamp = Timestamp::constant(-62_135_596_800, 0);

pub(in crate::engine) fn startup() -> EventData {
    use std::env::consts::{ARCH, OS};
    let build_context = format!("(platform={OS}/{ARCH})");
    EventData::AlertmanagerStartupEvent { version: crate::version::VERSION, build_context }
}

/// A post brought an unknown alert.
pub(in crate::engine) fn created_event(
    fingerprint: Fingerprint,
    alert: &Alert,
    now: Timestamp,
) -> EventData {
    EventData::AlertCreated {
        alert: events::AlertData {
            fingerprint: fingerprint.0,
            name: alert.labels.get("alertname").into(),
            labels: alert.labels.iter().collect(),
            annotations: alert.annotations.iter().collect(),
            starts_at: alert.times.starts_at,
            ends_at: alert.times.ends_at,
            resolved: alert.times.is_past_end(now),
        },
    }
}

/// An alert joins a group.
pub(in crate::engine) fn grouped_event(
    known: &GroupingContext<'_>,
    groups: &Groups,
    id: GroupId,
    alert: &AlertRef<'_>,
) -> EventData {
    let resolved = resolution::has_ended(&alert.times(), &known.coverage, known.now);
    let group_info = groups.get(id).and_then(|group| info(known.recorder, groups, group));
    EventData::AlertGrouped {
        alert: grouped(alert, resolved),
        group_info: group_info.unwrap_or_default(),
    }
}

/// A resolved alert leaves a group.
pub(in crate::engine) fn resolved_event(
    recorder: &Recorder,
    groups: &Groups,
    group: &Group,
    alert: &AlertRef<'_>,
) -> EventData {
    EventData::AlertResolved {
        alert: grouped(alert, true),
        group_info: info(recorder, groups, group).unwrap_or_default(),
    }
}

/// A flush leaves out an alert that another one inhibits.
pub(in crate::engine) fn inhibited_event(
    rule: &Rule,
    source: Fingerprint,
    alert: &AlertRef<'_>,
) -> EventData {
    let mut equal_labels = rule.equal.clone();
    equal_labels.sort();
    EventData::InhibitionMutedAlert {
        rule: InhibitRule {
            name: rule.name.clone(),
            source_matchers: matchers(&rule.source),
            target_matchers: matchers(&rule.target),
            equal_labels,
        },
        muted_alert: muted(alert),
        source: source.0,
    }
}

/// A flush leaves out a silenced alert.
pub(in crate::engine) fn silenced_event(silence: &Silence, alert: &AlertRef<'_>) -> EventData {
    EventData::SilenceMutedAlert { silence: silence.into(), muted_alert: muted(alert) }
}

/// An alert of a group that is notified.
pub(in crate::engine) fn notified(
    alert: &AlertRef<'_>,
    state: &MemberState,
    is_listed: bool,
) -> NotifiedAlert {
    let mut alert = grouped(alert, state.is_resolved());
    if !state.is_resolved() {
        alert.details.ends_at = NO_END;
    }
    NotifiedAlert { alert, is_listed, is_muted: state.mute.is_some() }
}

pub(in crate::engine) fn group(
    recorder: &Recorder,
    route: &Route,
    id: GroupId,
    key: &str,
    labels: &Labels,
) -> GroupInfo {
    GroupInfo {
        group_key: key.into(),
        group_labels: labels.iter().collect(),
        group_id: notify::group_id(key),
        receiver_name: route.receiver.clone(),
        matchers: matchers(&route.matchers),
        group_uuid: recorder.group_uuid(id.0),
    }
}

fn info(recorder: &Recorder, groups: &Groups, held: &Group) -> Option<GroupInfo> {
    let route = groups.routes().get(held.route)?;
    Some(group(recorder, route, held.id, &held.key, &held.read_labels()))
}

fn grouped(alert: &AlertRef<'_>, resolved: bool) -> GroupedAlert {
    let times = alert.times();
    GroupedAlert {
        hash: alert.hash_xx().0,
        details: events::AlertData {
            fingerprint: alert.fingerprint().0,
            name: alert.get("alertname").into(),
            labels: alert.labels().collect(),
            annotations: alert.annotations().collect(),
            starts_at: times.starts_at,
            ends_at: times.ends_at,
            resolved,
        },
    }
}

fn muted(alert: &AlertRef<'_>) -> MutedAlert {
    MutedAlert { labels: alert.labels().collect(), fingerprint: alert.fingerprint().0 }
}
