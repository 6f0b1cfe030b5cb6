//! Finds the matchers that cover the whole host of some alerts.

use std::collections::BTreeSet;

use tocsin_core::label::Labels;
use tocsin_core::matcher::Matcher;

use crate::message::HOSTS;

/// Each matcher becomes a silence.
pub(crate) const MATCHERS_MAX: usize = 4;

/// Matchers of which at least one selects each alert. Empty unless all alerts are of one host.
pub(crate) fn matchers(alerts: &[Labels]) -> Vec<Matcher> {
    let place = |alert| HOSTS.into_iter().find_map(|name| Some((name, value(alert, name)?)));
    let Some(places) = alerts.iter().map(place).collect::<Option<BTreeSet<_>>>() else {
        return Vec::new();
    };

    let hosts = BTreeSet::from_iter(places.iter().map(|(_, value)| without_port(value)));
    if hosts.len() != 1 || places.len() > MATCHERS_MAX {
        return Vec::new();
    }

    let mut places = Vec::from_iter(places);
    places.sort_by_key(|(name, _)| HOSTS.iter().position(|known| known == name));
    places.into_iter().map(|(name, value)| Matcher::equal(name, value)).collect()
}

fn value<'a>(alert: &'a Labels, name: &str) -> Option<&'a str> {
    alert.find(name).filter(|value| !value.is_empty())
}

fn without_port(address: &str) -> &str {
    match address.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_alerts_of_one_host_get_matchers() {
        let node = Labels::from([("node", "w-7"), ("instance", "10.0.0.1:9100")]);
        let exporter = Labels::from([("instance", "w-7:9100")]);
        let other = Labels::from([("node", "w-8")]);
        let nowhere = Labels::from([("job", "api")]);

        let texts =
            |alerts: &[Labels]| Vec::from_iter(matchers(alerts).iter().map(Matcher::to_string));

        assert_eq!(texts(&[exporter, node.clone()]), [r#"node="w-7""#, r#"instance="w-7:9100""#]);
        assert_eq!(texts(&[node.clone(), other]), [""; 0]);
        assert_eq!(texts(&[node, nowhere]), [""; 0]);
    }
}
