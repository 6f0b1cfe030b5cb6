//! A line `server` or `default-server`.

use super::Settings;
use super::global::GlobalSection;
use super::line::{LeftKind, UnconvertedLine, duration, quoted};

#[derive(Clone, Debug, Default)]
pub(super) struct ServerLine {
    pub(super) name: String,
    /// `HOST:PORT`, or `HOST` until all sections are read.
    pub(super) address: String,
    pub(super) has_port: bool,
    /// Where its checks go, if not where its traffic does.
    pub(super) check_port: Option<String>,
    pub(super) options: Settings,
    pub(super) tls: Option<Settings>,
    pub(super) checked: bool,
}

/// What the words after a server's address say.
#[derive(Clone, Debug, Default)]
pub(super) struct ServerWords {
    pub(super) settings: Settings,
    pub(super) tls: Settings,
    pub(super) is_tls: Option<bool>,
    pub(super) checked: Option<bool>,
    /// Where its checks go, if not where its traffic does.
    pub(super) check_port: Option<String>,
    /// Whether it names one of [`GlobalSection::private_resolvers`].
    pub(super) has_private_resolver: Option<bool>,
    /// Words that were dropped: the server does its work without them.
    pub(super) without: Vec<String>,
}

/// Why a server is out whose checks do not go where its traffic does.
pub(super) const OTHER_PORT: &str = "health checks on another port are not supported; remove the \
                                     `port` option";

/// Words without a value that can be dropped.
const PLAIN: [&str; 8] = [
    "agent-check",
    "check-send-proxy",
    "enabled",
    "no-tls-tickets",
    "no-verifyhost",
    "non-stick",
    "stick",
    "tfo",
];
/// Words with a value that can be dropped.
const VALUED: [&str; 20] = [
    "agent-addr",
    "agent-inter",
    "agent-port",
    "agent-send",
    "alpn",
    "check-alpn",
    "check-proto",
    "check-sni",
    "ciphers",
    "ciphersuites",
    "cookie",
    "id",
    "log-proto",
    "minconn",
    "on-marked-up",
    "pool-low-conn",
    "pool-max-conn",
    "pool-purge-delay",
    "proto",
    "resolve-net",
];

/// Words after a server's address.
pub(super) fn server_options(
    words: &[&str],
    global: &GlobalSection,
) -> std::result::Result<ServerWords, UnconvertedLine> {
    let mut read = ServerWords::default();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let mut value = || words.next().map_or("", |w| *w);
        let ServerWords { settings, tls, .. } = &mut read;
        let mut set = |key, value: &str| settings.push((key, value.to_owned()));
        match *word {
            "check" => read.checked = Some(true),
            "no-check" => read.checked = Some(false),
            "backup" => set("backup", "true"),
            "disabled" => set("disabled", "true"),
            "weight" => set("weight", value()),
            "maxconn" => set("maxconn", value()),
            "maxqueue" => set("maxqueue", value()),
            "slowstart" => set("slow_start", &duration(value(), "ms")?),
            "inter" => set("interval", &duration(value(), "ms")?),
            "fastinter" => set("fast_interval", &duration(value(), "ms")?),
            "downinter" => set("down_interval", &duration(value(), "ms")?),
            "fall" => set("fall", value()),
            "rise" => set("rise", value()),
            "on-marked-down" if value() == "shutdown-sessions" => set("on_marked_down", "shutdown"),
            "observe" => set("mode", value()),
            "error-limit" => set("error_limit", value()),
            "on-error" => set("on_error", value()),
            "port" => read.check_port = Some(value().to_owned()),
            "ssl" => read.is_tls = Some(true),
            "no-ssl" => read.is_tls = Some(false),
            "check-ssl" => {}
            "no-check-ssl" => set("tls", "false"),
            "verify" => tls.push(("verify", (value() != "none").to_string())),
            "verifyhost" => tls.push(("verifyhost", quoted(value()))),
            "ca-file" => match value() {
                // As if nothing were said.
                "@system-ca" => {}
                file => tls.push(("ca_file", global.authorities(file))),
            },
            "crt" => {
                let file = global.certificate(value());
                tls.push(("cert_file", file.clone()));
                tls.push(("key_file", file));
            }
            "sni" => {
                let name = value().strip_circumfix("str(", ')');
                let Some(name) = name else {
                    return out("only a fixed SNI name is supported; use `sni str(NAME)`");
                };
                tls.push(("server_name", quoted(name)));
            }
            "resolve-prefer" => set("resolve_prefer", value()),
            "resolvers" => {
                read.has_private_resolver = Some(global.private_resolvers.contains(value()));
            }
            // Names are looked up before each check, by the system.
            "init-addr" | "resolve-opts" => {
                value();
            }
            word if PLAIN.contains(&word) => read.without.push(word.to_owned()),
            word if VALUED.contains(&word) => {
                value();
                read.without.push(word.to_owned());
            }
            other => {
                return out(&format!("the option {other:?} is not supported; remove the option"));
            }
        }
    }
    Ok(read)
}

impl ServerWords {
    /// What is said of TLS to a server, in our words.
    pub(super) fn tls(&self, default: &Settings, global: &GlobalSection) -> Settings {
        let mut tls = default.clone();
        over(&mut tls, &self.tls);
        let mut take = |key| Some(tls.remove(tls.iter().position(|(k, _)| *k == key)?).1);
        let verify = take("verify").map_or(!global.believes_servers, |word| word == "true");
        let host = take("verifyhost");
        if !tls.iter().any(|(key, _)| *key == "server_name") {
            tls.extend(host.map(|host| ("server_name", host)));
        }
        if !verify {
            tls.push(("verify", "false".to_owned()));
        }
        tls
    }
}

/// Puts settings over others.
pub(super) fn over(settings: &mut Settings, more: &Settings) {
    settings.retain(|(key, _)| !more.iter().any(|(k, _)| k == key));
    settings.extend(more.iter().cloned());
}

/// A server that would not be what it was.
pub(super) fn out<T>(why: &str) -> std::result::Result<T, UnconvertedLine> {
    let why = format!("the server is omitted: {why}");
    Err(UnconvertedLine { number: 0, line: String::new(), why, kind: LeftKind::Traffic })
}
