//! Name lookups with the system's resolver.
//!
//! Every call asks the resolver. A name's last addresses are used only if the lookup is slow or
//! fails temporarily.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::{HostError, Job, Subject, real_uptime};

/// Longer than the resolver needs to get past two dead name servers.
const DEADLINE: Duration = Duration::from_secs(12);
/// Lookups that one [`Resolver`] may have running.
const RUNNING_MAX: usize = 64;
/// How long a lookup runs before the last addresses are used.
const SLOW_AFTER: Duration = Duration::from_secs(1);
const NAMES_MAX: usize = 1024;
/// Addresses that are kept for one name.
const ADDRESSES_MAX: usize = 256;

/// `EAI_NONAME` and `EAI_NODATA` in glibc and in musl. The standard library exposes only the text,
/// which is never translated because the process sets no locale.
const NO_SUCH_NAME: [&str; 4] = [
    "Name or service not known",
    "No address associated with hostname",
    "Name does not resolve",
    "Name has no usable address",
];

static KNOWN_NAMES: Mutex<KnownNames> = Mutex::new(KnownNames(BTreeMap::new()));

/// Addresses without a port, or the kind and the text of an error.
type Answer = Result<Vec<SocketAddr>, (io::ErrorKind, String)>;

/// The addresses of a configured host, with this port.
/// # Errors
/// The name does not resolve, or not in time, and has no last addresses.
pub async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    lookup_with(host, port, None, ask_system).await
}

/// The addresses that a name had last, for a caller who cannot wait for [`lookup`].
#[must_use]
pub fn last_addresses(host: &str, port: u16) -> Option<Vec<SocketAddr>> {
    known_names().0.get(host).map(|known| with_port(known.addresses.clone(), port))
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
        lookup_with(host, port, Some(self), ask_system).await
    }
}

async fn lookup_with(
    host: &str,
    port: u16,
    resolver: Option<&Resolver>,
    ask: impl FnOnce(&str) -> Answer + Send + 'static,
) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }

    let wait = known_names().time_until_slow(host, real_uptime());
    let mut job = pin!(run_job(host, resolver, ask));
    let result = match timeout(wait, &mut job).await {
        Ok(result) => result,
        Err(_) => match last_addresses(host, port) {
            Some(addresses) => return Ok(addresses),
            None => job.await,
        },
    };

    match result {
        Ok(addresses) => Ok(with_port(addresses, port)),
        // After "no such name", the job has removed the addresses.
        Err(error) => last_addresses(host, port).ok_or(error),
    }
}

/// The job's thread stores the answer, so an answer is kept even if no caller waits any longer.
async fn run_job(
    host: &str,
    resolver: Option<&Resolver>,
    ask: impl FnOnce(&str) -> Answer + Send + 'static,
) -> io::Result<Vec<SocketAddr>> {
    let permit = match resolver {
        Some(Resolver(running)) => {
            let permit = timeout(DEADLINE, Arc::clone(running).acquire_owned()).await;
            permit.map_err(|_| HostError::Overdue)?.ok()
        }
        None => None,
    };

    let name = host.to_owned();
    let work = move || {
        known_names().begin_lookup(&name, real_uptime());
        let answer = ask(&name);
        known_names().end_lookup(name, &answer, real_uptime());

        drop(permit);
        answer
    };

    let answer = Job::shared(Subject::Name(host.to_owned()), DEADLINE, work).run().await?;
    answer.map_err(|(kind, text)| io::Error::new(kind, text))
}

fn ask_system(name: &str) -> Answer {
    let found = (name, 0).to_socket_addrs();
    found.map(Vec::from_iter).map_err(|error| (error.kind(), error.to_string()))
}

fn is_no_such_name(error: &str) -> bool {
    NO_SUCH_NAME.iter().any(|text| error.ends_with(text))
}

fn with_port(mut addresses: Vec<SocketAddr>, port: u16) -> Vec<SocketAddr> {
    addresses.iter_mut().for_each(|address| address.set_port(port));
    addresses
}

fn known_names() -> MutexGuard<'static, KnownNames> {
    KNOWN_NAMES.lock()
}

/// The last addresses of names. When the table is full, the least recently used name is removed.
struct KnownNames(BTreeMap<String, KnownName>);

struct KnownName {
    addresses: Vec<SocketAddr>,
    /// The uptime of the last lookup; its start while it is running.
    used_at: Duration,
    is_running: bool,
}

impl KnownNames {
    fn time_until_slow(&self, name: &str, now: Duration) -> Duration {
        let running = self.0.get(name).filter(|known| known.is_running);
        running.map_or(SLOW_AFTER, |known| (known.used_at + SLOW_AFTER).saturating_sub(now))
    }

    fn begin_lookup(&mut self, name: &str, now: Duration) {
        if let Some(known) = self.0.get_mut(name) {
            known.used_at = now;
            known.is_running = true;
        }
    }

    fn end_lookup(&mut self, name: String, answer: &Answer, now: Duration) {
        let addresses = match (answer, self.0.remove(&name)) {
            (Ok(found), _) => found.iter().copied().take(ADDRESSES_MAX).collect(),
            (Err((_, error)), Some(known)) if !is_no_such_name(error) => known.addresses,
            (Err(_), _) => return,
        };

        if self.0.len() >= NAMES_MAX
            && let Some((oldest, _)) = self.0.iter().min_by_key(|(_, known)| known.used_at)
        {
            self.0.remove(&oldest.clone());
        }
        self.0.insert(name, KnownName { addresses, used_at: now, is_running: false });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::time::Instant;

    use super::*;

    const TEMPORARY: &str = "Temporary failure in name resolution";

    fn addresses(host: u8, port: u16) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([192, 0, 2, host], port))]
    }

    fn failure(text: &str) -> Answer {
        Err((io::ErrorKind::Other, format!("failed to lookup address information: {text}")))
    }

    #[tokio::test]
    async fn addresses_outlast_temporary_failures_only() {
        for (answer, expected) in [
            (failure(TEMPORARY), None),
            (Ok(addresses(1, 0)), Some(1)),
            (Ok(addresses(2, 0)), Some(2)),
            (failure(TEMPORARY), Some(2)),
            (failure("Try again"), Some(2)),
            (failure("Name or service not known"), None),
            (failure(TEMPORARY), None),
            (Ok(addresses(3, 0)), Some(3)),
        ] {
            let found = lookup_with("fails.test", 80, None, |_| answer).await;
            assert_eq!(found.ok(), expected.map(|host| addresses(host, 80)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_answer_serves_the_next_slow_lookup() {
        let name = "slow.test";

        for (late, expected, wait) in [(1, None, DEADLINE), (2, Some(1), SLOW_AFTER)] {
            let (sender, receiver) = mpsc::channel();
            let began = Instant::now();
            let found = lookup_with(name, 80, None, move |_| receiver.recv().unwrap()).await;
            assert_eq!(found.ok(), expected.map(|host| addresses(host, 80)));
            assert_eq!(began.elapsed().as_secs(), wait.as_secs());

            sender.send(Ok(addresses(late, 0))).unwrap();
            let next_job = Job::new(Subject::Name(name.into()), DEADLINE, || ());
            next_job.run_blocking().unwrap();
            assert_eq!(last_addresses(name, 25), Some(addresses(late, 25)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_resolver_without_a_free_thread_uses_the_last_addresses() {
        known_names().end_lookup("busy.test".into(), &Ok(addresses(1, 0)), real_uptime());
        let busy = Resolver(Arc::new(Semaphore::new(0)));

        let found = timeout(2 * SLOW_AFTER, busy.lookup("busy.test", 80)).await;
        assert_eq!(found.unwrap().unwrap(), addresses(1, 80));
    }

    #[test]
    fn the_wait_counts_from_the_start_of_the_running_lookup() {
        let ms = Duration::from_millis;
        let mut names = KnownNames(BTreeMap::new());
        names.end_lookup("a".into(), &Ok(addresses(1, 0)), ms(0));

        names.begin_lookup("a", ms(5000));
        assert_eq!(names.time_until_slow("a", ms(5400)), ms(600));
        assert_eq!(names.time_until_slow("a", ms(7000)), ms(0));

        names.end_lookup("a".into(), &failure(TEMPORARY), ms(8000));
        assert_eq!(names.time_until_slow("a", ms(9000)), SLOW_AFTER);
    }

    #[test]
    fn a_full_table_drops_the_least_recently_used_name() {
        let mut names = KnownNames(BTreeMap::new());
        let answer = Ok(addresses(1, 0).repeat(ADDRESSES_MAX + 1));

        for number in 0..=NAMES_MAX as u64 {
            let now = Duration::from_secs(number);
            names.begin_lookup("0", now);
            names.end_lookup(number.to_string(), &answer, now);
        }

        assert_eq!(names.0.len(), NAMES_MAX);
        assert_eq!(names.0["0"].addresses.len(), ADDRESSES_MAX);
        assert!(!names.0.contains_key("1"));
    }

    #[test]
    fn the_systems_text_for_no_such_name_is_known() {
        // The C library rejects an empty name without a query.
        let (_, error) = ask_system("").unwrap_err();
        assert!(is_no_such_name(&error), "{error}");
    }
}
