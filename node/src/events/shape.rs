//! What an event holds, and the names of its fields.
//! Source: prometheus/alertmanager, `eventrecorder.proto` and `proto/eventrecorder/events/v2/events.proto`.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::matcher::{self, MatchOp, Matchers};
use tocsin_core::nflog::Reason;
use tocsin_core::silence::{self, RawMatcher};

use super::json::{EventFields, EventFormat};

/// An event with its time and node.
#[derive(Debug)]
pub(crate) struct RecordedEvent {
    pub(crate) timestamp: Timestamp,
    pub(crate) instance: Arc<str>,
    pub(crate) data: EventData,
    pub(crate) cluster_position: u64,
}

impl RecordedEvent {
    /// The event as JSON, with a line feed at the end.
    pub(super) fn line(&self, format: EventFormat) -> Vec<u8> {
        let mut out = Vec::with_capacity(1024);
        EventFields::object(&mut out, format, |fields| {
            fields.time("@timestamp", self.timestamp);
            fields.text("instance", &self.instance);
            fields.part("data", |fields| self.data.write(fields));
            fields.grown_number("clusterPosition", self.cluster_position);
        });
        out.push(b'\n');
        out
    }
}

/// The data of an event, by its type.
#[derive(Debug)]
pub(crate) enum EventData {
    /// The process starts.
    AlertmanagerStartupEvent { version: &'static str, build_context: String },
    /// The process stops.
    AlertmanagerShutdownEvent {},
    /// A new alert was posted.
    AlertCreated { alert: AlertData },
    /// A resolved alert leaves a group that was notified of it.
    AlertResolved { alert: GroupedAlert, group_info: GroupInfo },
    /// An alert joins a group.
    AlertGrouped { alert: GroupedAlert, group_info: GroupInfo },
    /// An integration was notified.
    Notification(Box<Notification>),
    /// A silence was created.
    SilenceCreated { silence: Silence },
    /// A silence was edited or expired.
    SilenceUpdated { silence: Silence },
    /// A silence mutes an alert in a flush.
    SilenceMutedAlert { silence: Silence, muted_alert: MutedAlert },
    /// Another alert inhibits an alert in a flush.
    InhibitionMutedAlert { rule: InhibitRule, muted_alert: MutedAlert, source: u64 },
}

impl EventData {
    /// Label in metrics.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::AlertmanagerStartupEvent { .. } => "alertmanager_startup_event",
            Self::AlertmanagerShutdownEvent {} => "alertmanager_shutdown_event",
            Self::AlertCreated { .. } => "alert_created",
            Self::AlertResolved { .. } => "alert_resolved",
            Self::AlertGrouped { .. } => "alert_grouped",
            Self::Notification(_) => "notification",
            Self::SilenceCreated { .. } => "silence_created",
            Self::SilenceUpdated { .. } => "silence_updated",
            Self::SilenceMutedAlert { .. } => "silence_muted_alert",
            Self::InhibitionMutedAlert { .. } => "inhibition_muted_alert",
        }
    }

    fn write(&self, fields: &mut EventFields<'_>) {
        match self {
            Self::AlertmanagerStartupEvent { version, build_context } => {
                fields.part("alertmanagerStartupEvent", |fields| {
                    fields.text("version", version);
                    fields.text("buildContext", build_context);
                });
            }
            Self::AlertmanagerShutdownEvent {} => fields.part("alertmanagerShutdownEvent", |_| {}),
            Self::AlertCreated { alert } => fields.part("alertCreated", |fields| {
                fields.part("alert", |fields| alert.write(fields));
            }),
            Self::AlertResolved { alert, group_info } => {
                fields.part("alertResolved", |fields| alert.write_in(group_info, fields));
            }
            Self::AlertGrouped { alert, group_info } => {
                fields.part("alertGrouped", |fields| alert.write_in(group_info, fields));
            }
            Self::Notification(notification) => {
                fields.part("notification", |fields| notification.write(fields));
            }
            Self::SilenceCreated { silence } => fields.part("silenceCreated", |fields| {
                fields.part("silence", |fields| silence.write(fields));
            }),
            Self::SilenceUpdated { silence } => fields.part("silenceUpdated", |fields| {
                fields.part("silence", |fields| silence.write(fields));
            }),
            Self::SilenceMutedAlert { silence, muted_alert } => {
                fields.part("silenceMutedAlert", |fields| {
                    fields.part("silence", |fields| silence.write(fields));
                    fields.part("mutedAlert", |fields| muted_alert.write(fields));
                });
            }
            Self::InhibitionMutedAlert { rule, muted_alert, source } => {
                fields.part("inhibitionMutedAlert", |fields| {
                    fields.list("inhibitRules", [rule], InhibitRule::write);
                    fields.part("mutedAlert", |fields| muted_alert.write(fields));
                    fields.texts("inhibitingFingerprints", [&source.to_string().into()]);
                });
            }
        }
    }
}

/// Labels or annotations, sorted by name.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct LabelSet(pub(super) Vec<(Box<str>, Box<str>)>);

impl<'a> FromIterator<(&'a str, &'a str)> for LabelSet {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(pairs: I) -> Self {
        let mut labels: Vec<_> =
            pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        labels.sort();
        Self(labels)
    }
}

/// An alert at the time of the event.
#[derive(Debug)]
pub(crate) struct AlertData {
    pub(crate) fingerprint: u64,
    pub(crate) name: Box<str>,
    pub(crate) labels: LabelSet,
    pub(crate) annotations: LabelSet,
    pub(crate) starts_at: Timestamp,
    pub(crate) ends_at: Timestamp,
    pub(crate) resolved: bool,
}

impl AlertData {
    fn write(&self, fields: &mut EventFields<'_>) {
        fields.number("fingerprint", self.fingerprint);
        fields.text("name", &self.name);
        fields.labels("labels", &self.labels);
        fields.labels("annotations", &self.annotations);
        fields.time("startsAt", self.starts_at);
        fields.time("endsAt", self.ends_at);
        fields.flag("resolved", self.resolved);
    }
}

/// An alert of a group.
#[derive(Debug)]
pub(crate) struct GroupedAlert {
    /// Its hash in the notification log.
    pub(crate) hash: u64,
    pub(crate) details: AlertData,
}

impl GroupedAlert {
    fn write(&self, fields: &mut EventFields<'_>) {
        self.write_id(fields);
        fields.part("details", |fields| self.details.write(fields));
    }

    fn write_id(&self, fields: &mut EventFields<'_>) {
        match fields.format {
            EventFormat::V1 => fields.number("hash", self.hash),
            EventFormat::V2 => fields.number("fingerprint", self.details.fingerprint),
        }
    }

    fn write_in(&self, group: &GroupInfo, fields: &mut EventFields<'_>) {
        fields.part("alert", |fields| self.write(fields));
        fields.part("groupInfo", |fields| group.write(fields));
    }
}

/// A group of alerts.
#[derive(Debug, Default)]
pub(crate) struct GroupInfo {
    pub(crate) group_key: Box<str>,
    pub(crate) group_labels: LabelSet,
    pub(crate) group_id: String,
    pub(crate) receiver_name: Box<str>,
    pub(crate) matchers: Vec<Matcher>,
    pub(crate) group_uuid: String,
}

impl GroupInfo {
    fn write(&self, fields: &mut EventFields<'_>) {
        fields.text("groupKey", &self.group_key);
        fields.labels("groupLabels", &self.group_labels);
        fields.text("groupId", &self.group_id);
        fields.text("receiverName", &self.receiver_name);
        fields.list("matchers", &self.matchers, Matcher::write);
        fields.text("groupUuid", &self.group_uuid);
    }
}

/// A notification.
#[derive(Debug)]
pub(crate) struct Notification {
    /// The alerts of its group.
    pub(crate) alerts: Vec<NotifiedAlert>,
    pub(crate) group_info: GroupInfo,
    pub(crate) repeat_interval: Duration,
    pub(crate) reason: &'static str,
    pub(crate) flush_id: u64,
    /// The integration's name.
    pub(crate) integration: &'static str,
    pub(crate) index: u64,
}

/// An alert of a group that is notified.
#[derive(Debug)]
pub(crate) struct NotifiedAlert {
    pub(crate) alert: GroupedAlert,
    /// Whether the notification lists it.
    pub(crate) is_listed: bool,
    pub(crate) is_muted: bool,
}

impl Notification {
    fn write(&self, fields: &mut EventFields<'_>) {
        let having = |is_wanted: fn(&NotifiedAlert) -> bool| {
            self.alerts.iter().filter(move |one| is_wanted(one)).map(|one| &one.alert)
        };
        match fields.format {
            EventFormat::V1 => {
                fields.list("alerts", having(|one| one.is_listed), GroupedAlert::write);
            }
            EventFormat::V2 => {
                let alerts = having(|one| one.is_listed || one.is_muted);
                fields.list("alerts", alerts, GroupedAlert::write);
            }
        }
        let firing = having(|one| one.is_listed && !one.alert.details.resolved);
        fields.list("firingAlerts", firing, GroupedAlert::write_id);
        let resolved = having(|one| one.is_listed && one.alert.details.resolved);
        fields.list("resolvedAlerts", resolved, GroupedAlert::write_id);
        fields.list("mutedAlerts", having(|one| one.is_muted), GroupedAlert::write_id);
        fields.part("groupInfo", |fields| self.group_info.write(fields));
        fields.duration("repeatInterval", self.repeat_interval);
        fields.text("reason", self.reason);
        fields.number("flushId", self.flush_id);
        fields.part("integration", |fields| {
            fields.text("name", self.integration);
            fields.number("index", self.index);
        });
    }
}

/// A reason as protobuf names it.
pub(crate) fn reason(reason: Reason) -> &'static str {
    match reason {
        Reason::First => "NOTIFY_REASON_FIRST_NOTIFICATION",
        Reason::NewAlerts => "NOTIFY_REASON_NEW_ALERTS_IN_GROUP",
        Reason::SomeResolved => "NOTIFY_REASON_NEW_RESOLVED_ALERTS",
        Reason::AllResolved => "NOTIFY_REASON_ALL_ALERTS_RESOLVED",
        Reason::Repeat => "NOTIFY_REASON_REPEAT_INTERVAL_ELAPSED",
    }
}

/// A matcher, in parts and as a text.
#[derive(Debug, Clone)]
pub(crate) struct Matcher {
    kind: &'static str,
    name: Box<str>,
    pattern: Box<str>,
    rendered: String,
}

impl Matcher {
    fn write(&self, fields: &mut EventFields<'_>) {
        fields.text("type", self.kind);
        fields.text("name", &self.name);
        fields.text("pattern", &self.pattern);
        fields.text("rendered", &self.rendered);
    }
}

impl From<RawMatcher> for Matcher {
    fn from(matcher: RawMatcher) -> Self {
        let kind = match matcher.op {
            MatchOp::Equal => "TYPE_EQUAL",
            MatchOp::NotEqual => "TYPE_NOT_EQUAL",
            MatchOp::Regex => "TYPE_REGEXP",
            MatchOp::NotRegex => "TYPE_NOT_REGEXP",
        };
        let rendered = matcher.to_string();
        Self { kind, name: matcher.name, pattern: matcher.value, rendered }
    }
}

pub(crate) fn matchers(matchers: &Matchers) -> Vec<Matcher> {
    let raw = |matcher: &matcher::Matcher| RawMatcher {
        name: matcher.name().into(),
        op: matcher.op(),
        value: matcher.value().into(),
    };
    matchers.iter().map(|matcher| raw(matcher).into()).collect()
}

/// A silence at the time of the event.
#[derive(Debug)]
pub(crate) struct Silence {
    id: Box<str>,
    annotations: LabelSet,
    starts_at: Timestamp,
    ends_at: Timestamp,
    updated_at: Timestamp,
    created_by: Box<str>,
    comment: Box<str>,
    matcher_sets: Vec<Vec<Matcher>>,
    receiver_matcher_sets: Vec<Vec<Matcher>>,
}

impl From<&silence::Silence> for Silence {
    fn from(silence: &silence::Silence) -> Self {
        Self {
            id: silence.id.clone(),
            annotations: silence.annotations.iter().collect(),
            starts_at: silence.starts_at,
            ends_at: silence.ends_at,
            updated_at: silence.updated_at,
            created_by: silence.created_by.clone(),
            comment: silence.comment.clone(),
            matcher_sets: silence.matcher_sets.iter().map(matchers).collect(),
            receiver_matcher_sets: silence
                .receiver_matcher_sets
                .iter()
                .map(|set| set.iter().cloned().map(Matcher::from).collect())
                .collect(),
        }
    }
}

impl Silence {
    fn write(&self, fields: &mut EventFields<'_>) {
        fields.text("id", &self.id);
        fields.list("matchers", self.matcher_sets.iter().take(1).flatten(), Matcher::write);
        if !self.annotations.0.is_empty() {
            fields.labels("annotations", &self.annotations);
        }
        fields.time("startsAt", self.starts_at);
        fields.time("endsAt", self.ends_at);
        fields.time("updatedAt", self.updated_at);
        fields.text("createdBy", &self.created_by);
        fields.text("comment", &self.comment);
        let write_set = |set: &Vec<Matcher>, fields: &mut EventFields<'_>| {
            fields.list("matchers", set, Matcher::write);
        };
        fields.list("matcherSets", &self.matcher_sets, write_set);
        if fields.format == EventFormat::V2 {
            fields.list("receiverMatcherSets", &self.receiver_matcher_sets, write_set);
        }
    }
}

/// A muted alert.
#[derive(Debug)]
pub(crate) struct MutedAlert {
    pub(crate) labels: LabelSet,
    pub(crate) fingerprint: u64,
}

impl MutedAlert {
    fn write(&self, fields: &mut EventFields<'_>) {
        fields.labels("labels", &self.labels);
        fields.number("fingerprint", self.fingerprint);
    }
}

/// An inhibition rule.
#[derive(Debug)]
pub(crate) struct InhibitRule {
    pub(crate) name: Box<str>,
    pub(crate) source_matchers: Vec<Matcher>,
    pub(crate) target_matchers: Vec<Matcher>,
    pub(crate) equal_labels: Vec<Box<str>>,
}

impl InhibitRule {
    fn write(&self, fields: &mut EventFields<'_>) {
        fields.list("sourceMatchers", &self.source_matchers, Matcher::write);
        fields.list("targetMatchers", &self.target_matchers, Matcher::write);
        fields.texts("equalLabels", &self.equal_labels);
        fields.text("name", &self.name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_empty_is_left_out() {
        let silence = silence::Silence {
            id: "x".into(),
            matcher_sets: Vec::new(),
            receiver_matcher_sets: Vec::new(),
            logins: Default::default(),
            starts_at: Timestamp::UNIX_EPOCH,
            ends_at: Timestamp::UNIX_EPOCH,
            updated_at: Timestamp::UNIX_EPOCH,
            created_by: "".into(),
            comment: "why".into(),
            annotations: tocsin_core::label::Labels::default(),
        };
        let event = RecordedEvent {
            timestamp: Timestamp::UNIX_EPOCH,
            instance: "one".into(),
            data: EventData::SilenceCreated { silence: (&silence).into() },
            cluster_position: 0,
        };
        let zero = "1970-01-01T00:00:00Z";
        let expected = format!(
            r#"{{"@timestamp":"{zero}","instance":"one","data":{{"silenceCreated":{{"silence":{{"id":"x","startsAt":"{zero}","endsAt":"{zero}","updatedAt":"{zero}","comment":"why"}}}}}}}}"#
        );
        for format in [EventFormat::V1, EventFormat::V2] {
            assert_eq!(String::from_utf8(event.line(format)).unwrap(), format!("{expected}\n"));
        }
    }

    #[test]
    fn the_second_format_has_maps_fingerprints_and_muted_alerts() {
        let alert = |fingerprint, is_listed, is_muted| NotifiedAlert {
            alert: GroupedAlert {
                hash: 10 * fingerprint,
                details: AlertData {
                    fingerprint,
                    name: "".into(),
                    labels: [("b", "2"), ("a", "1")].into_iter().collect(),
                    annotations: LabelSet::default(),
                    starts_at: Timestamp::UNIX_EPOCH,
                    ends_at: Timestamp::UNIX_EPOCH,
                    resolved: false,
                },
            },
            is_listed,
            is_muted,
        };
        let event = RecordedEvent {
            timestamp: Timestamp::UNIX_EPOCH,
            instance: "".into(),
            data: EventData::Notification(Box::new(Notification {
                alerts: vec![alert(1, true, false), alert(2, false, true), alert(3, false, false)],
                group_info: GroupInfo::default(),
                repeat_interval: Duration::from_secs(60),
                reason: reason(Reason::First),
                flush_id: 1,
                integration: "webhook",
                index: 0,
            })),
            cluster_position: 7,
        };
        let json = |format| serde_json::from_slice::<serde_json::Value>(&event.line(format));
        let (first, second) = (json(EventFormat::V1).unwrap(), json(EventFormat::V2).unwrap());
        let part = |event: &serde_json::Value, path: &str| event.pointer(path).unwrap().to_string();
        let notification = "/data/notification";
        for (path, in_first, in_second) in [
            ("/clusterPosition", "7", r#""7""#),
            ("/firingAlerts", r#"[{"hash":"10"}]"#, r#"[{"fingerprint":"1"}]"#),
            ("/mutedAlerts", r#"[{"hash":"20"}]"#, r#"[{"fingerprint":"2"}]"#),
            (
                "/alerts/0/details/labels",
                r#"{"labels":[{"key":"a","value":"1"},{"key":"b","value":"2"}]}"#,
                r#"{"a":"1","b":"2"}"#,
            ),
        ] {
            let path = match path {
                "/clusterPosition" => path.to_owned(),
                _ => format!("{notification}{path}"),
            };
            assert_eq!(part(&first, &path), in_first);
            assert_eq!(part(&second, &path), in_second);
        }
        let alerts = |event: &serde_json::Value| {
            event["data"]["notification"]["alerts"].as_array().map(Vec::len)
        };
        assert_eq!((alerts(&first), alerts(&second)), (Some(1), Some(2)));
        let details = |event: &serde_json::Value| {
            event["data"]["notification"]["alerts"][0]["details"].get("annotations").cloned()
        };
        assert_eq!((details(&first), details(&second)), (Some(serde_json::json!({})), None));
    }
}
