//! The process: how many clients, as whom, how long it takes to stop, and the alarm when the alerting path is broken.

use std::path::PathBuf;
use std::time::Duration;

use super::keys::Keys;
use super::memory;

/// Short, because the ports are closed until a restarted process binds them. A post of alerts can
/// still time out at one server and succeed at the next.
const STOP_DRAIN: Duration = Duration::from_secs(4);
/// The new process serves meanwhile.
const HANDOVER_DRAIN: Duration = Duration::from_secs(30);

/// Limits and identity of the process.
#[derive(Clone, Debug, PartialEq)]
pub struct Global {
    /// Client connections of the whole process.
    pub maxconn: u32,
    /// Worker threads, 0 for one a CPU.
    pub threads: usize,
    /// Whether to go to the background.
    pub daemon: bool,
    /// File for the process id.
    pub pid_file: Option<PathBuf>,
    /// File that keeps drain, maintenance and weights across restarts.
    pub server_state_file: Option<PathBuf>,
    /// Who the process becomes once its sockets are bound, if it was started as root: a name or a number.
    pub user: Option<String>,
    /// Its group likewise.
    pub group: Option<String>,
    /// Directory out of which nothing can be opened once the sockets are bound.
    pub chroot: Option<PathBuf>,
    /// Longest drain. The default differs between a stop and a handover.
    pub hard_stop_after: Option<Duration>,
    /// Version reported to tools that ask for HAProxy's.
    pub compat_version: String,
    /// Called when the alerting path is broken.
    pub watchdog: Option<Watchdog>,
}

impl Default for Global {
    fn default() -> Self {
        Global {
            maxconn: memory::default_maxconn(),
            threads: 0,
            daemon: false,
            pid_file: None,
            server_state_file: None,
            user: None,
            group: None,
            chroot: None,
            hard_stop_after: None,
            compat_version: "2.6.12".to_owned(),
            watchdog: None,
        }
    }
}

impl Global {
    /// The time that running requests get when the process ends.
    pub(crate) fn drain_limit(&self, is_handover: bool) -> Duration {
        self.hard_stop_after.unwrap_or(if is_handover { HANDOVER_DRAIN } else { STOP_DRAIN })
    }

    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.most("maxconn", &mut self.maxconn);
        keys.number("threads", &mut self.threads);
        keys.flag("daemon", &mut self.daemon);
        keys.path_or_none("pid_file", &mut self.pid_file);
        keys.path_or_none("server_state_file", &mut self.server_state_file);
        keys.word_or_none("user", &mut self.user);
        keys.word_or_none("group", &mut self.group);
        keys.path_or_none("chroot", &mut self.chroot);
        keys.limit_or_auto("hard_stop_after", &mut self.hard_stop_after);
        keys.text("compat_version", &mut self.compat_version);
    }
}

/// A URL that is called when the alerting path is broken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watchdog {
    /// Longest time without a post of alerts, zero for any.
    pub after: Duration,
    /// Where to post the reason.
    pub url: String,
}

impl Watchdog {
    /// One without a URL is none.
    pub(super) fn keys(watchdog: &mut Option<Self>, keys: &mut Keys<'_>) {
        keys.map_if_any("watchdog", watchdog, Watchdog::default, |watchdog, keys| {
            keys.time("after", &mut watchdog.after);
            // Whoever knows it can keep the alarm from being raised.
            keys.secret("url", &mut watchdog.url);
            let is_none = watchdog.url.is_empty();
            keys.refuse(
                is_none && !watchdog.after.is_zero(),
                "watchdog.after is set, but watchdog.url is missing",
            );
            let is_wrong = !is_none && super::url::parts(&watchdog.url).is_none();
            keys.refuse(is_wrong, "the url must be http://HOST/PATH or https://HOST/PATH");
        });
        watchdog.take_if(|watchdog| watchdog.url.is_empty());
    }
}
