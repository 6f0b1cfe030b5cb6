//! One request on a connection of its own: for health checks, the status of nodes and the watchdog. An error says at which layer it failed.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use pingora_core::InvalidHTTPHeader;
use pingora_core::protocols::http::v1::client::HttpSession;
use tocsin_service::trust::refusal;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::backend::health::CheckStatus;
use crate::http::tls::TlsClient;
use crate::http::wire::Wire;

/// Where it failed, and what else is known.
pub(super) type AskError = (CheckStatus, String);

/// The answer of a server.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Reply {
    pub status: u16,
    pub phrase: String,
    fields: HeaderMap,
    pub body: Vec<u8>,
}

impl Reply {
    /// The first value of a header field.
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        std::str::from_utf8(self.fields.get(name)?.as_bytes()).ok()
    }
}

/// A connection for one request.
pub(super) struct Connection {
    wire: Wire,
    /// Result of a check that only connects.
    pub status: CheckStatus,
    /// Longest wait for the answer.
    limit: Duration,
}

impl Connection {
    /// Connects within `connect_limit`, with TLS if there is any. The handshake and later the answer have `limit` each.
    pub(super) async fn open(
        address: SocketAddr,
        tls: Option<Arc<TlsClient>>,
        connect_limit: Duration,
        limit: Duration,
    ) -> Result<Self, AskError> {
        let stream = match timeout(connect_limit, TcpStream::connect(address)).await {
            Err(_) => return Err((CheckStatus::L4Timeout, String::new())),
            Ok(Err(error)) => return Err(connect_failed(&error)),
            Ok(Ok(stream)) => stream,
        };
        let Some(tls) = tls else {
            let wire = Wire::tcp(stream, Arc::default());
            return Ok(Connection { wire, status: CheckStatus::L4Ok, limit });
        };
        match timeout(limit, tls.connector.connect(tls.name.clone(), stream)).await {
            Err(_) => Err((CheckStatus::L6Timeout, String::new())),
            Ok(Err(error)) => {
                let why = refusal(&error).unwrap_or_else(|| os_text(&error));
                Err((CheckStatus::L6Response, why))
            }
            Ok(Ok(stream)) => {
                let wire = Wire::other(stream, Arc::default());
                Ok(Connection { wire, status: CheckStatus::L6Ok, limit })
            }
        }
    }

    /// Sends a request and reads the answer, of its body at most `body_max` bytes; 0: only the header.
    pub(super) async fn ask(self, request: &str, body_max: usize) -> Result<Reply, AskError> {
        let answer = timeout(self.limit, exchange(self.wire, request, body_max)).await;
        answer.unwrap_or(Err((CheckStatus::L7Timeout, String::new())))
    }
}

async fn exchange(wire: Wire, request: &str, body_max: usize) -> Result<Reply, AskError> {
    let sent = wire.send::<&[u8]>(request.as_bytes(), &[]).await;
    sent.map_err(|error| (CheckStatus::L7Response, os_text(&error)))?;

    let mut session = Box::new(HttpSession::new(Box::new(wire)));
    let header = session.read_resp_header_parts().await.map_err(|error| read_failed(&error))?;

    let mut body = Vec::new();
    while body.len() < body_max
        && let Some(piece) = session.read_body_ref().await.map_err(|error| read_failed(&error))?
    {
        body.extend_from_slice(piece);
    }

    Ok(Reply {
        status: header.status.as_u16(),
        phrase: header.get_reason_phrase().unwrap_or_default().trim().to_owned(),
        fields: header.headers.clone(),
        body,
    })
}

fn read_failed(error: &pingora_core::Error) -> AskError {
    let info = match error.root_cause().downcast_ref() {
        Some(cause) => os_text(cause),
        None if error.etype() == &InvalidHTTPHeader => "not an HTTP answer".to_owned(),
        None => "answer ends within its header".to_owned(),
    };
    (CheckStatus::L7Response, info)
}

fn connect_failed(error: &io::Error) -> AskError {
    use io::ErrorKind::{AddrInUse, AddrNotAvailable, PermissionDenied, TimedOut};
    let status = match error.kind() {
        TimedOut => CheckStatus::L4Timeout,
        AddrInUse | AddrNotAvailable | PermissionDenied => CheckStatus::SocketError,
        _ => CheckStatus::L4Connection,
    };
    (status, os_text(error))
}

/// The system's text of an error, without its number.
fn os_text(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    async fn read(response: &str) -> Result<Reply, AskError> {
        let (mut server, client) = tokio::io::duplex(1024);
        server.write_all(response.as_bytes()).await.unwrap();
        server.shutdown().await.unwrap();

        exchange(Wire::other(client, Arc::default()), "GET / HTTP/1.1\r\n\r\n", 100).await
    }

    #[tokio::test]
    async fn status_and_headers_are_read() {
        let response = "HTTP/1.1 200 All OK\r\nTocsin-Cluster: live=2 known=3\r\n\r\n";
        let reply = read(response).await.unwrap();

        assert_eq!((reply.status, reply.phrase.as_str()), (200, "All OK"));
        assert_eq!(reply.field("tocsin-cluster"), Some("live=2 known=3"));
        assert_eq!(read("HTTP/1.0 503 No\r\nX: y\r\n\r\n").await.unwrap().field("y"), None);
    }

    #[tokio::test]
    async fn a_chunked_body_is_decoded() {
        let response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n";
        assert_eq!(read(response).await.unwrap().body, b"{}");
    }

    #[tokio::test]
    async fn invalid_responses_fail_at_layer_7() {
        for (response, info) in [
            ("HTTP/1.1 abc\r\n\r\n", "not an HTTP answer"),
            ("HTTP/1.1 20\r\n\r\n", "not an HTTP answer"),
            ("SSH-2.0-x\r\n\r\n", "not an HTTP answer"),
            ("HTTP/1.1 200 OK\r\n", "answer ends within its header"),
        ] {
            assert_eq!(read(response).await, Err((CheckStatus::L7Response, info.to_owned())));
        }
    }
}
