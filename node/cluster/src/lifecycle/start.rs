//! Start of a node: identity, stored records, shared state, the cluster's thread.

use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tocsin_service::clock::Clock;
use tocsin_service::host::cadence::Cadence;
use tocsin_service::memory;
use tocsin_service::metrics::Registry;
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::cluster::Cluster;
use super::stored_peers;
use crate::base::clocks::Clocks;
use crate::base::error::{ClusterError, StoreError};
use crate::base::hlc::hlc_ms;
use crate::base::mono;
use crate::base::options::{Logins, Options};
use crate::base::record::{Kind, Record, kind};
use crate::core::Core;
use crate::core::net::Net;
use crate::members::ingest_gap::IngestGap;
use crate::members::member::Members;
use crate::members::metrics::Counts;
use crate::members::view::{Member, Ready};
use crate::state::{Merged, State, Table};
use crate::store::{Identity, Lock, NoStore, Source, Store, StoreCounts, Wal};
use crate::wire::network::Network;
use crate::writes::claim::Claims;
use crate::writes::wait::Deadlines;

fn identify(
    dir: Option<&Path>,
    options: &Options,
    now_ms: i64,
) -> Result<(Option<Lock>, Identity), StoreError> {
    let name = Some(options.name.as_str()).filter(|name| !name.is_empty());
    let now_ms = u64::try_from(now_ms).unwrap_or(0);
    let Some(dir) = dir else { return Ok((None, Identity::unstored(name, now_ms))) };
    let lock = Lock::take(dir)?;
    Ok((Some(lock), Identity::next(dir, name, now_ms, &options.unreadable)?))
}

fn open_store(
    dir: Option<&Path>,
    options: &Options,
    state: &Arc<State>,
    clock: &Arc<dyn Clock>,
    counts: StoreCounts,
) -> Result<Arc<dyn Store>, StoreError> {
    let Some(dir) = dir else { return Ok(Arc::new(NoStore)) };
    let now_ms = clock.now().as_millisecond();
    let (live, wall) = (Arc::clone(state), Arc::clone(clock));
    let source: Source = Arc::new(move |visit| live.each(wall.now().as_millisecond(), visit));
    let log = load(state, now_ms, |load| Wal::open(dir, options, load, source, counts))?;
    let files = log.corrupt_files();
    if files > 0 {
        warn!(
            files,
            "some storage files are damaged; lost data will be restored from peers that have a copy"
        );
    }
    Ok(Arc::new(log))
}

/// Merges the records that `read` supplies. Its callback returns whether a record has a new key.
fn load<T>(
    state: &State,
    now_ms: i64,
    read: impl FnOnce(&mut dyn FnMut(Record) -> bool) -> T,
) -> T {
    let mut load = |record: Record| {
        let written_ms = hlc_ms(record.stamp.hlc);

        // Whether an expired alert is needed depends on records that come later. Until then, the
        // table holds the alert in less memory than its record takes.
        if record.kind == kind::ALERT && record.is_expired(now_ms) {
            state.merge(&record, written_ms.min(record.expires_at_ms.saturating_sub(1)));
            return false;
        }

        // Stored records were written before now, also if the clock has been reset.
        state.merge(&record, now_ms.max(written_ms)) == Merged::Won { is_new: true }
    };
    let result = read(&mut load);

    state.expire_loaded_alerts(now_ms);
    result
}

impl Cluster {
    /// Puts the parts together; nothing runs yet. `disk` takes the place of the log: its records, and where more are stored.
    pub(crate) fn build(
        options: Options,
        tables: Vec<(Kind, Arc<dyn Table>)>,
        clocks: Clocks,
        stop: &CancellationToken,
        network: Arc<dyn Network>,
        disk: Option<(Vec<Record>, Arc<dyn Store>)>,
    ) -> Result<Arc<Self>, ClusterError> {
        let has_network = !options.listen.is_empty();
        let now_ms = clocks.agreed.now().as_millisecond();
        let dir = options.storage.as_deref().map(|path| path.join("tocsin"));
        let (lock, identity) = identify(dir.as_deref(), &options, now_ms)?;
        // The last tasks of a simulated process outlive its kill, and must not keep the lock.
        let lock = lock.filter(|_| disk.is_none());
        let me = Member { me: true, version: options.version.clone(), ..Member::new(&identity.id) };
        let node = me.node;
        let registry = Arc::new(Registry::new());
        let state = Arc::new(State::new(node, tables, &registry));
        let store_counts = StoreCounts::new(&registry);
        let store = match disk {
            Some((records, store)) => {
                load(&state, now_ms, |load| {
                    for record in records {
                        load(record);
                    }
                });
                store
            }
            None => open_store(dir.as_deref(), &options, &state, &clocks.agreed, store_counts)?,
        };
        let (unreachable, forget) = (options.unreachable_after(), options.reconnect_timeout);
        let mut members = Members::new(me, has_network, unreachable, forget);
        stored_peers::load(&options, &identity, &mut members);
        members.my_status.requires_logins = options.logins == Logins::Required;
        members.my_status.is_closed = members.my_status.requires_logins;
        let addresses = Arc::clone(&members.addresses);
        let stored_ingest_gap =
            options.storage.as_deref().and_then(|path| IngestGap::read(path, &options.unreadable));
        let net = Net::new(network, addresses, options.logins);
        let stop = stop.child_token();
        let core = Arc::new_cyclic(|core: &Weak<Core>| {
            let core = core.clone();
            let on_release = move |claim| {
                if let Some(core) = core.upgrade() {
                    core.send_release(claim);
                }
            };
            Core {
                counts: Counts::new(&registry, &options),
                registry,
                options,
                identity,
                node,
                state,
                store,
                clocks,
                deadlines: Deadlines::default(),
                view: watch::Sender::new(Arc::new(members.view(mono::now()))),
                members: Mutex::new(members),
                links: Mutex::default(),
                ready: watch::Sender::new(Ready::No("starting".into())),
                caught_up: watch::Sender::new(true),
                clock_checked: watch::Sender::new(false),
                ticks: watch::Sender::new(0),
                stored_ingest_gap: stored_ingest_gap.unwrap_or_default(),
                started_at: mono::now(),
                status_changed: watch::Sender::new(0),
                claims: Arc::new(Claims::new(node, Box::new(on_release))),
                cadence: Cadence::of_process(),
                net,
                stop: stop.clone(),
            }
        });
        Ok(Arc::new(Self { core, _stop: stop.drop_guard(), _lock: lock }))
    }
}

impl Core {
    /// Starts the thread that runs the cluster.
    pub(crate) async fn start_thread(self: &Arc<Self>) -> Result<(), ClusterError> {
        let (started, start) = oneshot::channel();
        let (running, exited) = oneshot::channel::<()>();
        let core = Arc::clone(self);
        std::thread::Builder::new()
            .name("tocsin-mesh".into())
            .spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                match runtime {
                    Ok(runtime) => {
                        runtime.spawn(memory::keep_returning());
                        runtime.block_on(crate::lifecycle::tasks::run(&core, started));
                    }
                    Err(error) => {
                        // Fails only when the caller was dropped.
                        let _ = started.send(Err(ClusterError::Thread(error)));
                    }
                }

                drop(core);
                drop(running);
            })
            .map_err(ClusterError::Thread)?;

        let ended =
            || ClusterError::Thread(std::io::Error::other("the thread exited during startup"));
        let result = start.await.map_err(|_| ended())?;

        // The last owner of the core closes the log, which must happen before the process exits.
        if result.is_err() {
            let _ = exited.await;
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::{Debug, Write};

    use bytes::Bytes;
    use tocsin_service::clock::SystemClock;
    use tracing::{Event, Level, Metadata, Subscriber, field::Field, span};

    use super::*;
    use crate::base::record::Stamp;
    use crate::state::{Malformed, OpaqueTable};

    /// Collects the fields of warnings, a line each.
    #[derive(Default)]
    struct Warnings(Mutex<String>);

    impl Subscriber for Warnings {
        fn enabled(&self, metadata: &Metadata<'_>) -> bool {
            *metadata.level() == Level::WARN
        }
        fn event(&self, event: &Event<'_>) {
            let mut text = self.0.lock();
            event.record(&mut |field: &Field, value: &dyn Debug| {
                writeln!(text, "{field}={value:?}").unwrap();
            });
        }
        fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
            span::Id::from_u64(1)
        }
        fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
        fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
        fn enter(&self, _: &span::Id) {}
        fn exit(&self, _: &span::Id) {}
    }

    fn open(dir: &Path, tables: Vec<(Kind, Arc<dyn Table>)>) -> Arc<dyn Store> {
        let registry = Registry::new();
        let state = Arc::new(State::new(1, tables, &registry));
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let counts = StoreCounts::new(&registry);
        open_store(Some(dir), &Options::default(), &state, &clock, counts).unwrap()
    }

    fn warnings_of_a_start(dir: &Path) -> String {
        let warnings = Arc::new(Warnings::default());
        tracing::subscriber::with_default(Arc::clone(&warnings), || open(dir, Vec::new()));
        warnings.0.lock().clone()
    }

    #[test]
    fn only_damaged_storage_is_warned_of() {
        let (empty, damaged) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        assert_eq!(warnings_of_a_start(empty.path()), "");
        std::fs::write(damaged.path().join("snap-000000000001"), "no snapshot").unwrap();
        let warnings = warnings_of_a_start(damaged.path());
        let expected = "some storage files are damaged; lost data will be restored from peers that \
            have a copy\nfiles=1\n";
        assert!(warnings.contains(expected), "{warnings}");
    }

    /// A table that needs all expired records.
    struct Keeping(OpaqueTable);

    impl Table for Keeping {
        fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
            self.0.stamp(key)
        }
        fn put(&self, record: &Record, local: bool) -> Result<(), Malformed> {
            self.0.put(record, local)
        }
        fn read(&self, key: &[u8]) -> Option<Record> {
            self.0.read(key)
        }
        fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
            self.0.walk(visit);
        }
        fn kept_until(&self, _: &Record, _: i64) -> Option<i64> {
            Some(i64::MAX)
        }
        fn remove(&self, key: &[u8]) {
            self.0.remove(key);
        }
    }

    #[test]
    fn of_records_that_expired_meanwhile_the_newest_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let records = [2, 3, 1].map(|hlc| Record {
            kind: kind::ALERT,
            key: Bytes::from_static(b"key"),
            stamp: Stamp { rank: 0, hlc, node: 1 },
            expires_at_ms: 1,
            body: Bytes::new(),
        });
        let store = open(dir.path(), Vec::new());
        store.append(crate::base::change::tests::changes(&records), None);
        store.close();
        let table = Arc::new(Keeping(OpaqueTable::new(kind::ALERT)));
        open(dir.path(), vec![(kind::ALERT, Arc::clone(&table) as _)]);
        assert_eq!(table.stamp(b"key"), Some((records[1].stamp, i64::MAX)));
    }
}
