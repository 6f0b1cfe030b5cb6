//! Binds listening sockets: addresses as in HAProxy, one socket for each worker thread, and an error if another process has a
//! port.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs};

use socket2::{Domain, Protocol, Socket, Type};
use tocsin_service::address;

use crate::config::{BindOptions, Config};
use crate::error::LbError;
use crate::sockets::Owner;
use crate::sockets::inherit::Inherited;

/// Bound sockets, each with the index of its address among all in the configuration: those of the frontends in order,
/// then those of the stats page. Sockets of one address share its connections.
#[derive(Debug, Default)]
pub struct Listeners(pub Vec<(usize, TcpListener)>);

impl Listeners {
    /// Binds all addresses of `config` that were not inherited: those of frontends once for each of `threads`.
    /// # Errors
    /// [`LbError::Listen`] names the first address that cannot be bound.
    pub(crate) fn take(
        config: &Config,
        threads: usize,
        inherited: &mut Inherited,
    ) -> Result<Self, LbError> {
        let held = inherited.addresses();
        let (mut listeners, mut missing) = (Listeners::default(), Vec::new());
        for (at, (owner, bind, backlog)) in Owner::all(config).into_iter().enumerate() {
            let sockets = inherited.take(&owner, bind);
            if sockets.is_empty() {
                missing.push((at, BindRequest::new(&owner, bind, threads, backlog)));
            }
            listeners.0.extend(sockets.into_iter().map(|s| (at, s)));
        }
        listeners.0.extend(bind_all(missing, &held)?);
        Ok(listeners)
    }

    /// The sockets with their owners.
    pub(crate) fn owned(self, config: &Config) -> Vec<(Owner, TcpListener)> {
        let owners = Owner::all(config);
        let owner = |at: usize| owners.get(at).map(|(owner, ..)| owner.clone());
        self.0.into_iter().filter_map(|(at, socket)| Some((owner(at)?, socket))).collect()
    }
}

fn listen_error(address: &str, source: io::Error) -> LbError {
    LbError::Listen { address: address.to_owned(), source }
}

/// Whether `bind` names the address of a socket.
pub(crate) fn fits(bind: &BindOptions, address: SocketAddr) -> bool {
    let same = |wanted: &SocketAddr| wanted.ip() == address.ip() && wanted.port() == address.port();
    resolve(&bind.address).is_ok_and(|all| all.iter().any(same))
}

/// An address to bind.
#[derive(Debug)]
pub(crate) struct BindRequest<'a> {
    bind: &'a BindOptions,
    /// Sockets that share its connections.
    count: usize,
    backlog: u32,
}

impl<'a> BindRequest<'a> {
    /// A frontend gets a socket for each of `threads`, the stats page one.
    pub(crate) fn new(owner: &Owner, bind: &'a BindOptions, threads: usize, backlog: u32) -> Self {
        let count = if owner.frontend.is_some() { threads.max(1) } else { 1 };
        BindRequest { bind, count, backlog }
    }
}

/// Binds all `requests`, each for its owner. First every address is bound once without sharing its port, since sockets that
/// share one would not fail if another process had it. Ports in `held` are not tested: sockets of this process have them.
/// # Errors
/// [`LbError::Listen`] names the first address that cannot be bound.
pub(crate) fn bind_all<T: Clone>(
    requests: Vec<(T, BindRequest<'_>)>,
    held: &[SocketAddr],
) -> Result<Vec<(T, TcpListener)>, LbError> {
    let mut free = Vec::<(T, BindRequest<'_>, SocketAddr)>::new();
    for (owner, BindRequest { bind, count, backlog }) in requests {
        let failed = |source| listen_error(&bind.address, source);
        for address in resolve(&bind.address).map_err(failed)? {
            if address.port() != 0 && free.iter().any(|(.., other)| *other == address) {
                let twice =
                    io::Error::new(io::ErrorKind::AddrInUse, "the address is configured twice");
                return Err(failed(twice));
            }
            if address.port() != 0 && !held.iter().any(|held| held.port() == address.port()) {
                open(address, bind.v6only, false).map_err(failed)?;
            }
            free.push((owner.clone(), BindRequest { bind, count, backlog }, address));
        }
    }
    let mut sockets = Vec::new();
    for (owner, BindRequest { bind, count, backlog }, mut address) in free {
        for _ in 0..count {
            let mut listen = || {
                let socket = open(address, bind.v6only, true)?;
                // For port 0 the system chooses the port, and all sockets of the address get the same.
                address = socket.local_addr()?.as_socket().unwrap_or(address);
                socket.listen(i32::try_from(backlog.max(128)).unwrap_or(i32::MAX))?;
                Ok(socket.into())
            };
            let socket = listen().map_err(|source| listen_error(&bind.address, source))?;
            sockets.push((owner.clone(), socket));
        }
    }
    Ok(sockets)
}

fn open(address: SocketAddr, v6only: bool, share: bool) -> io::Result<Socket> {
    let socket =
        Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(v6only || !address.ip().is_unspecified())?;
    }
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(share)?;
    socket.bind(&address.into()).map_err(|error| match error.kind() {
        io::ErrorKind::AddrNotAvailable => not_here(address),
        _ => error,
    })?;
    Ok(socket)
}

fn not_here(address: SocketAddr) -> io::Error {
    let family = if address.is_ipv6() { "ipv6" } else { "ipv4" };
    let why = format!(
        "this host does not have the address; if keepalived or the like moves it between hosts, set \
         net.{family}.ip_nonlocal_bind=1 with sysctl"
    );
    io::Error::new(io::ErrorKind::AddrNotAvailable, why)
}

/// Addresses of `*:9093` and `:9093` (all of IPv4), `[::]:9093` (both families), `HOST:PORT`.
fn resolve(text: &str) -> io::Result<Vec<SocketAddr>> {
    let bad =
        || io::Error::new(io::ErrorKind::InvalidInput, "not an address of the form HOST:PORT");
    let (host, port) = address::split(text).ok_or_else(bad)?;

    match host {
        "" | "*" => Ok(vec![(Ipv4Addr::UNSPECIFIED, port).into()]),
        "::" => Ok(vec![(Ipv6Addr::UNSPECIFIED, port).into()]),
        _ => {
            let mut addresses: Vec<_> = (host, port).to_socket_addrs()?.collect();
            addresses.dedup();
            Ok(addresses)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: &[&str]) {
        let got: Vec<_> = resolve(text).unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(got, expected, "{text}");
    }

    #[test]
    fn addresses_are_haproxys() {
        check("*:9093", &["0.0.0.0:9093"]);
        check(":9093", &["0.0.0.0:9093"]);
        check("[::]:9093", &["[::]:9093"]);
        check("127.0.0.1:1", &["127.0.0.1:1"]);
        assert!(resolve("9093").is_err());
        assert!(resolve("*:99999").is_err());
    }

    /// Binds all of these addresses, two sockets each.
    fn bind(texts: &[&str]) -> Result<Vec<SocketAddr>, LbError> {
        let all: Vec<_> = texts.iter().map(|text| BindOptions::new(text)).collect();
        let wanted = all.iter().map(|bind| ((), BindRequest { bind, count: 2, backlog: 16 }));
        let sockets = bind_all(wanted.collect(), &[])?;
        Ok(sockets.iter().map(|(_, socket)| socket.local_addr().unwrap()).collect())
    }

    #[track_caller]
    fn refused(texts: &[&str], why: &str) {
        let LbError::Listen { source, .. } = bind(texts).unwrap_err() else { panic!("{texts:?}") };
        assert!(source.to_string().contains(why), "{source}");
    }

    #[test]
    fn busy_port_is_found_though_sockets_share() {
        let wanted = BindOptions::new("127.0.0.1:0");
        let wanted = vec![((), BindRequest { bind: &wanted, count: 2, backlog: 16 })];
        let first = bind_all(wanted, &[]).unwrap();
        let address = first[0].1.local_addr().unwrap();
        assert_eq!(first[1].1.local_addr().unwrap(), address);
        refused(&[&address.to_string()], "in use");
    }

    /// As in HAProxy.
    #[test]
    fn one_port_can_be_bound_at_different_addresses() {
        let port = tocsin_testkit::free_port();
        for two in [["*", "[::]"], ["[::]", "*"], ["127.0.0.1", "[::]"], ["*", "127.0.0.1"]] {
            let two = two.map(|host| format!("{host}:{port}"));
            assert_eq!(bind(&[&two[0], &two[1]]).unwrap().len(), 4, "{two:?}");
        }
        refused(&[&format!("*:{port}"), &format!(":{port}")], "configured twice");
    }

    #[test]
    fn an_address_that_the_host_lacks_is_explained() {
        refused(&["203.0.113.1:9093"], "net.ipv4.ip_nonlocal_bind=1");
        refused(&["[2001:db8::1]:9093"], "net.ipv6.ip_nonlocal_bind=1");
    }
}
