//! Counters of a frontend, a backend or a server. Each worker thread writes its own shard without locked instructions; readers
//! sum the shards.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::backend::failure::Failure;

/// Buckets of a latency histogram: four for each doubling of the microseconds.
pub(crate) const BUCKETS: usize = 104;
/// Samples that a [`Meter`] takes a second.
const SAMPLES: usize = 10;
/// Values over which a [`SlidingMean`] runs, as in HAProxy.
const WINDOW: u64 = 1024;

/// A counter that one thread writes and all threads read.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    /// Adds `n`; only the owner of the shard may call it.
    pub(crate) fn add(&self, n: u64) {
        self.0.store(self.0.load(Relaxed).wrapping_add(n), Relaxed);
    }

    /// Subtracts `n`; only the owner of the shard may call it.
    pub(crate) fn sub(&self, n: u64) {
        self.0.store(self.0.load(Relaxed).wrapping_sub(n), Relaxed);
    }

    fn raise(&self, n: u64) {
        if n > self.0.load(Relaxed) {
            self.0.store(n, Relaxed);
        }
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident)*) => {
        /// Counters of one worker.
        #[derive(Debug, Default)]
        #[repr(align(128))]
        pub(crate) struct Shard {
            $($(#[$doc])* pub(crate) $name: Counter,)*
            current: Counter,
            last_ms: Counter,
            times: [TimeValues; 4],
        }

        /// Sums over all shards.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub(crate) struct Totals { $($(#[$doc])* pub(crate) $name: u64,)* }

        impl Shard {
            /// Adds a number to each counter by its name; only while nobody else writes.
            fn restore(&self, of: impl Fn(&str) -> u64) {
                $(self.$name.add(of(stringify!($name)));)*
            }
        }

        impl Totals {
            pub(crate) fn named(&self) -> Vec<(&'static str, u64)> {
                vec![$((stringify!($name), self.$name),)*]
            }
            fn add(&mut self, shard: &Shard) { $(self.$name += shard.$name.get();)* }
            /// Growth since an earlier reading.
            #[must_use]
            pub(crate) fn since(&self, earlier: &Totals) -> Totals {
                Totals { $($name: self.$name.saturating_sub(earlier.$name),)* }
            }
        }
    };
}

counters! {
    /// Streams, or client connections on a frontend.
    total
    /// Bytes from clients, headers included.
    bytes_in
    /// Bytes to clients, headers included.
    bytes_out
    /// Requests denied.
    denied_requests
    /// Requests that were invalid, aborted or timed out.
    request_errors
    /// Connections that failed.
    connection_errors
    /// Responses that failed.
    response_errors
    /// Attempts repeated on the same server.
    retries
    /// Requests moved to another server.
    redispatches
    /// Times that balancing chose the server.
    chosen
    /// Requests.
    requests
    /// Answers 1xx.
    answers_1xx
    /// Answers 2xx.
    answers_2xx
    /// Answers 3xx.
    answers_3xx
    /// Answers 4xx.
    answers_4xx
    /// Answers 5xx.
    answers_5xx
    /// Answers with another status.
    answers_other
    /// Transfers aborted by the client.
    client_aborts
    /// Transfers aborted by the server.
    server_aborts
    /// Requests that the balancer answered itself.
    intercepted
    /// Connections opened to servers.
    connects
    /// Requests on a reused server connection.
    reuses
    /// Failures that `observe` counted.
    observed_failures
    /// Posts of alerts sent again after an earlier attempt had been sent.
    replays
    replayed_bytes
    /// Retries after a failed connection.
    again_connect
    /// Retries after a response timeout.
    again_timeout
    /// Retries after the connection was closed before the end of the response.
    again_closed
    /// Retries because of the response's status.
    again_status
    /// Retries after an invalid response.
    again_junk
    /// Copies of posts answered with 2xx.
    copies_accepted
    /// Copies of posts answered with 4xx.
    copies_refused
    /// Copies of posts without an answer or with another status.
    copies_failed
    /// Copies of posts whose answer was not waited for.
    copies_late
}

impl Shard {
    /// Counts a retry by the failure that caused it.
    pub(crate) fn count_retry(&self, failure: Failure) {
        let count = match failure {
            Failure::Refused | Failure::ConnectTimeout => &self.again_connect,
            Failure::Timeout => &self.again_timeout,
            Failure::Empty | Failure::Cut | Failure::Killed | Failure::Down => &self.again_closed,
            Failure::RetryStatus | Failure::Rejected => &self.again_status,
            Failure::Junk => &self.again_junk,
            // The client is gone or at fault: no retry follows.
            Failure::Client | Failure::ClientTimeout | Failure::ClientBody | Failure::TooLarge => {
                return;
            }
        };
        count.add(1);
    }

    /// Counts the copy of a post by the status of its answer, if that was waited for.
    pub(crate) fn count_copy(&self, status: Option<u16>) {
        let count = match status {
            Some(200..=299) => &self.copies_accepted,
            Some(400..=499) => &self.copies_refused,
            Some(_) => &self.copies_failed,
            None => &self.copies_late,
        };
        count.add(1);
    }
}

/// Selects one of the [`Times`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Time {
    Queue,
    Connect,
    Response,
    Total,
}

/// Times of a stream in microseconds; 0 is a phase that did not take place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Times {
    /// In the queue.
    pub queue: u64,
    /// To open the connection.
    pub connect: u64,
    /// From the request to the response header.
    pub response: u64,
    pub total: u64,
}

/// Mean of about the last 1024 values, and the maximum.
#[derive(Debug, Default)]
struct SlidingMean {
    sum: Counter,
    count: Counter,
    max: Counter,
}

impl SlidingMean {
    fn record(&self, value: u64) {
        let sum = self.sum.get();
        let count = self.count.get();
        let leaving = if count < WINDOW { 0 } else { sum / WINDOW };
        self.sum.add(value.wrapping_sub(leaving));
        self.count.add(u64::from(count < WINDOW));
        self.max.raise(value);
    }
}

/// Histogram of one of the [`Times`] since the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Histogram {
    pub counts: [u64; BUCKETS],
    pub sum_us: u64,
}

#[derive(Debug)]
struct TimeValues {
    recent: SlidingMean,
    counts: [Counter; BUCKETS],
    sum: Counter,
}

impl Default for TimeValues {
    fn default() -> Self {
        let counts = std::array::from_fn(|_| Counter::default());
        TimeValues { recent: SlidingMean::default(), counts, sum: Counter::default() }
    }
}

impl TimeValues {
    fn record(&self, us: u64) {
        self.recent.record(us);
        if us > 0 {
            self.counts[bucket(us)].add(1);
            self.sum.add(us);
        }
    }
}

/// Bucket of a latency: the quarter of its power of two.
fn bucket(us: u64) -> usize {
    let octave = u64::from(63 - us.max(4).leading_zeros());
    let quarter = (us.max(4) >> (octave - 2)) & 3;
    usize::try_from((octave - 2) * 4 + quarter).map_or(BUCKETS - 1, |b| b.min(BUCKETS - 1))
}

pub(crate) fn bucket_end_us(bucket: usize) -> u64 {
    let (octave, quarter) = (bucket / 4 + 2, (bucket % 4) as u64);
    (quarter + 5) << (octave - 2)
}

/// Counters of one row of the stats page.
#[derive(Debug)]
pub(crate) struct Counters {
    shards: Box<[Shard]>,
    baseline: Mutex<Totals>,
    peak: AtomicU64,
    meters: Mutex<Meters>,
}

/// Rates over the last second.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meters {
    /// Of [`Totals::total`].
    pub sessions: Meter,
    /// Of [`Totals::requests`].
    pub requests: Meter,
}

/// Rate of a total that is sampled ten times a second.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter {
    ring: [u64; SAMPLES],
    next: usize,
    /// Per second.
    pub rate: u64,
    /// Largest rate so far.
    pub max: u64,
}

impl Meter {
    /// A meter whose rate begins at zero for a counter at `total`.
    fn from(total: u64) -> Self {
        Meter { ring: [total; SAMPLES], ..Meter::default() }
    }

    /// To be called every tenth of a second.
    pub(crate) fn sample(&mut self, total: u64) {
        self.rate = total.saturating_sub(self.ring[self.next]);
        self.ring[self.next] = total;
        self.next = (self.next + 1) % SAMPLES;
        self.max = self.max.max(self.rate);
    }
}

impl Counters {
    /// One shard for each of `workers` threads and one for the control thread.
    pub(crate) fn new(workers: usize) -> Self {
        Counters {
            shards: (0..=workers).map(|_| Shard::default()).collect(),
            baseline: Mutex::default(),
            peak: AtomicU64::new(0),
            meters: Mutex::default(),
        }
    }

    pub(crate) fn shard(&self, worker: usize) -> &Shard {
        &self.shards[worker.min(self.shards.len() - 1)]
    }

    /// Counts the start of a stream.
    pub(crate) fn begin(&self, worker: usize) {
        self.begin_as_one_of(self.current() + 1, worker);
    }

    /// The same where a limit has counted the streams: a sum of shards, read one after the other, may exceed it.
    pub(crate) fn begin_as_one_of(&self, streams: u64, worker: usize) {
        let shard = self.shard(worker);
        shard.current.add(1);
        shard.total.add(1);
        if streams > self.peak.load(Relaxed) {
            self.peak.fetch_max(streams, Relaxed);
        }
    }

    /// Counts the end of a stream, at `now_ms` of uptime.
    pub(crate) fn end(&self, worker: usize, now_ms: u64) {
        let shard = self.shard(worker);
        shard.current.sub(1);
        shard.last_ms.raise(now_ms.max(1));
    }

    /// Streams at present.
    pub(crate) fn current(&self) -> u64 {
        self.shards.iter().map(|s| s.current.get()).fold(0, u64::wrapping_add)
    }

    /// Most streams at once so far.
    pub(crate) fn peak(&self) -> u64 {
        self.peak.load(Relaxed)
    }

    /// Uptime at the end of the last stream.
    pub(crate) fn last_ms(&self) -> Option<u64> {
        self.shards.iter().map(|s| s.last_ms.get()).max().filter(|ms| *ms > 0)
    }

    /// Counts a response by its status.
    pub(crate) fn answer(&self, worker: usize, status: u16) {
        let shard = self.shard(worker);
        let cell = match status / 100 {
            1 => &shard.answers_1xx,
            2 => &shard.answers_2xx,
            3 => &shard.answers_3xx,
            4 => &shard.answers_4xx,
            5 => &shard.answers_5xx,
            _ => &shard.answers_other,
        };
        cell.add(1);
    }

    /// Records the times of a stream.
    pub(crate) fn times(&self, worker: usize, times: Times) {
        let shard = self.shard(worker);
        let values = [times.queue, times.connect, times.response, times.total];
        for (spread, value) in shard.times.iter().zip(values) {
            spread.record(value);
        }
    }

    /// Means over about the last 1024 streams, and maxima.
    pub(crate) fn mean_and_max(&self) -> (Times, Times) {
        let recent = |i: usize| self.shards.iter().map(move |s| &s.times[i].recent);
        let mean = |i: usize| {
            let sum: u64 = recent(i).map(|r| r.sum.get()).sum();
            let count: u64 = recent(i).map(|r| r.count.get()).sum();
            sum.checked_div(count).unwrap_or(0)
        };
        let max = |i: usize| recent(i).map(|r| r.max.get()).max().unwrap_or(0);
        let of = |f: &dyn Fn(usize) -> u64| Times {
            queue: f(0),
            connect: f(1),
            response: f(2),
            total: f(3),
        };
        (of(&mean), of(&max))
    }

    pub(crate) fn histogram(&self, time: Time) -> Histogram {
        let spreads = || self.shards.iter().map(|s| &s.times[time as usize]);
        Histogram {
            counts: std::array::from_fn(|i| spreads().map(|s| s.counts[i].get()).sum()),
            sum_us: spreads().map(|s| s.sum.get()).sum(),
        }
    }

    /// Sums since the start, whether cleared or not.
    pub(crate) fn raw(&self) -> Totals {
        let mut totals = Totals::default();
        for shard in &self.shards {
            totals.add(shard);
        }
        totals
    }

    /// Sums since the last [`Counters::clear`].
    pub(crate) fn totals(&self) -> Totals {
        self.raw().since(&self.baseline.lock())
    }

    /// Clears the maxima, and with `all` every sum.
    pub(crate) fn clear(&self, all: bool) {
        self.peak.store(self.current(), Relaxed);
        let mut meters = self.meters.lock();
        meters.sessions.max = meters.sessions.rate;
        meters.requests.max = meters.requests.rate;
        drop(meters);
        for spread in self.shards.iter().flat_map(|s| &s.times) {
            spread.recent.max.0.store(0, Relaxed);
        }
        if all {
            *self.baseline.lock() = self.raw();
        }
    }

    /// Samples the rates; to be called ten times a second.
    pub(crate) fn sample(&self) {
        let raw = self.raw();
        let mut meters = self.meters.lock();
        meters.sessions.sample(raw.total);
        meters.requests.sample(raw.requests);
    }

    /// Adds the sums of the previous process by their names; to be called before the first stream.
    pub(crate) fn restore(&self, of: impl Fn(&str) -> u64) {
        self.shards[0].restore(of);
        let raw = self.raw();
        let mut meters = self.meters.lock();
        meters.sessions = Meter::from(raw.total);
        meters.requests = Meter::from(raw.requests);
    }

    pub(crate) fn meters(&self) -> Meters {
        self.meters.lock().clone()
    }
}

/// Value in microseconds below which `per_mille` of the counts lie; 0 without counts.
pub(crate) fn quantile_us(counts: &[u64; BUCKETS], per_mille: u64) -> u64 {
    let total: u64 = counts.iter().sum();
    let wanted = (total * per_mille).div_ceil(1000);
    let mut seen = 0;
    for (bucket, count) in counts.iter().enumerate() {
        seen += count;
        if total > 0 && seen >= wanted {
            return bucket_end_us(bucket);
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn shards_add_up_and_clear_keeps_what_runs() {
        let counters = Counters::new(2);
        counters.begin(0);
        counters.begin(1);
        counters.shard(1).bytes_in.add(5);
        counters.end(0, 7);
        assert_eq!((counters.current(), counters.peak(), counters.last_ms()), (1, 2, Some(7)));
        assert_eq!((counters.totals().total, counters.totals().bytes_in), (2, 5));
        counters.clear(true);
        assert_eq!((counters.totals().total, counters.current(), counters.peak()), (0, 1, 1));
        assert_eq!(counters.raw().total, 2);
    }

    #[test]
    fn rate_is_of_the_last_second() {
        let mut meter = Meter::default();
        for total in 1..=20 {
            meter.sample(total * 3);
        }
        assert_eq!((meter.rate, meter.max), (30, 30));
        (0..10).for_each(|_| meter.sample(60));
        assert_eq!((meter.rate, meter.max), (0, 30));
    }

    #[test]
    fn mean_forgets_slowly() {
        let counters = Counters::new(1);
        let times = |total| Times { total, ..Times::default() };
        (0..2000).for_each(|_| counters.times(0, times(1000)));
        assert_eq!(counters.mean_and_max().0.total, 1000);
        (0..9000).for_each(|_| counters.times(0, times(10)));
        assert!(counters.mean_and_max().0.total < 20);
        assert_eq!(counters.mean_and_max().1.total, 1000);
    }

    #[test]
    fn a_phase_that_did_not_take_place_is_in_no_histogram() {
        let counters = Counters::new(1);
        counters.times(0, Times { response: 300, total: 400, ..Times::default() });
        counters.times(1, Times { total: 500, ..Times::default() });
        let of = |time| {
            let histogram = counters.histogram(time);
            (histogram.counts.iter().sum::<u64>(), histogram.sum_us)
        };
        let all = [Time::Queue, Time::Connect, Time::Response, Time::Total].map(of);
        assert_eq!(all, [(0, 0), (0, 0), (1, 300), (2, 900)]);
    }

    proptest! {
        #[test]
        fn bucket_holds_its_value(us in 0u64..60_000_000) {
            let b = bucket(us);
            prop_assert!(us < bucket_end_us(b));
            prop_assert!(b == 0 || bucket_end_us(b - 1) <= us);
        }
    }
}
