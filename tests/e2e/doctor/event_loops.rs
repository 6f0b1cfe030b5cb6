//! No thread that runs an event loop opens or examines a file, syncs, or writes a log line.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;

use serde_json::json;
use tocsin_testkit::{Issued, Process};

use super::site::{ADMIN_TOKEN, LIMIT, Site, shows};
use crate::harness::sink::Sink;
use crate::harness::strace::{Strace, threads};
use crate::harness::{eventually, http};

/// `SINK` is the address of a server that refuses everything.
const NODE: &str = r#"
global:
  slack_api_url_file: url
  smtp_smarthost: SINK
  smtp_from: a@example.org
  smtp_auth_username: user
  smtp_auth_password_file: token
  smtp_auth_secret_file: token
  smtp_tls_config: &tls {ca_file: cert.pem, cert_file: cert.pem, key_file: key.pem}
templates: [own.tmpl]
route: {receiver: all, group_wait: 0s, labels: {day: '{{ now | tz "Asia/Tokyo" }}'}}
receivers:
- name: all
  webhook_configs:
  - url_file: url
    http_config:
      basic_auth: {username_file: token, password_file: token}
      http_headers: {X-Key: {files: [token]}}
      tls_config: *tls
  - {url: 'http://NAME/', http_config: {authorization: {credentials_file: token}}}
  - {url: 'https://SINK/', timeout: 1s}
  - url: http://SINK/
    http_config: {oauth2: {client_id: id, client_secret_file: token, token_url: 'http://SINK/'}}
  - url: http://SINK/
    http_config:
      oauth2:
        client_id: id
        grant_type: urn:ietf:params:oauth:grant-type:jwt-bearer
        client_certificate_key_file: key.pem
        token_url: http://SINK/
  slack_configs: [{text: '{{ now | tz "Europe/Oslo" }} {{ now.Local }}'}]
  email_configs: [{to: b@example.org, smarthost: '127.0.0.1:1'}]
  discord_configs: [{webhook_url_file: url}]
  incidentio_configs: [{url_file: url, alert_source_token_file: token}]
  mattermost_configs: [{webhook_url_file: url}]
  msteams_configs: [{webhook_url_file: url}]
  msteamsv2_configs: [{webhook_url_file: url}]
  opsgenie_configs: [{api_key_file: token, api_url: 'http://SINK/'}]
  pagerduty_configs:
  - {routing_key_file: token, url: 'http://SINK/'}
  - {service_key_file: token, url: 'http://SINK/', http_config: {proxy_url: 'http://SINK'}}
  pushover_configs: [{token_file: token, user_key_file: token, http_config: {proxy_url: 'http://SINK'}}]
  rocketchat_configs: [{token_file: token, token_id_file: token, api_url: 'http://SINK/'}]
  sns_configs: [{topic_arn: 'arn:aws:sns:eu-west-1:1:a', api_url: 'http://SINK/'}]
  telegram_configs: [{bot_token_file: token, chat_id_file: token, api_url: 'http://SINK'}]
  victorops_configs: [{api_key_file: token, routing_key: a, api_url: 'http://SINK/'}]
  wechat_configs: [{api_secret_file: token, corp_id: a, api_url: 'http://SINK/'}]
event_recorder:
  file_outputs: [{path: events.log}]
  stdout_outputs: [{}]
"#;
const INTEGRATIONS: usize = 21;

const BALANCER: &str = "
global: {server_state_file: servers.state, pid_file: lb.pid, log: [{to: 'ACCESS'}, {to: stdout}]}
admin_socket: {path: SOCKET}
stats: {bind: ['127.0.0.1:STATS'], admin: {mode: token, token_file: token}}
frontends:
- {name: f, bind: ['127.0.0.1:FRONTEND']}
- name: secure
  bind: ['127.0.0.1:SECURE']
  tls: {cert_file: cert.pem, key_file: key.pem, client_ca: cert.pem}
  basic_auth: {users_file: users.yml}
backends:
- name: b
  viewer_credentials_file: token
  health_check: {interval: 200ms}
  servers:
  - {name: plain, address: 'localhost:NODE'}
  - {name: own, address: '127.0.0.1:NODE', tls: {ca_file: cert.pem, cert_file: cert.pem, key_file: key.pem}}
  - {name: system, address: '127.0.0.1:NODE', tls: {}}
";

fn write_credentials(site: &Site) {
    let certificate = Issued::ca("localhost", |_| {});
    site.write("cert.pem", &certificate.pem());
    site.write("key.pem", &certificate.key.serialize_pem());
    site.write("token", "12345");
}

/// What the event loops of the process wait for during `work`.
fn waits_of_loops(site: &Site, process: &Process, work: impl FnOnce()) -> BTreeSet<String> {
    let output = format!("--output={}", site.path("calls").display());
    let calls = "--trace=%file,write,writev,fsync,fdatasync,/epoll_p?wait";
    let strace = Strace::attach(process.pid(), &["-f", &output, calls]);

    work();
    let names = threads(process);
    strace.finish();

    let text = std::fs::read_to_string(site.path("calls")).expect("strace has written it");
    let calls = Vec::from_iter(text.lines().filter_map(|line| {
        let (thread, call) = line.split_once(' ')?;
        let (name, arguments) = call.trim_start().split_once('(')?;
        (!name.starts_with(['<', '-'])).then_some((thread.parse::<u32>().ok()?, name, arguments))
    }));

    let loops = calls.iter().filter(|(_, name, _)| name.starts_with("epoll"));
    let loops = BTreeSet::from_iter(loops.map(|(thread, ..)| *thread));
    assert!(loops.len() >= 2, "the event loops are not seen");

    let may_wait = |name: &str, arguments: &str| match name {
        "write" | "writev" => arguments.starts_with("1,") || arguments.starts_with("2,"),
        "fsync" | "fdatasync" => true,
        _ => arguments.split('"').nth(1).is_some_and(|path| {
            !path.is_empty() && !path.starts_with("/proc/") && !path.starts_with("/sys/")
        }),
    };
    let waits =
        Vec::from_iter(calls.iter().filter(|(_, name, arguments)| may_wait(name, arguments)));
    assert!(waits.iter().any(|(.., arguments)| arguments.contains("token\"")), "no file is seen");

    let of_loops = waits.into_iter().filter(|(thread, ..)| loops.contains(thread));
    of_loops
        .map(|(id, name, arguments)| format!("{:?}: {name}({arguments}", names.get(id)))
        .collect()
}

#[test]
fn the_event_loops_of_a_node_leave_files_to_other_threads() {
    let sink = Sink::refusing();
    let Some(mut site) = Site::new(2).traceable() else { return };
    write_credentials(&site);

    let config = NODE.replace("NAME", &format!("localhost:{}", sink.port));
    site.write("n0.yml", &config.replace("SINK", &format!("127.0.0.1:{}", sink.port)));
    site.write("url", &sink.url());
    site.write("own.tmpl", "");
    site.write("web.yml", "http_server_config: {headers: {X-Frame-Options: deny}}");
    site.write("access.yml", "grants: [{roles: [admin], anonymous: true}]");
    site.write("aws", "[default]\nregion = eu-west-1\ncredential_process = echo {}\n");
    site.write("silences.yml", "silences: []");
    std::fs::create_dir(site.path("teams")).expect("writable");
    site.write("teams/db.yml", "route: {receiver: a}\nreceivers: [{name: a}]");

    let flags = [
        "--web.config.file=web.yml",
        "--web.access-file=access.yml",
        "--config.teams=teams/*.yml",
        "--silences.files=silences.yml",
        "--config.auto-reload-interval=1s",
        "--data.maintenance-interval=1s",
        "--enable-feature=event-recorder",
        "--web.enable-receiver-test",
        "--log.level=debug",
    ];
    site.restart_with(0, &flags, &[("AWS_CONFIG_FILE", "aws")]);
    let port = site.nodes[0].port;
    let node = site.nodes[0].process.take().expect("it runs");
    site.restart(1, &[]);

    let waits = waits_of_loops(&site, &node, || {
        shows(port, "/-/ready", "OK");
        let alerts = json!([{"labels": {"alertname": "DiskFull"}}]).to_string();
        assert_eq!(
            http::post_json(port, "/api/v2/alerts", &alerts).expect("a response").status,
            200
        );

        eventually("every integration has had an attempt", LIMIT, || {
            let history = http::get(port, "/api/v2/history").ok()?.json();
            (history.as_array()?.len() == INTEGRATIONS).then_some(())
        });

        site.write("web.yml", "http_server_config: {headers: {X-Frame-Options: sameorigin}}");
        site.write("access.yml", "grants: [{roles: [admin, viewer], anonymous: true}]");
        assert_eq!(http::status(port, "POST", "/-/reload", &[]), 200);
        for page in ["/", "/config", "/status", "/metrics", "/api/v2/status/health"] {
            assert!(http::status(port, "GET", page, &[]) < 500, "{page}");
        }
    });
    assert!(waits.is_empty(), "{waits:#?}");
}

const HASH: &str = "$2b$04$EuYWkSc3zHrNVgvPQsyUj.bV.n0UFIiERoHi7KpHx4f6LX52lvh2.";

#[test]
fn the_event_loops_of_the_balancer_leave_files_to_other_threads() {
    let Some(mut site) = Site::new(1).traceable() else { return };
    write_credentials(&site);
    site.write("token", ADMIN_TOKEN);
    site.write("users.yml", &format!("basic_auth_users: {{a: '{HASH}'}}"));
    site.restart(0, &[]);

    let ports = [
        ("STATS", site.stats),
        ("FRONTEND", site.frontend),
        ("SECURE", crate::harness::free_port()),
        ("NODE", site.nodes[0].port),
    ];
    let config = ports
        .iter()
        .fold(BALANCER.to_owned(), |text, (name, port)| text.replace(name, &port.to_string()));
    let config = config.replace("ACCESS", &site.path("access.log").to_string_lossy());
    site.write("lb.yml", &config.replace("SOCKET", "first.sock"));

    let mut command = site.command(&["lb", "--config.file=lb.yml"]);
    let mut balancer = Process::start("balancer", &mut command);
    balancer.wait_line("it serves", |line| line.contains("serving clients").then_some(()));
    shows(site.frontend, "/-/ready", "OK");

    let command = |socket: &str, line: &str| {
        let mut stream = UnixStream::connect(site.path(socket)).expect("it listens");
        stream.write_all(format!("{line}\n").as_bytes()).expect("it reads");

        let mut response = String::new();
        stream.read_to_string(&mut response).expect("it responds");
        response.trim().to_owned()
    };

    let waits = waits_of_loops(&site, &balancer, || {
        assert_eq!(command("first.sock", "set server b/own state drain"), "");
        let add = "add server b/new localhost:1 ssl verify required ca-file cert.pem";
        assert_eq!(command("first.sock", add), "New server registered.");

        site.write("lb.yml", &config.replace("SOCKET", "second.sock").replace("200ms", "300ms"));
        assert!(command("first.sock", "reload").starts_with("Success=1"));
        assert_eq!(command("second.sock", "del server b/new"), "No such server.");

        shows(site.stats, "/stats;csv", "DOWN");
        shows(site.frontend, "/-/ready", "OK");
        for page in ["/stats", "/metrics"] {
            assert_eq!(http::status(site.stats, "GET", page, &[]), 200);
        }
    });
    assert!(waits.is_empty(), "{waits:#?}");
}
