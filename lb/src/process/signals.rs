//! Signals that the process heeds. Until one is watched, it ends the process at once.

use std::future::poll_fn;
use std::task::Poll;

use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::error::LbError;

pub(super) const RELOAD: &[SignalKind] = &[SignalKind::hangup()];
pub(super) const HAND_OVER: &[SignalKind] = &[SignalKind::user_defined2()];
/// SIGUSR1 is HAProxy's soft stop; SIGQUIT does not wait for anybody.
pub(super) const STOP: &[SignalKind] = &[
    SignalKind::terminate(),
    SignalKind::interrupt(),
    SignalKind::quit(),
    SignalKind::user_defined1(),
];
/// Those of [`STOP`] that end a drain.
pub(super) const HURRY: &[SignalKind] = &[SignalKind::interrupt(), SignalKind::quit()];

/// All signals, by what they ask for.
pub(super) struct Signals {
    pub reload: Watched,
    pub hand_over: Watched,
    pub stop: Watched,
}

/// Some signals, or none.
pub(super) struct Watched(Vec<(SignalKind, Signal)>);

impl Watched {
    pub(super) fn new(kinds: &[SignalKind], runtime: &Runtime) -> Result<Self, LbError> {
        let _entered = runtime.enter();
        let signals = kinds.iter().map(|kind| Ok((*kind, signal(*kind)?)));
        signals.collect::<Result<_, _>>().map(Self).map_err(LbError::Start)
    }

    /// Waits for one of them, which may have come before.
    pub(super) async fn next(&mut self) -> SignalKind {
        poll_fn(|cx| {
            let came = self.0.iter_mut().find_map(|(kind, signal)| {
                matches!(signal.poll_recv(cx), Poll::Ready(Some(()))).then_some(*kind)
            });
            came.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}
