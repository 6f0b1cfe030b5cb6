//! The limit of concurrent GETs. A GET whose client reads slowly stops to count when another needs its place; as many such GETs
//! again may go on, then the oldest connection is closed.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Duration, Instant};

/// How long a client may read an answer before it counts as slow.
const PATIENCE: Duration = Duration::from_secs(2);

struct Get {
    /// When the answer was ready to be sent; empty before.
    sent: OnceLock<Instant>,
    close: Box<dyn Fn() + Send + Sync>,
}

#[derive(Default)]
struct Running {
    places: Vec<Arc<Get>>,
    /// GETs of slow clients that no longer count, the oldest first.
    slow: VecDeque<Arc<Get>>,
}

/// All GETs that are being answered.
pub(super) struct GetLimit {
    pub(super) max: usize,
    running: Mutex<Running>,
}

/// The permit of one GET; dropping it frees the place.
pub(super) struct GetPermit {
    gets: Arc<GetLimit>,
    get: Arc<Get>,
}

impl GetLimit {
    pub(super) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { max, running: Mutex::default() })
    }

    /// A permit for one more GET, whose connection `close` closes; `None` at the limit, if no client is slow.
    pub(super) fn enter(
        self: &Arc<Self>,
        now: Instant,
        close: impl Fn() + Send + Sync + 'static,
    ) -> Option<GetPermit> {
        let mut running = self.lock();
        if self.max <= running.places.len() {
            let is_slow =
                |get: &Arc<Get>| get.sent.get().is_some_and(|since| PATIENCE <= now - *since);
            let slow = running.places.iter().position(is_slow)?;
            let slow = running.places.remove(slow);
            running.slow.push_back(slow);
            if self.max < running.slow.len()
                && let Some(oldest) = running.slow.pop_front()
            {
                (oldest.close)();
            }
        }
        let get = Arc::new(Get { sent: OnceLock::new(), close: Box::new(close) });
        running.places.push(Arc::clone(&get));
        Some(GetPermit { gets: Arc::clone(self), get })
    }

    fn lock(&self) -> MutexGuard<'_, Running> {
        self.running.lock()
    }
}

impl GetPermit {
    /// Notes that the answer is ready; from now on the client has to read.
    pub(super) fn send(&self, now: Instant) {
        let _is_first = self.get.sent.set(now);
    }
}

impl Drop for GetPermit {
    fn drop(&mut self) {
        let mut running = self.gets.lock();
        running.places.retain(|other| !Arc::ptr_eq(other, &self.get));
        running.slow.retain(|other| !Arc::ptr_eq(other, &self.get));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_too_many_slow_answers_the_oldest_is_broken_off() {
        let (gets, start) = (GetLimit::new(2), Instant::now());
        let closed = Arc::<Mutex<Vec<u64>>>::default();
        let mut places = Vec::new();
        for n in 0..6 {
            let now = start + 2 * PATIENCE * u32::try_from(n).unwrap();
            let list = Arc::clone(&closed);
            let place = gets.enter(now, move || list.lock().push(n)).unwrap();
            place.send(now);
            places.push(place);
        }
        assert_eq!(*closed.lock(), [0, 1]);
        drop(places);
        assert!(gets.lock().places.is_empty() && gets.lock().slow.is_empty());
    }

    #[test]
    fn only_an_answer_that_is_slow_to_leave_gives_way() {
        let (gets, start) = (GetLimit::new(2), Instant::now());
        let after = |seconds: u64| start + Duration::from_secs(seconds);
        let made = gets.enter(after(0), || {}).unwrap();
        let unread = gets.enter(after(0), || {}).unwrap();
        unread.send(after(1));
        assert!(gets.enter(after(2), || {}).is_none());
        let third = gets.enter(after(3), || {}).unwrap();
        assert!(gets.enter(after(100), || {}).is_none(), "what is still made keeps its place");
        drop(unread);
        assert!(gets.enter(after(100), || {}).is_none(), "its place was gone before");
        drop(made);
        assert!(gets.enter(after(100), || {}).is_some());
        drop(third);
    }
}
