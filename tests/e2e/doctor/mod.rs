//! `tocsin doctor` names faults that are caused on real processes, and nothing else.

mod arrivals;
mod balancer;
mod changes;
mod delivery;
mod event_loops;
mod files;
mod firewall;
mod host;
mod losses;
mod network;
mod nodes;
mod recorder;
mod senders;
mod site;

use tocsin_service::health::Code;

#[test]
fn the_manual_explains_every_code() {
    let manual = include_str!("../../../docs/guides/runbooks.md");

    for code in Code::ALL {
        assert!(manual.contains(&format!("`{}`", code.as_str())), "{code:?}");
    }
}
