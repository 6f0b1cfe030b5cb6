//! Addresses of the form `HOST:PORT`.

/// The host, without the brackets of an IPv6 address, and the port. The host may be empty.
#[must_use]
pub fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;

    Some((host.trim_start_matches('[').trim_end_matches(']'), port.parse().ok()?))
}

/// The value of a `Host` header without its port. An IPv6 address keeps its brackets.
#[must_use]
pub fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_ports_are_split() {
        assert_eq!(split("a.example:9094"), Some(("a.example", 9094)));
        assert_eq!(split(":9094"), Some(("", 9094)));
        assert_eq!(split("[::1]:1"), Some(("::1", 1)));
        assert_eq!(split("a.example"), None);
        assert_eq!(split("a:x"), None);
    }

    #[test]
    fn a_host_header_loses_only_its_port() {
        assert_eq!(["a:80", "[::1]:80", "[::1]"].map(without_port), ["a", "[::1]", "[::1]"]);
    }
}
