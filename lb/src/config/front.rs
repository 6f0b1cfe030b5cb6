//! Frontends: addresses, TLS, users, what is done to requests.

use std::path::PathBuf;
use std::time::Duration;

use tocsin_service::address;
use tocsin_service::network::Network;
use tocsin_service::secret::{HIDDEN, Secret};
use tocsin_service::yaml::{Field, Section, Value};

use super::Timeouts;
use super::keys::{Keys, is_token};

/// A place where clients connect.
#[derive(Clone, Debug, PartialEq)]
pub struct FrontendOptions {
    /// Its name in the log and on the page.
    pub name: String,
    /// Addresses to bind.
    pub bind: Vec<BindOptions>,
    /// TLS, for those of its addresses that do not say their own.
    pub tls: Option<TlsBind>,
    /// Connections at once.
    pub maxconn: u32,
    /// Whether `X-Forwarded-For` is appended.
    pub forward_for: ForwardFor,
    /// Whether `X-Forwarded-Proto` is set.
    pub forwarded_proto: bool,
    /// Name for `Via`, empty for no such header.
    pub via: String,
    /// Users, if only those are served.
    pub basic_auth: Option<BasicAuth>,
    /// Connections without a byte are not logged.
    pub dont_log_null: bool,
    /// Sizes.
    pub limits: Limits,
    /// Deadlines.
    pub timeouts: Timeouts,
    /// Clients that are served; empty for all.
    pub allow: Vec<Network>,
    /// Balancers in front, which must begin each connection with a PROXY header.
    pub proxy_from: Vec<Network>,
    /// Name of the backend.
    pub default_backend: String,
    /// How long the listeners stay open on stop.
    pub shutdown_delay: Duration,
}

impl FrontendOptions {
    /// A frontend with the default settings.
    pub fn named(name: &str) -> Self {
        FrontendOptions {
            name: name.to_owned(),
            bind: vec![BindOptions::new("*:9093")],
            tls: None,
            maxconn: 3000,
            forward_for: ForwardFor {
                enabled: true,
                header: "X-Forwarded-For".to_owned(),
                if_none: false,
                except: Vec::new(),
            },
            forwarded_proto: false,
            via: String::new(),
            basic_auth: None,
            dont_log_null: true,
            limits: Limits::default(),
            timeouts: Timeouts::default(),
            allow: Vec::new(),
            proxy_from: Vec::new(),
            default_backend: "alertmanager_backend".to_owned(),
            shutdown_delay: Duration::ZERO,
        }
    }
}

/// One address to bind, `*:9093`, `[::]:9093` or `HOST:PORT`.
#[derive(Clone, Debug, PartialEq)]
pub struct BindOptions {
    /// As written.
    pub address: String,
    /// TLS for this address; without it the frontend's.
    pub tls: Option<TlsBind>,
    /// Whether connections from `proxy_from` must begin with a PROXY header.
    pub accept_proxy: bool,
    /// Whether HTTP/2 is offered where there is TLS.
    pub http2: bool,
    /// Whether `[::]` takes IPv6 only.
    pub v6only: bool,
    /// Whether it answers with metrics alone, whatever it is asked for; on addresses of the stats page only.
    pub metrics_only: bool,
}

impl BindOptions {
    /// An address with all defaults.
    pub fn new(address: &str) -> Self {
        BindOptions {
            address: address.to_owned(),
            tls: None,
            accept_proxy: true,
            http2: true,
            v6only: false,
            metrics_only: false,
        }
    }

    /// Whether only this host can connect.
    pub(crate) fn is_loopback(&self) -> bool {
        let host = address::split(&self.address).map_or("", |(host, _)| host);

        host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
    }
}

/// Sizes a client may not exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Request line and headers.
    pub header_bytes: usize,
    /// Header lines.
    pub headers: usize,
    /// Request target.
    pub uri_bytes: usize,
    /// Request body.
    pub body_bytes: u64,
    /// Requests on one connection, 0 for no limit.
    pub requests_per_connection: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            header_bytes: 16 << 10,
            headers: 100,
            uri_bytes: 8 << 10,
            body_bytes: 64 << 20,
            requests_per_connection: 0,
        }
    }
}

/// The forwarding header.
#[derive(Clone, Debug, PartialEq)]
pub struct ForwardFor {
    /// Whether it is appended.
    pub enabled: bool,
    /// Its name.
    pub header: String,
    /// Only where the request has none.
    pub if_none: bool,
    /// Clients for whom it is not appended.
    pub except: Vec<Network>,
}

/// Users and their passwords.
#[derive(Clone, Debug, PartialEq)]
pub struct BasicAuth {
    /// File of the form of the node's web configuration: `basic_auth_users`, bcrypt hashes by name.
    pub users_file: Option<PathBuf>,
    /// Further users with their bcrypt hashes.
    pub users: Vec<(String, Secret)>,
    /// Sent to the client.
    pub realm: String,
}

/// TLS offered to clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsBind {
    /// PEM of the certificate and its chain.
    pub certificate: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// Further certificates and keys, for clients that ask for one of their names.
    pub more: Vec<(PathBuf, PathBuf)>,
    /// PEM of the CA of clients.
    pub client_ca: Option<PathBuf>,
    /// Whether clients must have a certificate.
    pub verify: ClientVerify,
    /// TLS 1.3 only.
    pub only_13: bool,
    /// Header that tells the server the common name of the client's certificate; never passed on from a client.
    pub client_header: Option<String>,
}

impl TlsBind {
    /// One certificate for every client.
    pub fn new(certificate: PathBuf, key: PathBuf) -> Self {
        TlsBind { certificate, key, ..TlsBind::default() }
    }
}

/// Whether clients must have a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ClientVerify {
    /// None is asked for.
    #[default]
    None,
    /// One that is given must be good.
    Optional,
    /// A good one must be given.
    Required,
}

impl FrontendOptions {
    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.name(&mut self.name);
        keys.list("bind", &mut self.bind, BindOptions::read, BindOptions::show);
        keys.refuse(self.bind.is_empty(), "bind needs an address such as *:9093");
        let astray = self.bind.iter().any(|bind| bind.metrics_only);
        keys.refuse(astray, "metrics_only is allowed only in stats.bind");
        keys.most("maxconn", &mut self.maxconn);
        keys.map("forward_for", |keys| self.forward_for.keys(keys));
        keys.flag("forwarded_proto", &mut self.forwarded_proto);
        keys.text("via", &mut self.via);
        keys.refuse(
            !is_token(&self.via),
            "via may contain only letters, digits and the characters -_.",
        );
        keys.flag("dont_log_null", &mut self.dont_log_null);
        keys.map("limits", |keys| self.limits.keys(keys));
        keys.map("timeouts", |keys| self.timeouts.keys(keys));
        keys.networks("allow", &mut self.allow);
        keys.networks("proxy_from", &mut self.proxy_from);
        let unproved = self.proxy_from.is_empty() && keys.file().is_some_and(asks_for_proxy);
        keys.refuse(
            unproved,
            "accept_proxy needs proxy_from; list the networks that are trusted to send PROXY \
             headers",
        );
        keys.text("default_backend", &mut self.default_backend);
        keys.time("shutdown_delay", &mut self.shutdown_delay);
        keys.map_if_any("tls", &mut self.tls, TlsBind::default, TlsBind::keys);
        let nobody = || BasicAuth::nobody(&self.name);
        keys.map_if_any("basic_auth", &mut self.basic_auth, nobody, BasicAuth::keys);
        self.basic_auth.take_if(|users| users.is_nobody());
    }
}

/// Whether an address of a frontend says `accept_proxy: true`, and does not just leave it at that.
fn asks_for_proxy(frontend: &Section<'_>) -> bool {
    frontend.list("bind").iter().filter(|field| !field.is_scalar()).any(|field| {
        let bind = field.section_or_empty();
        bind.ignore_unknown();
        bind.has("accept_proxy") && bind.bool_or("accept_proxy", false)
    })
}

impl ForwardFor {
    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.flag("enabled", &mut self.enabled);
        keys.text("header", &mut self.header);
        let is_name = !self.header.is_empty() && is_token(&self.header);
        keys.refuse(!is_name, &format!("{:?} is not a valid HTTP header name", self.header));
        keys.flag("if_none", &mut self.if_none);
        keys.networks("except", &mut self.except);
    }
}

impl Limits {
    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.size("header_bytes", &mut self.header_bytes);
        keys.number("headers", &mut self.headers);
        keys.size("uri_bytes", &mut self.uri_bytes);
        keys.size("body_bytes", &mut self.body_bytes);
        keys.number("requests_per_connection", &mut self.requests_per_connection);
    }
}

impl BindOptions {
    /// An address, or a mapping with one.
    pub(super) fn read(field: &Field<'_>) -> Option<Self> {
        let mut bind = BindOptions::new("");
        if field.is_scalar() {
            bind.address = field.text()?;
            no_address(&bind.address).into_iter().for_each(|wrong| field.mistake(wrong));
            return Some(bind);
        }
        let section = field.section()?;
        if !section.has("address") {
            section.mistake("the bind entry needs an address such as *:9093");
        }
        bind.keys(&mut Keys::Read(section));
        Some(bind)
    }

    pub(super) fn show(&self) -> Value {
        if *self == BindOptions::new(&self.address) {
            return Value::from(self.address.as_str());
        }
        Keys::show(|keys| self.clone().keys(keys))
    }

    fn keys(&mut self, keys: &mut Keys<'_>) {
        let address = |field: &Field<'_>| {
            let text = field.text().filter(|_| !field.is_null())?;
            no_address(&text).into_iter().for_each(|wrong| field.mistake(wrong));
            Some(text)
        };
        keys.value("address", &mut self.address, address, |text| Value::from(text.as_str()));
        keys.flag("http2", &mut self.http2);
        keys.flag("v6only", &mut self.v6only);
        keys.map_if_any("tls", &mut self.tls, TlsBind::default, TlsBind::keys);
        // Said, it asks for networks to believe.
        if keys.file().is_some() || !self.accept_proxy {
            keys.flag("accept_proxy", &mut self.accept_proxy);
        }
        if keys.file().is_some() || self.metrics_only {
            keys.flag("metrics_only", &mut self.metrics_only);
        }
    }
}

/// Why nothing can be bound to this.
pub(super) fn no_address(text: &str) -> Option<String> {
    address::split(text).is_none().then(|| format!("{text:?} is not an address such as *:9093"))
}

impl BasicAuth {
    /// Nobody yet.
    pub(super) fn nobody(realm: &str) -> Self {
        BasicAuth { users_file: None, users: Vec::new(), realm: realm.to_owned() }
    }

    /// Whether no users are named.
    pub(super) fn is_nobody(&self) -> bool {
        self.users_file.is_none() && self.users.is_empty()
    }

    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.path_or_none("users_file", &mut self.users_file);
        keys.text("realm", &mut self.realm);
        let legal = |b: u8| (b' '..=b'~').contains(&b) && b != b'"' && b != b'\\';
        let is_legal = self.realm.bytes().all(legal);
        keys.refuse(
            !is_legal,
            "realm may contain only printable ASCII characters, without double quotes or \
             backslashes",
        );
        if keys.file().is_some() || !self.users.is_empty() {
            let read =
                |field: &Field<'_>| Some(field.entries().into_iter().filter_map(user).collect());
            keys.value("users", &mut self.users, read, |users| {
                let names = users.iter().map(|(name, _)| format!("{name}: {HIDDEN}"));
                Value::List(names.map(|name| Value::from(name.as_str())).collect())
            });
        }
    }
}

fn user((name, hash): (&str, Field<'_>)) -> Option<(String, Secret)> {
    let secret = hash.secret()?;
    if !tocsin_service::web::is_hash(&secret) {
        hash.mistake("not a bcrypt hash; create one with `tocsin secret hash`");
        return None;
    }
    Some((name.to_owned(), secret))
}

impl TlsBind {
    fn keys(&mut self, keys: &mut Keys<'_>) {
        pair(&mut self.certificate, &mut self.key, keys);
        keys.path_or_none("client_ca", &mut self.client_ca);
        keys.word("verify", &mut self.verify);
        let verifies = self.verify != ClientVerify::None;
        keys.refuse(
            verifies && self.client_ca.is_none(),
            "verify needs client_ca, the CA file for verifying client certificates",
        );
        keys.word_of("min_version", &mut self.only_13, &[("TLS12", false), ("TLS13", true)]);
        keys.word_if_any("client_cert_header", &mut self.client_header);
        if let Some(header) = &self.client_header {
            let is_name = !header.is_empty() && is_token(header);
            keys.refuse(!is_name, "client_cert_header must be a valid HTTP header name");
            keys.refuse(!verifies, "client_cert_header needs verify: optional or required");
        }
        keys.maps("certificates", &mut self.more, Default::default, |(certificate, key), keys| {
            pair(certificate, key, keys);
        });
    }
}

/// A certificate and its key.
fn pair(certificate: &mut PathBuf, key: &mut PathBuf, keys: &mut Keys<'_>) {
    keys.path("cert_file", certificate);
    keys.path("key_file", key);
    let is_missing = [certificate, key].iter().any(|path| path.as_os_str().is_empty());
    keys.refuse(is_missing, "TLS needs cert_file and key_file");
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    const SERVERS: &str = "backends: [{name: b, servers: ['a:1']}]\n";
    const HASH: &str = "$2b$10$abcdefghijklmnopqrstuu5Tz0eyRXa8p1J0nGv7kF8tqQkMeSmIa";

    fn read(front: &str) -> Result<FrontendOptions, String> {
        let text = format!("frontends:\n  - name: f\n{front}{SERVERS}");
        parse(&text, "lb.yml").map(|c| c.frontends[0].clone()).map_err(|e| e.to_string())
    }

    #[track_caller]
    fn refused(front: &str, why: &str) {
        let error = read(front).expect_err(front);
        assert!(error.contains(why), "{why:?} not in {error}");
    }

    #[test]
    fn an_address_may_have_settings_of_its_own() {
        let front = read(
            "    bind:\n      - '*:80'\n      - {address: '*:443', http2: false, v6only: true, \
             tls: {cert_file: /c, key_file: /k, min_version: TLS13, certificates: [{cert_file: /d, key_file: /l}]}}\n",
        )
        .unwrap();
        assert_eq!(front.bind[0], BindOptions::new("*:80"));
        let tls = front.bind[1].tls.as_ref().unwrap();
        assert!(tls.only_13 && !front.bind[1].http2 && front.bind[1].v6only);
        assert_eq!(tls.more, [("/d".into(), "/l".into())]);
    }

    #[test]
    fn users_are_kept_secret() {
        let front = read(&format!("    basic_auth: {{users: {{ann: {HASH}}}}}\n")).unwrap();
        let auth = front.basic_auth.unwrap();
        assert_eq!((auth.users.len(), auth.realm.as_str()), (1, "f"));
        assert!(!format!("{auth:?}").contains("$2b"));
        refused("    basic_auth: {users: {ann: plain}}\n", "not a bcrypt hash");
    }

    #[test]
    fn what_does_not_fit_is_told() {
        refused("    bind: [{address: '*:1', accept_proxy: true}]\n", "needs proxy_from");
        refused("    bind: [{tls: {}}]\n", "needs an address");
        refused("    bind: [{address: '*:1', metrics_only: true}]\n", "only in stats.bind");
        refused("    tls: {cert_file: /c}\n", "needs cert_file and key_file");
        refused("    tls: {cert_file: /c, key_file: /k, verify: required}\n", "needs client_ca");
        let header = "    tls: {cert_file: /c, key_file: /k, client_cert_header: X-CN}\n";
        refused(header, "needs verify");
        refused("    bind: []\n", "needs an address");
        refused("    via: 'a b'\n", "via may contain only");
        refused("    forward_for: {except: [ten]}\n", "not an IP address");
        refused("    forward_for: {header: 'a:'}\n", "not a valid HTTP header name");
    }
}
