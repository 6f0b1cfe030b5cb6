//! How `--memory.limit` is divided. Each share is compared with estimates that include headroom.

use std::str::FromStr;

use tocsin_service::{capacity, size::parse_size};

const MIN_BYTES: usize = 64 << 20;

/// The memory budget of the whole process. All results are bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget(usize);

impl MemoryBudget {
    pub(crate) fn total(self) -> usize {
        self.0
    }

    /// Stored alerts with their groups.
    pub(crate) fn alerts(self) -> usize {
        self.0 / 2
    }

    /// Records that outlive their alerts. Any excess is taken from [`Self::alerts`].
    pub(crate) fn history(self) -> usize {
        self.0 / 8
    }

    /// Compiled regular expressions of silences.
    pub(crate) fn regexes(self) -> usize {
        self.0 / 6
    }

    /// Large messages that are being rendered or sent.
    pub(crate) fn messages(self) -> usize {
        self.0 / 8
    }

    /// The output of one template. Encoding copies the output several times.
    pub(crate) fn rendered_text(self) -> usize {
        self.messages() / 4
    }

    /// Request bodies in flight.
    pub(crate) fn bodies(self) -> usize {
        self.0 / 16
    }

    /// Leaves a fifth to the kernel and to other processes.
    fn of_host(available_bytes: usize) -> Self {
        Self((available_bytes / 5 * 4).max(MIN_BYTES))
    }
}

impl FromStr for MemoryBudget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "auto" {
            return Ok(Self::of_host(capacity::memory_bytes()));
        }

        match parse_size(text)? {
            ..MIN_BYTES => Err(format!(
                "the minimum is {}MiB; write a size such as 1GiB, or auto",
                MIN_BYTES >> 20
            )),
            bytes => Ok(Self(bytes)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_a_size_or_derived_from_the_host() {
        assert_eq!("1GiB".parse(), Ok(MemoryBudget(1 << 30)));
        assert_eq!(MemoryBudget::of_host(1000 << 20), MemoryBudget(800 << 20));
        assert!("auto".parse::<MemoryBudget>().unwrap().total() < capacity::memory_bytes());

        for wrong in ["", "0", "1024", "1G", "-1GiB", "99999999999999GiB"] {
            assert!(wrong.parse::<MemoryBudget>().is_err(), "{wrong}");
        }
    }
}
