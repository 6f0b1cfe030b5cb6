//! Groups, counts and completion for all alerts that pass the filter of the alerts page.
//!
//! Every alert is read once, and few fields of each are kept; the page reads its rows again.

use std::cmp::Reverse;
use std::hash::Hash as _;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_core::heartbeat::is_heartbeat;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matchers;
use tocsin_core::mute::out_of_hours;
use tocsin_core::route::RouteRef;
use tocsin_core::silence::Silence;
use tocsin_core::time;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use super::params::{Age, AlertsParams, Sort};
use super::place;
use crate::app::App;
use crate::engine::{AlertQuery, AlertView, GroupQuery, GroupView};
use crate::message::severity_rank;

/// Alerts that have fired for longer are old.
const OLD_AFTER: Duration = Duration::from_hours(24);
/// Names of labels that are counted, and values of each.
const COUNTED_MAX: usize = 500;
/// Of more alerts than these, labels are counted in an even sample.
const SAMPLED_MAX: usize = 2_000;
/// Severities whose old alerts are folded; those of further ones stay in their groups.
const FOLDED_MAX: usize = 10;
/// Longer values are not counted.
const VALUE_MAX_BYTES: usize = 80;

/// The fields of an alert by which alerts are sorted.
pub(crate) struct Fact {
    pub(crate) alert: Fingerprint,
    pub(crate) rank: u8,
    pub(crate) starts_at: Timestamp,
    pub(crate) acknowledgement: Option<Arc<Silence>>,
    pub(crate) is_heartbeat: bool,
}

impl Fact {
    /// The smallest comes first.
    fn order(&self, sort: Sort) -> (u8, bool, i128) {
        let start = self.starts_at.as_nanosecond();
        match sort {
            Sort::Severity => (self.rank, self.acknowledgement.is_some(), start),
            Sort::Newest => (0, false, -start),
            Sort::Oldest => (0, false, start),
            Sort::Name => (0, false, 0),
        }
    }
}

/// Alerts that are shown together.
pub(crate) struct SurveyGroup {
    pub(crate) labels: Arc<Labels>,
    /// Its own group, then other groups that have all its alerts and are no escalation.
    pub(crate) routes: Vec<GroupRoute>,
    /// Such as `during weekend`; empty unless time intervals mute it.
    muted_by: String,
    /// Alerts that are muted although their group is not.
    muted: Muted,
    pub(crate) facts: Vec<Fact>,
    /// Of its first key and receiver, or else of its labels.
    hash: u64,
}

/// A group of the engine, without its alerts.
pub(crate) struct GroupRoute {
    pub(crate) route: RouteRef,
    pub(crate) labels: Arc<Labels>,
}

impl From<&GroupView> for GroupRoute {
    fn from(group: &GroupView) -> Self {
        Self { route: group.route.clone(), labels: Arc::clone(group.labels()) }
    }
}

/// Alerts with the time intervals that mute them.
type Muted = HashMap<Fingerprint, String>;

impl SurveyGroup {
    fn of_route(app: &App, group: &GroupView, facts: Vec<Fact>) -> Self {
        Self {
            labels: Arc::clone(group.labels()),
            routes: vec![group.into()],
            muted_by: why_muted(app, group),
            muted: Muted::default(),
            facts,
            hash: hash_of(group),
        }
    }

    fn of_labels(labels: Labels) -> Self {
        Self {
            hash: xxh3_64(labels.to_string().as_bytes()),
            labels: Arc::new(labels),
            routes: Vec::new(),
            muted_by: String::new(),
            muted: Muted::default(),
            facts: Vec::with_capacity(1),
        }
    }

    fn values(&self, names: &[String]) -> impl Iterator<Item = &str> {
        names.iter().map(|name| self.labels.get(name))
    }

    /// The time intervals that mute an alert of the group.
    pub(crate) fn muted_by(&self, alert: Fingerprint) -> &str {
        self.muted.get(&alert).unwrap_or(&self.muted_by)
    }

    /// Names it in links.
    pub(crate) fn id(&self) -> String {
        format!("{:x}", self.hash)
    }
}

fn hash_of(group: &GroupView) -> u64 {
    xxh3_64([&*group.key, &group.route.receiver].concat().as_bytes())
}

/// Whether the page shows the group with this hash.
fn is_shown(params: &AlertsParams, hash: u64) -> bool {
    params.of.is_empty() || format!("{hash:x}") == params.of
}

/// A value of the label `severity`, with the number of alerts that have it.
#[derive(Default)]
pub(crate) struct Severity {
    pub(crate) rank: u8,
    pub(crate) word: String,
    pub(crate) count: usize,
    /// Those of them that are old and in no group here, by name.
    pub(crate) folded: TextCounts,
    may_fold: bool,
}

/// How often texts occur. It tells [`COUNTED_MAX`] of them apart.
#[derive(Default)]
pub(crate) struct TextCounts {
    pub(crate) all: usize,
    texts: HashMap<String, usize>,
}

impl TextCounts {
    pub(crate) fn add(&mut self, text: &str) {
        self.all += 1;
        if let Some(count) = self.texts.get_mut(text) {
            *count += 1;
        } else if self.texts.len() < COUNTED_MAX && text.len() < VALUE_MAX_BYTES {
            self.texts.insert(text.to_owned(), 1);
        }
    }

    /// The most frequent first.
    pub(crate) fn sorted(&self) -> Vec<(&str, usize)> {
        let mut texts: Vec<_> =
            self.texts.iter().map(|(text, count)| (text.as_str(), *count)).collect();
        texts.sort_unstable_by_key(|(text, count)| (Reverse(*count), *text));
        texts
    }
}

/// What one pass over all alerts has found.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) groups: Vec<SurveyGroup>,
    /// Alerts that pass the filter.
    pub(crate) total: usize,
    pub(crate) active: usize,
    pub(crate) acknowledged: usize,
    /// Alerts of `total` without an owner.
    pub(crate) unacknowledged: usize,
    /// What selects the alerts that *Acknowledge all* leaves out.
    heartbeats: Vec<Matchers>,
    /// The owners of the other alerts of `total`.
    pub(crate) owners: HashSet<Box<str>>,
    pub(crate) silenced: usize,
    pub(crate) inhibited: usize,
    pub(crate) muted: usize,
    /// Acknowledged, silenced, inhibited or muted.
    pub(crate) suppressed: usize,
    /// The labels that all alerts of `total` have.
    pub(crate) shared: Vec<(String, String)>,
    /// Alerts of `total` that are folded, because they are old.
    pub(crate) folded: Vec<Fingerprint>,
    /// Alerts in the groups.
    pub(crate) listed: Vec<Fingerprint>,
    severities: HashMap<String, Severity>,
    acknowledgements: Arc<HashMap<Box<str>, Arc<Silence>>>,
    age: Age,
    now: Timestamp,
}

impl Survey {
    /// Reads all alerts.
    pub(crate) fn take(app: &App, params: &AlertsParams) -> Self {
        let survey = Self::of_age(app, params, params.age);
        let is_all_folded = survey.groups.is_empty() && survey.listed.len() < survey.total;
        if is_all_folded { Self::of_age(app, params, Age::Any) } else { survey }
    }

    fn of_age(app: &App, params: &AlertsParams, age: Age) -> Self {
        let acknowledgements = Arc::new(app.engine.acknowledgements().into_iter().collect());
        let mut survey = Self {
            acknowledgements,
            age,
            now: app.engine.now(),
            heartbeats: app.engine.heartbeat_matchers(),
            ..Self::default()
        };
        let widened = |regex| app.engine.with_replaced_receivers(regex, &params.receiver);
        let alerts = AlertQuery {
            matchers: params.matchers.clone(),
            receiver: params.receiver_regex.as_ref().map(widened),
            ..AlertQuery::default()
        };
        if params.custom {
            survey.by_labels(app, params, &alerts);
        } else {
            survey.by_routes(app, params, alerts);
        }
        survey.groups.retain(|group| is_shown(params, group.hash));
        survey
    }

    /// An empty survey of the same moment, which takes the counts of groups that are not shown.
    fn aside(&self) -> Self {
        Self {
            acknowledgements: Arc::clone(&self.acknowledgements),
            heartbeats: self.heartbeats.clone(),
            age: self.age,
            now: self.now,
            ..Self::default()
        }
    }

    /// Lists each alert once: in the first of its groups that is neither muted nor an escalation.
    fn by_routes(&mut self, app: &App, params: &AlertsParams, alerts: AlertQuery) {
        let query = GroupQuery { alerts, muted: true };
        let mut groups = app.engine.group_members(&query);
        GroupView::sort(&mut groups);
        let may_share = GroupView::may_share_alerts(&groups);

        let mut groups = Vec::from_iter(groups.into_iter().enumerate());
        groups.sort_by_key(|(_, group)| {
            (!group.muted_by.is_empty(), group.route.is_escalation(), group.route.index.0)
        });

        // For each alert so far, the index of the group in `found` that lists it.
        let mut homes = HashMap::<Fingerprint, Option<usize>>::new();
        let mut found = Vec::<(usize, SurveyGroup)>::new();
        let mut aside = self.aside();
        for (position, group) in groups {
            let mut shared = HashMap::<usize, usize>::new();
            for home in group.alerts.iter().filter_map(|alert| *homes.get(alert)?) {
                *shared.entry(home).or_default() += 1;
            }
            for (home, count) in shared {
                let (_, home) = &mut found[home];
                if count == home.facts.len() && !group.route.is_escalation() {
                    home.routes.push(GroupRoute::from(&group));
                }
            }

            let new = group.alerts.iter().filter(|alert| !homes.contains_key(*alert));
            let new = Vec::from_iter(new.copied());
            let mut facts = Vec::with_capacity(new.len());
            let survey = if is_shown(params, hash_of(&group)) { &mut *self } else { &mut aside };
            app.engine.each_wanted(&query.alerts, &new, |view| {
                facts.extend(survey.look(params, view, !group.muted_by.is_empty()));
            });

            if may_share {
                homes.extend(new.iter().map(|alert| (*alert, None)));
                homes.extend(facts.iter().map(|fact| (fact.alert, Some(found.len()))));
            }
            if !facts.is_empty() {
                found.push((position, SurveyGroup::of_route(app, &group, facts)));
            }
        }

        found.sort_unstable_by_key(|(position, _)| *position);
        self.groups = found.into_iter().map(|(_, group)| group).collect();
    }

    /// Groups by the labels in the parameters; without any there is one group.
    fn by_labels(&mut self, app: &App, params: &AlertsParams, alerts: &AlertQuery) {
        let found = app.engine.find_alerts(alerts);
        let mut muted = muted(app, alerts);

        // Every alert may be a group, so a group's values are kept only once, in its labels.
        let mut positions = HashMap::<u128, usize>::new();
        let mut groups = Vec::new();
        app.engine.each_wanted(&AlertQuery::default(), &found, |view| {
            let pairs = params.group.iter().map(|name| (name, view.alert.label(name)));
            let mut key = Xxh3Default::new();
            pairs.clone().for_each(|(_, value)| value.hash(&mut key));

            let position = *positions.entry(key.digest128()).or_insert_with(|| {
                let labels = Labels::new(pairs.filter(|(_, value)| !value.is_empty()));
                groups.push(SurveyGroup::of_labels(labels));
                groups.len() - 1
            });
            let group = &mut groups[position];

            let alert = view.alert.fingerprint();
            if is_shown(params, group.hash)
                && let Some(fact) = self.look(params, view, muted.contains_key(&alert))
            {
                group.facts.push(fact);
                group.muted.extend(muted.remove_entry(&alert));
            }
        });

        groups.retain(|group| !group.facts.is_empty());
        groups.sort_unstable_by(|a, b| a.values(&params.group).cmp(b.values(&params.group)));
        self.groups = groups;
    }

    /// Counts an alert of a group; `None` if it does not pass the filter.
    fn look(
        &mut self,
        params: &AlertsParams,
        view: &AlertView<'_>,
        is_muted: bool,
    ) -> Option<Fact> {
        let acknowledgements =
            view.silenced_by.iter().filter_map(|id| self.acknowledgements.get(id));
        let silenced = acknowledgements.clone().count() < view.silenced_by.len();
        let names = acknowledgements.clone().map(|one| ("", &*one.created_by));
        let has_owner =
            params.owner.is_empty() || names.clone().any(|(_, name)| params.wants_owner(name));
        if !has_owner
            || !params.holds_words(view.alert.labels(), view.alert.annotations().chain(names))
        {
            return None;
        }

        let acknowledgement = acknowledgements.max_by_key(|one| one.ends_at).cloned();
        let (alert, starts_at) = (view.alert.fingerprint(), view.alert.times().starts_at);
        let is_old = OLD_AFTER < time::since(self.now, starts_at);
        if self.age == Age::Old && !is_old {
            return None;
        }

        let inhibited = view.inhibited_by.is_some();
        let acknowledged = acknowledgement.is_some();
        let active = !acknowledged && !silenced && !inhibited && !is_muted;
        self.acknowledged += usize::from(acknowledged);
        self.silenced += usize::from(silenced);
        self.inhibited += usize::from(inhibited);
        self.muted += usize::from(is_muted);
        self.active += usize::from(active);
        self.suppressed += usize::from(!active);

        // A heartbeat needs no owner, so it is neither counted nor listed as lacking one.
        let is_heartbeat = is_heartbeat(&self.heartbeats, &view.alert);
        let lacks_owner = !acknowledged && !is_heartbeat;
        let wanted = (params.active || !active)
            && (params.acknowledged || lacks_owner)
            && (params.silenced || !silenced)
            && (params.inhibited || !inhibited)
            && (params.muted || !is_muted);
        if !wanted {
            return None;
        }

        let word = view.alert.label("severity");
        let may_fold = self.severities.len() < FOLDED_MAX;
        let severity = self.severities.entry_ref(word).or_insert_with(|| Severity {
            rank: severity_rank(word),
            word: word.to_owned(),
            may_fold,
            ..Severity::default()
        });
        let (rank, is_folded) =
            (severity.rank, is_old && severity.may_fold && self.age == Age::Recent);

        if self.total == 0 {
            let labels = view.alert.labels();
            self.shared.extend(labels.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        self.shared.retain(|(name, value)| view.alert.label(name) == value);

        self.total += 1;
        self.unacknowledged += usize::from(lacks_owner);
        self.owners.extend(acknowledgement.iter().map(|one| one.created_by.clone()));
        severity.count += 1;
        if is_folded {
            let name = view.alert.label("alertname");
            match place::environment_of(view.alert.labels()).filter(|_| !name.is_empty()) {
                Some(environment) => severity.folded.add(&format!("{name} in {environment}")),
                None => severity.folded.add(name),
            }
            self.folded.push(alert);
            return None;
        }

        self.listed.push(alert);
        Some(Fact { alert, rank, starts_at, acknowledgement, is_heartbeat })
    }

    /// The most severe first.
    pub(crate) fn severities(&self) -> Vec<&Severity> {
        let mut found: Vec<_> = self.severities.values().collect();
        found.sort_by_key(|one| (one.rank, &one.word));
        found
    }
}

/// The labels of some alerts.
#[derive(Default)]
pub(crate) struct LabelCounts {
    /// How many alerts were read.
    alerts: usize,
    values: HashMap<String, TextCounts>,
}

impl LabelCounts {
    pub(crate) fn of(app: &App, alerts: &[Fingerprint]) -> Self {
        let step = alerts.len().div_ceil(SAMPLED_MAX).max(1);
        let sample = Vec::from_iter(alerts.iter().copied().step_by(step));
        let mut counts = Self::default();
        app.engine.each_stored(&sample, |alert| {
            counts.alerts += 1;
            for (name, value) in alert.labels() {
                if counts.values.len() < COUNTED_MAX || counts.values.contains_key(name) {
                    counts.values.entry_ref(name).or_default().add(value);
                }
            }
        });
        counts
    }

    /// Names and values with their share of the alerts in percent, the most frequent first.
    pub(crate) fn shares(&self) -> Vec<(&str, &str, usize)> {
        let mut all = Vec::new();
        for (name, values) in &self.values {
            let texts = values.texts.iter();
            all.extend(texts.map(|(value, count)| (name.as_str(), value.as_str(), *count)));
        }
        all.sort_unstable_by_key(|(name, value, count)| (Reverse(*count), *name, *value));
        let share = |(name, value, count)| (name, value, count * 100 / self.alerts);
        all.into_iter().map(share).collect()
    }
}

fn why_muted(app: &App, group: &GroupView) -> String {
    if group.muted_by.is_empty() {
        return String::new();
    }
    let closed = out_of_hours(&group.route, &app.engine.config().intervals, app.engine.now());
    closed.map_or_default(|closed| closed.to_string())
}

/// Alerts of which nobody is notified now, because time intervals mute every group that has them.
fn muted(app: &App, alerts: &AlertQuery) -> Muted {
    let query = GroupQuery { alerts: alerts.clone(), muted: true };
    let groups = app.engine.group_members(&query).into_iter();
    let (mut silent, heard): (Vec<_>, Vec<_>) =
        groups.partition(|group| !group.muted_by.is_empty());
    GroupView::sort(&mut silent);
    let mut muted = Muted::new();
    for group in &silent {
        let why = why_muted(app, group);
        muted.extend(group.alerts.iter().map(|alert| (*alert, why.clone())));
    }
    if !muted.is_empty() {
        for alert in heard.iter().flat_map(|group| &group.alerts) {
            muted.remove(alert);
        }
    }
    muted
}

/// Sorts groups, which come by labels, by their first alerts. Acknowledging moves no group.
pub(crate) fn sort(groups: &mut [SurveyGroup], sort: Sort) {
    let order = |fact: &Fact| {
        let (rank, _, start) = fact.order(sort);
        (rank, start)
    };
    groups.sort_by_cached_key(|group| group.facts.iter().map(order).min());
}

/// The first `max` alerts of a group; equal ones come in the order of notifications.
pub(crate) fn first(app: &App, group: &SurveyGroup, sort: Sort, max: usize) -> Vec<Fingerprint> {
    let mut facts = Vec::from_iter(&group.facts);
    facts.sort_unstable_by_key(|fact| fact.order(sort));
    let mut first = Vec::new();
    for equal in facts.chunk_by(|one, next| one.order(sort) == next.order(sort)) {
        if first.len() == max {
            break;
        }
        let alerts = Vec::from_iter(equal.iter().map(|fact| fact.alert));
        first.extend(app.engine.in_order(&alerts, max - first.len()));
    }
    first
}
