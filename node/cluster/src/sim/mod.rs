//! A simulated network and disk, on which whole nodes run in one thread.
//!
//! The tests below this module check replication and claims. `tocsin-node` runs its engine on the
//! same parts. TLS, gossip and the file format of the log are not simulated.

mod disk;
mod net;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

pub use disk::Disk;
pub use net::{HostNetwork, Hub, address, ip};

use crate::lifecycle::tasks;
use crate::{Clocks, Cluster, ClusterError, Kind, Options, Table};

impl Cluster {
    /// As [`Cluster::start`], on the caller's runtime. `disk` replaces the log in the storage
    /// directory; the small files beside the log stay real.
    /// # Errors
    /// As [`Cluster::start`].
    pub async fn start_simulated(
        options: Options,
        tables: Vec<(Kind, Arc<dyn Table>)>,
        clocks: Clocks,
        stop: &CancellationToken,
        network: HostNetwork,
        disk: Option<&Arc<Disk>>,
    ) -> Result<Arc<Self>, ClusterError> {
        let store = disk.map(|disk| disk.open(stop.clone()));
        let cluster = Self::build(options, tables, clocks, stop, Arc::new(network), store)?;

        let (started, start) = oneshot::channel();
        let core = Arc::clone(&cluster.core);
        tokio::spawn(async move { tasks::run(&core, started).await });
        start.await.expect("the task reports its start before it ends")?;
        Ok(cluster)
    }

    /// Whether a write still waits for the disk or for a peer.
    #[must_use]
    pub fn has_pending_writes(&self) -> bool {
        self.core.deadlines.has_pending()
    }
}
