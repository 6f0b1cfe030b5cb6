//! Host names of servers, resolved at the start, when the configuration changes, and at the pace of
//! the checks. Servers with the same name and port share out its addresses.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join_all;
use tocsin_service::{address, host};

use crate::backend::{Server, ServerTarget};
use crate::config::AddressFamily;

/// Longest wait for all names together: a name server that is silent holds up neither a start nor a reload.
const LIMIT: Duration = Duration::from_secs(3);

/// The addresses of names, by `HOST:PORT`.
pub(crate) struct Resolved(BTreeMap<String, Vec<SocketAddr>>);

impl Resolved {
    /// Resolves the names of the servers that have no address, in parallel.
    pub(crate) async fn of(servers: impl IntoIterator<Item = &Arc<Server>>) -> Self {
        let targets = servers.into_iter().map(|server| server.target());
        let names = targets.filter(|target| target.address.is_none());

        let lookups = Vec::from_iter(names.map(|target| async move {
            let found = tokio::time::timeout(LIMIT, lookup(&target.text)).await;
            Some((target.text.clone(), found.ok()?.ok()?))
        }));
        Self(join_all(lookups).await.into_iter().flatten().collect())
    }

    /// Resolves names one after the other, for a process that may not start a thread yet. Only
    /// for a handover, where the previous process limits the wait.
    pub(crate) fn without_threads(servers: &[Arc<Server>]) -> Self {
        let lookup = |server: &Arc<Server>| {
            let name = &server.options.address;
            Some((name.clone(), name.to_socket_addrs().ok()?.collect()))
        };
        Self(servers.iter().filter_map(lookup).collect())
    }

    /// Whether `HOST:PORT` has an address.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|found| !found.is_empty())
    }

    /// Gives an address to each server of `pool` that has none.
    pub(crate) fn assign(&self, pool: &[Arc<Server>]) {
        for server in pool {
            let target = server.target();
            if let Some(found) = self.0.get(&target.text).filter(|_| target.address.is_none()) {
                take(server, pool, found);
            }
        }
    }
}

/// The addresses of `HOST:PORT`.
/// # Errors
/// The text has another form, or the name does not resolve in time.
pub(crate) async fn lookup(text: &str) -> io::Result<Vec<SocketAddr>> {
    let (name, port) = address::split(text).ok_or(io::ErrorKind::InvalidInput)?;
    host::lookup(name, port).await
}

/// Resolves the name of a server again; without an answer the server keeps its address. `pool` gives
/// the servers of its backend after the lookup.
pub(crate) async fn again(server: &Server, pool: impl FnOnce() -> Vec<Arc<Server>>) {
    if !server.is_named() {
        return;
    }

    let text = server.target().text.clone();
    // An operator may have moved the server meanwhile.
    if let Ok(found) = lookup(&text).await
        && server.target().text == text
    {
        take(server, &pool(), &found);
    }
}

/// Gives a server one of the addresses of its name. Only the control thread calls this function, so
/// two servers never choose at the same time.
fn take(server: &Server, pool: &[Arc<Server>], found: &[SocketAddr]) {
    let target = server.target();
    let others = pool.iter().filter(|other| other.id != server.id);
    let others = others.filter(|other| other.target().text == target.text);
    let others: Vec<_> = others.filter_map(|o| Some((o.id, o.target().address?))).collect();
    let taken: Vec<_> = others.iter().map(|(_, address)| *address).collect();
    let found = preferred(found, server.options.resolve_prefer);
    let Some(address) = choose(target.address, &taken, &found) else { return };
    if target.address != Some(address) {
        server.set_target(ServerTarget { text: target.text.clone(), address: Some(address) });
    }
    let shares = others.iter().any(|(id, other)| *id < server.id && *other == address);
    if shares && !server.shares_address.swap(shares, Relaxed) {
        let (server, name) = (server.name(), &target.text);
        tracing::warn!(
            server,
            name,
            %address,
            "two servers share one address, because their host name resolves to too few addresses; \
             check DNS, or remove a server"
        );
    }
    server.shares_address.store(shares, Relaxed);
}

/// The addresses of the preferred family, or all if the name has none of it.
fn preferred(found: &[SocketAddr], family: AddressFamily) -> Vec<SocketAddr> {
    let is_preferred = |address: &SocketAddr| match family {
        AddressFamily::Auto => true,
        AddressFamily::Ipv4 => address.is_ipv4(),
        AddressFamily::Ipv6 => address.is_ipv6(),
    };

    let has_any = found.iter().any(is_preferred);
    found.iter().copied().filter(|address| !has_any || is_preferred(address)).collect()
}

/// The address for a server that is at `own`, while others of its name are at `taken`. It stays where it is as long as the name has that
/// address, unless another is used by fewer. All are of one family: else two servers could be one machine.
fn choose(
    own: Option<SocketAddr>,
    taken: &[SocketAddr],
    found: &[SocketAddr],
) -> Option<SocketAddr> {
    let in_use = taken.iter().copied().chain(own).filter(|address| found.contains(address));
    let in_use: Vec<_> = in_use.collect();
    let count = |all: &[SocketAddr], is_6| all.iter().filter(|a| a.is_ipv6() == is_6).count();
    let more_6 = |all: &[SocketAddr]| count(all, true).cmp(&count(all, false));
    let first = found.first()?.is_ipv6().cmp(&true);
    let is_6 = more_6(&in_use).then(more_6(found)).then(first).is_ge();
    let addresses = found.iter().filter(|address| address.is_ipv6() == is_6);
    let users = |address: &SocketAddr| taken.iter().filter(|other| *other == address).count();
    let best = *addresses.min_by_key(|address| users(address))?;
    let stays = own
        .filter(|own| own.is_ipv6() == is_6 && found.contains(own) && users(own) <= users(&best));
    Some(stays.unwrap_or(best))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Addresses by a letter: `a` to `c` of IPv4, `A` to `C` of IPv6, `-` for none.
    fn address(letter: char) -> Option<SocketAddr> {
        let text = match letter {
            '-' => return None,
            'a'..='z' => format!("10.0.0.{}:1", letter as u32),
            _ => format!("[2001:db8::{}]:1", letter as u32),
        };
        Some(text.parse().unwrap())
    }

    #[test]
    fn a_preferred_family_is_used_if_the_name_has_it() {
        let all = |text: &str| Vec::from_iter(text.chars().filter_map(address));

        assert_eq!(preferred(&all("ABa"), AddressFamily::Ipv4), all("a"));
        assert_eq!(preferred(&all("abA"), AddressFamily::Ipv6), all("A"));
        assert_eq!(preferred(&all("AB"), AddressFamily::Ipv4), all("AB"));
    }

    #[track_caller]
    fn check(own: char, taken: &str, found: &str, expected: char) {
        let all = |text: &str| text.chars().filter_map(address).collect::<Vec<_>>();
        let chosen = choose(address(own), &all(taken), &all(found));
        assert_eq!(chosen, address(expected), "{own} {taken} {found}");
    }

    #[test]
    fn servers_of_one_name_share_out_its_addresses() {
        check('-', "", "abc", 'a');
        check('-', "a", "abc", 'b');
        check('-', "ab", "cba", 'c');
        // Its own, in whatever order the name has them.
        check('b', "ac", "cab", 'b');
        check('b', "", "ab", 'b');
        // The name has lost it.
        check('b', "a", "ac", 'c');
        check('b', "a", "a", 'a');
        check('b', "a", "", '-');
        // Too few, and then more again.
        check('-', "ab", "ab", 'a');
        check('a', "ab", "ab", 'a');
        check('a', "ab", "abc", 'c');
        check('a', "aaab", "ab", 'b');
    }

    /// Three servers while their name changes, beside the `server-template` of Debian's HAProxy 2.6 with a name server. There one that finds
    /// no address of its own is in maintenance.
    #[test]
    fn a_pool_follows_its_name_as_at_haproxy() {
        let mut pool = [None; 3];
        for (found, haproxy, ours) in [
            ("bcd", "b c d", "b c d"),
            ("db", "b - d", "b d d"),
            ("dbi", "b i d", "b i d"),
            ("d", "- - d", "d d d"),
            ("bcdBCD", "b c d with resolve-prefer ipv4", "b c d"),
        ] {
            let addresses: Vec<_> = found.chars().filter_map(address).collect();
            for at in 0..pool.len() {
                let others = (0..pool.len()).filter(|other| *other != at);
                let taken: Vec<_> = others.filter_map(|other| pool[other]).collect();
                pool[at] = choose(pool[at], &taken, &addresses);
            }
            let wanted: Vec<_> =
                ours.split(' ').map(|one| address(one.as_bytes()[0] as char)).collect();
            assert_eq!(pool.to_vec(), wanted, "{found}, HAProxy: {haproxy}");
        }
    }

    #[test]
    fn they_are_of_one_family() {
        check('-', "", "Aa", 'A');
        check('-', "", "aA", 'a');
        check('-', "a", "ABab", 'b');
        check('-', "A", "abAB", 'B');
        check('-', "", "Aabc", 'a');
        check('A', "", "abA", 'A');
        check('A', "ab", "abcABC", 'c');
    }
}
