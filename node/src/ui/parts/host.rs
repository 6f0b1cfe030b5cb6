//! Finds the silences that cover the whole host of some alerts.

use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher, Matchers};
use tocsin_core::rights::{Rights, Role};
use tocsin_go::regex::quote_meta;

use crate::message::HOSTS;

pub(crate) const SILENCES_MAX: usize = 16;
/// Ends the expression for a label that names the host with a port.
const ANY_PORT: &str = "(:[0-9]+)?";

/// A silence for each label that names the host, and for each of the visitor's teams among the
/// alerts. Empty unless all alerts are of one host.
pub(crate) fn silences(alerts: &[Labels], rights: &Rights) -> Vec<Matchers> {
    let has_alert = |team: &&Labels| {
        alerts.iter().any(|alert| team.iter().all(|(name, value)| alert.get(name) == value))
    };
    let everything = Labels::default();
    let teams = match rights.has_everywhere(Role::Responder) {
        true => vec![&everything],
        false => rights.scopes(Role::Responder).filter(has_alert).collect(),
    };

    let mut silences = Vec::new();
    for matcher in matchers(alerts) {
        silences.extend(teams.iter().map(|team| {
            let team = team.iter().map(|(name, value)| Matcher::equal(name, value));
            Matchers::from_iter([matcher.clone()].into_iter().chain(team))
        }));
    }
    if silences.len() <= SILENCES_MAX { silences } else { Vec::new() }
}

/// Such as `node=worker-07 or instance=worker-07:*`.
pub(crate) fn in_words(silences: &[Matchers]) -> String {
    let pair = |one: &Matcher| match one.value().strip_suffix(ANY_PORT) {
        Some(host) => format!("{}={}:*", one.name(), host.replace('\\', "")),
        None => format!("{}={}", one.name(), one.value()),
    };

    let of_silence = |matchers: &Matchers| Vec::from_iter(matchers.iter().map(pair)).join(" and ");
    Vec::from_iter(silences.iter().map(of_silence)).join(" or ")
}

fn matchers(alerts: &[Labels]) -> Vec<Matcher> {
    let has_host =
        |alert: &Labels, host| HOSTS.iter().any(|name| without_port(alert.get(name)) == host);
    let candidates = alerts
        .first()
        .into_iter()
        .flat_map(|first| HOSTS.map(|name| without_port(first.get(name))));

    let mut hosts = candidates.filter(|host| !host.is_empty());
    let Some(host) = hosts.find(|host| alerts.iter().all(|alert| has_host(alert, *host))) else {
        return Vec::new();
    };

    let matcher = |name: &str| {
        let values = alerts.iter().map(|alert| alert.get(name));
        match values.filter(|value| without_port(value) == host).max_by_key(|value| value.len())? {
            value if value == host => Some(Matcher::equal(name, host)),
            _ => Matcher::new(name, MatchOp::Regex, format!("{}{ANY_PORT}", quote_meta(host))).ok(),
        }
    };
    HOSTS.into_iter().filter_map(matcher).collect()
}

fn without_port(address: &str) -> &str {
    let is_host = |host: &str| host.ends_with(']') || !host.contains(':');

    match address.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok() => host,
        _ => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(alerts: &[Labels]) -> String {
        in_words(&Vec::from_iter(matchers(alerts).into_iter().map(|one| Matchers(vec![one]))))
    }

    #[test]
    fn only_alerts_of_one_host_get_matchers() {
        let node = Labels::from([("node", "w.7"), ("instance", "10.0.0.1:9100")]);
        let exporter = Labels::from([("instance", "w.7:9100")]);

        assert_eq!(words(std::slice::from_ref(&node)), "node=w.7");
        assert_eq!(words(&[exporter, node.clone()]), "node=w.7 or instance=w.7:*");
        assert_eq!(words(&[node.clone(), Labels::from([("node", "w.8")])]), "");
        assert_eq!(words(&[node, Labels::from([("job", "api")])]), "");
    }

    #[test]
    fn every_port_of_the_host_is_covered() {
        let found = matchers(&[Labels::from([("instance", "db-1:9100")])]);
        let is_covered = ["db-1", "db-1:9187", "db-10:9100"].map(|value| found[0].matches(value));

        assert_eq!(is_covered, [true, true, false]);
    }
}
