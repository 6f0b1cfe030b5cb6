//! The configuration in effect, as YAML that reads back as the same, or as JSON. Passwords are not in it.

use tocsin_service::terminal::json_string;
use tocsin_service::yaml::Value;

use super::Config;
use super::keys::Keys;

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
        self.shown().to_string()
    }

    /// As JSON.
    pub fn to_json(&self) -> String {
        json(&self.shown())
    }

    fn shown(&self) -> Value {
        Keys::show(|keys| self.clone().keys(keys))
    }
}

/// One line, with the keys in their order.
fn json(value: &Value) -> String {
    match value {
        Value::Text(text) => json_string(text).to_string(),
        Value::List(items) => format!("[{}]", Vec::from_iter(items.iter().map(json)).join(", ")),
        Value::Map(entries) => {
            let entries = entries.iter().map(|(key, value)| format!("\"{key}\": {}", json(value)));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        // Null, booleans and whole numbers look as in YAML.
        scalar => scalar.to_string().trim_end().to_owned(),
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
        assert!(shown.contains("ann: <secret>") && shown.contains("url: <secret>"), "{shown}");
        assert!(!shown.contains("$2b") && !shown.contains("h/x"), "{shown}");
    }
}
