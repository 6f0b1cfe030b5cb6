//! Chooses the proxy of a request, by URL and exceptions. Source: Go's `httpproxy` and prometheus/common's `ProxyConfig`.

use std::net::IpAddr;

use http::Uri;
use http::header::{HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use tocsin_service::network::Network;
use url::{Host, Url};

use super::{BuildError, secret_header};
use crate::config_reader::http::ProxyConfig;

/// The environment of the process; tests have another one.
pub(crate) fn environment(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Proxies of a configuration.
#[derive(Debug, Default)]
pub(crate) struct Proxies {
    /// For `http` URLs.
    http: Option<Intercept>,
    /// For `https` URLs.
    https: Option<Intercept>,
    /// `None`: the proxy serves all hosts, even this one.
    exceptions: Option<Exceptions>,
    /// Whether requests without TLS go through a tunnel, too.
    pub(super) always_tunnels: bool,
    /// Headers of CONNECT requests.
    pub(super) headers: HeaderMap,
}

impl Proxies {
    /// Reads the proxies of `config` or the environment.
    /// # Errors
    /// On a URL that no proxy can have, and on invalid headers.
    pub(crate) fn read(
        config: &ProxyConfig,
        env: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, BuildError> {
        let mut found = Self { headers: connect_headers(config)?, ..Self::default() };
        if config.from_environment {
            let either = |upper: &str| env(upper).or_else(|| env(&upper.to_lowercase()));
            let proxy = |name| either(name).map(|text| parse(&text)).transpose();
            (found.http, found.https) = (proxy("HTTP_PROXY")?, proxy("HTTPS_PROXY")?);
            found.exceptions = Some(Exceptions::parse(&either("NO_PROXY").unwrap_or_default()));
        } else if let Some(url) = &config.url {
            let proxy = Some(parse(url.as_str())?);
            (found.http, found.https) = (proxy.clone(), proxy);
            let list = Some(&config.no_proxy).filter(|list| !list.is_empty());
            found.exceptions = list.map(|list| Exceptions::parse(list));
        }
        Ok(found)
    }

    /// For gRPC, which no proxy forwards: all goes through tunnels of the proxy for `https`.
    pub(crate) fn tunnels(self) -> Self {
        Self { http: self.https.clone(), always_tunnels: true, ..self }
    }

    /// Whether `no_proxy` exempts a URL.
    pub(crate) fn is_exempt(no_proxy: &str, url: &Url) -> bool {
        let target = url.host_str().zip(url.port_or_known_default());
        !no_proxy.is_empty()
            && target.is_some_and(|(host, port)| Exceptions::parse(no_proxy).hold(host, port))
    }

    /// The proxy for a URL.
    pub(super) fn intercept(&self, to: &Uri) -> Option<&Intercept> {
        let (proxy, usual) = match to.scheme_str() {
            Some("https") => (self.https.as_ref()?, 443),
            _ => (self.http.as_ref()?, 80),
        };
        let (host, port) = (to.host()?, to.port_u16().unwrap_or(usual));
        let direct = self.exceptions.as_ref().is_some_and(|list| list.hold(host, port));
        (!direct).then_some(proxy)
    }
}

/// Parses the address of a proxy, which is HTTP without a scheme.
fn parse(text: &str) -> Result<Intercept, BuildError> {
    const SCHEMES: [&str; 5] = ["https", "socks4", "socks4a", "socks5", "socks5h"];
    let (scheme, place) = text.split_once("://").unwrap_or(("http", text));
    let scheme = scheme.to_lowercase();
    let scheme = if SCHEMES.contains(&&*scheme) { &scheme } else { "http" };
    let url = Url::parse(&format!("{scheme}://{place}"))
        .map_err(|error| BuildError::new("proxy", error))?;
    let proxy = Matcher::builder().all(String::from(url)).build_lossy();
    let proxy = proxy.intercept(&Uri::from_static("http://any.invalid/"));
    proxy.ok_or_else(|| BuildError::plain("proxy: the address has no host"))
}

/// Hosts without a proxy: this one and those of a list.
#[derive(Debug)]
struct Exceptions(Vec<Exception>);

/// An exception, for all ports unless it has one.
#[derive(Debug)]
struct Exception {
    hosts: Hosts,
    port: String,
}

#[derive(Debug)]
enum Hosts {
    All,
    Network(Network),
    /// A suffix of host names that begins with a dot; `or_itself`: also the host without the dot.
    Domain {
        end: String,
        or_itself: bool,
    },
}

impl Hosts {
    fn domain(text: &str) -> Option<Self> {
        let text = text.strip_prefix('*').filter(|rest| rest.starts_with('.')).unwrap_or(text);
        let name = text.strip_prefix('.').unwrap_or(text);
        let ascii = match Host::parse(name) {
            Ok(Host::Domain(ascii)) => ascii,
            _ => name.to_owned(),
        };
        (!name.is_empty())
            .then(|| Self::Domain { end: format!(".{ascii}"), or_itself: name == text })
    }
}

impl Exceptions {
    /// Parses `no_proxy`: addresses, networks and names, with or without a port. `x.org` is that host and its subdomains, `.x.org` and
    /// `*.x.org` only the subdomains, `*` every host.
    fn parse(list: &str) -> Self {
        let entries = list.split(',').map(|entry| entry.trim().to_lowercase());
        Self(entries.filter_map(|entry| Exception::parse(&entry)).collect())
    }

    fn hold(&self, host: &str, port: u16) -> bool {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let address = host.parse::<IpAddr>().ok().map(|address| address.to_canonical());
        host == "localhost"
            || address.is_some_and(|address| address.is_loopback())
            || self.0.iter().any(|exception| exception.holds(host, address, port))
    }
}

impl Exception {
    fn parse(entry: &str) -> Option<Self> {
        let (host, port) = match entry.strip_prefix('[').and_then(|rest| rest.split_once("]:")) {
            Some(parts) => parts,
            // With more colons it is an IPv6 address.
            None => match entry.split_once(':') {
                Some((host, port)) if !port.contains(':') => (host, port),
                _ => (entry, ""),
            },
        };
        let hosts = match host.parse() {
            Ok(network) => Hosts::Network(network),
            Err(_) if host == "*" => Hosts::All,
            Err(_) => Hosts::domain(host)?,
        };
        Some(Self { hosts, port: port.to_owned() })
    }

    fn holds(&self, host: &str, address: Option<IpAddr>, port: u16) -> bool {
        let hosts = match (&self.hosts, address) {
            (Hosts::All, _) => true,
            (Hosts::Network(network), Some(address)) => network.contains(address),
            (Hosts::Domain { end, or_itself }, None) => {
                host.ends_with(end) || (*or_itself && *host == end[1..])
            }
            _ => false,
        };
        hosts && (self.port.is_empty() || self.port == port.to_string())
    }
}

fn connect_headers(config: &ProxyConfig) -> Result<HeaderMap, BuildError> {
    let mut headers = HeaderMap::new();
    for (name, values) in &config.connect_headers {
        let bad = || {
            BuildError::plain(format!("proxy_connect_header: {name} is not a valid HTTP header"))
        };
        let key = HeaderName::from_bytes(name.as_bytes()).map_err(|_| bad())?;
        for value in values {
            headers.append(key.clone(), secret_header(value.reveal()).map_err(|_| bad())?);
        }
    }
    headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(crate::version::USER_AGENT));
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(config: &ProxyConfig, env: &[(&str, &str)]) -> Proxies {
        let lookup = |name: &str| {
            env.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        };
        Proxies::read(config, &lookup).unwrap()
    }

    #[test]
    fn the_environment_counts_only_when_asked_for() {
        let env = [("HTTP_PROXY", "http://one.test:1"), ("https_proxy", "two.test:2")];
        let way = |proxies: &Proxies, to: &str| {
            proxies.intercept(&to.parse().unwrap()).map(|proxy| proxy.uri().to_string())
        };
        let none = read(&ProxyConfig::default(), &env);
        assert_eq!((way(&none, "http://x.org"), way(&none, "https://x.org")), (None, None));
        let asked = ProxyConfig { from_environment: true, ..ProxyConfig::default() };
        let found = read(&asked, &env);
        assert_eq!(way(&found, "http://x.org").unwrap(), "http://one.test:1/");
        assert_eq!(way(&found, "https://x.org").unwrap(), "http://two.test:2/");
        assert_eq!(way(&found, "http://localhost"), None);
        let none = read(&asked, &[]);
        assert_eq!((way(&none, "http://x.org"), way(&none, "https://x.org")), (None, None));
    }

    #[track_caller]
    fn check(list: &str, direct: &str, others: &str) {
        let exceptions = Exceptions::parse(list);
        for (places, expected) in [(direct, true), (others, false)] {
            for place in places.split_whitespace() {
                let (host, port) = place.rsplit_once(':').unwrap();
                let found = exceptions.hold(host, port.parse().unwrap());
                assert_eq!(found, expected, "{place} in {list:?}");
            }
        }
    }

    #[test]
    fn exceptions_are_gos() {
        check(
            "corp.org",
            "corp.org:443 a.corp.org:80 x.a.corp.org:80",
            "mycorp.org:443 corp.org.uk:80",
        );
        check(".corp.org", "a.corp.org:80 b.a.corp.org:80", "corp.org:80");
        check("*.corp.org", "a.corp.org:80", "corp.org:80 x.org:80");
        check("corp.org:8080, x.org", "a.corp.org:8080 x.org:1", "corp.org:80");
        check("bücher.org", "xn--bcher-kva.org:80", "b.org:80");
        check("10.0.0.0/8, 192.0.2.1:80", "10.1.2.3:443 192.0.2.1:80", "192.0.2.1:443 11.0.0.1:80");
        check(
            "2001:db8::/32,[2001:db9::1]:80",
            "[2001:db8::1]:443 [2001:db9::1]:80",
            "[2001:db9::1]:443",
        );
        check("2001:db9::1", "[2001:db9::1]:443", "[2001:db9::2]:443");
        check("*", "x.org:80 192.0.2.1:80", "");
        check(" ,.,:80,*.", "localhost:80 127.0.0.2:80 [::1]:80", "x.org:80 a.localhost:80");
    }

    #[test]
    fn a_proxy_speaks_http_unless_it_says_otherwise() {
        let address = |text| parse(text).map(|proxy| proxy.uri().to_string());
        for (text, expected) in [
            ("a:3128", "http://a:3128/"),
            ("//a", "http://a/"),
            ("HTTPS://u:p@a:1/x?y", "https://a:1/"),
            ("socks5h://a", "socks5h://a/"),
            ("ftp://a:1", "http://a:1/"),
        ] {
            assert_eq!(address(text).unwrap(), expected, "{text}");
        }
        for bad in ["", "http://", "http://u:secret@a:99999"] {
            let error = super::super::report(&address(bad).unwrap_err());
            assert!(error.starts_with("proxy: ") && !error.contains("secret"), "{error}");
        }
        assert_eq!(parse("socks5://u:p%40@a").unwrap().raw_auth(), Some(("u", "p@")));
    }

    #[test]
    fn a_header_that_is_none_is_refused() {
        let headers = vec![("a b".to_owned(), vec!["x".into()])];
        let config = ProxyConfig { connect_headers: headers, ..ProxyConfig::default() };
        let error = Proxies::read(&config, &|_| None).err().unwrap().to_string();
        assert_eq!(error, "proxy_connect_header: a b is not a valid HTTP header");
    }
}
