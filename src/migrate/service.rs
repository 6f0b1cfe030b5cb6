//! The flags and variables of `tocsin-node.service`, from those of Alertmanager.

use std::collections::BTreeSet;

use tocsin_service::optional;
use tocsin_service::yaml::Value;

use super::files::{self, Named};
use super::found::{self, Found};
use super::state::OwnState;
use super::target::Target;
use super::{Flags, read, say};
use crate::{cli, unit};

const SECRET_PATH: &str = "/etc/tocsin/cluster.secret";

/// Alertmanager's flags as ours, which are the same but for where files are.
pub(super) fn import(flags: &Flags, found: &Found, target: &Target) -> Result<(), String> {
    let mut kept = Vec::new();
    for flag in &found.flags {
        let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
        match name {
            "--config.file" | "--storage.path" => {
                say(&format!(
                    "  {}: set by Tocsin's systemd unit",
                    if flags.hide_values { name } else { flag }
                ));
            }
            "--web.config.file" | "--cluster.tls-config" if !value.is_empty() => {
                let to = match name {
                    "--web.config.file" => "/etc/tocsin/web.yml",
                    _ => "/etc/tocsin/cluster-tls.yml",
                };
                let path = found.below_root(value);
                let text = read(&path)?;
                files::take_all(&files::named_in(&text, &path, found), target)?;
                target.write(to, text.as_bytes(), Some(&path))?;
                kept.push(format!("{name}={to}"));
            }
            _ => kept.push(flag.clone()),
        }
    }
    kept.retain(|flag| is_accepted(flag, flags.hide_values));

    let path = target.environment_file("tocsin-node");
    if !kept.is_empty() && flags.check {
        let names = BTreeSet::from_iter(kept.iter().filter_map(|flag| flag.split('=').next()));
        say(&format!("  to import: {}", Vec::from_iter(names).join(", ")));
    }
    check_variables(found, target)?;

    let variables = found.variables.iter().map(|(name, value)| format!("{name}={value}"));
    let source = Vec::from_iter(kept.iter().cloned().chain(variables)).join("\n");
    if !source.is_empty() {
        target.follow_source(&path, source.as_bytes(), "Alertmanager's command line")?;
    }

    let before = optional::read(&target.below_root(&path))?.unwrap_or_default();
    let mut present = found::flags_in(&before);
    let was_dry_run =
        present.extract_if(.., |flag| flag.starts_with("--notify.dry-run")).count() > 0;
    if was_dry_run {
        say("  --notify.dry-run is removed: the node will send real notifications");
    }

    let is_named = kept.iter().chain(&present).any(|flag| flag.starts_with("--cluster.peer-name"));
    let mut added = Vec::from_iter(cluster_secret(found, target, &present)?);
    // A node that keeps its state keeps its name, which its peers know.
    if found.config.is_some() && !is_named && OwnState::of(found, target)? != OwnState::Current {
        added.extend(host_name(target)?.map(|name| format!("--cluster.peer-name={name}")));
    }

    if target.was_edited(&path)? && (was_dry_run || !added.is_empty()) {
        present.extend(added);
        return target.amend(&path, &unit::with_words(&before, "ARGS", &present));
    }

    kept.extend(added);
    if kept.is_empty() && found.variables.is_empty() && !was_dry_run {
        say("  no flags to import");
        return Ok(());
    }

    // What the old installation does not set, such as the cluster's secret, is the administrator's.
    let name = |flag: &str| {
        let name = flag.split('=').next().unwrap_or(flag).trim_start_matches('-');
        name.strip_prefix("no-").unwrap_or(name).to_owned()
    };
    let mut taken_over: Vec<_> = kept.iter().map(|flag| name(flag)).collect();
    if taken_over.iter().any(|name| name == "cluster.tls-config") {
        // A node knows its peers by one or the other.
        taken_over.push("cluster.secret-file".to_owned());
    }
    kept.extend(present.into_iter().filter(|flag| !taken_over.contains(&name(flag))));
    // Last in every run, so that a second run changes nothing.
    kept.sort_by_key(|flag| flag.starts_with("--cluster.peer-name"));
    let text = unit::with_words(&unit::with_variables(&before, &found.variables), "ARGS", &kept);

    // Variables may hold secrets.
    if unit::variables(&text).len() > 1 {
        target.write_private(&path, text.as_bytes(), None)
    } else {
        target.write(&path, text.as_bytes(), None)
    }
}

/// Names the variables, and checks that the service can read the files that they refer to.
fn check_variables(found: &Found, target: &Target) -> Result<(), String> {
    if !found.variables.is_empty() {
        let names = Vec::from_iter(found.variables.keys().map(String::as_str));
        say(&format!("  variables to import: {}", names.join(", ")));
    }

    let is_file = |name: &str| name.ends_with("_FILE") || name == "AWS_CA_BUNDLE";
    let paths = found.variables.iter().filter(|(name, _)| is_file(name));
    let paths = paths.map(|(_, path)| found.below_root(path)).filter(|it| optional::may_exist(it));
    files::take_all(&Vec::from_iter(paths.map(|path| Named { path, beside: None })), target)
}

/// The flag for the cluster secret, which a node with passwords needs.
/// # Errors
/// The first migration of such a node with peers finds no secret.
fn cluster_secret(
    found: &Found,
    target: &Target,
    present: &[String],
) -> Result<Option<String>, String> {
    let has = |flag| found::value(present, flag).or(found.flag(flag)).is_some();
    if !requires_logins(found) || has("--cluster.secret-file") || has("--cluster.tls-config") {
        return Ok(None);
    }
    if optional::may_exist(&target.below_root(SECRET_PATH)) {
        return Ok(Some(format!("--cluster.secret-file={SECRET_PATH}")));
    }

    // A later run must not fail, because Alertmanager may have been stopped for it.
    let is_first = found::value(present, "--web.config.file").is_none();
    let has_peers = found.flag("--cluster.peer").is_some()
        && found::value(&found.flags, "--cluster.listen-address") != Some("");
    let demand = format!(
        "a cluster with logins needs a secret; create one with `tocsin secret new`, and install \
         it on every node: install -g tocsin -m 640 cluster.secret {SECRET_PATH}"
    );

    // The playbook creates the secret only after its check.
    match (is_first && has_peers, target.only_looks()) {
        (true, false) => return Err(demand),
        (true, true) => say(&format!("  note: {demand}")),
        (false, _) => {}
    }
    Ok(None)
}

fn requires_logins(found: &Found) -> bool {
    let web = found.flag("--web.config.file").map(|path| found.below_root(path));
    let web = files::settings(web.as_deref()).unwrap_or(Value::Null);
    let client_auth = web.get("tls_server_config").get("client_auth_type").text();

    matches!(web.get("basic_auth_users"), Value::Map(users) if !users.is_empty())
        || client_auth == Some("RequireAndVerifyClientCert")
}

/// Reports a flag that Tocsin refuses.
fn is_accepted(flag: &str, hide_value: bool) -> bool {
    let Some(why) = cli::why_refused(flag) else { return true };

    match flag.split_once('=').filter(|_| hide_value) {
        Some((name, _)) => say(&format!("  left out: {name}: unknown flag or invalid value")),
        None => say(&format!("  left out: {flag}: {why}")),
    }
    false
}

/// `None` for a name that other hosts may have too.
fn host_name(target: &Target) -> Result<Option<String>, String> {
    let name = found::host_name(&target.below_root("/"))?;
    Ok((!name.is_empty() && !name.starts_with("localhost")).then_some(name))
}
