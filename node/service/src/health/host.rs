//! Findings about the host of a node or balancer.

use super::{Code, Finding};
use crate::host::{STUCK_AFTER, files, shortage};
use crate::log;

/// Paths that a finding lists.
const PATHS_MAX: usize = 10;

/// What this process observes of its host.
#[derive(Clone, Debug, Default)]
pub struct HostState {
    hung_files: Vec<String>,
    /// Since the start, if the log is in trouble now.
    dropped_log_lines: Option<u64>,
    lacks_threads: bool,
    lacks_descriptors: bool,
}

impl HostState {
    /// The state now.
    #[must_use]
    pub fn observe() -> Self {
        Self {
            hung_files: files::hung(),
            dropped_log_lines: log::STDERR.is_in_trouble().then(|| log::STDERR.dropped()),
            lacks_threads: shortage::THREADS.is_recent(),
            lacks_descriptors: shortage::DESCRIPTORS.is_recent(),
        }
    }

    /// Changes how paths are shown.
    #[must_use]
    pub fn with_paths(self, show: impl FnMut(String) -> String) -> Self {
        Self { hung_files: self.hung_files.into_iter().map(show).collect(), ..self }
    }

    /// `process` is the name of the node, or "the balancer".
    #[must_use]
    pub fn findings(&self, process: &str) -> Vec<Finding> {
        let files = (!self.hung_files.is_empty()).then(|| {
            let (listed, others) = self.hung_files.split_at(self.hung_files.len().min(PATHS_MAX));
            let more = match others.len() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };

            Finding::new(
                Code::FileHangs,
                process,
                &format!("A file system does not respond on {process}."),
                &format!(
                    "Access to {}{more}, or to a file referenced there, hangs. The last valid \
                     contents stay in use, and changes have no effect.",
                    listed.join(", ")
                ),
                "Repair the mount or the disk. No restart is needed.",
            )
        });

        let log = self.dropped_log_lines.map(|lines| {
            Finding::new(
                Code::LogStalled,
                process,
                &format!("The log of {process} cannot be written."),
                &format!("Standard error is blocked or fails. {lines} lines have been dropped."),
                "Check journald, the container's log driver, or the disk of the log file.",
            )
        });

        let threads = self.lacks_threads.then(|| {
            Finding::new(
                Code::ThreadsRefused,
                process,
                &format!("No more threads can be started on {process}."),
                "Within the last minute, a file read or DNS lookup failed because no thread could \
                 be started. A changed secret may not have been loaded.",
                "Raise `TasksMax` of the service, the container's limit of processes, or `ulimit -u`.",
            )
        });

        let descriptors = self.lacks_descriptors.then(|| {
            Finding::new(
                Code::ConnectionsRefused,
                process,
                &format!("Connections to {process} cannot be accepted."),
                "Within the last minute, file descriptors or memory ran out. Incoming alerts are \
                 delayed.",
                "Raise `LimitNOFILE` of the service, or find the clients that hold connections.",
            )
        });
        [files, log, threads, descriptors].into_iter().flatten().collect()
    }
}

/// The finding about a stuck event loop of a node, or of "the balancer".
#[must_use]
pub fn stuck(process: &str, event_loop: &str) -> Finding {
    Finding::new(
        Code::LoopStuck,
        process,
        &format!("The {event_loop} thread of {process} is stuck."),
        &format!(
            "The thread has made no progress for {} s, so `/-/healthy` fails.",
            STUCK_AFTER.as_secs()
        ),
        "Restart the process, unless systemd's watchdog does so first. Then report this as a bug.",
    )
}
