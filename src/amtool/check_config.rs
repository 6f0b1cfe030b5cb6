//! `amtool check-config` and `amtool config check`: every file, every mistake in it, with its place.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use tocsin_node::config::{self, Config};
use tocsin_node::config_reader::Warning;

use super::cli::CheckConfigFlags;
use super::context::Context;
use super::failure::Failure;

/// Runs it.
pub(super) fn run(flags: &CheckConfigFlags, context: &Context<'_>) -> Result<(), Failure> {
    let mut files = flags.files.clone();
    if files.is_empty() {
        if std::io::stdin().is_terminal() {
            return Err("Failed to read from standard input: it is a terminal; name a file".into());
        }
        files.push(PathBuf::from("/dev/stdin"));
    }
    let mut failed = 0;
    for file in &files {
        failed += usize::from(!check(file, flags.strict, context)?);
    }
    if failed > 0 {
        return Err(Failure::Why(format!("failed to validate {failed} file(s)")));
    }
    Ok(())
}

/// Says what is in a file, and tells whether it is good.
fn check(file: &Path, is_strict: bool, context: &Context<'_>) -> Result<bool, Failure> {
    let mut text = format!("Checking '{}'", file.display());
    let config = match config::load_teams(file, &context.teams(), context.features) {
        Err(mistakes) => {
            context.console.print(&format!("{text}  FAILED: {mistakes}\n\n"))?;
            return Ok(false);
        }
        Ok(config) => config,
    };
    text.push_str(&found(&config));
    let templates = config.load_templates();
    let foreign = templates.as_ref().map_or_default(|all| config.foreign_templates(all));
    match &templates {
        Ok(_) if !foreign.is_empty() => {
            text.extend(foreign.iter().map(|(_, mistake)| format!("  FAILED: {mistake}\n")));
        }
        Ok(_) if config.templates.is_empty() => {}
        Ok(_) => text.push_str("  SUCCESS\n"),
        Err(error) => text.push_str(&format!("  FAILED: {error}\n")),
    }
    text.push('\n');
    context.console.print(&text)?;
    let tried = templates.iter().flat_map(|all| [config.try_out(all), config.rehearse(all)]);
    let warnings: Vec<_> = config.warnings.iter().cloned().chain(tried.flatten()).collect();
    for warning in &warnings {
        match warning {
            // People search for its fields.
            Warning::Matchers { .. } => warning.log(),
            Warning::At(_) => context.console.tell(&format!("warning: {warning}")),
        }
    }

    for advice in templates.iter().flat_map(|all| config.advice(all, None)) {
        context.console.tell(&format!("hint: {advice}"));
    }

    if is_strict && !warnings.is_empty() {
        let count = warnings.len();
        context
            .console
            .tell(&format!("{}: FAILED: {count} warning(s) with --strict", file.display()));
        return Ok(false);
    }
    Ok(templates.is_ok() && foreign.is_empty())
}

fn found(config: &Config) -> String {
    format!(
        "  SUCCESS\nFound:\n - global config\n - route\n - {} inhibit rules\n - {} receivers\n - {} templates\n",
        config.inhibit.len(),
        config.receivers.len(),
        config.templates.len()
    )
}
