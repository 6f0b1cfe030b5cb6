//! The operating system's trust store. It is read once; a read that has failed, even in part, is
//! repeated.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rustls::pki_types::CertificateDer;

use super::servers::TrustStore;
use crate::host::{self, Job, Subject};

/// A first read parses some hundred files, perhaps from a cold disk.
const DEADLINE: Duration = Duration::from_secs(10);
/// A store of which only a part could be read is used for this long before the next read.
const RETRY_PARTIAL_AFTER: Duration = Duration::from_secs(5);

static LOADED: Mutex<Option<Loaded>> = Mutex::new(None);

struct Loaded {
    store: Arc<TrustStore>,
    /// `None` if the store is complete.
    retry_at: Option<Duration>,
}

/// The usable certificates, read on this thread.
#[must_use]
pub fn certificates() -> Vec<CertificateDer<'static>> {
    read().0
}

/// Reads the store on this thread, unless it is known. Returns whether it has any certificate.
pub fn load() -> bool {
    if is_due() {
        let (certificates, is_complete) = read();
        if let Ok(store) = TrustStore::new(certificates, &Arc::new(crate::trust::crypto_provider()))
        {
            let retry_at = (!is_complete).then(|| host::real_uptime() + RETRY_PARTIAL_AFTER);
            *loaded() = Some(Loaded { store: Arc::new(store), retry_at });
        }
    }

    loaded().is_some()
}

/// As [`load`], for an event loop. A failure shows in the handshake.
pub async fn prepare() {
    if is_due() {
        let _shows_later = job().run().await;
    }
}

/// The store for a handshake. Never waits: a read that is due serves later handshakes.
pub(super) fn store() -> Result<Arc<TrustStore>, rustls::Error> {
    if is_due() {
        job().detach();
    }

    let store = loaded().as_ref().map(|loaded| Arc::clone(&loaded.store));
    store.ok_or_else(|| {
        rustls::Error::General("the system's trust store has no readable certificates".into())
    })
}

fn job() -> Job<bool> {
    Job::shared(Subject::Files("the system's trust store"), DEADLINE, load)
}

fn is_due() -> bool {
    let is_old = |loaded: &Loaded| loaded.retry_at.is_some_and(|at| host::real_uptime() >= at);
    loaded().as_ref().is_none_or(is_old)
}

/// The usable certificates, and whether every file could be read.
fn read() -> (Vec<CertificateDer<'static>>, bool) {
    let mut found = rustls_native_certs::load_native_certs();
    found.certs.retain(|certificate| webpki::anchor_from_trusted_cert(certificate).is_ok());

    let is_unreadable = |error: &rustls_native_certs::Error| {
        matches!(error.kind, rustls_native_certs::ErrorKind::Io { .. })
    };
    (found.certs, !found.errors.iter().any(is_unreadable))
}

fn loaded() -> MutexGuard<'static, Option<Loaded>> {
    LOADED.lock()
}
