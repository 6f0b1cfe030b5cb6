//! Signals that the process heeds. Until one is watched it ends the process, so all are watched before the first client is served.

use std::future::poll_fn;
use std::task::Poll;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::error::LbError;

/// All signals, by what they ask for.
#[derive(Default)]
pub(super) struct Signals {
    pub reload: Watched,
    pub hand_over: Watched,
    /// SIGUSR1 is HAProxy's soft stop; SIGQUIT does not wait for anybody.
    pub stop: Watched,
}

impl Signals {
    /// Begins to watch them, on the runtime that has been entered.
    pub(super) fn watch() -> Result<Self, LbError> {
        let watch = |kinds: &[SignalKind]| {
            let signals = kinds.iter().map(|kind| Ok((*kind, signal(*kind)?)));
            signals.collect::<Result<_, _>>().map(Watched).map_err(LbError::Start)
        };
        Ok(Signals {
            reload: watch(&[SignalKind::hangup()])?,
            hand_over: watch(&[SignalKind::user_defined2()])?,
            stop: watch(&[
                SignalKind::terminate(),
                SignalKind::interrupt(),
                SignalKind::quit(),
                SignalKind::user_defined1(),
            ])?,
        })
    }
}

/// Some signals; by default none.
#[derive(Default)]
pub(super) struct Watched(Vec<(SignalKind, Signal)>);

impl Watched {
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
