//! Merging, and what becomes of broken files.

use std::os::unix::fs::symlink;

use tempfile::TempDir;
use tocsin_core::label::Labels;

use super::*;

mod isolation;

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
            "is outside the team's directory",
        ),
        ("teams/db.yml", DB.replace("'*.tmpl'", "/etc/a.tmpl"), "is outside the team's directory"),
        (
            "teams/db.yml",
            DB.replace(
                "url_file: lead.url",
                "url: 'http://a/', http_config: {http_headers: {A: {files: [/a]}}}",
            ),
            "is outside",
        ),
        ("teams/db.yml", DB.replace("[lead]", "[boss]"), "undefined receiver \"boss\""),
        ("teams/db.yml", DB.replace("'*': lead", "lead: lead"), "its own fallback"),
        ("teams/db.yaml", DB.to_owned(), "a team with the same name"),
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
        let runs_in_part = expected.contains("is outside") && !text.contains("/etc/a.tmpl");
        let receiver = if runs_in_part { "db/chat" } else { "ops" };
        assert_eq!(receivers(&first_start, &[("team", "db")]), receiver, "{expected}");
    }
}

#[test]
fn only_a_reload_that_can_list_the_directory_removes_the_last_team() {
    let site = Site::new();
    let Earlier::InUse { versions, .. } = site.in_use() else { unreachable!() };
    copies::write(site.0.path(), &versions);
    std::fs::remove_dir_all(site.0.path().join("teams")).unwrap();

    let started =
        site.load(&Earlier::Copies(copies::read(site.0.path(), &Default::default()))).unwrap();
    assert_eq!(receivers(&started, &[("team", "db")]), "db/chat");
    assert!(started.load_templates().unwrap().has("db.text") && started.teams.problems.len() == 1);

    let in_use = Earlier::InUse { versions, held: Vec::new() };
    let reloaded = || {
        let config = site.load(&in_use).unwrap();
        (receivers(&config, &[("team", "db")]), config.teams.problems.len())
    };
    let teams = site.0.path().join("teams");
    assert_eq!(reloaded(), ("db/chat".to_owned(), 1));

    // Even root cannot list it.
    symlink("teams", &teams).unwrap();
    assert_eq!(reloaded(), ("db/chat".to_owned(), 1));
    assert!(site.load(&Earlier::None).unwrap_err().contains("teams cannot be read"));

    std::fs::remove_file(&teams).unwrap();
    std::fs::create_dir(&teams).unwrap();
    symlink("gone", teams.join("db.yml")).unwrap();
    assert_eq!(reloaded(), ("db/chat".to_owned(), 1));

    std::fs::remove_file(teams.join("db.yml")).unwrap();
    assert_eq!(reloaded(), ("ops".to_owned(), 0));
}

#[test]
fn a_removed_team_whose_file_returns_broken_gets_its_last_version() {
    let site = Site::new();
    site.write("teams/web.yml", "route: {receiver: a}\nreceivers: [{name: a}]");
    let stored = site.load(&Earlier::None).unwrap().teams.in_use;

    std::fs::remove_file(site.0.path().join("teams/db.yml")).unwrap();
    let started = site.load(&Earlier::Copies(stored)).unwrap();
    assert_eq!(receivers(&started, &[("team", "db")]), "ops");

    let earlier = Earlier::InUse { versions: started.teams.last_valid(), held: Vec::new() };
    let reloaded = || receivers(&site.load(&earlier).unwrap(), &[("team", "db")]);
    assert_eq!(reloaded(), "ops");

    site.write("teams/db.yml", "route: [");
    assert_eq!(reloaded(), "db/chat");
}

#[test]
fn a_start_removes_only_an_absent_file_beside_that_of_another_stored_team() {
    const TEAM: &str = "route: {receiver: a}\nreceivers: [{name: a}]";
    let site = Site::new();
    site.write("teams/web.yml", TEAM);
    site.write("other/far.yml", TEAM);

    let path = |name: &str| site.0.path().join(name);
    let start = |pattern: &str, stored: &[Version]| {
        let flags =
            TeamFlags { patterns: vec![path(pattern).display().to_string()], ..site.flags() };
        let earlier = Earlier::Copies(stored.to_vec());
        load_with(&path("main.yml"), &flags, Features::default(), &earlier).unwrap().teams
    };
    let stored = start("*/*.yml", &[]).in_use;
    let keeps_db = |pattern| start(pattern, &stored).hashes.contains_key("db");
    assert!(keeps_db("teams/web.yml"), "merely unmatched");

    std::fs::remove_file(path("teams/db.yml")).unwrap();
    assert!(!keeps_db("*/*.yml"));
    assert_eq!(start("*/*.yml", &stored).removed, stored[..1]);

    // A dangling link, and one that even root cannot read.
    for target in ["gone", "db.yml"] {
        symlink(target, path("teams/db.yml")).unwrap();
        assert!(keeps_db("*/*.yml") && keeps_db("teams/web.yml"), "{target}");
        std::fs::remove_file(path("teams/db.yml")).unwrap();
    }

    std::fs::rename(path("teams/web.yml"), path("teams/new.yml")).unwrap();
    assert!(keeps_db("*/*.yml"), "a new team and another directory prove nothing");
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
        assert!(error.contains("conflicts with the running configuration of team db"), "{error}");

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

#[test]
fn a_team_gets_the_warnings_of_the_main_file_within_its_scope() {
    for (file, text, expected) in [
        ("teams/db.yml", DB.replace("[severity=critical]", "[team=web]"), "no alert matches"),
        ("teams/db.yml", DB.replace("[alertname=Down]", "[team=web]"), "no alert matches"),
        ("teams/db.yml", DB.replace("route:\n", "route:\n  matchers: [team=db]\n"), "twice"),
        ("teams/db.yml", DB.replace("*.tmpl", "*.tpl"), "no file matches"),
        ("teams/web.YML", DB.to_owned(), "matches no pattern"),
        (
            "teams/db.yml",
            DB.replace("webhook_configs: [{url_file: lead.url}]", MAIL),
            "db.yml:6:32: receivers[1].email_configs[0]: no notification will be sent",
        ),
    ] {
        let site = Site::new();
        site.write(file, &text);
        let flags = TeamFlags {
            patterns: vec![site.flags().patterns[0].replace("y*", "y")],
            ..site.flags()
        };

        let config =
            load_teams(&site.0.path().join("main.yml"), &flags, Features::default()).unwrap();
        let templates = config.load_templates().unwrap();
        let all =
            [config.warnings.clone(), config.try_out(&templates), config.rehearse(&templates)];
        let lines = Vec::from_iter(all.iter().flatten().map(Warning::headline));
        assert!(lines.concat().contains(expected), "{expected}: {lines:?}");
    }
}

const MAIL: &str = "email_configs: [{to: nobody, from: a@x.org, smarthost: 'x:25'}]";

#[test]
fn a_receiver_can_opt_out_of_the_fallback_for_all() {
    for none in ["''", "null"] {
        let site = Site::new();
        site.write("teams/db.yml", &DB.replace("'*': lead", &format!("chat: {none}, '*': lead")));

        let config = site.load(&Earlier::None).unwrap();
        assert_eq!(tocsin_core::fallback::fallback_of(&config.fallbacks, "db/chat"), None);
    }
}

#[test]
fn a_stored_version_with_a_foreign_path_runs_without_opening_it() {
    let site = Site::new();
    let hidden =
        "url: 'http://a/', http_config: {http_headers: {labels: {files: [/etc/hostname]}}}";
    site.write("teams/db.yml", &DB.replace("url_file: lead.url", hidden));
    assert!(site.load(&Earlier::None).unwrap_err().contains("is outside"));

    let versions = site.load(&Earlier::Copies(Vec::new())).unwrap().teams.in_use;
    let config = site.load(&Earlier::InUse { versions, held: Vec::new() }).unwrap();
    assert_eq!(receivers(&config, &[("team", "db")]), "db/chat");
    assert_eq!(config.teams.problems[0].effect, Effect::RunsInPart);
    assert!(config.receiver_files[0].path.starts_with("/dev/null"));
}

#[test]
fn the_file_that_has_grown_is_blamed_and_not_the_largest() {
    let large = |routes: usize| {
        let names = Vec::from_iter((0..1000).map(|number| format!("l{number}"))).join(",");
        let routes = "{continue: true, group_by: *a},".repeat(routes);
        format!(
            "route: {{receiver: r, group_by: &a [{names}], routes: [{routes}]}}\nreceivers: [{{name: r}}]"
        )
    };
    let site = Site::new();
    site.write("teams/big.yml", &large(250));
    let earlier = site.in_use();

    site.write("teams/big.yml", &large(251));
    site.write("teams/new.yml", &large(200));
    site.write("teams/db.yml", &DB.replace("receiver: chat", "receiver: lead"));
    let config = site.load(&earlier).unwrap();

    assert_eq!(Vec::from_iter(config.teams.problems.iter().map(|one| &one.team)), ["new"]);
    assert_eq!(receivers(&config, &[("team", "db")]), "db/lead");
}
