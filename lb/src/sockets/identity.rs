//! Numbers of users and groups by name.

use std::io;
use std::path::Path;

use tocsin_service::optional;

/// Changes the owner of a file to `USER`, `USER:GROUP` or `:GROUP`.
/// # Errors
/// For an unknown name, or when the system refuses.
pub(crate) fn chown(path: &Path, owner: &str) -> io::Result<()> {
    let (user, group) = owner.split_once(':').unwrap_or((owner, ""));
    let find = |file: &str, name: &str| match name {
        "" => Ok(None),
        name => entry(file, name)
            .map(|(id, _)| Some(id))
            .ok_or_else(|| io::Error::other(format!("the user or group {name:?} does not exist"))),
    };
    let (user, group) = (find("/etc/passwd", user)?, find("/etc/group", group)?);
    std::os::unix::fs::chown(path, user, group)
}

/// Number of a name in the file `passwd` or `group`, and the number in the next column, for a user that of its group. A number
/// stands for itself.
pub(crate) fn entry(file: &str, name: &str) -> Option<(u32, Option<u32>)> {
    if let Ok(number) = name.parse() {
        return Some((number, None));
    }
    let text = optional::read_lossy(file.as_ref())
        .map_err(|error| tracing::error!(error, "cannot look up user and group names"));
    text.ok()??.lines().find_map(|line| {
        let mut parts = line.split(':');
        let known = parts.next() == Some(name);
        let mut rest = parts.skip(1);
        let id = rest.next()?.parse().ok()?;
        known.then(|| (id, rest.next().and_then(|g| g.parse().ok())))
    })
}
