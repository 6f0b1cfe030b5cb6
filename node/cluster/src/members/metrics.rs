//! Counters of the cluster, and what its metrics show of the present.
//!
//! Names of Alertmanager have its meaning; `tocsin_…` is what only Tocsin has.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tocsin_service::metrics::{Counter, Family, Histogram, Registry, Summary};

use super::member::StatusChange;
use super::view::MemberState;
use crate::base::options::{Options, Trust};
use crate::base::record::Kind;
use crate::store::StoreFacts;

/// Counters that are registered from the start.
pub(crate) struct Counts {
    pub(crate) joined: Arc<Counter>,
    pub(crate) left: Arc<Counter>,
    pub(crate) updates: Arc<Counter>,
    pub(crate) reconnections: Arc<Counter>,
    pub(crate) reconnections_failed: Arc<Counter>,
    pub(crate) refresh_joins: Arc<Counter>,
    pub(crate) refresh_joins_failed: Arc<Counter>,
    pub(crate) name_conflicts: Arc<Counter>,
    pub(crate) messages_pruned: Arc<Counter>,
    pub(crate) pushes_sent: Traffic,
    pub(crate) pushes_received: Traffic,
    pub(crate) syncs_sent: Traffic,
    pub(crate) syncs_received: Traffic,
    /// Answered Pings by peer, which Alertmanager calls alive messages.
    alive: Arc<Family<Counter>>,
    pings: Arc<Family<Histogram>>,
    pub(crate) streams_dialled: Arc<Counter>,
    pub(crate) streams_accepted: Arc<Counter>,
    pub(crate) read_errors: Arc<Counter>,
    pub(crate) write_errors: Arc<Counter>,
    pub(crate) sync_runs: Arc<Counter>,
    pub(crate) sync_failures: Arc<Counter>,
    pub(crate) sync_repaired: Arc<Counter>,
    pub(crate) sync_time: Arc<Summary>,
    /// By code.
    pub(crate) rejects: Arc<Family<Counter>>,
    pub(crate) unknown_frames: Arc<Counter>,
    pub(crate) gossip_restarts: Arc<Counter>,
    pub(crate) unsettled: Arc<Counter>,
    pub(crate) claims_granted: Arc<Counter>,
    pub(crate) claims_busy: Arc<Counter>,
    pub(crate) claims_done: Arc<Counter>,
    pub(crate) claim_time: Arc<Summary>,
    pub(crate) write_time: Arc<Summary>,
    pub(crate) degraded_disk: Arc<Counter>,
    pub(crate) degraded_slow_disk: Arc<Counter>,
    pub(crate) degraded_peers: Arc<Counter>,
    stalls: Arc<Counter>,
    /// Start and end of the last stall in monotonic milliseconds; the end is 0 if there was none.
    stall_from_ms: AtomicU64,
    stall_to_ms: AtomicU64,
    /// Monotonic milliseconds of the last tick.
    tick_ms: AtomicU64,
}

/// Messages of one type in one direction, and their bytes.
pub(crate) struct Traffic {
    messages: Arc<Counter>,
    pub(crate) bytes: Arc<Counter>,
}

impl Traffic {
    /// Counts a message.
    pub(crate) fn add(&self, bytes: u64) {
        self.messages.inc();
        self.bytes.add(bytes);
    }
}

/// Time without a tick that counts as a stall. Peers and the balancer give a node up only later.
const STALL: Duration = Duration::from_secs(2);

impl Counts {
    /// As in Alertmanager, its own counters are shown only with a network, and those of the TLS transport only with certificates.
    pub(crate) fn new(registry: &Registry, options: &Options) -> Self {
        let hidden = Registry::new();
        let shown_if = |shown| if shown { registry } else { &hidden };
        let has_network = !options.listen.is_empty();
        let alertmanager = shown_if(has_network);
        let transport = shown_if(has_network && matches!(options.trust, Trust::Certificates(_)));
        let cluster = |name: &str, help: &str| {
            alertmanager.counter(&format!("alertmanager_cluster_{name}"), help)
        };
        let own = |name: &str, help: &str| registry.counter(&format!("tocsin_{name}"), help);
        let time = |name: &str, help: &str| {
            registry.summaries(&format!("tocsin_{name}_seconds"), help, &[]).with(&[])
        };
        let traffic = |way: &str| {
            let family = |rest: &str, help: &str| {
                let name = format!("alertmanager_cluster_messages_{way}_{rest}");
                alertmanager.counters(
                    &name,
                    &format!("{help} of cluster messages {way}."),
                    &["msg_type"],
                )
            };
            let (messages, bytes) =
                (family("total", "Total number"), family("size_total", "Total size"));
            ["update", "full_state"].map(|kind| Traffic {
                messages: messages.with(&[kind]),
                bytes: bytes.with(&[kind]),
            })
        };
        let [pushes_sent, syncs_sent] = traffic("sent");
        let [pushes_received, syncs_received] = traffic("received");
        // Alertmanager sends updates as packets, full states as streams; both go over the same connections here.
        for (name, help, traffic) in [
            ("sent", "sent to outgoing connections", &pushes_sent),
            ("received", "received from incoming connections", &pushes_received),
        ] {
            let name = format!("alertmanager_tls_transport_packet_bytes_{name}_total");
            let help = format!("The number of packet bytes {help}.");
            transport.counters(&name, &help, &[]).share(&[], &traffic.bytes);
        }
        let streams = |way: &str| {
            let name = format!("alertmanager_tls_transport_stream_connections_{way}_total");
            transport.counter(&name, &format!("The number of stream connections {way}."))
        };
        let write_errors = transport.counters(
            "alertmanager_tls_transport_write_errors_total",
            "The number of errors encountered while writing.",
            &["connection_type"],
        );
        // There are no packets that could fail apart.
        write_errors.with(&["packet"]);
        let degraded = registry.counters(
            "tocsin_write_degraded_total",
            "Writes answered before they were as safe as promised.",
            &["why"],
        );
        let claims =
            registry.counters("tocsin_notify_claims_total", "Claims by answer.", &["answer"]);
        Self {
            joined: cluster(
                "peers_joined_total",
                "A counter of the number of peers that have joined.",
            ),
            left: cluster("peers_left_total", "A counter of the number of peers that have left."),
            updates: cluster(
                "peers_update_total",
                "A counter of the number of peers that have updated metadata.",
            ),
            reconnections: cluster(
                "reconnections_total",
                "A counter of the number of cluster peer reconnections.",
            ),
            reconnections_failed: cluster(
                "reconnections_failed_total",
                "A counter of the number of failed cluster peer reconnection attempts.",
            ),
            refresh_joins: cluster(
                "refresh_join_total",
                "A counter of the number of cluster peer joined via refresh.",
            ),
            refresh_joins_failed: cluster(
                "refresh_join_failed_total",
                "A counter of the number of failed cluster peer joined attempts via refresh.",
            ),
            name_conflicts: cluster(
                "peer_name_conflicts_total",
                "Total number of times memberlist has noticed conflicting peer names.",
            ),
            messages_pruned: cluster(
                "messages_pruned_total",
                "Total number of cluster messages pruned.",
            ),
            pushes_sent,
            pushes_received,
            syncs_sent,
            syncs_received,
            alive: alertmanager.counters(
                "alertmanager_cluster_alive_messages_total",
                "Total number of received alive messages.",
                &["peer"],
            ),
            pings: alertmanager.native_histograms(
                "alertmanager_cluster_pings_seconds",
                "Histogram of latencies for ping messages.",
                &["peer"],
                &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5],
            ),
            streams_dialled: streams("sent"),
            streams_accepted: streams("received"),
            read_errors: transport.counter(
                "alertmanager_tls_transport_read_errors_total",
                "The number of errors encountered while reading.",
            ),
            write_errors: write_errors.with(&["stream"]),
            sync_runs: own("cluster_sync_runs_total", "Digest syncs finished."),
            sync_failures: own("cluster_sync_failures_total", "Digest syncs that broke off."),
            sync_repaired: own(
                "cluster_sync_repaired_records_total",
                "Records that digest syncs brought here.",
            ),
            sync_time: time("cluster_sync", "Time of digest syncs."),
            rejects: registry.counters(
                "tocsin_cluster_rejects_total",
                "Handshakes refused, by code.",
                &["code"],
            ),
            unknown_frames: own(
                "cluster_unknown_frames_total",
                "Messages of a type that this version does not know.",
            ),
            gossip_restarts: own(
                "cluster_gossip_restarts_total",
                "Times the gossip task was started again.",
            ),
            unsettled: own(
                "cluster_settle_timeouts_total",
                "Times this node went on without all that its peers have, since the settle timeout was over.",
            ),
            claims_granted: claims.with(&["granted"]),
            claims_busy: claims.with(&["busy"]),
            claims_done: claims.with(&["done"]),
            claim_time: time("notify_claim", "Time of claims."),
            write_time: time("write", "Time until a write was safe."),
            degraded_disk: degraded.with(&["disk"]),
            degraded_slow_disk: degraded.with(&["disk_timeout"]),
            degraded_peers: degraded.with(&["peers"]),
            stalls: own(
                "cluster_stalls_total",
                "Times this process stood still for more than a second.",
            ),
            stall_from_ms: AtomicU64::new(0),
            stall_to_ms: AtomicU64::new(0),
            tick_ms: AtomicU64::new(0),
        }
    }

    /// Makes a peer appear, with zeros until it answers a Ping.
    pub(crate) fn peer(&self, peer: &str) {
        self.alive.with(&[peer]);
        self.pings.with(&[peer]);
    }

    /// Counts an answered Ping.
    pub(crate) fn pinged(&self, peer: &str, round_trip: Duration) {
        self.alive.with(&[peer]).inc();
        self.pings.with(&[peer]).observe(round_trip.as_secs_f64());
    }

    /// Counts an error that ended a connection's reader, unless the peer closed the connection.
    pub(crate) fn read_ended(&self, ended: &std::io::Result<()>) {
        if let Err(error) = ended
            && error.kind() != std::io::ErrorKind::UnexpectedEof
        {
            self.read_errors.inc();
        }
    }

    /// Length of the present stall, if there is one.
    pub(crate) fn stall(&self, now: Duration) -> Option<Duration> {
        let last = Duration::from_millis(self.tick_ms.load(Ordering::Relaxed));
        self.is_stalled(now).then(|| now.saturating_sub(last))
    }

    /// Notes a tick, which ends a stall.
    pub(crate) fn ticked(&self, now: Duration) {
        let stalled = self.is_stalled(now);
        self.stalls.add(u64::from(stalled));
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        let last_ms = self.tick_ms.load(Ordering::Relaxed);
        if stalled {
            self.stall_from_ms.store(last_ms, Ordering::Relaxed);
            self.stall_to_ms.store(now_ms, Ordering::Relaxed);
        }
        // Stored last: a reader that sees this tick sees the stall's times, too.
        self.tick_ms.store(now_ms, Ordering::Release);
    }

    /// How long ago the last stall that is over began and ended.
    pub(crate) fn last_stall(&self, now: Duration) -> Option<(Duration, Duration)> {
        let ago =
            |ms: &AtomicU64| now.saturating_sub(Duration::from_millis(ms.load(Ordering::Relaxed)));
        let found = self.stall_to_ms.load(Ordering::Relaxed) != 0;
        found.then(|| (ago(&self.stall_from_ms), ago(&self.stall_to_ms)))
    }

    /// Whether the next tick is overdue.
    pub(crate) fn is_stalled(&self, now: Duration) -> bool {
        match self.tick_ms.load(Ordering::Acquire) {
            0 => false,
            last => STALL < now.saturating_sub(Duration::from_millis(last)),
        }
    }

    /// Number of stalls, including a present one.
    pub(crate) fn stalls(&self, now: Duration) -> u64 {
        self.stalls.get() + u64::from(self.is_stalled(now))
    }

    pub(crate) fn member_changed(&self, change: &StatusChange) {
        let counter = match change.to {
            MemberState::Live => &self.joined,
            MemberState::Left | MemberState::Dead | MemberState::Unreachable
                if change.from == Some(MemberState::Live) =>
            {
                &self.left
            }
            _ => &self.updates,
        };
        counter.inc();
    }
}

/// What there is at one moment.
#[derive(Clone, Debug, Default)]
pub struct ClusterFacts {
    /// Whether peers must authenticate.
    pub authenticated: bool,
    /// Number of unreachable or lagging peers: Alertmanager's health score.
    pub health_score: u64,
    /// Records waiting to be sent, all peers together.
    pub messages_queued: u64,
    /// Attempts whose request is written and not answered.
    pub claims_in_flight: usize,
    /// One for each peer that is not forgotten.
    pub peers: Vec<PeerFacts>,
    /// Hosts with which a handshake failed over a certificate in the last minute, and why.
    pub refusals: Vec<(std::net::IpAddr, String)>,
    /// The disk.
    pub store: StoreFacts,
}

/// One peer's figures.
#[derive(Clone, Debug)]
pub struct PeerFacts {
    /// Node id.
    pub name: String,
    /// `host:port`.
    pub address: String,
    /// Live, unreachable, dead or left.
    pub state: MemberState,
    /// Age of the oldest record that it has not acknowledged.
    pub lag: Duration,
    /// Bytes waiting to be sent to it.
    pub queue_bytes: usize,
    /// Records of each kind that the last digest sync with it, begun here, found missing here.
    pub missing: Vec<(Kind, usize)>,
    /// Its clock minus this node's, in milliseconds.
    pub clock_offset_ms: Option<i64>,
    /// Round trip of the last Ping.
    pub round_trip: Option<Duration>,
    /// Time since its last Pong.
    pub last_contact: Option<Duration>,
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_stall_counts_once_before_and_after_its_tick() {
        let counts = Counts::new(&Registry::new(), &Options::alone());
        let at = |ms: u64| Duration::from_millis(5_000 + ms);
        counts.ticked(at(0));
        assert_eq!(counts.stall(at(1_900)), None);
        assert_eq!(counts.stalls(at(1_900)), 0);
        assert_eq!(counts.stalls(at(2_100)), 1);
        assert_eq!(counts.stall(at(2_100)), Some(Duration::from_millis(2_100)));
        counts.ticked(at(2_100));
        assert_eq!(counts.stalls(at(2_101)), 1);
    }

    #[test]
    fn pings_are_shown_by_peer() {
        let registry = Registry::new();
        let counts = Counts::new(&registry, &Options::default());
        counts.peer("b");
        counts.peer("c");
        for ms in [4, 8, 300, 1_688] {
            counts.pinged("b", Duration::from_millis(ms));
        }
        let text = registry.text();
        for line in [
            "alive_messages_total{peer=\"b\"} 4",
            "alive_messages_total{peer=\"c\"} 0",
            "pings_seconds_bucket{peer=\"b\",le=\"0.01\"} 2",
            "pings_seconds_bucket{peer=\"b\",le=\"0.5\"} 3",
            "pings_seconds_bucket{peer=\"b\",le=\"+Inf\"} 4",
            "pings_seconds_sum{peer=\"b\"} 2",
        ] {
            assert!(text.contains(&format!("\nalertmanager_cluster_{line}\n")), "{line}\n{text}");
        }
        assert!(text.contains("# TYPE alertmanager_cluster_alive_messages_total counter\n"));
        assert!(text.contains("# TYPE alertmanager_cluster_pings_seconds histogram\n"));
    }
}
