//! The configuration in effect, as YAML that reads back as the same, or as JSON. Passwords are not in it.

use std::fmt::Write;
use std::path::Path;
use std::time::Duration;

use tocsin_service::duration::format_duration;

use super::Config;
use super::keys::Keys;

/// What a file says: scalars are JSON's, which YAML understands.
pub(super) enum Tree {
    Scalar(String),
    List(Vec<Tree>),
    Map(Vec<(&'static str, Tree)>),
}

impl From<&str> for Tree {
    fn from(text: &str) -> Self {
        let mut out = Vec::new();
        crate::text::json_text(&mut out, text.as_bytes());
        Tree::Scalar(String::from_utf8_lossy(&out).into_owned())
    }
}

impl From<bool> for Tree {
    fn from(on: bool) -> Self {
        Tree::Scalar(on.to_string())
    }
}

impl From<u64> for Tree {
    fn from(number: u64) -> Self {
        Tree::Scalar(number.to_string())
    }
}

impl From<u32> for Tree {
    fn from(number: u32) -> Self {
        Tree::from(u64::from(number))
    }
}

impl From<usize> for Tree {
    fn from(number: usize) -> Self {
        Tree::Scalar(number.to_string())
    }
}

impl From<Duration> for Tree {
    fn from(time: Duration) -> Self {
        Tree::from(format_duration(time).as_str())
    }
}

impl From<&Path> for Tree {
    fn from(path: &Path) -> Self {
        Tree::from(path.display().to_string().as_str())
    }
}

impl Tree {
    /// Nothing, where there could be a mapping.
    pub(super) fn null() -> Self {
        Tree::Scalar("null".to_owned())
    }
}

impl Config {
    /// What the shown text reads back as: that text gives every server a name.
    #[cfg(test)]
    pub(super) fn with_fixed_names(mut self) -> Self {
        for server in self.backends.iter_mut().flat_map(|backend| &mut backend.servers) {
            server.is_unnamed = false;
        }
        self
    }

    /// As YAML.
    pub fn to_yaml(&self) -> String {
        let mut out = String::new();
        block(&mut out, &self.tree(), 0);
        out
    }

    /// As JSON.
    pub fn to_json(&self) -> String {
        flow(&self.tree(), true)
    }

    fn tree(&self) -> Tree {
        Keys::show(|keys| self.clone().keys(keys))
    }
}

/// One line: JSON, or a flow of YAML, whose keys need no quotes.
fn flow(tree: &Tree, quoted: bool) -> String {
    let quote = if quoted { "\"" } else { "" };
    match tree {
        Tree::Scalar(text) => text.clone(),
        Tree::List(all) => {
            let all: Vec<_> = all.iter().map(|one| flow(one, quoted)).collect();
            format!("[{}]", all.join(", "))
        }
        Tree::Map(fields) => {
            let one = |(key, value): &(&str, Tree)| {
                format!("{quote}{key}{quote}: {}", flow(value, quoted))
            };
            let all: Vec<_> = fields.iter().map(one).collect();
            format!("{{{}}}", all.join(", "))
        }
    }
}

/// A line for each field of the upper levels; what is small stays on one.
fn block(out: &mut String, tree: &Tree, indent: usize) {
    let Tree::Map(fields) = tree else { return };
    for (at, (key, value)) in fields.iter().enumerate() {
        // The first field of a list's entry stands behind its dash.
        let dashed = at == 0 && out.ends_with("- ");
        let space = if dashed { 0 } else { indent };
        let small = flow(value, false);
        let lists_maps = |all: &Vec<Tree>| all.iter().any(|one| matches!(one, Tree::Map(_)));
        match value {
            Tree::List(all) if lists_maps(all) => {
                let _ = writeln!(out, "{:space$}{key}:", "");
                for one in all {
                    let _ = write!(out, "{:1$}- ", "", indent + 2);
                    match one {
                        Tree::Map(_) if flow(one, false).len() > 160 => block(out, one, indent + 4),
                        one => {
                            let _ = writeln!(out, "{}", flow(one, false));
                        }
                    }
                }
            }
            Tree::Map(_) if small.len() > 120 => {
                let _ = writeln!(out, "{:space$}{key}:", "");
                block(out, value, indent + 2);
            }
            _ => {
                let _ = writeln!(out, "{:space$}{key}: {small}", "");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse;

    #[track_caller]
    fn reads_back(text: &str) {
        let config = parse(text, "lb.yml").unwrap_or_else(|e| panic!("{e}"));
        let shown = config.to_yaml();
        let config = config.with_fixed_names();
        let again = parse(&shown, "shown").unwrap_or_else(|e| panic!("{e}\n{shown}"));
        assert_eq!(again, config, "{shown}");
        let json = parse(&config.to_json(), "json").unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(json, config);
    }

    #[test]
    fn what_is_shown_reads_back_as_the_same() {
        reads_back("backends: [{name: b, servers: ['a:1', '[::1]:2']}]\n");
        reads_back(
            "
global: {threads: 3, user: u, log: [{to: 'udp://h:514', level: notice}, {to: /x, format: json}]}
admin_socket: {path: /s, mode: '0600', level: operator, owner: 'a:b'}
timeouts: {client: 1500ms}
frontends:
  - name: f
    bind: ['*:1', {address: '[::]:2', v6only: true, accept_proxy: false, tls: {cert_file: /c, key_file: /k, min_version: TLS13, certificates: [{cert_file: /d, key_file: /l}]}}]
    tls: {cert_file: /c, key_file: /k, client_ca: /a, verify: optional, client_cert_header: X-CN}
    forward_for: {except: [10.0.0.0/8, '::1'], header: X-Y}
    via: lb
    basic_auth: {users_file: /u, realm: 'a b'}
    proxy_from: [0.0.0.0/0, '2001:db8::/32']
    allow: [192.0.2.7]
backends:
  - name: b
    retry_on: [junk-response, 503]
    alerts: {mode: fanout, memory: 1GiB}
    observe: {mode: layer7, on_error: mark-down}
    on_marked_down: shutdown
    health_check: {expect: [200, 300-399], interval: 250ms, spread: 10%}
    servers:
      - {name: x, address: 'a:1', maxqueue: 4, slow_start: 1m, tls: {ca_file: /a, server_name: n, cert_file: /c, key_file: /k}}
      - {name: y, address: 'b:1', health_check: {mode: connect, path: '/\"q', tls: false}, tls: {verify: false}}
stats: {bind: ['*:3', {address: '*:4', metrics_only: true}], alias: ['/haproxy?stats'], metrics_alias: [/m], hosts: [h], admin: {mode: basic, users_file: /v}}
",
        );
        reads_back(
            "backends: [{name: b, retry_on: [none], servers: ['a:1']}]\nstats:\nadmin_socket:\n",
        );
        reads_back(
            "backends: [{name: b, servers: ['a:1']}]\nstats: {basic_auth: {users_file: /u}}\n",
        );
    }

    #[test]
    fn secrets_are_not_shown() {
        let hash = "$2b$10$abcdefghijklmnopqrstuu5Tz0eyRXa8p1J0nGv7kF8tqQkMeSmIa";
        let text = format!(
            "global: {{watchdog: {{after: 90s, url: 'http://h/x'}}}}\nbackends: [{{name: b, servers: ['a:1']}}]\n\
             stats: {{admin: {{mode: basic, users: {{ann: {hash}}}}}}}\n"
        );
        let config = parse(&text, "lb.yml").unwrap();
        let shown = config.to_yaml() + &config.to_json();
        assert!(shown.contains("ann: <secret>") && shown.contains("url: \"<secret>\""), "{shown}");
        assert!(!shown.contains("$2b") && !shown.contains("h/x"), "{shown}");
    }
}
