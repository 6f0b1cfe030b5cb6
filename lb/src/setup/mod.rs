//! The changes that `tocsin-setup lb` makes to `lb.yml`.
//!
//! Each change is made twice: to the text, which keeps comments and layout, and to the parsed
//! configuration. The text is used only if it parses to that configuration, so no other setting
//! can change by accident.

mod servers;
#[cfg(test)]
mod tests;

use std::io;

use tocsin_service::yaml::{self, edit::Editor};

use crate::config::{self, BindOptions, Config, SetupFlags};
use crate::error::LbError;

const NEW_FILE: &str = r#"# Written by tocsin-setup, which keeps your edits. All keys: tocsin-lb.yml(5).
frontends:
  - name: alertmanager_frontend
    bind: ["*:9093"]

stats:
  bind: ["*:8404"]
  uri: /stats
  refresh: 30s
  admin: {mode: token}
"#;

/// Returns the output, and a line for each server that is added or removed.
pub(crate) fn run(wanted: &SetupFlags) -> Result<(String, String), LbError> {
    let text = match yaml::read_file(&wanted.file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read.map_err(|source| LbError::File { path: wanted.file.clone(), source })?,
    };
    if wanted.describe {
        let config = config::parse(&text, &wanted.file.to_string_lossy())?;
        return Ok((describe(&config), String::new()));
    }

    let hash = wanted.stats_user.as_ref().map(|_| hash_of_password()).transpose()?;
    update(text, wanted, hash.as_deref())
}

/// The text of an `lb.yml` with the wanted servers and addresses. Comments and layout stay.
/// # Errors
/// On a mistake in the text, and if another setting would change too.
pub fn edit_config(text: String, wanted: &SetupFlags) -> Result<String, LbError> {
    update(text, wanted, None).map(|(text, _changes)| text)
}

fn hash_of_password() -> Result<String, LbError> {
    let line = io::stdin().lines().next().and_then(Result::ok).unwrap_or_default();
    tocsin_service::web::hash(&line)
        .ok_or_else(|| LbError::Setup("the password must be 1 to 72 bytes long".to_owned()))
}

fn describe(config: &Config) -> String {
    let mut lines = String::new();
    lines.extend(config.frontends[0].bind.first().map(|bind| format!("listen={}\n", bind.address)));

    if let Some(stats) = &config.stats
        && let Some(bind) = stats.bind.first()
    {
        let scheme = if bind.tls.is_some() { "https" } else { "http" };
        lines += &format!("stats={}\nscheme={scheme}\nuri={}\n", bind.address, stats.uri);

        let readers = stats.users.iter().filter(|_| stats.users_only).flat_map(|auth| &auth.users);
        lines.extend(readers.map(|(name, _)| format!("user={name}\n")));
    }
    lines
}

fn update(
    text: String,
    wanted: &SetupFlags,
    hash: Option<&str>,
) -> Result<(String, String), LbError> {
    let name = wanted.file.to_string_lossy();
    let mut editor = Editor { text };
    if config::document(&editor.text, &name)?.is_empty() {
        append(&mut editor, NEW_FILE);
    }
    if editor.is_map("") && editor.get("backends").is_none() {
        append(&mut editor, &servers::first_backend(&wanted.peers));
    }

    let mut config = config::parse(&editor.text, &name)?;
    let refused = |what: &str| {
        LbError::Setup(format!(
            "{name}: cannot change {what} without affecting other settings; edit the file and run: systemctl reload tocsin-lb"
        ))
    };
    let agrees = |editor: &Editor, config: &Config| {
        config::parse(&editor.text, &name).is_ok_and(|parsed| parsed == *config)
    };

    let changes = servers::update(&mut editor, &mut config, &wanted.peers)
        .filter(|_| agrees(&editor, &config))
        .ok_or_else(|| refused("the servers"))?;
    update_addresses(&mut editor, &mut config, wanted)
        .filter(|()| agrees(&editor, &config))
        .ok_or_else(|| refused("the listen addresses"))?;
    if let Some((user, hash)) = wanted.stats_user.as_deref().zip(hash) {
        add_user(&mut editor, &mut config, user, hash)
            .filter(|()| agrees(&editor, &config))
            .ok_or_else(|| refused("the users of the stats page"))?;
    }
    Ok((editor.text, changes))
}

/// Adds top-level keys after a blank line.
fn append(editor: &mut Editor, block: &str) {
    let separator = if editor.text.is_empty() { "" } else { "\n" };
    editor.text += &format!("{separator}{block}").replace('\n', editor.newline());
}

fn update_addresses(editor: &mut Editor, config: &mut Config, wanted: &SetupFlags) -> Option<()> {
    if wanted.listen_address.is_some() || wanted.listen_port.is_some() {
        let bind = config.frontends[0].bind.first_mut()?;
        let host = wanted.listen_address.as_deref();
        move_bind(editor, "frontends/0/bind/0", bind, host, wanted.listen_port)?;
    }

    if wanted.stats_listen.is_some() || wanted.stats_port.is_some() {
        let bind = config.stats.get_or_insert_default().bind.first_mut()?;
        move_bind(editor, "stats/bind/0", bind, wanted.stats_listen.as_deref(), wanted.stats_port)?;
    }
    Some(())
}

fn move_bind(
    editor: &mut Editor,
    path: &str,
    bind: &mut BindOptions,
    host: Option<&str>,
    port: Option<u16>,
) -> Option<()> {
    let (old_host, old_port) = bind.address.rsplit_once(':')?;
    let host = host.unwrap_or(old_host);
    let port = port.or(old_port.parse().ok())?;
    let address = match host.parse::<std::net::Ipv6Addr>() {
        Ok(_) => format!("[{host}]:{port}"),
        Err(_) => format!("{host}:{port}"),
    };
    if address == bind.address && editor.get(path).is_some() {
        return Some(());
    }

    let key = if editor.is_map(path) { "/address" } else { "" };
    bind.address = address;
    editor.set(&format!("{path}{key}"), &format!("{:?}", bind.address))
}

/// An existing user keeps the password.
fn add_user(editor: &mut Editor, config: &mut Config, user: &str, hash: &str) -> Option<()> {
    let stats = config.stats.as_mut()?;
    let users = &mut stats.require_login().users;
    if users.iter().any(|(name, _)| name == user) {
        return Some(());
    }

    users.push((user.to_owned(), hash.into()));
    editor.insert("stats/basic_auth/users", &format!("{user:?}"), &format!("{hash:?}"))
}
