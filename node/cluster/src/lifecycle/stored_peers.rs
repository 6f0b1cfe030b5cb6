//! The file of members' addresses, with which a restarted node finds peers that no flag names.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tocsin_service::host::{Job, Subject, files};

use crate::base::mono;
use crate::base::options::Options;
use crate::core::Core;
use crate::members::member::Members;
use crate::members::view::MemberState;
use crate::store::{Identity, PEERS_FILE};

/// Begins the line of a node that has left or is long gone. Such a node is admitted, but not awaited.
const FORMER: &str = "former ";

fn file(options: &Options) -> Option<PathBuf> {
    options.storage.as_deref().map(|path| path.join("tocsin").join(PEERS_FILE))
}

/// Loads what the previous run stored, unless it ran under another name.
pub(super) fn load(options: &Options, identity: &Identity, members: &mut Members) {
    let Some(path) = file(options).filter(|_| !identity.is_renamed) else { return };

    let read = |line: &str| {
        let (address, id) = line.split_once(' ')?;
        Some((id.to_owned(), address.parse::<SocketAddr>().ok()?))
            .filter(|(id, _)| *id != identity.id)
    };

    for line in options.unreadable.read_small(&path).lines() {
        let former = line.strip_prefix(FORMER);
        let Some((id, address)) = read(former.unwrap_or(line)) else { continue };

        members.known.note(&id, address);
        if former.is_none() {
            members.stored.push((id, address));
        }
    }
}

/// Keeps the file current. Members of the previous run stay until they connect or are forgotten.
pub(super) async fn keep(core: &Core) {
    let mut view = core.view.subscribe();
    let mut written = None;
    let forget_at = core.started_at + core.options.reconnect_timeout;

    loop {
        view.mark_unchanged();
        let (text, has_stored) = {
            let members = &mut *core.members.lock();
            let is_due = forget_at <= mono::now();
            members.stored.retain(|(id, _)| !is_due && !members.peers.contains_key(id));
            (lines(members), !members.stored.is_empty())
        };

        if written.as_ref() != Some(&text)
            && let Some(path) = file(&core.options)
        {
            // Without the file the next start knows only configured peers.
            let subject = Subject::File(path.clone());
            let unreadable = core.options.unreadable.clone();
            let replace = move || {
                let _unwritable = crate::store::replace(&path, &text, &unreadable);
                text
            };

            written = Job::new(subject, files::WRITE_DEADLINE, replace).run().await.ok();
            if written.is_none() {
                view.mark_changed();
            }
        }

        tokio::select! {
            changed = view.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(forget_at.saturating_sub(mono::now())), if has_stored => {}
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

fn lines(members: &Members) -> String {
    let met = members.peers.iter().filter(|(_, peer)| peer.state != MemberState::Left);
    let met = met.map(|(id, peer)| format!("{} {id}\n", peer.address));
    let line = |(id, address): &(String, SocketAddr)| format!("{address} {id}\n");
    let awaited = Vec::from_iter(met.chain(members.stored.iter().map(line)));

    let former = members.known.iter().map(line).filter(|line| !awaited.contains(line));
    String::from_iter(former.map(|line| format!("{FORMER}{line}"))) + &awaited.concat()
}
