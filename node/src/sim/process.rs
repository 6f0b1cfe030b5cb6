//! A node's process on a simulated host: the real engine, cluster and HTTP client.

use std::net::IpAddr;
use std::sync::Arc;

use tocsin_cluster::sim::{Disk, Hub};
use tocsin_cluster::{Clocks, Cluster};
use tocsin_service::clock::Clock;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::client::{Deny, Dialer};
use crate::clock::ClusterClock;
use crate::engine::{self, Engine, Handle, Tables};
use crate::notify::NotifierEnv;
use crate::options::Options;

/// What a process gets from its surroundings.
pub(crate) struct Host {
    pub(crate) hub: Arc<Hub>,
    pub(crate) ip: IpAddr,
    pub(crate) clock: Arc<dyn Clock>,
    /// False for a clock that jumps: the node would take each jump for a step of the clock.
    pub(crate) corrects_clock: bool,
    /// Without it, the node uses the real log if its options name a directory.
    pub(crate) disk: Option<Arc<Disk>>,
    pub(crate) receivers: Arc<dyn Dialer>,
}

/// A running node.
pub(crate) struct Process {
    pub(crate) handle: Handle,
    host: Host,
    engine: JoinHandle<()>,
    _clock: Option<AbortOnDropHandle<()>>,
    terminate: CancellationToken,
    kill: CancellationToken,
}

impl Process {
    /// Starts the parts in the order of [`crate::run`].
    pub(crate) async fn start(
        host: Host,
        options: Options,
        cluster: tocsin_cluster::Options,
    ) -> Self {
        let machine = Arc::clone(&host.clock);
        let corrected = Arc::new(ClusterClock::new(Arc::clone(&machine)));
        let clock = if host.corrects_clock { corrected.clone() } else { Arc::clone(&machine) };

        let kill = CancellationToken::new();
        let deliveries = kill.child_token();
        let deny = Deny::simulated(Arc::clone(&host.receivers));
        let agreed = Arc::clone(&clock);
        let parts = |templates| NotifierEnv::new(templates, agreed, "http://am".into(), deny);
        let active = engine::load(&options, parts, deliveries.child_token()).await.unwrap();

        let tables = Tables::new(&clock, &options);
        let clocks = Clocks { machine, agreed: clock };
        let network = host.hub.start_host(host.ip);
        let disk = host.disk.as_ref();
        let start =
            Cluster::start_simulated(cluster, tables.by_kind(), clocks, &kill, network, disk);
        let cluster = start.await.unwrap();
        let following = host.corrects_clock.then(|| {
            let cluster = Arc::clone(&cluster);
            AbortOnDropHandle::new(tokio::spawn(async move { corrected.follow(&cluster).await }))
        });

        let (engine, handle) = Engine::new(options, tables, cluster, active, deliveries);
        let terminate = CancellationToken::new();
        let engine = tokio::spawn(engine.run(terminate.clone()));
        Self { handle, host, engine, _clock: following, terminate, kill }
    }

    /// Ends the process as SIGTERM does.
    pub(crate) async fn stop(self) {
        self.handle.cluster().set_leaving();
        self.terminate.cancel();
        self.engine.await.unwrap();
        self.handle.cluster().leave().await;

        self.kill.cancel();
        self.host.hub.end_host(self.host.ip);
    }

    /// Ends the process as SIGKILL does: its remaining tasks reach neither peers nor disk.
    pub(crate) async fn kill(self) {
        self.kill.cancel();
        self.host.hub.end_host(self.host.ip);
        self.engine.abort();
        assert!(self.engine.await.is_err_and(|error| error.is_cancelled()));
    }
}
