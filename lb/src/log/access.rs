//! Lines of the access log, one for each stream, in HAProxy's format or as JSON. Workers fill buffers, which a [`Sink`] writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use jiff::Timestamp;
use jiff::tz::TimeZone;
use parking_lot::{Mutex, MutexGuard};
use tocsin_service::clock::local_zone;

use crate::config::{Log, LogFormat, LogLevel};
use crate::log::sink::{LostLines, Severity, Sink, Writer};
use crate::text::{json_text, push_int, push_padded};

/// Size in bytes from which a buffer is passed to the sink.
const BUFFER_FULL: usize = 32 << 10;
/// Longest part of a request line that is logged.
const LINE_MAX: usize = 1024;

/// A finished stream as it is logged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AccessLine<'a> {
    /// Client address and port.
    pub client: (&'a str, u16),
    /// Uptime at the first byte.
    pub at_us: u64,
    /// Frontend, and whether the client connected over TLS.
    pub frontend: (&'a str, bool),
    /// Backend, or the frontend if no backend was chosen.
    pub backend: &'a str,
    /// Server, `<NOSRV>` or `<STATS>`.
    pub server: &'a str,
    /// Microseconds for request header, queue, connect, response header, and all.
    pub times: [Option<u64>; 5],
    /// Status sent to the client.
    pub status: u16,
    /// Bytes from the client.
    pub bytes_in: u64,
    /// Bytes to the client.
    pub bytes_out: u64,
    /// Termination state: two letters as in HAProxy.
    pub term: [u8; 2],
    /// Connections of the process and the frontend, streams of the backend and the server.
    pub active: [u64; 4],
    pub retries: u32,
    pub redispatched: bool,
    /// Whether the server connection was reused.
    pub reused: bool,
    /// Requests ahead in the queues of server and backend.
    pub queue: (u64, u64),
    /// Request line; empty if the request was invalid.
    pub request: &'a [u8],
    /// The authenticated user.
    pub user: Option<&'a str>,
    /// Number of the connection, and of the request on it.
    pub id: (u64, u32),
    /// Copies of the request: server, status, microseconds.
    pub copies: &'a [(String, u16, u64)],
}

impl AccessLine<'_> {
    fn failed(&self) -> bool {
        self.term[0] != b'-' && self.term[0] != b'L' || self.retries > 0 || self.status >= 500
    }
}

#[derive(Debug)]
pub(crate) struct AccessLog {
    buffers: Box<[Mutex<Buffer>]>,
    offset_us: AtomicI64,
    zone: TimeZone,
    lost: LostLines,
    writer: Mutex<Option<Writer>>,
}

/// Lines of one worker that the sink does not have yet.
#[derive(Debug)]
struct Buffer {
    sink: Arc<Sink>,
    /// Lines for each target.
    parts: Vec<Vec<u8>>,
    stamp: DateTexts,
}

/// Texts for the present second.
#[derive(Debug, Default)]
struct DateTexts {
    second: i64,
    local: String,
    utc: String,
    syslog: String,
}

impl AccessLog {
    /// A log with a buffer for each of `workers`, written to `sink`; `now` is the wall time at uptime zero.
    pub(crate) fn new(sink: Sink, writer: Writer, workers: usize, now: Timestamp) -> Self {
        let lost = sink.lost().clone();
        let sink = Arc::new(sink);
        let buffer = || {
            let parts = vec![Vec::new(); sink.targets().len()];
            Mutex::new(Buffer { sink: sink.clone(), parts, stamp: DateTexts::default() })
        };
        AccessLog {
            buffers: (0..=workers).map(|_| buffer()).collect(),
            offset_us: AtomicI64::new(now.as_microsecond()),
            zone: local_zone(),
            lost,
            writer: Mutex::new(Some(writer)),
        }
    }

    /// Replaces the sink; the old one still gets the lines so far.
    pub(crate) fn switch(&self, sink: Sink, writer: Writer) {
        let sink = Arc::new(sink);
        for buffer in &self.buffers {
            let mut buffer = buffer.lock();
            self.hand_over(&mut buffer);
            buffer.parts = vec![Vec::new(); sink.targets().len()];
            buffer.sink = sink.clone();
        }
        // The old writer ends by itself after the last line.
        *self.writer.lock() = Some(writer);
    }

    /// The writer's thread, to be joined after the log was dropped.
    pub(crate) fn take_writer(&self) -> Option<Writer> {
        self.writer.lock().take()
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.lost.lines()
    }

    /// The counter of lost lines, which all sinks share.
    pub(crate) fn lost(&self) -> LostLines {
        self.lost.clone()
    }

    /// Sets the wall time at uptime zero, which changes when the clock is set.
    pub(crate) fn set_start(&self, zero: Timestamp) {
        self.offset_us.store(zero.as_microsecond(), Relaxed);
    }

    fn buffer(&self, worker: usize) -> MutexGuard<'_, Buffer> {
        self.buffers[worker.min(self.buffers.len() - 1)].lock()
    }

    pub(crate) fn line(&self, worker: usize, line: &AccessLine<'_>) {
        let at_us = self.offset_us.load(Relaxed).saturating_add_unsigned(line.at_us);
        let mut buffer = self.buffer(worker);
        let Buffer { sink, parts, stamp } = &mut *buffer;
        let mut is_full = false;
        for (target, out) in sink.targets().iter().zip(parts) {
            let log = &target.options;
            let raised = log.separate_errors || log.level >= LogLevel::Warn;
            let severity = if raised && line.failed() { Severity::Error } else { Severity::Info };
            if !severity.passes(log.level) {
                continue;
            }
            stamp.renew(at_us, &self.zone);
            target.prefix(severity, at_us, stamp.texts(), out);
            match log.format {
                LogFormat::Httplog => httplog(out, &stamp.local, line, at_us),
                LogFormat::Json => json(out, &stamp.utc, line, at_us),
            }
            is_full |= out.len() >= BUFFER_FULL;
        }
        if is_full {
            self.hand_over(&mut buffer);
        }
    }

    /// Logs an event, such as a server's change of state.
    pub(crate) fn message(&self, severity: Severity, text: &str) {
        let plain = |out: &mut Vec<u8>, _: &str| out.extend_from_slice(text.as_bytes());
        let mut buffer = self.buffer(self.buffers.len() - 1);
        self.event(&mut buffer, |_| severity, text, plain);
        self.hand_over(&mut buffer);
    }

    /// Logs why a client was refused before its first request, in HAProxy's format.
    pub(crate) fn refused(&self, worker: usize, client: (&str, u16), place: &str, why: &str) {
        let (ip, port) = client;
        let severity = |log: &Log| {
            let raised = log.separate_errors || log.level >= LogLevel::Warn;
            if raised { Severity::Error } else { Severity::Info }
        };
        let httplog = |out: &mut Vec<u8>, date: &str| {
            out.extend_from_slice(format!("{ip}:{port} [{date}] {place}: {why}").as_bytes());
        };
        let event = format!("{ip}:{port} was refused at {place}: {why}");
        self.event(&mut self.buffer(worker), severity, &event, httplog);
    }

    /// Writes an event of the present moment: with `httplog`, which gets the date, or `text` as JSON.
    fn event(
        &self,
        buffer: &mut Buffer,
        severity: impl Fn(&Log) -> Severity,
        text: &str,
        httplog: impl Fn(&mut Vec<u8>, &str),
    ) {
        let at_us = Timestamp::now().as_microsecond();
        let Buffer { sink, parts, stamp } = buffer;
        for (target, out) in sink.targets().iter().zip(parts) {
            let severity = severity(&target.options);
            if !severity.passes(target.options.level) {
                continue;
            }
            stamp.renew(at_us, &self.zone);
            target.prefix(severity, at_us, stamp.texts(), out);
            match target.options.format {
                LogFormat::Httplog => {
                    let ms = at_us.rem_euclid(1_000_000) / 1000;
                    httplog(out, &format!("{}.{ms:03}", stamp.local));
                }
                LogFormat::Json => {
                    out.extend_from_slice(b"{\"ts\":\"");
                    json_moment(out, stamp.texts().1, at_us);
                    out.extend_from_slice(b"\",\"level\":\"");
                    out.extend_from_slice(severity.name().as_bytes());
                    out.extend_from_slice(b"\",\"event\":");
                    json_text(out, text.as_bytes());
                    out.push(b'}');
                }
            }
            out.push(b'\n');
        }
    }

    /// Passes all buffers to the sink; to be called ten times a second and at the end.
    pub(crate) fn flush(&self) {
        for worker in 0..self.buffers.len() {
            self.hand_over(&mut self.buffer(worker));
        }
    }

    fn hand_over(&self, buffer: &mut Buffer) {
        let Buffer { sink, parts, .. } = buffer;
        for (target, part) in parts.iter_mut().enumerate().filter(|(_, p)| !p.is_empty()) {
            let bytes = std::mem::replace(part, Vec::with_capacity(BUFFER_FULL + 2048));
            sink.write(target, bytes);
        }
    }
}

impl DateTexts {
    /// Updates the texts if the second has changed.
    fn renew(&mut self, at_us: i64, zone: &TimeZone) {
        let second = at_us.div_euclid(1_000_000);
        if second == self.second && !self.local.is_empty() {
            return;
        }
        self.second = second;
        let time = Timestamp::from_second(second).unwrap_or_default();
        let local = zone.to_datetime(time);
        self.local = local.strftime("%d/%b/%Y:%H:%M:%S").to_string();
        self.syslog = local.strftime("%b %e %H:%M:%S").to_string();
        self.utc = time.strftime("%Y-%m-%dT%H:%M:%S").to_string();
    }

    /// Dates for a syslog prefix: local time for RFC 3164, UTC for RFC 5424.
    fn texts(&self) -> (&str, &str) {
        (&self.syslog, &self.utc)
    }
}

fn httplog(out: &mut Vec<u8>, date: &str, line: &AccessLine<'_>, at_us: i64) {
    out.extend_from_slice(line.client.0.as_bytes());
    out.push(b':');
    push_int(out, u64::from(line.client.1));
    out.extend_from_slice(b" [");
    out.extend_from_slice(date.as_bytes());
    out.push(b'.');
    push_padded(out, at_us.rem_euclid(1_000_000).unsigned_abs() / 1000, 3);
    out.extend_from_slice(b"] ");
    out.extend_from_slice(line.frontend.0.as_bytes());
    out.extend_from_slice(if line.frontend.1 { b"~ " } else { b" " });
    out.extend_from_slice(line.backend.as_bytes());
    out.push(b'/');
    out.extend_from_slice(line.server.as_bytes());
    for (at, time) in line.times.iter().enumerate() {
        out.push(if at == 0 { b' ' } else { b'/' });
        match time {
            Some(us) => push_int(out, us / 1000),
            None => out.extend_from_slice(b"-1"),
        }
    }
    out.push(b' ');
    match line.status {
        0 => out.extend_from_slice(b"-1"),
        status => push_int(out, u64::from(status)),
    }
    out.push(b' ');
    push_int(out, line.bytes_out);
    out.extend_from_slice(b" - - ");
    out.extend_from_slice(&line.term);
    out.extend_from_slice(b"--");
    for (at, count) in line.active.iter().enumerate() {
        out.push(if at == 0 { b' ' } else { b'/' });
        push_int(out, *count);
    }
    out.extend_from_slice(if line.redispatched { b"/+" } else { b"/" });
    push_int(out, u64::from(line.retries));
    out.push(b' ');
    push_int(out, line.queue.0);
    out.push(b'/');
    push_int(out, line.queue.1);
    out.extend_from_slice(b" \"");
    push_request(out, line.request);
    out.extend_from_slice(b"\"\n");
}

/// A line for `request` in both formats, for the fuzzer.
pub(crate) fn both_forms(request: &[u8]) -> [Vec<u8>; 2] {
    let line = AccessLine {
        client: ("192.0.2.1", 1),
        at_us: 0,
        frontend: ("f", true),
        backend: "b",
        server: "s",
        times: [Some(1), None, None, None, Some(2)],
        status: 200,
        bytes_in: 1,
        bytes_out: 2,
        term: *b"--",
        active: [1; 4],
        retries: 0,
        redispatched: false,
        reused: false,
        queue: (0, 0),
        request,
        user: None,
        id: (1, 1),
        copies: &[],
    };
    [LogFormat::Httplog, LogFormat::Json].map(|format| {
        let mut out = Vec::new();
        match format {
            LogFormat::Httplog => httplog(&mut out, "01/Jan/1970:00:00:00", &line, 0),
            LogFormat::Json => json(&mut out, "1970-01-01T00:00:00", &line, 0),
        }
        out
    })
}

/// Appends the request line; bytes that could end or forge a log line are written as `#XX`.
fn push_request(out: &mut Vec<u8>, request: &[u8]) {
    if request.is_empty() {
        out.extend_from_slice(b"<BADREQ>");
    }
    for byte in &request[..request.len().min(LINE_MAX)] {
        match byte {
            b' '..=b'~' if !matches!(byte, b'"' | b'#') => out.push(*byte),
            _ => {
                let digit = |n: u8| b"0123456789ABCDEF"[usize::from(n & 15)];
                out.extend_from_slice(&[b'#', digit(byte >> 4), digit(*byte)]);
            }
        }
    }
}

/// Appends `date`, which ends with the seconds, and the microseconds of `at_us`.
fn json_moment(out: &mut Vec<u8>, date: &str, at_us: i64) {
    out.extend_from_slice(date.as_bytes());
    out.push(b'.');
    push_padded(out, at_us.rem_euclid(1_000_000).unsigned_abs(), 6);
    out.push(b'Z');
}

fn json(out: &mut Vec<u8>, date: &str, line: &AccessLine<'_>, at_us: i64) {
    out.extend_from_slice(b"{\"ts\":\"");
    json_moment(out, date, at_us);
    out.extend_from_slice(b"\",\"client\":\"");
    out.extend_from_slice(format!("{}:{}", line.client.0, line.client.1).as_bytes());
    out.push(b'"');
    let mut parts = line.request.splitn(3, |b| *b == b' ');
    let texts = [
        ("frontend", Some(line.frontend.0.as_bytes())),
        ("backend", Some(line.backend.as_bytes())),
        ("server", Some(line.server.as_bytes())),
        ("method", parts.next()),
        ("target", parts.next()),
        ("version", parts.next()),
        ("term", Some(&line.term)),
        ("user", line.user.map(str::as_bytes)),
    ];
    for (name, text) in texts {
        json_name(out, name);
        match text.filter(|t| !t.is_empty()) {
            Some(text) => json_text(out, &text[..text.len().min(LINE_MAX)]),
            None => out.extend_from_slice(b"null"),
        }
    }
    let numbers = [
        ("status", Some(u64::from(line.status))),
        ("bytes_in", Some(line.bytes_in)),
        ("bytes_out", Some(line.bytes_out)),
        ("tr_us", line.times[0]),
        ("tw_us", line.times[1]),
        ("tc_us", line.times[2]),
        ("tresp_us", line.times[3]),
        ("ta_us", line.times[4]),
        ("retries", Some(u64::from(line.retries))),
    ];
    for (name, number) in numbers {
        json_name(out, name);
        match number {
            Some(n) => push_int(out, n),
            None => out.extend_from_slice(b"null"),
        }
    }
    let flags =
        [("redispatched", line.redispatched), ("reused", line.reused), ("tls", line.frontend.1)];
    for (name, flag) in flags {
        json_name(out, name);
        out.extend_from_slice(if flag { b"true" } else { b"false" });
    }
    out.extend_from_slice(b",\"fanout\":[");
    for (at, (server, status, us)) in line.copies.iter().enumerate() {
        out.extend_from_slice(if at == 0 { b"{\"server\":" } else { b",{\"server\":" });
        json_text(out, server.as_bytes());
        out.extend_from_slice(format!(",\"status\":{status},\"us\":{us}}}").as_bytes());
    }
    let (connection, request) = line.id;
    out.extend_from_slice(format!("],\"request_id\":\"{connection:x}-{request}\"}}\n").as_bytes());
}

fn json_name(out: &mut Vec<u8>, name: &str) {
    out.extend_from_slice(b",\"");
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"\":");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Log;

    const LINE: AccessLine<'_> = AccessLine {
        client: ("10.0.0.1", 4321),
        at_us: 1_234_567,
        frontend: ("f", false),
        backend: "b",
        server: "s1",
        times: [Some(1999), Some(0), Some(0), Some(12_000), Some(14_001)],
        status: 200,
        bytes_in: 80,
        bytes_out: 700,
        term: *b"--",
        active: [1, 1, 0, 0],
        retries: 1,
        redispatched: true,
        reused: false,
        queue: (0, 0),
        request: b"GET /a?\"#\n HTTP/1.1",
        user: None,
        id: (255, 2),
        copies: &[],
    };

    fn written_to(log: Log, line: &AccessLine<'_>) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        let to = crate::config::LogTo::File(file.path().to_owned());
        let (sink, writer) = Sink::open(&[Log { to, ..log }], Arc::default()).unwrap();
        let mut log = AccessLog::new(sink, writer, 1, "2026-11-22T19:13:12Z".parse().unwrap());
        log.zone = TimeZone::UTC;
        log.line(0, line);
        log.flush();
        let writer = log.take_writer().unwrap();
        drop(log);
        writer.join(std::time::Duration::MAX);
        std::fs::read_to_string(file.path()).unwrap()
    }

    fn written(format: LogFormat, level: LogLevel, line: &AccessLine<'_>) -> String {
        written_to(Log { format, level, ..Log::default() }, line)
    }

    #[test]
    fn a_prefix_is_syslogs() {
        use crate::config::LogPrefix;
        let log = |prefix, separate_errors| Log {
            prefix,
            separate_errors,
            tag: "haproxy".into(),
            ..Log::default()
        };
        let text = written_to(log(LogPrefix::Rfc3164, false), &LINE);
        let want = format!("<134>Nov 22 19:13:13 haproxy[{}]: 10.0.0.1:4321 [", std::process::id());
        assert!(text.starts_with(&want), "{text}");
        let text = written_to(log(LogPrefix::Rfc5424, true), &LINE);
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let pid = std::process::id();
        let want = format!("<131>1 2026-11-22T19:13:13.234567+00:00 {host} haproxy {pid} - - 10.0");
        assert!(text.starts_with(&want), "{text}");
    }

    #[test]
    fn httplog_is_haproxys() {
        let want = "10.0.0.1:4321 [22/Nov/2026:19:13:13.234] f b/s1 1/0/0/12/14 200 700 - - ---- \
                    1/1/0/0/+1 0/0 \"GET /a?#22#23#0A HTTP/1.1\"\n";
        assert_eq!(written(LogFormat::Httplog, LogLevel::Info, &LINE), want);
        let bad = AccessLine { times: [None, None, None, None, Some(9)], request: b"", ..LINE };
        assert!(
            written(LogFormat::Httplog, LogLevel::Info, &bad).contains(" -1/-1/-1/-1/0 200 700")
        );
        assert!(written(LogFormat::Httplog, LogLevel::Info, &bad).ends_with("\"<BADREQ>\"\n"));
    }

    #[test]
    fn json_has_the_same_and_higher_levels_only_failures() {
        let text = written(LogFormat::Json, LogLevel::Info, &LINE);
        assert!(
            text.starts_with(
                "{\"ts\":\"2026-11-22T19:13:13.234567Z\",\"client\":\"10.0.0.1:4321\""
            )
        );
        assert!(text.contains("\"target\":\"/a?\\\"#\\n\",\"version\":\"HTTP/1.1\""), "{text}");
        assert!(text.contains("\"ta_us\":14001") && text.contains("\"redispatched\":true"));
        assert!(text.ends_with(",\"fanout\":[],\"request_id\":\"ff-2\"}\n"), "{text}");
        let copies = [("a\"".to_owned(), 200, 5), ("b".to_owned(), 503, 6)];
        let copied = AccessLine { copies: &copies, user: Some("ann"), ..LINE };
        let text = written(LogFormat::Json, LogLevel::Info, &copied);
        assert!(text.contains("{\"server\":\"a\\\"\",\"status\":200,\"us\":5},{"), "{text}");
        assert!(text.contains("\"user\":\"ann\""), "{text}");
        let fine = AccessLine { retries: 0, ..LINE };
        assert_eq!(written(LogFormat::Json, LogLevel::Warn, &fine), "");
        assert_eq!(written(LogFormat::Json, LogLevel::Notice, &LINE), "");
        assert_ne!(written(LogFormat::Json, LogLevel::Warn, &LINE), "");
    }

    #[test]
    fn lines_that_a_full_disk_refuses_are_counted() {
        let to = crate::config::LogTo::File("/dev/full".into());
        let (sink, writer) = Sink::open(&[Log { to, ..Log::default() }], Arc::default()).unwrap();
        let log = AccessLog::new(sink, writer, 1, Timestamp::UNIX_EPOCH);
        (0..3).for_each(|_| log.line(0, &LINE));
        let full = log.take_writer().unwrap();
        let (sink, writer) = Sink::open(&[], log.lost()).unwrap();
        log.switch(sink, writer);
        full.join(std::time::Duration::MAX);
        assert_eq!(log.dropped(), 3);
        assert_eq!(log.lost().lines(), 3, "the next sink goes on counting");
    }
}
