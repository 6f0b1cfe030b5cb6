//! Which alerts a message was about, as a text that is short enough for a link. Every node reads it alike, also after restarts and reloads,
//! and there is no record of it.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::Timestamp;
use xxhash_rust::xxh3::Xxh3;

use crate::time;

/// The sum of a group's key in the notification log and its receiver. Stored in the keys of timelines.
#[must_use]
pub fn group_sum(group_key: &str, receiver: &str) -> u64 {
    let mut hasher = Xxh3::new();
    hasher.update(group_key.as_bytes());
    hasher.update(&[0]);
    hasher.update(receiver.as_bytes());
    hasher.digest()
}

/// Alerts that are notified this much later than the message are another one's: the clocks of two nodes may differ, and a request takes time.
const TOLERANCE: Duration = Duration::from_secs(1);

/// A message to a receiver about a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageId {
    /// See [`group_sum`].
    pub group: u64,
    /// When it was written.
    pub at: Timestamp,
}

impl MessageId {
    /// Whether the message listed a firing alert of its group, given when the alert was received
    /// and notified.
    #[must_use]
    pub fn lists(&self, received_at: Timestamp, notified_at: Option<Timestamp>) -> bool {
        // An alert that flapped between two flushes was received later, unseen by the receiver.
        received_at.as_millisecond() <= self.at.as_millisecond()
            || notified_at.is_some_and(|at| at <= time::add(self.at, TOLERANCE))
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:x}", self.group, self.at.as_millisecond())
    }
}

/// A text that identifies no message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a valid message ID")]
pub struct BadMessageId;

impl FromStr for MessageId {
    type Err = BadMessageId;

    fn from_str(text: &str) -> Result<Self, BadMessageId> {
        let (group, at) = text.split_once('-').ok_or(BadMessageId)?;
        let group = u64::from_str_radix(group, 16).map_err(|_| BadMessageId)?;
        let at_ms = i64::from_str_radix(at, 16).map_err(|_| BadMessageId)?;
        let at = Timestamp::from_millisecond(at_ms).map_err(|_| BadMessageId)?;
        Ok(Self { group, at })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn an_identity_is_short_and_comes_back() {
        let group = group_sum(r#"{}:{alertname="Down"}"#, "ops");
        assert_eq!(
            group, 0x8e2df24549d02a31,
            "lives of older releases have this sum in their keys"
        );
        let id = MessageId { group, at: at(1_766_479_492) };
        assert_eq!(id.to_string(), "8e2df24549d02a31-19b4a61f3a0");
        assert_eq!(id.to_string().parse(), Ok(id));
        for text in
            ["", "-", "1", "1-", "x-1", "1-7fffffffffffffff", "11111111111111111-1", "1-1-1"]
        {
            assert_eq!(text.parse::<MessageId>(), Err(BadMessageId), "{text}");
        }
    }

    #[test]
    fn what_is_received_or_notified_later_is_another_messages() {
        let id = MessageId { group: 1, at: at(100) };

        assert!(id.lists(at(100), None) && !id.lists(at(101), None));
        // It was received anew since the message.
        assert!(id.lists(at(200), Some(at(100))));
        assert!(!id.lists(at(200), Some(at(300))));
    }
}
