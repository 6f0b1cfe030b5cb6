//! A line `bind`: addresses, and what is offered there.

use super::global::GlobalSection;
use super::line::{LeftKind, UnconvertedLine};
use super::proxy::{Proxy, carried_without};
use super::{Result, Settings, address, traffic};

/// An address, with what is said about it beside.
#[derive(Clone, Debug, Default)]
pub(super) struct BindLine {
    pub(super) address: String,
    pub(super) accepts_proxy: bool,
    pub(super) settings: Settings,
    pub(super) tls: Settings,
}

/// Words without a value that can be dropped.
const PLAIN: [&str; 12] = [
    "allow-0rtt",
    "defer-accept",
    "no-ca-names",
    "no-sslv3",
    "no-tls-tickets",
    "no-tlsv10",
    "no-tlsv11",
    "prefer-client-ciphers",
    "ssl-skip-self-issued-ca",
    "tfo",
    "transparent",
    "v4v6",
];
/// Words with a value that can be dropped.
const VALUED: [&str; 16] = [
    "backlog",
    "ciphers",
    "ciphersuites",
    "curves",
    "ecdhe",
    "id",
    "maxconn",
    "name",
    "nice",
    "npn",
    "process",
    "shards",
    "ssl-max-ver",
    "tcp-ut",
    "thread",
    "tls-ticket-keys",
];
/// Those that nobody misses.
const UNSAID: [&str; 2] = ["name", "v4v6"];

impl Proxy {
    pub(super) fn bind(&mut self, address: &str, rest: &[&str], global: &GlobalSection) -> Result {
        let addresses = address::to_listen_on(address)?;
        let mut bind = BindLine::default();
        let mut certificates = Vec::new();
        let mut is_tls = false;
        let mut http2 = false;
        let mut only_13 = global.only_tls13;
        let mut without = Vec::new();
        let mut words = rest.iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().map_or("", |w| *w);
            match *word {
                "ssl" => is_tls = true,
                "crt" => certificates.push(global.certificate(value())),
                "ca-file" => bind.tls.push(("client_ca", global.authorities(value()))),
                "verify" => bind.tls.push(("verify", value().to_owned())),
                "ssl-min-ver" => match value() {
                    "TLSv1.3" => only_13 = true,
                    "TLSv1.0" | "TLSv1.1" | "TLSv1.2" => only_13 = false,
                    _ => {
                        return traffic(
                            "this ssl-min-ver is not supported; use TLSv1.2 or TLSv1.3",
                        );
                    }
                },
                "force-tlsv13" | "no-tlsv12" => only_13 = true,
                "alpn" => http2 = value().split(',').any(|p| p == "h2"),
                "accept-proxy" => {
                    self.accepts_proxy = true;
                    bind.accepts_proxy = true;
                }
                "v6only" => bind.settings.push(("v6only", "true".to_owned())),
                word if PLAIN.contains(&word) => without.push(word.to_owned()),
                word if VALUED.contains(&word) => {
                    value();
                    without.push(word.to_owned());
                }
                _ => {
                    return traffic(&format!(
                        "the address is omitted: the bind option {word:?} is not supported; \
                         remove the option"
                    ));
                }
            }
        }
        if is_tls {
            let Some((first, more)) = certificates.split_first() else {
                return traffic("`ssl` needs a certificate; add `crt FILE`");
            };
            if only_13 {
                bind.tls.push(("min_version", "TLS13".to_owned()));
            }
            // HAProxy keeps certificate and key in one file, or beside each other.
            bind.tls.insert(0, ("key_file", first.clone()));
            bind.tls.insert(0, ("cert_file", first.clone()));
            if !more.is_empty() {
                let pair = |c: &String| format!("{{cert_file: {c}, key_file: {c}}}");
                let pairs: Vec<_> = more.iter().map(pair).collect();
                bind.tls.push(("certificates", format!("[{}]", pairs.join(", "))));
            }
            if !http2 {
                bind.settings.push(("http2", "false".to_owned()));
            }
        } else if !bind.tls.is_empty() || !certificates.is_empty() {
            return traffic(
                "the line has certificate options, but TLS is off; add `ssl`, or remove the \
                 options",
            );
        }
        for address in addresses {
            // There one address may be bound twice; both lead here.
            if !self.binds.iter().any(|other| other.address == address) {
                self.binds.push(BindLine { address, ..bind.clone() });
            }
        }
        if without.iter().any(|word| word == "transparent") {
            let why = "the option `transparent` is ignored; to bind an address that this host \
                       does not have yet, set net.ipv4.ip_nonlocal_bind=1 with sysctl";
            let kind = LeftKind::Adapted;
            return Err(UnconvertedLine {
                number: 0,
                line: String::new(),
                why: why.to_owned(),
                kind,
            });
        }
        without.retain(|word| !UNSAID.contains(&word.as_str()));
        carried_without(&without)
    }
}
