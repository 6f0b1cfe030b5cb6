//! Rights that are given up once the sockets are bound: the file system, root's identity, any way back.

use std::io;
use std::path::Path;

use rustix::fs::{Gid, Uid};

use crate::config::Global;
use crate::error::LbError;
use crate::sockets::identity::entry;

/// Whom a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Identity {
    user: Option<u32>,
    group: Option<u32>,
}

/// Confines the process as configured. Nothing happens where it was not started as root; must come before the first thread.
/// # Errors
/// [`LbError::Identity`] for a name that is not known, [`LbError::Privileges`] for what the system refuses.
pub(crate) fn drop(global: &Global) -> Result<(), LbError> {
    if !will_drop(global) {
        return Ok(());
    }
    confine(global.chroot.as_deref(), identity(global)?).map_err(LbError::Privileges)
}

/// Whether [`drop`] has anything to do.
pub(crate) fn will_drop(global: &Global) -> bool {
    let is_wanted = global.user.is_some() || global.group.is_some() || global.chroot.is_some();
    is_wanted && rustix::process::geteuid().is_root()
}

/// Checks the names, where they matter.
/// # Errors
/// As [`drop`].
pub(crate) fn check(global: &Global) -> Result<(), LbError> {
    match rustix::process::geteuid().is_root() {
        true => identity(global).map(|_| ()),
        // Nothing will come of them.
        false => Ok(()),
    }
}

fn identity(global: &Global) -> Result<Identity, LbError> {
    let unknown = |name: &str| LbError::Identity { name: name.to_owned() };
    let user =
        global.user.as_deref().map(|name| entry("/etc/passwd", name).ok_or_else(|| unknown(name)));
    let user = user.transpose()?;
    let group = global.group.as_deref().map(|name| match entry("/etc/group", name) {
        Some((id, _)) => Ok(id),
        None => Err(unknown(name)),
    });
    // A user's own group goes with it.
    let group = group.transpose()?.or(user.and_then(|(_, group)| group));
    Ok(Identity { user: user.map(|(id, _)| id), group })
}

fn confine(directory: Option<&Path>, wanted: Identity) -> io::Result<()> {
    // The calls below change one thread only; those that come later inherit from it.
    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("the process has already started other threads"));
    }
    if let Some(directory) = directory {
        rustix::process::chroot(directory)?;
        rustix::process::chdir("/")?;
    }
    if let Some(group) = wanted.group {
        let group = Gid::from_raw(group);
        rustix::thread::set_thread_groups(&[group])?;
        rustix::thread::set_thread_res_gid(group, group, group)?;
    }
    if let Some(user) = wanted.user {
        let user = Uid::from_raw(user);
        rustix::thread::set_thread_res_uid(user, user, user)?;
    }
    rustix::thread::set_no_new_privs(true)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn global(user: Option<&str>, group: Option<&str>) -> Global {
        let text = |t: Option<&str>| t.map(str::to_owned);
        Global { user: text(user), group: text(group), ..Global::default() }
    }

    #[test]
    fn names_and_numbers_are_found() {
        let of = |user, group| identity(&global(user, group)).ok();
        assert_eq!(of(None, None), Some(Identity { user: None, group: None }));
        assert_eq!(of(Some("root"), None), Some(Identity { user: Some(0), group: Some(0) }));
        assert_eq!(
            of(Some("1234"), Some("root")),
            Some(Identity { user: Some(1234), group: Some(0) })
        );
        let error = identity(&global(Some("nobody-at-all"), None)).unwrap_err();
        assert!(error.to_string().contains("\"nobody-at-all\" does not exist"), "{error}");
        assert!(of(None, Some("no-such-group")).is_none());
    }
}
