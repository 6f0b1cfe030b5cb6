//! What a client without a login may do.

use std::fs;
use std::time::Duration;

use tocsin_cluster::{Logins, backup};
use tocsin_core::rights::Role;
use tocsin_service::host::{Job, Subject};
use tocsin_service::web::Gate;

use super::AccessPolicy;
use super::actor::Principal;
use crate::options::Options;

const MARK_DEADLINE: Duration = Duration::from_secs(5);

/// `gate` has the settings of `web.yml`, and `policy` those of the access file.
pub(crate) fn logins(gate: Option<&Gate>, policy: Option<&AccessPolicy>) -> Logins {
    let is_open = match policy {
        Some(policy) => {
            let rights = policy.rights(&Principal::Anonymous, &[]);
            rights.has(Role::Viewer) && rights.has_everywhere(Role::Responder)
        }
        None => gate.is_none_or(|gate| gate.user_names().is_empty()),
    };

    if !is_open || gate.is_some_and(Gate::verifies_clients) {
        Logins::Required
    } else if policy.is_some() || gate.is_some_and(Gate::has_users_key) {
        Logins::Waived
    } else {
        Logins::NotConfigured
    }
}

/// Whether a start with these logins would open the restored data of a protected node. Any other
/// start removes the restore's mark.
pub(crate) fn would_open_restored_data(options: &Options, logins: Logins) -> bool {
    let mark = backup::logins_mark(&options.storage_path);
    if logins == Logins::NotConfigured {
        return mark.exists();
    }

    let _usually_absent = fs::remove_file(mark);
    false
}

/// Whether a start would drop logins only because the node's `web.yml` has become empty. The operator
/// gives an empty file to every node without web settings, so the last run decides.
pub(crate) fn would_open_by_empty_file(options: &Options, gate: Option<&Gate>) -> bool {
    gate.is_some_and(Gate::is_empty) && backup::web_logins_mark(&options.storage_path).exists()
}

/// Keeps the mark that [`would_open_by_empty_file`] reads.
#[derive(Default)]
pub(crate) struct WebLoginsMark {
    /// What was last stored.
    has_logins: Option<bool>,
}

impl WebLoginsMark {
    /// Stores a change without waiting for the disk.
    pub(crate) fn update(&mut self, options: &Options, gate: Option<&Gate>, logins: Logins) {
        let has_logins = logins == Logins::Required
            && gate.is_some_and(|gate| gate.verifies_clients() || !gate.user_names().is_empty());
        if self.has_logins.replace(has_logins) == Some(has_logins) {
            return;
        }

        // The finding `storage_failed` reports a disk that cannot be written.
        let mark = backup::web_logins_mark(&options.storage_path);
        let subject = Subject::File(mark.clone());
        let store = move || if has_logins { fs::write(mark, "") } else { fs::remove_file(mark) };
        Job::new(subject, MARK_DEADLINE, store).detach();
    }
}
