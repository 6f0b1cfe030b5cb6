//! The demo's HTTP requests to its own nodes and balancer.

use http::Method;
use http::header::{HeaderValue, USER_AGENT};
use serde_json::Value;
use tocsin_node::client::{Client, Request, report};
use tocsin_node::config_reader::http::HttpConfig;
use url::Url;

use super::TIMEOUT;
use crate::amtool::client::unverified;

/// Posts alerts to the balancer. The error is a text for the terminal.
pub(super) async fn post_alerts(port: u16, alerts: Vec<Value>) -> Result<(), String> {
    let body = Value::Array(alerts).to_string();

    match tokio::time::timeout(TIMEOUT, request(port, Method::POST, "/api/v2/alerts", body)).await {
        Ok(Ok(200)) => Ok(()),
        Ok(Ok(503)) => {
            Err("no node is available (HTTP 503). Type \"s 1\" to start one.".to_owned())
        }
        Ok(Ok(status)) => Err(format!("the balancer responded with HTTP {status}.")),
        Ok(Err(error)) => Err(format!("the balancer is unreachable: {error}.")),
        Err(_) => Err(format!("the balancer did not respond within {TIMEOUT:?}.")),
    }
}

/// Sends one request on a new connection, and returns the response's status.
pub(super) async fn request(
    port: u16,
    method: Method,
    path: &str,
    body: String,
) -> Result<u16, String> {
    let url =
        Url::parse(&format!("http://127.0.0.1:{port}{path}")).map_err(|error| report(&error))?;
    let client = Client::new(&unverified(HttpConfig::default())).map_err(|error| report(&error))?;

    // With amtool's name, the alerts would be tests, and the pages would say that none arrive.
    let name = HeaderValue::from_static("tocsin-demo");
    let request = Request::json(method, url, body).header(USER_AGENT, name);

    let answer = client.fetch(request).await;
    answer.map(|answer| answer.status).map_err(|error| report(&error))
}
