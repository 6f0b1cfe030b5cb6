//! `/alerts/FINGERPRINT`: one alert with its groups, notifications, silences and inhibitions.

use std::sync::Arc;

use askama::Template;
use http::Response;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matcher;
use tocsin_service::web::Body;

use crate::app::{App, HttpRequest};
use crate::config::preview::NotificationPreview;
use crate::engine::{AlertQuery, Delivery, DeliveryState, GroupQuery, GroupView, Mute};
use crate::message::{Relevance, is_internal};
use crate::ui::parts::command::{arguments, shell, word};
use crate::ui::parts::frame::{Frame, not_found, page as answer, sandboxed};
use crate::ui::parts::group_state::{DueReceiver, GroupState, group_state, upcoming};
use crate::ui::parts::labels::{self, AlertRow, Chip, Note};
use crate::ui::parts::link;
use crate::ui::parts::marks::{self, ShownPhrase};
use crate::ui::parts::owners::{LengthChoice, lengths};
use crate::ui::parts::timeline::{self, ShownTimeline};
use crate::ui::parts::when::When;

#[derive(Template)]
#[template(path = "alert.html", whitespace = "minimize")]
struct AlertPage {
    f: Frame,
    row: AlertRow,
    labels: Vec<Chip>,
    /// Internal labels and those of the exporter, which are folded like internal annotations.
    minor_labels: Vec<Chip>,
    internal_notes: Vec<Note>,
    starts: When,
    updated: When,
    ends: When,
    /// Receivers that have not been notified yet, and when they will be.
    upcoming: Vec<DueReceiver>,
    lengths: Vec<LengthChoice>,
    /// Who has been notified, or why nobody has.
    answer: ShownPhrase,
    groups: Vec<GroupState>,
    timeline: ShownTimeline,
    /// Link to the delivery attempts of its groups.
    attempts: String,
    rules: Vec<String>,
    /// Only on request: a large group takes long to render.
    preview: Option<NotificationPreview>,
    silence: String,
    json: String,
    amtool: String,
    curl: String,
}

/// The HTML part of an email in the preview, by the numbers of its group and integration.
fn email(app: &App, alert: Fingerprint, (group, integration): (&str, &str)) -> Option<String> {
    let group = app.engine.preview(&[alert], None).groups.into_iter().nth(group.parse().ok()?)?;
    let integration = group.integrations.into_iter().nth(integration.parse().ok()?)?;
    Some(integration.fields.into_iter().find(|field| field.name == "html")?.text)
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>, text: &str) -> Response<Body> {
    let has_preview = request.query.last("preview") == "true";
    let topics = if has_preview { "cluster" } else { "alerts silences log" };
    let f = Frame::new(app, request, "alerts", topics);
    let Ok(fingerprint) = text.parse::<Fingerprint>() else { return not_found(app, request) };
    if let Some(place) = request.query.last("html").split_once('-') {
        return email(app, fingerprint, place).map_or_else(|| not_found(app, request), sandboxed);
    }

    let engine = &app.engine;
    let mut found = None;
    engine.each_alert(&[fingerprint], |view| {
        let row = labels::row(engine, view, "", request);
        let set = Labels::new(view.alert.labels());
        found = Some((row, set, view.alert.times(), view.inhibited_by));
    });
    let Some((mut row, set, times, inhibitor)) = found else {
        if let Some(page) = timeline::ended(app, request, fingerprint) {
            return page;
        }
        let text = "The alert never fired, or it resolved more than a week ago.";
        let status = http::StatusCode::NOT_FOUND;
        return crate::ui::parts::frame::error(
            app,
            request,
            status,
            "This alert is not firing",
            text,
        );
    };
    labels::name_inhibitors(engine, std::iter::once(&mut row));
    let matchers: Vec<Matcher> =
        set.iter().map(|(name, value)| Matcher::equal(name, value)).collect();
    let alerts = AlertQuery { matchers: matchers.clone(), ..AlertQuery::default() };
    let groups = engine.groups_now(&GroupQuery { alerts, muted: true }).groups;
    let groups = groups.iter().filter(|group| group.alerts.contains(&fingerprint));
    let deliveries = engine.deliveries_of(fingerprint);
    let card = |group| group_state(app, group, &in_group(&deliveries, group), request.now);
    row.held.extend(closed_hours(&deliveries).as_deref().map(labels::Held::muted));

    let filters: Vec<String> = matchers.iter().map(ToString::to_string).collect();
    let query = link::query(filters.iter().map(|text| ("filter", text.as_str())));
    let json = format!("api/v2/alerts{query}");
    let attempts = format!("history{query}&view=notifications");

    let (minor_labels, labels) = label_chips(&set, &row);
    let internal_notes = row.notes.extract_if(.., |note| is_internal(&note.name)).collect();
    answer(
        request,
        &AlertPage {
            f,
            labels,
            minor_labels,
            internal_notes,
            starts: When::moment(times.starts_at),
            updated: When::distance(times.updated_at, request.now),
            ends: When::distance(times.ends_at, request.now),
            upcoming: upcoming(engine.upcoming(&[fingerprint]), request.now),
            lengths: lengths(app),
            answer: marks::summary(engine, &deliveries),
            groups: groups.map(card).collect(),
            timeline: ShownTimeline::new(engine.timelines_of(fingerprint), request.now),
            attempts,
            preview: has_preview.then(|| engine.preview(&[fingerprint], None)),
            rules: inhibitor.map_or_default(|source| rules(app, source, &set)),
            silence: format!("silences/new?alert={fingerprint}"),
            // The default finds active alerts alone.
            amtool: format!(
                "amtool alert query --active --silenced --inhibited{}",
                arguments(matchers.iter().map(word))
            ),
            curl: format!("curl {}", shell(&format!("{}/{json}", engine.external_url()))),
            json,
            row,
        },
    )
}

/// The minor labels and the others, uncut. The heading already has the name and the severity.
fn label_chips(labels: &Labels, row: &AlertRow) -> (Vec<Chip>, Vec<Chip>) {
    let texts = row.notes.iter().map(|note| (&*note.name, &*note.value));
    let relevance = Relevance::of(labels).with_texts(texts);

    let chips = row.chips.iter().map(|chip| Chip::whole(&chip.name, labels.get(&chip.name)));
    chips.partition(|chip| relevance.is_minor(&chip.name))
}

fn in_group(deliveries: &[Delivery], group: &GroupView) -> Vec<Delivery> {
    deliveries.iter().filter(|one| one.target.group == Some(group.id)).cloned().collect()
}

/// Such as `during weekend`, if time intervals mute the alert for all its receivers.
fn closed_hours(deliveries: &[Delivery]) -> Option<String> {
    let all = deliveries.iter().map(|one| match &one.state {
        DeliveryState::Muted(Mute::Hours(hours)) => Some(hours.closed.to_string()),
        _ => None,
    });
    all.collect::<Option<Vec<_>>>()?.into_iter().next()
}

/// The rules by which one alert inhibits another, as text.
fn rules(app: &App, source: Fingerprint, target: &Labels) -> Vec<String> {
    let mut found = Vec::new();
    let config = app.engine.config();
    app.engine.each_alert(&[source], |view| {
        for rule in &config.inhibit {
            let same = |name: &str| view.alert.label(name) == target.get(name);
            if rule.source.matches(&view.alert)
                && rule.target.matches(target)
                && rule.equal.iter().all(|name| same(name))
            {
                found.push(sentence(rule));
            }
        }
    });
    found
}

/// A rule of inhibition in words.
pub(super) fn sentence(rule: &tocsin_core::inhibit::Rule) -> String {
    let equal = match rule.equal.len() {
        0 => String::new(),
        _ => format!(" with the same {}", rule.equal.join(" and ")),
    };
    format!("While {} fires, {}{equal} is inhibited.", rule.source, rule.target)
}
