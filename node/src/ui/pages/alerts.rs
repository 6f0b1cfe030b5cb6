//! `/alerts`, which is also the start page: firing alerts in groups, the most severe first. Many groups are collapsed to a line each.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use askama::Template;
use http::Response;
use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matcher;
use tocsin_core::rights::Role;
use tocsin_core::route::Routes;
use tocsin_go::regex::quote_meta;
use tocsin_service::health::answers::{self, Answer};
use tocsin_service::web::Body;

use super::acknowledge::{Undo, count_all, is_any_permitted};
use crate::api::alerts_json;
use crate::app::{App, HttpRequest};
use crate::engine::{AlertView, Target};
use crate::message::UNKNOWN_RANK;
use crate::ui::parts::alert_line::{self, AlertLine};
use crate::ui::parts::cover;
use crate::ui::parts::frame::{Frame, page as answer};
use crate::ui::parts::group_state::card_of;
use crate::ui::parts::labels::{self, AlertRow, Chip, severity_class};
use crate::ui::parts::marks::{self, Mark};
use crate::ui::parts::owners::{AlertOwner, owners};
use crate::ui::parts::params::{Age, AlertsParams, Sort};
use crate::ui::parts::place::Badges;
use crate::ui::parts::shown::Version;
use crate::ui::parts::survey::{self, GroupRoute, LabelCounts, Severity, Survey, SurveyGroup};
use crate::ui::parts::timeline::{LastEvent, last_events};
use crate::ui::parts::when::When;
use crate::ui::parts::{link, place};

/// Bounds of one page.
struct Room {
    groups: usize,
    /// Alerts, which the groups share evenly.
    rows: usize,
    /// Alerts of one group when there are others.
    rows_of_many: usize,
}

const ROOM: Room = Room { groups: 40, rows: 120, rows_of_many: 10 };
/// Bounds of the short list that the script loads while somebody types; the full page follows after a pause.
const BRIEF: Room = Room { groups: 16, rows: 16, rows_of_many: 6 };

/// With more groups or alerts than these, groups are collapsed.
const OPEN_GROUPS_MAX: usize = 12;
const OPEN_ALERTS_MAX: usize = 40;

/// From this number of alerts on, the labels that all share stand above the list.
const SHARING_MIN: usize = 3;

/// Labels of the overview, and the least share of each in percent.
const OVERVIEW_MAX: usize = 8;
const SHARE_MIN: usize = 20;

/// Labels offered for completion.
const OFFERED_MAX: usize = 120;
const SEVERITIES_MAX: usize = 6;
/// Names of alerts in one line.
const NAMES_MAX: usize = 5;
/// Alerts that have ended, where none fires.
const ENDED_MAX: usize = 10;

#[derive(Template)]
#[template(path = "alerts.html", whitespace = "minimize")]
struct AlertsPage {
    f: Frame,
    params: AlertsParams,
    total: usize,
    states: Vec<Toggle>,
    state: StateLine,
    filters: Vec<Chosen>,
    hidden: Vec<(&'static str, String)>,
    receivers: Vec<Choice>,
    /// The value of the group field.
    group_by: String,
    /// Label names for its completion.
    names: Vec<String>,
    items: Vec<ListItem>,
    is_collapsed: bool,
    /// The labels that all alerts share, and that rows would otherwise repeat.
    above_list: Vec<Chip>,
    overview: Vec<CommonLabel>,
    /// Alerts that *Acknowledge all* covers.
    unacknowledged: usize,
    undo: Option<Undo>,
    owners: Vec<AlertOwner>,
    /// Acknowledged alerts that pass the filter and have resolved.
    resolved: usize,
    /// Alerts of the last week that pass the filter, if none fires.
    last_events: Vec<LastEvent>,
    /// Link to all of these.
    history: String,
    group_count: usize,
    offered: Vec<String>,
    previous: String,
    next: String,
    silence: String,
    all_states: String,
    /// Alerts that pass the filter and are silenced, inhibited or muted.
    suppressed: usize,
    json: String,
    /// When this page was made: buttons for groups are about alerts that it shows.
    seen: Timestamp,
}

impl AlertsPage {
    /// The labels of `above_list` that the filter does not show already, the environments first.
    fn unfiltered_shared(&self) -> Vec<&Chip> {
        let mut chips = Vec::from_iter(&self.above_list);
        chips.retain(|chip| !self.params.filters_by(&chip.name, &chip.value));
        chips.sort_by_key(|chip| !chip.is_environment());
        chips
    }
}

/// The line above the list. Its counts follow the filter; its answers are about all alerts.
struct StateLine {
    severities: Vec<SeverityCount>,
    unowned: usize,
    unowned_link: String,
    arrival: Answer,
    /// Takes the place of the arrival's sentence, unless that names a fault.
    last_arrival: Option<When>,
    delivery: Answer,
}

impl StateLine {
    fn new(frame: &Frame, params: &AlertsParams, survey: &Survey, now: Timestamp) -> Self {
        let severities = survey.severities().into_iter().take(SEVERITIES_MAX);
        let last = answers::last_arrival(&frame.report.members);
        let arrival = answers::arrival(&frame.report, last, now);

        Self {
            severities: severities.map(|one| severity_count(params, one)).collect(),
            unowned: survey.unacknowledged,
            unowned_link: params.link_with(|params| params.acknowledged = false),
            last_arrival: last
                .filter(|_| arrival.class != "down")
                .map(|at| When::distance(at, now)),
            arrival,
            delivery: answers::delivery(&frame.report),
        }
    }
}

enum ListItem {
    Group(Box<ShownGroup>),
    /// The old alerts of a severity, and their names.
    Folded(SeverityCount, String),
}

/// A label that many alerts have.
struct CommonLabel {
    chip: Chip,
    percent: usize,
    /// Link to the alerts with this label, grouped by alert name.
    to: String,
}

/// A state that can be shown or hidden.
struct Toggle {
    name: &'static str,
    count: usize,
    on: bool,
    to: String,
}

struct SeverityCount {
    word: String,
    class: &'static str,
    count: usize,
    to: String,
}

/// A filter that is in effect.
struct Chosen {
    text: String,
    /// The search field understands the text.
    is_typed: bool,
    without: String,
}

struct Choice {
    name: String,
    value: String,
    on: bool,
}

struct ShownGroup {
    labels: Arc<Labels>,
    /// The name of its alerts; else its labels, or why it has none.
    title: String,
    /// What else a collapsed group says: the first summary, after the names of its alerts unless
    /// the title has the name.
    lead: String,
    /// What its first alerts are about, without the group's labels and the environments.
    place: Vec<Chip>,
    /// The group's labels, except for the alerts' name.
    chips: Vec<Chip>,
    environments: Vec<Badges>,
    /// The other labels that all its alerts have.
    shared: Vec<Chip>,
    /// The worst severity and its rank.
    severity: String,
    rank: u8,
    /// Whether all alerts have that severity.
    is_even: bool,
    /// Whether rows leave out the name, which all share.
    is_named: bool,
    /// Since when its oldest alert fires.
    since: When,
    /// Each with a link to its card on the groups page.
    receivers: Vec<(Mark, String)>,
    count: usize,
    rows: Vec<AlertRow>,
    more: usize,
    /// Link to this group alone.
    to: String,
    silence: String,
    /// How many of its alerts are acknowledged, and by whom.
    acknowledged: usize,
    owners: String,
    /// Of its acknowledgements.
    version: Version,
    /// The alerts that its button would acknowledge.
    unowned: usize,
    key: String,
    /// Whether the visitor may silence and acknowledge any of its alerts.
    is_permitted: bool,
}

impl ShownGroup {
    fn is_acknowledged(&self) -> bool {
        self.acknowledged == self.count
    }

    /// The next escalation among its rows.
    fn escalation(&self) -> Option<When> {
        self.rows.iter().filter_map(|row| Some(row.escalation.as_ref()?.1)).min()
    }

    fn line<'a>(&self, row: &'a AlertRow, above_list: &[Chip]) -> AlertLine<'a> {
        AlertLine::new(row, &self.labels, above_list)
    }

    fn class(&self) -> &'static str {
        severity_class(self.rank)
    }

    fn is_failing(&self) -> bool {
        self.receivers.iter().any(|(mark, _)| mark.kind == "failed")
    }
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let params = AlertsParams::read(request.query, app.engine.matcher_mode());
    if request.query.last("format") == "json" {
        let Survey { mut listed, folded, .. } = Survey::take(app, &params);
        listed.extend(folded);
        listed.sort_unstable();
        return alerts_json(app, listed);
    }

    let f = Frame::new(app, request, "alerts", "alerts silences log");
    let mut survey = Survey::take(app, &params);
    survey::sort(&mut survey.groups, params.sort);
    let groups = std::mem::take(&mut survey.groups);
    let group_count = groups.len();
    let (mut groups, has_next) = shown(app, request, &params, &groups);
    let turned = |page| AlertsParams { page, ..params.clone() }.link();
    let mut hidden = params.pairs();
    hidden.retain(|(name, _)| *name != "page");
    let counts = LabelCounts::of(app, if params.brief { &[] } else { &survey.listed });
    let (severities, labels) = (survey.severities(), counts.shares());
    let is_many = OPEN_ALERTS_MAX < survey.listed.len() || OPEN_GROUPS_MAX < group_count;
    let is_collapsed = is_many && group_count > 1;
    let above_list = move_above_list(&survey, &mut groups, is_collapsed);
    let names: BTreeSet<&str> = labels.iter().map(|(name, ..)| *name).collect();
    let is_searched = !params.brief && (!params.matchers.is_empty() || !params.words.is_empty());
    let is_unfound = is_searched && survey.active + survey.suppressed == 0;
    let ended =
        || last_events(app, request.now, 0..ENDED_MAX, |alert| params.passes(&alert.labels));
    let filters = hidden
        .iter()
        .filter(|(name, _)| *name == "filter")
        .map(|(name, text)| (*name, text.as_str()));
    let history = format!("history{}", link::query(filters));

    let acknowledged = app.engine.acknowledged();
    let resolved = acknowledged.iter().filter(|one| one.resolved_at.is_some());
    // A single group has its own button, and an invalid filter lists more than was meant.
    let offers_all = params.of.is_empty() && params.mistakes.is_empty();
    let unacknowledged = match offers_all && f.may_write() {
        false => 0,
        true if request.actor.rights.has_everywhere(Role::Responder) => survey.unacknowledged,
        true => count_all(app, request, &params),
    };

    answer(
        request,
        &AlertsPage {
            total: survey.total,
            unacknowledged,
            undo: Undo::offered(app, request, &acknowledged),
            owners: owners(request.actor, &acknowledged, "alerts", |name| {
                survey.owners.contains(name)
            }),
            resolved: resolved.filter(|one| params.passes_acknowledged(one)).count(),
            suppressed: survey.suppressed,
            states: toggles(&params, &survey),
            state: StateLine::new(&f, &params, &survey, request.now),
            filters: chosen(&params),
            hidden,
            receivers: receivers(app, &params),
            group_by: params.grouped_by(),
            names: names.into_iter().take(OFFERED_MAX).map(str::to_owned).collect(),
            offered: labels
                .iter()
                .take(OFFERED_MAX)
                .map(|(name, value, _)| Matcher::equal(*name, *value).to_string())
                .collect(),
            items: with_folded(&params, groups, if params.page == 0 { &severities } else { &[] }),
            is_collapsed,
            overview: if is_many { overview(&params, &labels, &above_list) } else { Vec::new() },
            above_list,
            last_events: if is_unfound { ended() } else { Vec::new() },
            history,
            group_count,
            previous: if params.page > 0 { turned(params.page - 1) } else { String::new() },
            next: if has_next { turned(params.page + 1) } else { String::new() },
            silence: if is_any_permitted(app, request, &survey.listed) {
                silence_all(&params)
            } else {
                String::new()
            },
            all_states: params.link_with(AlertsParams::show_all_states),
            json: AlertsParams { page: 0, ..params.clone() }.link() + "&format=json",
            seen: request.now,
            f,
            params,
        },
    )
}

/// Finds the badges and chips that all alerts share, including alerts on other pages, and takes
/// them out of the groups' headings.
fn move_above_list(survey: &Survey, groups: &mut [ShownGroup], is_collapsed: bool) -> Vec<Chip> {
    if survey.total < SHARING_MIN {
        return Vec::new();
    }

    let rows = groups.iter().flat_map(|group| group.rows.iter().map(|row| group.line(row, &[])));
    let lines = Vec::from_iter(rows);
    let is_shown = |chip: &Chip| {
        lines.iter().any(|line| line.shows(chip))
            || (is_collapsed && groups.iter().any(|group| group.place.contains(chip)))
    };

    let mut shared = labels::chips(survey.shared.iter().map(|(name, value)| (&**name, &**value)));
    shared.retain(is_shown);

    for group in groups {
        group.chips.retain(|chip| !shared.contains(chip));
        group.place.retain(|chip| !shared.contains(chip));
        group.environments.retain(|badges| !shared.contains(&badges.first[0]));
    }
    shared
}

/// The groups and rows of the page, and whether there are more.
fn shown(
    app: &App,
    request: &HttpRequest<'_>,
    params: &AlertsParams,
    groups: &[SurveyGroup],
) -> (Vec<ShownGroup>, bool) {
    let room = if params.brief { BRIEF } else { ROOM };
    let is_alone = groups.len() == 1;
    let (first, rows_from) =
        if is_alone { (0, params.page * room.rows) } else { (params.page * room.groups, 0) };
    let share = room.rows / groups.len().saturating_sub(first).clamp(1, room.groups);
    let most = if is_alone { room.rows } else { room.rows_of_many.min(share) };
    let mut out = Vec::new();
    let mut has_next = false;
    let routes = &app.engine.config().routes;
    for group in groups.iter().skip(first).take(room.groups) {
        let until = rows_from + most;
        let ordered = survey::first(app, group, params.sort, until);
        let wanted = ordered.get(rows_from..).unwrap_or_default();
        let after = group.facts.len().saturating_sub(until);
        let mut rows = Vec::with_capacity(wanted.len());
        app.engine.each_alert(wanted, |view: &AlertView<'_>| {
            let muted_by = group.muted_by(view.alert.fingerprint());
            let row = labels::row(&app.engine, view, muted_by, request);
            rows.push(AlertRow { other_receivers: other_receivers(routes, group, view), ..row });
        });
        has_next |= is_alone && after != 0;
        let more = if is_alone { 0 } else { after };
        out.push(shown_group(app, request, params, group, rows, more));
    }
    has_next |= !is_alone && groups.len().saturating_sub(first) > room.groups;
    add_marks(app, &groups[first.min(groups.len())..][..out.len()], &mut out);
    labels::name_inhibitors(&app.engine, out.iter_mut().flat_map(|group| &mut group.rows));
    if routes.iter().any(|(_, route)| route.is_escalation()) {
        note_escalations(app, &mut out, request.now);
    }
    (out, has_next)
}

/// Gives each group the marks of its listed alerts.
fn add_marks(app: &App, groups: &[SurveyGroup], shown: &mut [ShownGroup]) {
    let alerts = groups.iter().flat_map(|group| &group.facts).map(|fact| fact.alert);
    let alerts = Vec::from_iter(alerts);
    let mut deliveries = app.engine.current_deliveries(&alerts);

    for (group, shown) in groups.iter().zip(shown) {
        let own = deliveries.by_ref().take(group.facts.len());

        shown.receivers =
            Vec::from_iter(marks::of_alerts(&app.engine, own).into_iter().map(|mark| {
                let Target { group_labels, group_key, receiver, .. } = &*mark.target;
                let labels = group_labels.as_ref().map(|labels| labels.read(group_key));
                let link = card_of(&labels.unwrap_or_default(), receiver);
                (mark, link)
            }));
    }
}

/// The receivers of an alert that its group does not name, without escalations.
fn other_receivers(routes: &Routes, group: &SurveyGroup, view: &AlertView<'_>) -> Vec<Box<str>> {
    if group.routes.is_empty() {
        return Vec::new();
    }

    let matching = routes.routes_of(&view.alert);
    let names = matching.filter(|route| !route.is_escalation()).map(|route| &route.receiver);
    let others = names.filter(|name| group.routes.iter().all(|one| one.route.receiver != **name));
    BTreeSet::from_iter(others).into_iter().cloned().collect()
}

/// Gives each row its next escalation.
fn note_escalations(app: &App, groups: &mut [ShownGroup], now: Timestamp) {
    let rows = groups.iter_mut().flat_map(|group| &mut group.rows);
    let mut rows: HashMap<Fingerprint, _> =
        rows.filter_map(|row| Some((row.fingerprint.parse().ok()?, row))).collect();

    let mut upcoming = app.engine.upcoming(&Vec::from_iter(rows.keys().copied()));
    upcoming.sort_by_key(|one| one.at);
    for one in upcoming.into_iter().filter(|one| one.is_escalation) {
        if let Some(row) = rows.remove(&one.alert) {
            row.escalation = Some((one.receiver, When::distance(one.at, now)));
        }
    }
}

/// Such as `ann, bob`; with the comment if all acknowledgements of the group say the same.
fn group_owners(group: &SurveyGroup) -> String {
    let silences = group.facts.iter().filter_map(|fact| fact.acknowledgement.as_deref());
    let names = BTreeSet::from_iter(silences.clone().map(|one| &*one.created_by));
    let names = Vec::from_iter(names.into_iter().take(NAMES_MAX)).join(", ");

    let reasons = BTreeSet::from_iter(silences.map(|one| one.reason()));
    match reasons.first() {
        Some(reason) if reasons.len() == 1 && !reason.is_empty() => format!("{names}: {reason}"),
        _ => names,
    }
}

fn shown_group(
    app: &App,
    request: &HttpRequest<'_>,
    params: &AlertsParams,
    group: &SurveyGroup,
    mut rows: Vec<AlertRow>,
    more: usize,
) -> ShownGroup {
    let chips = labels::chips(group.labels.iter().filter(|(name, _)| *name != "alertname"));
    let all = Vec::from_iter(group.facts.iter().map(|fact| fact.alert));
    let shared = labels::take_shared(&app.engine, &mut rows, &all, &chips);
    let to = params.link_with(|params| {
        let is_own =
            |one: &Matcher| *one == Matcher::equal(one.name(), group.labels.get(one.name()));
        let own: Vec<_> = cover::of_group(params, group).into_iter().filter(is_own).collect();
        params.matchers.extend(own);
        params.matchers.sort();
        params.matchers.dedup();
        // Two routes may lead to one receiver.
        params.of = group.id();
        // With `continue`, a receiver would add alerts that are listed in other groups.
        if let [GroupRoute { route, .. }] = &*group.routes
            && !route.routes.has_continue()
        {
            params.receiver = quote_meta(&route.receiver);
        }
    });
    let silences = group.facts.iter().filter_map(|fact| fact.acknowledgement.as_ref());
    let unowned = group.facts.iter().filter(|fact| fact.acknowledgement.is_none());
    let acknowledged = silences.clone().count();
    let rank = group.facts.iter().map(|fact| fact.rank).min().unwrap_or(UNKNOWN_RANK);
    let place = group_place(group, &rows, &shared);

    // The title of a group without a name lists the group's labels.
    let is_named = alert_line::is_named(&group.labels);
    let (mut environments, severity) = Badges::of(&app.engine, &all);
    environments.retain(|badges| is_named || !group.labels.has(&badges.first[0].name));

    labels::tell_apart(&mut rows);
    let (title, lead) = heading(params, group, &rows);
    let since = group.facts.iter().map(|fact| fact.starts_at).min().unwrap_or(request.now);
    ShownGroup {
        labels: Arc::clone(&group.labels),
        title,
        lead,
        place,
        chips,
        environments,
        shared,
        is_even: group.facts.iter().all(|fact| fact.rank == rank)
            && rows.iter().all(|row| row.severity == severity),
        severity,
        rank,
        is_named,
        since: When::distance(since, request.now),
        receivers: Vec::new(),
        count: group.facts.len(),
        rows,
        more,
        to,
        silence: cover::link(params, &group.id()),
        acknowledged,
        owners: group_owners(group),
        version: Version::of(silences.map(|silence| &**silence)),
        unowned: unowned.filter(|fact| !fact.is_heartbeat).count(),
        key: group.id(),
        is_permitted: is_any_permitted(app, request, &all),
    }
}

fn group_place(group: &SurveyGroup, rows: &[AlertRow], shared: &[Chip]) -> Vec<Chip> {
    let samples = &rows[..rows.len().min(place::SAMPLES_MAX)];
    let is_shared = |name: &str| shared.iter().any(|chip| chip.name == name);
    let has_more = |name: &str| group.facts.len() > samples.len() && !is_shared(name);

    let chips = samples.iter().flat_map(|row| &row.place);
    let chips = chips.filter(|chip| !group.labels.has(&chip.name) && !chip.is_environment());
    place::joined(chips, has_more)
}

/// See [`ShownGroup::title`] and [`ShownGroup::lead`].
fn heading(params: &AlertsParams, group: &SurveyGroup, rows: &[AlertRow]) -> (String, String) {
    let summary = rows.first().map(|row| row.error().unwrap_or(&row.summary).to_owned());
    let summary = summary.filter(|text| !text.is_empty());
    let name = group.labels.get("alertname");
    if !name.is_empty() {
        return (name.to_owned(), summary.unwrap_or_default());
    }

    let labels = Vec::from_iter(group.labels.iter().map(|(name, value)| format!("{name}={value}")));
    let title = match (labels.is_empty(), params.custom, &*params.group) {
        (false, ..) => labels.join(" "),
        (true, false, _) => "Not grouped".to_owned(),
        (true, true, []) => "All alerts".to_owned(),
        (true, true, names) => format!("Without {}", names.join(", ")),
    };
    let mut seen = BTreeSet::new();
    let names = rows.iter().map(|row| row.name.as_str()).filter(|name| seen.insert(*name));
    let names = Vec::from_iter(names.take(NAMES_MAX)).join(", ");
    (title, Vec::from_iter([names].into_iter().chain(summary)).join(" · "))
}

/// Link to the form that silences all that passes the filter; empty without a filter.
fn silence_all(params: &AlertsParams) -> String {
    if !params.words.is_empty()
        || !params.receiver.is_empty()
        || !params.of.is_empty()
        || !params.owner.is_empty()
        || params.age == Age::Old
    {
        return cover::link(params, &params.of);
    }
    if params.matchers.iter().all(|one| one.matches("")) {
        return String::new();
    }
    format!("silences/new{}", link::query([("filter", params.filter().as_str())]))
}

/// The lines for old alerts, each after the groups of its severity.
fn with_folded(
    params: &AlertsParams,
    groups: Vec<ShownGroup>,
    severities: &[&Severity],
) -> Vec<ListItem> {
    let line = |one: &&Severity| {
        let names =
            one.folded.sorted().into_iter().filter(|(name, _)| !name.is_empty()).take(NAMES_MAX);
        let mut severity = severity_count(&AlertsParams { age: Age::Old, ..params.clone() }, one);
        severity.count = one.folded.all;
        let names: Vec<_> = names.map(|(name, count)| format!("{count} × {name}")).collect();
        (one.rank, ListItem::Folded(severity, names.join(", ")))
    };
    let groups = groups.into_iter().map(|group| (group.rank, ListItem::Group(Box::new(group))));
    let lines = severities.iter().filter(|one| one.folded.all > 0).map(line);
    let mut items: Vec<_> = groups.chain(lines).collect();
    if params.sort == Sort::Severity {
        items.sort_by_key(|(rank, _)| *rank);
    }
    items.into_iter().map(|(_, item)| item).collect()
}

/// The labels that most of many alerts have, with their share in percent. Those of the filter,
/// those `above_list` and the severities are shown anyway.
fn overview(
    params: &AlertsParams,
    labels: &[(&str, &str, usize)],
    above_list: &[Chip],
) -> Vec<CommonLabel> {
    let is_new = |name: &str, value: &str| {
        name != "severity"
            && !params.filters_by(name, value)
            && above_list.iter().all(|chip| chip.name != name)
    };
    let shares = labels
        .iter()
        .copied()
        .take_while(|(.., share)| SHARE_MIN <= *share)
        .filter(|(name, value, _)| is_new(name, value));
    let chip = |(name, value, percent): (&str, &str, usize)| CommonLabel {
        chip: Chip::short(name, value),
        percent,
        to: params.link_with(|params| {
            params.matchers.push(Matcher::equal(name, value));
            params.custom = true;
            params.group = vec!["alertname".to_owned()];
        }),
    };
    shares.take(OVERVIEW_MAX).map(chip).collect()
}

fn toggles(params: &AlertsParams, survey: &Survey) -> Vec<Toggle> {
    let toggle = |name, count, on, change: fn(&mut AlertsParams)| Toggle {
        name,
        count,
        on,
        to: params.link_with(change),
    };
    let mut toggles = vec![
        toggle("active", survey.active, params.active, |params| params.active = !params.active),
        toggle("acknowledged", survey.acknowledged, params.acknowledged, |params| {
            params.acknowledged = !params.acknowledged;
        }),
        toggle("silenced", survey.silenced, params.silenced, |params| {
            params.silenced = !params.silenced;
        }),
        toggle("inhibited", survey.inhibited, params.inhibited, |params| {
            params.inhibited = !params.inhibited;
        }),
        toggle("muted", survey.muted, params.muted, |params| params.muted = !params.muted),
    ];
    if survey.acknowledged == 0 && params.acknowledged {
        toggles.retain(|one| one.name != "acknowledged");
    }
    toggles
}

fn severity_count(params: &AlertsParams, severity: &Severity) -> SeverityCount {
    let word = severity.word.as_str();
    SeverityCount {
        word: if word.is_empty() { "no severity" } else { word }.to_owned(),
        class: severity_class(severity.rank),
        count: severity.count,
        to: params.link_with(|params| {
            params.matchers.retain(|matcher| matcher.name() != "severity");
            params.matchers.push(Matcher::equal("severity", word));
        }),
    }
}

/// The filters in effect, each with a link to the page without it.
fn chosen(params: &AlertsParams) -> Vec<Chosen> {
    let mut all = Vec::new();
    let mut add = |text: String, is_typed, remove: &dyn Fn(&mut AlertsParams)| {
        all.push(Chosen { text, is_typed, without: params.link_with(remove) });
    };

    if !params.of.is_empty() {
        add("one group".to_owned(), false, &|_| {});
    }
    if !params.receiver.is_empty() {
        let name = params.receiver.replace('\\', "");
        add(format!("receiver: {name}"), false, &|params| params.receiver.clear());
    }
    if !params.active {
        add("not active".to_owned(), false, &|params| params.active = true);
    }
    if !params.acknowledged {
        add("without owner".to_owned(), false, &|params| params.acknowledged = true);
    }
    if params.age == Age::Old {
        add("over a day".to_owned(), false, &|params| params.age = Age::Recent);
    }

    for one in &params.matchers {
        add(one.to_string(), true, &|params| params.matchers.retain(|other| other != one));
    }
    for word in &params.words {
        add(crate::ui::parts::words::typed(word), true, &|params| {
            params.words.retain(|other| other != word);
        });
    }
    if !params.owner.is_empty() {
        add(format!("owner: {}", params.owner), true, &|params| params.owner.clear());
    }
    all
}

/// The receivers of all routes, and the selected pattern if it is none of them.
fn receivers(app: &App, params: &AlertsParams) -> Vec<Choice> {
    let config = app.engine.config();
    let mut names: Vec<&str> = config.routes.iter().map(|(_, route)| &*route.receiver).collect();
    names.sort_unstable();
    names.dedup();
    let choice = |name: &&str| {
        let value = quote_meta(name);
        Choice {
            name: (*name).to_owned(),
            on: value == params.receiver || **name == params.receiver,
            value,
        }
    };
    let mut choices: Vec<Choice> = names.iter().map(choice).collect();
    if !params.receiver.is_empty() && !choices.iter().any(|choice| choice.on) {
        let (name, value) = (format!("~ {}", params.receiver), params.receiver.clone());
        choices.push(Choice { name, value, on: true });
    }
    choices
}
