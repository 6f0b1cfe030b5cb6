//! The person whom a silence or an acknowledgement credits.

use super::client::Client;

/// The `given` name, or else the personal login, or else the Unix account. An empty name, as from a
/// variable that is not set, is none.
pub(super) fn author(given: Option<&str>, client: &Client) -> String {
    let variable = |name| std::env::var(name).ok();
    let candidates = [
        given.map(str::to_owned),
        client.user(),
        variable("SUDO_USER"),
        unix_account(),
        variable("USER"),
    ];

    candidates.into_iter().flatten().find(|name| !name.is_empty()).unwrap_or_default()
}

fn unix_account() -> Option<String> {
    let uid = rustix::process::getuid().as_raw().to_string();

    std::fs::read_to_string("/etc/passwd").ok()?.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid).then(|| name.to_owned())
    })
}
