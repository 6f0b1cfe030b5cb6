//! Answers that are made here.

use super::client::Keep;
use super::request::Request;
use crate::backend::failure::Failure;
use crate::http::head::reason;
use crate::http::watch::Phase;
use crate::text::{json_text, push_int};

impl Request<'_> {
    /// Refuses a request that no server is to see.
    pub(super) async fn deny(&mut self, status: u16, text: &str) -> Keep {
        self.record.term = *b"PR";
        self.reply(status, text, false, "").await;
        Keep::Linger
    }

    /// Answers that no server can be asked.
    pub(super) async fn refuse(&mut self, keep: bool, status: u16, term: [u8; 2]) -> Keep {
        self.record.term = term;
        let text = match term {
            [b'C', _] => "the client closed the connection",
            [_, b'Q'] => "the request timed out while waiting for a free server",
            _ => "no server is available",
        };
        self.answer(status, text, keep, "").await
    }

    /// Answers that all tries have failed. `keep` says whether the whole request was read.
    pub(super) async fn fail(&mut self, keep: bool, failure: Failure) -> Keep {
        let (status, term) = failure.answer();
        self.client.watch.reset();
        self.record.term = term;
        if failure == Failure::Client {
            return Keep::Close;
        }
        let head = &self.client.head;
        let silence = head.method(&self.raw) == "POST"
            && head.target(&self.raw).contains("/api/v2/silences")
            && !failure.is_connect();
        let text = match failure {
            _ if silence && !failure.is_clients() => {
                "the server failed after the request was sent, so the silence may have been \
                 created; check the list of silences before you retry"
            }
            Failure::Refused | Failure::ConnectTimeout => "no server could be reached",
            Failure::Timeout => "the server did not answer in time",
            Failure::Client => "the request is incomplete",
            Failure::ClientTimeout => "timed out waiting for the request body",
            Failure::ClientBody => "the request body is malformed",
            Failure::TooLarge => "request body too large",
            Failure::Junk => {
                "the server's response is invalid; `show errors` on the admin socket says why"
            }
            _ => "the server closed the connection without a valid response",
        };
        let keep = keep && self.client.watch.fired().is_none();
        self.answer(status, text, keep, "").await
    }

    /// Sends an answer with further header `fields`, each ended, and says what becomes of the connection.
    pub(super) async fn answer(
        &mut self,
        status: u16,
        text: &str,
        keep: bool,
        fields: &str,
    ) -> Keep {
        let keep = keep && self.client.keeps_open();
        match (self.reply(status, text, keep, fields).await, keep) {
            (true, true) => Keep::Open,
            (true, false) => Keep::Linger,
            (false, _) => Keep::Close,
        }
    }

    /// Sends a short text, under `/api/` as a JSON string like the API's own errors, a 503 to a browser as a page.
    /// Says whether it was written.
    pub(super) async fn reply(
        &mut self,
        status: u16,
        text: &str,
        keep: bool,
        fields: &str,
    ) -> bool {
        (self.record.status, self.record.own) = (status, true);
        let page = if status == 503 { self.unavailable_page(text) } else { None };
        let (client, raw) = (&mut *self.client, &self.raw);
        let target = if raw.is_empty() { "" } else { client.head.target(raw) };
        let mut body = Vec::with_capacity(text.len() + 3);
        let kind = if target.starts_with("/api/") {
            json_text(&mut body, text.as_bytes());
            "application/json"
        } else if let Some(page) = page {
            body = page.into_bytes();
            "text/html; charset=utf-8"
        } else {
            body.extend_from_slice(text.as_bytes());
            "text/plain; charset=utf-8"
        };
        body.push(b'\n');
        let out = &mut client.out;
        out.clear();
        out.extend_from_slice(b"HTTP/1.1 ");
        push_int(out, u64::from(status));
        out.push(b' ');
        out.extend_from_slice(reason(status).as_bytes());
        out.extend_from_slice(b"\r\n");
        out.extend_from_slice(fields.as_bytes());
        out.extend_from_slice(b"Cache-Control: no-store\r\nContent-Type: ");
        out.extend_from_slice(kind.as_bytes());
        out.extend_from_slice(b"\r\nContent-Length: ");
        push_int(out, body.len() as u64);
        if let Some(connection) = client.head.connection_field(keep) {
            out.extend_from_slice(b"\r\nConnection: ");
            out.extend_from_slice(connection.as_bytes());
        }
        out.extend_from_slice(b"\r\n\r\n");
        if raw.is_empty() || client.head.method(raw) != "HEAD" {
            out.extend_from_slice(&body);
        }
        client.watch.enter(Phase::Client, self.frontend.options.timeouts.client);
        client.wire.send::<&[u8]>(&client.out, &[]).await.is_ok()
    }
}
