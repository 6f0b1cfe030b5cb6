//! What yields when a share of the memory is full, and what a returning node may bring back.

use std::ops::Range;
use std::time::Duration;

use tocsin_core::alert::AlertInput;
use tocsin_core::label::Fingerprint;
use tocsin_core::matcher::MatchOp;
use tocsin_core::ownership::{AckEffect, AckRequest};
use tocsin_core::sender::Sender;
use tocsin_core::silence::{InvalidSilence, RawMatcher, SilenceInput};
use tocsin_core::time;

use super::receiver::Heard;
use super::world::{TestNode, World, epoch, hms, input, post_from};
use crate::access::Actor;
use crate::engine::tables::evictions::{Evictable, Evictions};
use crate::engine::{AlertQuery, ApiVersion, HistoryLimit, LimitKind, SilenceError};
use crate::options::Options;

const CONFIG: &str = "
route:
  receiver: pager
  group_by: ['...']
  repeat_interval: 2d
  routes: [{matchers: [alertname=Quiet], receiver: nobody, group_by: []}]
receivers: [{name: nobody}, {name: pager, webhook_configs: [url: URL/a]}]
";

/// A node whose shares are 4 MiB for past groups, and 8 MiB each for history and silences.
async fn small_node() -> (World, TestNode) {
    let world = World::new().await;
    world.configure(CONFIG);

    let options = Options { memory: "96MiB".parse().unwrap(), ..world.options() };
    let node = world.node_on_disk_with("one", options).await;
    (world, node)
}

/// Lets the time pass, and then a sweep.
async fn wait(world: &World, nodes: &[&TestNode], duration: Duration) {
    world.run(nodes, duration).await;
    world.run(nodes, hms(0, 1, 0)).await;
    nodes.iter().for_each(|node| node.shared.sweep());
}

/// Fires alerts whose labels have 100 kB.
async fn fire_large(node: &TestNode, name: &str, numbers: Range<usize>, length: Duration) {
    let now = node.handle.now();
    let alert = |number| AlertInput {
        ends_at: Some(time::add(now, length)),
        ..input(&format!("{name}/{number}{}", "x".repeat(100_000)), now)
    };

    let posted = node.handle.post_alerts(ApiVersion::V2, numbers.map(alert).collect()).await;
    assert_eq!(posted.invalid, [""; 0]);
}

fn groups(node: &TestNode, name: &str) -> usize {
    node.shared.tables.ledgers.groups().iter().filter(|key| key.contains(name)).count()
}

fn fingerprint(alert: &str) -> Fingerprint {
    input(alert, epoch()).labels.fingerprint()
}

fn texts(world: &World) -> Vec<String> {
    world.sink.take().iter().map(Heard::text).collect()
}

/// Evicts every past group that may go, as a full share does.
fn evict_past_groups(node: &TestNode) {
    let cutoff = node.shared.tables.evictions.kept_since(Evictable::PastGroups);

    node.shared.cluster.put(|writer| Evictions::advance(writer, Evictable::PastGroups, cutoff));
    node.shared.sweep();
}

#[tokio::test(start_paused = true)]
async fn the_oldest_past_groups_yield_after_two_hours() {
    let (world, node) = small_node().await;
    let withheld = || node.shared.limit(LimitKind::Memory).usage.withheld;

    for (wave, name) in ["First", "Second", "Third"].into_iter().enumerate() {
        fire_large(&node, name, 0..15, hms(0, 1, 0)).await;
        wait(&world, &[&node], hms(0, 10, 0)).await;
        assert_eq!(withheld() > 0, wave == 2);
    }
    wait(&world, &[&node], hms(1, 20, 0)).await;
    assert_eq!(groups(&node, "First"), 15);

    wait(&world, &[&node], hms(0, 15, 0)).await;
    assert_eq!(["First", "Second", "Third"].map(|name| groups(&node, name)), [0, 15, 15]);
    assert_eq!((node.shared.tables.log.len(), withheld()), (30, 0));
}

#[tokio::test(start_paused = true)]
async fn a_group_that_fires_owes_or_is_muted_stays() {
    let (world, node) = small_node().await;
    node.fire(&["Firing", "Muted", "Unclosed", "Past"]).await;
    wait(&world, &[&node], hms(0, 1, 0)).await;

    node.resolve(&["Muted", "Past"]).await;
    wait(&world, &[&node], hms(0, 10, 0)).await;
    node.silence("Muted", hms(9, 0, 0)).await;
    node.fire(&["Muted"]).await;

    world.sink.answer([400; 100]);
    node.resolve(&["Unclosed"]).await;
    wait(&world, &[&node], hms(3, 0, 0)).await;

    evict_past_groups(&node);
    let names = ["Firing", "Muted", "Unclosed", "Past"];
    assert_eq!(names.map(|name| groups(&node, name)), [1, 1, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn an_open_incident_keeps_its_ledger_while_its_receiver_is_removed() {
    let (world, node) = small_node().await;
    node.fire(&["Open", "Past"]).await;
    wait(&world, &[&node], hms(0, 1, 0)).await;
    node.resolve(&["Past"]).await;
    wait(&world, &[&node], hms(0, 10, 0)).await;

    world.configure("{route: {receiver: nobody}, receivers: [name: nobody]}");
    node.handle.reload().await.unwrap();
    wait(&world, &[&node], hms(3, 0, 0)).await;

    evict_past_groups(&node);
    assert_eq!(["Open", "Past"].map(|name| groups(&node, name)), [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn the_ledger_of_a_replaced_url_goes_with_its_successor() {
    let (world, node) = small_node().await;
    node.fire(&["Down"]).await;
    wait(&world, &[&node], hms(0, 1, 0)).await;

    world.configure(&CONFIG.replace("URL/a", "URL/b"));
    node.handle.reload().await.unwrap();
    node.resolve(&["Down"]).await;
    wait(&world, &[&node], hms(0, 10, 0)).await;
    wait(&world, &[&node], hms(3, 0, 0)).await;
    assert_eq!(node.shared.tables.ledgers.of_group(r#"{}:{alertname="Down"}"#).len(), 2);

    evict_past_groups(&node);
    assert_eq!(groups(&node, "Down"), 0);
}

/// A node has left while `Down` was notified, or after its resolution. The remaining node has
/// since evicted the group.
async fn evicted_beside_absent_peer(has_peer_seen_end: bool) -> (World, TestNode) {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.member_on_disk("one", &[]).await;
    let peer = world.member_on_disk("away", &[&node]).await;

    post_from(&node, Sender::Evaluator, "Down", 0, Some(1800)).await;
    world.run(&[&node, &peer], hms(0, 1, 0)).await;
    if has_peer_seen_end {
        node.resolve(&["Down"]).await;
        world.run(&[&node, &peer], hms(0, 10, 0)).await;
    }
    peer.stop().await;
    world.until_members(&[&node], |node| node.view().live == 1).await;

    node.resolve(&["Down"]).await;
    wait(&world, &[&node], hms(0, 10, 0)).await;
    wait(&world, &[&node], hms(3, 0, 0)).await;
    evict_past_groups(&node);

    assert_eq!(groups(&node, "Down"), 0);
    assert_eq!(texts(&world), ["firing Down", "resolved Down!"]);
    (world, node)
}

#[tokio::test(start_paused = true)]
async fn a_returning_node_brings_no_evicted_group_back() {
    let (world, node) = evicted_beside_absent_peer(true).await;
    let peer = world.member_on_disk("away", &[&node]).await;
    world.run(&[&node, &peer], hms(0, 0, 1)).await;

    for one in [&node, &peer] {
        assert_eq!((groups(one, "Down"), one.shared.tables.log.len()), (0, 0));
    }
    assert_eq!(texts(&world), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_stale_ledger_hides_no_outage_that_waits_for_its_flush() {
    let (world, node) = evicted_beside_absent_peer(false).await;
    node.fire(&["Down"]).await;

    let peer = world.member_on_disk("away", &[&node]).await;
    world.run_by_seconds(&[&node, &peer], 35).await;
    assert_eq!(texts(&world), ["firing Down"]);
}

#[tokio::test(start_paused = true)]
async fn a_stale_ledger_cancels_no_debt() {
    let (world, node) = evicted_beside_absent_peer(true).await;
    world.sink.answer([400; 2]);
    node.fire(&["Down"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down"]).await;

    let peer = world.member_on_disk("away", &[&node]).await;
    world.run(&[&node, &peer], hms(0, 20, 0)).await;
    assert_eq!(texts(&world), ["firing Down", "resolved Down!"]);
}

#[tokio::test(start_paused = true)]
async fn an_evicted_episode_is_no_missed_outage() {
    let (world, node) = small_node().await;
    world.run(&[&node], hms(0, 10, 0)).await;
    post_from(&node, Sender::Evaluator, "Down", 600, Some(900)).await;
    wait(&world, &[&node], hms(0, 20, 0)).await;
    wait(&world, &[&node], hms(3, 0, 0)).await;
    evict_past_groups(&node);
    assert_eq!((texts(&world).len(), groups(&node, "Down")), (2, 0));

    for _ in 0..3 {
        post_from(&node, Sender::Evaluator, "Down", 600, Some(12_000)).await;
        post_from(&node, Sender::Evaluator, "Missed", 11_900, Some(12_000)).await;
        world.run_by_seconds(&[&node], 60).await;
    }
    assert_eq!(texts(&world), ["firing Missed", "resolved Missed!"]);
}

#[tokio::test(start_paused = true)]
async fn after_a_migration_past_groups_go_at_once_and_nothing_pages_again() {
    let (world, original) = small_node().await;
    original.fire(&["Lasting"]).await;
    for first in [0, 15, 30] {
        fire_large(&original, "Past", first..first + 15, hms(0, 1, 0)).await;
        world.run(&[&original], hms(0, 10, 0)).await;
    }
    original.stop().await;
    world.sink.take();

    // The new node has only the files that Alertmanager would have written.
    world.run(&[], hms(3, 0, 0)).await;
    let options = Options { memory: "96MiB".parse().unwrap(), ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    assert!(groups(&node, "Past") <= 30, "{}", groups(&node, "Past"));

    post_from(&node, Sender::Evaluator, "Lasting", 0, Some(86_400)).await;
    wait(&world, &[&node], hms(0, 10, 0)).await;
    assert_eq!(texts(&world), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_full_history_drops_its_oldest_finished_entries() {
    let (world, node) = small_node().await;
    node.fire(&["Lasting", "Early"]).await;
    wait(&world, &[&node], hms(0, 1, 0)).await;
    node.resolve(&["Early"]).await;

    for first in (0..120).step_by(10) {
        fire_large(&node, "Quiet", first..first + 10, hms(0, 1, 0)).await;
        wait(&world, &[&node], hms(2, 0, 0)).await;
        assert_eq!(node.handle.history_limit(), None);
    }
    node.fire(&["Tonight"]).await;
    wait(&world, &[&node], hms(0, 1, 0)).await;

    let timelines = |name| node.handle.timelines().of(fingerprint(name)).len();
    assert_eq!(["Lasting", "Early", "Tonight"].map(timelines), [1, 0, 1]);
    assert!((hms(8, 0, 0)..hms(18, 0, 0)).contains(&node.shared.history_period()));
}

#[tokio::test(start_paused = true)]
async fn a_history_full_of_firing_alerts_delays_no_page_and_records_it_later() {
    let (world, node) = small_node().await;
    for first in (0..90).step_by(10) {
        fire_large(&node, "Quiet", first..first + 10, hms(1, 0, 0)).await;
        world.run(&[&node], hms(0, 5, 0)).await;
    }
    assert_eq!(node.handle.history_limit(), Some(HistoryLimit::Memory(8 << 20)));

    node.fire(&["Tonight"]).await;
    world.run(&[&node], hms(0, 0, 30)).await;
    assert_eq!(texts(&world), ["firing Tonight"]);

    for _ in 0..6 {
        wait(&world, &[&node], hms(0, 15, 0)).await;
    }
    assert!(
        node.handle.timelines().of(fingerprint("Tonight"))[0]
            .timeline
            .notifications()
            .any(|(_, one)| one.notified().is_some())
    );
}

/// Creates a silence of 50 kB.
async fn create(node: &TestNode, creator: &str, length: Duration) -> Option<Box<str>> {
    let matcher =
        RawMatcher { name: "alertname".into(), op: MatchOp::Equal, value: "Other".into() };
    let silence = SilenceInput {
        matcher_sets: vec![vec![matcher]],
        ends_at: Some(time::add(node.handle.now(), length)),
        created_by: creator.into(),
        comment: "x".repeat(50_000).into(),
        ..SilenceInput::default()
    };

    match node.handle.set_silence(silence).await {
        Ok(set) => Some(set.id),
        Err(SilenceError::Invalid(InvalidSilence::Memory)) => None,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(start_paused = true)]
async fn bulk_requests_are_refused_first_and_a_person_last() {
    let (world, node) = small_node().await;
    let names =
        Vec::from_iter((0..400).map(|number| format!("Quiet/{number}{}", "x".repeat(6_500))));
    for some in names.chunks(50) {
        node.fire(&Vec::from_iter(some.iter().map(String::as_str))).await;
        world.run(&[&node], hms(0, 0, 1)).await;
    }

    let alerts = node.handle.find_alerts(&AlertQuery::default());
    let acknowledge = async |hours| {
        let ends_at = time::add(node.handle.now(), hms(hours, 0, 0));
        let request = AckRequest {
            by: "ann".into(),
            reason: String::new(),
            token: String::new(),
            ends_at,
            take_over: false,
        };
        node.handle.acknowledge(&Actor::node(), alerts.clone(), &request).await
    };
    let first = acknowledge(1).await;
    assert!(first.refusal().unwrap().0.contains("no memory is left for silences"));
    assert!((300..335).contains(&first.accepted.len()), "{}", first.accepted.len());

    assert!(create(&node, "script", hms(1, 0, 0)).await.is_some());
    while create(&node, "script", hms(1, 0, 0)).await.is_some() {}
    let id = create(&node, "ann", hms(1, 0, 0)).await.unwrap();

    let extended = acknowledge(2).await;
    let prolonged = extended.accepted.iter().filter(|(effect, _)| *effect == AckEffect::Prolonged);
    assert_eq!(prolonged.count(), first.accepted.len());
    node.handle.expire_silence(&id).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_silence_yields_only_when_its_original_end_is_older_than_the_maximum_delay() {
    let (world, node) = small_node().await;
    let active = create(&node, "ann", hms(24, 0, 0)).await.unwrap();
    let deleted = create(&node, "ann", hms(24, 0, 0)).await.unwrap();
    let ended = create(&node, "ann", hms(0, 5, 0)).await.unwrap();
    node.handle.expire_silence(&deleted).await.unwrap();
    while create(&node, "script", hms(0, 10, 0)).await.is_some() {}

    wait(&world, &[&node], hms(1, 0, 0)).await;
    assert_eq!(create(&node, "script", hms(0, 10, 0)).await, None);

    world.run(&[&node], hms(0, 10, 0)).await;
    assert!(create(&node, "script", hms(0, 10, 0)).await.is_some());

    node.kill().await;
    let node = world.node_on_disk("one").await;
    let is_stored = |id: Box<str>| node.handle.silence(&id).is_some();
    assert_eq!([active, deleted, ended].map(is_stored), [true, true, false]);
}

#[tokio::test(start_paused = true)]
async fn stamps_from_a_clock_that_was_ahead_stop_no_eviction() {
    let (world, node) = small_node().await;
    let moment = world.with_clock_ahead(hms(30 * 24, 0, 0), || node.shared.next_moment());
    assert!(tocsin_cluster::hlc_ms(moment.0) > time::add(epoch(), hms(24, 0, 0)).as_millisecond());

    for first in (0..105).step_by(15) {
        fire_large(&node, "Old", first..first + 15, hms(0, 2, 0)).await;
        wait(&world, &[&node], hms(0, 20, 0)).await;
    }
    wait(&world, &[&node], hms(3, 0, 0)).await;

    let timelines = node.shared.tables.timelines.len();
    assert!(groups(&node, "Old") < 90 && timelines < 90, "{timelines}");
    assert_eq!(node.shared.history_limit(), None);
}
