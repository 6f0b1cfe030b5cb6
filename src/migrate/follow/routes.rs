//! Compares the route trees of the two configurations.

use std::collections::{BTreeMap, BTreeSet};

use tocsin_core::route::{GroupBy, Route, Routes};
use tocsin_service::duration::format_duration;

use super::groups::Alerts;
use super::verdict::{Class, Difference};

/// A route's key and receiver, and its position among the routes that share both.
type Identity<'a> = (&'a str, &'a str, usize);

/// Different timers of a route that both sides have change when somebody is paged. Other
/// differences matter only if they change what happens to an alert, which the polls show.
pub(super) fn compare(old: &Routes, new: &Routes) -> Vec<Difference> {
    let [old, new] = [old, new].map(by_identity);
    let mut found = Vec::new();

    for (identity, theirs) in &old {
        match new.get(identity) {
            Some(ours) => found.extend(differences(theirs, ours)),
            None => found.push(only("Alertmanager", theirs)),
        }
    }

    let added = new.iter().filter(|(identity, _)| !old.contains_key(identity));
    found.extend(added.map(|(_, ours)| only("Tocsin", ours)));
    found
}

/// Compares the timers of alerts that reach the same receiver by different routes.
pub(super) fn compare_for(old: &Routes, new: &Routes, alerts: &Alerts) -> Vec<Difference> {
    let mut pairs = BTreeSet::new();
    for alert in alerts.values() {
        let ours = new.matching(&alert.labels);
        pairs.extend(old.matching(&alert.labels).into_iter().map(|theirs| (theirs, ours.clone())));
    }

    let compare = |(theirs, ours): (_, Vec<_>)| {
        let theirs = old.get(theirs)?;
        let ours = ours.into_iter().filter_map(|index| new.get(index));
        let ours = Vec::from_iter(ours.filter(|route| route.receiver == theirs.receiver));

        // Routes with the same key are compared anyway.
        let other = ours.first().filter(|_| ours.iter().all(|route| route.key != theirs.key))?;
        Some(differences(theirs, other).filter(|one| one.class == Class::Unexplained))
    };
    pairs.into_iter().filter_map(compare).flatten().collect()
}

fn by_identity(routes: &Routes) -> BTreeMap<Identity<'_>, &Route> {
    let mut counts = BTreeMap::new();
    let mut all = BTreeMap::new();
    for (_, route) in routes.iter() {
        let count = counts.entry((&*route.key, &*route.receiver)).or_insert(0);
        all.insert((&*route.key, &*route.receiver, *count), route);
        *count += 1;
    }
    all
}

fn only(side: &str, route: &Route) -> Difference {
    Difference::new(
        Class::Note,
        format!("only {side} has the route {} to {}", route.key, route.receiver),
    )
}

fn differences(theirs: &Route, ours: &Route) -> impl Iterator<Item = Difference> {
    let pairs = settings(theirs).into_iter().zip(settings(ours));
    pairs.filter(|(old, new)| old != new).map(|((class, name, old), (_, _, new))| {
        let route = format!("the route {} to {}", theirs.key, theirs.receiver);
        Difference::new(
            class,
            format!("{name} of {route} is {old} in Alertmanager, and {new} in Tocsin"),
        )
    })
}

/// The effective values, with how a difference counts.
fn settings(route: &Route) -> [(Class, &'static str, String); 7] {
    let list = |mut names: Vec<&str>| {
        names.sort_unstable();
        format!("[{}]", names.join(", "))
    };
    let group_by = match &route.group_by {
        GroupBy::All => vec!["..."],
        GroupBy::Names(names) => names.iter().map(|name| &**name).collect(),
    };

    [
        (Class::Unexplained, "group_wait", format_duration(route.group_wait)),
        (Class::Unexplained, "group_interval", format_duration(route.group_interval)),
        (Class::Unexplained, "repeat_interval", format_duration(route.repeat_interval)),
        (Class::Note, "group_by", list(group_by)),
        (Class::Note, "continue", route.continues.to_string()),
        (Class::Note, "mute_time_intervals", list(route.mute.iter().map(|one| &**one).collect())),
        (
            Class::Note,
            "active_time_intervals",
            list(route.active.iter().map(|one| &**one).collect()),
        ),
    ]
}

#[cfg(test)]
mod tests {
    use tocsin_node::config;
    use tocsin_node::options::Features;

    use super::*;

    fn lines(old: &str, new: &str) -> Vec<String> {
        let [old, new] = [old, new].map(|route| {
            let text = format!("route: {{receiver: r, {route}}}\nreceivers: [{{name: r}}]");
            config::check(&text, "", Features::default()).unwrap().routes
        });
        compare(&old, &new).iter().map(Difference::line).collect()
    }

    #[test]
    fn effective_timers_are_differences_and_other_routes_are_notes() {
        assert_eq!(lines("group_wait: 30s", "repeat_interval: 240m"), [""; 0]);
        assert_eq!(
            lines(
                "routes: [{matchers: [a=b]}]",
                "routes: [{matchers: [a=b], group_wait: 30m}, {matchers: [c=d]}]"
            ),
            [
                r#"difference: group_wait of the route {}/{a="b"} to r is 30s in Alertmanager, and 30m in Tocsin"#,
                r#"note: only Tocsin has the route {}/{c="d"} to r"#,
            ]
        );
    }
}
