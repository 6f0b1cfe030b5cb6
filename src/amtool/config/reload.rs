//! `amtool config reload`: all nodes check their files, and load them if all are good.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::amtool::cli::Output;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;

const PATH: &str = "/reload";

#[derive(Deserialize)]
struct Reload {
    checked: bool,
    reloaded: bool,
    nodes: Vec<Node>,
    unreached: usize,
    secrets: String,
    #[serde(default, rename = "failedTeams")]
    failed_teams: Vec<String>,
    #[serde(default)]
    teams: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Node {
    name: String,
    display_name: Option<String>,
    result: String,
    config_hash: Option<String>,
    #[serde(default)]
    mistakes: Vec<String>,
    #[serde(default)]
    warnings: Vec<String>,
}

/// Runs it.
pub(in crate::amtool) async fn run(context: &Context<'_>) -> Result<(), Failure> {
    let client = context.client().await?;
    let body = client.own(http::Method::POST, PATH, &[]).await?;
    let Reload { checked, reloaded, nodes, unreached, secrets, failed_teams, teams } =
        client.parse(PATH, &body)?;
    context.console.print(&match context.output() {
        Output::Json => String::from_utf8_lossy(&body).into_owned(),
        Output::Simple | Output::Extended => nodes.iter().map(lines).collect(),
    })?;
    if !teams.is_empty() && context.output() != Output::Json {
        context.console.print(&format!("teams in use: {}\n", teams.join(", ")))?;
    }
    if 1 < nodes.iter().filter_map(|node| node.config_hash.as_ref()).collect::<BTreeSet<_>>().len()
    {
        context.console.tell(
            "Warning: the nodes have different configurations. Copy the files to all of them.",
        );
    }
    if secrets == "different" {
        context.console.tell(
            "Warning: the secrets in the nodes' configurations differ (passwords, tokens, \
             webhook URLs or the names of their files). Copy the files to all nodes.",
        );
    }
    if unreached != 0 {
        context.console.tell(&format!(
            "Warning: {unreached} of the configured peers have never been reachable and were not \
             reloaded."
        ));
    }
    match (checked, reloaded) {
        (_, true) if failed_teams.is_empty() => Ok(()),
        (_, true) => Err(Failure::Why(format!(
            "the configuration was reloaded, but the files of these teams failed to load: {}",
            failed_teams.join(", ")
        ))),
        (true, false) => Err(
            "all nodes passed the configuration check, but some did not reload; see the results \
             above"
                .into(),
        ),
        (false, false) => Err(
            "no node was reloaded, because at least one node did not pass the configuration check"
                .into(),
        ),
    }
}

fn lines(node: &Node) -> String {
    let result = match &*node.result {
        "good" => "its files are valid",
        "silent" => "no response in time",
        "down" => {
            "down; the node will load its files when it starts; if it is running but \
             unreachable, reload it separately"
        }
        other => other,
    };
    let hash = node.config_hash.as_ref().map(|hash| format!(", configuration {hash}"));
    let mistakes: String = node.mistakes.iter().map(|mistake| format!("  {mistake}\n")).collect();
    let warnings: String = node.warnings.iter().map(|one| format!("  warning: {one}\n")).collect();
    let name = node.display_name.as_ref().unwrap_or(&node.name);
    format!("{name}: {result}{}\n{mistakes}{warnings}", hash.unwrap_or_default())
}
