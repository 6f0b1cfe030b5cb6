//! The event streams by which open pages learn of changes, and the pace of their refreshes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// Event streams at one time; further pages poll.
const STREAMS_MAX: usize = 256;
/// The refreshes of all open pages get one part in this many of a core.
const CORE_PARTS: u32 = 14;
/// No page is older than this, however many pages are open.
const PAUSE_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Streams {
    pub(crate) room: Arc<Semaphore>,
    pub(crate) stop: CancellationToken,
    /// The moving average of the time that rendering a page takes.
    page_time: Mutex<Duration>,
}

impl Streams {
    pub(super) fn new(stop: CancellationToken) -> Self {
        Self { room: Arc::new(Semaphore::new(STREAMS_MAX)), stop, page_time: Mutex::default() }
    }

    pub(crate) fn note_page_time(&self, time: Duration) {
        let mut average = self.page_time.lock();

        *average = (*average * 3 + time) / 4;
    }

    /// The least time between two refreshes of one page.
    pub(crate) fn refresh_pause(&self) -> Duration {
        let open = u32::try_from(STREAMS_MAX - self.room.available_permits()).unwrap_or(u32::MAX);

        (*self.page_time.lock() * open * CORE_PARTS).min(PAUSE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_costly_pages_refresh_less_often() {
        let pause = |pages, page_ms| {
            let streams = Streams::new(CancellationToken::new());
            let _open = streams.room.try_acquire_many(pages).unwrap();
            (0..100).for_each(|_| streams.note_page_time(Duration::from_millis(page_ms)));

            streams.refresh_pause().as_secs_f64()
        };

        assert!(pause(1, 5) < 0.1);
        assert!((4.0..5.0).contains(&pause(10, 30)));
        assert_eq!(pause(200, 30).total_cmp(&10.0), std::cmp::Ordering::Equal);
    }
}
