//! Addresses as HAProxy writes them, in the form of `lb.yml`.

use super::line::UnconvertedLine;
use super::traffic;

/// Most ports of one range: each becomes an address of its own.
const PORTS_MAX: usize = 100;

/// Which addresses a name or `*` may stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Family {
    Any,
    V4,
    V6,
}

/// `[FAMILY@]HOST[:PORT]`; the last colon begins the port, also behind an IPv6 address without brackets.
#[derive(Debug)]
struct Address<'a> {
    family: Family,
    host: &'a str,
    port: Option<&'a str>,
}

impl<'a> Address<'a> {
    fn read(text: &'a str) -> Result<Self, UnconvertedLine> {
        let (family, rest) = match text.split_once('@') {
            None if text.starts_with('/') => {
                return traffic("Unix sockets are not supported; use HOST:PORT");
            }
            None => (Family::Any, text),
            Some(("tcp" | "udp", rest)) => (Family::Any, rest),
            Some(("ipv4" | "tcp4" | "udp4", rest)) => (Family::V4, rest),
            Some(("ipv6" | "tcp6" | "udp6", rest)) => (Family::V6, rest),
            Some((kind, _)) => {
                return traffic(&format!("{kind}@ addresses are not supported; use HOST:PORT"));
            }
        };
        let (host, port) = match rest.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
            _ => (rest, None),
        };
        let host = host.strip_circumfix('[', ']').unwrap_or(host);
        Ok(Address { family, host, port })
    }

    /// The host as it stands before a port.
    fn host(&self) -> Result<String, UnconvertedLine> {
        let is_ip = self.host.parse::<std::net::IpAddr>().is_ok();
        match (self.family, self.host) {
            (Family::V6, "" | "*") => Ok("[::]".to_owned()),
            (Family::Any, "") => Ok(String::new()),
            (_, "" | "*") => Ok("*".to_owned()),
            (_, host) if host.contains(':') => Ok(format!("[{host}]")),
            (Family::Any, host) => Ok(host.to_owned()),
            (_, host) if is_ip => Ok(host.to_owned()),
            _ => traffic(
                "a host name cannot have an IPv4 or IPv6 prefix; remove the prefix, or use an IP \
                 address",
            ),
        }
    }
}

/// The addresses of a `bind`: several at commas, and one for each port of a range.
pub(super) fn to_listen_on(text: &str) -> Result<Vec<String>, UnconvertedLine> {
    let mut all = Vec::new();
    for text in text.split(',') {
        let address = Address::read(text)?;
        let (host, port) = (address.host()?, address.port.unwrap_or_default());
        let (first, last) = port.split_once('-').unwrap_or((port, port));
        let (Ok(first), Ok(last)) = (first.parse::<u16>(), last.parse::<u16>()) else {
            return traffic("the address has no valid port; use HOST:PORT or *:PORT");
        };
        if first > last || usize::from(last - first) >= PORTS_MAX {
            return traffic(&format!(
                "the port range is empty or too large; use 1 to {PORTS_MAX} ports"
            ));
        }
        all.extend((first..=last).map(|port| format!("{host}:{port}")));
    }
    Ok(all)
}

/// The address of a server, `HOST:PORT`, or `HOST` alone where the port is that of the clients.
pub(super) fn of_server(text: &str) -> Result<(String, Option<&str>), UnconvertedLine> {
    let address = Address::read(text)?;
    let host = address.host()?;
    if ["", "*", "[::]"].contains(&&*host) {
        return traffic(
            "forwarding to the client's original destination is not supported; specify the \
             server's host",
        );
    }
    match address.port {
        Some(port) if port.starts_with(['+', '-']) => traffic(
            "a port relative to the client's destination port is not supported; specify a fixed \
             port",
        ),
        Some(port) => Ok((format!("{host}:{port}"), Some(port))),
        None => Ok((host, None)),
    }
}

/// The address of a syslog server.
pub(super) fn of_log(text: &str) -> Result<String, UnconvertedLine> {
    let address = Address::read(text)?;
    let port = address.port.filter(|port| !port.is_empty()).unwrap_or("514");
    Ok(format!("{}:{port}", address.host()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// On what Debian's HAProxy 2.6 listens, as `ss` shows it, and what is written to `lb.yml`.
    #[test]
    fn addresses_are_those_of_haproxy() {
        for (bind, haproxy, ours) in [
            ("*:80", "0.0.0.0:80", "*:80"),
            (":80", "0.0.0.0:80", ":80"),
            (":::80", "*:80", "[::]:80"),
            ("[::]:80", "*:80", "[::]:80"),
            ("ipv4@:80", "0.0.0.0:80", "*:80"),
            ("ipv4@*:80", "0.0.0.0:80", "*:80"),
            ("ipv6@:80", "*:80", "[::]:80"),
            ("ipv6@*:80", "*:80", "[::]:80"),
            ("ipv6@:::80", "*:80", "[::]:80"),
            ("ipv6@[::1]:80", "[::1]:80", "[::1]:80"),
            ("tcp@:80", "0.0.0.0:80", ":80"),
            ("tcp6@:80", "*:80", "[::]:80"),
            ("::1:80", "[::1]:80", "[::1]:80"),
            ("localhost:80", "127.0.0.1:80", "localhost:80"),
            (":80-82", "0.0.0.0:80 0.0.0.0:81 0.0.0.0:82", ":80 :81 :82"),
            (":80,:::80", "*:80 0.0.0.0:80", ":80 [::]:80"),
            ("80", "missing port specification", "no valid port"),
            ("ipv6@localhost:80", "invalid address", "IPv4 or IPv6 prefix"),
            ("inet@:80", "invalid address", "inet@ addresses"),
            ("/run/x.sock", "/run/x.sock", "Unix sockets"),
            ("abns@x", "@x", "abns@ addresses"),
            (":1-9999", "0.0.0.0:1 …", "too large"),
        ] {
            match to_listen_on(bind) {
                Ok(all) => assert_eq!(all.join(" "), ours, "{bind}, HAProxy: {haproxy}"),
                Err(left) => assert!(left.why.contains(ours), "{bind}: {}", left.why),
            }
        }
    }

    #[test]
    fn servers_have_hosts() {
        let read = |text| of_server(text).map(|(address, _)| address).map_err(|left| left.why);
        assert_eq!(read("10.0.0.1:80").unwrap(), "10.0.0.1:80");
        assert_eq!(read("ipv4@10.0.0.1:80").unwrap(), "10.0.0.1:80");
        assert_eq!(read("2001:db8::1:80").unwrap(), "[2001:db8::1]:80");
        assert_eq!(read("[2001:db8::1]:80").unwrap(), "[2001:db8::1]:80");
        assert_eq!(read("am.example").unwrap(), "am.example");
        assert!(read("10.0.0.1:+1").unwrap_err().contains("the client's"));
        assert!(read("*:80").unwrap_err().contains("the client's"));
        assert!(read("unix@/run/x").unwrap_err().contains("unix@"));
    }
}
