//! Writes log lines to files, standard output and syslog servers, in a thread of its own. Lines that it cannot keep up with
//! are dropped and counted.

use std::io::{self, Write};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use crate::config::{Log, LogLevel, LogPrefix, LogTo};
use crate::error::LbError;
use crate::log::loss::Losses;
use crate::log::syslog::Syslog;
use crate::text::push_padded;

const BUFFERS_WAITING_MAX: usize = 64;
/// Longest message to a syslog server; longer ones are cut.
const MESSAGE_MAX: usize = 8192;

/// Severity, with syslog's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// No server is left.
    Emergency = 0,
    /// A server went down.
    Alert = 1,
    /// A stream failed, if errors are logged separately.
    Error = 3,
    /// A server came up, or an operator changed something.
    Notice = 5,
    /// A finished stream.
    Info = 6,
}

impl Severity {
    /// Name in syslog.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Severity::Emergency => "emerg",
            Severity::Alert => "alert",
            Severity::Error => "err",
            Severity::Notice => "notice",
            Severity::Info => "info",
        }
    }

    /// Whether a log with this level includes it.
    pub(crate) fn passes(self, level: LogLevel) -> bool {
        let most = match level {
            LogLevel::Debug | LogLevel::Info => Severity::Info,
            LogLevel::Notice => Severity::Notice,
            LogLevel::Warn | LogLevel::Error => Severity::Error,
        };
        self <= most
    }
}

/// A destination of the log, and the prefix of its lines.
#[derive(Debug)]
pub(crate) struct LogTarget {
    pub options: Log,
    /// Part of the prefix after the date.
    sender: String,
}

impl LogTarget {
    fn new(options: &Log) -> Self {
        let (tag, pid) = (&options.tag, std::process::id());
        let sender = match options.prefix {
            LogPrefix::None => String::new(),
            LogPrefix::Rfc3164 => format!(" {tag}[{pid}]: "),
            LogPrefix::Rfc5424 => {
                let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
                format!("+00:00 {host} {tag} {pid} - - ")
            }
        };
        LogTarget { options: options.clone(), sender }
    }

    /// Appends the prefix; `texts` are the date for RFC 3164, in local time, and for RFC 5424, in UTC.
    pub(crate) fn prefix(
        &self,
        severity: Severity,
        at_us: i64,
        texts: (&str, &str),
        out: &mut Vec<u8>,
    ) {
        if self.options.prefix == LogPrefix::None {
            return;
        }
        out.push(b'<');
        crate::text::push_int(out, u64::from(self.options.facility) * 8 + severity as u64);
        out.push(b'>');
        if self.options.prefix == LogPrefix::Rfc3164 {
            out.extend_from_slice(texts.0.as_bytes());
        } else {
            out.extend_from_slice(b"1 ");
            out.extend_from_slice(texts.1.as_bytes());
            out.push(b'.');
            push_padded(out, at_us.rem_euclid(1_000_000).unsigned_abs(), 6);
        }
        out.extend_from_slice(self.sender.as_bytes());
    }
}

/// All destinations of the log. The writer's thread ends when the sink is dropped.
#[derive(Debug)]
pub(crate) struct Sink {
    targets: Vec<LogTarget>,
    to_writer: SyncSender<(usize, Vec<u8>)>,
    lost: LostLines,
}

/// Count of lines that could not be written.
pub(crate) type LostLines = Arc<Losses>;

/// Thread that writes the log.
#[derive(Debug)]
pub(crate) struct Writer(Receiver<()>);

impl Writer {
    /// Waits until all lines are written, but no longer than `patience`.
    pub(crate) fn join(self, patience: Duration) {
        let _disconnected_or_late = self.0.recv_timeout(patience);
    }
}

impl Sink {
    /// Opens all destinations and starts the thread.
    /// # Errors
    /// As [`open_outputs`].
    pub(crate) fn open(logs: &[Log], lost: LostLines) -> Result<(Self, Writer), LbError> {
        Sink::start(logs, open_outputs(logs)?, lost)
    }

    /// Starts the thread, which writes to `outputs`.
    /// # Errors
    /// [`LbError::Start`] when the thread cannot be created.
    pub(crate) fn start(
        logs: &[Log],
        outputs: Vec<LogOutput>,
        lost: LostLines,
    ) -> Result<(Self, Writer), LbError> {
        let (to_writer, lines) = sync_channel(BUFFERS_WAITING_MAX);
        let thread = std::thread::Builder::new().name("access-log".to_owned());
        let counted = lost.clone();
        let (running, ended) = sync_channel(0);
        let work = move || {
            write(lines, outputs, &counted);
            drop(running);
        };
        thread.spawn(work).map_err(LbError::Start)?;

        let targets = logs.iter().map(LogTarget::new).collect();
        Ok((Sink { targets, to_writer, lost }, Writer(ended)))
    }

    pub(crate) fn targets(&self) -> &[LogTarget] {
        &self.targets
    }

    /// Queues lines for the thread; drops and counts them if the queue is full.
    pub(crate) fn write(&self, target: usize, lines: Vec<u8>) {
        let sent = self.to_writer.try_send((target, lines));
        if let Err(TrySendError::Full((_, lines)) | TrySendError::Disconnected((_, lines))) = sent {
            self.lost.add_stalled(count(&lines));
        }
    }

    pub(crate) fn lost(&self) -> &LostLines {
        &self.lost
    }
}

fn count(lines: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', lines).count() as u64
}

fn write(lines: Receiver<(usize, Vec<u8>)>, mut outputs: Vec<LogOutput>, lost: &LostLines) {
    for (target, bytes) in lines {
        if let Some(output) = outputs.get_mut(target) {
            output.write(&bytes, lost);
        }
    }
}

/// Opens all destinations.
/// # Errors
/// [`LbError`] names the first file that cannot be used. A missing syslog server or daemon is no error: it is connected to later.
pub(crate) fn open_outputs(logs: &[Log]) -> Result<Vec<LogOutput>, LbError> {
    logs.iter().map(|log| LogOutput::open(&log.to)).collect()
}

/// An open destination.
pub(crate) enum LogOutput {
    Stream(Box<dyn Write + Send>),
    Udp(Syslog),
    Unix(PathBuf, Option<UnixDatagram>),
}

impl LogOutput {
    fn open(to: &LogTo) -> Result<Self, LbError> {
        Ok(match to {
            LogTo::Stdout => LogOutput::Stream(Box::new(io::stdout())),
            LogTo::Stderr => LogOutput::Stream(Box::new(io::stderr())),
            LogTo::File(path) => {
                let file = std::fs::OpenOptions::new().append(true).create(true).open(path);
                let failed = |source| LbError::File { path: path.clone(), source };
                LogOutput::Stream(Box::new(file.map_err(failed)?))
            }
            LogTo::Udp(address) => LogOutput::Udp(Syslog::new(address)),
            LogTo::Unix(path) => LogOutput::Unix(path.clone(), unix(path).ok()),
        })
    }

    fn write(&mut self, lines: &[u8], lost: &Losses) {
        match self {
            LogOutput::Stream(to) => {
                if to.write_all(lines).and_then(|()| to.flush()).is_err() {
                    lost.add_stalled(count(lines));
                }
            }
            LogOutput::Udp(server) => {
                lost.add_undeliverable(messages(lines).filter(|m| !server.send(m)).count() as u64);
            }
            LogOutput::Unix(path, socket) => {
                let mut messages = messages(lines);
                while let Some(message) = messages.next() {
                    let Err(error) = send(path, socket, message) else { continue };

                    // A daemon that does not keep up must not block the thread for each line.
                    if error.kind() == io::ErrorKind::WouldBlock {
                        return lost.add_stalled(1 + messages.count() as u64);
                    }
                    lost.add_undeliverable(1);
                }
            }
        }
    }
}

/// Sends a message to a daemon; connects anew if it was restarted.
fn send(path: &Path, socket: &mut Option<UnixDatagram>, message: &[u8]) -> io::Result<()> {
    if socket.as_ref().is_some_and(|s| s.send(message).is_ok()) {
        return Ok(());
    }
    socket.insert(unix(path)?).send(message).map(drop)
}

/// The lines without line breaks, one message each.
fn messages(lines: &[u8]) -> impl Iterator<Item = &[u8]> {
    let lines = lines.split(|b| *b == b'\n').filter(|line| !line.is_empty());
    lines.map(|line| &line[..line.len().min(MESSAGE_MAX)])
}

/// Connects to a syslog daemon, with a timeout so that one that does not keep up cannot block the thread.
fn unix(path: &Path) -> io::Result<UnixDatagram> {
    let socket = UnixDatagram::unbound()?;
    socket.connect(path)?;
    socket.set_write_timeout(Some(Duration::from_secs(1)))?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;

    fn log(to: LogTo) -> Log {
        Log { to, ..Log::default() }
    }

    #[test]
    fn each_line_is_a_datagram() {
        let server = UdpSocket::bind(tocsin_testkit::free_address()).unwrap();
        let to = LogTo::Udp(server.local_addr().unwrap().to_string());
        let (sink, writer) = Sink::open(&[log(to)], Arc::default()).unwrap();
        sink.write(0, b"one\ntwo\n".to_vec());
        let mut space = [0; 64];
        for want in ["one", "two"] {
            let n = server.recv(&mut space).unwrap();
            assert_eq!(&space[..n], want.as_bytes());
        }
        drop(sink);
        writer.join(std::time::Duration::MAX);
    }

    #[test]
    fn a_restarted_daemon_is_connected_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let (sink, writer) = Sink::open(&[log(LogTo::Unix(path.clone()))], Arc::default()).unwrap();
        for round in 0..2 {
            let daemon = UnixDatagram::bind(&path).unwrap();
            sink.write(0, format!("round {round}\n").into_bytes());
            let mut space = [0; 64];
            let n = daemon.recv(&mut space).unwrap();
            assert_eq!(&space[..n], format!("round {round}").as_bytes());
            std::fs::remove_file(&path).unwrap();
        }
        drop(sink);
        writer.join(std::time::Duration::MAX);
    }

    #[test]
    fn lost_lines_are_counted_and_cost_no_other_line() {
        let lost = LostLines::default();
        let full = log(LogTo::File("/dev/full".into()));
        let (sink, writer) = Sink::open(&[full], lost.clone()).unwrap();
        sink.write(0, b"one\ntwo\n".to_vec());
        drop(sink);
        writer.join(std::time::Duration::MAX);
        assert_eq!(lost.lines(), 2);
        // The system reports a missing server only when the next message is sent.
        let bind = |address: &str| UdpSocket::bind(address).unwrap();
        let address = tocsin_testkit::free_address().to_string();
        let mut output = LogOutput::open(&LogTo::Udp(address.clone())).unwrap();
        output.write(b"one\n", &Losses::default());
        let server = bind(&address);
        output.write(b"two\nthree\n", &lost);
        assert_eq!(lost.lines(), 3);
        let mut space = [0; 64];
        let n = server.recv(&mut space).unwrap();
        assert_eq!(&space[..n], b"three");
    }

    #[test]
    fn levels_include_what_is_severe_enough() {
        assert!(Severity::Info.passes(LogLevel::Info) && !Severity::Info.passes(LogLevel::Notice));
        assert!(Severity::Notice.passes(LogLevel::Notice));
        assert!(Severity::Error.passes(LogLevel::Error));
        assert!(!Severity::Notice.passes(LogLevel::Warn));
        assert!(Severity::Emergency.passes(LogLevel::Error));
    }

    #[test]
    fn a_destination_that_cannot_be_used_is_named() {
        let why = |to| open_outputs(&[log(to)]).map(drop).unwrap_err().to_string();
        assert_eq!(why(LogTo::File("/nowhere/x".into())), "cannot use /nowhere/x");
        let later = log(LogTo::Udp("nowhere.invalid:1".into()));
        assert!(open_outputs(&[later]).is_ok());
    }
}
