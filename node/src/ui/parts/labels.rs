//! Alerts as rows of a page: labels, severity, annotations, and what suppresses them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use tocsin_core::label::Fingerprint;
use tocsin_core::matcher::{MatchOp, Matcher};
use tocsin_core::silence::Silence;
use tocsin_go::regex::quote_meta;

use super::shown::Version;
use super::when::{When, span};
use super::{link, place, submission};
use crate::app::HttpRequest;
use crate::engine::{AlertView, Handle};
use crate::message::cut::is_blank;
use crate::message::{
    ENVIRONMENTS, ERROR_NAME, INFO_RANK, RUNBOOK_NAMES, SUMMARY_NAMES, WARNING_RANK, is_internal,
    severity_rank,
};

const CHIP_MAX_CHARS: usize = 500;

/// A label that a click turns into a filter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Chip {
    pub(crate) name: String,
    pub(crate) value: String,
    /// `value` is only the start of the label's value, followed by an ellipsis.
    is_cut: bool,
}

impl Chip {
    pub(crate) fn whole(name: &str, value: &str) -> Self {
        Self { name: name.to_owned(), value: value.to_owned(), is_cut: false }
    }

    /// For lists, which would otherwise hold a stack trace for each row.
    pub(crate) fn short(name: &str, value: &str) -> Self {
        match value.char_indices().nth(CHIP_MAX_CHARS) {
            Some((end, _)) => {
                Self { name: name.to_owned(), value: format!("{}…", &value[..end]), is_cut: true }
            }
            None => Self::whole(name, value),
        }
    }

    pub(crate) fn is_environment(&self) -> bool {
        ENVIRONMENTS.contains(&&*self.name)
    }

    /// The matcher that the button sends.
    pub(crate) fn matcher(&self) -> String {
        let name = self.name.as_str();
        let start = self.value.strip_suffix('…').filter(|_| self.is_cut);
        let by_start = start.and_then(|start| {
            Matcher::new(name, MatchOp::Regex, format!("{}(?s:.*)", quote_meta(start))).ok()
        });
        by_start.unwrap_or_else(|| Matcher::equal(name, self.value.as_str())).to_string()
    }
}

/// Labels as chips, in order.
pub(crate) fn chips<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<Chip> {
    labels.map(|(name, value)| Chip::short(name, value)).collect()
}

/// The CSS class of a rank.
pub(crate) fn severity_class(rank: u8) -> &'static str {
    match rank {
        0 | 1 => "critical",
        WARNING_RANK => "warning",
        INFO_RANK => "info",
        _ => "other",
    }
}

/// What suppresses an alert.
pub(crate) struct Held {
    /// `silenced`, `inhibited` or `muted`.
    pub(crate) kind: &'static str,
    /// Link to the silence or alert, relative to the start page; may be empty.
    pub(crate) to: String,
    pub(crate) by: String,
    /// Details.
    pub(crate) more: String,
}

impl Held {
    /// `why`: such as `during weekend`.
    pub(crate) fn muted(why: &str) -> Self {
        Self { kind: "muted", to: String::new(), by: why.to_owned(), more: String::new() }
    }
}

/// An acknowledgement of an alert.
pub(crate) struct ShownAck {
    pub(crate) name: String,
    pub(crate) since: When,
    /// The owner's comment; may be empty.
    pub(crate) note: String,
    /// The comment and the remaining time.
    pub(crate) more: String,
    /// The silence.
    pub(crate) id: String,
    pub(crate) version: Version,
}

/// An annotation.
pub(crate) struct Note {
    pub(crate) name: String,
    pub(crate) value: String,
    pub(crate) is_link: bool,
}

/// Adds labels to the places of rows, until the rows of each alert name differ. A label that tells
/// one rule's alerts apart may only name the exporter in another rule's alert.
pub(crate) fn tell_apart(rows: &mut [AlertRow]) {
    let mut by_rule = BTreeMap::<String, BTreeSet<String>>::new();

    for (index, row) in rows.iter().enumerate() {
        let names = by_rule.entry(row.name.clone()).or_default();
        let is_alike = |other: &&AlertRow| other.name == row.name && other.severity == row.severity;

        for other in rows[..index].iter().filter(is_alike) {
            let differs = |name: &str| row.value_of(name) != other.value_of(name);
            if names.iter().any(|name| differs(name)) {
                continue;
            }

            let mut chips = [&row.place, &row.chips, &other.chips].into_iter().flatten();
            names.extend(chips.find(|chip| differs(&chip.name)).map(|chip| chip.name.clone()));
        }
    }

    for row in rows {
        row.telling.clone_from(&by_rule[&row.name]);

        let telling = row.chips.iter().filter(|chip| row.telling.contains(&chip.name));
        let missing = Vec::from_iter(telling.filter(|chip| !row.place.contains(chip)).cloned());
        row.place.extend(missing);
    }
}

/// A link of an alert: its runbook, another address among its annotations, its expression in Prometheus.
pub(crate) struct AlertLink {
    pub(crate) text: String,
    pub(crate) to: String,
}

/// An alert as a row.
pub(crate) struct AlertRow {
    pub(crate) fingerprint: String,
    pub(crate) name: String,
    pub(crate) severity: String,
    pub(crate) severity_class: &'static str,
    pub(crate) summary: String,
    pub(crate) chips: Vec<Chip>,
    /// The labels that are never folded: see [`place::chips`] and [`tell_apart`].
    pub(crate) place: Vec<Chip>,
    /// The names of the labels that [`tell_apart`] has chosen.
    pub(crate) telling: BTreeSet<String>,
    /// The name of the subject's label.
    pub(crate) subject: Option<String>,
    /// Internal annotations come last.
    pub(crate) notes: Vec<Note>,
    pub(crate) links: Vec<AlertLink>,
    pub(crate) since: When,
    /// Whether the visitor may silence and acknowledge the alert.
    pub(crate) is_permitted: bool,
    pub(crate) acks: Vec<ShownAck>,
    pub(crate) held: Vec<Held>,
    /// Only in the alert list: receivers that the group does not name, and the next escalation.
    pub(crate) other_receivers: Vec<Box<str>>,
    pub(crate) escalation: Option<(Box<str>, When)>,
}

impl AlertRow {
    fn value_of(&self, name: &str) -> Option<&str> {
        self.chips.iter().find(|chip| chip.name == name).map(|chip| &*chip.value)
    }

    /// The labels outside the place.
    pub(crate) fn further_chips(&self) -> Vec<&Chip> {
        self.chips.iter().filter(|chip| !self.place.contains(chip)).collect()
    }

    /// `active`, `acknowledged`, or the state of the first suppression.
    pub(crate) fn state(&self) -> &'static str {
        let free = if self.acks.is_empty() { "active" } else { "acknowledged" };
        self.held.first().map_or(free, |held| held.kind)
    }

    /// Annotations other than the summary and links.
    pub(crate) fn details(&self) -> Vec<&Note> {
        let shown = [&*self.summary, self.description()];
        self.notes.iter().filter(|note| !note.is_link && !shown.contains(&&*note.value)).collect()
    }

    /// The error of a failed query, or else the description. Empty if that equals the summary.
    pub(crate) fn description(&self) -> &str {
        let text = self.error().or_else(|| self.note("description"));

        text.filter(|text| *text != self.summary).unwrap_or_default()
    }

    /// Why Grafana's query has failed. The rule's own texts then state what nobody has measured.
    pub(crate) fn error(&self) -> Option<&str> {
        self.note(ERROR_NAME).filter(|text| !is_blank(text))
    }

    fn note(&self, name: &str) -> Option<&str> {
        let note = self.notes.iter().find(|note| note.name == name && !note.is_link);

        note.map(|note| &*note.value)
    }
}

/// A row for an alert; `muted` is empty, or such as `during weekend`. [`name_inhibitors`] adds the names of inhibiting alerts later, since the table of alerts is locked here.
pub(crate) fn row(
    engine: &Handle,
    view: &AlertView<'_>,
    muted: &str,
    request: &HttpRequest<'_>,
) -> AlertRow {
    let now = request.now;
    let name = match view.alert.label("alertname") {
        "" => view.alert.fingerprint().to_string(),
        name => name.to_owned(),
    };
    let severity = view.alert.label("severity").to_owned();
    let mut notes: Vec<Note> = view
        .alert
        .annotations()
        .map(|(name, value)| Note {
            name: name.to_owned(),
            value: value.to_owned(),
            is_link: link::is_web(value),
        })
        .collect();
    notes.sort_by_key(|note| is_internal(&note.name));

    let summary = SUMMARY_NAMES
        .into_iter()
        .find_map(|wanted| notes.iter().find(|note| note.name == wanted && !note.value.is_empty()));

    let relevance = place::of_firing(view);
    let labels = relevance.sorted().into_iter();
    let chips = chips(labels.filter(|(name, _)| !matches!(*name, "alertname" | "severity")));

    let (acks, held) = held(engine, view, muted, now);
    AlertRow {
        fingerprint: view.alert.fingerprint().to_string(),
        name,
        severity_class: severity_class(severity_rank(&severity)),
        severity,
        summary: summary.map_or_default(|note| note.value.clone()),
        chips,
        place: place::chips(&relevance),
        telling: BTreeSet::new(),
        subject: relevance.subject().map(str::to_owned),
        links: links(&notes, view.alert.generator_url()),
        since: When::distance(view.alert.times().starts_at, now),
        is_permitted: request.actor.responds_to(&view.alert),
        acks,
        held,
        other_receivers: Vec::new(),
        escalation: None,
        notes,
    }
}

/// The runbook first, the source last: `dashboard_url` is shown as `Dashboard`.
fn links(notes: &[Note], source: &str) -> Vec<AlertLink> {
    let mut notes: Vec<&Note> = notes.iter().filter(|note| note.is_link).collect();
    notes.sort_by_key(|note| !RUNBOOK_NAMES.iter().any(|it| note.name.starts_with(it)));
    let word = |name: &str| {
        let name = name.strip_suffix("_url").or(name.strip_suffix("URL")).unwrap_or(name);
        let name = name.replace('_', " ");
        let mut letters = name.chars();
        letters.next().map_or_default(|first| first.to_uppercase().chain(letters).collect())
    };
    let notes =
        notes.iter().map(|note| AlertLink { text: word(&note.name), to: note.value.clone() });
    let source = Some(source).filter(|source| link::is_web(source));
    let source = source.map(|to| AlertLink { text: "Source".to_owned(), to: to.to_owned() });
    notes.chain(source).collect()
}

/// The acknowledgements of an alert, and what else suppresses it.
fn held(
    engine: &Handle,
    view: &AlertView<'_>,
    muted: &str,
    now: Timestamp,
) -> (Vec<ShownAck>, Vec<Held>) {
    let (mut acks, mut held) = (Vec::new(), Vec::new());
    let mut listed: Vec<Arc<Silence>> = Vec::new();

    for id in view.silenced_by {
        let silence = engine.silence(id);
        if let Some(silence) = silence.as_deref().filter(|silence| silence.is_acknowledgement()) {
            acks.push(shown_ack(silence, now));
            continue;
        }

        if let Some(silence) = &silence {
            if listed.iter().any(|other| submission::are_linked(other, silence, now)) {
                continue;
            }
            listed.push(Arc::clone(silence));
        }

        let (by, more) = silence.map_or_else(Default::default, |silence| {
            let left = span(tocsin_core::time::since(silence.ends_at, now));
            (silence.created_by.to_string(), format!("{} ({left} left)", silence.comment))
        });
        held.push(Held { kind: "silenced", to: format!("silences/{id}"), by, more });
    }
    if let Some(source) = view.inhibited_by {
        let to = format!("alerts/{source}");
        held.push(Held { kind: "inhibited", to, by: source.to_string(), more: String::new() });
    }
    if !muted.is_empty() {
        held.push(Held::muted(muted));
    }
    (acks, held)
}

pub(crate) fn shown_ack(silence: &Silence, now: Timestamp) -> ShownAck {
    let why = match silence.reason() {
        "" => String::new(),
        why => format!(": {why}"),
    };
    let left = span(tocsin_core::time::since(silence.ends_at, now));
    ShownAck {
        name: match &*silence.created_by {
            "" => "somebody".to_owned(),
            name => name.to_owned(),
        },
        since: When::distance(silence.updated_at, now),
        note: silence.reason().to_owned(),
        more: format!("{why} ({left} left)"),
        id: silence.id.to_string(),
        version: Version::of([silence]),
    }
}

/// Replaces the fingerprints of inhibiting alerts by their names.
pub(crate) fn name_inhibitors<'a>(engine: &Handle, rows: impl Iterator<Item = &'a mut AlertRow>) {
    let mut held: Vec<&mut Held> =
        rows.flat_map(|row| &mut row.held).filter(|held| held.kind == "inhibited").collect();
    let wanted: Vec<Fingerprint> = held.iter().filter_map(|held| held.by.parse().ok()).collect();
    let names = place::firing_titles(engine, &wanted);
    for held in &mut held {
        if let Some(name) = held.by.parse::<Fingerprint>().ok().and_then(|key| names.get(&key)) {
            held.by.clone_from(name);
        }
    }
}

/// Removes the labels that all rows share, and returns them without the `known` ones. `all` alerts of their group must have
/// them, also those without a row.
pub(crate) fn take_shared(
    engine: &Handle,
    rows: &mut [AlertRow],
    all: &[Fingerprint],
    known: &[Chip],
) -> Vec<Chip> {
    let mut shared = match &*rows {
        [] | [_] => Vec::new(),
        [first, rest @ ..] => {
            let everywhere = |chip: &&Chip| rest.iter().all(|row| row.chips.contains(chip));
            let unknown = first.chips.iter().filter(|chip| !known.contains(chip));
            unknown.filter(everywhere).cloned().collect()
        }
    };
    for part in all.chunks(256) {
        if shared.is_empty() {
            break;
        }
        engine.each_stored(part, |alert| {
            shared.retain(|chip| alert.label(&chip.name) == chip.value);
        });
    }
    for row in rows {
        row.chips.retain(|chip| !shared.contains(chip) && !known.contains(chip));
    }
    shared
}
