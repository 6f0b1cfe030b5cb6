//! What the doctor says after a reload or a restart with changed files.

use std::process::Command;

use serde_json::Value;
use tocsin_testkit::Process;

use super::site::{LIMIT, QUIET, Site, has, is_healthy, shows, url};
use crate::harness::{eventually, http};

const TEAMS: &str = "--config.teams=teams/*.yml";
const TEAM: &str = "route: {receiver: chat}\nreceivers: [{name: chat}]\n";

/// A lease makes another process's `open` wait.
const HOLD_LEASE: &str = "\
import fcntl, os, signal, sys
signal.signal(signal.SIGIO, signal.SIG_IGN)
fcntl.fcntl(os.open(sys.argv[1], os.O_RDWR), fcntl.F_SETLEASE, fcntl.F_WRLCK)
print('held', flush=True)
signal.pause()";

fn report(port: u16) -> Value {
    http::get(port, "/api/v2/status/health").expect("responds").json()
}

fn receivers(site: &Site) -> String {
    http::get(site.nodes[0].port, "/api/v2/receivers").expect("responds").body
}

fn stores_db(site: &Site) -> bool {
    std::fs::read_to_string(site.path("n0/teams.json")).is_ok_and(|text| text.contains("db.yml"))
}

fn with_teams() -> Site {
    let site = Site::new(1);
    std::fs::create_dir(site.path("teams")).expect("writable");
    site.write("teams/db.yml", TEAM);
    site.write("teams/web.yml", TEAM);
    site
}

/// The file of team `db` hangs until the process is dropped.
fn start_with_slow_team() -> (Site, Process) {
    let mut site = with_teams();
    let mut command = Command::new("python3");
    command.args(["-c", HOLD_LEASE]).arg(site.path("teams/db.yml"));
    let mut lease = Process::start("lease", &mut command);
    lease.wait_line("the lease", |line| line.contains("held").then_some(()));

    site.restart(0, &[TEAMS]);
    site.finds(site.nodes[0].port, "team_file_invalid", "no response in time");
    (site, lease)
}

#[test]
fn a_reload_prints_objections_and_every_node_knows_them_at_once() {
    const CONFIG: &str = "route: {receiver: ops}\nreceivers:\n\
        - {name: ops, email_configs: [{to: 'TO', from: a@x.org, smarthost: '127.0.0.1:1'}]}";

    let mut site = Site::new(3);
    site.start();

    for is_broken in [true, false, true, false] {
        let to = if is_broken { "a@x.org; b@x.org" } else { "a@x.org, b@x.org" };
        (0..3).for_each(|index| site.write(&format!("n{index}.yml"), &CONFIG.replace("TO", to)));

        let output = site.amtool(&["config", "reload"]);
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{output:?}");
        assert_eq!(text.contains("warning: n2.yml:3:"), is_broken, "{text}");
        assert_eq!(text.contains("no notification will be sent"), is_broken, "{text}");

        for report in site.nodes.iter().map(|node| report(node.port)) {
            assert_eq!(has(&report, "receiver_unusable", "ops").is_some(), is_broken, "{report:#}");
            assert_eq!(has(&report, "config_differs", ""), None, "{report:#}");
        }
    }
}

#[test]
fn a_repairing_reload_ends_the_finding_about_the_file_at_once() {
    let mut site = Site::new(1);
    let node = site.nodes[0].port;
    site.restart(0, &[]);
    site.write("n0.yml", "nonsense: 1");
    site.finds(node, "config_invalid", "");

    site.write("n0.yml", QUIET);
    assert_eq!(http::post_json(node, "/-/reload", "").expect("responds").status, 200);
    assert_eq!(has(&report(node), "config_invalid", ""), None);
}

#[test]
fn a_team_that_a_start_removes_is_named_and_stays_stored_until_a_reload() {
    let mut site = with_teams();
    let node = site.nodes[0].port;
    site.restart(0, &[TEAMS]);
    eventually("the stored version", LIMIT, || stores_db(&site).then_some(()));
    std::fs::remove_file(site.path("teams/db.yml")).expect("it exists");

    let check = ["node", "--config.check", "--config.file=n0.yml", "--storage.path=n0", TEAMS];
    let output = site.command(&check).output().expect("it runs");
    assert_eq!(output.stdout, b"warning=team_removed\n", "{output:?}");

    for _ in 0..2 {
        site.restart(0, &[TEAMS]);
        site.finds(node, "team_file_invalid", "team db is deleted");
        assert!(stores_db(&site) && !receivers(&site).contains("db/chat"));
    }

    assert!(site.amtool(&["config", "reload"]).status.success());
    assert!(!stores_db(&site));
    assert_eq!(has(&report(node), "team_file_invalid", ""), None);
}

#[test]
fn a_slow_team_is_loaded_later_without_the_edits_of_other_teams() {
    let (site, lease) = start_with_slow_team();
    site.write("teams/web.yml", &TEAM.replace("chat", "draft"));
    drop(lease);

    shows(site.nodes[0].port, "/api/v2/receivers", "db/chat");
    assert!(receivers(&site).contains("web/chat"));
    site.wait_for(&[&url(site.nodes[0].port)], is_healthy);
}

#[test]
fn a_slow_team_does_not_load_an_edit_of_the_main_file() {
    let (mut site, lease) = start_with_slow_team();
    site.write("n0.yml", &QUIET.replace("pager", "draft"));
    drop(lease);

    let process = site.nodes[0].process();
    process.wait_line("a warning", |line| line.contains("other files have changed").then_some(()));
    assert!(!receivers(&site).contains("draft"));
}
