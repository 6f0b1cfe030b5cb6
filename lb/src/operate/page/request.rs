//! Requests to the stats listener.

use pingora_core::protocols::http::v1::server::HttpSession;
use tocsin_service::address::without_port;

use crate::config::StatsOptions;

/// Longest form or JSON text, in bytes.
const BODY_MAX: usize = 16 << 10;
/// Bounds the length of relative links.
const DEPTH_MAX: usize = 32;

#[derive(Clone, Debug)]
pub(super) struct StatsRequest<'a> {
    pub method: &'a str,
    /// Without query and modifiers.
    pub path: &'a str,
    /// HAProxy's words after `;`.
    pub modifiers: Vec<&'a str>,
    pub query: &'a str,
    /// See [`depth`].
    pub depth: usize,
}

impl<'a> StatsRequest<'a> {
    /// Modifiers may stand before the query or after it, and the page's path may end with a slash.
    pub(super) fn parse(options: &'a StatsOptions, method: &'a str, target: &'a str) -> Self {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let (mut paths, mut queries) = (path.split(';'), query.split(';'));
        let (path, query) = (paths.next().unwrap_or_default(), queries.next().unwrap_or_default());
        let is_page = path.strip_suffix('/').is_some_and(|path| path == options.uri);
        let path = if is_page { &options.uri } else { path };
        StatsRequest {
            method,
            path,
            modifiers: paths.chain(queries).collect(),
            query,
            depth: depth(target),
        }
    }
}

/// How many directories a target is below the root.
pub(super) fn depth(target: &str) -> usize {
    let path = target.split_once('?').map_or(target, |(path, _)| path);
    path.matches('/').count().saturating_sub(1).min(DEPTH_MAX)
}

/// Whether `Host` names the listener; a port does not matter.
pub(super) fn is_known_host(hosts: &[String], given: &[u8]) -> bool {
    let given = String::from_utf8_lossy(given);
    hosts.is_empty() || hosts.iter().any(|known| known.eq_ignore_ascii_case(without_port(&given)))
}

/// The target with the page's own path in place of an alias; modifiers stay.
pub(super) fn unaliased(options: &StatsOptions, target: &str) -> String {
    let rest = options.alias.iter().find_map(|alias| {
        let rest = target.strip_prefix(alias.as_str())?;
        let rest = rest.strip_prefix('/').unwrap_or(rest);
        (rest.is_empty() || rest.starts_with(';')).then_some(rest)
    });
    rest.map_or(target.to_owned(), |rest| format!("{}{rest}", options.uri))
}

/// Nothing when the body is too long.
pub(super) async fn read_body(session: &mut HttpSession) -> Option<String> {
    let mut body = Vec::new();
    while let Ok(Some(piece)) = session.read_body_bytes().await {
        body.extend_from_slice(&piece);
        if body.len() > BODY_MAX {
            return None;
        }
    }
    Some(String::from_utf8_lossy(&body).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_and_host_names_are_known() {
        let options = StatsOptions {
            alias: vec!["/haproxy?stats".to_owned()],
            hosts: vec!["lb.example".to_owned()],
            ..StatsOptions::default()
        };
        assert_eq!(unaliased(&options, "/haproxy?stats;csv"), "/stats;csv");
        assert_eq!(unaliased(&options, "/haproxy?statsx"), "/haproxy?statsx");
        assert_eq!(unaliased(&options, "/haproxy?stats/;csv"), "/stats;csv");
        assert_eq!(unaliased(&options, "/haproxy?stats/"), "/stats");
        assert_eq!(unaliased(&options, "/haproxy?stats/x"), "/haproxy?stats/x");
        let known = |host: &str| is_known_host(&options.hosts, host.as_bytes());
        assert!(known("LB.example") && known("lb.example:8404"));
        assert!(!known("evil.example:8404") && !known(""));
    }

    #[test]
    fn modifiers_may_follow_path_slash_or_query() {
        let options = StatsOptions::default();
        for target in ["/stats;csv;up?scope=x", "/stats/;csv;up?scope=x", "/stats?scope=x;csv;up"] {
            let request = StatsRequest::parse(&options, "GET", target);
            let parts = (request.path, request.modifiers.as_slice(), request.query);
            assert_eq!(parts, ("/stats", ["csv", "up"].as_slice(), "scope=x"), "{target}");
        }
        assert_eq!(StatsRequest::parse(&options, "GET", "/stats/x").path, "/stats/x");
    }
}
