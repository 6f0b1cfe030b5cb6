//! What there is of the cluster at the moment of a scrape. What the cluster counts it registers itself.

use std::{borrow::Cow, sync::Arc};

use tocsin_cluster::{ClusterFacts, Kind, MemberState, RankPenalty, View, kind};
use tocsin_service::metrics::{DEFAULT_SECONDS, Family, Gauge, Registry};

use super::float;
use crate::options::Options;

pub(super) struct ClusterMetrics {
    gauges: Vec<(Arc<Gauge>, ClusterValue)>,
    /// With clustering only, as upstream's.
    info: Option<Arc<Family<Gauge>>>,
    state: Arc<Family<Gauge>>,
    lag: Arc<Family<Gauge>>,
    queue: Arc<Family<Gauge>>,
    offset: Arc<Family<Gauge>>,
    missing: Arc<Family<Gauge>>,
    behind: Arc<Family<Gauge>>,
}

type ClusterValue = fn(&ClusterFacts, &View) -> f64;

/// Gauges that are one number.
const GAUGES: [(&str, &str, ClusterValue); 6] = [
    ("tocsin_cluster_split", "1 while a member that has not left is not live.", |_, view| {
        flag(view.is_partitioned)
    }),
    ("tocsin_cluster_authenticated", "1 if peers need a secret or a certificate.", |facts, _| {
        flag(facts.authenticated)
    }),
    (
        "tocsin_cluster_config_leads",
        "1 if this node has the configuration of most nodes.",
        |_, view| {
            let own = view.me().and_then(|me| me.config).map(|config| config.hash);
            flag(view.leading_config.is_none() || own == view.leading_config)
        },
    ),
    ("tocsin_wal_bytes", "Bytes of the log on disk.", |facts, _| float(facts.store.log_bytes)),
    ("tocsin_storage_healthy", "1 if writes reach the disk.", |facts, _| flag(facts.store.healthy)),
    ("tocsin_notify_claims_in_flight", "Requests written and not answered.", |facts, _| {
        float(facts.claims_in_flight as u64)
    }),
];

/// Upstream's, which are there when clustering is enabled.
const UPSTREAM: [(&str, &str, ClusterValue); 5] = [
    (
        "alertmanager_cluster_members",
        "Number indicating current number of members in cluster.",
        |_, view| float(view.present().count() as u64),
    ),
    (
        "alertmanager_cluster_failed_peers",
        "Number indicating the current number of failed peers in the cluster.",
        |_, view| float(view.failed() as u64),
    ),
    (
        "alertmanager_cluster_health_score",
        "Health score of the cluster. Lower values are better and zero means 'totally healthy'.",
        |facts, _| float(facts.health_score),
    ),
    (
        "alertmanager_cluster_messages_queued",
        "Number of cluster messages which are queued.",
        |facts, _| float(facts.messages_queued),
    ),
    ("alertmanager_peer_position", "Position in the peer list.", |_, view| {
        float(view.position as u64)
    }),
];

impl ClusterMetrics {
    pub(super) fn new(registry: &Registry, options: &Options) -> Self {
        let enabled = !options.cluster.listen.is_empty();
        let help = "Indicates whether the clustering is enabled or not.";
        registry.gauge("alertmanager_cluster_enabled", help).set(flag(enabled));
        if enabled {
            oversized(registry);
        }
        let upstream = UPSTREAM.into_iter().filter(|_| enabled);
        let gauges = GAUGES.into_iter().chain(upstream);
        let peers = |name: &str, help: &str, labels: &[&str]| {
            registry.gauges(&format!("tocsin_cluster_{name}"), help, labels)
        };
        Self {
            gauges: gauges.map(|(name, help, value)| (registry.gauge(name, help), value)).collect(),
            info: enabled.then(|| {
                let help = "A metric with a constant '1' value labeled by peer name.";
                registry.gauges("alertmanager_cluster_peer_info", help, &["peer"])
            }),
            state: peers(
                "peer_state",
                "1 for the state of each peer: live, unreachable, dead, left.",
                &["peer", "state"],
            ),
            lag: peers(
                "peer_lag_seconds",
                "Age of the oldest record that the peer has not acknowledged.",
                &["peer"],
            ),
            queue: peers("peer_queue_bytes", "Bytes waiting to be sent to the peer.", &["peer"]),
            offset: peers("clock_offset_seconds", "The peer's clock minus this node's.", &["peer"]),
            missing: peers(
                "sync_missing_records",
                "Records that the last digest sync with the peer found missing here.",
                &["peer", "kind"],
            ),
            behind: peers(
                "ranked_behind",
                "1 if this node lets others notify first, by why.",
                &["why"],
            ),
        }
    }

    pub(super) fn show(&self, facts: &ClusterFacts, view: &View) {
        for (gauge, value) in &self.gauges {
            gauge.set(value(facts, view));
        }
        if let Some(info) = &self.info {
            info.with(&[&view.name]).set(1.0);
        }
        let me = view.me().and_then(|me| me.behind);
        for why in [RankPenalty::Config, RankPenalty::Clock, RankPenalty::Disk, RankPenalty::Link] {
            self.behind.with(&[why.label()]).set(flag(me == Some(why)));
        }
        self.show_peers(facts);
    }

    fn show_peers(&self, facts: &ClusterFacts) {
        for family in [&self.state, &self.lag, &self.queue, &self.offset, &self.missing] {
            family.clear();
        }
        const STATES: [MemberState; 4] =
            [MemberState::Live, MemberState::Unreachable, MemberState::Dead, MemberState::Left];
        for peer in &facts.peers {
            for state in STATES {
                let is_it = flag(peer.state == state);
                self.state.with(&[&peer.name, state.label()]).set(is_it);
            }
            self.lag.with(&[&peer.name]).set(peer.lag.as_secs_f64());
            self.queue.with(&[&peer.name]).set(float(peer.queue_bytes as u64));
            for (kind, count) in &peer.missing {
                let kind = kind_label(*kind);
                self.missing.with(&[&peer.name, &kind]).set(float(*count as u64));
            }
            if let Some(offset) = peer.clock_offset_ms {
                #[expect(clippy::cast_precision_loss, reason = "milliseconds fit")]
                self.offset.with(&[&peer.name]).set(offset as f64 / 1000.0);
            }
        }
    }
}

/// Nothing is ever too large to be sent here; dashboards find zeros.
fn oversized(registry: &Registry) {
    for what in ["sent", "failure", "dropped"] {
        let family = registry.counters(
            &format!("alertmanager_oversized_gossip_message_{what}_total"),
            &format!("Number of oversized gossip messages: {what}."),
            &["key"],
        );
        for key in ["nfl", "sil"] {
            family.with(&[key]);
        }
    }
    let family = registry.native_histograms(
        "alertmanager_oversize_gossip_message_duration_seconds",
        "Duration of oversized gossip message requests.",
        &["key"],
        DEFAULT_SECONDS,
    );
    for key in ["nfl", "sil"] {
        family.with(&[key]);
    }
}

fn flag(value: bool) -> f64 {
    f64::from(u8::from(value))
}

/// What a kind of record is called in metrics.
fn kind_label(kind: Kind) -> Cow<'static, str> {
    match kind {
        kind::ALERT => "alert".into(),
        kind::SILENCE => "silence".into(),
        kind::LOG => "log".into(),
        kind::ATTEMPTS => "history".into(),
        kind::TIMELINE => "life".into(),
        kind::NOTIFIED => "notified".into(),
        kind::SILENCE_LIST => "silence_list".into(),
        kind::LEDGER => "ledger".into(),
        kind::HEARTBEAT => "heartbeat".into(),
        kind::RELOAD => "reload".into(),
        kind::MILESTONE => "horizon".into(),
        kind::CARDS => "cards".into(),
        other => other.to_string().into(),
    }
}
