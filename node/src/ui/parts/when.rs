//! Times and durations as people read them. The printed HTML needs no escaping.

use std::fmt;
use std::time::Duration;

use askama::filters::HtmlSafe;
use jiff::Timestamp;
use tocsin_core::time::{distance, rfc3339_seconds};
pub(crate) use tocsin_core::time::{exact, span};

/// A time, relative to now with the exact time as title, or the reverse.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct When {
    at: Timestamp,
    layout: Layout,
}

/// The variants that depend on the present time hold it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Layout {
    Exact,
    Distance(Timestamp),
    Recent(Timestamp),
}

impl When {
    /// `3 min ago`, `in 2 h`.
    pub(crate) fn distance(at: Timestamp, now: Timestamp) -> Self {
        Self { at, layout: Layout::Distance(now) }
    }

    /// `2026-11-24 14:05:12 UTC`.
    pub(crate) fn moment(at: Timestamp) -> Self {
        Self { at, layout: Layout::Exact }
    }

    /// `14:05 UTC` or `yesterday 14:05 UTC`; earlier times as [`When::moment`].
    pub(crate) fn recent(at: Timestamp, now: Timestamp) -> Self {
        Self { at, layout: Layout::Recent(now) }
    }
}

impl HtmlSafe for When {}

impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let iso = rfc3339_seconds(self.at);
        let exact = exact(self.at);
        match self.layout {
            Layout::Recent(now) => {
                let text = recent(self.at, now).unwrap_or_else(|| exact.clone());
                write!(
                    f,
                    "<time class=\"recent\" datetime=\"{iso}\" title=\"{exact}\">{text}</time>"
                )
            }
            Layout::Exact => write!(f, "<time datetime=\"{iso}\">{exact}</time>"),
            Layout::Distance(now) => {
                let text = distance(self.at, now);
                write!(f, "<time class=\"ago\" datetime=\"{iso}\" title=\"{exact}\">{text}</time>")
            }
        }
    }
}

fn recent(at: Timestamp, now: Timestamp) -> Option<String> {
    let day = |at: Timestamp| at.as_second().div_euclid(24 * 3600);
    let clock = at.strftime("%H:%M UTC");

    match day(now) - day(at) {
        0 => Some(clock.to_string()),
        1 => Some(format!("yesterday {clock}")),
        _ => None,
    }
}

/// As [`span`], with milliseconds below a second.
pub(crate) fn span_ms(ms: u64) -> String {
    if ms < 1000 { format!("{ms} ms") } else { span(Duration::from_millis(ms)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distance_looks_both_ways() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let text = |from, to| distance(at(from), at(to));
        assert_eq!(text(0, 90), "1 min ago");
        assert_eq!(text(7200, 0), "in 2 h");
        assert_eq!(text(5, 5), "now");
    }
}
