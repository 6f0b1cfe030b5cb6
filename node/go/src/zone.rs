//! Go's `time.Local`.

use std::sync::LazyLock;

use jiff::tz::TimeZone;

/// The machine's time zone. As in Go, only the first call reads files; a process makes that call
/// before its event loops start.
#[must_use]
pub fn local() -> TimeZone {
    static LOCAL: LazyLock<TimeZone> = LazyLock::new(TimeZone::system);

    LOCAL.clone()
}
