//! What the disk gets of alerts, and what a start finds there.

use tocsin_core::alert::{AlertInput, Times};
use tocsin_core::label::Labels;

use super::world::{TestNode, World, hms};
use crate::engine::{AlertQuery, ApiVersion};

/// A segment of format 1 with one alert: `alertname="Down"`, the summary `old`, an end in 2200.
const FORMAT_1: &str = "\
    746f6373696e30317800000070dc8fff0a76080112086accfd3d0992a9142100002ad243afa201290f9f800690c98c9f30c09b90cf9ed3013a4e0a09\
    616c6572746e616d650a04446f776e120773756d6d61727912036f6c64220b08f3d4bbd90610d3bae5732a060880b2f8841b320b08f3d4bbd90610d3\
    bae5733a0b08f3d4bbd90610d3bae573";

async fn world() -> World {
    let world = World::new().await;
    world.configure("route: {receiver: r, group_wait: 1h}\nreceivers: [{name: r}]");
    world
}

/// Labels, annotations and times of all alerts that fire.
fn alerts(node: &TestNode) -> Vec<(Labels, Labels, Times)> {
    let mut found = Vec::new();
    node.handle.each_alert(&node.handle.find_alerts(&AlertQuery::default()), |view| {
        let alert = view.alert;
        found.push((alert.labels().collect(), alert.annotations().collect(), alert.times()));
    });
    found
}

#[tokio::test(start_paused = true)]
async fn a_resent_alert_writes_some_60_bytes_and_has_its_last_times_after_a_restart() {
    let world = world().await;
    let node = world.node_on_real_files("one").await;
    let names = ["Down/a", "Down/b", "Down/c", "Down/d"];
    node.fire(&names).await;
    let written = || node.count("tocsin_wal_appended_bytes_total").unwrap();
    let (first, before) = (alerts(&node), written());
    node.fire(&names).await;
    assert!((1..=4 * 70).contains(&(written() - before)), "{} bytes", written() - before);
    let last = alerts(&node);
    assert_ne!(first, last);
    node.stop().await;
    assert_eq!(alerts(&world.node_on_real_files("one").await), last);
}

#[tokio::test(start_paused = true)]
async fn a_log_of_format_1_is_read_and_continued() {
    let world = world().await;
    let byte = |at| u8::from_str_radix(&FORMAT_1[at..at + 2], 16).unwrap();
    let bytes = Vec::from_iter((0..FORMAT_1.len()).step_by(2).map(byte));
    let storage = world.options().storage_path.join("old");
    std::fs::create_dir_all(storage.join("tocsin")).unwrap();
    std::fs::write(storage.join("tocsin/wal-000000000001"), bytes).unwrap();
    let node = world.node_on_real_files("old").await;
    let (labels, annotations, times) = alerts(&node).remove(0);
    assert_eq!(format!("{labels} {annotations}"), r#"{alertname="Down"} {summary="old"}"#);
    assert_eq!(times.ends_at.to_string(), "2200-01-01T00:00:00Z");
    for end in ["2200-01-02T00:00:00Z", "2200-01-03T00:00:00Z"] {
        let (labels, ends_at) = (labels.clone(), end.parse().ok());
        let input = AlertInput { labels, ends_at, ..AlertInput::default() };
        node.handle.post_alerts(ApiVersion::V2, vec![input]).await;
    }
    node.stop().await;
    let node = world.node_on_real_files("old").await;
    assert_eq!(alerts(&node)[0].2.ends_at.to_string(), "2200-01-03T00:00:00Z");
}

#[tokio::test(start_paused = true)]
async fn a_file_of_alertmanager_is_read_up_to_its_damage_and_set_aside() {
    let world = world().await;
    let node = world.node().await;
    for name in ["A", "B", "C"] {
        node.silence(name, hms(1, 0, 0)).await;
    }
    node.stop().await;
    let path = world.options().storage_path.join("silences");
    let whole = std::fs::read(&path).unwrap();
    let cut = &whole[..whole.len() - 1];
    std::fs::write(&path, cut).unwrap();
    let node = world.node().await;
    assert_eq!(node.shared.tables.silences.all(jiff::Timestamp::MIN).len(), 2);
    assert_eq!(std::fs::read(path.with_extension("corrupt")).unwrap(), cut);
}
