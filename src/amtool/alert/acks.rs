//! `amtool alert acks`: lists acknowledged alerts with their owners.

use std::collections::HashSet;

use tocsin_node::shapes::Alert;

use super::acknowledged::{Acknowledged, By, Row, report};
use super::query::States;
use crate::amtool::cli::AlertOwnerFlags;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::{matchers, with_alert_name};

/// Prints the list.
pub(in crate::amtool) async fn run(
    flags: &AlertOwnerFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let words = with_alert_name(flags.matchers.clone(), context);
    let matchers = matchers(&words, context)?;
    let found = Acknowledged::find(&client, &matchers, flags.owner.as_deref()).await?;

    let firing: Vec<Alert> = client.read("/alerts", &States::ALL.query(&words)).await?;
    let firing: HashSet<_> = firing.into_iter().map(|alert| alert.labels).collect();

    let row = |Acknowledged { labels, silence }| {
        let result = if firing.contains(&labels) { "firing" } else { "resolved" };
        Ok(Row { labels, result, by: Some(By::new(silence.id, silence.terms)) })
    };
    report(found.into_iter().map(row).collect(), "list", context)
}
