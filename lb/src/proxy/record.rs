//! What is noted of a request while it is served, for the log and the counters.

use std::sync::Arc;

use tokio::time::Instant;

use super::request::Request;
use crate::backend::Server;
use crate::backend::stats::Times;
use crate::http::head::is_alert_post;
use crate::log::access::AccessLine;
use crate::state::clock::us;

/// One request and its answer.
#[derive(Debug)]
pub(super) struct Record {
    first_byte: Instant,
    /// Time until the header was read.
    pub header_us: Option<u64>,
    /// Time spent waiting for a server.
    pub queue_us: Option<u64>,
    /// Time spent connecting.
    pub connect_us: Option<u64>,
    /// Time from the connection to the header of the answer.
    pub response_us: Option<u64>,
    /// The last server tried.
    pub server: Option<Arc<Server>>,
    /// Whether a backend was asked.
    pub reached: bool,
    /// Status sent to the client.
    pub status: u16,
    /// Whether the answer was made here.
    pub own: bool,
    /// HAProxy's letters for how it ended.
    pub term: [u8; 2],
    /// Further tries.
    pub retries: u32,
    /// Whether another server took it.
    pub redispatched: bool,
    /// Whether the server connection was used before.
    pub reused: bool,
    /// Requests ahead when it was queued: for the server, for the backend.
    pub ahead: (u32, u32),
    /// The user that the client authenticated as.
    pub user: Option<String>,
    /// Where copies went: server, status, microseconds.
    pub copies: Vec<(String, u16, u64)>,
}

impl Record {
    /// A request that begins.
    pub(super) fn new(first_byte: Instant) -> Self {
        Record {
            first_byte,
            header_us: None,
            queue_us: None,
            connect_us: None,
            response_us: None,
            server: None,
            reached: false,
            status: 0,
            own: false,
            term: *b"--",
            retries: 0,
            redispatched: false,
            reused: false,
            ahead: (0, 0),
            user: None,
            copies: Vec::new(),
        }
    }
}

impl Request<'_> {
    /// Counts and logs the request, whether or not its header could be read.
    pub(super) fn finish(&self) {
        let (client, record) = (&*self.client, &self.record);
        let (lb, id) = (&client.worker.lb, client.worker.id);
        let (bytes_in, bytes_out) = client.wire.take_counts();
        let total_us = us(record.first_byte.elapsed());
        let times = Times {
            queue: record.queue_us.unwrap_or(0),
            connect: record.connect_us.unwrap_or(0),
            response: record.response_us.unwrap_or(0),
            total: total_us,
        };
        let server = record.server.as_ref().filter(|_| record.connect_us.is_some());
        let rows = [
            Some(&*self.frontend.counters),
            record.reached.then_some(&*self.backend.counters),
            server.map(|s| &s.counters),
        ];
        for counters in rows.into_iter().flatten() {
            let shard = counters.shard(id);
            shard.bytes_in.add(bytes_in);
            shard.bytes_out.add(bytes_out);
            let servers = server.is_some_and(|s| std::ptr::eq(&s.counters, counters));
            if record.status > 0 && !(servers && record.own) {
                counters.answer(id, record.status);
            }
        }
        for counters in rows.into_iter().skip(1).flatten() {
            counters.times(id, times);
        }
        let line = match self.raw.is_empty() {
            true => &self.raw[..],
            false => client.head.first_line(&self.raw),
        };
        if record.own && record.status >= 400 {
            self.record_refusal(line);
        }

        let h2_line = client.origin.h2.then(|| as_h2(line));
        let (frontend, backend) = (&self.frontend.options.name, self.backend);
        lb.log.line(
            id,
            &AccessLine {
                client: (&client.origin.ip, client.origin.port),
                at_us: lb.clock.us_of(record.first_byte),
                frontend: (frontend, client.origin.tls),
                backend: if record.reached { &backend.options.name } else { frontend },
                server: record.server.as_ref().map_or("<NOSRV>", |s| s.name()),
                times: [
                    record.header_us,
                    record.queue_us,
                    record.connect_us,
                    record.response_us,
                    Some(total_us),
                ],
                status: record.status,
                bytes_in,
                bytes_out,
                term: record.term,
                active: [
                    u64::from(lb.clients()),
                    self.frontend.counters.current(),
                    backend.counters.current(),
                    record.server.as_ref().map_or(0, |s| u64::from(s.active())),
                ],
                retries: record.retries,
                redispatched: record.redispatched,
                reused: record.reused,
                queue: (u64::from(record.ahead.0), u64::from(record.ahead.1)),
                request: h2_line.as_deref().unwrap_or(line),
                user: record.user.as_deref(),
                id: (client.id, client.served),
                copies: &record.copies,
            },
        );
    }

    /// Nodes report their own refusals, and a backend without servers has its own finding.
    fn record_refusal(&self, request_line: &[u8]) {
        let line = String::from_utf8_lossy(request_line);
        let mut words = line.split(' ');
        let is_post = is_alert_post(words.next().unwrap_or(""), words.next().unwrap_or(""));

        let status = self.record.status;
        if is_post && (status < 500 || self.backend.usable().next().is_some()) {
            let lb = &self.client.worker.lb;
            lb.alerts.refusals.record(status, self.client.origin.address, "", lb.now());
        }
    }
}

/// The request line of a client that speaks HTTP/2, as HAProxy logs it.
fn as_h2(line: &[u8]) -> Vec<u8> {
    let mut line = line.to_vec();
    if line.ends_with(b" HTTP/1.1") {
        line.truncate(line.len() - 3);
        line.extend_from_slice(b"2.0");
    }
    line
}
