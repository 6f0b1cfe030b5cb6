//! How large the log may grow before a snapshot replaces it. Knows no file.

/// A segment is closed at this size.
pub(super) const SEGMENT_BYTES: u64 = 64 * 1024 * 1024;
/// Bounds the disk that the log takes, and the files that starts leave.
pub(super) const SEGMENTS_MAX: u64 = 8;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sizes {
    /// About what a snapshot would take: the last one, and the first record of each key that is new since.
    pub(super) state_bytes: u64,
    /// Bytes and count of the segments that no snapshot covers.
    pub(super) log_bytes: u64,
    pub(super) segments: u64,
}

impl Sizes {
    /// The log may grow to one segment, or to four times the state; beyond [`SEGMENTS_MAX`] only to about the size of the state. So a storm of
    /// new alerts needs no snapshot, and a larger state gets them less often.
    pub(super) fn need_snapshot(&self) -> bool {
        // Segments are not quite full, and the last one has only begun.
        let segments_of_state = self.state_bytes / SEGMENT_BYTES + 2;
        SEGMENT_BYTES.max(4 * self.state_bytes) < self.log_bytes
            || SEGMENTS_MAX.max(segments_of_state) < self.segments
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_needed_when_the_log_has_outgrown_the_state() {
        for (state_mib, log_mib, segments, expected) in [
            (1, 64, 1, false),
            (1, 65, 2, true),
            (100, 400, 7, false),
            (100, 401, 7, true),
            (200, 513, 9, true),
            (1000, 1000, 16, false),
            (1000, 1100, 18, true),
            (1, 1, 8, false),
            (1, 1, 9, true),
        ] {
            let sizes = Sizes { state_bytes: state_mib << 20, log_bytes: log_mib << 20, segments };
            assert_eq!(sizes.need_snapshot(), expected, "{sizes:?}");
        }
    }
}
