//! Explains why a parent route's receiver gets no alert that a child takes, even if the child has
//! `continue: true` or no matchers.

use std::collections::BTreeSet;

use tocsin_core::label::Labels;
use tocsin_core::matcher::MatchOp;
use tocsin_core::route::{Route, Routes};
use tocsin_node::config::Config;

/// A line for each such receiver that could notify somebody.
pub(super) fn lines(config: &Config, labels: &Labels) -> String {
    let skipped = skipped_receivers(&config.routes, labels);

    config
        .receivers
        .iter()
        .filter(|receiver| skipped.contains(&*receiver.name) && !receiver.integrations.is_empty())
        .map(|receiver| {
            format!(
                "  does not go to the parent route's receiver {name}: a child route has taken the \
                 alert; to notify {name} too, give that child `continue: true` and add a last \
                 sibling for {name}\n",
                name = receiver.name
            )
        })
        .collect()
}

/// The receivers of routes whose last matching child continues or takes every alert, unless they
/// get the alert anyway.
fn skipped_receivers<'a>(routes: &'a Routes, labels: &Labels) -> BTreeSet<&'a str> {
    let mut matching = BTreeSet::from_iter(routes.matching(labels));
    let notified = matching.iter().filter_map(|&index| Some(&*routes.get(index)?.receiver));
    let notified = BTreeSet::from_iter(notified);

    // Children come before their parents.
    let mut skipped = BTreeSet::new();
    for (index, route) in routes.iter() {
        let Some(&last) = route.children.iter().rfind(|child| matching.contains(child)) else {
            continue;
        };

        matching.insert(index);
        let is_generated = |child: &Route| index == routes.root() && is_of_team(child);
        let misleads = |child: &Route| child.continues || child.matchers.0.is_empty();
        if routes.get(last).is_some_and(|child| misleads(child) && !is_generated(child)) {
            skipped.insert(&*route.receiver);
        }
    }
    &skipped - &notified
}

/// Team files and prometheus-operator add their routes below the root, with `continue`. Both match
/// on the name of the team or namespace, and prefix the receivers with that name. A shown
/// configuration has no other mark.
fn is_of_team(route: &Route) -> bool {
    let Some((team, _)) = route.receiver.split_once('/') else { return false };

    route.matchers.iter().any(|matcher| matcher.op() == MatchOp::Equal && matcher.value() == team)
}

#[cfg(test)]
mod tests {
    use tocsin_core::matcher::{Matcher, Matchers};
    use tocsin_core::route::RouteSpec;

    use super::*;

    fn route(receiver: &str, continues: bool, routes: Vec<RouteSpec>) -> RouteSpec {
        RouteSpec { receiver: Some(receiver.to_owned()), continues, routes, ..RouteSpec::default() }
    }

    #[test]
    fn only_a_continue_that_leads_nowhere_or_a_catch_all_is_explained() {
        let leaf = |receiver, continues| route(receiver, continues, Vec::new());
        let for_db =
            |route| RouteSpec { matchers: Matchers(vec![Matcher::equal("team", "db")]), ..route };
        let team = for_db(route("db/chat", true, vec![for_db(leaf("db/pager", true))]));
        let labels = Labels::new([("team", "db")]);

        for (children, expected) in [
            (vec![leaf("pager", true)], &["chat"][..]),
            (vec![leaf("pager", false)], &["chat"]),
            (vec![for_db(leaf("pager", false))], &[]),
            (vec![team], &["db/chat"]),
            (vec![leaf("pager-24/7", true)], &["chat"]),
            (vec![leaf("pager", true), for_db(leaf("mail", false))], &[]),
            (vec![leaf("chat", true), leaf("pager", true)], &[]),
            (vec![route("team", true, vec![leaf("pager", true)])], &["chat", "team"]),
        ] {
            let routes = Routes::new(route("chat", false, children)).unwrap();
            assert_eq!(Vec::from_iter(skipped_receivers(&routes, &labels)), expected);
        }

        // With a global AlertmanagerConfig, the root's receiver has a namespace too.
        let root = route("db/global/default", false, vec![for_db(leaf("db/app/pager", true))]);
        assert!(skipped_receivers(&Routes::new(root).unwrap(), &labels).is_empty());
    }
}
