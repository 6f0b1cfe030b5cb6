//! The list of outages on `/history`, with its chart.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matcher;
use tocsin_core::outages::{Outage, Period};
use tocsin_core::time;

use super::chart::{Chart, Draft, DraftBar, LANES_MAX};
use super::labels::{Chip, chips, severity_class};
use super::link;
use super::when::{When, exact};
use crate::engine::{FoundOutages, Handle, OutageView};
use crate::message::{Kv, is_internal, relevance};

const ROWS_MAX: usize = 50;
/// This many outages of one name share a row, unless their starts are further apart than the gap.
const FOLDED_MIN: usize = 4;
const FOLDED_GAP: Duration = Duration::from_secs(15 * 60);
/// Bars in one lane; closer outages share a bar.
const BARS_MAX: u32 = 200;
const CHIPS_MAX: usize = 3;
/// Alerts whose hosts a row names.
const PLACES_MAX: usize = 3;

#[derive(Default)]
pub(crate) struct OutageList {
    pub(crate) total: usize,
    pub(crate) rows: Vec<OutageRow>,
    pub(crate) has_next: bool,
    pub(crate) chart: Chart,
    pub(crate) gaps: Vec<String>,
}

pub(crate) struct OutageRow {
    pub(crate) view: OutageView,
    /// How many outages share the row.
    pub(crate) count: usize,
    pub(crate) starts: When,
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
    pub(crate) folds: bool,
    /// The page's filter and receiver, which links to folded outages keep.
    pub(crate) filters: Vec<(&'static str, String)>,
}

impl OutageList {
    pub(crate) fn new(engine: &Handle, found: FoundOutages, options: &ListOptions) -> Self {
        let (escalations, mut outages) = found
            .outages
            .into_iter()
            .partition(|outage| found.escalation_groups.contains(&outage.group));
        let escalations = Escalations::attach(escalations, &mut outages);
        let runs = runs(&outages, options.folds);

        let first = options.page.saturating_mul(ROWS_MAX);
        let shown = runs.iter().skip(first).take(ROWS_MAX);
        Self {
            total: outages.len(),
            rows: shown.filter_map(|run| row(engine, run, &escalations, options)).collect(),
            has_next: runs.len().saturating_sub(first) > ROWS_MAX,
            chart: chart(&outages, options),
            gaps: found.gaps,
        }
    }
}

/// The outages of escalation receivers that share the row of the outage that has escalated.
struct Escalations {
    outages: Vec<Outage>,
    /// The places in `outages` of each alert.
    by_alert: HashMap<Fingerprint, Vec<usize>>,
}

impl Escalations {
    /// An escalation whose origin is not among `listed` is added there.
    fn attach(outages: Vec<Outage>, listed: &mut Vec<Outage>) -> Self {
        let mut by_alert = HashMap::<_, Vec<_>>::new();
        for (place, outage) in outages.iter().enumerate() {
            outage.alerts.iter().for_each(|alert| by_alert.entry(*alert).or_default().push(place));
        }
        let all = Self { outages, by_alert };

        let attached = BTreeSet::from_iter(listed.iter().flat_map(|outage| all.places(outage)));
        let unattached = (0..all.outages.len()).filter(|place| !attached.contains(place));
        listed.extend(unattached.map(|place| all.outages[place].clone()));
        listed.sort_by_key(|outage| std::cmp::Reverse(outage.starts_at));
        all
    }

    fn places(&self, origin: &Outage) -> BTreeSet<usize> {
        let places = origin.alerts.iter().filter_map(|alert| self.by_alert.get(alert)).flatten();
        let is_of_origin = |place: &usize| {
            let escalation = &self.outages[*place];
            escalation.group != origin.group && escalation.overlaps(origin)
        };
        places.copied().filter(is_of_origin).collect()
    }

    /// Such as `; escalated to lead by pagerduty`.
    fn text(&self, engine: &Handle, origin: &Outage) -> String {
        let escalations = self.places(origin).into_iter().map(|place| &self.outages[place]);
        let notified = escalations.filter(|one| !one.notified.is_empty()).take(PLACES_MAX);
        let views = notified.filter_map(|one| engine.describe_outage(one));

        let texts = views.map(|view| format!("; escalated to {}", view.notified_text()));
        BTreeSet::from_iter(texts).into_iter().collect()
    }
}

/// The outages of each row, the latest first.
fn runs(outages: &[Outage], folds: bool) -> Vec<Vec<&Outage>> {
    let mut runs: Vec<Vec<&Outage>> = Vec::new();
    let mut open = HashMap::<&str, usize>::new();

    for outage in outages {
        let is_close = |place: &&usize| {
            runs[**place]
                .last()
                .is_some_and(|last| time::since(last.starts_at, outage.starts_at) <= FOLDED_GAP)
        };
        match open.get(&*outage.lead.2).filter(|_| folds).filter(is_close) {
            Some(place) => runs[*place].push(outage),
            None => {
                open.insert(&outage.lead.2, runs.len());
                runs.push(vec![outage]);
            }
        }
    }

    let (mut rows, short): (Vec<_>, Vec<_>) =
        runs.into_iter().partition(|run| run.len() >= FOLDED_MIN);
    rows.extend(short.into_iter().flatten().map(|outage| vec![outage]));
    rows.sort_by_key(|run| run.last().map(|first| std::cmp::Reverse(first.starts_at)));
    rows
}

fn row(
    engine: &Handle,
    run: &[&Outage],
    escalations: &Escalations,
    options: &ListOptions,
) -> Option<OutageRow> {
    let now = options.now;
    let lead = run.iter().min_by_key(|outage| &outage.lead)?;
    let mut view = engine.describe_outage(lead)?;

    let (to, attempts) = if run.len() == 1 {
        let matcher =
            |(name, value): (&String, &String)| Matcher::equal(&**name, &**value).to_string();
        let filters = Vec::from_iter(view.labels.iter().map(matcher));
        let of_group = |tab| {
            let pairs = [("view", tab), ("receiver", &*view.receiver)].into_iter();
            format!(
                "history{}",
                link::query(pairs.chain(filters.iter().map(|text| ("filter", &**text))))
            )
        };

        let to = if view.alerts == 1 {
            format!("alerts/{}", view.fingerprint)
        } else {
            of_group("alerts")
        };
        (to, of_group("notifications"))
    } else {
        summarize(engine, &mut view, run);
        let starts = Period { from: view.starts_at, to: run.first()?.starts_at };
        (unfolded(Some(&lead.lead.2), starts, options), String::new())
    };

    let labels =
        view.labels.iter().filter(|(name, _)| !matches!(&***name, "alertname" | "severity"));
    let mut chips = chips(labels.map(|(name, value)| (&**name, &**value)));
    chips.extend(place(engine, run, &view));
    chips.sort_by_key(Chip::relevance);
    chips.truncate(CHIPS_MAX);

    let notified = run.iter().filter(|outage| !outage.notified.is_empty()).count();
    let escalated = run.iter().filter(|outage| !escalations.places(outage).is_empty()).count();

    Some(OutageRow {
        notified: match run.len() {
            1 => view.notified_text() + &escalations.text(engine, lead),
            all if escalated == 0 => format!("in {notified} of {all} outages"),
            all => format!("in {notified} of {all} outages; {escalated} escalated"),
        },
        count: run.len(),
        starts: When::recent(view.starts_at, now),
        length: view.length_text(now),
        class: severity_class(lead.lead.0),
        chips,
        to,
        attempts,
        view,
    })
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

/// The hosts of a row's first alerts, or another label that distinguishes them from other alerts.
fn place(engine: &Handle, run: &[&Outage], view: &OutageView) -> Option<Chip> {
    let alerts =
        run.iter().flat_map(|outage| outage.alerts.iter().map(move |alert| (outage, *alert)));
    let samples: Vec<Labels> = alerts
        .take(PLACES_MAX)
        .filter_map(|(outage, alert)| engine.labels_in(outage, alert))
        .collect();

    let values =
        |name: &str| BTreeSet::from_iter(samples.iter().filter_map(|labels| labels.find(name)));
    let names = samples.first()?.iter().map(|(name, _)| name).filter(|name| {
        !matches!(*name, "alertname" | "severity")
            && !is_internal(name)
            && !view.labels.contains_key(*name)
    });
    let name = names.min_by_key(|name| {
        let relevance = relevance(name, &Kv::default());
        (relevance.0 > 1, values(name).len() == 1, relevance)
    })?;

    let more = if view.alerts > PLACES_MAX { ", …" } else { "" };
    Some(Chip::short(name, &(Vec::from_iter(values(name)).join(", ") + more)))
}

/// Turns the view of one outage into that of all of a row.
fn summarize(engine: &Handle, view: &mut OutageView, run: &[&Outage]) {
    let last = run.iter().max_by_key(|outage| outage.end.map_or(Timestamp::MAX, |(at, _)| at));
    if let Some(last) = last.and_then(|last| engine.describe_outage(last)) {
        view.ends_at = last.ends_at;
        view.state = last.state;
    }

    let mut alerts = Vec::from_iter(run.iter().flat_map(|outage| &outage.alerts));
    alerts.sort_unstable();
    alerts.dedup();
    view.alerts = alerts.len();

    let owners = BTreeSet::from_iter(run.iter().flat_map(|outage| &outage.owners));
    view.acknowledged_by = owners.into_iter().map(ToString::to_string).collect();
    view.starts_at = run.last().map_or(view.starts_at, |first| first.starts_at);
    view.labels.clear();
}

/// A lane for each alert name, the most severe first.
fn chart(outages: &[Outage], options: &ListOptions) -> Chart {
    let ListOptions { period, now, .. } = *options;
    let mut by_name = HashMap::<&str, Vec<&Outage>>::new();
    for outage in outages.iter().rev() {
        by_name.entry(&outage.lead.2).or_default().push(outage);
    }

    let mut lanes = Vec::from_iter(by_name);
    lanes.sort_by_cached_key(|(name, all)| (all.iter().map(|one| one.lead.0).min(), *name));
    if lanes.len() > LANES_MAX {
        let mut others = Vec::from_iter(lanes.drain(LANES_MAX - 1..).flat_map(|(_, all)| all));
        others.sort_by_key(|outage| outage.starts_at);
        lanes.push(("other alerts", others));
    }

    let to = period.to.min(now);
    let from = outages.last().map_or(period.from, |first| first.starts_at.max(period.from));
    let resolution = time::since(to, from) / BARS_MAX;

    let lane = |(name, all): (&str, Vec<&Outage>)| {
        let mut bars: Vec<(u8, Period)> = Vec::new();
        for outage in &all {
            let end = outage.end.map_or(now, |(at, _)| at);
            match bars.last_mut() {
                Some((rank, bar)) if outage.starts_at <= time::add(bar.to, resolution) => {
                    *rank = outage.lead.0.min(*rank);
                    bar.to = end.max(bar.to);
                }
                _ => bars.push((outage.lead.0, Period { from: outage.starts_at, to: end })),
            }
        }

        let only_name = Some(name).filter(|name| all.iter().all(|one| *one.lead.2 == **name));
        let mut draft = Draft::new(name.to_owned());
        draft.spans.extend(bars.into_iter().map(|(rank, bar)| DraftBar {
            class: severity_class(rank),
            begin: bar.from,
            end: bar.to,
            title: format!("{name} from {}", exact(bar.from)),
            to: unfolded(only_name, bar, options),
        }));
        draft
    };
    Chart::between("Outages", lanes.into_iter().map(lane).collect(), (from, to), now)
}
