//! The API of an Alertmanager or a node. Errors name the server, because there are two.

use std::time::Duration;

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tocsin_core::time;
use tocsin_node::config_reader::http::HttpConfig;
use url::Url;

use crate::amtool::client::Client;

const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Server(Client);

impl Server {
    pub(super) fn new(url: &str, config: &HttpConfig) -> Result<Self, String> {
        // The URL is not quoted: it may hold a password.
        let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("--follow and --to take URLs such as http://HOST:9093")?;

        Ok(Self(Client::with_config(url.as_str(), config)?.with_timeout(TIMEOUT)))
    }

    pub(super) fn name(&self) -> &str {
        self.0.name()
    }

    /// `path` is below `/api/v2/`.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, String> {
        self.named(self.0.read(&format!("/{path}"), &[]).await)
    }

    /// Returns the silence's ID.
    pub(super) async fn save_silence(&self, silence: &Value) -> Result<String, String> {
        let response = self.named(self.0.post("/silences", silence).await)?;
        let response: Value = serde_json::from_slice(&response).unwrap_or_default();
        Ok(response["silenceID"].as_str().unwrap_or_default().to_owned())
    }

    pub(super) async fn expire_silence(&self, id: &str) -> Result<(), String> {
        self.named(self.0.delete(&format!("/silence/{id}")).await)
    }

    /// When a node last loaded its configuration.
    pub(super) async fn loaded_at(&self) -> Result<Timestamp, String> {
        let metrics = self.named(self.0.page("/metrics").await)?;
        let seconds = metrics.lines().find_map(|line| {
            let value =
                line.strip_prefix("alertmanager_config_last_reload_success_timestamp_seconds ");
            Duration::try_from_secs_f64(value?.parse().ok()?).ok()
        });
        Ok(time::add(Timestamp::UNIX_EPOCH, seconds.unwrap_or_default()))
    }

    fn named<T>(&self, result: Result<T, impl Into<String>>) -> Result<T, String> {
        result.map_err(|error| format!("{}: {}", self.name(), error.into()))
    }
}
