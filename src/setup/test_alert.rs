//! The setup's test alert. Its silence must reach every node first, so that nobody is notified.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::{Result, note, wait_until, warn};
use crate::amtool::client::Client;

const LABEL: &str = "tocsin_setup";
const REPLICATION_WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) async fn run(service: &Client, nodes: &[Client]) {
    let id = format!("{}-{}", Timestamp::now().as_second(), std::process::id());
    let test = Test { service, nodes, id };

    let silence = match test.add_silence().await {
        Ok(silence) => silence,
        Err(error) => {
            warn(&format!(
                "no test alert was sent, because the silence that mutes it could not be created: \
                 {error}"
            ));
            return;
        }
    };

    if let Err(error) = test.send().await {
        warn(&format!("the test alert could not be posted: {error}"));
        // The alert may be firing, so its silence stays.
        return;
    }

    if service.delete(&format!("/silence/{silence}")).await.is_err() {
        warn(&format!("the silence {silence} could not be expired; it ends in 10 minutes"));
    }
}

struct Test<'a> {
    service: &'a Client,
    nodes: &'a [Client],
    /// The value of [`LABEL`].
    id: String,
}

impl Test<'_> {
    async fn add_silence(&self) -> Result<String> {
        let now = Timestamp::now();
        let silence = json!({
            "matchers": [{"name": LABEL, "value": self.id, "isRegex": false}],
            "startsAt": format!("{now:.3}"),
            "endsAt": format!("{:.3}", now + SignedDuration::from_mins(10)),
            "createdBy": "tocsin-setup",
            "comment": "tocsin-setup checks whether alerts arrive",
        });

        let response = self.service.post("/silences", &silence).await?;
        let response: Value = serde_json::from_slice(&response).unwrap_or_default();
        Ok(response["silenceID"].as_str().unwrap_or_default().to_owned())
    }

    async fn send(&self) -> Result<()> {
        if !self.is_everywhere("silence").await {
            warn(
                "no test alert was sent, because its silence did not reach every node and someone \
                 could have been notified",
            );
            return Ok(());
        }

        let mut alert = json!({"labels": {"alertname": "TocsinSetup", LABEL: self.id}});
        self.service.post("/alerts", &[&alert]).await?;
        self.is_everywhere("alert").await;

        let now = Timestamp::now();
        alert["startsAt"] = format!("{:.0}", now - SignedDuration::from_mins(1)).into();
        alert["endsAt"] = format!("{now:.3}").into();
        self.service.post("/alerts", &[&alert]).await?;
        Ok(())
    }

    async fn is_everywhere(&self, noun: &str) -> bool {
        let path = format!("/{noun}s");
        let filter = format!("{LABEL}=\"{}\"", self.id);
        let total = self.nodes.len() + 1;
        let mut count = 0;

        for host in [self.service].into_iter().chain(self.nodes) {
            let is_listed = async || {
                let list = host.read::<Vec<Value>>(&path, &[("filter", &filter)]).await;
                list.is_ok_and(|list| !list.is_empty())
            };

            if wait_until(REPLICATION_WAIT_MAX, is_listed).await {
                count += 1;
            } else {
                warn(&format!(
                    "the test {noun} did not reach {}; run `tocsin doctor` to find the cause",
                    host.address()
                ));
            }
        }

        note(&format!("the test {noun} is visible on {count} of {total} hosts"));
        count == total
    }
}
