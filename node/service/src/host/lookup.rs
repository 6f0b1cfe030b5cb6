//! Name lookups with the system's resolver.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{HostError, Job, Subject};

/// Longer than the resolver needs to get past two dead name servers.
const DEADLINE: Duration = Duration::from_secs(12);
/// Lookups that one [`Resolver`] may have running.
const RUNNING_MAX: usize = 64;

/// Addresses without a port, or the kind and the text of an error.
type Answer = Result<Vec<SocketAddr>, (io::ErrorKind, String)>;

/// The addresses of a configured host, with this port.
/// # Errors
/// The name does not resolve, or not in time.
pub async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    match literal(host, port) {
        Some(address) => Ok(vec![address]),
        None => with_port(job(host, None).run().await, port),
    }
}

/// Looks up names that alerts or redirects may choose. Each resolver has its own bound on threads,
/// so the names of one user cannot take the thread of another user's name.
#[derive(Clone, Debug)]
pub struct Resolver(Arc<Semaphore>);

impl Default for Resolver {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(RUNNING_MAX)))
    }
}

impl Resolver {
    /// As [`lookup`].
    /// # Errors
    /// As [`lookup`].
    pub async fn lookup(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Some(address) = literal(host, port) {
            return Ok(vec![address]);
        }

        let place = tokio::time::timeout(DEADLINE, Arc::clone(&self.0).acquire_owned()).await;
        let place = place.map_err(|_| HostError::Overdue)?;
        with_port(job(host, place.ok()).run().await, port)
    }
}

fn literal(host: &str, port: u16) -> Option<SocketAddr> {
    host.parse().ok().map(|ip: IpAddr| SocketAddr::new(ip, port))
}

/// `place` is held for as long as the lookup runs.
fn job(host: &str, place: Option<OwnedSemaphorePermit>) -> Job<Answer> {
    let name = host.to_owned();
    let work = move || {
        let found = (name.as_str(), 0).to_socket_addrs();
        drop(place);
        found.map(Vec::from_iter).map_err(|error| (error.kind(), error.to_string()))
    };
    Job::shared(Subject::Name(host.to_owned()), DEADLINE, work)
}

fn with_port(answer: Result<Answer, HostError>, port: u16) -> io::Result<Vec<SocketAddr>> {
    let mut addresses = answer?.map_err(|(kind, text)| io::Error::new(kind, text))?;
    addresses.iter_mut().for_each(|address| address.set_port(port));
    Ok(addresses)
}
