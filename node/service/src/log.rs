//! The queue between a service's threads and its standard error, whose reader may stall.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use rustix::io::Errno;

use crate::host::real_uptime;

/// The longest wait for the reader of one log at exit. The balancer has two logs.
pub const EXIT_WAIT_MAX: Duration = Duration::from_millis(500);

/// Ordinary lines are dropped while so much is queued.
const ORDINARY_MAX_BYTES: usize = 8 << 20;
/// The further room for essential lines.
const RESERVE_BYTES: usize = 4 << 20;
/// A pipe takes so much at once, so that lines of other writers do not cut into a line.
const WRITE_MAX_BYTES: usize = 4096;
/// The pause before a write is repeated that a non-blocking stream has refused.
const RETRY_AFTER: Duration = Duration::from_millis(10);
/// A write that takes this long is reported before any line is lost.
const STALLED_AFTER: Duration = Duration::from_secs(10);
/// A loss is reported for this long.
const LOSS_REPORTED_FOR: Duration = Duration::from_secs(60);

/// The queue of this process.
pub static STDERR: LogQueue = LogQueue::new();

/// Which lines go first when the queue is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Most lines.
    Ordinary,
    /// Audit lines.
    Audit,
    /// Panics, and the reason for an exit.
    Fatal,
}

/// Lines on their way to a stream.
#[derive(Debug)]
pub struct LogQueue {
    state: Mutex<State>,
    queued: Condvar,
    written: Condvar,
}

#[derive(Debug)]
struct State {
    /// Whole lines, joined for one write each.
    chunks: VecDeque<Vec<u8>>,
    /// Including the chunk that is being written.
    bytes: usize,
    has_writer: bool,
    writing_since: Option<Duration>,
    dropped: u64,
    dropped_at: Option<Duration>,
}

impl State {
    fn count_dropped(&mut self, lines: &[u8]) {
        self.dropped += lines.iter().filter(|byte| **byte == b'\n').count() as u64;
        self.dropped_at = Some(real_uptime());
    }
}

impl LogQueue {
    const fn new() -> Self {
        let state = State {
            chunks: VecDeque::new(),
            bytes: 0,
            has_writer: false,
            writing_since: None,
            dropped: 0,
            dropped_at: None,
        };
        Self { state: Mutex::new(state), queued: Condvar::new(), written: Condvar::new() }
    }

    /// Queues whole lines, or drops and counts them. Never waits for the stream.
    pub fn push(&self, lines: &str, priority: Priority) {
        let limit = match priority {
            Priority::Ordinary => ORDINARY_MAX_BYTES,
            Priority::Audit => ORDINARY_MAX_BYTES + RESERVE_BYTES,
            Priority::Fatal => ORDINARY_MAX_BYTES + 2 * RESERVE_BYTES,
        };

        let mut state = self.state.lock();
        if state.bytes >= limit {
            return state.count_dropped(lines.as_bytes());
        }

        let was_idle = state.bytes == 0;
        state.bytes += lines.len();
        match state.chunks.back_mut() {
            Some(last) if last.len() + lines.len() <= WRITE_MAX_BYTES => last.extend(lines.bytes()),
            _ => state.chunks.push_back(lines.into()),
        }

        drop(state);
        if was_idle {
            self.queued.notify_one();
        }
    }

    /// Starts the thread that writes to standard error, unless it runs. Until then lines wait.
    /// # Errors
    /// The thread cannot be started.
    pub fn start_writer(&'static self) -> io::Result<()> {
        self.start_writing_to(write_to_stderr)
    }

    fn start_writing_to(
        &'static self,
        write: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let mut state = self.state.lock();
        if !state.has_writer {
            let thread = std::thread::Builder::new().name("tocsin-stderr".to_owned());
            thread.spawn(move || self.write_all(write))?;
            state.has_writer = true;
        }
        Ok(())
    }

    /// Waits until the queue is empty, but no longer than `patience`.
    pub fn flush(&'static self, patience: Duration) {
        if self.state.lock().bytes > 0 && self.start_writer().is_err() {
            // Without a thread, this is the only way to say why the process ends.
            self.write_here();
        }

        self.written.wait_while_for(&mut self.state.lock(), |state| state.bytes > 0, patience);
    }

    /// Writes the queue on this thread. Only for a process whose writer has not started.
    pub fn write_here(&self) {
        let chunks = std::mem::take(&mut self.state.lock().chunks);
        let _unwritable = chunks.iter().try_for_each(|chunk| write_to_stderr(chunk));
        self.state.lock().bytes = 0;
    }

    /// The number of lines that were lost since the start.
    pub fn dropped(&self) -> u64 {
        self.state.lock().dropped
    }

    /// Whether the stream takes nothing, or lines were lost within the last minute.
    pub fn is_in_trouble(&self) -> bool {
        let state = self.state.lock();
        let age = |at: Duration| real_uptime().saturating_sub(at);

        state.writing_since.is_some_and(|at| age(at) >= STALLED_AFTER)
            || state.dropped_at.is_some_and(|at| age(at) < LOSS_REPORTED_FOR)
    }

    fn write_all(&self, mut write: impl FnMut(&[u8]) -> io::Result<()>) {
        let mut reported = 0;
        loop {
            let chunk = self.next_chunk();
            let result = write(&chunk);

            let mut state = self.state.lock();
            state.bytes -= chunk.len();
            state.writing_since = None;
            if result.is_err() {
                state.count_dropped(&chunk);
            }
            if state.bytes > 0 {
                continue;
            }

            let dropped = state.dropped;
            drop(state);
            if result.is_ok() && dropped > reported {
                tracing::warn!(
                    lines = dropped - reported,
                    "log lines were dropped because standard error was blocked or failed; check \
                     journald or the log driver"
                );
                reported = dropped;
            }
            self.written.notify_all();
        }
    }

    fn next_chunk(&self) -> Vec<u8> {
        let mut state = self.state.lock();
        self.queued.wait_while(&mut state, |state| state.chunks.is_empty());

        state.writing_since = Some(real_uptime());
        state.chunks.pop_front().unwrap_or_default()
    }
}

/// Does not take the lock of [`io::Stderr`], which a stalled write would hold for ever.
fn write_to_stderr(mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match rustix::io::write(io::stderr(), bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => bytes = &bytes[count..],
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => std::thread::park_timeout(RETRY_AFTER),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_stalled_reader_loses_ordinary_lines_first_and_gets_the_rest_in_order() {
        static QUEUE: LogQueue = LogQueue::new();
        let (writes, reader) = mpsc::sync_channel(0);
        let write = move |bytes: &[u8]| writes.send(bytes.to_vec()).map_err(io::Error::other);
        QUEUE.start_writing_to(write).unwrap();

        let line = format!("{}\n", "x".repeat(1023));
        let fitting = ORDINARY_MAX_BYTES / line.len();
        for _ in 0..fitting + 7 {
            QUEUE.push(&line, Priority::Ordinary);
        }
        QUEUE.push("audit\n", Priority::Audit);
        QUEUE.flush(Duration::from_millis(1));
        assert_eq!(QUEUE.dropped(), 7);
        assert!(QUEUE.is_in_trouble());

        let mut read = Vec::new();
        while !read.ends_with(b"audit\n") {
            let chunk = reader.recv_timeout(Duration::from_secs(60)).unwrap();
            assert!(chunk.len() <= WRITE_MAX_BYTES && chunk.ends_with(b"\n"));
            read.extend(chunk);
        }
        assert_eq!(read.len(), fitting * line.len() + "audit\n".len());
    }
}
