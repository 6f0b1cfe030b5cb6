//! A file into configuration, and what must hold between its sections. Every mistake is reported with its place.

use std::net::SocketAddr;
use std::path::Path;

use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::yaml::{self, Section};

use super::keys::Keys;
use super::{BackendOptions, Config, Global, ServerOptions};

/// Reads and checks a file.
/// # Errors
/// All mistakes of the file at once, or why it cannot be read.
pub fn load(path: &Path) -> Result<Config, Mistakes> {
    let name = path.display().to_string();
    let text = yaml::read_file(path).map_err(|e| {
        Mistakes::from(Mistake::of_file(name.as_str(), format!("cannot be read: {e}")))
    })?;
    parse(&text, &name)
}

/// Reads and checks a text; `file` is its name in messages.
/// # Errors
/// All mistakes at once.
pub fn parse(text: &str, file: &str) -> Result<Config, Mistakes> {
    let document = document(text, file)?;
    if let Some(second) = document.second_document() {
        tracing::warn!("{}", second.headline());
    }

    document.read_whole(root).map(|reading| reading.value)
}

/// Parses the YAML of an `lb.yml`, without reading its keys.
pub(crate) fn document(text: &str, file: &str) -> Result<yaml::Document, Mistakes> {
    if is_haproxy_config(text) {
        let mut mistake = Mistake::of_file(file, "this is an HAProxy configuration, not YAML");
        mistake.hint =
            Some(format!("run `tocsin lb convert {file}`, and use its output as lb.yml"));
        return Err(mistake.into());
    }

    yaml::parse_ours(text, file)
}

/// Requires a section and a directive, so that YAML with one missing colon keeps its own error.
fn is_haproxy_config(text: &str) -> bool {
    const SECTIONS: [&str; 7] =
        ["global", "defaults", "frontend", "backend", "listen", "userlist", "resolvers"];
    const DIRECTIVES: [&str; 5] = ["bind", "server", "mode", "timeout", "log"];

    let mut lines = text
        .lines()
        .filter_map(|line| line.split('#').next())
        .filter(|line| !line.trim().is_empty());
    let begins_with = |line: &str, keywords: &[&str]| {
        line.split_whitespace().next().is_some_and(|word| keywords.contains(&word))
    };

    lines.next().is_some_and(|first| begins_with(first, &SECTIONS) && !first.contains(':'))
        && lines.any(|line| begins_with(line, &DIRECTIVES))
}

fn root(section: Section<'_>) -> Config {
    // Where the file names none, there is one frontend and one backend.
    let mut config = Config { frontends: Vec::new(), backends: Vec::new(), ..Config::default() };
    let mut keys = Keys::Read(section);
    config.keys(&mut keys);
    for frontend in &mut config.frontends {
        if frontend.default_backend.is_empty() {
            frontend.default_backend.clone_from(&config.backends[0].name);
        } else if !config.backends.iter().any(|b| b.name == frontend.default_backend) {
            let (name, wanted) = (&frontend.name, &frontend.default_backend);
            keys.refuse(
                true,
                &format!(
                    "the default_backend {wanted:?} of frontend {name:?} is not defined under \
                     backends"
                ),
            );
        }
    }
    let frontends = config.frontends.iter().map(|f| f.name.as_str());
    let backends = config.backends.iter().map(|b| b.name.as_str());
    let wrong = lost_by_chroot(&config.global, &config.backends).into_iter();
    let wrong = wrong.chain(namesakes("frontend", frontends)).chain(namesakes("backend", backends));
    wrong.for_each(|text| keys.refuse(true, &text));
    config
}

/// What is wrong with a chroot and a server that must be looked up.
pub(super) fn lost_by_chroot(global: &Global, backends: &[BackendOptions]) -> Option<String> {
    global.chroot.as_ref()?;
    let named = |s: &&ServerOptions| s.address.parse::<SocketAddr>().is_err();
    let address = &backends.iter().flat_map(|b| &b.servers).find(named)?.address;
    Some(format!(
        "host names cannot be resolved inside a chroot; use the IP address of {address}, or \
         remove global.chroot"
    ))
}

/// What is wrong with names that are there twice.
pub(super) fn namesakes<'a>(what: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let (mut seen, mut wrong) = (Vec::new(), Vec::new());
    for name in names {
        if seen.contains(&name) {
            wrong.push(format!("two {what}s are named {name:?}; give each a unique name"));
        }
        seen.push(name);
    }
    wrong
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::keys::NO_LIMIT;
    use super::super::{Balance, LogTo, OnError, Timeouts};
    use super::*;

    #[test]
    fn a_list_of_servers_is_a_whole_file() {
        let text = "backends:\n  - name: b\n    servers: [10.0.0.1:9093, '[::1]:9093']\n";
        let config = parse(text, "lb.yml").unwrap();
        let names: Vec<_> = config.backends[0].servers.iter().map(|s| s.name.as_str()).collect();
        assert_eq!(names, ["alertmanager1", "alertmanager2"]);
        assert_eq!(config.frontends[0].default_backend, "b");
        assert_eq!(config.frontends[0].maxconn, 3000);
    }

    #[test]
    fn names_need_not_be_given() {
        let text =
            "frontends: [{bind: ['*:1']}]\nbackends: [{servers: ['a:1', {address: 'b:1'}]}]\n";
        let config = parse(text, "lb.yml").unwrap();
        let (front, back) = (&config.frontends[0], &config.backends[0]);
        assert_eq!(
            (front.name.as_str(), back.name.as_str()),
            ("alertmanager_frontend", "alertmanager_backend")
        );
        assert_eq!(
            (front.default_backend.as_str(), back.servers[1].name.as_str()),
            ("alertmanager_backend", "alertmanager2")
        );
        let two = "backends: [{servers: ['a:1']}, {servers: ['a:1']}]\n";
        let error = parse(two, "lb.yml").unwrap_err().to_string();
        assert!(error.contains("two backends are named"), "{error}");
    }

    #[test]
    fn keys_are_read_and_inherited() {
        let text = "
global: {maxconn: 100, threads: 2, log: [{to: stderr, format: json}]}
timeouts: {client: 5s, server: 6s}
frontends:
  - name: f
    bind: ['127.0.0.1:9093']
    timeouts: {client: 7s}
    limits: {body_bytes: 1MiB}
backends:
  - name: b
    balance: leastconn
    connection: server-close
    retry_on: [none]
    alerts: {mode: fanout}
    observe: {mode: layer4, error_limit: 3, on_error: mark-down}
    health_check: {interval: 2s, expect: [200, 300-399], spread: 10%}
    servers: [{name: x, address: 'a:1', weight: 0, backup: true, slow_start: 1m}]
stats:
admin_socket: {path: /tmp/x, mode: '0600', level: user}
";
        let config = parse(text, "lb.yml").unwrap();
        let (front, back) = (&config.frontends[0], &config.backends[0]);
        assert_eq!(front.timeouts.client, Duration::from_secs(7));
        assert_eq!(
            (front.timeouts.server, front.limits.body_bytes),
            (Duration::from_secs(6), 1 << 20)
        );
        assert_eq!((back.balance, back.keep_alive), (Balance::LeastConn, false));
        assert!(!back.retry_on.conn_failure && back.servers[0].backup);
        assert_eq!(back.check.expect, [(200, 200), (300, 399)]);
        assert_eq!(back.observe.on_error, OnError::MarkDown);
        assert_eq!((config.stats, &config.log[0].to), (None, &LogTo::Stderr));
        assert_eq!(config.admin_socket.unwrap().mode, 0o600);
    }

    #[test]
    fn only_an_automatic_drain_differs_between_stop_and_handover() {
        let limits = |value: &str| {
            let text =
                format!("global: {{hard_stop_after: {value}}}\nbackends: [{{servers: ['a:1']}}]");
            let global = parse(&text, "lb.yml").unwrap().global;
            [false, true].map(|is_handover| global.drain_limit(is_handover))
        };

        assert_eq!(limits("auto"), [4, 30].map(Duration::from_secs));
        assert_eq!(limits("30s"), [Duration::from_secs(30); 2]);
        assert_eq!(limits("null"), [NO_LIMIT; 2]);
    }

    #[test]
    fn a_limit_of_0_is_none_and_a_count_of_0_the_default() {
        let text = "
global: {maxconn: 0, hard_stop_after: 0s}
admin_socket: {timeout: 0s, maxconn: 0}
timeouts: {http_request: 0s, http_keep_alive: 0s, client: 0s, connect: 0s, queue: 0s, server: 0s, check: 0s}
frontends: [{name: f, maxconn: 0}]
backends:
  - name: b
    connect_try: 0s
    alerts: {try_timeout: 0s, deadline: 0s}
    servers: ['a:1']
stats: {maxconn: 0}
";
        let config = parse(text, "lb.yml").unwrap();
        let (front, back) = (&config.frontends[0], &config.backends[0]);
        let Timeouts { http_request, http_keep_alive, client, connect, queue, server, check } =
            back.timeouts;
        let socket = config.admin_socket.as_ref().unwrap();
        let (attempt, deadline) = (back.alerts.try_timeout, back.alerts.deadline);
        let limits = [http_request, http_keep_alive, client, connect, queue, server, attempt];
        assert_eq!(limits, [NO_LIMIT; 7]);
        let stop = config.global.drain_limit(false);
        assert_eq!([back.connect_try, deadline, socket.timeout, stop], [NO_LIMIT; 4]);
        assert_eq!((check, front.timeouts), (Duration::ZERO, back.timeouts));
        let most = (config.global.maxconn, front.maxconn, socket.maxconn);
        assert_eq!((most, config.stats.as_ref().unwrap().maxconn), ((4096, 3000, 10), 100));
        let shown = config.to_yaml();
        assert!(shown.contains("client: 0s") && !shown.contains("1y"), "{shown}");
        assert_eq!(parse(&shown, "shown").unwrap(), config.with_fixed_names());
    }

    #[test]
    fn all_mistakes_are_told_at_once() {
        let text = "
frontends: [{name: f, default_backend: c}]
backends:
  - name: b
    balence: roundrobin
    retries: many
    tls: {ca_file: /ca.pem}
    servers: [{name: 'a b', address: nowhere}]
";
        let error = parse(text, "lb.yml").unwrap_err().to_string();
        for part in [
            "lb.yml:5:5",
            "did you mean \"balance\"?",
            "retries",
            "tls: must be set on each server",
            "HOST:PORT",
            "is not defined under backends",
        ] {
            assert!(error.contains(part), "{part} not in {error}");
        }
    }
}
