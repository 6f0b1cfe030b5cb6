//! Routes that an alert misses only because of an annotation in place of a label, or of case.

use std::collections::HashMap;

use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher};
use tocsin_core::route::Routes;

pub(super) struct MissedRoutes<'a> {
    routes: &'a Routes,
    /// Each expression, compiled to ignore case.
    any_case: HashMap<&'a str, Option<Matcher>>,
}

impl<'a> MissedRoutes<'a> {
    pub(super) fn new(routes: &'a Routes) -> Self {
        Self { routes, any_case: HashMap::new() }
    }

    /// A line for each such route among those that the routing has tried.
    pub(super) fn lines(&mut self, labels: &Labels, annotations: &Labels) -> String {
        let routes = self.routes;
        let mut text = String::new();
        let mut entered = Vec::from_iter(routes.get(routes.root()));

        while let Some(parent) = entered.pop() {
            for route in parent.children.iter().filter_map(|index| routes.get(*index)) {
                let failed =
                    route.matchers.iter().filter(|one| !one.matches(labels.get(one.name())));
                let slips: Option<Vec<_>> =
                    failed.map(|one| self.slip(one, labels, annotations)).collect();
                let Some(slips) = slips else { continue };

                if !slips.is_empty() {
                    let why = slips.join("; ");
                    text += &format!(
                        "  misses route {} to receiver {}: {why}\n",
                        route.key, route.receiver
                    );
                    continue;
                }

                entered.push(route);
                if !route.continues {
                    break;
                }
            }
        }
        text
    }

    /// Why a matcher fails, if the cause looks like a slip in the alerting rule.
    fn slip(
        &mut self,
        matcher: &'a Matcher,
        labels: &Labels,
        annotations: &Labels,
    ) -> Option<String> {
        // Such a matcher excludes the alert for a label that the alert does have.
        if matcher.matches("") && !matcher.op().is_equal() {
            return None;
        }

        let mut fits = |(name, value): &(&str, &str)| {
            name.eq_ignore_ascii_case(matcher.name()) && self.matches_any_case(matcher, value)
        };
        if let Some((name, value)) = labels.iter().find(&mut fits) {
            return Some(format!("the label {} differs in case", Matcher::equal(name, value)));
        }

        let (name, _) = annotations.iter().find(fits).filter(|_| !labels.has(matcher.name()))?;
        Some(format!("{name} is an annotation, and routes match only labels"))
    }

    fn matches_any_case(&mut self, matcher: &'a Matcher, value: &str) -> bool {
        match matcher.op() {
            MatchOp::Equal => matcher.value().to_lowercase() == value.to_lowercase(),
            MatchOp::Regex => {
                let any_case = self.any_case.entry(matcher.value()).or_insert_with(|| {
                    Matcher::new(
                        matcher.name(),
                        MatchOp::Regex,
                        format!("(?i:{})", matcher.value()),
                    )
                    .ok()
                });
                any_case.as_ref().is_some_and(|one| one.matches(value))
            }
            MatchOp::NotEqual | MatchOp::NotRegex => matcher.matches(value),
        }
    }
}

#[cfg(test)]
mod tests {
    use tocsin_core::matcher::{Mode, parse_matchers};
    use tocsin_core::route::RouteSpec;

    use super::*;

    fn route(receiver: &str, matchers: &str, routes: Vec<RouteSpec>) -> RouteSpec {
        let matchers = parse_matchers(matchers, Mode::default()).unwrap().value;

        RouteSpec { receiver: Some(receiver.to_owned()), matchers, routes, ..RouteSpec::default() }
    }

    fn pairs(text: &str) -> Labels {
        text.split(' ').filter_map(|pair| pair.split_once('=')).collect()
    }

    #[test]
    fn only_a_route_that_the_corrected_alert_would_reach_is_named() {
        let db = route("db", "team=db", vec![route("db-pager", "level=~high|top", Vec::new())]);
        let pager = route("pager", "level=high,env!=test", Vec::new());
        let routes = Routes::new(route("chat", "{}", vec![db, pager])).unwrap();

        for (labels, annotations, expected) in [
            ("team=web", "level=high", Some("receiver pager: level is an annotation")),
            ("level=High", "", Some(r#"receiver pager: the label level="High" differs"#)),
            ("Level=high", "", Some(r#"receiver pager: the label Level="high" differs"#)),
            ("team=db level=HIGH", "", Some("receiver db-pager: the label")),
            ("level=High env=test", "", None),
            ("level=low", "level=high", None),
            ("level=high", "level=high", None),
        ] {
            let text = MissedRoutes::new(&routes).lines(&pairs(labels), &pairs(annotations));

            assert_eq!(text.lines().count(), usize::from(expected.is_some()), "{labels}: {text}");
            assert!(text.contains(expected.unwrap_or_default()), "{labels}: {text}");
        }
    }
}
