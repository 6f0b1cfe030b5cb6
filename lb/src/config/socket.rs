//! The admin socket.

use std::path::PathBuf;
use std::time::Duration;

use tocsin_service::yaml::Value;

use super::keys::Keys;

/// The admin socket.
#[derive(Clone, Debug, PartialEq)]
pub struct AdminSocket {
    /// Its path.
    pub path: PathBuf,
    /// Permission bits.
    pub mode: u32,
    /// `USER`, `USER:GROUP` or `:GROUP` to whom it is given.
    pub owner: Option<String>,
    /// What its clients may do.
    pub level: Level,
    /// Idle clients are dropped after it.
    pub timeout: Duration,
    /// Clients at once.
    pub maxconn: usize,
    /// Whether the path was asked for: if so, failing to bind it is an error.
    pub given: bool,
}

/// What a client of the admin socket may do; each may do what the ones before may.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Level {
    /// Reads.
    User,
    /// Also clears counters and sees sessions.
    Operator,
    /// Also changes state.
    Admin,
}

impl Default for AdminSocket {
    fn default() -> Self {
        AdminSocket {
            path: PathBuf::from("/run/tocsin-lb/lb.sock"),
            mode: 0o660,
            owner: None,
            level: Level::Admin,
            timeout: Duration::from_secs(30),
            maxconn: 10,
            given: false,
        }
    }
}

impl AdminSocket {
    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        if let Some(section) = keys.file() {
            self.given = section.has("path");
        }
        // The default path is tried, one that is named must work.
        if self.given {
            keys.path("path", &mut self.path);
        }
        keys.parsed("mode", &mut self.mode, octal, |mode| Value::from(format!("0{mode:o}")));
        keys.word_or_none("owner", &mut self.owner);
        keys.word("level", &mut self.level);
        keys.limit("timeout", &mut self.timeout);
        keys.most("maxconn", &mut self.maxconn);
    }
}

fn octal(text: &str) -> Result<u32, String> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777);
    mode.ok_or_else(|| format!("{text:?} is not an octal mode such as \"0660\""))
}
