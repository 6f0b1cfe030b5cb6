//! `route`: the tree that assigns alerts to receivers and groups.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_core::route::{GroupBy, RouteSpec};
use tocsin_service::duration::format_duration;
use tocsin_service::yaml::{Field, Section, Value};

use super::matchers;
use crate::config_reader::{Block, Rules};
use crate::notify::receiver::{QUOTE_NULL, Receiver};

/// The tree, how it is shown, and the names in it that other sections must define.
pub(crate) struct RouteTree<'a> {
    pub(crate) root: RouteSpec,
    pub(crate) shown: Value,
    pub(crate) receivers: Vec<(String, Field<'a>)>,
    pub(crate) intervals: Vec<(String, Field<'a>)>,
    /// The first line of each route, children before parents.
    pub(crate) lines: Vec<u32>,
}

/// The places of routes, and of the names that routes use.
#[derive(Default)]
struct Names<'a> {
    receivers: Vec<(String, Field<'a>)>,
    intervals: Vec<(String, Field<'a>)>,
    lines: Vec<u32>,
}

/// What the warnings about a route need to know of the routes around it.
#[derive(Clone, Copy)]
struct Parent<'a> {
    /// The matchers of all enclosing routes.
    matchers: &'a [Matcher],
    receiver: &'a str,
    mute: &'a [String],
    active: &'a [String],
    receivers: &'a [Receiver],
    /// The names of all receivers without integrations.
    blackholes: &'a HashSet<&'a str>,
}

pub(crate) fn read<'a>(
    section: Section<'a>,
    rules: &'a Rules,
    receivers: &[Receiver],
) -> RouteTree<'a> {
    read_tree(section, rules, receivers, &[], |block, root| {
        check_root(block);
        if !root.matchers.is_empty() {
            let hint = "move the matchers to a child route under `routes`";
            let given =
                ["match", "match_re", "matchers"].into_iter().find_map(|key| block.given(key));
            if let Some(field) = given {
                field.mistake_with_hint("the root route must not have any matchers", hint);
            }
        }
    })
}

/// Reads the top route of a team, which becomes a child of the root and gets the matcher `scope`.
pub(super) fn read_team<'a>(
    section: Section<'a>,
    rules: &'a Rules,
    receivers: &[Receiver],
    scope: &Matcher,
) -> RouteTree<'a> {
    read_tree(section, rules, receivers, std::slice::from_ref(scope), |block, top| {
        if top.matchers.0.contains(scope) {
            block.section().warn_with_hint(
                format!(
                    "{scope} is added to a team's top route automatically, so group keys contain \
                     it twice"
                ),
                "remove the matcher before the file is first loaded; removing it from a running \
                 file changes group keys, and notifies firing alerts again",
            );
        }
        if top.receiver.is_none() {
            block.section().mistake("a team's top route must name one of its receivers");
        }
    })
}

fn read_tree<'a>(
    section: Section<'a>,
    rules: &'a Rules,
    receivers: &[Receiver],
    matchers: &[Matcher],
    check: impl FnOnce(&Block<'a>, &RouteSpec),
) -> RouteTree<'a> {
    let blackholes = receivers.iter().filter(|receiver| receiver.integrations.is_empty());
    let blackholes = &blackholes.map(|receiver| &*receiver.name).collect();
    let outside = Parent { matchers, receiver: "", mute: &[], active: &[], receivers, blackholes };

    let mut names = Names::default();
    let mut block = Block::new(section, rules);
    let root = route(&mut block, &mut names, outside);
    check(&block, &root);

    let Names { receivers, intervals, lines } = names;
    RouteTree { root, shown: block.finish(), receivers, intervals, lines }
}

/// Checks the keys that only the root must have or must not have.
fn check_root(block: &Block<'_>) {
    const NO_RECEIVER: &str = "the root route must specify a default receiver";
    if let Some(field) = block.field("receiver").filter(Field::is_null_word) {
        field.mistake_with_hint(NO_RECEIVER, QUOTE_NULL);
    } else if block.section().text_or("receiver", "").is_empty() {
        block.section().mistake(NO_RECEIVER);
    }
    for (key, what) in [("mute_time_intervals", "mute"), ("active_time_intervals", "active")] {
        if let Some(field) = block.given(key)
            && !is_empty(&field)
        {
            field.mistake(format!("the root route must not have any {what} time intervals"));
        }
    }
    if let Some(field) = block.given("continue")
        && field.bool() == Some(true)
    {
        field.mistake("continue is not allowed on the root route");
    }
}

fn is_empty(field: &Field<'_>) -> bool {
    use tocsin_service::yaml::Kind;
    match field.node().kind() {
        Kind::List(items) => items.is_empty(),
        Kind::Map(entries) => entries.is_empty(),
        Kind::Scalar(_) => false,
    }
}

fn route<'a>(block: &mut Block<'a>, names: &mut Names<'a>, parent: Parent<'_>) -> RouteSpec {
    let receiver = block.text("receiver", "");
    if let Some(field) = block.given("receiver").filter(|_| !receiver.is_empty()) {
        names.receivers.push((receiver.clone(), field));
    }
    let group_by = group_by(block);
    let matchers = matchers::read(block, ["match", "match_re", "matchers"], parent.matchers);
    advise_of_indented_keys(block, parent);

    let mute = intervals(block, "mute_time_intervals", names);
    let active = intervals(block, "active_time_intervals", names);
    let continues = block.flag("continue", false);

    let own = Parent {
        matchers: &[parent.matchers, &matchers.0].concat(),
        receiver: if receiver.is_empty() { parent.receiver } else { &receiver },
        mute: &mute,
        active: &active,
        ..parent
    };
    let routes = children(block, names, own);
    names.lines.push(block.section().place().line);

    RouteSpec {
        receiver: Some(receiver).filter(|receiver| !receiver.is_empty()),
        group_by,
        matchers,
        mute,
        active,
        continues,
        routes,
        group_wait: interval(block, "group_wait", false),
        group_interval: interval(block, "group_interval", true),
        repeat_interval: interval(block, "repeat_interval", true),
        labels: labels(block),
    }
}

fn children<'a>(
    block: &mut Block<'a>,
    names: &mut Names<'a>,
    parent: Parent<'_>,
) -> Vec<RouteSpec> {
    let (mut routes, mut shown, mut last) = (Vec::new(), Vec::new(), LastRoutes::default());
    let mut follows_bare_matchers = false;
    for field in block.section().list("routes") {
        if field.is_null() {
            field.mistake("empty entry in routes");
            continue;
        }
        let Some(section) = field.section() else { continue };
        let mut child = Block::new(section, block.rules);
        let spec = route(&mut child, names, parent);
        warn_of_lost_intervals(&child, &field, &spec, parent);
        if let Some(field) = child.field("receiver").filter(Field::is_null_word) {
            field.warn_with_hint("this route notifies the receiver of its parent", QUOTE_NULL);
        }
        if spec.matchers.is_empty() {
            let effect = "the route matches every alert that reaches it";
            child.warn_if_blank(&["match", "match_re", "matchers"], effect);
        }
        if follows_bare_matchers && spec.matchers.is_empty() && spec.receiver.is_some() {
            field.warn_with_hint(
                "this route has no matchers, and the previous route has only matchers",
                "remove the dash between them if they are one route, or give the previous route a \
                 receiver",
            );
        }
        follows_bare_matchers = !spec.matchers.is_empty() && field.entries().len() == 1;
        if let Some(earlier) = last.covering(&spec.matchers) {
            let message =
                format!("this route is unreachable: {earlier} matches all of its alerts first");
            let hint =
                "add `continue: true` to the earlier route if both receivers should be notified";
            field.warn_with_hint(message, hint);
        }
        if !spec.continues {
            last.add(&spec.matchers, &field);
        }
        routes.push(spec);
        shown.push(child.finish());
    }
    if !shown.is_empty() {
        block.show("routes", Value::List(shown));
    }
    routes
}

/// A route's key that is indented too far becomes a label, which no alert has.
fn advise_of_indented_keys(block: &Block<'_>, parent: Parent<'_>) {
    // Keys whose values are lists cause errors there.
    const KEYS: [&str; 4] = ["continue", "group_wait", "group_interval", "repeat_interval"];

    // Alerts can have the label `receiver`.
    let is_missing_receiver = |field: &Field<'_>| {
        let name = field.text().unwrap_or_default();
        !block.has("receiver") && parent.receivers.iter().any(|one| *one.name == name)
    };

    for form in ["match", "match_re"] {
        for (name, field) in block.given(form).map_or_default(|field| field.entries()) {
            if KEYS.contains(&name) || (name == "receiver" && is_missing_receiver(&field)) {
                block.rules.advise(
                    &field,
                    &format!("the route matches only alerts that have a label named {name:?}"),
                    &format!("if you meant the route's key, indent it like `{form}`"),
                );
            }
        }
    }
}

/// Unlike the receiver and the timers, time intervals are not inherited.
fn warn_of_lost_intervals(
    child: &Block<'_>,
    place: &Field<'_>,
    spec: &RouteSpec,
    parent: Parent<'_>,
) {
    // A route that takes alerts out of its parent's notifications needs no intervals.
    let discards = |receiver: &str| parent.blackholes.contains(receiver);
    if spec.routes.is_empty()
        && spec.receiver.as_deref().is_some_and(discards)
        && !discards(parent.receiver)
    {
        return;
    }

    for (key, outer, opposite) in [
        ("mute_time_intervals", parent.mute, &spec.active),
        ("active_time_intervals", parent.active, &spec.mute),
    ] {
        if !child.has(key) && outer.iter().any(|name| !opposite.contains(name)) {
            place.warn_with_hint(
                format!("the parent's {key} do not apply to this route"),
                format!("repeat them here, or write `{key}: []` if that is intended"),
            );
        }
    }
}

/// Routes after which the alerts that they match go no further, each under its rarest matcher.
#[derive(Default)]
struct LastRoutes(HashMap<String, Vec<(Matchers, String)>>);

impl LastRoutes {
    fn add(&mut self, matchers: &Matchers, field: &Field<'_>) {
        let count = |key: &String| self.0.get(key).map_or(0, Vec::len);
        let rarest = matchers.iter().map(Matcher::to_string).min_by_key(count).unwrap_or_default();
        self.0.entry(rarest).or_default().push((matchers.clone(), field.path()));
    }

    /// The path of a route that takes every alert with these matchers.
    fn covering(&self, matchers: &Matchers) -> Option<&str> {
        let keys = std::iter::once(String::new()).chain(matchers.iter().map(Matcher::to_string));
        let mut known = keys.filter_map(|key| self.0.get(&key)).flatten();
        let takes_all = |route: &&(Matchers, String)| {
            route.0.iter().all(|one| matchers.iter().any(|other| one == other))
        };
        known.find(takes_all).map(|(_, path)| path.as_str())
    }
}

fn interval(block: &mut Block<'_>, key: &'static str, never_zero: bool) -> Option<Duration> {
    let field = block.given(key)?;
    let duration = field.duration()?;
    if never_zero && duration.is_zero() {
        field.mistake(format!("{key} cannot be zero"));
    }
    block.show(key, format_duration(duration));
    Some(duration)
}

fn intervals<'a>(block: &mut Block<'a>, key: &'static str, names: &mut Names<'a>) -> Vec<String> {
    let mut found = Vec::new();
    for field in block.section().list(key) {
        let Some(name) = field.text() else { continue };
        found.push(name.clone());
        names.intervals.push((name, field));
    }
    block.show_texts(key, &found);
    found
}

fn group_by(block: &mut Block<'_>) -> Option<GroupBy> {
    let field = block.given("group_by")?;
    let mut names: Vec<String> = Vec::new();
    let mut all = false;
    for item in field.list() {
        let Some(name) = item.text() else { continue };
        if name == "..." && all {
            continue;
        }
        if name == "..." {
            all = true;
        } else if !block.rules.mode.names().allows(&name) {
            item.mistake(format!("{name:?} is not a valid label name"));
        }
        if names.contains(&name) {
            item.mistake(format!("duplicated label {name:?} in group_by"));
        }
        names.push(name);
    }
    if all && names.len() > 1 {
        field.mistake("cannot have the wildcard \"...\" and other labels at the same time");
    }
    block.show_texts("group_by", &names);
    Some(if all { GroupBy::All } else { GroupBy::Names(names) })
}

fn labels(block: &mut Block<'_>) -> Vec<(String, String)> {
    let labels = block.map("labels");
    if let Some(field) = block.given("labels") {
        block.rules.note_templates(&field);
        block.note_firing_only_except(&[]);
    }

    for (name, field) in block.field("labels").map_or_default(|field| field.entries()) {
        if !block.rules.mode.names().allows(name) {
            field.mistake(format!("{name:?} is not a valid label name"));
        }
    }
    labels
}

/// Reports names that do not exist, at their places.
pub(crate) fn check_names<'a>(
    used: &[(String, Field<'_>)],
    known: impl Iterator<Item = &'a str> + Clone,
    what: &str,
) {
    let set: HashSet<&str> = known.clone().collect();
    for (name, field) in used {
        if !set.contains(name.as_str()) {
            field.mistake_near(
                format!("undefined {what} {name:?} used in route"),
                name,
                known.clone(),
            );
        }
    }
}
