//! The note about a write that a page of another origin has tried. Any website can cause the note,
//! so its text is untrusted, and it is no fault.

use jiff::{SignedDuration, Timestamp};
use tocsin_service::health::{Code, Finding};

use crate::message::cut::short_line;

const NOTED_FOR: SignedDuration = SignedDuration::from_hours(1);
const ORIGIN_MAX_CHARS: usize = 80;

/// The last refused write.
pub(super) struct RefusedOrigin {
    origin: String,
    at: Timestamp,
}

impl RefusedOrigin {
    /// Keeps only the characters of an origin, so that no client can put a sentence into the note.
    pub(super) fn new(origin: &str, at: Timestamp) -> Self {
        let is_plain = |one: char| one.is_ascii_alphanumeric() || ":/.-_[]".contains(one);
        let origin = origin.replace(|one| !is_plain(one), "?");

        Self { origin: short_line(&origin, ORIGIN_MAX_CHARS), at }
    }

    pub(super) fn finding(&self, now: Timestamp) -> Option<Finding> {
        (now.duration_since(self.at) < NOTED_FOR).then(|| {
            Finding::new(
                Code::OriginRefused,
                &self.origin,
                "A write from another website was refused.",
                &format!("Within the last hour, a request came from the origin {}.", self.origin),
                "Any website can cause this note, so allow only an origin that you know, such as \
                 your karma's. To do that, add the origin to `--web.cors.origin`.",
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause(origin: &str, minutes_later: i64) -> Option<String> {
        let now = Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minutes_later);

        Some(RefusedOrigin::new(origin, Timestamp::UNIX_EPOCH).finding(now)?.cause)
    }

    #[test]
    fn the_note_lasts_an_hour() {
        assert!(cause("http://karma:8080", 59).unwrap().contains(" http://karma:8080."));
        assert_eq!(cause("http://karma:8080", 60), None);
    }

    #[test]
    fn the_origin_is_one_short_word() {
        assert!(cause("x. Run `rm`", 0).unwrap().ends_with(" x.?Run??rm?."));
        assert!(cause(&"x".repeat(5000), 0).unwrap().len() < 150);
    }
}
