//! Networks in which no receiver may be reached (`--receivers.deny-cidr`), so that a configured or
//! templated URL gives no access to the internal network.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::select_ok;
use rustix::net::sockopt;
use tocsin_service::host::Resolver;
use tocsin_service::network::Network;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use url::{Host, Url};

/// Denied networks; none by default.
#[derive(Debug, Default)]
pub struct Deny {
    networks: Vec<Network>,
    /// Takes the connections to hosts below `.test`.
    #[cfg(test)]
    pub(super) dialer: Option<Arc<dyn super::Dialer>>,
}

/// A text that is no network such as `10.0.0.0/8` or `fd00::/8`.
#[derive(Debug, thiserror::Error)]
#[error("{text:?} is not a valid network: use CIDR notation, such as 10.0.0.0/8")]
pub struct BadNetwork {
    text: String,
}

/// An address in a denied network.
#[derive(Debug, thiserror::Error)]
#[error("the address {0} is denied by --receivers.deny-cidr")]
pub(crate) struct Denied(IpAddr);

impl Deny {
    /// Parses networks such as `10.0.0.0/8`; an address alone is a network of one.
    /// # Errors
    /// On the first text that is no network.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Arc<Self>, BadNetwork> {
        let networks: Result<Vec<_>, _> = texts
            .into_iter()
            .map(|text| text.parse().map_err(|_| BadNetwork { text: text.to_owned() }))
            .collect();
        Ok(Arc::new(Self {
            networks: networks?,
            #[cfg(test)]
            dialer: None,
        }))
    }

    #[cfg(test)]
    pub(crate) fn simulated(dialer: Arc<dyn super::Dialer>) -> Arc<Self> {
        Arc::new(Self { networks: Vec::new(), dialer: Some(dialer) })
    }

    /// Whether no network is denied.
    pub(crate) fn is_empty(&self) -> bool {
        self.networks.is_empty()
    }

    /// Checks a URL's host if it is an address; names are checked when they are resolved.
    pub(crate) fn check(&self, url: &Url) -> Result<(), Denied> {
        match url.host() {
            Some(Host::Ipv4(address)) => self.check_address(IpAddr::V4(address)),
            Some(Host::Ipv6(address)) => self.check_address(IpAddr::V6(address)),
            Some(Host::Domain(_)) | None => Ok(()),
        }
    }

    /// Checks an address.
    pub(crate) fn check_address(&self, address: IpAddr) -> Result<(), Denied> {
        let denied = self.networks.iter().any(|network| network.contains(address));
        if denied { Err(Denied(address)) } else { Ok(()) }
    }

    /// Resolves a host to its allowed addresses.
    /// # Errors
    /// When the name does not resolve, or only to denied addresses.
    pub(crate) async fn lookup(
        &self,
        resolver: &Resolver,
        host: &str,
        port: u16,
    ) -> std::io::Result<Vec<SocketAddr>> {
        let mut allowed = Vec::new();
        let mut denied = None;
        let found = resolver.lookup(host, port).await.map_err(|error| {
            let text = error.to_string();
            let why = text.rsplit(": ").next().unwrap_or(&text).to_lowercase();
            std::io::Error::new(error.kind(), format!("lookup {host}: {why}"))
        })?;
        for address in found {
            match self.check_address(address.ip()) {
                Ok(()) => allowed.push(address),
                Err(error) => denied = Some(error),
            }
        }
        match denied {
            Some(error) if allowed.is_empty() => Err(std::io::Error::other(error)),
            _ => Ok(allowed),
        }
    }
}

impl Deny {
    /// Connects to a host at the first allowed address that answers. Addresses of the same IP version are tried one after another,
    /// each for an equal share of `limit`; those of the other version beside them after [`FALLBACK_DELAY`], or once they have failed.
    /// # Errors
    /// That of an address, or that there is none.
    pub(crate) async fn connect(
        &self,
        resolver: &Resolver,
        host: &str,
        port: u16,
        limit: Duration,
    ) -> std::io::Result<TcpStream> {
        /// Source: RFC 8305, section 5, and Go's `net.Dialer`.
        const FALLBACK_DELAY: Duration = Duration::from_millis(300);
        let found = self.lookup(resolver, host, port).await?;
        let is_first = |address: &SocketAddr| address.is_ipv4() == found[0].is_ipv4();
        let (first, others): (Vec<_>, Vec<_>) = found.iter().copied().partition(is_first);
        if others.is_empty() {
            return dial(&first, limit).await;
        }
        let (trying, failed) = oneshot::channel::<()>();
        let preferred = async {
            let found = dial(&first, limit).await;
            drop(trying);
            found
        };
        let fallback = async {
            let _either_way = tokio::time::timeout(FALLBACK_DELAY, failed).await;
            dial(&others, limit).await
        };
        select_ok([preferred.boxed(), fallback.boxed()]).await.map(|(stream, _)| stream)
    }
}

/// Whether the address may have been meant for the host, but has led into Tocsin's own image.
fn is_own_container(address: &SocketAddr, error: &std::io::Error) -> bool {
    error.kind() == std::io::ErrorKind::ConnectionRefused
        && address.ip().is_loopback()
        && tocsin_service::host::is_in_image()
}

/// Connects to the first of these addresses that answers.
async fn dial(addresses: &[SocketAddr], limit: Duration) -> std::io::Result<TcpStream> {
    let share = limit / u32::try_from(addresses.len().max(1)).unwrap_or(1);
    let mut last = std::io::Error::other("the host name has no address");
    for address in addresses {
        match tokio::time::timeout(share, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                stream.set_nodelay(true)?;
                notice_silence(&stream)?;
                return Ok(stream);
            }
            Ok(Err(error)) if is_own_container(address, &error) => {
                let text = "connection refused: a loopback address is the container itself";
                last = std::io::Error::new(error.kind(), text);
            }
            Ok(Err(error)) => last = error,
            Err(elapsed) => last = elapsed.into(),
        }
    }
    Err(last)
}

/// Sets timeouts that close a connection whose other end is gone.
fn notice_silence(stream: &TcpStream) -> std::io::Result<()> {
    const PROBE_EVERY: Duration = Duration::from_secs(15);
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, PROBE_EVERY)?;
    sockopt::set_tcp_keepintvl(stream, PROBE_EVERY)?;
    sockopt::set_tcp_keepcnt(stream, 3)?;
    Ok(sockopt::set_tcp_user_timeout(stream, 30_000)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(networks: &[&str], url: &str, allowed: bool) {
        let deny = Deny::parse(networks.iter().copied()).unwrap();
        let url = Url::parse(url).unwrap();
        assert_eq!(deny.check(&url).is_ok(), allowed, "{networks:?} {url}");
    }

    #[test]
    fn ssrf_by_receivers_ends_at_denied_networks() {
        check(&["10.0.0.0/8", "fd00::/8"], "http://10.1.2.3/", false);
        check(&["10.0.0.0/8", "fd00::/8"], "http://[fd12::1]/", false);
        check(&["10.0.0.0/8"], "http://11.0.0.1/", true);
        check(&["10.0.0.0/8"], "http://[::ffff:10.0.0.1]/", false);
        check(&["127.0.0.1"], "http://127.0.0.2/", true);
        check(&["0.0.0.0/0"], "http://192.0.2.1/", false);
        check(&[], "http://127.0.0.1/", true);
    }

    #[test]
    fn a_bad_network_is_named() {
        for text in ["10.0.0.0/33", "example.org", "10.0.0.0/-1", ""] {
            assert!(Deny::parse([text]).unwrap_err().to_string().contains(text), "{text}");
        }
    }

    #[tokio::test]
    async fn a_connection_notices_that_the_other_end_has_gone() {
        let listener = tocsin_testkit::async_listener().await;
        let port = listener.local_addr().unwrap().port();
        let stream = Deny::default()
            .connect(&Resolver::default(), "127.0.0.1", port, Duration::from_secs(5))
            .await;
        let stream = stream.unwrap();
        assert_eq!(sockopt::tcp_keepidle(&stream).unwrap(), Duration::from_secs(15));
        assert_eq!(sockopt::tcp_user_timeout(&stream).unwrap(), 30_000);
    }

    #[tokio::test]
    async fn a_name_that_does_not_resolve_is_an_error() {
        let error = Deny::default()
            .lookup(&Resolver::default(), "no such host", 80)
            .await
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("lookup no such host: "), "{error}");
    }

    #[tokio::test]
    async fn a_name_with_denied_addresses_alone_does_not_resolve() {
        let deny = Deny::parse(["127.0.0.0/8", "::1"]).unwrap();
        let error =
            deny.lookup(&Resolver::default(), "localhost", 80).await.unwrap_err().to_string();
        assert!(error.contains("denied"), "{error}");
    }
}
