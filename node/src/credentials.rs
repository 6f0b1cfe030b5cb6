//! Reads the cluster's secret or certificates, at the start and whenever their files change.
//!
//! The files are polled. The cluster's keyring swaps the credentials, and has connections reopened.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tocsin_cluster::{Cluster, Options, Trust};
use tocsin_service::host::{Job, Subject, cadence, files};
use tocsin_service::mistake::{Code, Mistake, Mistakes};
use tocsin_service::secret::{self, Line};

use crate::config;

const READ_EVERY: Duration = Duration::from_secs(1);

/// Passes the content of the files to the cluster until the task is aborted.
pub(crate) async fn watch(flags: Options, cluster: Arc<Cluster>) {
    let file = flags.secret_file.as_ref().or(flags.tls_config.as_ref());
    let Some(file) = file.filter(|_| !flags.listen.is_empty()) else { return };

    // A pipe can be read only once.
    if files::job(file, Path::is_file).run().await == Ok(false) {
        return;
    }

    let mut previous = None;
    loop {
        cadence::pause(READ_EVERY).await;

        let flags = flags.clone();
        let cluster = Arc::clone(&cluster);
        let step = move || {
            let current = trust(&flags);

            // Two equal readings rule out a half-written file, or a certificate without its key.
            if previous.as_ref() == Some(&current) {
                cluster.update_trust(current.clone().map_err(|mistakes| headlines(&mistakes)));
            }
            current
        };

        // The file has been read at the start, so its path is no secret.
        previous = Job::new(Subject::File(file.clone()), files::DEADLINE, step).run().await.ok();
    }
}

/// All mistakes in one line.
pub(crate) fn headlines(mistakes: &Mistakes) -> String {
    Vec::from_iter(mistakes.iter().map(Mistake::headline)).join("; ")
}

/// Reads the secret or the certificates by which the nodes of the cluster trust each other.
/// # Errors
/// Why a file cannot be used.
pub(crate) fn trust(flags: &Options) -> Result<Trust, Mistakes> {
    match (&flags.secret_file, &flags.tls_config) {
        (Some(_), Some(_)) => {
            let text = "--cluster.secret-file and --cluster.tls-config cannot be used together; \
                remove one of them";
            Err(Mistake::of_file("", text).into())
        }
        (Some(path), None) => read_secrets(path),
        (None, Some(path)) => Ok(Trust::Certificates(Box::new(config::cluster_tls(path)?))),
        (None, None) => Ok(Trust::Anyone),
    }
}

fn read_secrets(path: &Path) -> Result<Trust, Mistakes> {
    let mistake = |text: String| Mistake::of_file("--cluster.secret-file", text);
    let shown = secret::shown_path(path);
    let text = secret::read_file(path).map_err(|error| {
        mistake(format!("open {shown}: {error}")).with_code(Code::of_needed_file(&error))
    })?;

    let mut secrets = Vec::new();
    let mut has_comments = false;
    for line in secret::lines(&text) {
        match line {
            Line::Secret(secret) => secrets.push(secret.reveal().to_owned()),
            Line::Comment => has_comments = true,
        }
    }

    if secrets.is_empty() && has_comments {
        let text = format!("{shown} has only comments; a secret must not begin with #");
        return Err(mistake(text).into());
    }
    Ok(Trust::Secrets(secrets))
}
