//! The balancer's configuration, complete and checked. A file for each part of `lb.yml`: its shape, its defaults, how it is read.

mod back;
mod check;
mod flag;
mod flags;
mod front;
mod global;
mod keys;
mod log;
mod memory;
mod read;
mod server;
mod show;
mod socket;
mod stats;
mod timeouts;
pub(crate) mod url;

use keys::Keys;

pub use back::{AlertMode, AlertOptions, BackendOptions, Balance, RetryOn};
pub use check::{CheckMode, CheckOptions, InitialHealth, Observe, ObserveMode, OnError};
pub use flag::{BadServer, ServerFlag, from_flags};
pub use flags::{Action, Flags, SetupFlags};
pub use front::{
    BasicAuth, BindOptions, ClientVerify, ForwardFor, FrontendOptions, Limits, TlsBind,
};
pub use global::{Global, Watchdog};
pub(crate) use keys::{is_host_port, is_name, word};
pub(crate) use log::FACILITIES;
pub use log::{Log, LogFormat, LogLevel, LogPrefix, LogTo};
pub(crate) use read::document;
pub use read::{load, parse};
pub use server::{AddressFamily, ServerOptions, TlsServer};
pub use socket::{AdminSocket, Level};
pub use stats::{AdminMode, StatsOptions};
pub use timeouts::Timeouts;

/// The whole configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Limits and identity of the process.
    pub global: Global,
    /// Where the access log goes; one line each to every one.
    pub log: Vec<Log>,
    /// The admin socket, if one is wanted.
    pub admin_socket: Option<AdminSocket>,
    /// Where clients connect.
    pub frontends: Vec<FrontendOptions>,
    /// Pools of servers.
    pub backends: Vec<BackendOptions>,
    /// The stats listener, if one is wanted.
    pub stats: Option<StatsOptions>,
}

impl Default for Config {
    /// The default settings, without servers.
    fn default() -> Self {
        Config {
            global: Global::default(),
            log: vec![Log::default()],
            admin_socket: Some(AdminSocket::default()),
            frontends: vec![FrontendOptions::named("alertmanager_frontend")],
            backends: vec![BackendOptions::named("alertmanager_backend")],
            stats: Some(StatsOptions::default()),
        }
    }
}

impl Config {
    /// Names every section. What the file says for all frontends and backends is where theirs begin, and is shown with each.
    fn keys(&mut self, keys: &mut Keys<'_>) {
        let mut timeouts = Timeouts::default();
        if keys.file().is_some() {
            keys.map("timeouts", |keys| timeouts.keys(keys));
        }
        keys.map("global", |keys| {
            self.global.keys(keys);
            keys.maps("log", &mut self.log, Log::default, Log::keys);
            Watchdog::keys(&mut self.global.watchdog, keys);
        });
        keys.map_or_null("admin_socket", &mut self.admin_socket, AdminSocket::keys);
        let frontend = || FrontendOptions {
            timeouts,
            default_backend: String::new(),
            ..FrontendOptions::named("alertmanager_frontend")
        };
        let backend =
            || BackendOptions { timeouts, ..BackendOptions::named("alertmanager_backend") };
        keys.maps("frontends", &mut self.frontends, frontend, FrontendOptions::keys);
        keys.maps("backends", &mut self.backends, backend, BackendOptions::keys);
        keys.map_or_null("stats", &mut self.stats, StatsOptions::keys);
        if keys.file().is_some() {
            if self.frontends.is_empty() {
                self.frontends.push(frontend());
            }
            if self.backends.is_empty() {
                self.backends.push(backend());
            }
        }
    }
}
