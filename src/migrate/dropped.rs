//! What this host would lose by going back to Alertmanager and HAProxy.

use std::collections::BTreeSet;
use std::path::Path;

use tocsin_service::optional;
use tocsin_service::yaml::Value;

use super::files;
use super::found::{self, Found};
use super::target::Target;
use crate::unit;

const CONFIG: &str = "/etc/tocsin/alertmanager.yml";
const BALANCER_CONFIG: &str = "/etc/tocsin/lb.yml";

/// A phrase for each loss. No phrase quotes a value.
pub(super) fn list(found: &Found, target: &Target) -> Result<Vec<String>, String> {
    let mut dropped = Vec::new();
    if let Some(old_config) = &found.config {
        let text =
            optional::read_lossy(&target.below_root(&target.environment_file("tocsin-node")));
        let text = text?.unwrap_or_default();
        let flags = found::flags_in(&text);

        dropped.extend(protections(found, target, &flags)?);
        dropped.extend(changed_files(old_config, found, target)?);
        dropped.extend(added_flags(found, &flags));
        dropped.extend(added_variables(found, &text));
    }

    if target.was_edited(BALANCER_CONFIG)? {
        dropped.push(format!("the changes to {BALANCER_CONFIG}, including any TLS and passwords"));
    }
    Ok(dropped)
}

fn protections(found: &Found, target: &Target, flags: &[String]) -> Result<Vec<String>, String> {
    let own = found::value(flags, "--web.config.file").filter(|path| !path.is_empty());
    let own = own.map(|path| Path::new("/etc/tocsin").join(path).display().to_string());
    let own = files::settings(own.map(|path| target.below_root(&path)).as_deref())?;
    let old =
        files::settings(found.flag("--web.config.file").map(|it| found.below_root(it)).as_deref())?;

    let has = |settings: &Value, key| *settings.get(key) != Value::Null;
    let users = "basic_auth_users";
    let all = [
        ("TLS", has(&own, "tls_server_config") && !has(&old, "tls_server_config")),
        ("the passwords of web.yml", has(&own, users) && own.get(users) != old.get(users)),
        ("the access file's tokens and roles", found::value(flags, "--web.access-file").is_some()),
    ];
    Ok(all.into_iter().filter(|(_, is_lost)| *is_lost).map(|(what, _)| what.to_owned()).collect())
}

/// The configuration, and the templates and secrets that the migration has copied beside it.
fn changed_files(old_config: &Path, found: &Found, target: &Target) -> Result<Vec<String>, String> {
    let read = |path: &Path| optional::present(path, std::fs::read(path));
    let text = optional::read_lossy(old_config)?.unwrap_or_default();
    let copies = files::named_in(&text, old_config, found)
        .into_iter()
        .filter_map(|named| Some((format!("/etc/tocsin/{}", named.beside?.display()), named.path)));

    let mut changed = Vec::new();
    for (own, old) in [(CONFIG.to_owned(), old_config.to_owned())].into_iter().chain(copies) {
        let content = read(&target.below_root(&own))?;
        if content.is_some() && content != read(&old)? {
            changed.push(format!("the changes to {own}"));
        }
    }
    Ok(changed)
}

/// Alertmanager's own flags form its cluster, and [`protections`] names the web port's files.
fn added_flags(found: &Found, flags: &[String]) -> Option<String> {
    let unshared = ["--cluster.", "--web.listen-address", "--web.config.file", "--web.access-file"];
    let is_added = |flag: &&String| {
        !found.flags.contains(flag) && !unshared.iter().any(|prefix| flag.starts_with(prefix))
    };

    let names = flags.iter().filter(is_added).filter_map(|flag| flag.split('=').next());
    let names = Vec::from_iter(BTreeSet::from_iter(names));
    (!names.is_empty()).then(|| format!("the flags {}", names.join(", ")))
}

fn added_variables(found: &Found, flags_file: &str) -> Option<String> {
    let mut variables = unit::variables(flags_file);
    variables.retain(|name, value| name != "ARGS" && found.variables.get(name) != Some(value));

    let names = Vec::from_iter(variables.into_keys());
    (!names.is_empty()).then(|| format!("the variables {}", names.join(", ")))
}
