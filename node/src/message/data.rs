//! Data of a notification for templates and payloads. It knows no receiver.

use std::sync::Arc;

use jiff::Timestamp;
use serde::Serialize;
use serde::ser::{SerializeStruct, Serializer};
use tocsin_core::time::OffsetTime;
use tocsin_go::regex::quote_meta;

use super::{Kv, Situation};

/// Status of an alert or a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlertStatus {
    /// The alert fires.
    Firing,
    /// The alert has ended.
    Resolved,
    /// Another word, in data with which `amtool` renders a template.
    Other(&'static str),
}

impl AlertStatus {
    /// `firing` or `resolved`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Firing => "firing",
            Self::Resolved => "resolved",
            Self::Other(text) => text,
        }
    }
}

/// An alert in a notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    /// Status at the time of the flush.
    pub status: AlertStatus,
    /// Its labels.
    pub labels: Kv,
    /// Its annotations.
    pub annotations: Kv,
    /// Start, as the sender has it.
    pub starts_at: OffsetTime,
    /// End; `None` is Go's zero time, `0001-01-01T00:00:00Z`.
    pub ends_at: Option<OffsetTime>,
    /// Link to the alert's source, or empty.
    pub generator_url: String,
    /// 16 hex digits.
    pub fingerprint: String,
}

impl Alert {
    /// A resolved alert as the firing one that its receiver has missed, with an annotation that
    /// says so.
    #[must_use]
    pub fn into_catch_up(self) -> Self {
        let ended_at = self.ends_at.map_or_default(|end| end.at);
        let note = format!("already resolved at {ended_at:.0}");
        Self {
            status: AlertStatus::Firing,
            ends_at: None,
            ..self.annotated(ALREADY_RESOLVED, &note)
        }
    }

    /// The alert as resolved, by `now` if it fires.
    #[must_use]
    pub fn into_resolved(self, now: Timestamp) -> Self {
        Self { status: AlertStatus::Resolved, ends_at: self.ends_at.or(Some(now.into())), ..self }
    }

    /// The alert for a fallback receiver, with the failure that has brought it there.
    #[must_use]
    pub fn into_fallback(self, cause: &str) -> Self {
        self.annotated(FALLBACK_ANNOTATION, cause)
    }

    /// The size of its labels, annotations and URL.
    pub(crate) fn text_bytes(&self) -> usize {
        let pairs = self.labels.iter().chain(self.annotations.iter());
        pairs.map(|(name, value)| name.len() + value.len()).sum::<usize>()
            + self.generator_url.len()
    }

    fn annotated(self, name: &str, value: &str) -> Self {
        let others = self.annotations.iter().filter(|(other, _)| *other != name);
        Self { annotations: others.chain([(name, value)]).collect(), ..self }
    }
}

/// The annotation of a firing alert that resolved before it could be delivered.
pub(crate) const ALREADY_RESOLVED: &str = "tocsin_already_resolved";

/// The annotation of every alert in a message to a fallback receiver: a sentence that says which
/// receiver failed, and why. Built-in texts show the sentence.
pub const FALLBACK_ANNOTATION: &str = "tocsin_fallback";

/// Data of a group, which all attempts of a flush share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// The receiver's name as configured.
    pub receiver: String,
    /// The group's key, as in the body of a webhook.
    pub key: Arc<str>,
    /// Labels by which the alerts were grouped.
    pub labels: Kv,
    /// Labels of the route, rendered.
    pub route_labels: Kv,
    /// URL of this server for people.
    pub external_url: String,
    /// Address of the page on which somebody takes the alerts; may be empty.
    pub acknowledge_url: String,
}

/// The dot of templates, upstream's `template.Data`. Copies share the texts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Data {
    /// The receiver's name with regular expression characters escaped (`team.a` → `team\.a`).
    pub receiver: Arc<str>,
    /// Firing if any alert fires.
    pub status: AlertStatus,
    /// Alerts in the order of the flush.
    pub alerts: Arc<[Alert]>,
    /// Why the group is notified, such as `first notification`.
    pub reason: &'static str,
    /// The group's key. Neither JSON nor printing shows this field.
    pub group_key: Arc<str>,
    /// Labels by which the alerts were grouped.
    pub group_labels: Kv,
    /// Labels that all alerts have alike.
    pub common_labels: Kv,
    /// Annotations that all alerts have alike.
    pub common_annotations: Kv,
    /// Labels of the route, rendered.
    pub route_labels: Kv,
    /// URL of this server for people.
    pub external_url: Arc<str>,
    /// Address of the page on which somebody takes the alerts; may be empty.
    pub acknowledge_url: Arc<str>,
    /// No field of templates.
    pub situation: Arc<Situation>,
    /// Whether these are data of `amtool template render`: templates get them by value, with route labels that are not rendered.
    pub is_sample: bool,
}

impl Data {
    /// Builds the data of a notification; status, common labels and common annotations are those of `alerts`.
    #[must_use]
    pub fn new(group: &Group, alerts: Vec<Alert>, reason: &'static str) -> Self {
        Self {
            receiver: quote_meta(&group.receiver).into(),
            status: status(&alerts),
            reason,
            group_key: Arc::clone(&group.key),
            group_labels: group.labels.clone().made(),
            common_labels: common(alerts.iter().map(|alert| &alert.labels)),
            common_annotations: common(alerts.iter().map(|alert| &alert.annotations)),
            route_labels: group.route_labels.clone().made(),
            external_url: group.external_url.as_str().into(),
            acknowledge_url: group.acknowledge_url.as_str().into(),
            alerts: alerts.into(),
            situation: Arc::default(),
            is_sample: false,
        }
    }

    /// Alerts with a status, in order.
    pub fn with_status(&self, status: AlertStatus) -> impl Iterator<Item = &Alert> {
        self.alerts.iter().filter(move |alert| alert.status == status)
    }

    /// Whether any alert fires.
    #[must_use]
    pub fn fires(&self) -> bool {
        self.status == AlertStatus::Firing
    }
}

/// Firing if any alert fires, else resolved.
fn status(alerts: &[Alert]) -> AlertStatus {
    let fires = alerts.iter().any(|alert| alert.status == AlertStatus::Firing);
    if fires { AlertStatus::Firing } else { AlertStatus::Resolved }
}

fn common<'a>(mut all: impl Iterator<Item = &'a Kv>) -> Kv {
    let Some(first) = all.next() else { return Kv::default().made() };
    let mut common = first.clone().made();
    for other in all {
        if common.is_empty() {
            break;
        }
        common.intersect(other);
    }
    common
}

/// Go's zero time.
pub(crate) const NO_TIME: &str = "0001-01-01T00:00:00Z";

/// A time in JSON as Go writes it: RFC 3339, without trailing zeros of nanoseconds; `None` is Go's zero time.
#[must_use]
pub(crate) fn go_time(time: Option<OffsetTime>) -> String {
    time.map_or_else(|| NO_TIME.to_owned(), |time| time.to_string())
}

impl Serialize for Alert {
    /// The form of webhooks, PagerDuty's details and template functions.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut json = serializer.serialize_struct("Alert", 7)?;
        json.serialize_field("status", self.status.as_str())?;
        json.serialize_field("labels", &self.labels)?;
        json.serialize_field("annotations", &self.annotations)?;
        json.serialize_field("startsAt", &go_time(Some(self.starts_at)))?;
        json.serialize_field("endsAt", &go_time(self.ends_at))?;
        json.serialize_field("generatorURL", &self.generator_url)?;
        json.serialize_field("fingerprint", &self.fingerprint)?;
        json.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alert(status: AlertStatus, labels: &[(&str, &str)]) -> Alert {
        Alert {
            status,
            labels: labels.iter().copied().collect(),
            annotations: Kv::default(),
            starts_at: "2024-05-01T10:00:00.5+02:00".parse().unwrap(),
            ends_at: None,
            generator_url: String::new(),
            fingerprint: "22b692ed704ee014".to_owned(),
        }
    }

    #[test]
    fn one_firing_alert_makes_the_group_fire() {
        let group = Group { receiver: "team.a+b".to_owned(), ..Group::default() };
        let alerts = vec![
            alert(AlertStatus::Resolved, &[("alertname", "Down"), ("instance", "a")]),
            alert(AlertStatus::Firing, &[("alertname", "Down"), ("instance", "b")]),
        ];
        let data = Data::new(&group, alerts, "first notification");
        assert!(data.fires());
        assert_eq!(&*data.receiver, r"team\.a\+b");
        assert_eq!(data.common_labels.to_string(), "alertname=Down");
        assert_eq!(data.with_status(AlertStatus::Firing).count(), 1);
    }

    #[test]
    fn no_alerts_are_resolved_and_have_nothing_in_common() {
        let data = Data::new(&Group::default(), Vec::new(), "none");
        assert_eq!((data.fires(), data.common_labels.len()), (false, 0));
    }

    #[test]
    fn an_alert_is_written_in_upstreams_field_order() {
        let json = serde_json::to_string(&alert(AlertStatus::Firing, &[("a", "b")])).unwrap();
        let expected = concat!(
            r#"{"status":"firing","labels":{"a":"b"},"annotations":{},"#,
            r#""startsAt":"2024-05-01T10:00:00.5+02:00","endsAt":"0001-01-01T00:00:00Z","#,
            r#""generatorURL":"","fingerprint":"22b692ed704ee014"}"#
        );
        assert_eq!(json, expected);
    }
}
