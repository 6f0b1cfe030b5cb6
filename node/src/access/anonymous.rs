//! What a client without a login may do.

use tocsin_cluster::{Logins, backup};
use tocsin_core::rights::Role;
use tocsin_service::web::Gate;

use super::AccessPolicy;
use super::actor::Principal;
use crate::options::Options;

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

    let _usually_absent = std::fs::remove_file(mark);
    false
}
