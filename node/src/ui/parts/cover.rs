//! What a silence covers: matchers for the alerts that somebody has chosen, and which alerts some matchers select.
//!
//! A link chooses alerts by `alert` (any number), by `message`, or by `view`, the query of the
//! alerts page. What that page hides is not chosen.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::{MatchOp, Matcher, Matchers};
use tocsin_core::message_id::MessageId;
use tocsin_core::rights::{Rights, Role};
use tocsin_core::route::RouteRef;
use tocsin_core::silence;
use tocsin_go::regex::quote_meta;

use super::exact::{self, any_of};
use super::labels::severity_class;
use super::message::to_silence;
use super::params::{Age, AlertsParams, holds};
use super::scopes::SILENCES_MAX;
use super::survey::{Survey, SurveyGroup};
use super::{link, place};
use crate::app::{App, Query};
use crate::engine::{AlertQuery, AlertView};
use crate::message::{ENVIRONMENTS, Relevance, severity_rank};

/// Values in a matcher that keeps other alerts out.
const VALUES_MAX: usize = 50;
/// Lines of each list of a preview.
pub(crate) const LINES_MAX: usize = 20;
/// Alerts that a link names one by one.
const LINKED_MAX: usize = 100;
/// The values of more alerts would make the form and the silences too large.
const EXACT_MAX: usize = 500;

/// Link to the form for a group of the alerts page, or without a group for all that the page shows.
pub(crate) fn link(params: &AlertsParams, group: &str) -> String {
    let page = params.link_with(|params| params.of = group.to_owned());
    let view = page.split_once('?').map_or("", |(_, query)| query);
    format!("silences/new{}", link::query([("view", view)]))
}

/// Link to the form for the alerts of a message; `None` if the visitor may silence none.
pub(crate) fn link_for(
    app: &App,
    rights: &Rights,
    message: &MessageId,
    alerts: &[Fingerprint],
) -> Option<String> {
    let mut alerts = app.engine.labels_of(alerts);
    alerts.retain(|alert| rights.covers_alert(Role::Responder, alert));

    let (name, values) = match alerts.len() {
        0 => return None,
        1..=LINKED_MAX => {
            ("alert", alerts.iter().map(|one| one.fingerprint().to_string()).collect())
        }
        _ => ("message", vec![message.to_string()]),
    };
    Some(format!("silences/new{}", link::query(values.iter().map(|value| (name, &**value)))))
}

/// Matchers that keep a silence within the clusters and environments of these alerts.
pub(crate) fn environment(alerts: &[Labels]) -> Vec<Matcher> {
    let names = ENVIRONMENTS.into_iter().filter(|name| alerts.iter().any(|alert| alert.has(name)));
    names.filter_map(|name| any_of(name, &values(alerts, name))).collect()
}

/// The labels of the visitor's widest team that has the alert; none without restriction.
pub(crate) fn team<'a>(rights: &'a Rights, alert: &Labels) -> Vec<(&'a str, &'a str)> {
    let has_alert = |team: &&Labels| team.iter().all(|(name, value)| alert.get(name) == value);
    let team = rights.scopes(Role::Responder).filter(has_alert).min_by_key(|team| team.len());

    team.into_iter().flatten().collect()
}

/// Matchers that select the alerts of a group, also those to come, as far as its labels and routes say.
pub(crate) fn of_group(params: &AlertsParams, group: &SurveyGroup) -> Vec<Matcher> {
    if params.custom {
        let equal = |name: &String| Matcher::equal(name.as_str(), group.labels.get(name));
        return params.group.iter().map(equal).collect();
    }
    let selection = |route: &RouteRef| route.routes.selection(route.index, &group.labels).0;
    let same = group.routes.iter().filter(|one| one.labels == group.labels);
    same.flat_map(|one| selection(&one.route)).collect()
}

/// The alerts that a link has chosen.
pub(crate) struct ChosenAlerts {
    /// Firing or resolved.
    pub(crate) alerts: Vec<Labels>,
    fingerprints: BTreeSet<Fingerprint>,
    /// What filter and routes say of them; `None` if they were chosen one by one.
    known: Option<Vec<Matcher>>,
    /// The link stands for a group or a filter, and so also for alerts to come.
    is_view: bool,
    /// The words that were searched for.
    words: Vec<String>,
    /// How many further alerts the link chose, which the visitor may not silence.
    pub(crate) left_out: usize,
}

impl ChosenAlerts {
    /// The parameters of a link that choose alerts, as a query.
    pub(crate) fn query(link: &Query<'_>) -> String {
        let pairs = ["alert", "message", "view"]
            .into_iter()
            .flat_map(|name| link.all(name).map(move |value| (name, value)));
        link::query(pairs).trim_start_matches('?').to_owned()
    }

    /// The alerts that the visitor may silence; `None` if the query chooses nothing.
    pub(crate) fn read(app: &App, rights: &Rights, query: &str) -> Option<Self> {
        let query = Query::parse(Some(query).filter(|query| !query.is_empty())?);
        if let Ok(message) = query.last("message").parse::<MessageId>() {
            let chosen = Self::permitted(app, rights, &to_silence(app, &message));
            return Some(Self { known: Some(Vec::new()), ..chosen });
        }

        let Some(view) = query.all("view").next() else {
            let alerts = Vec::from_iter(query.all("alert").filter_map(|text| text.parse().ok()));
            return Some(Self::permitted(app, rights, &alerts));
        };

        let params = AlertsParams::read(&Query::parse(view), app.engine.matcher_mode());
        let groups = Survey::take(app, &params).groups;
        let mut known = params.matchers.clone();
        if !params.of.is_empty() {
            known.extend(groups.iter().flat_map(|group| of_group(&params, group)));
        }

        let facts = groups.iter().flat_map(|group| &group.facts);
        let alerts = Vec::from_iter(facts.map(|fact| fact.alert));
        Some(Self {
            known: Some(known),
            is_view: true,
            words: params.words,
            ..Self::permitted(app, rights, &alerts)
        })
    }

    fn permitted(app: &App, rights: &Rights, alerts: &[Fingerprint]) -> Self {
        let mut alerts = app.engine.labels_of(alerts);
        let count = alerts.len();
        alerts.retain(|alert| rights.covers_alert(Role::Responder, alert));

        Self {
            fingerprints: alerts.iter().map(Labels::fingerprint).collect(),
            known: None,
            is_view: false,
            words: Vec::new(),
            left_out: count - alerts.len(),
            alerts,
        }
    }

    /// The matchers of each silence, `alertname` first. Each team gets its own silences. `without`
    /// names labels to leave out.
    pub(crate) fn silences(&self, app: &App, rights: &Rights, without: &[&str]) -> Vec<Matchers> {
        let is_exact = !self.is_view && without.iter().all(|name| name.is_empty());
        if is_exact && let Some(silences) = self.exact_silences(app, rights) {
            return silences;
        }

        // A silence can keep a word only by the label that holds it. No matcher can search
        // annotations, so an alert that has a word only there gets a silence of its own.
        let mut by_holders = BTreeMap::<_, Vec<_>>::new();
        for alert in &self.alerts {
            let holders = Vec::from_iter(self.words.iter().map(|word| holder(alert, word)));
            let alone = holders.contains(&None).then(|| alert.to_string());
            by_holders
                .entry((holders, team(rights, alert), alone))
                .or_default()
                .push(alert.clone());
        }

        let silence = |((holders, team, _), alerts): ((Vec<_>, Vec<_>, _), Vec<Labels>)| {
            let mut matchers = self.matchers(app, &holders, &alerts);
            matchers.retain(|one| {
                !without.contains(&one.name()) || holders.contains(&Some(one.name()))
            });
            matchers.extend(team.into_iter().map(|(name, value)| Matcher::equal(name, value)));
            ordered(matchers)
        };
        by_holders.into_iter().map(silence).collect()
    }

    /// Silences for nothing but these alerts; `None` if one form cannot hold them.
    fn exact_silences(&self, app: &App, rights: &Rights) -> Option<Vec<Matchers>> {
        if self.alerts.len() > EXACT_MAX {
            return None;
        }

        let mut by_team = BTreeMap::<_, Vec<_>>::new();
        for alert in &self.alerts {
            by_team.entry(team(rights, alert)).or_default().push(alert.clone());
        }

        let names = exact::names(&self.alerts);
        let mut silences = Vec::new();
        for alerts in by_team.values() {
            silences.extend(exact::parts(alerts, &names)?.into_iter().map(ordered));
        }

        let texts = Vec::from_iter(silences.iter().map(ToString::to_string));
        let is_affordable = silence::are_affordable(texts.iter().map(String::as_str));

        // Half of a configured size stays free for the comment and the other fields.
        let size_max = app.engine.options().silence_max_size_bytes;
        let fits = size_max == 0 || texts.iter().all(|text| text.len() <= size_max / 2);

        (silences.len() <= SILENCES_MAX && is_affordable && fits).then_some(silences)
    }

    /// `holders` has the label that holds each word in all these alerts.
    fn matchers(&self, app: &App, holders: &[Option<&str>], alerts: &[Labels]) -> Vec<Matcher> {
        let Some(known) = self.known.as_ref().filter(|_| !holders.contains(&None)) else {
            return listed(alerts);
        };

        let mut known = [known.clone(), environment(alerts)].concat();
        for (name, word) in holders.iter().flatten().zip(&self.words) {
            let values = values(alerts, name);
            known.extend(match values.len() {
                ..=VALUES_MAX => any_of(name, &values),
                _ => Matcher::new(*name, MatchOp::Regex, format!("(?is).*{}.*", quote_meta(word)))
                    .ok(),
            });
        }

        let matchers = shared(alerts, &known);
        let mut others = Vec::new();
        each_covered(app, std::slice::from_ref(&matchers), |view| {
            if !self.fingerprints.contains(&view.alert.fingerprint()) {
                others.push(Labels::new(view.alert.labels()));
            }
        });
        narrowed(matchers, alerts, others)
    }
}

/// Puts `alertname` first.
fn ordered(mut matchers: Vec<Matcher>) -> Matchers {
    matchers.sort_by(|a, b| (a.name() != "alertname", a).cmp(&(b.name() != "alertname", b)));
    matchers.dedup();
    Matchers(matchers)
}

/// The name of the most telling label whose value contains the word.
fn holder<'a>(alert: &'a Labels, word: &str) -> Option<&'a str> {
    let relevance = Relevance::of(alert);
    let holding = alert.iter().filter(|(_, value)| holds(value, word));
    holding.map(|(name, _)| name).min_by_key(|name| relevance.rank(name))
}

/// Each label of the alerts with all its values, including the empty value if an alert lacks it.
fn listed(alerts: &[Labels]) -> Vec<Matcher> {
    exact::names(alerts)
        .into_iter()
        .filter_map(|name| any_of(name, &values(alerts, name)))
        .collect()
}

/// The labels that all alerts share, and what is known about other labels.
fn shared(alerts: &[Labels], known: &[Matcher]) -> Matchers {
    let pairs = alerts.first().into_iter().flatten();
    let shared: Labels = pairs
        .filter(|(name, value)| alerts.iter().all(|alert| alert.get(name) == *value))
        .collect();
    let known = known.iter().filter(|one| !shared.has(one.name())).cloned();
    let mut matchers: Matchers =
        shared.iter().map(|(name, value)| Matcher::equal(name, value)).chain(known).collect();
    matchers.sort();
    matchers.0.dedup();
    folded(matchers)
}

/// Joins all `!=` of a name into one matcher: the default route has one for each other route, and the form takes a limited number.
fn folded(sorted: Matchers) -> Matchers {
    let (unequal, others): (Vec<_>, Vec<_>) =
        sorted.0.into_iter().partition(|one| one.op() == MatchOp::NotEqual);
    let mut matchers = Matchers(others);
    for same in unequal.chunk_by(|one, next| one.name() == next.name()) {
        let values: Vec<_> = same.iter().map(|one| quote_meta(one.value())).collect();
        match Matcher::new(same[0].name(), MatchOp::NotRegex, values.join("|")) {
            Ok(one) if same.len() > 1 => matchers.0.push(one),
            _ => matchers.0.extend_from_slice(same),
        }
    }
    matchers
}

/// Adds matchers that keep the `others` out, for as long as one label can: first that which keeps out most, with the fewest values.
fn narrowed(
    Matchers(mut matchers): Matchers,
    own: &[Labels],
    mut others: Vec<Labels>,
) -> Vec<Matcher> {
    let names: BTreeSet<String> =
        own.iter().chain(&others).flatten().map(|(name, _)| name.to_owned()).collect();
    let candidates = names.iter().map(|name| (name, values(own, name)));
    let candidates: Vec<_> = candidates.filter(|(_, values)| values.len() <= VALUES_MAX).collect();
    loop {
        let scored = candidates.iter().map(|(name, values)| {
            let kept_out = others.iter().filter(|other| !values.contains(other.get(name))).count();
            ((Reverse(kept_out), values.len()), name, values)
        });
        let Some(((Reverse(1..), _), name, values)) = scored.min_by_key(|(score, ..)| *score)
        else {
            return matchers;
        };
        others.retain(|other| values.contains(other.get(name)));
        matchers.extend(any_of(name, values));
    }
}

/// The values of a label; empty for alerts without it.
fn values<'a>(alerts: &'a [Labels], name: &str) -> BTreeSet<&'a str> {
    alerts.iter().map(|alert| alert.get(name)).collect()
}

/// The firing alerts that matchers select.
#[derive(Default)]
pub(crate) struct Coverage {
    pub(crate) count: usize,
    /// Whether these are all that fire.
    pub(crate) is_all: bool,
    /// The most severe first.
    pub(crate) kinds: Vec<CoveredKind>,
    /// How many were not chosen.
    pub(crate) unchosen: usize,
    /// These by group and receiver, each with its number.
    pub(crate) others: Vec<((String, String), usize)>,
}

/// Alerts of one name and severity.
pub(crate) struct CoveredKind {
    pub(crate) name: String,
    pub(crate) severity: String,
    pub(crate) class: &'static str,
    pub(crate) count: usize,
    /// Their clusters and environments, in words; may be empty.
    pub(crate) environments: String,
    pub(crate) receivers: String,
    /// Link to them.
    pub(crate) to: String,
}

/// What the alerts of one kind add up to.
#[derive(Default)]
struct KindTotals {
    count: usize,
    environments: BTreeSet<String>,
    receivers: BTreeSet<String>,
}

impl Coverage {
    pub(crate) fn of(app: &App, silences: &[Matchers], chosen: Option<&ChosenAlerts>) -> Self {
        let routes = &app.engine.config().routes;
        let mut kinds: BTreeMap<(u8, String, String), KindTotals> = BTreeMap::new();
        let mut others: BTreeMap<(String, String), usize> = BTreeMap::new();
        let mut found = Self::default();
        let firing = each_covered(app, silences, |view| {
            let (name, severity) = (view.alert.label("alertname"), view.alert.label("severity"));
            let kind = kinds
                .entry((severity_rank(severity), name.to_owned(), severity.to_owned()))
                .or_default();
            found.count += 1;
            kind.count += 1;
            kind.environments.extend(place::environment_of(view.alert.labels()));
            kind.receivers.extend(view.receivers.iter().map(|name| (*name).to_owned()));

            if chosen.is_some_and(|chosen| !chosen.fingerprints.contains(&view.alert.fingerprint()))
            {
                found.unchosen += 1;
                for route in routes.routes_of(&view.alert) {
                    let group = route.group_labels(&view.alert).to_string();
                    *others.entry((group, route.receiver.to_string())).or_default() += 1;
                }
            }
        });

        let is_in_all = |matcher: &&Matcher| silences.iter().all(|one| one.0.contains(matcher));
        let first = silences.first().into_iter().flat_map(|first| first.iter());
        let matchers = Vec::from_iter(first.filter(is_in_all).cloned());
        let kind = |((rank, name, severity), totals): ((u8, String, String), KindTotals)| {
            let mut params = AlertsParams {
                age: Age::Any,
                matchers: matchers.clone(),
                ..AlertsParams::default()
            };
            params.matchers.extend([
                Matcher::equal("alertname", &*name),
                Matcher::equal("severity", &*severity),
            ]);

            CoveredKind {
                name,
                severity,
                class: severity_class(rank),
                count: totals.count,
                environments: place::in_words(&totals.environments),
                receivers: Vec::from_iter(totals.receivers).join(", "),
                to: params.link_with(AlertsParams::show_all_states),
            }
        };
        found.kinds = kinds.into_iter().take(LINES_MAX).map(kind).collect();
        found.others = others.into_iter().take(LINES_MAX).collect();
        found.is_all = found.count == firing;
        found
    }

    /// Alerts of kinds without a line.
    pub(crate) fn more(&self) -> usize {
        self.count - self.kinds.iter().map(|kind| kind.count).sum::<usize>()
    }
}

/// Visits the firing alerts that silences with these matchers would cover; returns the number of
/// all that fire.
fn each_covered(app: &App, silences: &[Matchers], visit: impl FnMut(&AlertView<'_>)) -> usize {
    let firing = app.engine.find_alerts(&AlertQuery::default());
    let mut covered = Vec::new();
    app.engine.each_stored(&firing, |alert| {
        let is_covered = silences.iter().any(|matchers| matchers.matches(&alert));
        covered.extend(is_covered.then(|| alert.fingerprint()));
    });

    app.engine.each_alert(&covered, visit);
    firing.len()
}

#[cfg(test)]
mod tests {
    use tocsin_core::matcher::{Mode, parse_matchers};

    use super::*;

    fn parsed(text: &str) -> Matchers {
        parse_matchers(text, Mode::default()).unwrap().value
    }

    fn alerts(texts: &[&str]) -> Vec<Labels> {
        let labels =
            |text: &&str| parsed(text).iter().map(|one| (one.name(), one.value())).collect();
        texts.iter().map(labels).collect()
    }

    #[track_caller]
    fn check(own: &[&str], known: &str, others: &[&str], expected: &str) {
        let (own, mut others) = (alerts(own), alerts(others));
        let matchers = shared(&own, &parsed(known).0);
        others.retain(|other| matchers.matches(other));
        let matchers = Matchers(narrowed(matchers, &own, others));
        assert_eq!(matchers.to_string(), expected);
        assert!(own.iter().all(|alert| matchers.matches(alert)));
    }

    #[test]
    fn a_group_is_silenced_by_what_its_alerts_share_and_others_lack() {
        let production = ["a=1,env=prod,host=1", "a=1,env=prod,host=3"];
        check(
            &["a=1,env=test,host=1", "a=1,env=test,host=2"],
            "a=1,env!=x",
            &production,
            r#"{a="1",env="test"}"#,
        );
        check(
            &["a=1,env=test,host=1", "a=1,env=dev,host=2"],
            "a=1",
            &production,
            r#"{a="1",env=~"dev|test"}"#,
        );
        check(&["a=1,host=1", "a=1,host=3"], "a=1", &production, r#"{a="1",env=""}"#);
        // No matcher tells these apart: the preview warns.
        check(&["a=1,b=1,c=1", "a=1,b=2,c=2"], "a=1", &["a=1,b=1,c=2"], r#"{a="1"}"#);
    }

    #[test]
    fn unequal_values_of_a_name_are_one_matcher() {
        check(&["a=1"], "b!=1,c!=x.y,c!=z", &[], r#"{a="1",b!="1",c!~"x\\.y|z"}"#);
        check(&["b=1,a=c", "b=1,a=d"], r#"a!="",a!=b"#, &[], r#"{b="1",a!~"|b"}"#);
    }

    #[test]
    fn several_alerts_share_one_silence() {
        let matchers =
            listed(&alerts(&["alertname=Down,instance=a:1,job=x", "alertname=Down,instance=b:1"]));
        assert_eq!(
            Matchers(matchers).to_string(),
            r#"{alertname="Down",instance=~"a:1|b:1",job=~"|x"}"#
        );
    }
}
