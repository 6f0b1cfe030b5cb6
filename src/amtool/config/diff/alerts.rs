//! The alerts by which two configurations are compared: from a server, or from an exported file.

use std::collections::HashMap;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize, Serializer};
use tocsin_core::label::Labels;
use tocsin_core::time;
use tocsin_service::yaml;

use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::{Failure, reason};

const FILE_MAX_BYTES: u64 = 1 << 30;
const DAY: Duration = Duration::from_hours(24);

/// The format of `config routes export-alerts`.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct KnownAlerts {
    exported_at: Option<Timestamp>,
    /// Sentences that say which alerts may be missing.
    #[serde(default)]
    pub(super) limits: Vec<String>,
    /// Each label set once, sorted.
    pub(super) alerts: Vec<KnownAlert>,
}

#[derive(Deserialize, Serialize)]
pub(super) struct KnownAlert {
    #[serde(serialize_with = "write_labels")]
    pub(super) labels: Labels,
    /// How often the alert began to fire in the last week; 0 if that is unknown.
    #[serde(default)]
    pub(super) fired: u32,
    #[serde(default, skip_serializing)]
    events: Vec<Event>,
}

#[derive(Deserialize)]
struct Event {
    at: Timestamp,
}

impl KnownAlerts {
    /// The server's firing alerts, muted or not, and the alerts of its history.
    pub(super) async fn fetch(context: &Context<'_>) -> Result<Self, Failure> {
        let client = context.connect().await?;
        let now = context.now();
        let mut alerts: Vec<KnownAlert> = client.read("/alerts", &[]).await?;

        let limits = match client.find::<Vec<KnownAlert>>("/history/alerts", &[]).await? {
            Some(history) => {
                let mut limits = retention_limits(&client).await?;
                limits.extend(young_history(&history, now));
                alerts.extend(history);
                limits
            }
            None => vec![
                "The server is an Alertmanager, or shows no history: only firing alerts were used."
                    .into(),
            ],
        };
        Ok(Self { exported_at: Some(now), limits, alerts: distinct(alerts) })
    }

    /// Reads the output of `config routes export-alerts`, or of `alert query -o json`.
    pub(super) fn read(path: &Path, now: Timestamp) -> Result<Self, Failure> {
        let name = path.display();
        let mut bytes = Vec::new();
        let text = std::fs::File::open(path)
            .and_then(|file| file.take(FILE_MAX_BYTES).read_to_end(&mut bytes))
            .and_then(|_| yaml::decode(&bytes))
            .map_err(|error| format!("read {name}: {}", reason(&error)))?;

        let mut known = Self::parse(&text).map_err(|error| {
            format!("{name}: {error}; expected at most 1 GiB from `config routes export-alerts`")
        })?;

        let age = known.exported_at.map(|at| time::since(now, at)).filter(|age| *age > DAY);
        known.limits.extend(age.map(|age| format!("{name} was exported {} ago.", time::span(age))));
        Ok(Self { alerts: distinct(known.alerts), ..known })
    }

    fn parse(text: &str) -> serde_json::Result<Self> {
        if !text.trim_start().starts_with('[') {
            return serde_json::from_str(text);
        }

        let limits = vec!["Only the listed alerts were used, without a history.".into()];
        Ok(Self { exported_at: None, limits, alerts: serde_json::from_str(text)? })
    }
}

/// What the server says about a history that has been shortened to stay within its size.
async fn retention_limits(client: &Client) -> Result<Vec<String>, Failure> {
    #[derive(Default, Deserialize)]
    struct Outages {
        gaps: Vec<String>,
    }

    // No alert passes both filters, which leaves the gaps of the history as a whole.
    let query = [("period", "168h"), ("filter", r#"a="1""#), ("filter", r#"a="2""#)];
    let outages: Outages = client.find("/history/outages", &query).await?.unwrap_or_default();
    Ok(outages.gaps)
}

/// A timeline's first event is the start that the source reports, which may precede the history.
fn young_history(history: &[KnownAlert], now: Timestamp) -> Option<String> {
    let observed = history.iter().filter_map(|alert| alert.events.get(1));
    let Some(oldest) = observed.map(|event| event.at).min() else {
        return Some("The history has no earlier alerts.".into());
    };

    let age = time::since(now, oldest);
    (age < 6 * DAY).then(|| format!("The history reaches back only {}.", time::span(age)))
}

/// The history lists an alert once for each of its groups.
fn distinct(alerts: Vec<KnownAlert>) -> Vec<KnownAlert> {
    let mut counts: HashMap<Labels, u32> = HashMap::new();
    for alert in alerts {
        let fired = counts.entry(alert.labels).or_default();
        *fired = alert.fired.max(*fired);
    }

    let alert = |(labels, fired)| KnownAlert { labels, fired, events: Vec::new() };
    let mut alerts = Vec::from_iter(counts.into_iter().map(alert));
    alerts.sort_unstable_by(|one, other| one.labels.iter().cmp(other.labels.iter()));
    alerts
}

fn write_labels<S: Serializer>(labels: &Labels, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(labels.iter())
}
