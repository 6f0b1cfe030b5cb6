//! What HAProxy puts together at each request out of several sections, and we say in one of them.

use super::bind::BindLine;
use super::line::{LeftKind, UnconvertedLine};
use super::proxy::{
    Auth, Connections, ForwardForOption, OWN_HEALTH, Proxy, SectionKind, TWO_LISTS,
};
use super::{Nodes, Settings};

/// Why a page is left out.
pub(super) const BESIDE_TRAFFIC: &str = "the stats dashboard is omitted, because it needs a port \
                                         of its own; set stats.bind in lb.yml";

/// What the stats listener is for.
#[derive(Debug, Default)]
pub(super) struct StatsSection {
    /// The section that was the page.
    pub(super) page: Option<Proxy>,
    /// Addresses where there were metrics alone.
    pub(super) metrics: Vec<BindLine>,
}

/// Takes out the sections that are there for the page or for metrics: the first page with an address is ours.
pub(super) fn page(proxies: &mut Vec<Proxy>) -> (StatsSection, Vec<UnconvertedLine>) {
    let is_page = |p: &Proxy| {
        let answers = p.stats.enabled || !p.metrics.is_empty();
        answers && p.servers.is_empty() && p.default_backend.is_none()
    };
    let fronts = proxies.iter().filter(|p| p.kind != SectionKind::Backend);
    let monitored: Vec<_> = fronts.filter(|p| p.monitor_uri.is_some()).cloned().collect();

    let (mut pages, others): (Vec<_>, _) = std::mem::take(proxies).into_iter().partition(is_page);
    *proxies = others;
    let (mut stats, mut left) = (StatsSection::default(), Vec::new());
    // Metrics behind a password are a page of their own, if there is no other.
    pages.sort_by_key(|page| !page.stats.enabled);
    for other in pages {
        if other.binds.is_empty() {
            left.push(other.note(LeftKind::Operation, BESIDE_TRAFFIC));
        } else if !other.stats.enabled && other.auth.is_none() {
            stats.metrics.extend(other.binds);
        } else if stats.page.is_some() {
            left.push(other.note(
                LeftKind::Traffic,
                "only one stats dashboard is supported; merge this section into the first stats \
                 section",
            ));
        } else {
            stats.page = Some(other);
        }
    }
    if let Some(page) = &mut stats.page
        && let Some((realm, users)) = page.auth.take()
    {
        if page.stats.users.is_empty() {
            (page.stats.realm, page.stats.users) = (Some(realm), users);
        } else {
            page.lacks = true;
            left.push(page.note(LeftKind::Traffic, TWO_LISTS));
        }
    }

    left.extend(lost_monitors(&monitored, stats.page.as_ref()));
    left.extend(stats.page.as_ref().and_then(guarded_metrics));
    (stats, left)
}

/// Only the page's section keeps its `monitor-uri`.
fn lost_monitors(monitored: &[Proxy], page: Option<&Proxy>) -> Vec<UnconvertedLine> {
    let others = monitored.iter().filter(|proxy| page.is_none_or(|page| page.at != proxy.at));
    let mut lines: Vec<_> = others.map(|proxy| proxy.monitor_at.clone()).collect();
    // Sections may share the line of their `defaults`.
    lines.dedup();

    let left = |(number, line)| UnconvertedLine {
        number,
        line,
        why: OWN_HEALTH.to_owned(),
        kind: LeftKind::Traffic,
    };
    lines.into_iter().map(left).collect()
}

/// Reports metrics that get the page's password because lines were left out.
fn guarded_metrics(page: &Proxy) -> Option<UnconvertedLine> {
    let why = "the metrics now require the stats dashboard's password; to serve them without one, \
               set stats.public_metrics";
    let is_guarded =
        !page.metrics.is_empty() && !page.public_metrics && !page.stats.users.is_empty();
    (is_guarded && page.lacks).then(|| page.note(LeftKind::Adapted, why))
}

/// Where all sections log: what those say that have clients. Without any, requests were not logged, and only what happens to servers is logged.
pub(super) fn logs(
    global: &[Settings],
    proxies: &[Proxy],
) -> (Vec<Settings>, Vec<UnconvertedLine>) {
    let targets = |proxy: &Proxy| -> Vec<Settings> {
        let global = if proxy.logs_globally { global } else { &[] };
        global.iter().chain(&proxy.logs).cloned().collect()
    };
    let fronts: Vec<_> = proxies.iter().filter(|p| p.kind != SectionKind::Backend).collect();
    let mut all = Vec::new();
    for target in fronts.iter().flat_map(|p| targets(p)) {
        if !all.contains(&target) {
            all.push(target);
        }
    }
    if all.is_empty() {
        let stdout = [vec![("to", "stdout".to_owned())]];
        let of_process = if global.is_empty() { &stdout[..] } else { global };
        let quiet = of_process.iter().map(|target| {
            let kept = target.iter().filter(|(key, _)| *key != "level").cloned();
            kept.chain([("level", "notice".to_owned())]).collect()
        });
        let why = "request logging stays off, as in the HAProxy configuration; to log requests, \
                   remove `level: notice` from global.log in lb.yml";
        let kind = LeftKind::Adapted;
        let told = UnconvertedLine { number: 0, line: String::new(), why: why.to_owned(), kind };
        let told = if fronts.is_empty() { Vec::new() } else { vec![told] };
        return (quiet.collect(), told);
    }
    let others = fronts.iter().filter(|p| targets(p).len() != all.len());
    let why = "all frontends share the log targets, so this section's requests are logged to \
               every target";
    let left = others.map(|p| p.note(LeftKind::Adapted, why)).collect();
    (all, left)
}

/// Gives frontends what their backends say of clients, and backends what their frontends say of servers.
pub(super) fn join(proxies: &mut [Proxy], nodes: &Nodes) -> Vec<UnconvertedLine> {
    let said = proxies.to_vec();
    let mut left = Vec::new();
    for (at, front) in said.iter().enumerate() {
        let is_next =
            |p: &Proxy| p.kind != SectionKind::Frontend && front.leads_to() == Some(&p.name);
        let Some(next) = said.iter().position(is_next) else { continue };
        let back = &said[next];
        if front.connections.is_some_and(|c| c != Connections::All) {
            let own = &mut proxies[next].connections;
            *own = own.filter(|c| *c == Connections::None).or(Some(Connections::Clients));
        }
        let mut note = |kind, why: &str| left.push(front.note(kind, why));
        proxies[at].forward_for = forward_for(front, back);
        proxies[at].tells_proto = forwarded_proto(front, back, &mut note);
        proxies[at].auth = auth(front, back, nodes, &mut note);
    }
    left
}

/// Each may ask for the header; the backend's name for it comes first.
fn forward_for(front: &Proxy, back: &Proxy) -> Option<ForwardForOption> {
    let (Some(one), Some(other)) = (&front.forward_for, &back.forward_for) else {
        return front.forward_for.clone().or(back.forward_for.clone());
    };
    let mut except = one.except.clone();
    except.extend(other.except.iter().filter(|e| !one.except.contains(e)).cloned());
    Some(ForwardForOption { if_none: one.if_none && other.if_none, except, ..other.clone() })
}

/// Whether servers get the protocol that clients used: all of them do, or none.
fn forwarded_proto(front: &Proxy, back: &Proxy, note: &mut impl FnMut(LeftKind, &str)) -> bool {
    // For each kind of address that there is, whether HAProxy tells the truth, if anything.
    let mut told = Vec::new();
    for (tls, truth) in ["http", "https"].into_iter().enumerate() {
        if front.binds.iter().any(|b| b.tls.is_empty() == (tls == 0)) {
            let said = back.forwarded_proto[tls].as_ref().or(front.forwarded_proto[tls].as_ref());
            told.push(said.map(|said| said == truth));
        }
    }
    if told.contains(&Some(false)) {
        note(
            LeftKind::Traffic,
            "X-Forwarded-Proto can only report the protocol that the client really used; correct \
             or remove the set-header rule",
        );
        return false;
    }
    let is_told = told.contains(&Some(true));
    if is_told && told.contains(&None) {
        note(LeftKind::Adapted, "X-Forwarded-Proto is sent for all clients, with and without TLS");
    }
    is_told
}

/// Users of either section: where both have some, HAProxy asks for both.
fn auth(
    front: &Proxy,
    back: &Proxy,
    nodes: &Nodes,
    note: &mut impl FnMut(LeftKind, &str),
) -> Option<Auth> {
    if let (Some((_, users)), Some((_, others))) = (&front.auth, &back.auth)
        && users != others
    {
        note(LeftKind::Traffic, TWO_LISTS);
    }
    let auth = front.auth.clone().or(back.auth.clone());
    if auth.is_some() {
        let kind = if nodes.have_users { LeftKind::Traffic } else { LeftKind::Adapted };
        note(
            kind,
            "the clients' passwords are not passed on to the servers; require passwords on either \
             the balancer or the nodes, not on both",
        );
    }
    auth
}

#[cfg(test)]
mod tests {
    use super::super::{convert, convert_for};
    use super::*;

    const HASH: &str = "$2b$10$abcdefghijklmnopqrstuu5Tz0eyRXa8p1J0nGv7kF8tqQkMeSmIa";

    /// Two lists of users, and one whose passwords cannot be carried.
    fn lists() -> String {
        format!(
            "userlist u\n user ann password {HASH}\nuserlist v\n user bob password {HASH}\n\
             userlist w\n user eve password $6$x\n"
        )
    }

    /// Looks for some of the YAML, and for a reason of this kind, or for none at all.
    #[track_caller]
    fn compare(text: &str, yaml: &str, told: Option<(LeftKind, &str)>) {
        let mut converted = convert(&format!("{}{text}", lists()));
        converted.left.retain(|left| left.line != "user eve password $6$x");
        assert!(converted.yaml.contains(yaml), "{text}{}", converted.yaml);
        let Some((kind, why)) = told else {
            return assert_eq!(converted.left, [], "{text}");
        };
        let is_told = converted.left.iter().any(|l| l.kind == kind && l.why.contains(why));
        assert!(is_told, "{text}{:?}", converted.left);
    }

    /// What becomes of these lines in a frontend and its backend.
    #[track_caller]
    fn check(front: &str, back: &str, yaml: &str, told: Option<(LeftKind, &str)>) {
        let text = format!(
            "defaults\n mode http\n log stdout local0\nfrontend f\n bind :9093\n {front}\n default_backend b\n\
             backend b\n {back}\n server a 10.0.0.1:9093\n"
        );
        compare(&text, yaml, told);
    }

    #[test]
    fn either_section_may_ask_for_a_header() {
        let both = "{enabled: true, if_none: false";
        check("", "", "{enabled: false", None);
        check("", "option forwardfor", both, None);
        check("option forwardfor if-none", "option forwardfor", both, None);
        check(
            "option forwardfor header X-A except 10.0.0.0/8",
            "option forwardfor header X-B except 127.0.0.0/8",
            "header: \"X-B\", except: [\"10.0.0.0/8\", \"127.0.0.0/8\"]}",
            None,
        );
        check("option forwardfor header X-A", "", "header: \"X-A\"", None);
    }

    #[test]
    fn forwarded_proto_tells_the_truth_or_nothing() {
        let set = |rest| format!("http-request set-header X-Forwarded-Proto {rest}");
        let untrue = Some((LeftKind::Traffic, "can only report the protocol"));
        let sent = "  - name: f\n    forwarded_proto: true\n";
        let not_sent = "  - name: f\n    bind";
        check(&set("https"), "", not_sent, untrue);
        check("", &set("https"), not_sent, untrue);
        check("", &set("http"), sent, None);
        check(&set("https"), &set("http if !{ ssl_fc }"), sent, None);
        check(&set("https if { ssl_fc }"), "", not_sent, None);
        let tls = " bind :443 ssl crt /c alpn h2";
        let both = Some((LeftKind::Adapted, "with and without TLS"));
        check(&format!("acl tls ssl_fc\n {}\n{tls}", set("https if tls")), "", sent, both);
        check(&format!("{}\n{tls}", set("http unless { ssl_fc }")), &set("https"), "", untrue);
        check(&set("https if { src 10.0.0.1 }"), "", not_sent, Some((LeftKind::Traffic, "ssl_fc")));
    }

    #[test]
    fn users_of_a_backend_hold_for_its_clients() {
        let auth = |list| format!("http-request auth realm R unless {{ http_auth({list}) }}");
        let adapted = Some((LeftKind::Adapted, "not passed on"));
        let ann = "    basic_auth: {realm: \"R\", users: {\"ann\"";
        check(&auth("u"), "", ann, adapted);
        check("", &auth("u"), ann, adapted);
        check("", "acl ok http_auth(u)\n http-request auth realm R if !ok", ann, adapted);
        check(&auth("u"), &auth("u"), ann, adapted);
        check(&auth("u"), &auth("v"), ann, Some((LeftKind::Traffic, "two lists")));
        check("", &auth("w"), "", Some((LeftKind::Traffic, "bcrypt")));
        let text = format!("{}listen l\n bind :1\n {}\n server a b:1\n", lists(), auth("u"));
        let nodes = Nodes { have_users: true, ..Nodes::default() };
        assert!(
            convert_for(&text, &nodes)
                .left
                .iter()
                .any(|l| l.why.contains("not passed on") && l.kind == LeftKind::Traffic)
        );
    }

    #[test]
    fn connections_are_closed_as_either_section_says() {
        let closed = "connection: server-close";
        let once = "    limits: {requests_per_connection: 1}\n";
        check("option http-server-close", "", closed, None);
        check("option http-server-close", "option http-keep-alive", closed, None);
        check("option httpclose", "", closed, None);
        check("option httpclose", "", once, None);
        check("", "option httpclose", closed, None);
        check("", "option httpclose", "bind: [\":9093\"]\n    forward_for", None);
        let instead = "option httpclose\n option http-server-close";
        check(instead, "", "bind: [\":9093\"]\n    forward_for", None);
        check("option http-keep-alive", "no option http-keep-alive", "  - name: b\n    red", None);
    }

    #[test]
    fn metrics_beside_traffic_are_named() {
        let metrics = "http-request use-service prometheus-exporter if { path /metrics }";
        check(metrics, "", "", Some((LeftKind::Traffic, "the stats port")));
        check("", metrics, "", Some((LeftKind::Traffic, "the stats port")));
    }

    /// What becomes of these lines in a section for the page.
    #[track_caller]
    fn check_page(lines: &str, yaml: &str, told: Option<(LeftKind, &str)>) {
        let text = format!(
            "listen am\n mode http\n log stdout local0\n bind :9093\n server a 10.0.0.1:9093\n\
             listen stats\n mode http\n bind :8404\n stats uri /s\n {lines}\n"
        );
        compare(&text, yaml, told);
    }

    #[test]
    fn the_page_is_no_more_open_than_it_was() {
        let admin = |lines: &str| format!("stats admin if TRUE\n {lines}");
        let traffic = |why| Some((LeftKind::Traffic, why));
        let off = "admin: {mode: off}";
        check_page(&admin(""), "admin: {mode: any}", None);
        for words in ["http-request auth", "stats http-request auth"] {
            let auth = |list| admin(&format!("{words} unless {{ http_auth({list}) }}"));
            check_page(&auth("u"), "users: {\"ann\"", None);
            check_page(&auth("u"), "admin: {mode: basic}", None);
            check_page(&auth("w"), off, traffic("bcrypt"));
        }
        let two = "stats auth a:b\n http-request auth unless { http_auth(u) }";
        check_page(&admin(two), off, traffic("two lists"));
        check_page(&admin("stats http-request deny unless { src 10.0.0.0/8 }"), off, traffic(""));
        check_page(&admin("http-request deny unless { src 10.0.0.0/8 }"), off, traffic(""));
        check_page(&admin("stats auth \"$USER:$PASSWORD\""), off, traffic("environment"));
        check_page(&admin("stats scope ."), off, traffic("not supported"));
        let token = Some((LeftKind::Adapted, "the admin token"));
        check_page("stats admin if LOCALHOST", "admin: {mode: token}", token);
        check_page("stats admin if { src 10.0.0.1 }\n stats auth a:b", "{mode: token}", token);
    }

    #[test]
    fn there_is_one_page() {
        let more = "listen more\n bind :8405\n stats enable";
        check_page(more, "bind: [\":8404\"]", Some((LeftKind::Traffic, "one stats dashboard")));
    }

    #[test]
    fn metrics_need_a_password_only_where_they_did() {
        let metrics = "http-request use-service prometheus-exporter if { path /metrics }";
        let auth = "http-request auth unless { http_auth(u) }";
        let public = "public_metrics: true";
        let guarded = "}}\n  uri:";

        check_page(&format!("stats auth a:b\n {metrics}"), public, None);
        check_page(&format!("{metrics}\n {auth}"), public, None);
        check_page(&format!("{auth}\n {metrics}"), guarded, None);

        let denied =
            format!("stats auth a:b\n http-request deny if {{ src 10.0.0.1 }}\n {metrics}");
        check_page(&denied, guarded, Some((LeftKind::Adapted, "stats.public_metrics")));
    }

    #[test]
    fn a_monitor_path_is_kept_beside_the_page_and_reported_elsewhere() {
        let reported = Some((LeftKind::Traffic, OWN_HEALTH));
        check_page("monitor-uri /health", "health_alias: [\"/health\"]", None);
        check_page("monitor-uri /health\n monitor fail if TRUE", "", reported);
        check_page("frontend m\n bind :8405\n monitor-uri /health", "", reported);
        check("monitor-uri /health", "", "", reported);
    }
}
