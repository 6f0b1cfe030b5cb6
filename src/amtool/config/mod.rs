//! `amtool config`: what a server has been told to do.

mod cases;
pub(super) mod diff;
pub(super) mod reload;
pub(super) mod routes;
pub(super) mod show;
mod verdict;

use std::path::Path;

use tocsin_node::config;

use super::context::Context;
use super::failure::Failure;

/// Runs `config expand`.
pub(super) fn expand(file: &Path, context: &Context<'_>) -> Result<(), Failure> {
    let teams = context.teams();
    let text = match teams.patterns.is_empty() {
        true => config::expand(file),
        false => config::expand_teams(file, &teams, context.features),
    };
    context.console.print_document(&text.map_err(Failure::why)?)
}
