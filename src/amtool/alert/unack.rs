//! `amtool alert unack`: withdraws what `alert ack` or a button of the pages has said.

use std::collections::HashSet;

use futures_util::{StreamExt as _, stream};
use tocsin_node::shapes::{Alert, Moment, Terms};

use super::acknowledged::{Acknowledged, By, REQUESTS_MAX, Row, report};
use super::query::States;
use crate::amtool::cli::AlertOwnerFlags;
use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::{matchers, shown, with_alert_name};
use crate::amtool::silence::segment;

/// Runs it; an alert that fails does not keep the others.
pub(in crate::amtool) async fn run(
    flags: &AlertOwnerFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let words = with_alert_name(flags.matchers.clone(), context);
    let matchers = matchers(&words, context)?;
    if matchers.is_empty() && flags.owner.is_none() {
        return Err("no matchers specified".into());
    }

    // An alert that is over stays acknowledged for a while, and the API no longer shows it.
    let acknowledged = Acknowledged::find(&client, &matchers, flags.owner.as_deref()).await?;
    if acknowledged.is_empty() {
        return Err("no matching alert is acknowledged".into());
    }
    let mut others: Vec<Alert> = client.read("/alerts", &States::ALL.query(&words)).await?;
    let known: HashSet<_> = acknowledged.iter().map(|one| &one.labels).collect();
    others.retain(|alert| flags.owner.is_none() && !known.contains(&alert.labels));

    // One request makes it one action for Tocsin's chats. If it fails, single requests tell why.
    let mut query = Vec::from_iter(words.iter().map(|word| ("filter", word.as_str())));
    query.extend(flags.owner.as_deref().map(|owner| ("owner", owner)));
    let is_done = acknowledged.len() > 1
        && client.own(http::Method::DELETE, "/acknowledgements", &query).await.is_ok();

    let now = Moment::from(context.now());
    let withdrawals = acknowledged.into_iter().map(|one| withdraw(one, is_done, &now, &client));
    let mut rows: Vec<_> = stream::iter(withdrawals).buffered(REQUESTS_MAX).collect().await;
    let other =
        |alert: Alert| Ok(Row { labels: alert.labels, result: "not acknowledged", by: None });
    rows.extend(others.into_iter().map(other));
    report(rows, "unacknowledge", context)
}

async fn withdraw(
    acknowledged: Acknowledged,
    is_done: bool,
    now: &Moment,
    client: &Client,
) -> Result<Row, Failure> {
    let Acknowledged { labels, silence } = acknowledged;
    let delete = async |id| client.delete(&format!("/silence/{}", segment(id)?)).await;
    let result = if is_done { Ok(()) } else { delete(&silence.id).await };

    match result {
        Ok(()) => {
            let terms = Terms { ends_at: now.clone(), ..silence.terms };
            let by = Some(By::new(silence.id, terms));
            Ok(Row { labels, result: "withdrawn", by })
        }
        Err(failure) => Err(failure.of(&shown(&labels))),
    }
}
