//! The notification log: what was sent to a receiver, and whether another notification is due. Knows no store.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::label::AlertHash;
use crate::time;

/// The key of an entry, as upstream writes it: `<group key>:<receiver>/<integration>/<index>`. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryKey {
    text: Arc<str>,
    /// Where the group key, the receiver and the integration end.
    ends: [usize; 3],
}

impl EntryKey {
    /// `group_key`: see `Route::group_key`; `integration`: its kind, such as `webhook`; `index`: counted per kind within the receiver, from 0.
    #[must_use]
    pub fn new(group_key: &str, receiver: &str, integration: &str, index: u32) -> Self {
        let text = [group_key, ":", receiver, "/", integration, "/", &index.to_string()].concat();
        let receiver_end = group_key.len() + 1 + receiver.len();
        let ends = [group_key.len(), receiver_end, receiver_end + 1 + integration.len()];
        Self { text: text.into(), ends }
    }

    /// The key with this text, whose group key has that length.
    #[must_use]
    pub fn read(text: &str, group_key_len: usize) -> Option<Self> {
        let (group_key, rest) = text.split_at_checked(group_key_len)?;
        let (receiver, integration, index) = split_integration(rest)?;
        Some(Self::new(group_key, receiver, integration, index))
    }

    /// All of it.
    #[must_use]
    pub fn text(&self) -> &Arc<str> {
        &self.text
    }

    /// The group's key.
    #[must_use]
    pub fn group_key(&self) -> &str {
        &self.text[..self.ends[0]]
    }

    /// The receiver's name.
    #[must_use]
    pub fn receiver(&self) -> &str {
        &self.text[self.ends[0] + 1..self.ends[1]]
    }

    /// The kind of integration.
    #[must_use]
    pub fn integration(&self) -> &str {
        &self.text[self.ends[1] + 1..self.ends[2]]
    }

    /// Which of its kind.
    #[must_use]
    pub fn index(&self) -> u32 {
        // A number was printed there.
        self.text[self.ends[2] + 1..].parse().unwrap_or_default()
    }
}

/// The parts of `:<receiver>/<integration>/<index>`, the end of a key.
pub(crate) fn split_integration(text: &str) -> Option<(&str, &str, u32)> {
    let (rest, index) = text.strip_prefix(':')?.rsplit_once('/')?;
    let (receiver, integration) = rest.rsplit_once('/')?;
    Some((receiver, integration, index.parse().ok()?))
}

/// An integration among those of its receiver, for people: `webhook`, and `webhook 2` for the second of its kind.
#[must_use]
pub fn integration_name(kind: &str, index: u32) -> String {
    match index {
        0 => kind.to_owned(),
        index => format!("{kind} {}", u64::from(index) + 1),
    }
}

/// Begins the stored kind or name of a fallback's integration.
pub const FALLBACK_PREFIX: &str = "fallback ";

/// A value that a receiver keeps from one notification to the next.
#[derive(Debug, Clone, PartialEq)]
pub enum DataValue {
    /// A text.
    Text(String),
    /// A whole number.
    Int(i64),
    /// A number.
    Double(f64),
}

/// The last notification of one group by one integration.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// When the request was written.
    pub timestamp: Timestamp,
    /// The tick that led to it; read as the earlier of this and the local time of the merge.
    pub flush_at: Timestamp,
    /// The alerts notified as firing.
    pub firing: Vec<AlertHash>,
    /// Hashes of the alerts notified as resolved.
    pub resolved: Vec<AlertHash>,
    /// Values that the receiver keeps.
    pub data: BTreeMap<String, DataValue>,
}

/// Why a notification is sent; templates see the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// Nothing was sent before, or all alerts in the last notification were resolved.
    First,
    /// An alert fires that was not in the last notification.
    NewAlerts,
    /// No alert fires any more.
    AllResolved,
    /// An alert is resolved that was not notified as resolved.
    SomeResolved,
    /// Nothing has changed for the repeat interval.
    Repeat,
}

impl Reason {
    /// The reverse of [`Reason::as_str`]. Unknown words, of a newer release, count as `First`.
    #[must_use]
    pub fn parse(words: &str) -> Self {
        let all = [Self::NewAlerts, Self::AllResolved, Self::SomeResolved, Self::Repeat];
        all.into_iter().find(|reason| reason.as_str() == words).unwrap_or(Self::First)
    }

    /// Upstream's words, the template field `notification_reason`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::First => "first notification",
            Self::NewAlerts => "new alerts added",
            Self::AllResolved => "all alerts resolved",
            Self::SomeResolved => "some alerts resolved",
            Self::Repeat => "repeat interval elapsed",
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// When an entry written `now` may be deleted: not before the next flush of its group, which compares itself with it.
#[must_use]
pub fn expires_at(
    now: Timestamp,
    retention: Duration,
    repeat_interval: Duration,
    group_interval: Duration,
) -> Timestamp {
    let intervals = repeat_interval.saturating_add(group_interval);
    time::add(now, retention.min(intervals.saturating_mul(2)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn key_and_expiry_are_those_of_upstream() {
        let key = EntryKey::new(r#"{}:{a="b"}"#, "pager", "webhook", 1);
        assert_eq!(&**key.text(), r#"{}:{a="b"}:pager/webhook/1"#);
        assert_eq!((key.group_key(), key.receiver()), (r#"{}:{a="b"}"#, "pager"));
        assert_eq!((key.integration(), key.index()), ("webhook", 1));
        let hours = |hours: u64| Duration::from_secs(hours * 3600);
        assert_eq!(expires_at(at(0), hours(120), hours(1), hours(1)), at(14_400));
        assert_eq!(expires_at(at(0), hours(1), hours(4), hours(1)), at(3600));
    }
}
