//! A new configuration under running traffic: everything is checked first, then swapped at once. What stays the same keeps its state.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tocsin_service::host::{Job, Subject};

use crate::backend::identity::{ServerIdentity, predecessors};
use crate::backend::resolve::Resolved;
use crate::backend::{Backend, Server};
use crate::config::{BackendOptions, CheckOptions, Config, Flags, LogTo, ServerOptions};
use crate::error::{LbError, report};
use crate::log::sink::{Sink, Writer};
use crate::operate::{page, socket};
use crate::process::addresses::EarlierServers;
use crate::process::start::{load, raise_descriptors};
use crate::sockets::Owner;
use crate::state::proxies::Topology;
use crate::state::token::Token;
use crate::state::{Balancer, saved};

/// The time that a reload's files and names may take.
const DEADLINE: Duration = Duration::from_secs(20);
/// Short, because both processes accept clients meanwhile.
const FOLLOW_DEADLINE: Duration = Duration::from_secs(2);

/// Everything that a new configuration needs from the host. Nothing of it is in effect.
struct Prepared {
    topology: Topology,
    sink: Option<(Sink, Writer)>,
    admin_socket: Option<socket::BoundSocket>,
    sockets: Vec<(Owner, TcpListener)>,
    token: Option<String>,
}

/// Reads the configuration again and swaps it in. Returns warnings.
/// # Errors
/// Why nothing was changed.
pub(crate) async fn reload(lb: &Arc<Balancer>, who: &str) -> Result<Vec<String>, LbError> {
    let flags = lb.process.flags.clone().ok_or(LbError::NoServers)?;
    let result = load_and_swap(lb, flags, who).await;
    let headline = |error| report(error).lines().next().unwrap_or_default().to_owned();
    lb.process.reload_error.store(result.as_ref().err().map(|error| Arc::new(headline(error))));

    match &result {
        Ok(_) => {
            tracing::info!("configuration loaded");
            lb.remember(who, "configuration loaded".to_owned());
        }
        Err(error) => {
            let error = report(error);
            tracing::error!(
                error = %error,
                "configuration was not loaded, and the previous one stays in use; fix the error \
                 and reload"
            );
            lb.remember(who, format!("configuration was not loaded: {error}"));
        }
    }
    result
}

async fn load_and_swap(
    lb: &Arc<Balancer>,
    flags: Flags,
    who: &str,
) -> Result<Vec<String>, LbError> {
    let subject = Subject::File(flags.config_file.clone().unwrap_or_default());
    let balancer = Arc::clone(lb);
    let mut prepared =
        Job::new(subject, DEADLINE, move || prepare(&balancer, &flags)).run().await??;

    check_client_certificates(&lb.topology.load(), &prepared.topology)?;

    let earlier = EarlierServers::of(&lb.topology.load().backends);
    let resolved = earlier.resolve(&prepared.topology.backends).await?;

    // The last step that can be refused: until now the socket that is there was left alone.
    let placed = match prepared.admin_socket.take() {
        Some(bound) => Some(bound.place_apart().await?),
        None => None,
    };

    let warnings = swap(lb, prepared, &resolved, placed, who)?;
    lb.save_server_state().await;
    Ok(warnings)
}

/// Waits for files and name servers.
fn prepare(lb: &Balancer, flags: &Flags) -> Result<Prepared, LbError> {
    let mut config = load(flags)?;
    if lb.process.is_service {
        raise_descriptors(&mut config);
    }

    let old = lb.topology.load_full();
    if let Some(what) = needs_handover(&old.config, &config) {
        return Err(LbError::NeedsHandover { what });
    }

    let needs_sink = old.config.log != config.log || has_files(&config);
    let sink = needs_sink.then(|| Sink::open(&config.log, lb.log.lost())).transpose()?;
    let moved =
        config.admin_socket.as_ref().filter(|_| config.admin_socket != old.config.admin_socket);

    Ok(Prepared {
        sink,
        admin_socket: moved.map(socket::BoundSocket::new).transpose()?,
        sockets: lb.sockets.bind_new(&config, lb.threads.count)?,
        token: Token::read_again(config.stats.as_ref())?,
        topology: Topology::new(config, lb.threads.count),
    })
}

/// Refuses to replace a usable client certificate with one that servers must refuse, whether the
/// file has new contents or the server has a new file.
fn check_client_certificates(old: &Topology, fresh: &Topology) -> Result<(), LbError> {
    let servers = old.backends.iter().flat_map(|backend| &backend.servers);
    let usable = servers.filter(|server| server.wrong_usage().is_none()).filter_map(|server| {
        Some((&server.options.address, server.options.tls.as_ref()?.certificate.as_ref()?))
    });

    for server in fresh.backends.iter().flat_map(|backend| &backend.servers) {
        let Some(problem) = server.wrong_usage() else { continue };

        let mut usable = usable.clone();
        if usable.any(|(address, file)| *address == server.options.address || *file == problem.0) {
            return Err(LbError::ClientCertificate { server: server.name().to_owned(), problem });
        }
    }
    Ok(())
}

/// Replaces the proxies at once.
fn swap(
    lb: &Arc<Balancer>,
    Prepared { topology: fresh, sink, sockets, token, .. }: Prepared,
    resolved: &Resolved,
    socket: Option<socket::PlacedSocket>,
    who: &str,
) -> Result<Vec<String>, LbError> {
    if let Some(token) = token {
        lb.admin.replace(token);
    }

    let old = swap_topology(lb, fresh, resolved);
    let stats = lb.sockets.open(sockets)?;
    stats.into_iter().for_each(|accepting| drop(tokio::spawn(page::listen(lb.clone(), accepting))));
    let topology = lb.topology.load();
    lb.sockets.close_others(&topology.config);
    if let Some((sink, writer)) = sink {
        lb.log.switch(sink, writer);
    }
    switch_socket(lb, &old.config, &topology.config, socket);
    lb.admission.freed.notify_waiters();
    lb.changed.notify_one();
    Ok(lb.warn_of_dropped(&old.added_servers(), who))
}

/// Returns the previous topology.
fn swap_topology(lb: &Balancer, fresh: Topology, resolved: &Resolved) -> Arc<Topology> {
    let old = lb.topology.load_full();
    let now_ms = lb.clock.now_ms();
    let merged = fresh.backends.iter().map(|b| merge(&old, b, lb.threads.count, now_ms));
    let backends: Vec<_> = merged.collect();
    backends.iter().for_each(|backend| resolved.assign(&backend.servers));

    let frontends = fresh.frontends.iter().map(|front| {
        let before = old.frontends.iter().find(|f| f.options.name == front.options.name);
        let backend = backends.iter().find(|b| b.id == front.backend.id);
        let backend = backend.unwrap_or(&front.backend).clone();
        Arc::new(match before {
            Some(before) => (**front).clone().after(before, backend),
            None => front.over(backend),
        })
    });
    let frontends = frontends.collect();

    let new = Topology { frontends, backends, ..fresh };
    if new.config.global.maxconn != old.config.global.maxconn {
        lb.admission.maxconn.store(new.config.global.maxconn, Relaxed);
    }
    lb.topology.store(Arc::new(new));
    old
}

/// After a handover, the remaining clients get the servers that the new process has read. Sockets,
/// logs and the state file are not touched. Returns whether that has worked for all clients: this
/// release may be unable to read the file, and a frontend may be gone.
pub(crate) async fn follow_successor(lb: &Arc<Balancer>) -> bool {
    let Some(flags) = lb.process.flags.clone() else { return true };
    let subject = Subject::File(flags.config_file.clone().unwrap_or_default());
    let workers = lb.threads.count;
    let read = move || load(&flags).map(|config| Topology::new(config, workers));

    let follow = async {
        let fresh = Job::new(subject, FOLLOW_DEADLINE, read).run().await.ok()?.ok()?;
        let earlier = EarlierServers::of(&lb.topology.load().backends);
        let resolved = earlier.resolve(&fresh.backends).await.ok()?;

        let old = swap_topology(lb, fresh, &resolved);
        lb.changed.notify_one();

        let new = lb.topology.load();
        Some(old.frontends.iter().all(|frontend| new.successor(frontend).is_some()))
    };
    tokio::time::timeout(FOLLOW_DEADLINE, follow).await == Ok(Some(true))
}

/// Files are opened again at each reload, so that they can be moved away before.
fn has_files(config: &Config) -> bool {
    config.log.iter().any(|log| matches!(log.to, LogTo::File(_)))
}

/// The admin socket moves; whoever is connected stays so.
fn switch_socket(
    lb: &Arc<Balancer>,
    old: &Config,
    new: &Config,
    placed: Option<socket::PlacedSocket>,
) {
    if old.admin_socket == new.admin_socket {
        return;
    }
    let path = |config: &Config| config.admin_socket.as_ref().map(|s| s.path.clone());
    match placed {
        Some(placed) => socket::serve_on(lb, placed),
        None => socket::stop(lb),
    }
    if let Some(gone) = path(old).filter(|p| Some(p) != path(new).as_ref()) {
        socket::unlink_apart(gone).detach();
    }
}

/// The first thing that cannot change under running traffic.
fn needs_handover(old: &Config, new: &Config) -> Option<&'static str> {
    let (before, after) = (&old.global, &new.global);
    let changes = [
        ("threads", before.threads != after.threads),
        ("user", before.user != after.user),
        ("group", before.group != after.group),
        ("chroot", before.chroot != after.chroot),
    ];
    changes.into_iter().find(|(_, changed)| *changed).map(|(what, _)| what)
}

/// The checks of a server: its own, else the backend's.
fn checks<'a>(server: &'a ServerOptions, options: &'a BackendOptions) -> &'a CheckOptions {
    server.health.as_ref().unwrap_or(&options.check)
}

/// A backend with the servers of the old one that are still the same. One that was changed keeps what is known of it.
fn merge(old: &Topology, fresh: &Arc<Backend>, workers: usize, now_ms: u64) -> Arc<Backend> {
    let before = old.backends.iter().find(|b| b.options.name == fresh.options.name);
    let Some(before) = before else { return Arc::clone(fresh) };
    let options: &BackendOptions = &fresh.options;
    let indexes = predecessors(&fresh.servers, &ServerIdentity::of_all(&before.servers));
    let known = indexes.iter().map(|index| index.map(|index| &before.servers[index]));

    // A server keeps its number, wherever it stands now.
    let kept: Vec<_> = known.clone().flatten().map(|s| s.id).collect();
    let mut free = (1..).filter(|id| !kept.contains(id));
    let servers = options.servers.iter().zip(known).map(|(wanted, known)| {
        if let Some(same) = known
            && same.options == *wanted
            && same.check == *checks(wanted, options)
        {
            return same.clone();
        }
        let id = known.map(|s| s.id).or_else(|| free.next()).unwrap_or_default();
        let mut server = Server::new(id, wanted.clone(), options.check.clone(), workers);
        if let Some(known) = known {
            server.key = known.key;
            saved::restore_server(&server, &saved::server(known, now_ms), now_ms);
        }
        Arc::new(server)
    });

    let servers: Vec<_> = servers.collect();
    servers.iter().zip(&fresh.servers).for_each(|(server, read)| server.adopt_tls(read));
    Arc::new(before.replaced(fresh.id, options.clone(), servers))
}
