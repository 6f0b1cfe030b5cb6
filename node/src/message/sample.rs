//! Sample alerts for checks of a configuration, and which errors with them mean something.

use jiff::Timestamp;
use tocsin_template::TemplateError;

use super::{Alert, AlertStatus};

/// Errors of functions that follow from types. Other errors may be due to the sample's labels.
const TYPE_ERRORS: [&str; 5] = [
    "incompatible types for comparison",
    "len of type",
    "can't index item of type",
    "can't join",
    "dict requires an even number",
];

/// The labels by which the sample alerts are grouped.
pub(crate) const GROUP_LABELS: [(&str, &str); 1] = [("alertname", "Sample")];

/// Two usual alerts.
pub(crate) fn alerts(status: AlertStatus) -> Vec<Alert> {
    let alert = |instance| Alert {
        status,
        labels: [GROUP_LABELS[0], ("instance", instance), ("severity", "critical")]
            .into_iter()
            .collect(),
        annotations: [("summary", "a sample")].into_iter().collect(),
        starts_at: Timestamp::UNIX_EPOCH.into(),
        ends_at: Some(Timestamp::UNIX_EPOCH.into()),
        generator_url: "http://localhost/".to_owned(),
        fingerprint: "0000000000000000".to_owned(),
    };
    vec![alert("a:1"), alert("b:1")]
}

/// Whether the failing action might succeed with other labels and annotations.
pub(crate) fn may_be_at_fault(error: &TemplateError) -> bool {
    let error = error.without_action();
    let has = |part: &str| error.contains(part);

    // An invalid value is a missing key or an unset variable.
    has("invalid value") || (has("error calling ") && !TYPE_ERRORS.into_iter().any(has))
}
