//! What a `frontend`, `backend`, `listen` or `defaults` says, line by line.

use std::net::SocketAddr;

use super::bind::BindLine;
use super::check::Check;
use super::global::{self, GlobalSection};
use super::line::{LeftKind, UnconvertedLine, duration, is_zero};
use super::server::{OTHER_PORT, ServerLine, ServerWords, out, over, server_options};
use super::{NO_EQUIVALENT, Result, Settings, UNSUPPORTED, adapted, address, harmless, traffic};
use crate::config::is_name;

/// Settings that `defaults` hands down.
#[derive(Clone, Debug, Default)]
pub(super) struct Proxy {
    pub(super) name: String,
    /// Its first line, with its number.
    pub(super) at: (usize, String),
    pub(super) kind: SectionKind,
    /// Whether a line of it was left out that changes traffic.
    pub(super) lacks: bool,
    pub(super) says_mode: bool,
    /// Whether the last that it says is HTTP.
    pub(super) is_http: bool,
    pub(super) timeouts: Settings,
    pub(super) maxconn: Option<String>,
    pub(super) binds: Vec<BindLine>,
    pub(super) accepts_proxy: bool,
    pub(super) default_backend: Option<String>,
    /// Whether an unconditional `use_backend` has said which: nothing after it counts.
    pub(super) is_decided: bool,
    pub(super) forward_for: Option<ForwardForOption>,
    /// The `X-Forwarded-Proto` of clients without TLS, and of those with it.
    pub(super) forwarded_proto: [Option<String>; 2],
    /// Whether that comes to telling servers how the client came.
    pub(super) tells_proto: bool,
    pub(super) auth: Option<Auth>,
    /// Names of tests that are understood.
    pub(super) acls: Vec<(String, String)>,
    /// Paths at which it answers with HAProxy's metrics.
    pub(super) metrics: Vec<String>,
    /// Whether the exporter comes before any `http-request auth`; `stats auth` does not cover it.
    pub(super) public_metrics: bool,
    pub(super) monitor_uri: Option<String>,
    /// Number and text of the line `monitor-uri`.
    pub(super) monitor_at: (usize, String),
    pub(super) is_disabled: bool,
    /// Whether it logs where the section `global` says.
    pub(super) logs_globally: bool,
    /// Where else it logs.
    pub(super) logs: Vec<Settings>,
    pub(super) retry_on: Option<String>,
    pub(super) all_backups: Option<bool>,
    pub(super) separate_errors: bool,
    pub(super) dont_log_null: bool,
    pub(super) balance: Option<String>,
    pub(super) connections: Option<Connections>,
    pub(super) retries: Option<String>,
    pub(super) redispatch: Option<bool>,
    pub(super) check: Check,
    pub(super) default_server: Settings,
    /// What else holds for servers that do not say otherwise.
    pub(super) default_words: ServerWords,
    pub(super) servers: Vec<ServerLine>,
    pub(super) stats: StatsLines,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum SectionKind {
    #[default]
    Defaults,
    Frontend,
    Backend,
    Listen,
}

/// A realm, and its users with their hashes.
pub(super) type Auth = (String, Vec<(String, String)>);

/// What becomes of ties between clients and servers.
const NOT_TIED: &str = "sticky sessions are not used, because all nodes share the same alerts and \
                        silences";
const UNKNOWN_ALGORITHM: &str =
    "this balancing algorithm is not supported; use roundrobin, leastconn, first or random";
/// Most servers of one line.
const SERVERS_MAX: u16 = 256;

/// Whether a test of an `acl` may be asked for by a line that is understood.
fn is_understood(test: &[&str]) -> bool {
    match test {
        [test] => *test == "ssl_fc" || test.starts_with("http_auth("),
        ["path" | "path_beg", path] => is_path(path),
        _ => false,
    }
}

fn is_path(text: &str) -> bool {
    text.starts_with('/') && !text.contains(' ')
}

/// Why a monitor path is left out.
pub(super) const OWN_HEALTH: &str = "only a plain monitor-uri on the stats port is supported; \
                                     remove this line, and point the monitor at /-/healthy or \
                                     /-/ready on the stats port";

/// Why one list of users is left out.
pub(super) const TWO_LISTS: &str = "requests cannot be checked against two lists of users; merge \
                                    the users into one userlist";

/// What `option forwardfor` says.
#[derive(Clone, Debug, Default)]
pub(super) struct ForwardForOption {
    pub(super) if_none: bool,
    pub(super) header: Option<String>,
    pub(super) except: Vec<String>,
}

/// Whose connections are used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Connections {
    All,
    Clients,
    /// In a frontend those to clients are closed, in a backend those to servers.
    None,
}

#[derive(Clone, Debug, Default)]
pub(super) struct StatsLines {
    pub(super) enabled: bool,
    pub(super) uri: Option<String>,
    pub(super) refresh: Option<String>,
    pub(super) admin: Admin,
    pub(super) users: Vec<(String, String)>,
    pub(super) realm: Option<String>,
}

/// Who may change state on the page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Admin {
    #[default]
    Nobody,
    /// Those who meet a condition.
    Some,
    /// Whoever may see it.
    All,
}

/// Settings of a proxy for which there is no need here.
const UNNEEDED: [&str; 23] = [
    "backlog",
    "capture",
    "clitcpka-cnt",
    "clitcpka-idle",
    "clitcpka-intvl",
    "compression",
    "declare",
    "description",
    "email-alert",
    "error-log-format",
    "force-persist",
    "fullconn",
    "hash-type",
    "id",
    "ignore-persist",
    "log-format",
    "log-format-sd",
    "log-tag",
    "max-keep-alive-queue",
    "srvtcpka-cnt",
    "srvtcpka-idle",
    "srvtcpka-intvl",
    "unique-id-format",
];
/// Options for which there is no need here: they are always so, or concern how HAProxy works inside.
const UNNEEDED_OPTIONS: [&str; 24] = [
    "abortonclose",
    "contstats",
    "disable-h2-upgrade",
    "dontlog-normal",
    "http-buffer-request",
    "http-ignore-probes",
    "http-no-delay",
    "http-pretend-keepalive",
    "http-restrict-req-hdr-names",
    "httpslog",
    "idle-close-on-response",
    "independent-streams",
    "log-health-checks",
    "logasap",
    "nolinger",
    "persist",
    "prefer-last-server",
    "socket-stats",
    "splice-auto",
    "splice-request",
    "splice-response",
    "tcp-smart-accept",
    "tcp-smart-connect",
    "tcplog",
];

/// Names what of a line was dropped.
pub(super) fn carried_without(words: &[String]) -> Result {
    match words {
        [] => Ok(()),
        words => adapted(&format!("unsupported options are ignored: {}", words.join(", "))),
    }
}

impl Proxy {
    /// The section that gets the requests of its clients.
    pub(super) fn leads_to(&self) -> Option<&str> {
        match self.kind {
            SectionKind::Defaults | SectionKind::Backend => None,
            SectionKind::Frontend => self.default_backend.as_deref(),
            SectionKind::Listen => Some(self.default_backend.as_ref().unwrap_or(&self.name)),
        }
    }

    /// Something about the section as a whole.
    pub(super) fn note(&self, kind: LeftKind, why: &str) -> UnconvertedLine {
        let (number, line) = self.at.clone();
        UnconvertedLine { number, line, why: why.to_owned(), kind }
    }

    pub(super) fn line(&mut self, words: &[&str], global: &GlobalSection) -> Result {
        match words {
            ["disabled"] => self.is_disabled = true,
            ["enabled"] => self.is_disabled = false,
            ["load-server-state-from-file", "global"] => {}
            ["load-server-state-from-file" | "server-state-file-name", ..] => {
                return harmless(
                    "backends have no state files of their own; global.server_state_file stores \
                     the state of all backends",
                );
            }
            ["log", "global"] => self.logs_globally = true,
            ["log", target, rest @ ..] => self.logs.push(global::log(target, rest)?),
            ["no", "log"] => {
                self.logs_globally = false;
                self.logs.clear();
            }
            ["mode", mode] => {
                self.says_mode = true;
                self.is_http = *mode == "http";
            }
            ["maxconn", n] => self.maxconn = Some((*n).to_owned()).filter(|n| !is_zero(n)),
            ["timeout", name, time] => return self.timeout(name, time),
            ["retries", n] => self.retries = Some((*n).to_owned()),
            ["option", name, rest @ ..] => return self.option(name, rest, true),
            ["no", "option", name, rest @ ..] => return self.option(name, rest, false),
            ["bind", address, rest @ ..] => return self.bind(address, rest, global),
            ["default_backend" | "use_backend", _] if self.is_decided => {}
            ["default_backend", name] => self.default_backend = Some((*name).to_owned()),
            ["balance", words @ ..] => return self.balance(words),
            ["http-check", rest @ ..] => return self.check.http_rule(rest),
            ["tcp-check", rest @ ..] => return Check::tcp_rule(rest),
            ["default-server", rest @ ..] => {
                let words = server_options(rest, global)?;
                let without = words.without.clone();
                over(&mut self.default_server, &words.settings);
                over(&mut self.default_words.tls, &words.tls);
                self.default_words.is_tls = words.is_tls.or(self.default_words.is_tls);
                self.default_words.has_private_resolver =
                    words.has_private_resolver.or(self.default_words.has_private_resolver);
                self.default_words.checked = words.checked.or(self.default_words.checked);
                return carried_without(&without);
            }
            ["server", name, address, rest @ ..] => {
                return self.server(&[(*name).to_owned()], address, rest, global);
            }
            ["server-template", prefix, numbers, address, rest @ ..] => {
                let (first, last) = numbers.split_once('-').unwrap_or(("1", numbers));
                let (Ok(first), Ok(last)) = (first.parse::<u16>(), last.parse::<u16>()) else {
                    return traffic(
                        "the server count is invalid; use a number such as 3 or a range such as \
                         1-3",
                    );
                };
                if first > last || last - first >= SERVERS_MAX {
                    return traffic(&format!(
                        "a server-template must create 1 to {SERVERS_MAX} servers; correct the \
                         count"
                    ));
                }
                let names: Vec<_> = (first..=last).map(|n| format!("{prefix}{n}")).collect();
                return self.server(&names, address, rest, global);
            }
            ["stats", "http-request", "auth", rest @ ..] => {
                self.stats.enabled = true;
                let (realm, users) = self.auth(rest, global)?;
                (self.stats.realm, self.stats.users) = (Some(realm), users);
            }
            ["stats", rest @ ..] => return self.stats(rest),
            ["retry-on", words @ ..] => self.retry_on = Some(words.join(", ")),
            ["acl", name, test @ ..]
                if is_understood(test) && !self.acls.iter().any(|(other, _)| other == name) =>
            {
                self.acls.push(((*name).to_owned(), test.join(" ")));
            }
            ["http-request", "auth", rest @ ..] => {
                let auth = self.auth(rest, global)?;
                if self.auth.as_ref().is_some_and(|(_, users)| *users != auth.1) {
                    return traffic(TWO_LISTS);
                }
                self.auth = Some(auth);
            }
            ["http-request", "use-service", "prometheus-exporter", rest @ ..] => {
                let asked = self.condition(rest);
                let path = match asked.as_ref().map(|(test, wanted)| (test.split_once(' '), wanted))
                {
                    _ if rest.is_empty() => "/metrics",
                    Some((Some(("path" | "path_beg", path)), true)) if is_path(path) => path,
                    _ => {
                        return traffic(
                            "the exporter supports only a path condition; use `if { path /metrics \
                             }`",
                        );
                    }
                };
                self.metrics.push(path.to_owned());
                // An earlier line that was left out may have kept clients away.
                self.public_metrics |= self.auth.is_none() && !self.lacks;
            }
            ["http-request", "set-header", name, proto @ ("http" | "https"), rest @ ..]
                if name.eq_ignore_ascii_case("x-forwarded-proto") =>
            {
                let asked = self.condition(rest);
                let for_whom = match asked.as_ref().map(|(test, wanted)| (test.as_str(), wanted)) {
                    _ if rest.is_empty() => 0..2,
                    Some(("ssl_fc", true)) => 1..2,
                    Some(("ssl_fc", false)) => 0..1,
                    _ => {
                        return traffic(
                            "ssl_fc is the only supported condition for X-Forwarded-Proto; use \
                             `if { ssl_fc }`",
                        );
                    }
                };
                self.forwarded_proto[for_whom].fill(Some((*proto).to_owned()));
            }
            ["http-reuse", "safe" | "aggressive" | "always"] => {}
            ["http-reuse", "never"] => self.reuse(Connections::Clients, true),
            ["errorfile" | "errorfiles", ..] => {
                return harmless("the balancer uses its built-in error pages");
            }
            ["cookie" | "stick" | "stick-table" | "appsession", ..] => {
                return adapted(NOT_TIED);
            }
            ["monitor-uri", path] if is_path(path) && !path.contains(['?', ';']) => {
                self.monitor_uri = Some((*path).to_owned());
            }
            ["monitor-uri" | "monitor", ..] => return traffic(OWN_HEALTH),
            // Without a condition it is for all.
            ["use_backend", name] => {
                self.default_backend = Some((*name).to_owned());
                self.is_decided = true;
            }
            ["use_backend", ..] => {
                return traffic(
                    "conditional routing is not supported; give each backend its own frontend \
                     with default_backend",
                );
            }
            [word, ..] if UNNEEDED.contains(word) => {
                return harmless(NO_EQUIVALENT);
            }
            _ => return traffic(UNSUPPORTED),
        }
        Ok(())
    }

    fn timeout(&mut self, name: &str, time: &str) -> Result {
        let key = match name {
            "http-request" => "http_request",
            "http-keep-alive" => "http_keep_alive",
            "client" => "client",
            "connect" => "connect",
            "queue" => "queue",
            "server" => "server",
            "check" => "check",
            "tunnel" | "client-fin" | "server-fin" | "tarpit" => {
                return harmless("the balancer does not use this timeout");
            }
            _ => return traffic("this timeout is unknown; correct its name, or remove the line"),
        };
        let may_mean_seconds = time.parse::<u64>().is_ok_and(|number| (1..1000).contains(&number));
        let time = duration(time, "ms")?;
        self.timeouts.retain(|(k, _)| *k != key);
        // There a 0 is no limit for these, and for the others as if the line were not there.
        if matches!(key, "client" | "connect" | "server") || !is_zero(&time) {
            self.timeouts.push((key, time));
        }

        if may_mean_seconds {
            return adapted(
                "a timeout without a unit counts milliseconds, as in HAProxy; if you mean seconds, \
                 correct the value in the result",
            );
        }
        Ok(())
    }

    fn option(&mut self, name: &str, rest: &[&str], on: bool) -> Result {
        match (name, rest) {
            ("httplog" | "http-use-htx" | "tcpka" | "clitcpka" | "srvtcpka", _) => {}
            ("dontlognull", []) => self.dont_log_null = on,
            ("http-server-close", []) => self.reuse(Connections::Clients, on),
            ("httpclose" | "forceclose", []) => self.reuse(Connections::None, on),
            ("http-keep-alive", []) => self.reuse(Connections::All, on),
            ("forwardfor", rest) => return self.forward(rest),
            ("redispatch", []) => self.redispatch = Some(on),
            // How many tries a server has before another one is asked.
            ("redispatch", [tries]) => {
                self.redispatch = Some(on && !is_zero(tries));
                if !matches!(*tries, "0" | "1" | "-1") {
                    return adapted(
                        "the redispatch interval is ignored; every retry goes to another server",
                    );
                }
            }
            ("httpchk", rest) => return self.check.http(rest, on),
            ("tcp-check", []) => self.check.tcp(),
            ("log-separate-errors", []) => self.separate_errors = on,
            (name, _) if UNNEEDED_OPTIONS.contains(&name) => {
                return harmless(NO_EQUIVALENT);
            }
            ("allbackups", []) => self.all_backups = Some(on),
            _ if !on => {}
            _ => return traffic(UNSUPPORTED),
        }
        Ok(())
    }

    /// Each of these options takes the place of the others; without it only itself.
    fn reuse(&mut self, connections: Connections, on: bool) {
        if on {
            self.connections = Some(connections);
        } else if self.connections == Some(connections) {
            self.connections = Some(Connections::All);
        }
    }

    /// Words after `option forwardfor`; nothing is left of an earlier one.
    fn forward(&mut self, words: &[&str]) -> Result {
        let mut words = words.iter();
        let forward = self.forward_for.insert(ForwardForOption::default());
        while let Some(word) = words.next() {
            match (*word, words.len()) {
                ("if-none", _) => forward.if_none = true,
                ("except", 1..) => {
                    forward.except.extend(words.next().map(|w| (*w).to_owned()));
                }
                ("header", 1..) => forward.header = words.next().map(|w| (*w).to_owned()),
                _ => {
                    return traffic(
                        "forwardfor supports only `except NETWORK`, `header NAME` and `if-none`; \
                         remove the other arguments",
                    );
                }
            }
        }
        Ok(())
    }

    /// What a condition such as `if !{ ssl_fc }` asks, and the answer that it wants.
    fn condition(&self, words: &[&str]) -> Option<(String, bool)> {
        let (word, test) = words.split_first()?;
        let test = test.join(" ");
        let (test, is_not) = match test.strip_prefix('!') {
            Some(test) => (test.trim_start(), true),
            None => (&*test, false),
        };
        let wanted = match *word {
            "if" => !is_not,
            "unless" => is_not,
            _ => return None,
        };
        let named = |name: &str| self.acls.iter().find(|(acl, _)| acl == name);
        let test = match test.strip_circumfix("{ ", " }") {
            Some(test) => test.to_owned(),
            None => named(test)?.1.clone(),
        };
        Some((test, wanted))
    }

    /// `[realm R] unless …` with a list of users.
    fn auth(
        &self,
        words: &[&str],
        global: &GlobalSection,
    ) -> std::result::Result<Auth, UnconvertedLine> {
        let (realm, rest) = match words {
            ["realm", realm, rest @ ..] => (*realm, rest),
            rest => (self.name.as_str(), rest),
        };
        let asked = self.condition(rest).filter(|(_, wanted)| !wanted);
        let list = asked.as_ref().and_then(|(test, _)| test.strip_prefix("http_auth("));
        let list = list.and_then(|list| list.strip_suffix(')'));
        let found = global.lists.iter().find(|(name, ..)| Some(&**name) == list);
        match found {
            None => traffic(
                "the condition is unsupported or the userlist is unknown; use `http-request auth \
                 unless { http_auth(LIST) }`, and define the userlist above this section",
            ),
            Some((_, _, false)) => traffic(
                "the userlist has passwords that are not bcrypt hashes; create new hashes with \
                 `tocsin secret hash`",
            ),
            Some((_, users, _)) if users.is_empty() => {
                traffic("the userlist is empty; add a user, or remove this rule")
            }
            Some((_, users, _)) => Ok((realm.to_owned(), users.clone())),
        }
    }

    fn balance(&mut self, words: &[&str]) -> Result {
        let [name, ..] = words else { return traffic(UNKNOWN_ALGORITHM) };
        let is_tied = match name.split('(').next().unwrap_or_default() {
            name @ ("roundrobin" | "leastconn" | "first" | "random") => {
                self.balance = Some(name.to_owned());
                return Ok(());
            }
            "static-rr" => false,
            "source" | "uri" | "url_param" | "hdr" | "rdp-cookie" | "hash" => true,
            _ => return traffic(UNKNOWN_ALGORITHM),
        };
        self.balance = Some("roundrobin".to_owned());
        if is_tied { adapted(NOT_TIED) } else { Ok(()) }
    }

    /// Servers of these names at one address.
    fn server(
        &mut self,
        names: &[String],
        address: &str,
        rest: &[&str],
        global: &GlobalSection,
    ) -> Result {
        if !names.iter().all(|name| is_name(name)) {
            return traffic(
                "the server name is invalid; use only letters, digits and the characters -_.:",
            );
        }
        if address.starts_with('_') {
            return out(
                "SRV records are not supported; list the servers, or use HOST:PORT with a host \
                 name that resolves to all of them",
            );
        }

        let words = server_options(rest, global)?;
        let (address, port) = match address::of_server(address) {
            Ok(read) => read,
            Err(left) => return out(&left.why),
        };
        // Without a port it gets one once all sections are read.
        if port.is_some() && words.check_port.as_deref().is_some_and(|p| Some(p) != port) {
            return out(OTHER_PORT);
        }
        let default = &self.default_words;
        let is_tls = words.is_tls.or(default.is_tls) == Some(true);
        if !is_tls && !words.tls.is_empty() {
            return out(
                "the line has TLS options, but TLS is off; add `ssl`, or remove the options",
            );
        }
        let tls = is_tls.then(|| words.tls(&default.tls, global));
        // What is left of verify is that there is to be none.
        let is_said = |(key, _): &(&str, String)| matches!(*key, "server_name" | "verify");
        let is_nameless = tls.as_ref().is_some_and(|tls| !tls.iter().any(is_said));
        let checked = words.checked.or(default.checked) == Some(true);
        self.servers.extend(names.iter().map(|name| ServerLine {
            name: name.clone(),
            address: address.clone(),
            has_port: port.is_some(),
            check_port: words.check_port.clone(),
            options: words.settings.clone(),
            tls: tls.clone(),
            checked,
        }));

        let has_private_resolver = words.has_private_resolver.or(default.has_private_resolver);
        if has_private_resolver == Some(true) && address.parse::<SocketAddr>().is_err() {
            return traffic(
                "the balancer uses the system's resolver instead of this name server; make sure \
                 that the system can resolve the host name, then remove `resolvers` from the line",
            );
        }
        if is_nameless {
            return traffic(
                "Tocsin always verifies the name in the server's certificate; specify the \
                 expected name with `sni str(NAME)` or `verifyhost NAME`",
            );
        }
        carried_without(&words.without)
    }

    fn stats(&mut self, rest: &[&str]) -> Result {
        self.stats.enabled = true;
        match rest {
            ["enable"] | ["show-legends" | "show-desc" | "show-node", ..] => {}
            ["uri", uri] => self.stats.uri = Some((*uri).to_owned()),
            ["refresh", time] => self.stats.refresh = Some(duration(time, "s")?),
            ["admin", "if", "TRUE"] => self.stats.admin = Admin::All,
            ["admin", ..] => {
                self.stats.admin = self.stats.admin.max(Admin::Some);
                return adapted(
                    "the condition is ignored, and admin actions require the admin token instead; \
                     `sudo tocsin lb token` prints the token",
                );
            }
            ["realm", realm] => self.stats.realm = Some((*realm).to_owned()),
            ["auth", pair] => {
                let Some((name, password)) = pair.split_once(':') else {
                    return traffic("the password is missing; use `stats auth USER:PASSWORD`");
                };
                let Some(hash) = tocsin_service::web::hash(password) else {
                    return traffic(
                        "the password cannot be hashed; use a password of 1 to 72 bytes",
                    );
                };
                self.stats.users.push((name.to_owned(), hash));
            }
            ["hide-version", ..] => {
                return harmless("the stats dashboard always shows the version");
            }
            _ => {
                return traffic(
                    "this stats setting is not supported; remove the line if you do not need it",
                );
            }
        }
        Ok(())
    }
}
