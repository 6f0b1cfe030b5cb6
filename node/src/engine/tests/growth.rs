//! Work for large groups grows with the number of their alerts, and no faster. It is counted in allocated bytes: what is too slow copies a list
//! of all alerts for each of them.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use tocsin_cluster::Table as _;
use tocsin_core::alert::AlertInput;
use tocsin_core::label::Labels;
use tocsin_core::ownership::{AckEffect, AckRequest};
use tocsin_core::silence::{ACKNOWLEDGEMENT_LENGTH, SilenceInput};
use tocsin_core::time;

use super::world::{TestNode, World, epoch, hms, input};
use crate::access::Actor;
use crate::engine::{AlertQuery, ApiVersion};

const CONFIG: &str = "
route: {receiver: hook, group_by: [alertname], group_wait: 30s, group_interval: 5m}
receivers: [{name: hook, webhook_configs: [url: URL/a]}]
";

/// Two groups that were notified at second 30. Their alerts expire at minute 4.
struct Scene {
    world: World,
    node: TestNode,
    alerts: Vec<AlertInput>,
}

impl Scene {
    async fn new(count: usize) -> Self {
        let world = World::new().await;
        world.configure(CONFIG);
        let node = world.node_on_disk("one").await;
        let alert = |at: usize| AlertInput {
            ends_at: Some(time::add(epoch(), hms(0, 4, 0))),
            ..input(&format!("{}/{at}", ["Down", "Full"][at % 2]), epoch())
        };
        let scene = Self { world, node, alerts: (0..count).map(alert).collect() };
        scene.node.handle.post_alerts(ApiVersion::V2, scene.alerts.clone()).await;
        scene.run(0, 30).await;
        scene.heard(2);
        scene
    }

    /// Moves the clock, and lets the flushes end that are due then.
    async fn run(&self, minutes: u64, seconds: u64) {
        self.world.run(&[&self.node], hms(0, minutes, seconds)).await;
        let shared = &self.node.shared;
        let is_idle =
            |_: &TestNode| shared.tasks.is_empty() && shared.tables.alerts.changed_len() == 0;
        self.world.until(&[&self.node], is_idle).await;
    }

    fn heard(&self, messages: usize) {
        assert_eq!(self.world.sink.take().len(), messages);
    }
}

/// Eight times the alerts may take twelve times the bytes in `work`.
#[track_caller]
fn check(prepare: impl AsyncFn(Scene) -> Scene, work: impl AsyncFn(&Scene)) {
    let [few, many] = [256, 2_048].map(|count| {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().start_paused(true).build().unwrap();
        let scene = runtime.block_on(async { prepare(Scene::new(count).await).await });
        let bytes = allocation_counter::measure(|| runtime.block_on(work(&scene))).bytes_total;
        runtime.block_on(async { scene.node.stop().await });
        bytes
    });
    assert!(many < 12 * few, "{few} bytes, then {many}");
}

#[test]
fn a_reload_after_all_have_ended() {
    let ended = async |scene: Scene| {
        scene.run(4, 0).await;
        scene
    };
    check(ended, async |scene| {
        scene.node.handle.reload().await.unwrap();
        scene.run(1, 0).await;
        scene.heard(2);
    });
}

#[test]
fn a_flush_while_posts_may_have_been_missed() {
    let restarted = async |scene: Scene| {
        scene.node.stop().await;
        Scene { node: scene.world.node_on_disk("one").await, ..scene }
    };
    check(restarted, async |scene| {
        scene.run(4, 0).await;
        scene.node.handle.reload().await.unwrap();
        scene.run(0, 1).await;
        assert_eq!(scene.node.handle.totals().held_expiries, scene.alerts.len() as u64);
        scene.heard(0);
    });
}

#[test]
fn asking_what_is_upcoming() {
    check(
        async |scene| scene,
        async |Scene { node: TestNode { handle, .. }, .. }| {
            assert_eq!(handle.upcoming(&handle.find_alerts(&AlertQuery::default())), []);
        },
    );
}

#[test]
fn acknowledging_and_taking_over_all_alerts() {
    check(
        async |scene| scene,
        async |Scene { node: TestNode { handle, .. }, .. }| {
            let alerts = handle.find_alerts(&AlertQuery::default());
            let ends_at = time::add(epoch(), ACKNOWLEDGEMENT_LENGTH);

            for (by, expected) in [("ann", AckEffect::Acknowledged), ("bob", AckEffect::TakenOver)]
            {
                let request = AckRequest {
                    by: by.into(),
                    reason: String::new(),
                    token: String::new(),
                    ends_at,
                    take_over: true,
                };
                let results = handle.acknowledge(&Actor::node(), alerts.clone(), &request).await;

                assert!(results.accepted.iter().all(|(effect, _)| *effect == expected));
                assert_eq!(handle.acknowledged().len(), alerts.len());
            }
        },
    );
}

#[test]
fn posts_into_silenced_groups() {
    let post = async |scene: &Scene, text: &str| {
        let (annotations, ends_at) =
            (Labels::from([("summary", text)]), Some(time::add(epoch(), hms(1, 0, 0))));
        let changed = |alert: &AlertInput| AlertInput {
            annotations: annotations.clone(),
            ends_at,
            ..alert.clone()
        };
        let posted = scene
            .node
            .handle
            .post_alerts(ApiVersion::V2, scene.alerts.iter().map(changed).collect());
        assert_eq!(posted.await.invalid, [""; 0]);
    };
    let silenced = async |scene: Scene| {
        for name in ["Down", "Full"] {
            scene.node.silence(name, hms(1, 0, 0)).await;
        }
        post(&scene, "bad").await;
        scene.run(5, 0).await;
        scene
    };
    check(silenced, async |scene| {
        post(scene, "worse").await;
        scene.run(0, 1).await;
        scene.heard(0);
    });
}

#[test]
fn the_end_of_acknowledgements() {
    let taken = async |scene: Scene| {
        let (handle, until) = (&scene.node.handle, time::add(epoch(), ACKNOWLEDGEMENT_LENGTH));
        let taken =
            |alert: &AlertInput| SilenceInput::acknowledgement(&alert.labels, "a", "", until);
        let writes = scene.alerts.iter().map(|alert| handle.set_silence(taken(alert)));
        futures_util::future::try_join_all(writes).await.unwrap();
        scene.run(15, 0).await;
        scene
    };
    check(taken, async |scene| {
        scene.run(5, 0).await;
        assert_eq!(scene.node.handle.totals().silences, [0, 0, scene.alerts.len() as u64]);
    });
}

#[tokio::test(start_paused = true)]
async fn silences_that_change_all_the_time_do_not_stop_a_notification() {
    let scene = Scene::new(2_048).await;
    let (silences, (running, ended)) =
        (Arc::clone(&scene.node.shared.tables.silences), mpsc::channel::<()>());
    std::thread::spawn(move || {
        while ended.recv_timeout(Duration::from_micros(100)) == Err(RecvTimeoutError::Timeout) {
            silences.remove(b"any");
        }
    });
    scene.run(5, 0).await;
    scene.heard(2);
    drop(running);
}
