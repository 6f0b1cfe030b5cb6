//! Brings the servers of `lb.yml` in line with a list of addresses, without renaming any.

use tocsin_service::yaml::edit::Editor;

use crate::config::{Config, ServerOptions};

const NAME_PREFIX: &str = "alertmanager";

const BACKEND: &str = "backends:
  - name: alertmanager_backend
    balance: roundrobin
    # 401 counts as healthy, because a node that requires a password responds with it.
    health_check: {path: /-/healthy, expect: [200, 401], interval: 10s, fall: 3, rise: 2}
    servers:
";

/// A `backends` section with the first peer; [`update`] adds the others.
pub(super) fn first_backend(peers: &[String]) -> String {
    let server = |address| format!("      - {{name: {NAME_PREFIX}1, address: {address:?}}}\n");
    BACKEND.to_owned() + &peers.first().map_or_default(server)
}

/// Edits the backend of the first frontend. Returns a line for each change.
pub(super) fn update(editor: &mut Editor, config: &mut Config, peers: &[String]) -> Option<String> {
    let mut changes = String::new();
    if peers.is_empty() {
        return Some(changes);
    }

    let name = &config.frontends[0].default_backend;
    let backend = config.backends.iter().position(|backend| backend.name == *name)?;
    let path = format!("backends/{backend}/servers");
    let servers = &mut config.backends[backend].servers;

    // Additions come first: the list is never empty, and no new server takes a removed one's name.
    for peer in peers {
        if !servers.iter().any(|server| server.address.eq_ignore_ascii_case(peer)) {
            let server = add(editor, &path, servers, peer)?;
            changes += &format!("adding server {} at {peer}\n", server.name);
            servers.push(server);
        }
    }

    let is_obsolete = |server: &ServerOptions| {
        !peers.iter().any(|peer| server.address.eq_ignore_ascii_case(peer))
    };
    while let Some(index) = servers.iter().position(is_obsolete) {
        let server = servers.remove(index);
        editor.remove(&path, index)?;
        changes += &format!("removing server {} at {}\n", server.name, server.address);

        for (index, moved) in servers.iter_mut().enumerate().skip(index) {
            pin_name(editor, &format!("{path}/{index}"), moved)?;
            moved.is_unnamed = false;
        }
    }
    Some(changes)
}

/// A new server gets the TLS settings of the others; if those differ, none can be chosen.
fn add(
    editor: &mut Editor,
    path: &str,
    others: &[ServerOptions],
    address: &str,
) -> Option<ServerOptions> {
    let number = |server: &ServerOptions| server.name.strip_prefix(NAME_PREFIX)?.parse().ok();
    let highest = others.iter().filter_map(number).fold(others.len(), usize::max);
    let mut server =
        ServerOptions::new(&format!("{NAME_PREFIX}{}", highest.checked_add(1)?), address);
    let mut keys = format!("name: {}, address: {address:?}", server.name);

    server.tls = others.first().and_then(|first| first.tls.clone());
    if others.iter().any(|other| other.tls != server.tls) {
        return None;
    }
    if server.tls.is_some() {
        keys += &format!(", tls: {}", editor.get(&format!("{path}/0/tls"))?);
    }

    editor.push(path, &format!("{{{keys}}}"))?;
    Some(server)
}

/// A server without `name` is named after its position, which a removal shifts.
fn pin_name(editor: &mut Editor, path: &str, server: &ServerOptions) -> Option<()> {
    let ServerOptions { name, address, .. } = server;
    if !editor.is_map(path) {
        return editor.set(path, &format!("{{name: {name}, address: {address:?}}}"));
    }

    match editor.get(&format!("{path}/name")) {
        Some(_) => Some(()),
        None => editor.insert(path, "name", name),
    }
}
