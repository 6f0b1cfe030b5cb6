//! The scopes that the form offers for chosen alerts.

use std::collections::BTreeSet;

use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher, Matchers};
use tocsin_core::rights::Rights;
use tocsin_go::regex::quote_meta;

use crate::message::{HOSTS, subject, without_port};
use crate::ui::parts::cover::{environment, team};

/// Silences that one form creates.
pub(super) const SILENCES_MAX: usize = 16;
const ANY_PORT: &str = "(:[0-9]+)?";

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Scope {
    /// The matchers in the form's fields.
    #[default]
    Own,
    /// One alert name in one namespace, which covers a replaced pod.
    Namespace,
    /// One host, under every host label and at any port.
    Host,
}

impl Scope {
    pub(super) const WIDER: [Self; 2] = [Self::Namespace, Self::Host];

    /// The value of the radio button, and the name of the field with the scope's silences.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Own => "own",
            Self::Namespace => "namespace",
            Self::Host => "host",
        }
    }

    /// The silences of a wider scope; empty unless the scope would cover all these alerts.
    pub(super) fn silences(self, alerts: &[Labels], rights: &Rights) -> Vec<Matchers> {
        let selections = match self {
            Self::Own => None,
            Self::Namespace => of_namespace(alerts).map(|matchers| vec![matchers]),
            Self::Host => of_host(alerts),
        };
        let environment = environment(alerts);
        let teams = BTreeSet::from_iter(alerts.iter().map(|alert| team(rights, alert)));

        let mut silences = Vec::new();
        for selection in selections.unwrap_or_default() {
            silences.extend(teams.iter().map(|team| {
                let mut seen = BTreeSet::new();
                let team = team.iter().map(|(name, value)| Matcher::equal(*name, *value));
                let matchers = selection.iter().chain(&environment).cloned().chain(team);
                Matchers::from_iter(matchers.filter(|one| seen.insert(one.to_string())))
            }));
        }
        silences
    }

    /// Such as `Everything on worker-07 (prod)`, from the result of [`Self::silences`].
    pub(super) fn in_words(self, silences: &[Matchers]) -> String {
        let first = silences.first().map_or(&[][..], |first| &first.0);
        let (words, named) = match (self, first) {
            (Self::Namespace, [name, namespace, ..]) => {
                (format!("{} in {}", name.value(), namespace.value()), 2)
            }
            (Self::Host, [host, ..]) => {
                (format!("Everything on {}", host.value().trim_end_matches(ANY_PORT)), 1)
            }
            _ => return "Only these alerts".to_owned(),
        };

        let limits = silences.iter().flat_map(|matchers| matchers.iter().skip(named));
        let limits = Vec::from_iter(BTreeSet::from_iter(limits.map(Matcher::value))).join(", ");
        let text = if limits.is_empty() { words } else { format!("{words} ({limits})") };
        text.replace('\\', "")
    }
}

fn of_namespace(alerts: &[Labels]) -> Option<Vec<Matcher>> {
    let first = alerts.first()?;
    let shared = |name: &str| {
        let value = first.find(name)?;
        alerts.iter().all(|alert| alert.get(name) == value).then(|| Matcher::equal(name, value))
    };

    // Beside `exported_namespace`, `namespace` is that of the exporter.
    let is_exported = alerts.iter().any(|alert| alert.has("exported_namespace"));
    let namespace = if is_exported { "exported_namespace" } else { "namespace" };
    Some(vec![shared("alertname")?, shared(namespace)?])
}

/// The host must be the subject of one alert, and a label of all.
fn of_host(alerts: &[Labels]) -> Option<Vec<Vec<Matcher>>> {
    // A probe's `instance` may be a URL.
    let is_host = |(name, value): &(&str, &str)| HOSTS.contains(name) && !value.contains('/');
    let host = without_port(alerts.iter().filter_map(subject).find(is_host)?.1);

    let has_host = |alert: &Labels| HOSTS.iter().any(|name| without_port(alert.get(name)) == host);
    if !alerts.iter().all(has_host) {
        return None;
    }

    let pattern = format!("{}{ANY_PORT}", quote_meta(host));
    let selection = |name| Some(vec![Matcher::new(name, MatchOp::Regex, &*pattern).ok()?]);
    HOSTS.into_iter().map(selection).collect()
}

#[cfg(test)]
mod tests {
    use tocsin_core::rights::Role;

    use super::*;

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
            &["alertname=A namespace=mail", "alertname=B namespace=mail"],
        ] {
            assert!(Scope::WIDER.iter().all(|one| silences(*one, alerts).is_empty()), "{alerts:?}");
        }
    }

    #[test]
    fn each_team_among_the_alerts_gets_a_silence() {
        let teams = ["team=db", "team=web", "team=idle"];
        let rights = Rights::from_iter(teams.map(|team| (Role::Responder, labels(team))));
        let alerts = teams.map(|team| labels(&format!("alertname=A namespace=n cluster=c {team}")));

        let found = Scope::Namespace.silences(&alerts[..2], &rights);
        assert_eq!(Scope::Namespace.in_words(&found), "A in n (c, db, web)");
        assert!(found.len() == 2 && found.iter().all(|one| rights.covers_matchers(one)));
    }
}
