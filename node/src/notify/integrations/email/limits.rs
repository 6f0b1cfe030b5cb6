//! Learns how many connections a mail server takes at once, and queues the other mails.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::notify::{Context, SendError};

/// The limit until a server refuses a connection.
const CONNECTIONS_MAX: usize = 1024;
/// A lowered limit grows by one after this many mails without a refusal.
const GROW_AFTER_MAILS: u64 = 20;
/// Well below the timeout of an attempt, which must not end in the middle of a mail.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(20);

/// Connection limits by server and user, shared by all receivers of a node. A limit is forgotten
/// when no mail uses it.
#[derive(Debug, Default)]
pub struct SmtpLimits(Mutex<HashMap<String, Weak<ConnectionLimit>>>);

impl SmtpLimits {
    pub(super) fn of(&self, account: String) -> Arc<ConnectionLimit> {
        let mut limits = self.0.lock();
        if let Some(limit) = limits.get(&account).and_then(Weak::upgrade) {
            return limit;
        }

        let limit = Arc::new(ConnectionLimit {
            free: Semaphore::new(CONNECTIONS_MAX),
            state: Mutex::new(LimitState {
                permits: CONNECTIONS_MAX,
                mails: 0,
                mails_at_change: 0,
            }),
        });
        limits.retain(|_, limit| limit.strong_count() > 0);
        limits.insert(account, Arc::downgrade(&limit));
        limit
    }
}

/// The connections to one server as one user.
#[derive(Debug)]
pub(super) struct ConnectionLimit {
    free: Semaphore,
    state: Mutex<LimitState>,
}

#[derive(Debug)]
struct LimitState {
    /// Free or in use; at least one.
    permits: usize,
    /// All mails that the server has accepted.
    mails: u64,
    /// The value of `mails` when the limit last changed.
    mails_at_change: u64,
}

/// Allows one connection until the permit is dropped.
#[derive(Debug)]
pub(super) struct ConnectionPermit<'a> {
    permit: SemaphorePermit<'a>,
    /// The mails that the server had accepted when the permit was granted.
    mails_before: u64,
}

impl ConnectionLimit {
    /// Waits for the permit to open a connection.
    /// # Errors
    /// [`SendError::Waiting`] if the mail, which was queued at `queued_at`, has waited too long.
    pub(super) async fn acquire(
        &self,
        queued_at: Instant,
        context: &Context,
    ) -> Result<ConnectionPermit<'_>, SendError> {
        let deadline = queued_at + QUEUE_TIMEOUT;
        context.set_queued_until(deadline);
        let permit = tokio::time::timeout_at(deadline, self.free.acquire()).await;
        context.set_queued_until(Instant::now());

        match permit {
            Ok(Ok(permit)) => {
                Ok(ConnectionPermit { permit, mails_before: self.state.lock().mails })
            }
            _ => Err(SendError::Waiting(Duration::from_secs(1))),
        }
    }

    /// Lowers the limit to the connections that are open besides the refused one, but not below
    /// one. Returns whether another connection can explain the refusal, so that queueing helps.
    pub(super) fn lower(&self, refused: ConnectionPermit<'_>) -> bool {
        let mut state = self.state.lock();
        state.mails_at_change = state.mails;
        state.permits -= self.free.forget_permits(CONNECTIONS_MAX);

        // The other connections may have delivered their mails and closed since the refusal.
        if state.permits == 1 {
            return state.mails > refused.mails_before;
        }

        state.permits -= 1;
        refused.permit.forget();
        true
    }

    pub(super) fn note_accepted(&self) {
        let mut state = self.state.lock();
        state.mails += 1;

        let may_grow = state.mails - state.mails_at_change >= GROW_AFTER_MAILS;
        if may_grow && state.permits < CONNECTIONS_MAX {
            state.permits += 1;
            state.mails_at_change = state.mails;
            self.free.add_permits(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_limit_falls_to_the_open_connections_grows_and_is_forgotten() {
        let limits = SmtpLimits::default();
        let free = |account: &str| limits.of(account.to_owned()).free.available_permits();
        let limit = limits.of("a".to_owned());

        let open = limit.acquire(Instant::now(), &Context::default()).await.unwrap();
        assert!(limit.lower(limit.acquire(Instant::now(), &Context::default()).await.unwrap()));
        assert_eq!([free("a"), free("b")], [0, CONNECTIONS_MAX]);
        std::assert_matches!(
            limit.acquire(Instant::now(), &Context::default()).await,
            Err(SendError::Waiting(_))
        );

        assert!(!limit.lower(open));
        assert_eq!(free("a"), 1);

        (0..GROW_AFTER_MAILS).for_each(|_| limit.note_accepted());
        assert_eq!(free("a"), 2);

        drop(limit);
        assert_eq!(free("a"), CONNECTIONS_MAX);
    }

    #[tokio::test]
    async fn a_refused_mail_is_queued_although_the_other_connection_has_just_closed() {
        let limit = SmtpLimits::default().of("account".into());
        let context = Context::default();
        let connect = async || limit.acquire(Instant::now(), &context).await.unwrap();

        let other = connect().await;
        let refused = connect().await;
        limit.note_accepted();
        drop(other);

        assert!(limit.lower(refused));
        assert!(!limit.lower(connect().await), "no other connection explains the second refusal");
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_in_the_queue_does_not_make_a_mail_overdue() {
        let limit = SmtpLimits::default().of("account".into());
        limit.free.forget_permits(CONNECTIONS_MAX);
        let context = Context::default();
        let began = Instant::now();

        let age_after = async |seconds| {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            context.request_age(began).as_secs()
        };
        let (permit, ()) = tokio::join!(limit.acquire(began, &context), async {
            assert_eq!(age_after(18).await, 0);
            limit.free.add_permits(1);
        });

        assert!(permit.is_ok());
        assert_eq!(age_after(3).await, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_in_the_queue_does_not_make_a_mail_slow() {
        let limit = SmtpLimits::default().of("account".into());
        limit.free.forget_permits(CONNECTIONS_MAX);
        let context = Context::default();
        let began = Instant::now();

        let free_a_connection = async {
            tokio::time::sleep(Duration::from_secs(18)).await;
            limit.free.add_permits(1);
        };
        let slow = context.wait_for_age(began, Duration::from_secs(10));
        let (permit, (), ()) =
            tokio::join!(limit.acquire(began, &context), free_a_connection, slow);

        assert!(permit.is_ok());
        assert_eq!(began.elapsed().as_secs(), 28);
    }
}
