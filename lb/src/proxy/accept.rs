//! Worker threads: each accepts on sockets of its own and serves on its own runtime. A client that comes to a busy thread goes to the idlest.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use rustix::io::Errno;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use crate::proxy::{Worker, connection};
use crate::sockets::ListeningSocket;
use crate::state::Balancer;
use crate::state::admit::Place;
use crate::state::proxies::Frontend;

/// Clients that may wait to be taken over by another thread; beyond it the accepting thread keeps them.
pub(crate) const HANDED: usize = 1024;
/// Between two looks whether clients come slowly enough.
const RATE_LOOK: Duration = Duration::from_millis(20);
/// Pause when the process has no descriptors left.
const OUT_OF_DESCRIPTORS: Duration = Duration::from_millis(100);

/// The inboxes of all workers of a process.
pub(crate) type Workers = Arc<Vec<mpsc::Sender<Accepted>>>;

/// A client on its way to a thread.
#[derive(Debug)]
pub(crate) struct Accepted {
    front: Arc<Frontend>,
    place: Place,
    bind: Arc<str>,
    stream: std::net::TcpStream,
    peer: SocketAddr,
}

/// What comes to a worker.
pub(crate) struct Inbox {
    /// Clients that another thread accepted.
    pub handed: mpsc::Receiver<Accepted>,
    /// Sockets to accept on.
    pub sockets: mpsc::Receiver<ListeningSocket>,
}

/// Serves until `ended`: accepts on the sockets that it gets, takes clients from other threads.
pub(crate) async fn work(
    worker: Arc<Worker>,
    mut inbox: Inbox,
    peers: Workers,
    ended: tokio_util::sync::CancellationToken,
) {
    let mut expiry = tokio::time::interval(Duration::from_secs(1));
    loop {
        tokio::select! {
            biased;
            () = ended.cancelled() => return,
            Some(accepting) = inbox.sockets.recv() => {
                worker.lb.process.accepting.spawn(accept(worker.clone(), accepting, peers.clone()));
            }
            Some(accepted) = inbox.handed.recv() => take(&worker, accepted),
            _ = expiry.tick() => expire(&worker),
        }
    }
}

fn expire(worker: &Worker) {
    let topology = worker.lb.topology.load();
    let idle = topology.backends.iter().map(|b| b.options.pool_idle).max().unwrap_or_default();
    let idle_ms = u64::try_from(idle.as_millis()).unwrap_or(u64::MAX);
    worker.pool().expire(worker.lb.clock.about_now_ms(), idle_ms);
}

async fn accept(worker: Arc<Worker>, accepting: ListeningSocket, peers: Workers) {
    let lb = worker.lb.clone();
    // Each socket that it accepts has this from it.
    let _ = socket2::SockRef::from(&accepting.listener).set_tcp_nodelay(true);
    let listener = match TcpListener::from_std(accepting.listener) {
        Ok(listener) => listener,
        Err(error) => {
            tracing::error!(
                error = %error,
                "cannot accept connections on a frontend port; restart the balancer"
            );
            return;
        }
    };
    let frontend = accepting.owner.frontend.unwrap_or_default();
    let bind: Arc<str> = accepting.owner.bind.into();
    let mut waiting = None;
    let accept_all = async {
        loop {
            waiting = Some(next(&lb, &frontend, &listener).await);
            // Another thread or frontend may have taken the last place meanwhile.
            let (front, place) = room(&lb, &frontend, |front| admit(&lb, front?)).await;
            if let Some((stream, peer)) = waiting.take() {
                spread(&worker, &peers, front, place, &bind, stream, peer);
            }
        }
    };
    tokio::select! {
        biased;
        () = lb.process.closed.cancelled() => {}
        () = accepting.closed.cancelled() => {}
        () = accept_all => {}
    }
    drop(listener);
    // No other process can take this client any more. It is served here, unless its frontend takes nobody or is gone.
    let Some((stream, peer)) = waiting else { return };
    let last =
        room(&lb, &frontend, |front| match front.filter(|front| Place::exists(&lb, front)) {
            Some(front) => admit(&lb, front).map(Some),
            None => Some(None),
        });
    if let Some((front, place)) = last.await {
        spread(&worker, &peers, front, place, &bind, stream, peer);
    }
}

/// Accepts the next client. Clients wait in the kernel while there is no place.
async fn next(lb: &Balancer, frontend: &str, listener: &TcpListener) -> (TcpStream, SocketAddr) {
    let mut is_short = false;
    loop {
        room(lb, frontend, |front| Place::is_free(lb, front?).then_some(())).await;
        match listener.accept().await {
            Ok(client) => return client,
            Err(error) if is_shortage(&error) => {
                tocsin_service::host::shortage::DESCRIPTORS.note();

                // Once, until there are some again.
                if !std::mem::replace(&mut is_short, true) {
                    tracing::error!(error = %error, "out of file descriptors, so new clients must \
                                                     wait; raise LimitNOFILE or ulimit -n");
                }
                tokio::time::sleep(OUT_OF_DESCRIPTORS).await;
            }
            // The client went away before it was accepted.
            Err(_) => {}
        }
    }
}

/// Takes a place for a client, and counts it against the rate.
fn admit(lb: &Arc<Balancer>, front: &Arc<Frontend>) -> Option<(Arc<Frontend>, Place)> {
    let place = Place::take(lb, front)?;
    if lb.admission.rate.load(Relaxed) > 0 {
        lb.admission.tenths.fetch_sub(10, Relaxed);
    }
    Some((front.clone(), place))
}

/// Waits until another client may be served, and `look` finds something at the frontend, which a reload may have removed.
async fn room<T>(
    lb: &Balancer,
    frontend: &str,
    look: impl Fn(Option<&Arc<Frontend>>) -> Option<T>,
) -> T {
    loop {
        let freed = lb.admission.freed.notified();
        if is_too_fast(lb) {
            tokio::time::sleep(RATE_LOOK).await;
            continue;
        }
        let topology = lb.topology.load();
        let front = topology.frontends.iter().find(|f| f.options.name == frontend);
        if let Some(found) = look(front) {
            return found;
        }
        // Where it is paused, room for more would not help.
        if let Some(front) = front.filter(|f| !f.is_paused()) {
            front.state.crowded.store(true, Relaxed);
        }
        drop(topology);
        freed.await;
    }
}

/// Whether enough clients came within the last second.
fn is_too_fast(lb: &Balancer) -> bool {
    lb.admission.rate.load(Relaxed) > 0 && lb.admission.tenths.load(Relaxed) < 10
}

fn is_shortage(error: &std::io::Error) -> bool {
    let shortage = [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS];
    Errno::from_io_error(error).is_some_and(|errno| shortage.contains(&errno))
}

/// Gives a client to the thread with the fewest. This one keeps it where it has hardly more: another thread would have to watch the
/// socket anew, which costs more than it gains.
fn spread(
    worker: &Arc<Worker>,
    peers: &[mpsc::Sender<Accepted>],
    front: Arc<Frontend>,
    place: Place,
    bind: &Arc<str>,
    stream: TcpStream,
    peer: SocketAddr,
) {
    let loads = &worker.lb.threads.clients;
    let own = loads[worker.id].load(Relaxed);
    let idlest = loads.iter().enumerate().map(|(id, load)| (load.load(Relaxed), id)).min();
    let other = idlest.filter(|(load, id)| *id != worker.id && load + load / 4 + 1 < own);
    let Some((id, permit)) = other.and_then(|(_, id)| Some((id, peers[id].try_reserve().ok()?)))
    else {
        loads[worker.id].fetch_add(1, Relaxed);
        return begin(worker, front, place, bind, stream, peer);
    };
    if let Ok(stream) = stream.into_std() {
        loads[id].fetch_add(1, Relaxed);
        permit.send(Accepted { front, place, bind: bind.clone(), stream, peer });
    }
}

/// Takes over a client from another thread.
fn take(worker: &Arc<Worker>, accepted: Accepted) {
    let Accepted { front, place, bind, stream, peer } = accepted;
    match TcpStream::from_std(stream) {
        Ok(stream) => begin(worker, front, place, &bind, stream, peer),
        Err(_) => {
            worker.lb.threads.clients[worker.id].fetch_sub(1, Relaxed);
        }
    }
}

/// Begins to serve a client, who is counted already.
fn begin(
    worker: &Arc<Worker>,
    front: Arc<Frontend>,
    place: Place,
    bind: &Arc<str>,
    stream: TcpStream,
    peer: SocketAddr,
) {
    // The future has several kilobytes, which tokio would copy at each step of spawning it.
    let serving = connection::serve(worker.clone(), front, place, bind.clone(), stream, peer);
    tokio::spawn(Box::pin(serving));
}
