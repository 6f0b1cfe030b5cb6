//! `amtool config routes diff`: which known alerts another configuration would route differently.
//!
//! The comparison runs in amtool, with the node's routing code. Both sides are read from the masked
//! text that a server shows.

mod alerts;
mod changes;
mod inhibitions;
mod report;
mod settings;
mod side;
mod text;

use std::path::Path;
use std::process::ExitCode;

use serde::{Deserialize, Serialize};
use tocsin_node::config::{self, Config};
use tocsin_node::options::TeamFlags;

use crate::amtool::cli::{Output, RoutesDiffFlags};
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use alerts::KnownAlerts;
use report::Report;
use side::Side;

/// Runs `config routes diff`. `before_file` stands in for the running configuration.
pub(in crate::amtool) async fn run(
    before_file: Option<&Path>,
    flags: &RoutesDiffFlags,
    context: &Context<'_>,
) -> Result<ExitCode, Failure> {
    if before_file.is_none() && !flags.before_teams.is_empty() {
        return Err("--before.teams needs --config.file, the file before the change".into());
    }

    let changed = load(&flags.changed, &context.teams(), context)?;
    check_templates(&changed)?;

    let mut limits = Vec::new();
    let (mut before, ungrouped) = match before_file {
        Some(file) => earlier_file(file, flags, &mut limits, context)?,
        None => running(&mut limits, context).await?,
    };
    let mut after = Side::read(&changed.original, context.features)?;
    after.set_places(&flags.changed, &changed.route_places);

    match ungrouped {
        Some(routes) => {
            before.set_ungrouped(&routes);
            after.set_ungrouped(&changed.ungrouped_routes());
        }
        None => limits.push("The server does not show `group_by: []`, so it was ignored.".into()),
    }
    if before.has_team_receivers() && !after.has_team_receivers() {
        limits.push("No team file was read; specify the team files with --config.teams.".into());
    }
    if context.features.expand_env {
        limits.push("Receiver settings that contain a variable were not compared.".into());
    }

    let known = match &flags.alerts {
        Some(file) => KnownAlerts::read(file, context.now())?,
        None => KnownAlerts::fetch(context).await?,
    };
    let report = Report::new(&before, &after, &known, limits);

    match context.output() {
        Output::Json => print_json(&report, context)?,
        _ => context.console.print(&text::render(&report))?,
    }

    match (report.different, known.alerts.is_empty()) {
        (false, _) => Ok(ExitCode::SUCCESS),
        (true, false) => Ok(ExitCode::FAILURE),
        (true, true) => Err(
            "the configuration has changed, but there are no alerts to test it with; specify a \
             file of alerts with --alerts, or use `config routes test`"
                .into(),
        ),
    }
}

/// Runs `config routes export-alerts`.
pub(in crate::amtool) async fn export_alerts(context: &Context<'_>) -> Result<(), Failure> {
    print_json(&KnownAlerts::fetch(context).await?, context)
}

fn print_json(value: &impl Serialize, context: &Context<'_>) -> Result<(), Failure> {
    let text = serde_json::to_string(value).map_err(Failure::why)?;
    context.console.print_document(&(text + "\n"))
}

fn load(file: &Path, teams: &TeamFlags, context: &Context<'_>) -> Result<Config, Failure> {
    config::load_teams_with_original(file, teams, context.features).map_err(Failure::why)
}

/// Refuses the templates that `check-config` refuses.
fn check_templates(config: &Config) -> Result<(), Failure> {
    let templates = config.load_templates().map_err(Failure::why)?;
    let foreign = config.foreign_templates(&templates);
    let errors = Vec::from_iter(foreign.iter().map(|(_, mistake)| mistake.to_string()));

    if errors.is_empty() { Ok(()) } else { Err(errors.join("\n").into()) }
}

/// The earlier configuration, and its [`Config::ungrouped_routes`] if they are known.
type Before = (Side, Option<Vec<u32>>);

fn earlier_file(
    file: &Path,
    flags: &RoutesDiffFlags,
    limits: &mut Vec<String>,
    context: &Context<'_>,
) -> Result<Before, Failure> {
    let mut teams = context.teams();
    if !flags.before_teams.is_empty() {
        teams.patterns.clone_from(&flags.before_teams);
    } else if !teams.patterns.is_empty() {
        limits.push(
            "The old and new configurations use the same team files; specify the old files with \
             --before.teams."
                .into(),
        );
    }

    let config = load(file, &teams, context)
        .map_err(|failure| failure.of("before the change (--config.file, --before.teams)"))?;
    Ok((Side::read(&config.original, context.features)?, Some(config.ungrouped_routes())))
}

async fn running(limits: &mut Vec<String>, context: &Context<'_>) -> Result<Before, Failure> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Cluster {
        ungrouped_routes: Option<Vec<u32>>,
        members: Vec<Member>,
    }

    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Member {
        config_leads: Option<bool>,
    }

    let client = context.connect().await?;
    let mut side = Side::read(&client.status().await?.config.original, context.features)?;
    let Some(cluster) = client.find::<Cluster>("/status/ha", &[]).await? else {
        side.complete_settings()?;
        return Ok((side, None));
    };

    if cluster.members.iter().any(|member| member.config_leads == Some(false)) {
        limits.push("The nodes' configurations differ, and only one was compared.".into());
    }
    Ok((side, cluster.ungrouped_routes))
}
