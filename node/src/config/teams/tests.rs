//! Merging, and what becomes of broken files.

use tempfile::TempDir;
use tocsin_core::label::Labels;

use super::*;

const MAIN: &str = "\
global: {slack_api_url: 'http://slack.example/'}
route:
  receiver: ops
  routes: [{receiver: audit, matchers: [severity=critical]}]
receivers: [{name: ops}, {name: audit}]
";
const DB: &str = "\
route:
  receiver: chat
  routes: [{receiver: lead, matchers: [severity=critical], mute_time_intervals: [nights]}]
receivers:
- {name: chat, slack_configs: [{text: '{{ template \"db.text\" . }} ${HOME}'}]}
- {name: lead, webhook_configs: [{url_file: lead.url}]}
inhibit_rules: [{name: down, source_matchers: [alertname=Down], target_match: {alertname: Slow}}]
time_intervals: [{name: nights, time_intervals: [{weekdays: [sunday]}]}]
templates: ['*.tmpl']
fallbacks: {'*': lead}
escalation_receivers: [lead]
";

struct Site(TempDir);

impl Site {
    fn new() -> Self {
        let site = Self(tempfile::tempdir().unwrap());
        site.write("main.yml", MAIN);
        site.write("teams/db.yml", DB);
        site.write("teams/db/a.tmpl", r#"{{ define "db.text" }}first{{ end }}"#);
        site.write("teams/db/lead.url", "http://lead.example/");
        site
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn flags(&self) -> TeamFlags {
        TeamFlags {
            patterns: vec![format!("{}/teams/*.y*ml", self.0.path().display())],
            label: "team".into(),
        }
    }

    fn load(&self, earlier: &Earlier) -> Result<Config, String> {
        let features = Features { expand_env: true, ..Features::default() };
        load_with(&self.0.path().join("main.yml"), &self.flags(), features, earlier)
            .map_err(|all| all.summary())
    }

    fn in_use(&self) -> Earlier {
        Earlier::InUse {
            versions: self.load(&Earlier::None).unwrap().teams.in_use,
            held: Vec::new(),
        }
    }
}

fn receivers(config: &Config, labels: &[(&str, &str)]) -> String {
    let routes = config.routes.matching(&Labels::new(labels.iter().copied()));
    Vec::from_iter(routes.iter().map(|index| &*config.routes.get(*index).unwrap().receiver))
        .join(" ")
}

#[test]
fn a_team_gets_its_own_alerts_and_names() {
    let site = Site::new();
    let config = site.load(&Earlier::None).unwrap();

    assert_eq!(receivers(&config, &[("team", "db")]), "db/chat");
    assert_eq!(receivers(&config, &[("team", "db"), ("severity", "critical")]), "db/lead audit");
    assert_eq!(receivers(&config, &[("team", "web")]), "ops");

    let route = |name| {
        config.routes.iter().map(|(_, route)| route).find(|one| &*one.receiver == name).unwrap()
    };
    assert_eq!(&*route("db/chat").key, r#"{}/{team="db"}"#);
    assert!(
        route("db/lead").has_escalation_receiver && config.intervals.get("db/nights").is_some()
    );
    assert_eq!(
        Vec::from_iter(config.fallbacks.iter().map(ToString::to_string)),
        ["db/chat=db/lead"]
    );

    let rule = &config.inhibit[0];
    assert_eq!(&*rule.name, "db/down");
    assert!(
        [&rule.source, &rule.target].iter().all(|side| side.to_string().contains(r#"team="db""#))
    );

    assert_eq!(config.receiver_files[0].path, site.0.path().join("teams/db/lead.url"));
    assert!(config.original.contains("${HOME}") && config.load_templates().unwrap().has("db.text"));
}

#[test]
fn a_broken_file_keeps_its_last_version_and_names_its_mistake() {
    for (file, text, expected) in [
        ("teams/db.yml", "# nothing\n".to_owned(), "the file is empty"),
        ("teams/db.yml", DB.replace("receiver: chat", "receiver: ops"), "db.yml:2:13"),
        ("teams/db.yml", DB.replace("  receiver: chat\n", ""), "must name one of its receivers"),
        ("teams/db.yml", format!("{DB}global: {{smtp_from: a}}\n"), "only the main file"),
        ("teams/db.yml", format!("{DB}tracing: {{}}\n"), "only the main file"),
        ("teams/db.yml", format!("{DB}routes: []\n"), "db.yml:12:1"),
        ("teams/db.yml", format!("{DB}---\n{DB}"), "a second YAML document"),
        (
            "teams/db.yml",
            DB.replace("lead.url", "../web/lead.url"),
            "leads out of the team's directory",
        ),
        (
            "teams/db.yml",
            DB.replace("'*.tmpl'", "/etc/a.tmpl"),
            "leads out of the team's directory",
        ),
        (
            "teams/db.yml",
            DB.replace(
                "url_file: lead.url",
                "url: 'http://a/', http_config: {http_headers: {A: {files: [/a]}}}",
            ),
            "leads out",
        ),
        (
            "teams/db.yml",
            DB.replace(
                "url_file: lead.url",
                "url: 'http://a/', http_config: {tls_config: {ca_file: no.pem}}",
            ),
            "no.pem",
        ),
        ("teams/db.yml", DB.replace("[lead]", "[boss]"), "undefined receiver \"boss\""),
        ("teams/db.yml", DB.replace("'*': lead", "lead: lead"), "its own fallback"),
        ("teams/db.yaml", DB.to_owned(), "the same team's name"),
        (
            "teams/db/a.tmpl",
            r#"{{ define "text" }}{{ end }}"#.to_owned(),
            "must be named \"db.text\"",
        ),
        ("teams/db/a.tmpl", "{{ if }}".to_owned(), "a.tmpl:1"),
    ] {
        let site = Site::new();
        let earlier = site.in_use();
        let hash = site.load(&earlier).unwrap().cfg_hash;
        site.write(file, &text);

        let config = site.load(&earlier).unwrap();
        let lines = Vec::from_iter(config.teams.problems.iter().flat_map(TeamProblem::lines));
        assert!(lines.concat().contains(expected), "{expected}: {lines:?}");
        assert_eq!(config.cfg_hash, hash, "{expected}");

        let first_start = site.load(&Earlier::Copies(Vec::new())).unwrap();
        assert_eq!(receivers(&first_start, &[("team", "db")]), "ops", "{expected}");
    }
}

#[test]
fn only_a_reload_removes_a_team() {
    let site = Site::new();
    let Earlier::InUse { versions, .. } = site.in_use() else { unreachable!() };
    copies::write(site.0.path(), &versions);
    std::fs::remove_dir_all(site.0.path().join("teams")).unwrap();

    let started = site.load(&Earlier::Copies(copies::read(site.0.path()))).unwrap();
    assert_eq!(receivers(&started, &[("team", "db")]), "db/chat");
    assert!(started.load_templates().unwrap().has("db.text") && started.teams.problems.len() == 1);

    let reloaded = site.load(&Earlier::InUse { versions, held: Vec::new() }).unwrap();
    assert_eq!(receivers(&reloaded, &[("team", "db")]), "ops");
}

#[test]
fn a_main_file_must_not_break_a_version_in_use() {
    for main in [
        MAIN.replace("slack_api_url", "resolve_timeout: 1m, smtp_from"),
        MAIN.replace("{name: audit}", "{name: audit}, {name: db/chat}"),
    ] {
        let site = Site::new();
        let earlier = site.in_use();
        site.write("main.yml", &main);

        let error = site.load(&earlier).unwrap_err();
        assert!(error.contains("would break the version that team db runs"), "{error}");

        let Earlier::InUse { versions, .. } = earlier else { unreachable!() };
        assert_eq!(site.load(&Earlier::Copies(versions)).unwrap().teams.problems.len(), 1);
    }
}

#[test]
fn the_hash_covers_what_a_team_changes_but_not_its_directory() {
    let hash = |site: &Site| site.load(&Earlier::None).unwrap().cfg_hash;
    let first = hash(&Site::new());
    assert_eq!(hash(&Site::new()), first);

    for (file, text) in [
        ("teams/db/a.tmpl", r#"{{ define "db.text" }}second{{ end }}"#.to_owned()),
        ("teams/db.yml", DB.replace("escalation_receivers: [lead]", "")),
        ("teams/db.yml", DB.replace("sunday", "monday")),
    ] {
        let site = Site::new();
        site.write(file, &text);
        assert_ne!(hash(&site), first, "{text}");
    }
}

#[test]
fn a_team_cannot_redefine_a_built_in_template() {
    let site = Site::new();
    site.write(
        "teams/slack.yml",
        "route: {receiver: a}\nreceivers: [{name: a}]\ntemplates: [a.tmpl]",
    );
    site.write("teams/slack/a.tmpl", r#"{{ define "slack.default.title" }}mine{{ end }}"#);

    assert!(site.load(&Earlier::None).unwrap_err().contains("is already defined"));
}

#[test]
fn a_main_route_for_the_same_team_is_a_warning() {
    let site = Site::new();
    site.write("main.yml", &MAIN.replace("severity=critical", "team=~db|web"));

    let warnings = site.load(&Earlier::None).unwrap().warnings;
    assert!(warnings.iter().any(|one| one.headline().contains("also gets the alerts of team db")));
}
