//! Counts the cards that a node sends to Teams workflows, which accept more cards than they post.
//!
//! Source: learn.microsoft.com/connectors/teams, "Throttling Limits".

use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use url::Url;
use xxhash_rust::xxh3::xxh3_64;

const CARDS_MAX: usize = 25;
const PERIOD: Duration = Duration::from_secs(300);
const WARN_EVERY: Duration = Duration::from_secs(3600);
/// Further workflows are not counted.
const WORKFLOWS_MAX: usize = 4096;

/// By a hash of the workflow's URL. All receivers of a node share the counts, also over a reload.
#[derive(Debug, Default)]
pub struct CardCounts(Mutex<HashMap<u64, Workflow>>);

#[derive(Debug, Default)]
struct Workflow {
    /// The times of the last cards, the oldest first.
    cards: VecDeque<Instant>,
    warned_at: Option<Instant>,
}

impl CardCounts {
    /// Counts a card, and returns whether a warning is due.
    pub(crate) fn add(&self, url: &Url, now: Instant) -> bool {
        let key = xxh3_64(url.as_str().as_bytes());
        let mut workflows = self.0.lock().unwrap_or_else(PoisonError::into_inner);

        if !workflows.contains_key(&key) {
            workflows.retain(|_, one| one.cards.back().is_some_and(|at| now < *at + WARN_EVERY));
            if workflows.len() >= WORKFLOWS_MAX {
                return false;
            }
        }
        workflows.entry(key).or_default().add(now)
    }
}

impl Workflow {
    fn add(&mut self, now: Instant) -> bool {
        self.cards.push_back(now);
        if self.cards.len() <= CARDS_MAX {
            return false;
        }

        let is_flood = self.cards.pop_front().is_some_and(|oldest| now < oldest + PERIOD);
        let is_due = is_flood && self.warned_at.is_none_or(|at| now >= at + WARN_EVERY);
        if is_due {
            self.warned_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers of the cards that cause a warning, of 800 that go in turn to some workflows.
    fn warned(workflows: u64, gap_seconds: u64) -> Vec<u64> {
        let counts = CardCounts::default();
        let start = Instant::now();

        let warns = |number: &u64| {
            let url = format!("https://flows.example/{}", number % workflows).parse().unwrap();
            counts.add(&url, start + Duration::from_secs(number * gap_seconds))
        };
        (1..=800).filter(warns).collect()
    }

    #[test]
    fn more_than_25_cards_in_five_minutes_to_one_url_warn_hourly() {
        assert_eq!(warned(1, 10), [26, 386, 746]);
        assert_eq!(warned(1, 12), [0; 0]);
        assert_eq!(warned(2, 10), [0; 0]);
    }
}
