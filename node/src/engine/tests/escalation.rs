//! Both kinds of escalation route over their first hours.

use tocsin_core::time;

use super::receiver::Heard;
use super::world::{TestNode, World, epoch, hms, input};
use crate::engine::{AlertQuery, ApiVersion};

/// An escalation without the flag: each alert is a group.
const PER_ALERT: &str = "
route:
  receiver: on-call
  routes:
  - {receiver: on-call, continue: true}
  - {receiver: team-lead, group_by: ['...'], group_wait: 30m}
receivers:
- {name: on-call, webhook_configs: [url: URL/on-call]}
- {name: team-lead, webhook_configs: [url: URL/team-lead]}
";

/// What the team lead was notified of: the minute, then the alerts.
fn escalated(world: &World) -> Vec<String> {
    let to_lead = |heard: &Heard| heard.path == "/team-lead";
    let line = |heard: Heard| format!("{}: {}", heard.second / 60, heard.text());
    let mut lines: Vec<_> = world.sink.take().into_iter().filter(to_lead).map(line).collect();
    lines.sort();
    lines
}

#[tokio::test(start_paused = true)]
async fn the_second_team_is_notified_of_what_nobody_has_taken() {
    let world = World::new().await;
    world.configure(PER_ALERT);
    let node = world.node().await;
    let critical = |name: &str| format!("{name}/a critical");
    let alerts = ["Taken", "Over", "Flaps", "Silenced", "Forgotten"].map(critical);
    let [taken, over, flaps, silenced, forgotten] = alerts.each_ref().map(String::as_str);
    node.fire(&[taken, over, flaps, silenced, forgotten]).await;
    world.run(&[&node], hms(0, 5, 0)).await;
    node.silence("Silenced", hms(1, 0, 0)).await;
    let acknowledgement = super::outages::acknowledge(&node, &["Taken", "a", "critical"]).await;
    node.resolve(&[over, flaps]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    node.fire(&[flaps]).await;
    world.run(&[&node], hms(0, 14, 0)).await;
    assert_eq!(escalated(&world), [""; 0]);
    world.run(&[&node], hms(0, 2, 0)).await;
    assert_eq!(escalated(&world), ["30: firing Flaps/a", "30: firing Forgotten/a"]);
    world.run(&[&node], hms(0, 29, 0)).await;
    node.handle.expire_silence(&acknowledgement).await.unwrap();
    world.run(&[&node], hms(1, 0, 0)).await;
    assert_eq!(escalated(&world), ["90: firing Taken/a", "95: firing Silenced/a"]);
}

/// The notifications of the team lead that a node says are to come: the minute, then the alert.
fn upcoming(node: &TestNode) -> Vec<String> {
    let alerts = node.handle.find_alerts(&AlertQuery::default());
    let mut lines = Vec::new();
    for one in node.handle.upcoming(&alerts) {
        if *one.receiver == *"team-lead" {
            let name = node.shared.tables.alerts.with(one.alert, |alert| {
                alert.labels().find(|(name, _)| *name == "alertname").unwrap().1.to_owned()
            });
            let minute = time::since(one.at, epoch()).as_secs_f64() / 60.0;
            lines.push(format!("{minute}: firing {}/a", name.unwrap()));
        }
    }
    lines.sort();
    lines
}

/// Every node knows when, whichever sends: over a flap, a silence, an acknowledgement and a restart.
#[tokio::test(start_paused = true)]
async fn all_nodes_say_when_the_second_team_will_be_notified() {
    let world = World::new().await;
    world.configure(PER_ALERT);
    let one = world.member_on_disk("one", &[]).await;
    let two = world.member_on_disk("two", &[&one]).await;
    world.until_members(&[&one, &two], |node| node.view().live == 2).await;
    let says = |nodes: &[&TestNode], expected: &[&str]| {
        for node in nodes {
            assert_eq!(upcoming(node), expected, "{}", node.view().name);
        }
    };
    one.fire(&["Flaps/a critical", "Silenced/a critical", "Taken/a critical"]).await;
    world.run(&[&one, &two], hms(0, 5, 0)).await;
    let all = ["30: firing Flaps/a", "30: firing Silenced/a", "30: firing Taken/a"];
    says(&[&one, &two], &all);
    one.resolve(&["Flaps/a critical"]).await;
    one.silence("Silenced", hms(1, 0, 0)).await;
    let taken = super::outages::acknowledge(&two, &["Taken", "a", "critical"]).await;
    world.run(&[&one, &two], hms(0, 5, 0)).await;
    says(&[&one, &two], &[]);
    one.fire(&["Flaps/a critical"]).await;
    world.run(&[&one, &two], hms(0, 5, 0)).await;
    says(&[&one, &two], &all[..1]);
    world.run(&[&one, &two], hms(0, 20, 0)).await;
    assert_eq!(escalated(&world), all[..1]);
    says(&[&one, &two], &[]);
    two.handle.expire_silence(&taken).await.unwrap();
    world.run(&[&one, &two], hms(0, 5, 0)).await;
    says(&[&one, &two], &["65: firing Taken/a"]);
    one.stop().await;
    let one = world.member_on_disk("one", &[&two]).await;
    world.until_members(&[&one, &two], |node| node.view().live == 2).await;
    two.handle.reload().await.unwrap();
    world.run(&[&one, &two], hms(0, 1, 0)).await;
    says(&[&one, &two], &["65: firing Taken/a"]);
    world.run(&[&one, &two], hms(0, 26, 0)).await;
    says(&[&one, &two], &["95: firing Silenced/a"]);
    world.run(&[&one, &two], hms(0, 30, 0)).await;
    assert_eq!(escalated(&world), ["65: firing Taken/a", "95: firing Silenced/a"]);
}

#[tokio::test(start_paused = true)]
async fn the_clock_restarts_when_the_hours_of_the_route_begin() {
    let world = World::new().await;
    let routes = PER_ALERT.replace("30m}", "30m, mute_time_intervals: [early]}");
    let times = "times: [{start_time: '00:00', end_time: '10:47'}]";
    world.configure(&format!(
        "{routes}time_intervals: [{{name: early, time_intervals: [{times}]}}]"
    ));
    let node = world.node().await;

    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(2, 0, 0)).await;
    assert_eq!(escalated(&world), ["77: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn the_example_of_the_manual_escalates_to_the_lead_of_each_team() {
    let manual = include_str!("../../../../docs/guides/escalation.md");
    let (routes, _) = manual.split("```yaml\n").nth(1).unwrap().split_once("receivers:").unwrap();
    let receivers = ["ops", "db", "db-lead", "web", "web-lead"]
        .map(|name| format!("{{name: {name}, webhook_configs: [url: URL/{name}]}}"));
    let world = World::new().await;
    world.configure(&format!("{routes}receivers: [{}]", receivers.join(", ")));

    let mut options = world.options();
    options.notify_escalation_receivers = vec!["db-lead".into(), "web-lead".into()];
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    for (name, team) in [
        ("Down/a critical", "db"),
        ("Down/b critical", "db"),
        ("Slow/c critical", "web"),
        ("Full/d warning", "web"),
    ] {
        let mut alert = input(name, node.handle.now());
        alert.labels = alert.labels.iter().chain([("team", team)]).collect();
        node.handle.post_alerts(ApiVersion::V2, vec![alert]).await;
        world.run(&[&node], hms(0, 1, 0)).await;
    }

    world.run(&[&node], hms(1, 0, 0)).await;
    let expected = [
        "30 /db: firing Down/a",
        "150 /web: firing Slow/c",
        "210 /web: firing Full/d",
        "330 /db: firing Down/a Down/b",
        "1020 /web-lead: firing Slow/c",
        "1800 /db-lead: firing Down/a",
        "2100 /db-lead: firing Down/a Down/b",
    ];
    assert_eq!(world.heard(), expected);
}

#[tokio::test(start_paused = true)]
async fn a_lasting_relapse_ends_the_acknowledgement_and_the_escalation_waits_anew() {
    for is_resent in [false, true] {
        let world = World::new().await;
        world.configure(PER_ALERT);
        let node = world.node().await;
        node.fire(&["Relapse/a", "Flap/a", "Retaken/a"]).await;
        world.run(&[&node], hms(0, 2, 0)).await;
        for name in ["Relapse", "Flap", "Retaken"] {
            super::outages::acknowledge(&node, &[name, "a"]).await;
        }

        // All three alerts return in minute 10, and one of them keeps flapping.
        node.resolve(&["Relapse/a", "Flap/a", "Retaken/a"]).await;
        world.run(&[&node], hms(0, 8, 0)).await;
        world.heard();
        node.fire(&["Relapse/a", "Retaken/a"]).await;

        for round in 0..4 {
            node.fire(&["Flap/a"]).await;
            world.run(&[&node], hms(0, 1, 0)).await;
            if round == 0 {
                super::outages::acknowledge(&node, &["Retaken", "a"]).await;
            }
            for _ in 0..26 {
                node.fire(if is_resent { &["Relapse/a"] } else { &[] }).await;
                world.run(&[&node], hms(0, 0, 30)).await;
            }
            node.resolve(&["Flap/a"]).await;
            world.run(&[&node], hms(0, 1, 0)).await;
        }

        let line = |heard: &Heard| format!("{} {} {}", heard.second / 60, heard.path, heard.text());
        let heard = Vec::from_iter(world.sink.take().iter().map(line));
        assert_eq!(heard, ["25 /on-call firing Relapse/a", "55 /team-lead firing Relapse/a"]);
    }
}
