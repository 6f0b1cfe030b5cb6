//! The URL of the watchdog.

use tocsin_service::address;

/// `HOST:PORT`, path, and whether it is https.
pub(crate) fn parts(url: &str) -> Option<(String, &str, bool)> {
    let (rest, is_tls) = match (url.strip_prefix("http://"), url.strip_prefix("https://")) {
        (Some(rest), _) => (rest, false),
        (_, Some(rest)) => (rest, true),
        _ => return None,
    };
    let (host, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
    let legal = |t: &str| !t.is_empty() && t.bytes().all(|b| (0x21..0x7f).contains(&b));
    if !legal(host) || !legal(path) || host.contains('@') {
        return None;
    }
    let has_port = address::split(host).is_some();
    let port = if is_tls { 443 } else { 80 };
    let host = if has_port { host.to_owned() } else { format!("{host}:{port}") };
    Some((host, path, is_tls))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_taken_apart() {
        let own = |host: &str, path, tls| Some((host.to_owned(), path, tls));
        assert_eq!(parts("http://a/b?c"), own("a:80", "/b?c", false));
        assert_eq!(parts("https://a:8443"), own("a:8443", "/", true));
        assert_eq!(parts("ftp://a"), None);
        assert_eq!(parts("http://u:p@a/"), None);
        assert_eq!(parts("http://a b/"), None);
    }
}
