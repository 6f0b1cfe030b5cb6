//! Names the incidents that a reload leaves open at the pagers which it removes.

use tocsin_core::log_key::LogKey;

use crate::engine::active::ActiveConfig;
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::tables::Tables;
use crate::message::cut::listed;

/// Further groups are only counted.
const GROUPS_NAMED_MAX: usize = 10;

/// The integrations that close incidents, and whose destination the new configuration lacks.
pub(super) fn removed_pagers(old: &ActiveConfig, new: &ActiveConfig) -> Vec<ActiveIntegration> {
    let pagers =
        old.all_integrations().filter(|one| one.send_resolved && one.notifier.keeps_incidents());

    pagers.filter(|pager| !new.keeps_destination(pager)).cloned().collect()
}

/// One warning for each of these pagers that has open incidents.
pub(super) fn warnings(tables: &Tables, pagers: &[ActiveIntegration]) -> Vec<String> {
    let mut groups = vec![Vec::new(); pagers.len()];
    for key in tables.ledgers.groups() {
        for stored in tables.ledgers.of_group(&key) {
            let Some(index) = pagers.iter().position(|one| one.addressee == stored.addressee)
            else {
                continue;
            };

            if stored.decode().may_have_incident() {
                let entry = stored.addressee.entry_key(&key);
                groups[index].extend(LogKey::read(entry.text()).map(|key| key.labels.to_string()));
            }
        }
    }

    let warning = |(pager, mut groups): (&ActiveIntegration, Vec<String>)| {
        groups.sort_unstable();
        let groups = listed(groups.iter().map(String::as_str), GROUPS_NAMED_MAX);
        format!(
            "the destination of {} is removed or changed, so close its open incidents there by \
             hand: {groups}",
            pager.name
        )
    };
    let open = pagers.iter().zip(groups).filter(|(_, groups)| !groups.is_empty());
    let mut warnings = Vec::from_iter(open.map(warning));
    warnings.sort_unstable();
    warnings
}
