//! Appends events to a file or to standard output. Each such output has a queue of its own, so one
//! that hangs delays no other output.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tocsin_service::host::{Job, Subject, files};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tracing::error;

use super::QUEUE_MAX;
use super::counts::EventCounts;

/// The recorder's handle of the output.
pub(super) struct FileOutput {
    events: mpsc::Sender<Event>,
    task: JoinHandle<()>,
}

/// A line with its end. Counted when dropped, also if it never gets its turn.
struct Event {
    line: Bytes,
    kind: &'static str,
    output: Arc<str>,
    counts: Arc<EventCounts>,
    is_written: bool,
}

impl Drop for Event {
    fn drop(&mut self) {
        self.counts.record(self.kind, &self.output, self.is_written.then_some(self.line.len()));
    }
}

enum Destination {
    Stdout,
    /// Opened anew when the path has another file or none, as after a rotation.
    File(PathBuf, File),
}

impl FileOutput {
    /// Waits for the file, so no event loop may call this function.
    /// # Errors
    /// The file cannot be opened.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let subject = Subject::File(path.to_owned());
        let own = path.to_owned();
        let open = Job::new(subject.clone(), files::WRITE_DEADLINE, move || append(&own));

        Ok(Self::start(subject, Destination::File(path.to_owned(), open.run_blocking()??)))
    }

    pub(super) fn stdout() -> Self {
        Self::start(Subject::File("/dev/stdout".into()), Destination::Stdout)
    }

    fn start(subject: Subject, destination: Destination) -> Self {
        let (events, queue) = mpsc::channel(QUEUE_MAX);
        Self { events, task: tokio::spawn(write_all(queue, subject, destination)) }
    }

    /// Queues a line, unless the queue is full.
    pub(super) fn queue(
        &self,
        line: &Bytes,
        kind: &'static str,
        output: &Arc<str>,
        counts: &Arc<EventCounts>,
    ) {
        let _counted_as_error = self.events.try_send(Event {
            line: line.clone(),
            kind,
            output: Arc::clone(output),
            counts: Arc::clone(counts),
            is_written: false,
        });
    }

    /// Writes the queue, then ends.
    pub(super) async fn close(self) {
        drop(self.events);
        let _panic_is_logged = self.task.await;
    }
}

async fn write_all(mut queue: mpsc::Receiver<Event>, subject: Subject, destination: Destination) {
    let destination = Arc::new(Mutex::new(destination));

    loop {
        let mut batch = Vec::new();
        if queue.recv_many(&mut batch, QUEUE_MAX).await == 0 {
            return;
        }

        let destination = Arc::clone(&destination);
        let write = move || batch.into_iter().for_each(|event| destination.lock().record(event));
        let _reported_as_hung = Job::new(subject.clone(), files::WRITE_DEADLINE, write).run().await;
    }
}

impl Destination {
    fn record(&mut self, mut event: Event) {
        let result = self.write(&event.line);
        event.counts.set_failure(&event.output, result.as_ref().err().map(ToString::to_string));

        match result {
            Ok(()) => event.is_written = true,
            Err(error) => error!(
                component = "eventrecorder",
                event_type = event.kind,
                output = %event.output,
                %error,
                "cannot write an event to the event recorder's output"
            ),
        }
    }

    /// One call for each line, because other programs may read the file meanwhile.
    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let Self::File(path, file) = self else { return io::stdout().lock().write_all(line) };
        if !is_in_place(path, file) {
            *file = append(path)?;
        }

        file.write_all(line)
    }
}

fn is_in_place(path: &Path, file: &File) -> bool {
    let named = path.metadata().map(|found| (found.dev(), found.ino()));
    let open = file.metadata().map(|found| (found.dev(), found.ino()));
    matches!((named, open), (Ok(named), Ok(open)) if named == open)
}

fn append(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).open(path)
}
