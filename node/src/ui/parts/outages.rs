//! The list of outages on `/history`, with its chart.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::matcher::Matcher;
use tocsin_core::outages::{Outage, Period};
use tocsin_core::time;
use tocsin_core::timeline::EndCause;

use super::chart::{Chart, Draft, DraftBar, LANES_MAX, UNKNOWN};
use super::labels::{Chip, chips, severity_class};
use super::story::{Story, stories};
use super::when::{When, exact};
use super::{link, place};
use crate::engine::{FoundOutages, Handle, OutageView};
use crate::message::{ENVIRONMENTS, is_descriptive};

const ROWS_MAX: usize = 50;
/// This many outages of one name share a row, unless their starts are further apart than the gap.
const FOLDED_MIN: usize = 4;
const FOLDED_GAP: Duration = Duration::from_mins(15);
/// Bars in one lane; closer outages share a bar.
const BARS_MAX: u32 = 200;
/// Alert names in the line of the background outages.
const NAMES_MAX: usize = 8;

#[derive(Default)]
pub(crate) struct OutageList {
    pub(crate) total: usize,
    pub(crate) rows: Vec<OutageRow>,
    pub(crate) has_next: bool,
    /// How many outages are folded into one line, and their alert names.
    pub(crate) background: usize,
    pub(crate) background_names: String,
    pub(crate) chart: Chart,
    pub(crate) gaps: Vec<String>,
}

pub(crate) struct OutageRow {
    pub(crate) view: OutageView,
    /// How many outages share the row.
    pub(crate) count: usize,
    pub(crate) starts: When,
    pub(crate) ends: Option<When>,
    pub(crate) length: String,
    pub(crate) notified: String,
    pub(crate) class: &'static str,
    pub(crate) chips: Vec<Chip>,
    pub(crate) to: String,
    /// Link to the delivery attempts.
    pub(crate) attempts: String,
}

/// What the page asks for.
pub(crate) struct ListOptions {
    pub(crate) period: Period,
    pub(crate) now: Timestamp,
    pub(crate) page: usize,
    pub(crate) folding: Folding,
    /// The page's filter and receiver, which links to folded outages keep.
    pub(crate) filters: Vec<(&'static str, String)>,
}

/// A background outage has no alert of [`FoundOutages::notable`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Folding {
    /// Background outages share a line, and runs of one alert name share a row.
    On,
    Off,
    OnlyBackground,
}

impl OutageList {
    pub(crate) fn new(engine: &Handle, found: &FoundOutages, options: &ListOptions) -> Self {
        let all = stories(&found.outages, &found.escalation_groups).into_iter();
        let is_notable =
            |story: &Story<'_>| story.main.alerts.iter().any(|alert| found.notable.contains(alert));
        let (listed, background): (Vec<_>, Vec<_>) = match options.folding {
            Folding::On => all.partition(is_notable),
            Folding::Off => (all.collect(), Vec::new()),
            Folding::OnlyBackground => (all.filter(|one| !is_notable(one)).collect(), Vec::new()),
        };
        let names = BTreeSet::from_iter(background.iter().map(|story| &*story.main.lead.2));

        let runs = runs(&listed, options.folding != Folding::Off);
        let first = options.page.saturating_mul(ROWS_MAX);
        let shown = runs.iter().skip(first).take(ROWS_MAX);
        Self {
            total: listed.len(),
            rows: shown.filter_map(|run| row(engine, run, found, options)).collect(),
            has_next: runs.len().saturating_sub(first) > ROWS_MAX,
            background: background.len(),
            background_names: Vec::from_iter(names.into_iter().take(NAMES_MAX)).join(", "),
            chart: chart(&listed, found, options),
            gaps: found.gaps.clone(),
        }
    }
}

/// The stories of each row, the latest first.
fn runs<'a>(stories: &'a [Story<'a>], folds: bool) -> Vec<Vec<&'a Story<'a>>> {
    let mut runs: Vec<Vec<&Story<'_>>> = Vec::new();
    let mut open = HashMap::<&str, usize>::new();

    for story in stories {
        let outage = story.main;
        let is_close = |place: &&usize| {
            runs[**place].last().is_some_and(|last| {
                time::since(last.main.starts_at, outage.starts_at) <= FOLDED_GAP
            })
        };
        match open.get(&*outage.lead.2).filter(|_| folds).filter(is_close) {
            Some(place) => runs[*place].push(story),
            None => {
                open.insert(&outage.lead.2, runs.len());
                runs.push(vec![story]);
            }
        }
    }

    let (mut rows, short): (Vec<_>, Vec<_>) =
        runs.into_iter().partition(|run| run.len() >= FOLDED_MIN);
    rows.extend(short.into_iter().flatten().map(|story| vec![story]));
    rows.sort_by_key(|run| run.last().map(|first| std::cmp::Reverse(first.main.starts_at)));
    rows
}

fn row(
    engine: &Handle,
    stories: &[&Story<'_>],
    found: &FoundOutages,
    options: &ListOptions,
) -> Option<OutageRow> {
    let now = options.now;
    let run = &Vec::from_iter(stories.iter().map(|story| story.main));
    let lead = run.iter().min_by_key(|outage| &outage.lead)?;
    let mut view = engine.describe_outage(lead)?;

    let owners = stories.iter().flat_map(|story| story.outages()).flat_map(|one| &one.owners);
    let owners = owners.map(|(name, _)| name);
    view.acknowledged_by =
        BTreeSet::from_iter(owners).into_iter().map(ToString::to_string).collect();

    let (to, attempts) = if let [story] = stories {
        let matcher =
            |(name, value): (&String, &String)| Matcher::equal(&**name, &**value).to_string();
        let filters = Vec::from_iter(view.labels.iter().map(matcher));
        let of_group = |tab, has_receiver: bool| {
            let receiver = has_receiver.then_some(("receiver", &*view.receiver));
            let pairs = [("view", tab)].into_iter().chain(receiver);
            format!(
                "history{}",
                link::query(pairs.chain(filters.iter().map(|text| ("filter", &**text))))
            )
        };

        let to = if view.alerts == 1 {
            format!("alerts/{}", view.fingerprint)
        } else {
            of_group("alerts", true)
        };
        (to, of_group("notifications", story.others.is_empty()))
    } else {
        summarize(engine, &mut view, run);
        let starts = Period { from: view.starts_at, to: run.first()?.starts_at };
        (unfolded(Some(&lead.lead.2), starts, options), String::new())
    };

    Some(OutageRow {
        notified: match stories {
            [story] => notified(engine, story, found),
            _ => notified_in_run(stories, found) + &faults_in_run(engine, stories, found),
        },
        count: run.len(),
        starts: When::recent(view.starts_at, now),
        ends: view.ends_at.map(|at| When::recent(at, now)),
        length: view.length_text(now),
        class: severity_class(lead.lead.0),
        chips: row_chips(engine, run, found, &view),
        to,
        attempts,
        view,
    })
}

/// Such as `chat by slack; pager by pagerduty; escalated to lead by pushover`.
fn notified(engine: &Handle, story: &Story<'_>, found: &FoundOutages) -> String {
    // A receiver may have thousands of groups with the same result.
    let results = BTreeMap::from_iter(story.outages().map(|one| {
        let is_escalation = found.escalation_groups.contains(&one.group);
        let receiver = found.receivers.get(&one.group);
        let messages = Vec::from_iter(one.messages.iter().map(|(message, _)| message));
        ((is_escalation, !one.is_notified(), receiver, messages, one.is_notified_late()), one)
    }));

    let texts = results.into_iter().filter_map(|((is_escalation, ..), outage)| {
        let text = engine.describe_outage(outage)?.notified_text();
        if !is_escalation || outage.group == story.main.group {
            return Some(text);
        }
        (!outage.messages.is_empty()).then(|| format!("escalated to {text}"))
    });
    Vec::from_iter(texts).join("; ")
}

/// Such as `in 4 of 5 outages (chat, lead, pager); 1 escalated`.
fn notified_in_run(run: &[&Story<'_>], found: &FoundOutages) -> String {
    let has_escalated =
        |one: &Outage| one.is_notified() && found.escalation_groups.contains(&one.group);
    let notified = run.iter().filter(|story| story.outages().any(Outage::is_notified)).count();
    let escalated = run.iter().filter(|story| story.outages().any(has_escalated)).count();

    let is_unknown =
        |story: &&&Story<'_>| story.main.is_incomplete && !story.outages().any(Outage::is_notified);
    let unknown = run.iter().filter(is_unknown).count();

    let mut text = format!("in {notified} of {} outages", run.len() - unknown);
    let receivers = Vec::from_iter(notified_receivers(run, found));
    if !receivers.is_empty() {
        text += &format!(" ({})", receivers.join(", "));
    }
    if escalated > 0 {
        text += &format!("; {escalated} escalated");
    }
    if unknown > 0 {
        text += &format!("; {unknown} no longer known");
    }
    text
}

/// Such as `; email failed; 2 only after the end`. Empty if every message has arrived in time.
fn faults_in_run(engine: &Handle, run: &[&Story<'_>], found: &FoundOutages) -> String {
    // Describing an outage is slow, so one stands for all with the same receiver and messages.
    let outages = run.iter().flat_map(|story| story.outages());
    let samples = BTreeMap::from_iter(outages.map(|one| {
        let messages = Vec::from_iter(one.messages.iter().map(|(message, _)| message));
        ((found.receivers.get(&one.group), messages), one)
    }));
    let views = samples.into_values().filter_map(|outage| engine.describe_outage(outage));
    let failed = Vec::from_iter(BTreeSet::from_iter(views.flat_map(|view| view.failed)));

    let is_late = |outage: &Outage| {
        outage.is_notified_late() && outage.end.is_some_and(|(_, cause)| cause != EndCause::Missed)
    };
    let late = run.iter().filter(|story| story.outages().any(is_late)).count();

    let mut text = String::new();
    if !failed.is_empty() {
        text += &format!("; {} failed", failed.join(", "));
    }
    if late > 0 {
        text += &format!("; {late} only after the end");
    }
    text
}

/// The receivers and fallbacks that a folded row names.
pub(crate) fn notified_receivers(run: &[&Story<'_>], found: &FoundOutages) -> BTreeSet<String> {
    let mut names = BTreeSet::new();

    for outage in run.iter().flat_map(|story| story.outages()) {
        let Some(own) = found.receivers.get(&outage.group) else { continue };
        names.extend(outage.notified().map(|recipient| match recipient.fallback.as_deref() {
            Some("") => recipient.in_words(own),
            _ => recipient.receiver(own).to_owned(),
        }));
    }
    names
}

/// The link to each outage of a period, of one alert name or of all.
fn unfolded(name: Option<&str>, period: Period, options: &ListOptions) -> String {
    let from = period.from.to_string();
    let to = period.to.to_string();
    let filter = name.map(|name| Matcher::equal("alertname", name).to_string());

    let pairs = [("fold", "no"), ("from", &from), ("to", &to)].into_iter();
    let pairs = pairs.chain(filter.as_deref().map(|filter| ("filter", filter)));
    let kept = options.filters.iter().map(|(name, value)| (*name, value.as_str()));
    format!("history{}", link::query(pairs.chain(kept)))
}

/// The places of a row's first alerts and of one alert in each further environment, and the labels
/// of its group.
fn row_chips(
    engine: &Handle,
    run: &[&Outage],
    found: &FoundOutages,
    view: &OutageView,
) -> Vec<Chip> {
    let alerts =
        run.iter().flat_map(|outage| outage.alerts.iter().map(move |alert| (outage, *alert)));

    let mut environments = BTreeSet::new();
    let samples = alerts.enumerate().filter(|(index, (_, alert))| {
        let is_new = environments.insert(found.environments.get(alert));
        *index < place::SAMPLES_MAX || (is_new && environments.len() <= place::ENVIRONMENTS_MAX)
    });
    let samples = Vec::from_iter(
        samples.filter_map(|(_, (outage, alert))| engine.timeline_in(outage, alert)),
    );
    let Some(first) = samples.first() else { return Vec::new() };

    let places =
        Vec::from_iter(samples.iter().flat_map(|one| place::chips(&place::of_stored(one))));
    let mut shown = place::joined(&places, |name| match ENVIRONMENTS.contains(&name) {
        true => environments.len() > place::ENVIRONMENTS_MAX,
        false => view.alerts > samples.len() && !view.labels.contains_key(name),
    });

    let mut grouped = place::of_stored(first).sorted();
    grouped.retain(|(name, _)| {
        view.labels.contains_key(*name)
            && is_descriptive(name)
            && shown.iter().all(|chip| chip.name != *name)
    });

    shown.extend(chips(grouped.into_iter()));
    shown
}

/// Turns the view of one outage into that of all of a row.
fn summarize(engine: &Handle, view: &mut OutageView, run: &[&Outage]) {
    let last = run.iter().max_by_key(|outage| outage.end.map_or(Timestamp::MAX, |(at, _)| at));
    if let Some(last) = last.and_then(|last| engine.describe_outage(last)) {
        view.ends_at = last.ends_at;
        view.state = last.state;
        view.arrived_after_end = last.arrived_after_end;
    }

    let mut alerts = Vec::from_iter(run.iter().flat_map(|outage| &outage.alerts));
    alerts.sort_unstable();
    alerts.dedup();
    view.alerts = alerts.len();

    view.starts_at = run.last().map_or(view.starts_at, |first| first.starts_at);
    view.labels.clear();
}

/// A time on a lane, with the severity rank of its outages.
type Span = (u8, Period);

#[derive(Default)]
struct LaneSpans {
    outages: Vec<Span>,
    unknown: Vec<Span>,
}

/// A lane for each alert name, the most severe first. The lane without a name has all the rest.
fn lanes<'a>(
    stories: &[Story<'a>],
    found: &'a FoundOutages,
    options: &ListOptions,
) -> Vec<(Option<&'a str>, LaneSpans)> {
    let mut by_name = HashMap::<Option<&str>, LaneSpans>::new();
    for outage in stories.iter().map(|story| story.main) {
        let period =
            Period { from: outage.starts_at, to: outage.end.map_or(options.now, |(at, _)| at) };
        by_name.entry(Some(&outage.lead.2)).or_default().outages.push((outage.lead.0, period));
    }
    if options.folding != Folding::OnlyBackground {
        for (name, gaps) in &found.dropped {
            by_name.entry(Some(name)).or_default().unknown.extend(gaps.iter().map(|gap| (0, *gap)));
        }
    }

    let mut lanes = Vec::from_iter(by_name);
    lanes.sort_by_cached_key(|(name, lane)| {
        (lane.outages.iter().map(|(rank, _)| *rank).min().unwrap_or(u8::MAX), *name)
    });
    if lanes.len() > LANES_MAX {
        let mut rest = LaneSpans::default();
        for (_, lane) in lanes.drain(LANES_MAX - 1..) {
            rest.outages.extend(lane.outages);
            rest.unknown.extend(lane.unknown);
        }
        lanes.push((None, rest));
    }
    lanes
}

fn chart(stories: &[Story<'_>], found: &FoundOutages, options: &ListOptions) -> Chart {
    let ListOptions { period, now, .. } = *options;
    let lanes = lanes(stories, found, options);

    let spans = lanes.iter().flat_map(|(_, lane)| lane.outages.iter().chain(&lane.unknown));
    let from = spans.map(|(_, span)| span.from).min().unwrap_or(period.from).max(period.from);
    let to = period.to.min(now);
    let resolution = time::since(to, from) / BARS_MAX;

    let draft = |(only_name, mut lane): (Option<&str>, LaneSpans)| {
        let name = only_name.unwrap_or("other alerts");
        lane.unknown.extend(found.expired.filter(|gap| gap.to > from).map(|gap| (0, gap)));

        let unknown = joined(lane.unknown, resolution).into_iter().map(|(_, bar)| DraftBar {
            class: UNKNOWN,
            begin: bar.from,
            end: bar.to,
            title: format!("{name}: unknown until {}", exact(bar.to)),
            to: String::new(),
        });
        let outages = joined(lane.outages, resolution).into_iter().map(|(rank, bar)| DraftBar {
            class: severity_class(rank),
            begin: bar.from,
            end: bar.to,
            title: format!("{name} from {}", exact(bar.from)),
            to: unfolded(only_name, bar, options),
        });
        Draft { spans: unknown.chain(outages).collect(), ..Draft::new(name.to_owned()) }
    };
    Chart::between("Outages", lanes.into_iter().map(draft).collect(), (from, to), now)
}

/// Joins the spans that are at most `resolution` apart.
fn joined(mut spans: Vec<Span>, resolution: Duration) -> Vec<Span> {
    spans.sort_by_key(|(_, span)| span.from);
    spans.dedup_by(|(next_rank, next), (rank, bar)| {
        let is_close = next.from <= time::add(bar.to, resolution);
        if is_close {
            *rank = (*rank).min(*next_rank);
            bar.to = bar.to.max(next.to);
        }
        is_close
    });
    spans
}
