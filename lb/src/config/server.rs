//! One server of a backend.

use std::path::PathBuf;
use std::time::Duration;

use tocsin_service::yaml::Field;

use super::CheckOptions;
use super::keys::{Keys, is_host_port};

/// One server.
#[derive(Clone, Debug, PartialEq)]
pub struct ServerOptions {
    /// Its name.
    pub name: String,
    /// No name was configured, so `name` comes from the position in the list.
    pub is_unnamed: bool,
    /// `HOST:PORT`.
    pub address: String,
    /// The family to use if its name has addresses of both.
    pub resolve_prefer: AddressFamily,
    /// Share of the traffic, 0 to 256.
    pub weight: u32,
    /// Streams at once, 0 for no limit.
    pub maxconn: u32,
    /// Requests that may wait for this very server, 0 for no limit.
    pub maxqueue: u32,
    /// Checks of its own; without them the backend's.
    pub health: Option<CheckOptions>,
    /// Used only where no other is up.
    pub backup: bool,
    /// Ramp after it came up.
    pub slow_start: Duration,
    /// Starts in maintenance.
    pub disabled: bool,
    /// Whether it is checked.
    pub check: bool,
    /// TLS towards it, for traffic and checks.
    pub tls: Option<TlsServer>,
}

impl ServerOptions {
    /// A server with all defaults.
    pub fn new(name: &str, address: &str) -> Self {
        ServerOptions {
            name: name.to_owned(),
            is_unnamed: false,
            address: address.to_owned(),
            resolve_prefer: AddressFamily::Auto,
            weight: 1,
            maxconn: 0,
            maxqueue: 0,
            health: None,
            backup: false,
            slow_start: Duration::ZERO,
            disabled: false,
            check: true,
            tls: None,
        }
    }
}

/// A family of IP addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum AddressFamily {
    /// The family with more addresses.
    Auto,
    /// IPv4.
    Ipv4,
    /// IPv6.
    Ipv6,
}

/// TLS towards a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsServer {
    /// PEM of the CA; without it the system's.
    pub ca: Option<PathBuf>,
    /// Name in its certificate; without it the host of its address.
    pub server_name: Option<String>,
    /// PEM of our own certificate.
    pub certificate: Option<PathBuf>,
    /// PEM of our own key.
    pub key: Option<PathBuf>,
    /// Whether its certificate is verified.
    pub verify: bool,
}

impl Default for TlsServer {
    fn default() -> Self {
        TlsServer { ca: None, server_name: None, certificate: None, key: None, verify: true }
    }
}

impl ServerOptions {
    /// The server at this position: an address, or a mapping with one.
    pub(super) fn read(field: &Field<'_>, position: usize, checks: &CheckOptions) -> Option<Self> {
        let mut server = ServerOptions::new(&format!("alertmanager{position}"), "");
        if field.is_scalar() {
            server.is_unnamed = true;
            server.address = field.text()?;
            if !is_host_port(&server.address) {
                field.mistake(format!("{:?} is not HOST:PORT", server.address));
            }
            return Some(server);
        }
        let section = field.section()?;
        if !section.has("address") {
            section.mistake("a server needs an address");
        }
        server.is_unnamed = !section.has("name");
        server.keys(&mut Keys::Read(section), checks);
        Some(server)
    }

    /// `checks` are the backend's, with which its own begin.
    pub(super) fn keys(&mut self, keys: &mut Keys<'_>, checks: &CheckOptions) {
        keys.name(&mut self.name);
        keys.host_port("address", &mut self.address);
        keys.word("resolve_prefer", &mut self.resolve_prefer);
        keys.number("weight", &mut self.weight);
        keys.refuse(self.weight > 256, "weight must be from 0 to 256");
        keys.number("maxconn", &mut self.maxconn);
        keys.number("maxqueue", &mut self.maxqueue);
        keys.flag("backup", &mut self.backup);
        keys.time("slow_start", &mut self.slow_start);
        keys.flag("disabled", &mut self.disabled);
        keys.flag("check", &mut self.check);
        let own = &mut self.health;
        keys.map_if_any("health_check", own, || checks.clone(), CheckOptions::keys);
        keys.map_if_any("tls", &mut self.tls, TlsServer::default, TlsServer::keys);
    }
}

impl TlsServer {
    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.path_or_none("ca_file", &mut self.ca);
        keys.flag("verify", &mut self.verify);
        keys.word_if_any("server_name", &mut self.server_name);
        if keys.file().is_some() || self.certificate.is_some() {
            keys.path_or_none("cert_file", &mut self.certificate);
            keys.path_or_none("key_file", &mut self.key);
        }
        let halves = self.certificate.is_some() != self.key.is_some();
        keys.refuse(halves, "cert_file and key_file must be set together");
    }
}
