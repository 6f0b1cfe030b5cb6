//! The texts of a site's configuration files. Their paths are those that `tocsin-setup` installs.

use super::hosts::{Host, Hosts, with_port};

const STATS_PORT: u16 = 8404;

/// `tocsin-setup` adds the hosts' tokens.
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

/// The flags of a node's first setup.
pub(super) fn node_flags(hosts: &Hosts) -> String {
    format!(
        "\
--cluster.require-auth
--web.config.file=/etc/tocsin/web.yml
--web.access-file=/etc/tocsin/access.yml
--web.external-url={}
--notify.style=readable
",
        hosts.url()
    )
}

pub(super) fn balancer(hosts: &Hosts, balancer: &Host) -> String {
    let port = hosts.balancer_port(balancer);
    let servers = (1..).zip(hosts.node_addresses()).map(|(number, address)| {
        format!(
            "      - name: alertmanager{number}
        address: {address:?}
        tls: {{ca_file: /etc/tocsin/ca.crt}}
"
        )
    });

    format!(
        r#"# Written by `tocsin site`. tocsin-setup keeps your edits. All keys: tocsin-lb.yml(5).
frontends:
  - name: alertmanager_frontend
    bind: ["*:{port}"]
    tls: {{cert_file: /etc/tocsin/tocsin.crt, key_file: /etc/tocsin/tocsin.key}}

backends:
  - name: alertmanager_backend
    viewer_credentials_file: /etc/tocsin/host.token
    servers:
{}
stats:
  bind:
    - address: "*:{STATS_PORT}"
      tls: {{cert_file: /etc/tocsin/tocsin.crt, key_file: /etc/tocsin/tocsin.key}}
  basic_auth: {{users_file: /etc/tocsin/web.yml}}
  admin: {{mode: token, token_file: /etc/tocsin/host.token}}
"#,
        String::from_iter(servers)
    )
}

pub(super) fn prometheus(hosts: &Hosts) -> String {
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
    if !hosts.balancers.is_empty() {
        let stats = hosts.balancers.iter().map(|balancer| with_port(balancer.name(), STATS_PORT));
        jobs += &job("tocsin-lb", stats.collect());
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
        connection(6, hosts.targets())
    )
}
