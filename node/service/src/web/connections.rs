//! All open connections of a server. When there are too many, the one for which the server has waited longest, for a request or for
//! the rest of one, is closed for the new one. When an address has too many, one of its own is closed.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use parking_lot::Mutex;

use super::activity::Activity;

pub(super) struct Connections {
    max: usize,
    /// From one address.
    of_one: usize,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    next: u64,
    /// By a number that is given once.
    open: HashMap<u64, (IpAddr, Arc<Activity>)>,
    by_address: HashMap<IpAddr, usize>,
}

/// Counts a connection as open until it is dropped.
pub(super) struct Permit {
    connections: Arc<Connections>,
    number: u64,
}

impl Connections {
    /// Room for `wanted` connections, but for no more than descriptors leave: a quarter of them
    /// is for files, peers and receivers.
    pub(super) fn new(wanted: usize, of_one: usize) -> Arc<Self> {
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        let descriptors =
            limit.map_or(usize::MAX, |most| usize::try_from(most).unwrap_or(usize::MAX));
        let max = wanted.min(descriptors / 4 * 3).max(1);
        let of_one = of_one.min(max / 4 * 3).max(1);
        Arc::new(Self { max, of_one, inner: Mutex::default() })
    }

    /// Admits a connection, if need be in place of an idle one; `None` when there is none.
    pub(super) fn admit(
        self: &Arc<Self>,
        activity: Arc<Activity>,
        address: IpAddr,
    ) -> Option<Permit> {
        let address = client_network(address);
        let mut inner = self.inner.lock();
        let full_of_one = self.of_one <= inner.by_address.get(&address).copied().unwrap_or(0);
        if full_of_one || self.max <= inner.open.len() {
            let others = inner.open.iter().filter(|(_, (of, _))| !full_of_one || *of == address);
            let idle = others.filter_map(|(number, (_, one))| Some((one.idle_since()?, *number)));
            let (_, number) = idle.min()?;
            inner.remove(number)?.close();
        }
        let number = inner.next;
        inner.next += 1;
        inner.open.insert(number, (address, activity));
        *inner.by_address.entry(address).or_default() += 1;
        Some(Permit { connections: Arc::clone(self), number })
    }
}

impl Inner {
    fn remove(&mut self, number: u64) -> Option<Arc<Activity>> {
        let (address, activity) = self.open.remove(&number)?;
        if let Some(count) = self.by_address.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                self.by_address.remove(&address);
            }
        }
        Some(activity)
    }
}

/// What counts as one client: its IPv4 address, or the /64 network of its IPv6 address.
#[must_use]
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(six) => IpAddr::from((u128::from(six) & !u128::from(u64::MAX)).to_be_bytes()),
        four @ IpAddr::V4(_) => four,
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.connections.inner.lock().remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_distinguished_by_their_network() {
        let of = |text: &str| client_network(text.parse().unwrap()).to_string();
        assert_eq!(of("2001:db8:1:2:3:4:5:6"), "2001:db8:1:2::");
        assert_eq!(of("2001:db8:1:3::1"), "2001:db8:1:3::");
        assert_eq!(of("10.0.0.1"), "10.0.0.1");
        assert_eq!(of("::ffff:10.0.0.1"), "10.0.0.1");
    }
}
