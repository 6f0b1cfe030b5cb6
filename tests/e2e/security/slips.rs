//! Seeded slips in files full of marked secrets: no checking command prints a mark.
//! `TOCSIN_SLIPS=N` tries N times as many seeds.

use std::path::Path;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::secrets::{MARK, config};
use crate::harness::tocsin::tocsin;

/// Secrets directly below values that errors quote.
const RECEIVERS: &str = "\
route:
  receiver: pager
receivers:
- name: pager
  webhook_configs:
  - timeout: 5s
    url: 'http://127.0.0.1:1/MARK'
    http_config:
      http_headers:
        X-Team:
          secrets:
          - MARK
      authorization:
        type: Bearer
        credentials: MARK
  pushover_configs:
  - retry: '1m'
    token: 'MARK'
    expire: 1h
    user_key: MARK
  email_configs:
  - from: b@example.org
    auth_password: MARK
    auth_username: ann
    to: a@example.org
    smarthost: 127.0.0.1:1
    auth_secret: MARK
  - smarthost: 127.0.0.1:1
    auth_password: \"MARK\"
    auth_username: ann
    to: a@example.org
    auth_secret: MARK
    from: b@example.org
";
const HTTP: &str = "\
follow_redirects: true
proxy_url: http://ann:MARK@127.0.0.1:1
basic_auth:
  username: ann
  password: MARK
proxy_connect_header: {X-Team: [MARK]}
";
const WEB: &str = "\
tls_server_config:
  min_version: TLS12
  key: MARK
http_server_config:
  headers:
    X-Frame-Options: deny
basic_auth_users:
  ann: MARK
";
const ACCESS: &str =
    "tokens:\n  ci: MARK\n  bot: [MARK]\ngrants:\n- {roles: [admin], tokens: [ci]}\n";
const BALANCER: &str = "\
stats:
  refresh: 5s
  basic_auth:
    users:
      ann: MARK
      bob: 'MARK'
";

/// Draws numbers below a limit.
fn dice(seed: u64) -> impl FnMut(usize) -> usize {
    let mut state = seed;

    move |limit| {
        state = xxh3_64_with_seed(&state.to_le_bytes(), seed);
        usize::try_from(state % limit.max(1) as u64).expect("below a usize")
    }
}

/// Makes up to three slips in one line with a secret, and in the line above it.
fn with_slips(text: &str, seed: u64) -> String {
    let mut below = dice(seed);
    let text = text.replace("MARK", &format!("{MARK}47Q"));
    let mut lines = Vec::from_iter(text.lines().map(str::to_owned));

    let marked = Vec::from_iter((1..lines.len()).filter(|index| lines[*index].contains(MARK)));
    let target = marked[below(marked.len())];

    for _ in 0..=below(3) {
        let line = &mut lines[target - usize::from(below(3) == 0)];
        *line = slip(line, &mut below);
    }
    lines.join("\n")
}

fn slip(line: &str, below: &mut impl FnMut(usize) -> usize) -> String {
    let colons = Vec::from_iter(line.match_indices(": ").map(|(at, _)| at));
    let at = colons.get(below(colons.len())).copied().unwrap_or(line.trim_end_matches(':').len());
    let (head, rest) = line.split_at(at);
    let (start, key) = head.split_at(head.rfind([' ', '{']).map_or(0, |at| at + 1));
    let value = rest.trim_start_matches([':', ' ']);

    match below(18) {
        // Misspelt.
        0 => format!("{start}{}{rest}", key.get(1..).unwrap_or_default()),
        1 => format!("{start}{}{rest}", ["webhook", "auth", "authorization", "headers"][below(4)]),
        // Misindented.
        2..=4 => " ".repeat(1 + below(4)) + line,
        5 => line.replacen("  ", "", 1 + below(2)),
        6 => format!("{start}- {key}{rest}"),
        7 => format!("{line}\n{line}"),
        // Mistyped.
        8 | 9 => format!("{head}{}{value}", [":", " ", "=", "; ", ":\n"][below(5)]),
        10 => format!("{start}{value}"),
        11 => format!("{head}: [{value}]"),
        12 => format!("{head}: {{{value}}}"),
        13 => format!("{head}: {}{value}", ["'", "\"", "*", "&", "!", "@", "|", "a{{"][below(8)]),
        14 => line.trim_end_matches(['\'', '"', '}', ']']).to_owned(),
        15 => line.replacen(['\'', '"', ','], "", 1),
        16 => format!("{line}:"),
        _ => String::new(),
    }
}

/// Runs a command on files with slips, and returns its output. `FILE` stands for their names.
fn run(directory: &Path, command: &str, text: &str, seeds: std::ops::Range<u64>) -> String {
    let files = Vec::from_iter(seeds.map(|seed| (format!("s{seed}.yml"), with_slips(text, seed))));
    for (name, text) in &files {
        std::fs::write(directory.join(name), text).expect("writable");
    }

    let names = Vec::from_iter(files.iter().map(|(name, _)| name.as_str())).join(" ");
    let words = command.replace("FILE", &names);
    let output = tocsin().current_dir(directory).args(words.split(' ')).output().expect("it runs");
    let output = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();

    let leaks = Vec::from_iter(output.lines().filter(|line| line.to_lowercase().contains(MARK)));
    assert!(leaks.is_empty(), "{command}, with the seed in the file's name:\n{}", leaks.join("\n"));
    output
}

fn factor() -> u64 {
    std::env::var("TOCSIN_SLIPS").map_or(1, |text| text.parse().expect("a number"))
}

#[test]
fn the_check_of_a_configuration_prints_no_secret() {
    let directory = tempfile::tempdir().expect("a directory");

    for (text, seeds) in [(RECEIVERS, 900), (&config(1, 1, "cert: c, key: MARK"), 200)] {
        let output = run(directory.path(), "amtool check-config FILE", text, 0..seeds * factor());

        for expected in ["SUCCESS", "unknown key", "not valid YAML", "must be a string"] {
            assert!(output.contains(expected), "no slip has led to {expected:?}");
        }
    }
}

#[test]
fn no_warning_or_invalid_name_prints_a_secret() {
    let directory = tempfile::tempdir().expect("a directory");
    let webhook = "webhook_configs: [{url: 'http://a', http_config: {http_headers: {A:B MARK}}}]";

    for (route, receiver, expected) in [
        ("match: {token:MARK}", "", "invalid label name"),
        ("matchers: [a=b url:http://a/MARK]", "", "include the next line or key"),
        ("matchers: [instance =~ db1:9100(]", "", "db1:9100"),
        ("", webhook, "invalid HTTP header name"),
        ("", "email_configs: [{to: a@b.c, from: a@b.c, smarthost: 'u:MARK@a'}]", "unknown port"),
    ] {
        let text = format!(
            "route: {{receiver: r, routes: [{{{route}}}]}}\nreceivers: [{{name: r, {receiver}}}]"
        );
        let file = directory.path().join("a.yml");
        std::fs::write(&file, text.replace("MARK", MARK)).expect("writable");

        let output = tocsin().args(["amtool", "check-config"]).arg(file).output().expect("it runs");
        let output = format!("{output:?}");
        assert!(output.contains(expected) && !output.contains(MARK), "{output}");
    }
}

#[test]
fn no_other_checking_command_prints_a_secret() {
    let directory = tempfile::tempdir().expect("a directory");
    let write = |name, text| std::fs::write(directory.path().join(name), text).expect("writable");
    write("alertmanager.yml", "route: {receiver: r}\nreceivers: [name: r]");
    write("alerts.json", r#"[{"labels": {"alertname": "Down"}}]"#);

    for (command, text) in [
        ("node --config.check --config.file=FILE", RECEIVERS),
        ("node --config.check --config.teams=FILE", RECEIVERS),
        ("node --config.check --web.config.file=FILE", WEB),
        ("node --config.check --web.access-file=FILE", ACCESS),
        ("lb --config.check --config.file=FILE", BALANCER),
        ("amtool config routes test --config.file=FILE a=b", RECEIVERS),
        (
            "amtool config routes diff --alerts=alerts.json --config.file=alertmanager.yml FILE",
            RECEIVERS,
        ),
        ("amtool --alertmanager.url=http://127.0.0.1:1 --http.config.file=FILE config show", HTTP),
    ] {
        let is_located = |seed: &u64| {
            run(directory.path(), command, text, *seed..seed + 1).contains(&format!("s{seed}.yml:"))
        };
        assert!((0..25 * factor()).filter(is_located).count() > 10, "{command} has read no file");
    }
}
