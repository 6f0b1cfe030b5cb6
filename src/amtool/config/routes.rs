//! `amtool config routes`: the tree of routes, and which of them an alert takes.

use std::path::Path;

use tocsin_core::label::Labels;
use tocsin_core::route::{Route, RouteIndex, Routes};
use tocsin_core::time::span;
use tocsin_node::config::{self, Config};

use super::{cases, verdict};
use crate::amtool::cli::Output;
use crate::amtool::cli::RoutesTestFlags;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::pairs;

/// Runs `config routes show`.
pub(in crate::amtool) async fn show(
    file: Option<&Path>,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let routes = load(file, context).await?.routes;
    let mut text = "Routing tree:\n.\n".to_owned();
    draw(&whole(&routes, routes.root()), &mut String::new(), &mut text);
    text.push('\n');
    context.console.print(&text)
}

/// Runs `config routes test`.
pub(in crate::amtool) async fn test(
    file: Option<&Path>,
    flags: &RoutesTestFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    if context.output() == Output::Json {
        context.console.tell("warning: --output=json is ignored: this command prints only text");
    }

    if let Some(tests) = &flags.test_file {
        if flags.tree || !flags.labels.is_empty() || !flags.verify_receivers.is_empty() {
            return Err(
                "--test-file cannot be combined with labels, --tree or --verify.receivers; put \
                 the alerts and expected receivers in the file"
                    .into(),
            );
        }
        return test_file(tests, &load(file, context).await?, context);
    }
    let routes = load(file, context).await?.routes;
    let labels = pairs(&flags.labels, "labels", context).map_err(|failure| {
        if let Failure::Why(why) = failure {
            // Upstream ends this error with an empty line, and its tests compare the bytes.
            context.console.tell(&format!("amtool: error: Failed to parse labels: {why}"));
            context.console.tell("");
        }
        Failure::Told
    })?;
    let labels: Labels = labels.into_iter().collect();
    let mut text = String::new();
    if flags.tree {
        text.push_str("Matching routes:\n.\n");
        draw(&taken(&routes, routes.root(), &labels), &mut String::new(), &mut text);
        text.push_str("\n\n");
    }
    let matching = routes.matching(&labels).into_iter();
    let matching: Vec<_> = matching.filter_map(|index| routes.get(index)).collect();
    let receivers: Vec<&str> = matching.iter().map(|route| &*route.receiver).collect();
    let receivers = receivers.join(",");
    text.push_str(&format!("{receivers}\n"));
    if context.console.is_terminal() {
        for Route { receiver, group_wait, .. } in matching.iter().skip(1).map(|route| &***route) {
            let wait = span(*group_wait);
            text.push_str(&format!(
                "notifies {receiver} after {wait} unless somebody acknowledges it\n"
            ));
        }
    }
    let right = flags.verify_receivers.is_empty() || flags.verify_receivers == receivers;
    if !right {
        text.push_str("WARNING: Expected receivers did not match resolved receivers.\n");
    }
    context.console.print(&text)?;
    if right { Ok(()) } else { Err(Failure::Told) }
}

fn test_file(path: &Path, config: &Config, context: &Context<'_>) -> Result<(), Failure> {
    let cases = cases::load(path).map_err(Failure::why)?;
    let (mut text, mut failed) = (String::new(), 0);
    for case in &cases {
        let differences = verdict::differences(case, config);
        failed += usize::from(!differences.is_empty());
        text +=
            &format!("{} {}\n", if differences.is_empty() { "PASS" } else { "FAIL" }, case.name);
        for verdict::Difference { line, about, expected, found } in differences {
            let file = path.display();
            text += &format!(
                "  {file}:{line}: {about}\n    expected: {expected}\n    found:    {found}\n"
            );
        }
    }
    context.console.print(&format!("{text}{} passed, {failed} failed\n", cases.len() - failed))?;
    if failed == 0 { Ok(()) } else { Err(Failure::Told) }
}

/// The configuration of a file, else of the server.
/// # Errors
/// When the file is no configuration, or the server does not answer.
pub(in crate::amtool) async fn load(
    file: Option<&Path>,
    context: &Context<'_>,
) -> Result<Config, Failure> {
    let Some(file) = file else {
        let text = context.status().await?.config.original;
        return config::load_shown(&text, context.features).map_err(|mistakes| {
            Failure::Why(format!("the server's configuration: {}", mistakes.summary()))
        });
    };
    if context.names_server() {
        let warning = "Warning: --config.file flag overrides the --alertmanager.url.";
        context.console.tell(warning);
    }
    load_file(file, context)
}

/// The configuration in a local file.
/// # Errors
/// When the file is invalid.
pub(in crate::amtool) fn load_file(file: &Path, context: &Context<'_>) -> Result<Config, Failure> {
    config::load_teams(file, &context.teams(), context.features)
        .map_err(|mistakes| Failure::Why(mistakes.summary()))
}

/// A route as it is drawn.
struct Branch {
    text: String,
    branches: Vec<Branch>,
}

fn whole(routes: &Routes, index: RouteIndex) -> Branch {
    let Some(route) = routes.get(index) else {
        return Branch { text: String::new(), branches: Vec::new() };
    };
    let branches = route.children.iter().map(|child| whole(routes, *child)).collect();
    let goes_on = if route.continues { "  continue: true" } else { "" };
    let text = format!("{}{goes_on}  receiver: {}", name(route), route.receiver);
    Branch { text, branches }
}

/// The routes that match, each with its receiver where the alert ends.
fn taken(routes: &Routes, index: RouteIndex, labels: &Labels) -> Branch {
    let Some(route) = routes.get(index) else {
        return Branch { text: String::new(), branches: Vec::new() };
    };
    let mut branches = Vec::new();
    for child in &route.children {
        let Some(found) = routes.get(*child).filter(|child| child.matchers.matches(labels)) else {
            continue;
        };
        branches.push(taken(routes, *child, labels));
        if !found.continues {
            break;
        }
    }
    let mut text = name(route);
    if branches.is_empty() {
        text.push_str(&format!("  receiver: {}", route.receiver));
    }
    Branch { text, branches }
}

fn name(route: &Route) -> String {
    if route.matchers.is_empty() { "default-route".to_owned() } else { route.matchers.to_string() }
}

fn draw(root: &Branch, indent: &mut String, text: &mut String) {
    draw_all(std::slice::from_ref(root), indent, text);
}

fn draw_all(branches: &[Branch], indent: &mut String, text: &mut String) {
    for (at, branch) in branches.iter().enumerate() {
        let last = at + 1 == branches.len();
        let mark = if last { "└── " } else { "├── " };
        text.push_str(&format!("{indent}{mark}{}\n", branch.text));
        let before = indent.len();
        // The two blanks after the line are such that do not break, as upstream prints them.
        indent.push_str(if last { "    " } else { "│\u{a0}\u{a0} " });
        draw_all(&branch.branches, indent, text);
        indent.truncate(before);
    }
}
