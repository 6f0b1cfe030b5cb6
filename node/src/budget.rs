//! The shares of `--memory.limit`. Each share is a separate cap on an estimate of some memory.
//!
//! The shares add up to about 1.7 times the budget. The estimates assume the worst case, such as
//! that every integration fails, so the real use stays within the budget. `tests/e2e/node/full.rs`
//! checks that for a node whose shares are full.

use std::fmt;
use std::str::FromStr;

use tocsin_service::capacity::{self, MemoryLimit};
use tocsin_service::size::parse_size;

const MIN_BYTES: usize = 64 << 20;
/// What the program itself needs, whatever it stores.
const FIXED_BYTES: usize = 32 << 20;
const SMALL_BELOW_BYTES: usize = 512 << 20;

/// The memory budget of the whole process. Results are bytes unless they say otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    bytes: usize,
    /// What `auto` has found.
    found: Option<MemoryLimit>,
}

impl MemoryBudget {
    pub(crate) fn total(self) -> usize {
        self.bytes
    }

    /// Whether the budget has no room for the free memory that the allocator likes to keep.
    pub(crate) fn is_small(self) -> bool {
        self.bytes < SMALL_BELOW_BYTES
    }

    /// Stored alerts with their groups.
    pub(crate) fn alerts(self) -> usize {
        self.bytes / 2
    }

    /// What stored alerts may be charged under a start's routes before their groups wait. A charge
    /// assumes that every integration fails, so a node survives more than [`Self::alerts`].
    pub(crate) fn alerts_at_most(self) -> usize {
        self.bytes / 8 * 5
    }

    /// The delivery records of past groups. Those that cannot yield yet also use the alerts' share.
    pub(crate) fn past_groups(self) -> usize {
        self.beyond_fixed() / 16
    }

    /// The timelines of alerts.
    pub(crate) fn history(self) -> usize {
        self.beyond_fixed() / 8
    }

    /// Silences and acknowledgements, without their compiled regular expressions.
    pub(crate) fn silences(self) -> usize {
        self.beyond_fixed() / 8
    }

    /// Compiled regular expressions of silences.
    pub(crate) fn regexes(self) -> usize {
        self.bytes / 6
    }

    /// Large messages that are being rendered or sent.
    pub(crate) fn messages(self) -> usize {
        self.bytes / 8
    }

    /// Attempts to notify that are under way, with their small messages.
    pub(crate) fn attempts(self) -> usize {
        self.bytes / 6
    }

    /// The same, for the routes that find no room in [`Self::attempts`].
    pub(crate) fn attempts_reserve(self) -> usize {
        self.bytes / 6
    }

    /// The number of outgoing connections that may stay open for later requests.
    pub(crate) fn pooled_connections(self) -> usize {
        self.bytes / (256 << 10)
    }

    /// The most that one message takes of [`Self::messages`], so that any two fit: a hanging
    /// request and its fallback.
    pub(crate) fn one_message(self) -> usize {
        self.messages() / 5 * 2
    }

    /// The output of one template. Encoding copies the output several times.
    pub(crate) fn rendered_text(self) -> usize {
        self.messages() / 4
    }

    /// Request bodies in flight.
    pub(crate) fn bodies(self) -> usize {
        self.bytes / 16
    }

    /// Records that wait for a slow disk or peer.
    pub(crate) fn queues(self) -> usize {
        self.bytes / 8
    }

    /// The number of open connections.
    pub(crate) fn connections(self) -> usize {
        self.bytes / (64 << 10)
    }

    /// The number of pages and lists that are made at a time. Each may count all alerts.
    pub(crate) fn pages(self) -> usize {
        self.bytes / (128 << 20)
    }

    /// The number of alerts whose deliveries a page or a response holds at a time.
    pub(crate) fn deliveries_together(self) -> usize {
        self.bytes / (64 << 10)
    }

    fn beyond_fixed(self) -> usize {
        self.bytes - FIXED_BYTES
    }

    /// Leaves a fifth to the kernel and to other processes.
    fn of_host(limit: MemoryLimit) -> Self {
        Self { bytes: (limit.bytes / 5 * 4).max(MIN_BYTES), found: Some(limit) }
    }
}

impl fmt::Display for MemoryBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let own = self.bytes >> 20;
        match self.found {
            Some(limit) => {
                write!(f, "{own} MiB, from {} of {} MiB", limit.source, limit.bytes >> 20)
            }
            None => write!(f, "{own} MiB"),
        }
    }
}

impl FromStr for MemoryBudget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "auto" {
            return Ok(Self::of_host(capacity::memory_limit()));
        }

        match parse_size(text)? {
            ..MIN_BYTES => Err(format!(
                "the minimum is {}MiB; write a size such as 1GiB, or auto",
                MIN_BYTES >> 20
            )),
            bytes => Ok(Self { bytes, found: None }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_a_size_or_derived_from_the_host() {
        let given: MemoryBudget = "1GiB".parse().unwrap();
        assert_eq!(given.to_string(), "1024 MiB");

        let found = MemoryBudget::of_host(MemoryLimit { bytes: 1000 << 20, source: "a limit" });
        assert_eq!(found.to_string(), "800 MiB, from a limit of 1000 MiB");
        assert!("auto".parse::<MemoryBudget>().unwrap().total() < capacity::memory_limit().bytes);

        for wrong in ["", "0", "1024", "1G", "-1GiB", "99999999999999GiB"] {
            assert!(wrong.parse::<MemoryBudget>().is_err(), "{wrong}");
        }
    }
}
