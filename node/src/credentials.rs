//! Reads the cluster's secret or certificates, at the start and whenever their files change.

use std::sync::Arc;
use std::time::Duration;

use tocsin_cluster::{Cluster, Trust};
use tocsin_service::{host, yaml};

use crate::{NodeError, Options, config};

const READ_EVERY: Duration = Duration::from_secs(1);

/// Reads the secret or the certificates by which the nodes of the cluster trust each other.
/// # Errors
/// [`NodeError::Trust`] when a file cannot be used.
pub fn trust(options: &Options) -> Result<Trust, NodeError> {
    read(&options.cluster).map_err(NodeError::Trust)
}

/// Passes the content of the files to the cluster until the task is aborted.
pub(crate) async fn watch(flags: tocsin_cluster::Options, cluster: Arc<Cluster>) {
    // A pipe can be read only once.
    let file = flags.secret_file.as_ref().or(flags.tls_config.as_ref());
    if flags.listen.is_empty() || !file.is_some_and(|file| file.is_file()) {
        return;
    }

    let mut previous = None;
    loop {
        tokio::time::sleep(READ_EVERY).await;

        let flags = flags.clone();
        let cluster = Arc::clone(&cluster);
        let step = host::spawn_blocking(move || {
            let current = read(&flags);
            // Two equal readings rule out a half-written file, or a certificate without its key.
            if previous.as_ref() == Some(&current) {
                cluster.update_trust(current.clone());
            }
            current
        });
        previous = step.await.ok();
    }
}

fn read(flags: &tocsin_cluster::Options) -> Result<Trust, String> {
    match (&flags.secret_file, &flags.tls_config) {
        (Some(_), Some(_)) => Err("--cluster.secret-file and --cluster.tls-config exclude each other: nodes trust either a secret or certificates".to_owned()),
        (Some(path), None) => {
            let text = yaml::read_file(path)
                .map_err(|error| format!("--cluster.secret-file: open {}: {error}", path.display()))?;
            let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
            Ok(Trust::Secrets(lines.map(str::to_owned).collect()))
        }
        (None, Some(path)) => {
            // The full report quotes lines of the file, which may hold a key.
            let certificates = config::cluster_tls(path).map_err(|mistakes| {
                Vec::from_iter(mistakes.iter().map(|mistake| mistake.headline())).join("; ")
            })?;
            Ok(Trust::Certificates(Box::new(certificates)))
        }
        (None, None) => Ok(Trust::Anyone),
    }
}
