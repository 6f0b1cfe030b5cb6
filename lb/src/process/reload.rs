//! A new configuration under running traffic: everything is checked first, then swapped at once. What stays the same keeps its state.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::backend::{Backend, Server, resolve};
use crate::config::{BackendOptions, CheckOptions, Config, LogTo, ServerOptions};
use crate::error::{LbError, report};
use crate::log::sink::Sink;
use crate::operate::{page, socket};
use crate::process::start::{load, raise_descriptors};
use crate::state::proxies::Topology;
use crate::state::{Balancer, saved};

/// Reads the configuration again and swaps it in. Returns warnings.
/// # Errors
/// Why nothing was changed.
pub(crate) fn reload(lb: &Arc<Balancer>, who: &str) -> Result<Vec<String>, LbError> {
    let flags = lb.process.flags.as_ref().ok_or(LbError::NoServers)?;
    let result = load(flags).and_then(|mut config| {
        if lb.process.is_service {
            raise_descriptors(&mut config);
        }
        swap(lb, config, who)
    });
    lb.process.reloaded.store(result.is_ok(), Relaxed);
    match &result {
        Ok(_) => {
            tracing::info!("configuration loaded");
            lb.remember(who, "configuration loaded".to_owned());
        }
        Err(error) => {
            let error = report(error);
            tracing::error!(error = %error, "configuration was not loaded, the old one stays");
            lb.remember(who, format!("configuration was not loaded: {error}"));
        }
    }
    result
}

/// Replaces the proxies by those of `config`.
fn swap(lb: &Arc<Balancer>, config: Config, who: &str) -> Result<Vec<String>, LbError> {
    let _one_at_a_time = lb.changing();
    let old = lb.topology.load_full();
    if let Some(what) = needs_handover(&old.config, &config) {
        return Err(LbError::NeedsHandover { what });
    }
    let sink = if old.config.log == config.log && !has_files(&config) {
        None
    } else {
        Some(Sink::open(&config.log, lb.log.lost())?)
    };
    let socket = match (&config.admin_socket, &old.config.admin_socket) {
        (Some(wanted), before) if before.as_ref() != Some(wanted) => {
            Some(socket::BoundSocket::new(wanted)?)
        }
        _ => None,
    };
    let sockets = lb.sockets.bind_new(&config, lb.threads.count)?;
    lb.admin.renew(config.stats.as_ref())?;
    // The last that can be refused: until now the socket that is there was left alone.
    let socket = socket.map(socket::BoundSocket::place).transpose()?;
    let fresh = Topology::new(config, lb.threads.count);
    let now_ms = lb.clock.now_ms();
    let merged = fresh.backends.iter().map(|b| merge(&old, b, lb.threads.count, now_ms));
    let backends: Vec<_> = merged.collect();
    let servers = || backends.iter().flat_map(|b| &b.servers);
    resolve::all(backends.iter().map(|b| &*b.servers));
    servers().for_each(|s| s.load_tls());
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
    lb.save_server_state();
    Ok(lb.warn_of_dropped(&old.added_servers(), who))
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
        socket::unlink(&gone);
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
fn merge(old: &Topology, fresh: &Backend, workers: usize, now_ms: u64) -> Arc<Backend> {
    let before = old.backends.iter().find(|b| b.options.name == fresh.options.name);
    let Some(before) = before else {
        return Arc::new(Backend::new(fresh.id, fresh.options.clone(), workers));
    };
    let options: &BackendOptions = &fresh.options;
    let known = |wanted: &ServerOptions| before.servers.iter().find(|s| s.name() == wanted.name);
    // A server keeps its number, wherever it stands now.
    let kept: Vec<_> = options.servers.iter().filter_map(known).map(|s| s.id).collect();
    let mut free = (1..).filter(|id| !kept.contains(id));
    let servers = options.servers.iter().map(|wanted| {
        let known = known(wanted);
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
    let servers = servers.collect();
    Arc::new(before.replaced(fresh.id, options.clone(), servers))
}
