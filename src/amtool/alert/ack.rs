//! `amtool alert ack`: acknowledges or takes over alerts. One request makes it one action for
//! Tocsin's chats. What that leaves undone goes through the API of silences, which every server
//! has.

use std::collections::{BTreeSet, HashMap};

use futures_util::{StreamExt as _, stream};
use serde_json::json;
use tocsin_core::label::Labels;
use tocsin_core::ownership::{AckEffect, AckRequest};
use tocsin_core::silence::{ACKNOWLEDGEMENT, acknowledgement_comment};
use tocsin_core::time;
use tocsin_node::shapes::{Alert, Moment, Pairs, Silence, SilencePost, Stored, Terms, WireMatcher};

use super::acknowledged::{Acknowledged, By, REQUESTS_MAX, Row, report};
use super::query::States;
use crate::amtool::author::author;
use crate::amtool::cli::AlertAckFlags;
use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::{matchers, shown, with_alert_name};
use crate::amtool::silence::end_after;

/// Runs it; an alert that fails does not keep the others.
pub(in crate::amtool) async fn run(
    flags: &AlertAckFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let words = with_alert_name(flags.matchers.clone(), context);
    let matchers = matchers(&words, context)?;
    if matchers.is_empty() && flags.owner.is_none() {
        return Err("no matchers specified".into());
    }

    let now = Moment::from(context.now());
    let request = AckRequest {
        by: author(flags.author.as_deref(), &client),
        reason: flags.comment.clone(),
        ends_at: end_after(&now, &flags.duration)?.at(),
        take_over: flags.take_over,
        ..AckRequest::default()
    };

    let acknowledged = Acknowledged::find(&client, &matchers, flags.owner.as_deref()).await?;
    let targets = match &flags.owner {
        None => firing(&client, &words, acknowledged).await?,
        Some(owner) if acknowledged.is_empty() => {
            return Err(format!("no matching alert is acknowledged by {owner}").into());
        }
        Some(_) => acknowledged.into_iter().map(|one| (one.labels, Some(one.silence))).collect(),
    };

    let owners =
        targets.iter().filter_map(|(_, current)| Some(&*current.as_ref()?.terms.created_by));
    let others = BTreeSet::from_iter(owners.filter(|owner| *owner != request.by));
    let names = Vec::from_iter(others.iter().copied()).join(", ");
    if !others.is_empty() && request.take_over && flags.owner.is_none() {
        context.console.tell(&format!("taking over from {names}"));
    }
    if !others.is_empty() && !request.take_over {
        context.console.note(&format!(
            "alerts acknowledged by {names} are left unchanged; use --take-over to take them over"
        ));
    }

    let mut done = HashMap::new();
    if targets.len() > 1 {
        post_together(&client, &targets, &request, &now).await;
        let after = Acknowledged::find(&client, &matchers, None).await?;
        done.extend(after.into_iter().map(|one| (one.labels, one.silence)));
    }

    let writes = targets.into_iter().map(|(labels, current)| {
        let stored = done.remove(&labels);
        acknowledge(labels, current, stored, &request, &now, &client)
    });
    let rows = stream::iter(writes).buffered(REQUESTS_MAX).collect().await;
    report(rows, "acknowledge", context)
}

/// The firing alerts that match, the oldest first, each with its acknowledgement.
async fn firing(
    client: &Client,
    matchers: &[String],
    acknowledged: Vec<Acknowledged>,
) -> Result<Vec<(Pairs, Option<Silence>)>, Failure> {
    let mut alerts: Vec<Alert> = client.read("/alerts", &States::ALL.query(matchers)).await?;
    if alerts.is_empty() {
        return Err("no firing alert matches".into());
    }
    alerts.sort_by_key(|alert| alert.starts_at.at());

    // Nodes may have accepted several acknowledgements of one alert at the same time.
    let mut silences = HashMap::<_, Vec<_>>::new();
    for one in acknowledged {
        silences.entry(one.labels).or_default().push(Some(one.silence));
    }

    let with_silences = |alert: Alert| {
        let current = silences.remove(&alert.labels).unwrap_or_else(|| vec![None]);
        current.into_iter().map(move |silence| (alert.labels.clone(), silence))
    };
    Ok(alerts.into_iter().flat_map(with_silences).collect())
}

/// A failure is not reported: the requests for single alerts then tell which alerts fail, and why.
async fn post_together(
    client: &Client,
    targets: &[(Pairs, Option<Silence>)],
    request: &AckRequest,
    now: &Moment,
) {
    let fingerprint =
        |(labels, _): &(Pairs, _)| Labels::from_iter(labels).fingerprint().to_string();
    let length = time::since(request.ends_at, now.at());

    let body = json!({
        "fingerprints": Vec::from_iter(targets.iter().map(fingerprint)),
        "createdBy": request.by,
        "comment": request.reason,
        "duration": format!("{}ms", length.as_millis()),
        "takeOver": request.take_over,
    });
    let _ = client.post("/acknowledgements", &body).await;
}

/// A current acknowledgement is edited in place, so the alert is muted without a gap. `stored` is
/// the alert's acknowledgement after [`post_together`].
async fn acknowledge(
    labels: Pairs,
    current: Option<Silence>,
    stored: Option<Silence>,
    request: &AckRequest,
    now: &Moment,
    client: &Client,
) -> Result<Row, Failure> {
    let owner = current.as_ref().map(|one| (&*one.terms.created_by, one.terms.ends_at.at()));
    let effect = request.effect(owner);
    let result = effect.as_str();

    let is_changed =
        |one: &Silence| owner != Some((&*one.terms.created_by, one.terms.ends_at.at()));
    if let Some(Silence { id, terms, .. }) = stored.filter(is_changed)
        && current.as_ref().is_none_or(|current| current.id == id)
    {
        return Ok(Row { labels, result, by: Some(By::new(id, terms)) });
    }

    let new = new_terms(&labels, request, now);
    let (id, terms) = match current {
        None => (String::new(), new),
        Some(Silence { id, terms, .. }) if effect == AckEffect::Unchanged => {
            return Ok(Row { labels, result, by: Some(By::new(id, terms)) });
        }
        Some(Silence { id, terms, .. }) => {
            let comment = if request.reason.is_empty() { terms.comment } else { new.comment };
            (id, Terms { comment, created_by: new.created_by, ends_at: new.ends_at, ..terms })
        }
    };

    let posted = client.post("/silences", &SilencePost { id: &id, terms: &terms }).await;
    let stored = posted.and_then(|answer| client.parse::<Stored>("/silences", &answer));
    let id = stored.map_err(|failure| failure.of(&shown(&labels)))?.silence_id;

    // The server's rules may have shortened the silence. It is stored even if this read fails.
    let read = client.read::<Silence>(&format!("/silence/{id}"), &[]).await;
    let terms = read.map_or(terms, |silence| silence.terms);
    Ok(Row { labels, result, by: Some(By::new(id, terms)) })
}

fn new_terms(labels: &Pairs, request: &AckRequest, now: &Moment) -> Terms {
    let equal = |(name, value): (&String, &String)| WireMatcher {
        is_equal: true,
        is_regex: false,
        name: name.clone(),
        value: value.clone(),
    };

    Terms {
        annotations: Pairs::from([(ACKNOWLEDGEMENT.to_owned(), "true".to_owned())]),
        comment: acknowledgement_comment(&request.reason),
        created_by: request.by.clone(),
        ends_at: request.ends_at.into(),
        matchers: labels.iter().map(equal).collect(),
        starts_at: now.clone(),
    }
}
