//! Mails that some recipients have got while others were refused temporarily, as by greylisting.
//! The notification is logged as sent, so these mails wait outside of any flush, in memory.

use std::fmt;
use std::time::Duration;

use tokio::sync::Semaphore;
use tracing::{error, info, warn};

use super::Sender;
use super::address::Address;
use super::smtp::Letter;
use crate::client::scrub;
use crate::notify::{Context, report};

/// Waits double from the first to the longest.
const WAIT_FIRST: Duration = Duration::from_secs(2);
const WAIT_MAX: Duration = Duration::from_secs(120);
const GIVE_UP_AFTER: Duration = Duration::from_hours(2);
const SLOT_BYTES: usize = 64 << 10;

/// Room for waiting mails, of which each takes at least one slot. One that finds none is given up.
static SLOTS: Semaphore = Semaphore::const_new(1024);

/// A mail with the recipients who still wait for it. Dropping it logs them.
pub struct PostponedMail {
    pub(super) sender: Sender,
    pub(super) letter: Letter,
    /// The addresses that get only a copy.
    pub(super) copies: Vec<Address>,
    pub(super) group_key: String,
}

impl PostponedMail {
    /// Whether a recipient of `to` waits.
    #[must_use]
    pub fn is_more_than_copy(&self) -> bool {
        self.letter.to.iter().any(|address| !self.copies.contains(address))
    }

    /// Tries until each recipient has the mail or is given up. Returns whether all of `to` have it.
    pub async fn deliver(mut self) -> bool {
        let slots = u32::try_from(self.letter.bytes.len().div_ceil(SLOT_BYTES)).unwrap_or(u32::MAX);
        let Ok(_room) = SLOTS.try_acquire_many(slots) else { return !self.is_more_than_copy() };

        let result = tokio::time::timeout(GIVE_UP_AFTER, scrub::scope(self.retry())).await;
        result.unwrap_or_else(|_| !self.is_more_than_copy())
    }

    async fn retry(&mut self) -> bool {
        let Self { sender, letter, copies, group_key } = self;
        let (mut wait, mut has_missed) = (WAIT_FIRST, false);
        while !letter.to.is_empty() {
            tokio::time::sleep(wait).await;
            wait = WAIT_MAX.min(wait * 2);
            match sender.deliver(letter, &Context::default()).await {
                Ok(delivery) => {
                    if delivery.delivered {
                        info!(%group_key, "mail sent to deferred recipients");
                    }
                    has_missed |= delivery.log_refused(group_key, copies);
                    letter.to = delivery.waiting();
                }
                Err(error) => {
                    warn!(
                        %group_key,
                        error = scrub::text(&report(&error)),
                        "cannot send mail to deferred recipients, will retry"
                    );
                }
            }
        }
        !has_missed
    }
}

impl Drop for PostponedMail {
    fn drop(&mut self) {
        for address in &self.letter.to {
            error!(
                group_key = %self.group_key,
                %address,
                "giving up on a recipient that the mail server deferred; the other recipients got \
                 the mail"
            );
        }
    }
}

impl fmt::Debug for PostponedMail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostponedMail").field("to", &self.letter.to).finish_non_exhaustive()
    }
}
