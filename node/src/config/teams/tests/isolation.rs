//! Whatever happens to one team's files, the others are routed and rendered as before.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use tocsin_core::label::Labels;
use tocsin_service::clock::SystemClock;

use super::{DB, Site};
use crate::config::Config;
use crate::config::teams::{Earlier, copies};
use crate::message::{AlertStatus, sample};
use crate::notify::{Notifier, NotifierEnv};

const PATHS: [&str; 5] =
    ["teams/ab.yml", "teams/ab", "teams/ab/a.tmpl", "teams/ab/lead.url", "teams/ab/ca.pem"];

const SNIPPETS: [&str; 12] = [
    "",
    "\n---\n",
    "\0",
    "db",
    "../db/",
    "\n  continue: false\n",
    "\n  matchers: [team=db]\n",
    "\nglobal: {resolve_timeout: 1s}\n",
    "\ninhibit_rules: [{source_matchers: [a=b]}]\n",
    r#"{{ define "db.text" }}stolen{{ end }}"#,
    r#"{{ define "slack.default.title" }}stolen{{ end }}"#,
    r#"{{ template "ab.text" . }}"#,
];

#[derive(Clone, Debug)]
enum Step {
    Splice { path: usize, at: usize, removed: usize, snippet: usize },
    Remove(usize),
    Close(usize),
    Loop(usize),
    Nest(usize),
    Restore,
    Reload,
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    let path = || 0..PATHS.len();
    prop_oneof![
        4 => (prop_oneof![Just(0), Just(2)], 0..600_usize, 0..8_usize, 0..SNIPPETS.len())
            .prop_map(|(path, at, removed, snippet)| Step::Splice { path, at, removed, snippet }),
        1 => path().prop_map(Step::Remove),
        1 => path().prop_map(Step::Close),
        1 => path().prop_map(Step::Loop),
        1 => (61..65_usize).prop_map(Step::Nest),
        1 => Just(Step::Restore),
        3 => Just(Step::Reload),
        2 => Just(Step::Restart),
    ]
}

fn remove(site: &Site, name: &str) {
    let path = site.0.path().join(name);
    let _may_be_absent = fs::set_permissions(&path, Permissions::from_mode(0o700));
    let _may_be_absent = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
}

fn restore(site: &Site) {
    PATHS.iter().for_each(|name| remove(site, name));

    let tls = "url_file: lead.url, http_config: {tls_config: {ca_file: ca.pem}}";
    site.write(PATHS[0], &DB.replace("db.text", "ab.text").replace("url_file: lead.url", tls));
    site.write(PATHS[2], r#"{{ define "ab.text" }}own{{ end }}"#);
    site.write(PATHS[3], "http://ab.example/");
    site.write(PATHS[4], "no certificate");
}

fn damage(site: &Site, step: &Step) {
    let place = |path: usize| site.0.path().join(PATHS[path]);
    let _earlier_damage_may_prevent_it = match *step {
        Step::Splice { path, at, removed, snippet } => {
            fs::read(place(path)).and_then(|mut bytes| {
                let at = at % (bytes.len() + 1);
                bytes.splice(at..(at + removed).min(bytes.len()), SNIPPETS[snippet].bytes());
                fs::write(place(path), bytes)
            })
        }
        Step::Close(path) => fs::set_permissions(place(path), Permissions::from_mode(0o0)),
        // Unreadable also for root.
        Step::Loop(path) => {
            remove(site, PATHS[path]);
            symlink(place(path), place(path))
        }
        Step::Nest(depth) => {
            let routes =
                format!("{}{{}}{}", "{routes: [".repeat(depth - 1), "]}".repeat(depth - 1));
            fs::write(
                place(0),
                format!("route: {{receiver: r, routes: [{routes}]}}\nreceivers: [{{name: r}}]"),
            )
        }
        Step::Remove(path) => return remove(site, PATHS[path]),
        Step::Restore => return restore(site),
        Step::Reload | Step::Restart => return,
    };
}

/// Routes, texts and inhibitions of alerts that are not those of team `ab`.
fn behaviour(config: &Config) -> String {
    let templates = Arc::new(config.load_templates().unwrap());
    let env = NotifierEnv::new(templates, Arc::new(SystemClock), "".into(), Arc::default());

    let mut lines = Vec::new();
    for (team, severity) in [("db", "critical"), ("db", "info"), ("other", "critical")] {
        let labels = Labels::new([("team", team), ("severity", severity), ("alertname", "Slow")]);
        for route in
            config.routes.matching(&labels).iter().filter_map(|one| config.routes.get(*one))
        {
            let alerts = sample::alerts(AlertStatus::Firing);
            lines.push(format!("{} {:?}", route.key, config.preview(&env, route, &labels, alerts)));
        }

        let rules = config.inhibit.iter().filter(|rule| rule.target.matches(&labels));
        lines.extend(rules.map(|rule| rule.source.to_string()));
    }

    for receiver in &config.receivers {
        let builds = |one| Notifier::build(&receiver.name, one, &env.for_team()).is_ok();
        assert!(receiver.integrations.iter().all(builds), "a node would refuse {}", receiver.name);
    }
    lines.join("\n")
}

#[test]
fn no_damage_to_a_team_changes_another_team() {
    let config =
        ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));

    let result = runner.run(&prop::collection::vec(step(), 1..12), |steps| {
        let site = Site::new();
        restore(&site);
        let first = site.load(&Earlier::Copies(Vec::new())).unwrap();
        let mut versions = first.teams.in_use.clone();
        prop_assert_eq!(versions.len(), 2);
        let expected = behaviour(&first);

        for step in steps.iter().chain([&Step::Reload, &Step::Restart]) {
            damage(&site, step);
            let earlier = match step {
                Step::Reload => Earlier::InUse { versions, held: Vec::new() },
                Step::Restart => {
                    copies::write(site.0.path(), &versions);
                    Earlier::Copies(copies::read(site.0.path(), &Default::default()))
                }
                _ => continue,
            };

            let config = site.load(&earlier).map_err(TestCaseError::fail)?;
            versions = config.teams.in_use.clone();
            prop_assert_eq!(&behaviour(&config), &expected);
        }
        restore(&site);
        Ok(())
    });
    result.unwrap();
}
