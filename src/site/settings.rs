//! The texts of a site's configuration files. Their paths are those that `tocsin-setup` installs.

use super::balancers::Entrances;
use super::hosts::{Host, Hosts};

/// The first text of the site's flags file.
pub(super) const FLAGS: &str = "\
# Further flags and variables of all nodes. `tocsin site` adds the flags for TLS, logins and links.
ARGS=\"--notify.style=readable\"
";

/// Each node's copy also has the hosts' tokens.
pub(super) const ACCESS: &str = "\
grants:
  - {roles: [admin], users: [admin]}
  - {roles: [sender, viewer], users: [prometheus]}
";

/// The arguments are the passwords' hashes.
pub(super) fn web(admin: &str, prometheus: &str) -> String {
    format!(
        "\
tls_server_config: {{cert_file: tocsin.crt, key_file: tocsin.key}}
basic_auth_users:
  admin: {admin}
  prometheus: {prometheus}
"
    )
}

pub(super) fn host_login(host: &Host) -> String {
    format!(
        "\
# The login of `sudo tocsin amtool` and `sudo tocsin doctor` on this host.
authorization: {{credentials_file: host.token}}
tls_config: {{ca_file: ca.crt, server_name: {:?}}}
",
        host.name()
    )
}

pub(super) fn peers(hosts: &Hosts) -> String {
    hosts.nodes.iter().map(|node| format!("{node}\n")).collect()
}

/// The flags that every node gets, unless the site's flags file has them.
pub(super) fn node_flags(entrances: &Entrances) -> [String; 4] {
    [
        "--cluster.require-auth".to_owned(),
        "--web.config.file=/etc/tocsin/web.yml".to_owned(),
        "--web.access-file=/etc/tocsin/access.yml".to_owned(),
        format!("--web.external-url={}", entrances.url()),
    ]
}

/// The first text of the site's `lb.yml`.
pub(super) fn balancer(hosts: &Hosts) -> String {
    let servers = (1..).zip(hosts.node_addresses()).map(|(number, address)| {
        format!(
            "      - name: alertmanager{number}
        address: {address:?}
        tls: {{ca_file: /etc/tocsin/ca.crt}}
"
        )
    });

    format!(
        r#"# Edit this file in the site. `tocsin site` sets the servers. All keys: tocsin-lb.yml(5).
frontends:
  - name: alertmanager_frontend
    bind: ["*:9093"]
    tls: {{cert_file: /etc/tocsin/tocsin.crt, key_file: /etc/tocsin/tocsin.key}}

backends:
  - name: alertmanager_backend
    viewer_credentials_file: /etc/tocsin/host.token
    servers:
{}
stats:
  bind:
    - address: "*:8404"
      tls: {{cert_file: /etc/tocsin/tocsin.crt, key_file: /etc/tocsin/tocsin.key}}
  basic_auth: {{users_file: /etc/tocsin/web.yml}}
  admin: {{mode: token, token_file: /etc/tocsin/host.token}}
"#,
        String::from_iter(servers)
    )
}

pub(super) fn prometheus(hosts: &Hosts, entrances: &Entrances) -> String {
    let connection = |indent: usize, targets: Vec<String>| {
        let lines = [
            &format!("static_configs: [{{targets: {targets:?}}}]"),
            "scheme: https",
            "tls_config: {ca_file: /etc/prometheus/tocsin-ca.crt}",
            "basic_auth: {username: prometheus, password_file: /etc/prometheus/tocsin.password}",
        ];
        lines.join(&format!("\n{:indent$}", ""))
    };
    let job = |name, targets| format!("  - job_name: {name}\n    {}\n", connection(4, targets));

    let mut jobs = job("tocsin", hosts.node_addresses());
    if !entrances.stats.is_empty() {
        jobs += &job("tocsin-lb", entrances.stats.clone());
    }

    format!(
        "\
# Merge these sections into prometheus.yml, and install the other two files in /etc/prometheus.
alerting:
  alertmanagers:
    - {}

rule_files:
  - /usr/share/tocsin/prometheus/rules.yml

scrape_configs:
{jobs}",
        connection(6, entrances.targets.clone())
    )
}
