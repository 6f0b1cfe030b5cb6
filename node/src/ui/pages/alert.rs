//! `/alerts/FINGERPRINT`: one alert with its groups, notifications, silences and inhibitions.

use std::sync::Arc;

use askama::Template;
use http::Response;
use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matcher;
use tocsin_core::timeline::of_fallback;
use tocsin_service::web::Body;

use crate::app::{App, HttpRequest};
use crate::config::preview::NotificationPreview;
use crate::engine::{AlertQuery, AlertTimeline, GroupQuery, GroupView, UpcomingNotification};
use crate::message::{Relevance, is_internal};
use crate::ui::parts::command::{arguments, shell, word};
use crate::ui::parts::explanation::AlertFacts;
use crate::ui::parts::frame::{Frame, not_found, page as answer, sandboxed};
use crate::ui::parts::group_state::{DueReceiver, GroupState, group_state, upcoming};
use crate::ui::parts::labels::{self, AlertRow, Chip, Note};
use crate::ui::parts::link;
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
        found = Some((row, set, view.alert.times(), view.silenced_by.to_vec(), view.inhibited_by));
    });
    let Some((mut row, set, times, silenced_by, inhibitor)) = found else {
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
    let groups: Vec<_> =
        groups.iter().filter(|group| group.alerts.contains(&fingerprint)).collect();
    let (timelines, coming) = (engine.timelines_of(fingerprint), engine.upcoming(&[fingerprint]));
    let state = (&set, &silenced_by[..], inhibitor.is_some());
    let groups = explained(app, &groups, state, (&timelines, &coming), request.now);
    let mutes: Option<Vec<&str>> =
        groups.iter().map(|group| Some(&*group.facts.muted.as_ref()?.0)).collect();
    row.held.extend(mutes.and_then(|all| all.first().copied()).map(labels::Held::muted));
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
            upcoming: upcoming(app, coming, request.now),
            lengths: lengths(app),
            groups,
            timeline: ShownTimeline::new(timelines, request.now),
            attempts,
            preview: has_preview.then(|| engine.preview(&[fingerprint], None)),
            rules: inhibitor.map(|source| rules(app, source, &set)).unwrap_or_default(),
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

/// The groups of an alert, each with the sentences about this alert: of its labels, its silences, and whether it is inhibited.
fn explained(
    app: &App,
    groups: &[&GroupView],
    (labels, silenced_by, is_inhibited): (&Labels, &[Box<str>], bool),
    (timelines, upcoming): (&[AlertTimeline], &[UpcomingNotification]),
    now: Timestamp,
) -> Vec<GroupState> {
    let engine = &app.engine;
    let silences = silenced_by.iter().filter_map(|id| engine.silence(id));
    let (acknowledged, silenced): (Vec<_>, Vec<_>) =
        silences.partition(|one| one.is_acknowledgement());
    let explain = |group: &&GroupView| {
        let mut state = group_state(app, group, now);
        let is_here =
            |key: &str, receiver: &str| *group.key == *key && *group.route.receiver == *receiver;
        let timeline =
            timelines.iter().find(|timeline| is_here(&timeline.group_key, &timeline.receiver));
        let noted = |is_fallback: bool| {
            let timeline = &timeline.filter(|timeline| !timeline.timeline.has_ended())?.timeline;
            let at = timeline.notified_by(|name| of_fallback(name).is_some() == is_fallback)?;
            Some(When::distance(at, now))
        };
        // A timeline is written after the notification, and not every alert has one.
        let listed = || {
            state.integrations.iter().find(|one| one.hashes.contains(&labels.hash_xx()))?.notified
        };
        let upcoming = upcoming.iter().find(|one| is_here(&one.group_key, &one.receiver));
        let facts = AlertFacts {
            notified: noted(false).or_else(listed),
            fallback: noted(true)
                .map(|at| (engine.fallback(&group.route.receiver).map(|one| one.0), at)),
            upcoming: upcoming.map(|one| When::distance(one.at, now)),
            is_acknowledged: !acknowledged.is_empty(),
            silenced_until: silenced.iter().map(|one| one.ends_at).max().map(When::moment),
            is_inhibited,
        };
        (state.kind, state.verdict) = state.facts.of_alert(&facts);
        state
    };
    groups.iter().map(explain).collect()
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
