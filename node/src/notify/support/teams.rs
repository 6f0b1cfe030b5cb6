//! What both kinds of card for Microsoft Teams share: their size, and the answers of connectors and workflows.

use std::time::Duration;

use http::Method;
use serde::Serialize;
use tocsin_core::nflog::Reason;
use url::Url;

use super::call::{Call, hash};
use super::json;
use crate::client::{Answer, Client, Request};
use crate::config_reader::http::Source;
use crate::message::cut::{TextLimit, json_bytes};
use crate::notify::{FailureReason, SendError, Sent};

/// For all texts of a card, which may have about 28 KB. Parts of Teams count UTF-16, and a workflow answers 202 before it looks,
/// so each character counts in its longer form.
pub(crate) const TEXTS_MAX: TextLimit =
    TextLimit { max: 26_000, width: |c| json_bytes(c).max(2 * c.len_utf16()) };
pub(crate) const TITLE_MAX: TextLimit = TextLimit { max: 2000, ..TEXTS_MAX };

/// A full workflow is asked again this soon, because a new alert may take a reserved card.
const CARD_WAIT: Duration = Duration::from_secs(4);

pub(crate) fn is_connector(url: &Url) -> bool {
    url.host_str()
        .is_some_and(|host| host.ends_with(".office.com") || host.ends_with(".office365.com"))
}

/// Posts a card.
/// # Errors
/// Also when a connector reports one with status 200.
pub(crate) async fn post(
    call: Call<'_>,
    client: &Client,
    url: &Source,
    card: impl Serialize,
) -> Result<Sent, SendError> {
    let url = call.read_url("webhook_url", url).await?;
    call.check_wait(client, &url)?;
    let is_connector = is_connector(&url);
    let request = Request::json(Method::POST, url.clone(), json::body(&card)?);
    let answer = if url.path().contains("/workflows/") && !call.only_builds() {
        Box::pin(send_to_workflow(call, client, &url, request)).await?
    } else {
        call.send(client, request).await?
    };

    answer.check()?;
    let text = answer.text();
    let inner = text
        .split_once("Teams endpoint returned HTTP error ")
        .and_then(|(_, rest)| rest.get(..3)?.parse().ok());
    if let Some(status) = inner {
        return Err(Answer { status, ..answer }.failure(&text));
    }
    // A connector's success is `1`; a relay may say anything.
    if text.starts_with("Webhook message delivery failed")
        || (is_connector && !matches!(text.as_str(), "" | "1"))
    {
        let what = format!("error response from Teams: {text}");
        return Err(SendError::refused(what, FailureReason::ClientError));
    }
    Ok(Sent::default())
}

/// Sends a card if the workflow would post it.
async fn send_to_workflow(
    call: Call<'_>,
    client: &Client,
    url: &Url,
    request: Request,
) -> Result<Answer, SendError> {
    let cards = &call.parts.card_counts;
    let workflow = hash(url.as_str());
    let is_news =
        [Reason::First, Reason::NewAlerts].map(Reason::as_str).contains(&call.batch.reason)
            && call.data.is_live();

    let exchange = call.commit(request.body_len())?;
    if !cards.take(&workflow, is_news, exchange.now).await {
        return Err(SendError::Waiting(CARD_WAIT));
    }

    let result = exchange.send(client, request).await;
    if !result.as_ref().map_or_else(SendError::is_uncertain, Answer::success) {
        cards.give_back(&workflow, exchange.now).await;
    }
    result
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::*;

    #[test]
    fn connectors_are_warned_of() {
        for (config, expected) in [
            ("msteams_configs: [{webhook_url_file: url}]", true),
            ("msteamsv2_configs: [{webhook_url: 'https://x.webhook.office.com/SECRET'}]", true),
            ("msteamsv2_configs: [{webhook_url: 'https://x.logic.azure.com/SECRET'}]", false),
        ] {
            let text = warnings(config);
            assert_eq!(
                (text.contains("retired"), text.contains("SECRET")),
                (expected, false),
                "{text}"
            );
        }
    }
}
