//! The demo's HTTP requests to its own nodes and balancer.

use std::net::Ipv4Addr;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::TIMEOUT;

/// Posts alerts to the balancer. The error is a text for the terminal.
pub(super) async fn post_alerts(port: u16, alerts: Vec<Value>) -> Result<(), String> {
    let body = Value::Array(alerts).to_string();

    match tokio::time::timeout(TIMEOUT, request(port, "POST", "/api/v2/alerts", &body)).await {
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
    method: &str,
    path: &str,
    body: &str,
) -> std::io::Result<u16> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(head.as_bytes()).await?;

    let mut line = String::new();
    BufReader::new(stream).take(1024).read_line(&mut line).await?;
    line.split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok())
        .ok_or_else(|| std::io::Error::other("not an HTTP response"))
}
