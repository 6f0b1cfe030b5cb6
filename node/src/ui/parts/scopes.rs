//! The scopes that the silence form offers for chosen alerts and typed hosts.

use std::collections::BTreeSet;
use std::net::Ipv6Addr;

use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher, Matchers};
use tocsin_core::rights::Rights;
use tocsin_go::regex::quote_meta;

use super::cover::{environment, team};
use crate::message::cut::listed;
use crate::message::{ENVIRONMENTS, HOSTS, pod_labels, subject, without_port};

/// Silences that one form creates.
pub(crate) const SILENCES_MAX: usize = 16;
const NAMES_MAX: usize = 3;
const ANY_PORT: &str = "(:[0-9]+)?";

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The matchers in the form's fields.
    #[default]
    Own,
    /// The labels of the alerts without those that identify a pod, which covers its replacement.
    Pod,
    /// One host, under every host label and at any port.
    Host,
}

impl Scope {
    pub(crate) const WIDER: [Self; 2] = [Self::Pod, Self::Host];

    /// The value of the radio button, and the name of the field with the scope's silences.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Own => "own",
            Self::Pod => "pod",
            Self::Host => "host",
        }
    }

    pub(crate) fn named(name: &str) -> Self {
        Self::WIDER.into_iter().find(|scope| scope.name() == name).unwrap_or_default()
    }

    /// The silences of a wider scope; empty unless the scope would cover all these alerts.
    pub(crate) fn silences(self, alerts: &[Labels], rights: &Rights) -> Vec<Matchers> {
        match self {
            Self::Own => Vec::new(),
            Self::Pod => of_pods(alerts, rights).unwrap_or_default(),
            Self::Host => of_host(alerts, rights).unwrap_or_default(),
        }
    }

    /// Such as `Everything on worker-07 (prod)`, for the silences of this scope.
    pub(crate) fn in_words(self, silences: &[Matchers]) -> String {
        let names = silences.iter().flatten().filter(|one| one.name() == "alertname");
        let names = BTreeSet::from_iter(names.map(limit_in_words));
        let names = listed(names.iter().map(String::as_str), NAMES_MAX);
        let names = if names.is_empty() { "Selected alerts" } else { &names };

        match self {
            Self::Pod => format!("{names} on any pod{}", pods_in_words(silences)),
            // A recreated submission has a host's silences as its own.
            Self::Own | Self::Host => host_in_words(silences).unwrap_or_else(|| {
                let subjects = subjects_in_words(silences).unwrap_or_default();
                format!("{names}{subjects}{}", in_parentheses(silences, &ENVIRONMENTS))
            }),
        }
    }
}

/// Such as ` on db-1, db-2`; `None` unless each silence has one subject.
fn subjects_in_words(silences: &[Matchers]) -> Option<String> {
    let subjects = silences.iter().map(|matchers| {
        let fixed = matchers.iter().filter(|one| one.op() == MatchOp::Equal);
        let labels = Labels::new(fixed.map(|one| (one.name(), one.value()))).without_empty();
        subject(&labels).map(|(_, value)| value.to_owned())
    });

    let subjects = subjects.collect::<Option<BTreeSet<_>>>()?;
    Some(format!(" on {}", listed(subjects.iter().map(String::as_str), NAMES_MAX)))
}

/// What follows "any pod", such as ` in shop (postgres, prod)`.
pub(crate) fn pods_in_words(silences: &[Matchers]) -> String {
    let values = |name| values_in_words(silences, name);
    let namespaces = values("namespace").or_else(|| values("kubernetes_namespace"));
    let words = namespaces.map_or_default(|namespaces| format!(" in {namespaces}"));

    words + &in_parentheses(silences, &[&["container"][..], &ENVIRONMENTS].concat())
}

/// Such as ` (postgres, prod)`; empty if no matcher has one of the `names`.
fn in_parentheses(silences: &[Matchers], names: &[&str]) -> String {
    let values = Vec::from_iter(names.iter().filter_map(|name| values_in_words(silences, name)));
    if values.is_empty() { String::new() } else { format!(" ({})", values.join(", ")) }
}

fn values_in_words(silences: &[Matchers], name: &str) -> Option<String> {
    // An exporter's own labels displace those of the pods that it reports on.
    let exported = format!("exported_{name}");
    let value = |matchers: &Matchers| {
        let named = |name: &str| matchers.iter().find(|one| one.name() == name);
        named(&exported).or_else(|| named(name)).map(limit_in_words)
    };

    let values = BTreeSet::from_iter(silences.iter().filter_map(value));
    Some(listed(values.iter().map(String::as_str), NAMES_MAX)).filter(|list| !list.is_empty())
}

/// Whether `own` is the matcher of a host's silence, and `label` names that host.
pub(crate) fn names_host(own: &Matcher, label: &Matcher) -> bool {
    let is_host = own.op() == MatchOp::Regex && own.value().ends_with(ANY_PORT);
    let is_label = label.op() == MatchOp::Equal && label.name() == own.name();

    is_host && is_label && own.matches(label.value())
}

fn host_in_words(silences: &[Matchers]) -> Option<String> {
    let host = silences.first()?.iter().find(|one| one.value().ends_with(ANY_PORT))?.value();
    let is_host = |one: &Matcher| one.op() == MatchOp::Regex && one.value() == host;
    if !silences.iter().all(|matchers| matchers.iter().any(is_host)) {
        return None;
    }

    let limits = silences.iter().flatten().filter(|one| !is_host(one)).map(limit_in_words);
    let limits = Vec::from_iter(BTreeSet::from_iter(limits)).join(", ");

    let words = format!("Everything on {}", host_of_pattern(host)?);
    Some(if limits.is_empty() { words } else { format!("{words} ({limits})") })
}

fn limit_in_words(matcher: &Matcher) -> String {
    match matcher.op() {
        MatchOp::Equal if !matcher.value().is_empty() => matcher.value().to_owned(),
        MatchOp::Regex => matcher.value().replace('\\', ""),
        _ => matcher.to_string(),
    }
}

/// A pod must be the subject of every alert. Alerts that differ in more get a silence each.
fn of_pods(alerts: &[Labels], rights: &Rights) -> Option<Vec<Matchers>> {
    let mut sets = BTreeSet::new();

    for alert in alerts {
        let dropped = pod_labels(alert)?;
        let team = team(rights, alert);

        let kept = alert.iter().filter(|label| !dropped.contains(&label.0) || team.contains(label));
        sets.insert(Some(Vec::from_iter(kept)).filter(|kept| !kept.is_empty())?);
    }
    Some(sets.into_iter().map(|labels| equal(labels).collect()).collect())
}

/// The host must be the subject of one alert, and a label of all.
fn of_host(alerts: &[Labels], rights: &Rights) -> Option<Vec<Matchers>> {
    let host = alerts.iter().filter_map(subject).find_map(host_of)?;

    let has_host = |alert: &Labels| HOSTS.iter().any(|name| without_port(alert.get(name)) == host);
    if !alerts.iter().all(has_host) {
        return None;
    }

    let environment = environment(alerts);
    let mut silences = Vec::new();
    for team in BTreeSet::from_iter(alerts.iter().map(|alert| team(rights, alert))) {
        let mut limits = environment.clone();
        limits.extend(equal(team).filter(|one| !environment.contains(one)));
        silences.extend(on_host(host, &limits)?);
    }
    Some(silences)
}

/// The host scope for typed matchers, of which one names a host. The other matchers stay.
pub(crate) fn of_typed_host(typed: &[Matcher]) -> Option<Vec<Matchers>> {
    fn named_host(matcher: &Matcher) -> Option<&str> {
        let label = (matcher.op() == MatchOp::Equal).then(|| (matcher.name(), matcher.value()));
        host_of(subject(label)?)
    }

    let host = typed.iter().find_map(named_host)?;
    let limits = typed.iter().filter(|one| named_host(one) != Some(host));
    if limits.clone().any(|one| named_host(one).is_some()) {
        return None;
    }

    on_host(host, &Vec::from_iter(limits.cloned()))
}

/// The typed matchers for which [`of_typed_host`] gives exactly these silences.
pub(crate) fn as_typed_host(silences: &[&Matchers]) -> Option<Vec<Matcher>> {
    let (pattern, limits) = silences.first()?.0.split_first()?;
    let host = host_of_pattern(pattern.value())?;
    let typed = [&[Matcher::equal(HOSTS[0], host)], limits].concat();

    let rebuilt = of_typed_host(&typed)?;
    (rebuilt.len() == silences.len() && rebuilt.iter().all(|one| silences.contains(&one)))
        .then_some(typed)
}

fn host_of<'a>((name, value): (&str, &'a str)) -> Option<&'a str> {
    // A probe's `instance` may be a URL, and a typed value may be meant as a pattern.
    (HOSTS.contains(&name) && !value.contains(['/', '*', '|'])).then(|| without_port(value))
}

fn on_host(host: &str, limits: &[Matcher]) -> Option<Vec<Matchers>> {
    // An IPv6 address has a port only in brackets. Without them, a suffix makes another address.
    let pattern = match host.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        Ok(_) => format!(r"({0}$|\[{0}\]){ANY_PORT}", quote_meta(host.trim_matches(['[', ']']))),
        Err(_) => format!("{}{ANY_PORT}", quote_meta(host)),
    };
    let silence = |name| {
        let host = Matcher::new(name, MatchOp::Regex, &*pattern).ok()?;
        Some(Matchers([&[host], limits].concat()))
    };
    HOSTS.into_iter().map(silence).collect()
}

/// The reverse of the pattern of [`on_host`].
fn host_of_pattern(pattern: &str) -> Option<String> {
    let host = pattern.strip_suffix(ANY_PORT)?;
    let address = host.strip_prefix('(').and_then(|both| both.split_once("$|"));

    Some(address.map_or(host, |(address, _)| address).replace('\\', ""))
}

fn equal(labels: Vec<(&str, &str)>) -> impl Iterator<Item = Matcher> {
    labels.into_iter().map(|(name, value)| Matcher::equal(name, value))
}

#[cfg(test)]
mod tests {
    use tocsin_core::rights::Role;

    use super::*;

    #[test]
    fn an_ipv6_host_has_its_port_after_brackets() {
        let silences = on_host("fd00::1", &[]).unwrap();
        assert_eq!(Scope::Host.in_words(&silences), "Everything on fd00::1");

        for (value, expected) in [("fd00::1", true), ("[fd00::1]:9100", true), ("fd00::1:2", false)]
        {
            assert_eq!(silences[0].0[0].matches(value), expected, "{value}");
        }
    }

    fn labels(text: &str) -> Labels {
        text.split(' ').filter_map(|pair| pair.split_once('=')).collect()
    }

    fn silences(scope: Scope, alerts: &[&str]) -> Vec<Matchers> {
        let alerts = Vec::from_iter(alerts.iter().copied().map(labels));
        scope.silences(&alerts, &Rights::of(Role::Responder))
    }

    #[test]
    fn a_host_is_covered_under_every_label_and_port_within_its_environment() {
        let found = silences(Scope::Host, &["node=w.7 env=test", "node=w.7 pod=a env=test"]);
        assert_eq!(Scope::Host.in_words(&found), "Everything on w.7 (test)");

        for (alert, expected) in [
            ("instance=w.7:9100 env=test", true),
            ("hostname=w.7 env=test", true),
            ("host=w.7:22 env=test", true),
            ("node=w.70 env=test", false),
            ("node=w-7 env=test", false),
            ("node=w.7 env=prod", false),
        ] {
            assert_eq!(found.iter().any(|one| one.matches(&labels(alert))), expected, "{alert}");
        }
    }

    #[test]
    fn a_doubtful_scope_is_not_offered() {
        for alerts in [
            &["node=w7", "node=w8"][..],
            &["instance=localhost:9100"],
            &["instance=https://mail.example"],
            &["deployment=relay namespace=mail node=w7"],
            &["alertname=A namespace=mail"],
            &["alertname=A pod=relay-0", "alertname=A namespace=mail"],
            &["alertname=A instance=10.2.0.4:9187 pod=pg-exporter-x"],
            &["pod=relay-0"],
        ] {
            assert!(Scope::WIDER.iter().all(|one| silences(*one, alerts).is_empty()), "{alerts:?}");
        }
    }

    #[test]
    fn each_team_among_the_alerts_gets_a_silence() {
        let teams = ["team=db", "team=web", "team=idle"];
        let rights = Rights::from_iter(teams.map(|team| (Role::Responder, labels(team))));
        let alerts = teams.map(|team| labels(&format!("alertname=A node=w7 cluster=c {team}")));

        let found = Scope::Host.silences(&alerts[..2], &rights);
        assert_eq!(Scope::Host.in_words(&found), "Everything on w7 (c, db, web)");
        assert!(found.len() == 8 && found.iter().all(|one| rights.covers_matchers(one)));
    }

    #[test]
    fn any_pod_drops_only_what_identifies_the_pod() {
        for (kept, dropped) in [
            ("job=relay node=w7 severity=warning", "pod=relay-0 instance=10.2.0.9:80"),
            ("job=relay", "pod=relay-0 instance=relay-0.relay.mail.svc:80"),
            ("job=relay instance=w7:80", "pod=relay-0"),
            ("job=kube-state-metrics instance=10.2.0.4:8080", "pod=relay-0 uid=7"),
            ("job=nodes instance=10.0.0.7:10250", "pod=relay-0"),
            ("job=redis instance=203.0.113.5:6379", "pod=metrics-0"),
            ("namespace=kube-system instance=10.0.0.7:2381", "pod=etcd-a"),
            ("mountpoint=/ instance=10.0.0.7:12345", "pod=agent-a"),
            ("job=cadvisor instance=10.0.0.7:8080", "pod=relay-0"),
            ("job=gpu instance=10.2.0.4:9400 pod=gpu-x", "exported_pod=relay-0"),
        ] {
            let expected = Matchers::from_iter(equal(Vec::from_iter(&labels(kept))));
            assert_eq!(silences(Scope::Pod, &[&format!("{kept} {dropped}")]), [expected]);
        }
    }

    #[test]
    fn any_pod_says_how_wide_it_is() {
        for (alert, expected) in [
            ("pod=a namespace=shop", "A on any pod in shop"),
            ("pod=a namespace=shop container=db cluster=eu", "A on any pod in shop (db, eu)"),
            ("exported_pod=a exported_namespace=ml namespace=gpu", "A on any pod in ml"),
            ("pod=a", "A on any pod"),
        ] {
            let found = silences(Scope::Pod, &[&format!("alertname=A {alert}")]);
            assert_eq!(Scope::Pod.in_words(&found), expected);
        }
    }

    #[test]
    fn the_name_of_other_linked_silences_has_their_environment() {
        let part = |name| equal(vec![("alertname", name), ("cluster", "prod")]).collect();
        assert_eq!(Scope::Own.in_words(&[part("A"), part("B")]), "A, B (prod)");

        let part = |host| equal(vec![("alertname", "A"), ("host", host)]).collect();
        assert_eq!(Scope::Own.in_words(&[part("db-1"), part("db-2")]), "A on db-1, db-2");
    }

    #[test]
    fn pods_share_a_silence_only_if_all_other_labels_agree() {
        let alerts = ["pod=a namespace=mail", "pod=b namespace=mail", "pod=c namespace=shop"];
        assert_eq!(silences(Scope::Pod, &alerts).len(), 2);
    }

    #[test]
    fn a_typed_host_keeps_the_other_matchers() {
        let spared = Matcher::new("env", MatchOp::NotEqual, "prod").unwrap();
        let found = of_typed_host(&[spared, Matcher::equal("instance", "w4:9100")]).unwrap();

        assert_eq!(Scope::Host.in_words(&found), r#"Everything on w4 (env!="prod")"#);
        assert!(found.iter().any(|one| one.matches(&labels("node=w4"))));
        assert!(!found.iter().any(|one| one.matches(&labels("node=w4 env=prod"))));

        for (name, value) in [("pod", "w4"), ("host", ""), ("host", "w.*"), ("host", "localhost")] {
            assert_eq!(of_typed_host(&[Matcher::equal(name, value)]), None);
        }
    }
}
