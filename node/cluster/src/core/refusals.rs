//! Hosts with which a handshake has lately failed over a certificate.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

/// Anybody who reaches the cluster port can cause a refusal; the oldest make room.
const HOSTS_MAX: usize = 16;
/// Several times the usual pause between two tries.
const SHOWN_FOR: Duration = Duration::from_secs(60);

/// The last refusal of each host, oldest first.
#[derive(Default)]
pub(crate) struct Refusals(VecDeque<(IpAddr, String, Duration)>);

impl Refusals {
    pub(crate) fn note(&mut self, host: IpAddr, why: &str, now: Duration) {
        self.clear(host);
        if self.0.len() == HOSTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((host, why.to_owned(), now));
    }

    pub(crate) fn clear(&mut self, host: IpAddr) {
        self.0.retain(|(other, ..)| *other != host);
    }

    /// Hosts and reasons, by host.
    pub(crate) fn recent(&self, now: Duration) -> Vec<(IpAddr, String)> {
        let recent = self.0.iter().filter(|(.., at)| now.saturating_sub(*at) < SHOWN_FOR);
        let mut recent: Vec<_> = recent.map(|(host, why, _)| (*host, why.clone())).collect();
        recent.sort();
        recent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_bounded_in_number_and_time() {
        let mut refusals = Refusals::default();
        (0..100).for_each(|host| refusals.note([10, 0, 0, host].into(), "old", Duration::ZERO));
        let host = [10, 0, 0, 99].into();
        refusals.note(host, "new", SHOWN_FOR / 2);
        assert_eq!(refusals.recent(SHOWN_FOR / 2).len(), HOSTS_MAX);
        assert_eq!(refusals.recent(SHOWN_FOR), [(host, "new".to_owned())]);
    }
}
