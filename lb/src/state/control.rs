//! What an operator may change at run time, whoever asks: the socket, the page or the API. Every change is an event.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tocsin_service::host::{Job, Subject, files};

use crate::backend::resolve::Resolved;
use crate::backend::{AdminState, Backend, Server, ServerTarget};
use crate::config::{ServerOptions, is_host_port, is_name};
use crate::error::report;
use crate::http::watch::Fired;
use crate::log::sink::Severity;
use crate::state::Balancer;
use crate::state::proxies::{Frontend, Topology};

/// Why a change was refused, in HAProxy's words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    /// No backend of that name.
    #[error("No such backend.")]
    NoBackend,
    /// No server of that name.
    #[error("No such server.")]
    NoServer,
    /// No frontend of that name.
    #[error("No such frontend.")]
    NoFrontend,
    /// It would leave nobody.
    #[error("This is the last usable server; to take it out anyway, add \"force\": true.")]
    LastServer,
    /// Anything else.
    #[error("{0}")]
    Bad(String),
}

fn bad(text: &str) -> Refused {
    Refused::Bad(text.to_owned())
}

async fn read_tls(server: &Arc<Server>) -> Result<(), Refused> {
    if server.options.tls.is_none() {
        return Ok(());
    }

    let subject = Subject::Files("the certificates of an added server");
    let server = Arc::clone(server);
    let read = Job::new(subject, files::WRITE_DEADLINE, move || server.try_load_tls()).run().await;

    let read = read.map_err(|error| bad(&format!("The certificates cannot be read: {error}.")))?;
    read.map_err(|error| Refused::Bad(report(&error)))
}

/// A server and its backend.
pub(crate) type BackendServer = (Arc<Backend>, Arc<Server>);

impl Balancer {
    /// The backend called `name`, or numbered `#name`.
    pub(crate) fn backend(&self, name: &str) -> Result<Arc<Backend>, Refused> {
        let topology = self.topology.load();
        let number = name.strip_prefix('#').and_then(|n| n.parse::<u32>().ok());
        let found = topology.backends.iter().find(|b| match number {
            Some(id) => b.id == id,
            None => b.options.name == name,
        });
        found.cloned().ok_or(Refused::NoBackend)
    }

    /// The server at `backend/server`.
    pub(crate) fn server(&self, path: &str) -> Result<BackendServer, Refused> {
        let (backend, server) =
            path.split_once('/').ok_or_else(|| bad("Require 'backend/server'."))?;
        let backend = self.backend(backend)?;
        let found = backend.servers.iter().find(|s| s.name() == server).cloned();
        Ok((backend, found.ok_or(Refused::NoServer)?))
    }

    /// The frontend called `name`.
    pub(crate) fn frontend(&self, name: &str) -> Result<Arc<Frontend>, Refused> {
        let topology = self.topology.load();
        let found = topology.frontends.iter().find(|f| f.options.name == name);
        found.cloned().ok_or(Refused::NoFrontend)
    }

    /// Refuses to take out a server without which its backend would serve nobody.
    pub(crate) fn spare((backend, server): &BackendServer) -> Result<(), Refused> {
        let serves = |s: &Arc<Server>| s.usable() && s.weight() > 0;
        let others = backend.servers.iter().any(|s| serves(s) && !Arc::ptr_eq(s, server));
        if serves(server) && !others { Err(Refused::LastServer) } else { Ok(()) }
    }

    /// Sets what the operator wants of a server. `safe` refuses to take the last usable one out.
    pub(crate) fn set_admin(
        &self,
        place @ (backend, server): &BackendServer,
        admin: AdminState,
        safe: bool,
        who: &str,
    ) -> Result<bool, Refused> {
        if safe && admin != AdminState::Ready {
            Balancer::spare(place)?;
        }
        let old = server.set_admin(admin, self.clock.now_ms());
        if old == admin {
            return Ok(false);
        }
        let path = format!("{}/{}", backend.options.name, server.name());
        let pool_changed = backend.refresh(self.clock.now_ms());
        let pool = backend.snapshot(self.clock.now_ms());
        let left = format!(
            "{} active and {} backup servers left. {} sessions active, 0 requeued, {} remaining in queue.",
            pool.active,
            pool.backup,
            server.active(),
            backend.queue.len()
        );
        let text = match (admin, old) {
            (AdminState::Maint, _) => {
                format!("Server {path} is going DOWN for maintenance. {left}")
            }
            (AdminState::Drain, _) => format!("Server {path} enters drain state. {left}"),
            (AdminState::Ready, AdminState::Maint) => {
                format!("Server {path} is UP/READY (leaving forced maintenance).")
            }
            (AdminState::Ready, _) => format!("Server {path} is UP (leaving forced drain)."),
        };
        let severity = if admin == AdminState::Ready { Severity::Notice } else { Severity::Alert };
        self.event(severity, who, text);
        if admin == AdminState::Maint && backend.options.shut_when_down {
            self.end_streams(server, Fired::ServerDown);
        }
        if pool_changed && !pool.up {
            let text = format!("backend {} has no server available!", backend.options.name);
            self.event(Severity::Emergency, who, text);
        }
        self.mark_unsaved();
        Ok(true)
    }

    /// Sets a weight, `N` or `N%` of the configured one.
    pub(crate) fn set_weight(
        &self,
        (backend, server): &BackendServer,
        text: &str,
        who: &str,
    ) -> Result<(), Refused> {
        let digits = text.strip_suffix('%');
        let number = digits.unwrap_or(text).parse::<u32>();
        let number = number.map_err(|_| bad("Empty weight string empty or preceded by garbage"))?;
        let weight = match digits {
            Some(_) if number > 256 * 100 => return Err(bad("Relative weight too large.")),
            Some(_) => server.options.weight * number / 100,
            None => number,
        };
        if weight > 256 {
            return Err(bad("Absolute weight can only be between 0 and 256 inclusive."));
        }
        let old = server.weight();
        server.set_weight(weight);
        backend.refresh(self.clock.now_ms());
        self.mark_unsaved();
        let path = format!("{}/{}", backend.options.name, server.name());
        self.event(
            Severity::Notice,
            who,
            format!("weight of {path} changed from {old} to {weight}"),
        );
        Ok(())
    }

    /// Forces health until the next check.
    pub(crate) fn force_health(
        &self,
        (backend, server): &BackendServer,
        up: bool,
        stopping: bool,
        who: &str,
    ) {
        let change = server.force_health(up, stopping, self.clock.now_ms());
        match change {
            Some(change) => self.server_changed(backend, server, &change, who),
            None => {
                let word = if stopping {
                    "stopping"
                } else if up {
                    "up"
                } else {
                    "down"
                };
                let path = format!("{}/{}", backend.options.name, server.name());
                self.event(Severity::Notice, who, format!("health of {path} forced {word}"));
            }
        }
    }

    /// Stops or resumes checks.
    pub(crate) fn set_checks(&self, (backend, server): &BackendServer, on: bool, who: &str) {
        server.set_checks(on);
        let word = if on { "resumed" } else { "stopped" };
        self.event(
            Severity::Notice,
            who,
            format!("checks of {}/{} {word}", backend.options.name, server.name()),
        );
    }

    /// Moves a server. Says in HAProxy's words what changed.
    pub(crate) fn set_address(
        &self,
        (backend, server): &BackendServer,
        ip: &str,
        port: Option<&str>,
        who: &str,
    ) -> Result<String, Refused> {
        let target = server.target();
        let (old_host, old_port) = target.text.rsplit_once(':').unwrap_or((&target.text, "0"));
        let old_ip = target.address.map_or(old_host.to_owned(), |a| a.ip().to_string());
        let port = port.unwrap_or(old_port);
        let by = "by 'stats socket command'";
        let wrong = |what: String| Refused::Bad(format!("{what} {by}"));
        let found = ip.parse::<IpAddr>().map_err(|_| wrong(format!("Invalid addr '{ip}'")))?;
        let number = port.parse::<u16>();
        let number = number.map_err(|_| wrong(format!("problem converting port '{port}'")))?;
        let address = SocketAddr::new(found, number);
        let part = |what: &str, old: &str, new: &str| {
            if old == new {
                format!("no need to change the {}", if what == "IP" { "addr" } else { what })
            } else {
                format!("{what} changed from '{old}' to '{new}'")
            }
        };
        let ip_text = part("IP", &old_ip, &address.ip().to_string());
        let port_text = part("port", old_port, port);
        server.set_target(ServerTarget { text: address.to_string(), address: Some(address) });
        server.check_now.notify_one();
        let path = format!("{}/{}", backend.options.name, server.name());
        self.event(Severity::Notice, who, format!("{path}: {ip_text}, {port_text}"));
        Ok(format!("{ip_text}, {port_text} {by}"))
    }

    /// Ends all streams of a server.
    pub(crate) fn shutdown_sessions(&self, (backend, server): &BackendServer, who: &str) {
        self.end_streams(server, Fired::ServerKilled);
        let path = format!("{}/{}", backend.options.name, server.name());
        self.event(Severity::Notice, who, format!("sessions of {path} closed"));
    }

    /// `server BACKEND/SERVER N`, `frontend NAME N` or `global N`.
    pub(crate) fn set_maxconn(&self, words: &[&str], who: &str) -> Result<(), Refused> {
        let number = |text: &str| text.parse().map_err(|_| bad("Integer value expected."));
        let (what, old) = match words {
            ["server", path, n] => {
                let (_, server) = self.server(path)?;
                let old = server.maxconn();
                server.set_maxconn(number(n)?);
                (format!("server {path}"), old)
            }
            ["frontend", name, n] => {
                let frontend = self.frontend(name)?;
                let old = frontend.maxconn();
                frontend.set_maxconn(number(n)?);
                (format!("frontend {name}"), old)
            }
            ["global", n] => {
                let wanted = number(n)?;
                let most = self.topology.load().config.global.maxconn;
                if wanted > most {
                    return Err(Refused::Bad(format!("Value out of range, at most {most}.")));
                }
                ("the process".to_owned(), self.admission.maxconn.swap(wanted, Relaxed))
            }
            _ => {
                return Err(bad("'set maxconn' only supports 'frontend', 'server', and 'global'."));
            }
        };
        self.admission.freed.notify_waiters();
        let n = words.last().copied().unwrap_or_default();
        self.event(Severity::Notice, who, format!("maxconn of {what} changed from {old} to {n}"));
        Ok(())
    }

    /// `connections global N` or `sessions global N`: the same here, since a connection is a session.
    pub(crate) fn set_rate_limit(&self, words: &[&str], who: &str) -> Result<(), Refused> {
        let ["connections" | "sessions", "global", n] = words else {
            return Err(bad(
                "'set rate-limit' only supports 'connections global' and 'sessions global'.",
            ));
        };
        let rate = n.parse().map_err(|_| bad("Integer value expected."))?;
        // The first second begins with all it may take.
        self.admission.tenths.store(i64::from(rate) * 10, Relaxed);
        self.admission.rate.store(rate, Relaxed);
        self.event(Severity::Notice, who, format!("connection rate limited to {n} per second"));
        Ok(())
    }

    /// Gives up the addresses of a frontend until it is configured anew.
    pub(crate) fn stop_frontend(&self, name: &str, who: &str) -> Result<(), Refused> {
        let front = self.frontend(name)?;
        if !front.stop() {
            return Err(bad("Frontend was already shut down."));
        }
        self.sockets.close(|owner| owner.frontend.as_deref() == Some(name));
        let text = format!(
            "Proxy {name} stopped (cumulated conns: FE: {}, BE: 0).",
            front.counters.totals().total
        );
        self.event(Severity::Notice, who, text);
        Ok(())
    }

    /// Adds a server in maintenance.
    pub(crate) async fn add_server(
        &self,
        pool: &str,
        options: ServerOptions,
        who: &str,
    ) -> Result<(), Refused> {
        let path = format!("{pool}/{}", options.name);
        let backend = self.backend_without(pool, &options.name)?;
        if !is_name(&options.name) || !is_host_port(&options.address) || options.weight > 256 {
            return Err(bad("'server' expects <name> and <addr>[:<port>] as arguments."));
        }

        let options = ServerOptions { disabled: true, ..options };
        let check = backend.options.check.clone();
        let draft = Arc::new(Server::new(0, options.clone(), check, self.threads.count));
        read_tls(&draft).await?;
        let resolved = Resolved::of([&draft]).await;

        // The backend may have changed meanwhile.
        let backend = self.backend_without(pool, &options.name)?;
        let id = backend.servers.iter().map(|s| s.id).max().unwrap_or(0) + 1;
        let server = Server::new(id, options, backend.options.check.clone(), self.threads.count);
        server.adopt_tls(&draft);

        let mut servers = backend.servers.clone();
        servers.push(Arc::new(server));
        resolved.assign(&servers);
        self.replace_servers(&backend, servers);
        self.event(Severity::Notice, who, format!("server {path} added"));
        Ok(())
    }

    fn backend_without(&self, pool: &str, server: &str) -> Result<Arc<Backend>, Refused> {
        let backend = self.backend(pool)?;
        if backend.servers.iter().any(|s| s.name() == server) {
            return Err(bad("Already exists a server with the same name in backend."));
        }
        Ok(backend)
    }

    /// Logs and returns a warning for each of the earlier [`Topology::added_servers`] that is gone.
    pub(crate) fn warn_of_dropped(&self, added: &[String], who: &str) -> Vec<String> {
        let warn = |path| {
            let text = format!(
                "server {path} was added at run time and is dropped: add it to the configuration file to keep it"
            );
            tracing::warn!("{text}");
            self.remember(who, text.clone());
            text
        };
        added.iter().filter(|path| self.server(path).is_err()).map(warn).collect()
    }

    /// Removes a server that is in maintenance and idle.
    pub(crate) fn remove_server(&self, path: &str, who: &str) -> Result<(), Refused> {
        let (backend, server) = self.server(path)?;
        if server.snapshot(0).admin != AdminState::Maint {
            return Err(bad("Only servers in maintenance mode can be deleted."));
        }
        if server.active() > 0 {
            return Err(bad("Server still has connections attached to it, cannot remove it."));
        }
        let others = backend.servers.iter().filter(|s| !Arc::ptr_eq(s, &server));
        let servers = others.cloned().collect();
        self.replace_servers(&backend, servers);
        self.event(Severity::Notice, who, format!("server {path} removed"));
        Ok(())
    }

    fn replace_servers(&self, backend: &Arc<Backend>, servers: Vec<Arc<Server>>) {
        let old = self.topology.load_full();
        let pool = Arc::new(backend.replaced(backend.id, backend.options.clone(), servers));
        let swap =
            |b: &Arc<Backend>| if Arc::ptr_eq(b, backend) { pool.clone() } else { b.clone() };
        let frontends = old.frontends.iter().map(|f| Arc::new(f.over(swap(&f.backend))));
        let new = Topology {
            frontends: frontends.collect(),
            backends: old.backends.iter().map(swap).collect(),
            ..Topology::clone(&old)
        };
        self.topology.store(Arc::new(new));
        self.changed.notify_one();
    }

    /// Forgets maxima, and with `all` every count.
    pub(crate) fn clear(&self, all: bool, who: &str) {
        let topology = self.topology.load();
        topology.frontends.iter().for_each(|f| f.counters.clear(all));
        for backend in &topology.backends {
            backend.counters.clear(all);
            backend.servers.iter().for_each(|s| s.counters.clear(all));
        }
        self.stats.counters.clear(all);
        self.event(
            Severity::Notice,
            who,
            if all { "counters cleared" } else { "peak counters cleared" }.to_owned(),
        );
    }
}
