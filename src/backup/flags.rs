//! The service's flags after a restore.

use crate::service::flags_file::{ARGS, Flag};
use crate::unit;

/// The flags that describe a host, by the beginnings of their names. A backup has no `@FILE`.
const OF_THE_HOST: [&str; 6] =
    ["cluster.", "config.file", "storage.path", "web.listen-address", "web.systemd-socket", "@"];
/// The flags that name addresses, and are restored only to a host that lacks them.
const KEPT_IF_SET: [&str; 2] = ["web.external-url", "web.allowed-hosts"];

/// The present flags file, with the flags and variables of the saved one. The host keeps the flags
/// that describe it, and whatever the saved file does not set. `None` if nothing changes.
pub(super) fn merged(present: &str, saved: &str) -> Option<String> {
    let present_variables = unit::variables(present);
    let present_flags = Flag::list_in(&present_variables);
    let is_kept = |name: &str| {
        OF_THE_HOST.iter().any(|prefix| name.starts_with(prefix))
            || (KEPT_IF_SET.contains(&name) && present_flags.iter().any(|it| it.name() == name))
    };

    let mut variables = unit::variables(saved);
    let mut restored = Flag::list_in(&variables);
    restored.retain(|flag| !is_kept(flag.name()));
    variables.retain(|name, value| {
        name != ARGS && !name.starts_with("TOCSIN_") && present_variables.get(name) != Some(value)
    });

    let (replaced, mut flags): (Vec<_>, Vec<_>) = present_flags
        .into_iter()
        .partition(|flag| restored.iter().any(|other| other.name() == flag.name()));
    if replaced == restored && variables.is_empty() {
        return None;
    }

    flags.extend(restored);
    let words = Vec::from_iter(flags.into_iter().flat_map(|flag| flag.words));
    Some(unit::with_words(&unit::with_variables(present, &variables), ARGS, &words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_keeps_its_identity_and_gets_the_saved_protection() {
        let present =
            "# Mine.\nTZ=UTC\nARGS=--cluster.peer=b --web.access-file=x --log.level=warn\n";
        let saved = "KEY='a \"b'\nTOCSIN_STORAGE_PATH=/old\nARGS=--cluster.peer=a --log.level debug \
                     --web.listen-address=a:1 --web.config.file=web.yml\n";

        let merged_once = merged(present, saved).unwrap();

        assert_eq!(
            merged_once,
            "# Mine.\nTZ=UTC\nKEY=\"a \\\"b\"\nARGS=\"--cluster.peer=b --web.access-file=x \
             --log.level debug --web.config.file=web.yml\"\n"
        );
        assert_eq!(merged(&merged_once, saved), None);
        assert_eq!(merged("ARGS=--web.external-url=new", "ARGS=--web.external-url=old"), None);
    }
}
