//! Reads the file of `config routes test --test-file`.

use std::path::Path;

use jiff::Timestamp;
use tocsin_core::label::Labels;
use tocsin_node::config::{Mistakes, own};
use tocsin_service::yaml::{Field, Section};

/// Alerts that fire together.
pub(super) struct Case {
    pub(super) name: String,
    pub(super) line: u32,
    /// Without it, time intervals mute nothing.
    pub(super) time: Option<Timestamp>,
    pub(super) alerts: Vec<CaseAlert>,
    pub(super) groups: Option<Vec<Notification>>,
}

/// An alert and what is expected of it.
pub(super) struct CaseAlert {
    pub(super) labels: Labels,
    pub(super) line: u32,
    pub(super) receivers: Option<Vec<String>>,
    pub(super) is_inhibited: Option<bool>,
}

/// A group that is notified.
pub(super) struct Notification {
    pub(super) receiver: String,
    pub(super) labels: Labels,
    pub(super) alerts: u64,
}

/// # Errors
/// All mistakes of the file. A test that cannot fail is one.
pub(super) fn load(path: &Path) -> Result<Vec<Case>, Mistakes> {
    Ok(own::document(path)?.read(|root| needed_list(root, "tests", case))?.value)
}

fn case(section: &Section<'_>) -> Case {
    let groups = |field: Field<'_>| {
        field.list().iter().map(|item| group(&item.section_or_empty())).collect()
    };
    let case = Case {
        name: needed_text(section, "name"),
        line: section.place().line,
        time: section.field("time").as_ref().and_then(own::moment),
        alerts: needed_list(section, "alerts", alert),
        groups: section.field("expected_groups").map(groups),
    };
    if case.groups.is_none() && case.alerts.iter().all(|alert| alert.is_inhibited.is_none()) {
        section.mistake(
            "the test has no expectations; add expected_receivers or expected_inhibited to an \
             alert, or expected_groups",
        );
    }
    case
}

fn alert(section: &Section<'_>) -> CaseAlert {
    let labels = labels(section);
    if labels.is_empty() {
        section.mistake("an alert needs at least one label in \"labels\"");
    }
    let receivers =
        section.field("expected_receivers").map(|_| section.texts("expected_receivers"));
    let is_inhibited = section.field("expected_inhibited").and_then(|field| field.bool());
    // Whoever names receivers expects the alert to get there.
    let is_inhibited = is_inhibited.or(receivers.as_ref().map(|_| false));
    CaseAlert { labels, line: section.place().line, receivers, is_inhibited }
}

fn group(section: &Section<'_>) -> Notification {
    let alerts = section.field("alerts").and_then(|field| field.unsigned()).unwrap_or(1);
    Notification { receiver: needed_text(section, "receiver"), labels: labels(section), alerts }
}

fn labels(section: &Section<'_>) -> Labels {
    let entries = section.field("labels").map_or_default(|field| field.entries());
    let label = |(name, field): &(&str, Field<'_>)| {
        if field.is_null() {
            field.mistake_with_hint("the label has no value", "write it as name: value");
        }
        Some(((*name).to_owned(), field.text()?))
    };
    Labels::new(entries.iter().filter_map(label)).without_empty()
}

fn needed_text(section: &Section<'_>, key: &'static str) -> String {
    let text = section.text_or(key, "");
    if text.is_empty() {
        section.mistake(format!("{key:?} is missing"));
    }
    text
}

fn needed_list<T>(section: &Section<'_>, key: &'static str, read: fn(&Section<'_>) -> T) -> Vec<T> {
    let items = section.list(key);
    if items.is_empty() {
        section.mistake(format!("{key:?} needs at least one entry"));
    }
    items.iter().map(|item| read(&item.section_or_empty())).collect()
}
