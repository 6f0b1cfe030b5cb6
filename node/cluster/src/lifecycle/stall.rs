//! The tick that detects silent members and stalls of this process.

use std::time::Duration;

use tracing::warn;

use crate::base::mono;
use crate::core::{Core, TICK};
use crate::members::view::MemberState;

/// Stalls from this length on are ingest gaps: reports of alerts may have been missed.
const LONG_STALL: Duration = Duration::from_secs(60);

pub(super) async fn watch(core: &Core) {
    loop {
        let now = mono::now();
        let stalled = core.counts.stall(now);
        let live: Vec<String> = core.with_members(|members, now| {
            if stalled.is_none() {
                return Vec::new();
            }
            members.restart_timers(now);
            let live = members.peers.iter().filter(|(_, peer)| peer.state == MemberState::Live);
            live.map(|(id, _)| id.clone()).collect()
        });
        if let Some(length) = stalled {
            warn!(
                ?length,
                "this process was stalled (suspended or starved of CPU) and is catching up; check \
                 the host's load if this repeats"
            );
            if LONG_STALL <= length {
                // Before others see that the stall is over.
                core.note_ingest_gap(Duration::ZERO);
            }
        }
        if core.status().ready && !live.is_empty() {
            core.caught_up.send_replace(false);
        }
        live.iter().for_each(|id| core.net.rounds.set_due(id));
        core.counts.ticked(now);
        core.ticks.send_modify(|ticks| *ticks += 1);

        let timeout = core.members.lock().next_timeout();
        let until_timeout = timeout.map_or(TICK, |at| at.saturating_sub(mono::now()));
        core.cadence.next_within(until_timeout, TICK).await;
    }
}
