//! `haproxy.cfg` into our YAML. What has no equivalent is named, line by line; nothing is guessed.

mod address;
mod bind;
mod check;
mod emit;
mod global;
mod join;
mod joined;
mod line;
mod proxy;
mod report;
mod server;

use bind::BindLine;
use std::collections::BTreeSet;

use global::GlobalSection;
pub use joined::{JoinedFiles, files_of};
pub use line::{LeftKind, UnconvertedLine};
use line::{Words, words};
use proxy::{Proxy, SectionKind};
use server::{OTHER_PORT, ServerLine};

use crate::config::{self, is_name};

/// What a file became.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Converted {
    /// Our YAML.
    pub yaml: String,
    /// Lines that are not in it.
    pub left: Vec<UnconvertedLine>,
    /// Whether it has servers.
    pub balances: bool,
}

impl Converted {
    /// Whether a line was left out that changes what happens to traffic.
    pub fn changes_traffic(&self) -> bool {
        self.left.iter().any(|l| l.kind == LeftKind::Traffic)
    }
}

/// Keys of ours with their values as YAML.
type Settings = Vec<(&'static str, String)>;

/// What is known of the servers from elsewhere.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Nodes {
    /// The path below which they answer, such as `/alerts`; empty for none.
    pub prefix: String,
    /// Whether they ask for passwords, of which checks have none.
    pub have_users: bool,
}

/// Translates the text of a `haproxy.cfg`.
pub fn convert(text: &str) -> Converted {
    convert_for(text, &Nodes::default())
}

/// As [`convert`], with checks that these servers pass.
pub fn convert_for(text: &str, nodes: &Nodes) -> Converted {
    let mut reader = Reader::default();
    reader.global.private_resolvers = private_resolvers(text);
    for (number, line) in (1..).zip(text.lines()) {
        let words = words(line);
        if !words.is_empty() {
            reader.line(number, line.trim(), &words);
        }
    }
    reader.finish(nodes)
}

/// See [`GlobalSection::private_resolvers`]. A section may follow the servers that name it.
fn private_resolvers(text: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut section = String::new();

    for line in text.lines().map(words) {
        match &line[..] {
            [keyword, name] if keyword == "resolvers" => section.clone_from(name),
            [keyword, _, address, ..] if keyword == "nameserver" && !address.ends_with(":53") => {
                found.insert(section.clone());
            }
            _ => {}
        }
    }
    found
}

#[derive(Debug, Default)]
struct Reader {
    global: GlobalSection,
    /// Each `defaults` with its name; the last holds for what follows and names none.
    defaults: Vec<(String, Proxy)>,
    proxies: Vec<Proxy>,
    section: Section,
    left: Vec<UnconvertedLine>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Section {
    #[default]
    None,
    /// One that is not needed here.
    Unneeded,
    Global,
    Defaults,
    Proxy,
    Users,
}

const NO_EQUIVALENT: &str = "the balancer has no equivalent setting, and works without one";
const UNSUPPORTED: &str = "this directive is not supported; remove the line if you do not need it, \
                           or keep HAProxy in front of the nodes";

/// Why a line could not be translated.
type Result = std::result::Result<(), UnconvertedLine>;

fn harmless(why: &str) -> Result {
    Err(UnconvertedLine {
        number: 0,
        line: String::new(),
        why: why.to_owned(),
        kind: LeftKind::Operation,
    })
}

fn adapted(why: &str) -> Result {
    Err(UnconvertedLine {
        number: 0,
        line: String::new(),
        why: why.to_owned(),
        kind: LeftKind::Adapted,
    })
}

fn traffic<T>(why: &str) -> std::result::Result<T, UnconvertedLine> {
    Err(UnconvertedLine {
        number: 0,
        line: String::new(),
        why: why.to_owned(),
        kind: LeftKind::Traffic,
    })
}

/// The section whose lines are being read.
fn open<'a>(
    section: Section,
    defaults: &'a mut [(String, Proxy)],
    proxies: &'a mut [Proxy],
) -> Option<&'a mut Proxy> {
    match section {
        Section::Defaults => defaults.last_mut().map(|(_, defaults)| defaults),
        Section::Proxy => proxies.last_mut(),
        _ => None,
    }
}

impl Reader {
    fn line(&mut self, number: usize, line: &str, words: &Words) {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let result = match words.as_slice() {
            ["global", ..] => self.enter(Section::Global),
            [word, ..] if has_variable(line, &words) => {
                let why = "environment variables are not expanded; replace the variable with its \
                           value";
                if *word == "log" { harmless(why) } else { traffic(why) }
            }
            ["defaults", name @ ..] => {
                let base = match name {
                    [.., "from", base] => self.defaults(Some(base)),
                    _ => Some(Proxy::default()),
                };
                let name = name.first().copied().unwrap_or_default().to_owned();
                self.defaults.push((name, base.unwrap_or_default()));
                self.enter(Section::Defaults)
            }
            ["frontend", name, rest @ ..] => self.begin(SectionKind::Frontend, name, rest),
            ["backend", name, rest @ ..] => self.begin(SectionKind::Backend, name, rest),
            ["listen", name, rest @ ..] => self.begin(SectionKind::Listen, name, rest),
            ["userlist", name, ..] => {
                self.global.lists.push(((*name).to_owned(), Vec::new(), true));
                self.enter(Section::Users)
            }
            ["resolvers", ..] => {
                self.section = Section::Unneeded;
                adapted(
                    "the balancer resolves host names with the system's resolver, not with these \
                     name servers",
                )
            }
            ["peers" | "cache" | "program" | "mailers" | "ring" | "http-errors", ..] => {
                self.section = Section::Unneeded;
                harmless("this type of section is not supported")
            }
            ["fcgi-app" | "crt-store", ..] => {
                self.section = Section::None;
                traffic("this type of section is not supported; remove the section")
            }
            words => match self.section {
                Section::Global => self.global.line(words),
                Section::Defaults | Section::Proxy => {
                    let proxy = open(self.section, &mut self.defaults, &mut self.proxies);
                    proxy.map_or(Ok(()), |proxy| {
                        if let ["monitor-uri", ..] = words {
                            proxy.monitor_at = (number, line.to_owned());
                        }
                        proxy.line(words, &self.global)
                    })
                }
                Section::Users => user(words, self.global.lists.last_mut()),
                Section::Unneeded => {
                    harmless("the balancer does not use the settings of this section")
                }
                Section::None => {
                    traffic("this line is not inside a supported section; move or remove the line")
                }
            },
        };
        if self.proxies.last().is_some_and(|proxy| proxy.at.0 == 0) {
            self.proxies.iter_mut().rev().take(1).for_each(|p| p.at = (number, line.to_owned()));
        }
        if let Err(left) = result {
            if left.kind == LeftKind::Traffic
                && let Some(proxy) = open(self.section, &mut self.defaults, &mut self.proxies)
            {
                proxy.lacks = true;
            }
            self.left.push(UnconvertedLine { number, line: line.to_owned(), ..left });
        }
    }

    fn enter(&mut self, section: Section) -> Result {
        self.section = section;
        Ok(())
    }

    /// What the `defaults` of that name say, or the last ones.
    fn defaults(&self, name: Option<&str>) -> Option<Proxy> {
        let mut all = self.defaults.iter().rev();
        all.find(|(own, _)| name.is_none_or(|n| n == own)).map(|(_, defaults)| defaults.clone())
    }

    fn begin(&mut self, kind: SectionKind, name: &str, rest: &[&str]) -> Result {
        self.section = Section::Proxy;
        let from = match rest {
            ["from", defaults] => Some(*defaults),
            _ => None,
        };
        let defaults = self.defaults(from);
        let known = from.is_none() || defaults.is_some();
        let defaults = defaults.unwrap_or_default();
        self.proxies.push(Proxy { name: name.to_owned(), kind, ..defaults });
        match rest {
            _ if !is_name(name) => traffic(
                "the section name is invalid; use only letters, digits and the characters -_.:",
            ),
            [] => Ok(()),
            ["from", _] if known => Ok(()),
            _ => traffic(
                "only `from NAME`, with the name of an earlier defaults section, may follow the \
                 section name; correct or remove the extra arguments",
            ),
        }
    }

    fn finish(mut self, nodes: &Nodes) -> Converted {
        self.left.extend(unused(&mut self.proxies));
        let (stats, others) = join::page(&mut self.proxies);
        self.left.extend(others);
        self.left.extend(closed(&mut self.proxies));
        self.left.extend(ports(&mut self.proxies));
        self.left.extend(join::join(&mut self.proxies, nodes));
        self.proxies.iter_mut().for_each(|p| p.check.suit(nodes));
        let notes: Vec<_> = self.proxies.iter().flat_map(notes).collect();
        self.left.extend(notes);
        self.left.extend(shared(&self.proxies, &stats));
        let astray: Vec<_> = self.proxies.iter().filter_map(|p| astray(p, &self.proxies)).collect();
        self.left.extend(astray);
        let (logs, others) = join::logs(&self.global.logs, &self.proxies);
        self.global.logs = logs;
        self.left.extend(others);
        self.left.sort_by_key(|left| left.number);
        if self.proxies.iter().any(|p| p.separate_errors) {
            let key = ("separate_errors", "true".to_owned());
            self.global.logs.iter_mut().for_each(|log| log.push(key.clone()));
        }
        let balances = self.proxies.iter().any(|p| !p.servers.is_empty());
        let yaml = emit::yaml(&self.global, &self.proxies, &stats);
        let mut converted = Converted { yaml, left: self.left, balances };
        let whole =
            |why| UnconvertedLine { number: 0, line: String::new(), why, kind: LeftKind::Traffic };
        if converted.changes_traffic() {
            return converted;
        }
        if !balances {
            let why = "there is nothing to balance, because no section has servers; add a backend \
                       with a `server` line for each node"
                .to_owned();
            converted.left.push(whole(why));
        } else if let Err(mistakes) = config::parse(&converted.yaml, "lb.yml") {
            let why = format!(
                "the converted configuration is invalid; correct the HAProxy setting that causes \
                 this error: {}",
                mistakes.summary()
            );
            converted.left.push(whole(why));
        }
        converted
    }
}

/// Takes out the sections that HAProxy does not start, those that are not for HTTP, and backends that serve nobody.
fn unused(proxies: &mut Vec<Proxy>) -> Vec<UnconvertedLine> {
    let mut left = Vec::new();
    proxies.retain(|proxy| {
        let is_empty = proxy.servers.is_empty() && !proxy.stats.enabled && !proxy.lacks;
        let (kind, why) = match proxy.kind {
            _ if proxy.is_disabled => (LeftKind::Operation, "the section is disabled"),
            _ if proxy.says_mode && !proxy.is_http => (
                LeftKind::Traffic,
                "the section is omitted, because only HTTP is balanced; set `mode http`, or keep \
                 this service on HAProxy",
            ),
            SectionKind::Backend if is_empty => (LeftKind::Operation, "the backend has no servers"),
            _ => return true,
        };
        left.push(proxy.note(kind, why));
        false
    });
    left
}

/// Takes out the frontends that lead nowhere: here they would lead to the first backend.
/// If there is no other one, they stay with their addresses and rights: a file without frontends would open the default one.
fn closed(proxies: &mut Vec<Proxy>) -> Vec<UnconvertedLine> {
    let is_closed = |p: &Proxy| {
        p.kind != SectionKind::Backend && p.default_backend.is_none() && p.servers.is_empty()
    };
    let is_open = proxies.iter().any(|p| p.kind != SectionKind::Backend && !is_closed(p));
    let (kind, why) = match is_open {
        true => {
            (LeftKind::Operation, "the frontend has no default_backend, so it forwards no requests")
        }
        false => (
            LeftKind::Traffic,
            "the frontend has no default_backend, and no other frontend has one; add \
             `default_backend NAME`",
        ),
    };
    let note = |proxy: &Proxy| match proxy.kind {
        SectionKind::Listen => {
            proxy.note(kind, "the section has no usable server, so it forwards no requests")
        }
        _ => proxy.note(kind, why),
    };

    let mut all = Vec::from_iter(proxies.iter().filter(|proxy| is_closed(proxy)).map(note));
    if let Some(backend) = proxies.iter().find(|p| p.kind == SectionKind::Backend)
        && proxies.iter().all(|p| p.kind == SectionKind::Backend)
    {
        all.push(backend.note(
            LeftKind::Traffic,
            "no frontend is defined, so the balancer would serve the first backend on port 9093; \
             add a frontend with `bind` and `default_backend`",
        ));
    }
    proxies.retain(|p| !is_open || !is_closed(p));
    all
}

/// Gives servers without a port that of the clients' connections, as HAProxy does. They are left out where that is not one port.
fn ports(proxies: &mut [Proxy]) -> Vec<UnconvertedLine> {
    let mut left = Vec::new();
    for at in 0..proxies.len() {
        let fronts = proxies.iter().filter(|p| p.leads_to() == Some(&proxies[at].name));
        let binds = fronts.flat_map(|p| &p.binds);
        let mut ports: Vec<_> =
            binds.map(|b| b.address.rsplit(':').next().map(str::parse::<u16>)).collect();
        ports.dedup();
        let port = match ports[..] {
            [Some(Ok(port))] => Some(port.to_string()),
            _ => None,
        };
        let Proxy { servers, at: (number, line), .. } = &mut proxies[at];
        servers.retain_mut(|server| {
            if server.has_port {
                return true;
            }
            let why = match &port {
                None => {
                    "the address has no port, and the frontends do not listen on exactly one \
                     port; add a port to the address"
                }
                Some(port) if server.check_port.as_ref().is_some_and(|p| p != port) => OTHER_PORT,
                Some(port) => {
                    server.address = format!("{}:{port}", server.address);
                    return true;
                }
            };
            let why = format!("server {} is omitted: {why}", server.name);
            left.push(UnconvertedLine {
                number: *number,
                line: line.clone(),
                why,
                kind: LeftKind::Traffic,
            });
            false
        });
    }
    left
}

/// Addresses that two sections have: there the system gives each client to one of them.
fn shared(proxies: &[Proxy], stats: &join::StatsSection) -> Vec<UnconvertedLine> {
    let plain = |bind: &BindLine| match bind.address.rsplit_once(':') {
        Some(("" | "*" | "0.0.0.0", port)) => format!("*:{port}"),
        _ => bind.address.clone(),
    };
    let mut seen: Vec<_> = stats.metrics.iter().map(plain).collect();
    let mut left = Vec::new();
    for proxy in stats.page.iter().chain(proxies) {
        let own: Vec<_> = proxy.binds.iter().map(plain).collect();
        if let Some(address) = own.iter().find(|address| seen.contains(address)) {
            let why =
                format!("another section also binds {address}; give each section its own address");
            left.push(proxy.note(LeftKind::Traffic, &why));
        }
        seen.extend(own);
    }
    left
}

/// What a section means that HAProxy did not mean by it.
fn notes(proxy: &Proxy) -> Vec<UnconvertedLine> {
    let mut notes = Vec::new();
    let mut note = |kind, why| notes.push(proxy.note(kind, why));
    if !proxy.says_mode {
        note(
            LeftKind::Adapted,
            "without mode http, HAProxy forwards plain TCP; Tocsin always handles the traffic as \
             HTTP",
        );
    }
    if proxy.stats.enabled {
        note(LeftKind::Adapted, join::BESIDE_TRAFFIC);
    }
    if !proxy.metrics.is_empty() {
        note(
            LeftKind::Traffic,
            "metrics are served only on the stats port; move the prometheus-exporter rule to the \
             stats section or to a frontend of its own, and scrape that port",
        );
    }
    let said = |server: &ServerLine| -> Settings {
        let keys = server.options.iter().filter(|(key, _)| emit::BACKEND_KEYS.contains(key));
        keys.cloned().collect()
    };
    if proxy.servers.array_windows().any(|[one, next]| said(one) != said(next)) {
        note(
            LeftKind::Adapted,
            "on-marked-down and observe cannot differ between servers; the first value applies to \
             the whole backend",
        );
    }
    notes
}

/// Whether HAProxy would put something from its environment there: it does so within double quotes, and in addresses.
fn has_variable(line: &str, words: &[&str]) -> bool {
    let address = match words {
        ["bind" | "log", address, ..] | ["server", _, address, ..] => address,
        _ => "",
    };
    address.contains('$') || line.split('"').skip(1).step_by(2).any(|quoted| quoted.contains('$'))
}

/// A frontend whose backend is nowhere, or has become the page.
fn astray(proxy: &Proxy, all: &[Proxy]) -> Option<UnconvertedLine> {
    let wanted = proxy.leads_to()?;
    if all.iter().any(|other| other.kind != SectionKind::Frontend && other.name == wanted) {
        return None;
    }
    let why = format!(
        "there is no backend {wanted:?} with servers; define that backend, or correct \
         default_backend"
    );
    Some(proxy.note(LeftKind::Traffic, &why))
}

/// Name, users with their hashes, and whether all of them can be carried.
type UserList = (String, Vec<(String, String)>, bool);

/// A line of a `userlist`.
fn user(words: &[&str], list: Option<&mut UserList>) -> Result {
    let Some((_, users, whole)) = list else {
        return traffic("this line is not inside a userlist section; move or remove the line");
    };
    match words {
        ["user", name, "password", hash, ..] if hash.starts_with("$2") => {
            users.push(((*name).to_owned(), (*hash).to_owned()));
            Ok(())
        }
        ["user", name, "insecure-password", password, ..] => {
            match tocsin_service::web::hash(password) {
                Some(hash) => {
                    users.push(((*name).to_owned(), hash));
                    Ok(())
                }
                None => traffic("the password cannot be hashed; use a password of 1 to 72 bytes"),
            }
        }
        ["group", ..] => {
            harmless("user groups are not supported; all users of a userlist have the same access")
        }
        _ => {
            *whole = false;
            traffic(
                "only bcrypt password hashes are supported; create one with `tocsin secret hash`",
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{AdminMode, CheckMode, Level};

    const GUIDE: &str = include_str!("../../../tests/golden/guide_haproxy.cfg");

    #[test]
    fn the_guides_file_becomes_our_defaults() {
        let converted = convert(GUIDE);
        assert!(!converted.changes_traffic(), "{:?}", converted.left);
        let left: Vec<_> = converted.left.iter().map(|l| l.line.as_str()).collect();
        let socket = "stats socket /run/haproxy/admin.sock mode 660 level admin";
        let process = ["daemon", "chroot /var/lib/haproxy", socket];
        assert_eq!(left, [&process[..], &["user haproxy", "group haproxy"]].concat());
        let config = config::parse(&converted.yaml, "lb.yml").unwrap_or_else(|e| panic!("{e}"));
        let mut wanted = config::Config::default();
        let socket = wanted.admin_socket.as_mut().unwrap();
        assert_eq!(socket.path.to_str(), Some(global::DEFAULT_SOCKET));
        socket.given = true;
        assert_eq!(socket.level, Level::Admin);
        wanted.stats.as_mut().unwrap().admin = AdminMode::Any;
        wanted.backends[0].keep_alive = false;
        wanted.backends[0].servers = (1..=3)
            .map(|n| {
                let address = format!("203.0.113.{}:9093", 9 + n);
                config::ServerOptions::new(&format!("alertmanager{n}"), &address)
            })
            .collect();
        assert_eq!(config, wanted, "{}", converted.yaml);
    }

    #[test]
    fn checks_suit_the_nodes() {
        let nodes = Nodes { prefix: "/alerts".to_owned(), have_users: true };
        let check = |lines: &str| {
            let text = format!("backend b\n{lines} server a 1.2.3.4:5 check\n");
            let converted = convert_for(&text, &nodes);
            let config = config::parse(&converted.yaml, "lb.yml").unwrap_or_else(|e| panic!("{e}"));
            let check = config.backends[0].check.clone();
            (check.path, if check.mode == CheckMode::Http { check.expect } else { Vec::new() })
        };
        assert_eq!(check(""), ("/alerts/-/healthy".to_owned(), Vec::new()));
        let given = check(" option httpchk GET /x\n http-check expect status 204\n");
        assert_eq!(given, ("/x".to_owned(), vec![(204, 204), (401, 401)]));
    }

    #[track_caller]
    fn left(lines: &str, why: &str, kind: LeftKind) {
        let converted = convert(lines);
        let found = converted.left.iter().any(|l| l.why.contains(why) && l.kind == kind);
        assert!(found, "{:?}", converted.left);
    }

    #[test]
    fn a_short_timeout_without_a_unit_is_converted_with_a_remark() {
        for (time, has_remark) in [("60", true), ("999", true), ("1000", false), ("60ms", false)] {
            let text = format!("listen l\n bind :1\n timeout server {time}\n server a am:1\n");
            let converted = convert(&text);
            let remark = converted.left.iter().find(|line| line.why.contains("milliseconds"));

            assert_eq!(remark.map(|line| line.number), has_remark.then_some(3), "{time}");
            assert!(converted.yaml.contains(&format!("server: {time}")), "{}", converted.yaml);
            assert!(!converted.changes_traffic(), "{:?}", converted.left);
        }
    }

    #[test]
    fn a_listen_section_without_servers_is_not_called_a_frontend() {
        let text = "listen empty\n bind :2\nlisten l\n bind :1\n server a am:1\n";
        left(text, "the section has no usable server", LeftKind::Operation);
    }

    #[test]
    fn hard_stop_after_is_reported_and_does_not_delay_a_stop() {
        let text = "global\n hard-stop-after 5m\nlisten l\n bind :1\n server a am:1\n";

        left(text, "4s at a stop", LeftKind::Operation);
        assert!(!convert(text).yaml.contains("hard_stop_after"));
    }

    #[test]
    fn a_socket_keeps_its_level_and_the_report_names_the_level_for_the_token() {
        for socket in ["/var/lib/haproxy/stats", "/run/tocsin-lb/s level operator"] {
            let text = format!("global\n stats socket {socket}\n");

            left(&text, "level: admin", LeftKind::Adapted);
            assert!(convert(&text).yaml.contains("level: operator"));
        }
    }

    #[test]
    fn the_credentials_of_a_check_are_not_printed() {
        for rest in [
            r"HTTP/1.1\r\nHost:\ a\r\nAuthorization:\ Basic\ s3cret",
            r#""HTTP/1.1\r\nauthorization: Bearer s3cret""#,
            r"HTTP/1.0\r\nAuthorization:s3cret",
            r"HTTP/1.1\r\nHost:\ a\nAuthorization:\ Basic\ s3cret",
            r"HTTP/1.1\r\nHost:\ a\x0d\x0aAuthorization:\ Basic\ s3cret",
            r"HTTP/1.0\r\nX-Api-Key:\ s3cret",
        ] {
            let text = format!("listen l\n bind :1\n option httpchk GET / {rest}\n server a a:1\n");
            let converted = convert(&text);
            let report = String::from_iter(converted.left.iter().map(ToString::to_string));

            assert!(report.contains("option httpchk GET /"), "{report}");
            assert!(!report.contains("s3cret") && !converted.yaml.contains("s3cret"), "{report}");
        }
    }

    #[test]
    fn discovery_that_the_systems_resolver_cannot_do_stops_the_conversion() {
        let listen = |server: &str, port: u16| {
            format!("listen l\n bind :1\n{server}\nresolvers r\n nameserver a 10.0.0.1:{port}\n")
        };

        let srv = " server-template am 2 _am._tcp.service.consul resolvers r";
        left(&listen(srv, 53), "SRV records", LeftKind::Traffic);

        let named = " default-server resolvers r\n server a am.service.consul:9093";
        left(&listen(named, 8600), "the system's resolver", LeftKind::Traffic);
        assert!(!convert(&listen(named, 53)).changes_traffic());
        assert!(!convert(&listen(" server a 10.0.0.2:1 resolvers r", 8600)).changes_traffic());
    }

    #[test]
    fn the_buffer_size_and_the_preferred_family_are_converted() {
        let text =
            "global\n tune.bufsize 64k\nlisten l\n bind :1\n server a am:1 resolve-prefer ipv4\n";
        let config = config::parse(&convert(text).yaml, "lb.yml").unwrap();

        let limits = &config.frontends[0].limits;
        assert_eq!([limits.header_bytes, limits.uri_bytes], [65536; 2]);
        assert_eq!(config.backends[0].servers[0].resolve_prefer, config::AddressFamily::Ipv4);
    }

    #[test]
    fn what_cannot_be_carried_is_named() {
        left("frontend f\n acl x src 10.0.0.1\n", "not supported", LeftKind::Traffic);
        left("frontend f\n bind *:443 ssl\n", "needs a certificate", LeftKind::Traffic);
        left("frontend f\n bind *:443 strict-sni\n", "strict-sni", LeftKind::Traffic);
        left("userlist u\n user a password $6$x\n", "only bcrypt", LeftKind::Traffic);
        let auth = "userlist u\n user a password $6$x\nfrontend f\n http-request auth unless { http_auth(u) }\n";
        left(auth, "not bcrypt hashes", LeftKind::Traffic);
        left("global\n log 10.0.0.1 local9\n", "unknown facility", LeftKind::Operation);
        left("backend b\n balance source\n", "sticky sessions", LeftKind::Adapted);
        left("backend b\n balance log-hash\n", "balancing algorithm", LeftKind::Traffic);
        left("backend b\n server a 1.2.3.4:5 send-proxy\n", "\"send-proxy\"", LeftKind::Traffic);
        left("defaults\n mode tcp\nlisten l\n bind :1\n", "only HTTP", LeftKind::Traffic);
        left("global\n pidfile /run/h.pid\n", "--pid-file", LeftKind::Operation);
        let two = "global\n stats socket /run/tocsin-lb/a\n stats socket /run/b\n";
        left(two, "one admin socket", LeftKind::Operation);
        left("global\n stats socket /run/a user root\n", "its group", LeftKind::Adapted);
        left("global\n tune.maxaccept 1\n", "no equivalent", LeftKind::Operation);
        left("peers p\n peer x 1.1.1.1:1\n", "type of section", LeftKind::Operation);
        left("resolvers d\n nameserver a 1.1.1.1:53\n", "resolves host names", LeftKind::Adapted);
        left("global\n log \"$HOST\" local0\n", "environment variable", LeftKind::Operation);
        left("frontend f\n bind \"${IP}:80\"\n", "environment variable", LeftKind::Traffic);
        left("frontend f\n bind ${IP}:80\n", "environment variable", LeftKind::Traffic);
        left("backend b\n server a $IP:80\n", "environment variable", LeftKind::Traffic);
        left("backend b from x\n", "earlier defaults", LeftKind::Traffic);
        left(
            "backend b\n server a 1.2.3.4:5 ssl sni req.hdr(host)\n",
            "sni str",
            LeftKind::Traffic,
        );
        let nameless = "backend b\n server a 1.2.3.4:5 ssl verify required ca-file /c\n";
        left(nameless, "verifyhost NAME", LeftKind::Traffic);
        left("backend b\n server a 1.2.3.4:5 port 6 check\n", "another port", LeftKind::Traffic);
        let check = "backend b\n option httpchk GET / HTTP/1.1\\r\\nX-Key:\\ 1\n";
        left(check, "only the Host header", LeftKind::Traffic);
        left("backend b\n server a 1.2.3.4:5 cookie a\n", "ignored: cookie", LeftKind::Adapted);
        left("backend b\n server a 1.2.3.4:5\n", "without mode http", LeftKind::Adapted);
        left("defaults\n timeout client soon\n", "not a duration", LeftKind::Traffic);
        left("backend b\n server a 1.2.3.4:5\n", "no frontend", LeftKind::Traffic);
    }

    fn whole(text: &str) -> config::Config {
        let converted = convert(text);
        assert!(converted.left.iter().all(|l| l.kind == LeftKind::Adapted), "{:?}", converted.left);
        config::parse(&converted.yaml, "x").unwrap_or_else(|e| panic!("{e}\n{}", converted.yaml))
    }

    #[test]
    fn tls_users_and_retries_are_carried() {
        let text = "\
userlist ops
    user ann password $2b$10$abcdefghijklmnopqrstuu5Tz0eyRXa8p1J0nGv7kF8tqQkMeSmIa
frontend f
    bind *:443 ssl crt /a.pem crt /b.pem ca-file /ca.pem verify required alpn h2,http/1.1
    bind 10.0.0.1:80 accept-proxy
    option forwardfor except 127.0.0.0/8 header X-Client
    acl known http_auth(ops)
    http-request auth realm Ops unless known
    http-request set-header X-Forwarded-Proto https if { ssl_fc }
    default_backend b
backend b
    retry-on conn-failure 503 junk-response
    option allbackups
    option httpchk
    http-check send meth GET uri /-/healthy hdr Host am
    server a 10.0.0.1:9093 check ssl ca-file /ca.pem sni str(am.example) maxqueue 5 on-marked-down shutdown-sessions observe layer7 error-limit 4 on-error mark-down
    server c 10.0.0.2:9093 check ssl verify none crt /own.pem no-check-ssl
";
        let config = whole(text);
        let (front, back) = (&config.frontends[0], &config.backends[0]);
        let tls = front.bind[0].tls.as_ref().unwrap();
        assert_eq!((tls.certificate.clone(), tls.more.len()), ("/a.pem".into(), 1));
        assert!(tls.verify == config::ClientVerify::Required && front.bind[0].http2);
        assert_eq!(front.proxy_from.len(), 2);
        assert!(!front.bind[0].accept_proxy && front.bind[1].accept_proxy);
        assert_eq!(
            (front.forward_for.header.as_str(), front.forward_for.except.len()),
            ("X-Client", 1)
        );
        assert!(front.forwarded_proto);
        let users = front.basic_auth.as_ref().unwrap();
        assert_eq!((users.realm.as_str(), users.users[0].0.as_str()), ("Ops", "ann"));
        assert!(back.retry_on.conn_failure && back.retry_on.junk_response);
        assert_eq!(back.retry_on.statuses, [503]);
        assert!(back.all_backups && back.shut_when_down);
        assert_eq!((back.check.path.as_str(), back.check.host.as_str()), ("/-/healthy", "am"));
        assert_eq!((back.observe.error_limit, back.servers[0].maxqueue), (4, 5));
        let tls = back.servers[0].tls.as_ref().unwrap();
        assert_eq!((tls.server_name.as_deref(), tls.verify), (Some("am.example"), true));
        let other = back.servers[1].tls.as_ref().unwrap();
        assert!(!other.verify && other.certificate.is_some());
        assert!(!back.servers[1].health.as_ref().unwrap().tls);
    }

    #[test]
    fn tls_to_servers_is_as_strict_as_it_was() {
        #[track_caller]
        fn check(global: &str, words: &str, name: Option<&str>, ca: &str, verify: bool) {
            let text = format!(
                "global\n {global}\nlisten l\n bind :1\n default-server ssl verify none ca-file ca.pem\n \
                 server a 10.0.0.1:9093 {words}\n"
            );
            let config = whole(&text);
            let tls = config.backends[0].servers[0].tls.as_ref().unwrap();
            let is = (tls.server_name.as_deref(), tls.ca.as_ref().unwrap(), tls.verify);
            assert_eq!(is, (name, &ca.into(), verify));
        }
        let known = "verify required verifyhost am.example";
        check("ca-base /cas", known, Some("am.example"), "/cas/ca.pem", true);
        // The name that is sent is the one that HAProxy verifies.
        let both = format!("{known} sni str(b.example) ca-file /c.pem");
        check("ca-base /cas/", &both, Some("b.example"), "/c.pem", true);
        check("crt-base /certs", "", None, "ca.pem", false);
        let any = "listen l\n bind :1\n server a 10.0.0.1:9093 ssl crt own.pem\n";
        let config = whole(&format!("global\n crt-base /certs\n ssl-server-verify none\n{any}"));
        let tls = config.backends[0].servers[0].tls.clone().unwrap();
        assert_eq!((tls.verify, tls.certificate), (false, Some("/certs/own.pem".into())));
    }

    #[test]
    fn a_page_without_a_path_is_where_haproxy_has_it() {
        let am = "listen am\n mode http\n bind :1\n server a 10.0.0.1:9093\n";
        let stats =
            |uri| whole(&format!("{am}listen s\n bind :2\n stats enable\n{uri}")).stats.unwrap();
        assert_eq!(stats("").alias, ["/haproxy?stats"]);
        assert_eq!(stats(" stats uri /x?y\n").alias, ["/x?y"]);
        assert_eq!(stats(" stats uri /x\n").uri, "/x");
    }

    #[test]
    fn a_listen_section_may_lead_elsewhere() {
        let text = "listen l\n bind :1\n default_backend b\nbackend b\n server a 10.0.0.1:9093\n";
        let config = whole(text);
        assert_eq!((config.frontends[0].default_backend.as_str(), config.backends.len()), ("b", 1));
    }

    #[test]
    fn what_stands_for_all_servers_and_sections_holds() {
        let text = "\
defaults web
    mode http
    log stdout local0
    timeout server 7s
    default-server check ssl verify none inter 3s
defaults other
    mode http
frontend f from web
    bind :9093
    default_backend b
backend b from web
    balance random(2)
    option httpchk GET /-/healthy HTTP/1.1\\r\\nHost:\\ am.example
    server a am-0.example:9093 resolvers dns init-addr last,libc,none port 9093
    server c am-1.example:9093 no-check no-ssl
backend d from other
    server a 10.0.0.1:9093
";
        let converted = convert(text);
        assert_eq!(converted.left, []);
        let config = config::parse(&converted.yaml, "x")
            .unwrap_or_else(|e| panic!("{e}\n{}", converted.yaml));
        let [b, d] = &config.backends[..] else { panic!("{}", converted.yaml) };
        assert_eq!(b.timeouts.server.as_secs(), 7);
        // As HAProxy warns, it waits for ever.
        assert!(d.timeouts.server.as_secs() > 86_400 && converted.yaml.contains("server: 0s"));
        assert_eq!((b.balance, b.check.host.as_str()), (config::Balance::Random, "am.example"));
        assert!(b.servers[0].check && !b.servers[0].tls.as_ref().unwrap().verify);
        assert!(!b.servers[1].check && b.servers[1].tls.is_none() && !d.servers[0].check);
    }

    #[test]
    fn logs_and_passwords_of_the_page_are_carried() {
        let text = "\
global
    log /dev/log local1 notice
    log 10.0.0.9 local0
    log udp@h:515 format rfc5424 daemon err
    log-tag haproxy
    stats socket /run/tocsin-lb/x.sock mode 600 level operator
defaults
    mode http
    option log-separate-errors
    log global
    server a 1.2.3.4:5
frontend stats
    bind :8404
    stats enable
    stats realm Ops
    stats auth ann:secret
    stats admin if TRUE
";
        let converted =
            convert(&text.replace(
                "    server a 1.2.3.4:5\n",
                "listen b\n bind :9093\n server a 1.2.3.4:5\n",
            ));
        std::assert_matches!(&converted.left[..], [only] if only.why.contains("level: admin"));
        let config = config::parse(&converted.yaml, "x")
            .unwrap_or_else(|e| panic!("{e}\n{}", converted.yaml));
        let to: Vec<_> = config.log.iter().map(|l| &l.to).collect();
        let udp = |a: &str| config::LogTo::Udp(a.to_owned());
        assert_eq!(
            to,
            [&config::LogTo::Unix("/dev/log".into()), &udp("10.0.0.9:514"), &udp("h:515")]
        );
        assert_eq!((config.log[0].level, config.log[0].facility), (config::LogLevel::Notice, 17));
        assert_eq!(config.log[2].prefix, config::LogPrefix::Rfc5424);
        assert!(config.log.iter().all(|l| l.tag == "haproxy" && l.separate_errors));
        let socket = config.admin_socket.as_ref().unwrap();
        assert_eq!(socket.path.to_str(), Some("/run/tocsin-lb/x.sock"));
        assert_eq!((socket.mode, socket.level), (0o600, Level::Operator));
        let stats = config.stats.as_ref().unwrap();
        assert_eq!(stats.admin, AdminMode::Basic);
        assert!(stats.users_only && !converted.yaml.contains("secret"));
    }

    #[test]
    fn a_translation_that_nothing_can_read_is_no_whole_one() {
        let text = "global\n maxconn 40%6\nlisten am\n bind :9093\n server a 10.0.0.1:9093\n";
        left(text, "lb.yml:", LeftKind::Traffic);
        left(text, "maxconn", LeftKind::Traffic);
    }

    #[test]
    fn a_listen_section_is_a_frontend_and_a_backend() {
        let text = "defaults\n timeout server 1500\nlisten am\n bind :9093\n balance leastconn\n \
                    default-server inter 3s fall 2\n server a 10.0.0.1:9093 check weight 5 backup # x\n \
                    server b 10.0.0.2:9093\n";
        let config = whole(text);
        let backend = &config.backends[0];
        assert_eq!(backend.check.mode, CheckMode::Connect);
        assert_eq!(
            (backend.name.as_str(), config.frontends[0].default_backend.as_str()),
            ("am", "am")
        );
        assert_eq!(backend.timeouts.server.as_millis(), 1500);
        assert_eq!((backend.check.interval.as_secs(), backend.check.fall), (3, 2));
        assert!(backend.servers[0].backup && backend.servers[0].check && !backend.servers[1].check);
        assert_eq!(backend.servers[0].weight, 5);
    }

    #[test]
    fn a_backend_that_is_nowhere_is_named() {
        let front = "frontend f\n bind :9093\n default_backend b\n";
        left(front, "no backend \"b\"", LeftKind::Traffic);
        left(&format!("{front}backend b\n stats enable\n"), "no backend \"b\"", LeftKind::Traffic);
    }

    #[test]
    fn a_frontend_that_leads_nowhere_opens_no_door() {
        let empty = "frontend empty\n mode http\n bind :8405\n";
        let backend = "backend b\n mode http\n server a 10.0.0.1:9093\n";
        let text =
            format!("{empty}frontend f\n mode http\n bind :9093\n default_backend b\n{backend}");
        left(&text, "no default_backend", LeftKind::Operation);
        let config = config::parse(&convert(&text).yaml, "x").unwrap();
        let names: Vec<_> = config.frontends.iter().map(|f| f.name.as_str()).collect();
        assert_eq!(names, ["f"]);
        // Accepted all the same, it must not open another door than that.
        let alone = format!("{empty}{backend}");
        left(&alone, "no other frontend", LeftKind::Traffic);
        let config = config::parse(&convert(&alone).yaml, "x").unwrap();
        assert!(config.frontends[0].bind[0].address.ends_with(":8405"));
        let text = "frontend f\n bind :9093\n use_backend b\n default_backend c\n\
                    backend b\n server a 10.0.0.1:9093\nbackend c\n server a 10.0.0.2:9093\n";
        assert_eq!(whole(text).frontends[0].default_backend, "b");
    }

    #[test]
    fn a_section_that_is_not_for_http_takes_no_other_along() {
        let kafka = "listen kafka\n mode tcp\n bind :9092\n server k 10.0.0.1:9092\n";
        let text = "defaults\n mode tcp\n log stdout local0\nlisten am\n mode http\n bind :9093\n server a 10.0.0.1:9093\n";
        assert_eq!(convert(text).left, []);
        left(&format!("{text}{kafka}"), "only HTTP is balanced", LeftKind::Traffic);
        // Accepted all the same, nobody speaks HTTP there.
        let config = config::parse(&convert(&format!("{text}{kafka}")).yaml, "x").unwrap();
        assert_eq!((config.frontends.len(), config.backends[0].name.as_str()), (1, "am"));
    }

    #[test]
    fn a_server_without_a_port_has_that_of_the_clients() {
        let text = "frontend f\n bind :9093\n bind 10.0.0.9:9093\n default_backend b\n\
                    backend b\n server a 10.0.0.1\n server c 10.0.0.2:81\n\
                    listen l\n bind :9094\n server a am.example port 9094 check\n";
        let config = whole(text);
        let servers = config.backends.iter().flat_map(|b| &b.servers);
        let addresses: Vec<_> = servers.map(|s| s.address.as_str()).collect();
        assert_eq!(addresses, ["10.0.0.1:9093", "10.0.0.2:81", "am.example:9094"]);
        let two = text.replace("10.0.0.9:9093", ":9095");
        left(&two, "server a is omitted: the address has no port", LeftKind::Traffic);
        left(&text.replace("port 9094", "port 9095"), "another port", LeftKind::Traffic);
        left("backend b\n server a 10.0.0.1\n", "one port", LeftKind::Traffic);
        left("backend b\n server a 10.0.0.1:+1\n", "the client's", LeftKind::Traffic);
    }

    #[test]
    fn what_is_not_said_is_haproxys() {
        let text = "defaults\n timeout client 7s\n timeout connect 4s\n default-server inter 9s fall 5\n option httpchk GET /x\n\
                    listen am\n bind :9093\n default-server fall 4\n server a 10.0.0.1:9093 check inter 1s\n \
                    server b 10.0.0.2:9093 check fastinter 1s rise 7\nlisten other\n bind :9094\n \
                    default-server inter 2s\n server a 10.0.0.1:9093 check\n";
        let config = whole(text);
        let (front, back) = (&config.frontends[0], &config.backends[0]);
        assert_eq!(
            (front.timeouts.http_request.as_secs(), front.timeouts.http_keep_alive.as_secs()),
            (7, 7)
        );
        assert_eq!(back.timeouts.queue.as_secs(), 4);
        assert_eq!((back.check.interval.as_secs(), back.check.fall, back.check.rise), (1, 4, 2));
        let second = back.servers[1].health.as_ref().unwrap();
        assert_eq!((second.interval.as_secs(), second.fall, second.rise), (9, 4, 7));
        assert_eq!(second.fast_interval.as_secs(), 1);
        assert_eq!(config.backends[1].check.interval.as_secs(), 2);
        assert!(back.timeouts.check.is_zero());
        let config = whole(&text.replace("connect 4s", "connect 4s\n timeout queue 0\n maxconn 0"));
        assert_eq!(config.backends[0].timeouts.queue.as_secs(), 4);
        assert_eq!(config.frontends[0].maxconn, 3000);
        let config = whole(&format!("global\n maxconn 6000\n{text}"));
        assert_eq!(config.frontends[0].maxconn, 6000);
        let bare = "listen b\n bind :9093\n option httpchk\n server a 10.0.0.1:9093 check\n";
        assert_eq!(whole(bare).backends[0].check.interval.as_secs(), 2);
    }

    #[test]
    fn a_page_beside_traffic_does_not_take_its_port() {
        let text = "frontend f\n bind :9093\n stats enable\n stats uri /x\n default_backend b\n\
                    backend b\n server a 10.0.0.1:9093\n";
        left(text, "needs a port of its own", LeftKind::Adapted);
        let config = config::parse(&convert(text).yaml, "x").unwrap();
        assert_eq!((config.frontends[0].name.as_str(), config.stats.is_none()), ("f", true));
    }
}
