//! The file of members' addresses, with which a restarted node finds peers that no flag names.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tocsin_service::host::{Job, Subject, files};

use crate::base::lock::lock;
use crate::base::mono;
use crate::base::options::Options;
use crate::core::Core;
use crate::members::member::Members;
use crate::members::view::MemberState;
use crate::store::{Identity, PEERS_FILE};

fn file(options: &Options) -> Option<PathBuf> {
    options.storage.as_deref().map(|path| path.join("tocsin").join(PEERS_FILE))
}

/// The members that the previous run stored, unless it ran under another name.
pub(super) fn load(options: &Options, identity: &Identity) -> Vec<(String, SocketAddr)> {
    let path = file(options).filter(|_| !identity.is_renamed);
    let text = path.and_then(|path| crate::store::read_small(&path)).unwrap_or_default();

    let read = |line: &str| {
        let (address, id) = line.split_once(' ')?;
        Some((id.to_owned(), address.parse().ok()?)).filter(|(id, _)| *id != identity.id)
    };
    text.lines().filter_map(read).collect()
}

/// Keeps the file current. Members of the previous run stay until they connect or are forgotten.
pub(super) async fn keep(core: &Core) {
    let mut view = core.view.subscribe();
    let mut written = None;
    let forget_at = core.started_at + core.options.reconnect_timeout;

    loop {
        view.mark_unchanged();
        let (text, has_stored) = {
            let members = &mut *lock(&core.members);
            let is_due = forget_at <= mono::now();
            members.stored.retain(|(id, _)| !is_due && !members.peers.contains_key(id));
            (lines(members), !members.stored.is_empty())
        };

        if written.as_ref() != Some(&text)
            && let Some(path) = file(&core.options)
        {
            // Without the file the next start knows only configured peers.
            let subject = Subject::File(path.clone());
            let replace = move || {
                let _unwritable = crate::store::replace(&path, text.as_bytes());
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
    met.chain(members.stored.iter().map(|(id, address)| format!("{address} {id}\n"))).collect()
}
