//! The API of an Alertmanager or a node.

use std::time::Duration;

use http::Method;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tocsin_core::time;
use tocsin_node::client::{Client, Request, report};
use tocsin_node::config_reader::http::HttpConfig;
use url::{Position, Url};

const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Server {
    http: Client,
    /// May hold a password.
    url: Url,
}

impl Server {
    pub(super) fn new(url: &str) -> Result<Self, String> {
        let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("--follow and --to take URLs such as http://HOST:9093")?;

        let http = Client::new(&HttpConfig::default()).map_err(|error| report(&error))?;
        Ok(Self { http, url })
    }

    /// The address without credentials.
    pub(super) fn name(&self) -> &str {
        self.url[Position::BeforeHost..Position::AfterPath].trim_end_matches('/')
    }

    /// `path` is below `/api/v2/`.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, String> {
        self.request(Method::GET, path, None).await
    }

    /// When a node last loaded its configuration.
    pub(super) async fn loaded_at(&self) -> Result<Timestamp, String> {
        let metrics = self.fetch(Method::GET, "metrics", None).await?;
        let seconds = String::from_utf8_lossy(&metrics).lines().find_map(|line| {
            let value =
                line.strip_prefix("alertmanager_config_last_reload_success_timestamp_seconds ");
            Duration::try_from_secs_f64(value?.parse().ok()?).ok()
        });
        Ok(time::add(Timestamp::UNIX_EPOCH, seconds.unwrap_or_default()))
    }

    /// An empty response counts as `null`.
    pub(super) async fn request<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, String> {
        let what = format!("{method} {}/api/v2/{path}", self.name());
        let body = self.fetch(method, &format!("api/v2/{path}"), body).await?;

        let body = if body.is_empty() { b"null" } else { &body[..] };
        serde_json::from_slice(body).map_err(|error| format!("{what}: {error}"))
    }

    async fn fetch(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Vec<u8>, String> {
        let what = format!("{method} {}/{path}", self.name());
        let failed = |why: String| format!("{what}: {why}");

        let mut url = self.url.clone();
        url.set_path(&format!("{}/{path}", self.url.path().trim_end_matches('/')));
        let request = match body {
            Some(body) => Request::json(method, url, body.to_string()),
            None => Request::new(method, url),
        };

        let response = tokio::time::timeout(TIMEOUT, self.http.fetch(request)).await;
        let response = response.map_err(|_| failed("the request timed out".to_owned()))?;
        let response = response.map_err(|error| failed(report(&error)))?;
        if !response.success() {
            let reason = serde_json::from_slice(&response.body)
                .unwrap_or_else(|_| String::from_utf8_lossy(&response.body).replace('\n', " "));
            let text = format!("HTTP {}: {:.300}", response.status, reason.trim());
            return Err(failed(text.trim_end_matches([':', ' ']).to_owned()));
        }
        Ok(response.body)
    }
}
