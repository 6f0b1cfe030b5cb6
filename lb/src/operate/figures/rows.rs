//! The rows of the statistics, one for each frontend, backend and server, with HAProxy's fields by position.

use crate::backend::stats::{Counters, Times, Totals};
use crate::backend::{Backend, Server, ServerSnapshot};
use crate::config::ObserveMode;
use crate::state::Balancer;
use crate::state::proxies::{Frontend, Topology};

/// HAProxy 2.6's fields, then Tocsin's. Programs read them by position, so new ones go to the end.
pub(crate) const FIELDS: &str = "pxname,svname,qcur,qmax,scur,smax,slim,stot,bin,bout,dreq,dresp,ereq,econ,eresp,\
wretr,wredis,status,weight,act,bck,chkfail,chkdown,lastchg,downtime,qlimit,pid,iid,sid,throttle,lbtot,\
tracked,type,rate,rate_lim,rate_max,check_status,check_code,check_duration,hrsp_1xx,hrsp_2xx,hrsp_3xx,\
hrsp_4xx,hrsp_5xx,hrsp_other,hanafail,req_rate,req_rate_max,req_tot,cli_abrt,srv_abrt,comp_in,comp_out,\
comp_byp,comp_rsp,lastsess,last_chk,last_agt,qtime,ctime,rtime,ttime,agent_status,agent_code,\
agent_duration,check_desc,agent_desc,check_rise,check_fall,check_health,agent_rise,agent_fall,\
agent_health,addr,cookie,mode,algo,conn_rate,conn_rate_max,conn_tot,intercepted,dcon,dses,wrew,connect,\
reuse,cache_lookups,cache_hits,srv_icur,src_ilim,qtime_max,ctime_max,rtime_max,ttime_max,eint,\
idle_conn_cur,safe_conn_cur,used_conn_cur,need_conn_est,uweight,agg_server_status,\
agg_server_check_status,agg_check_status,-,tocsin_live,tocsin_known,tocsin_ready";

/// Classes of the statuses that `hrsp_*` count.
pub(crate) const STATUS_CLASSES: [&str; 6] = ["1xx", "2xx", "3xx", "4xx", "5xx", "other"];

/// What a row counts, numbered as in HAProxy's `type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowKind {
    Frontend = 0,
    Backend = 1,
    Server = 2,
}

/// One row; fields that do not apply to its kind are empty.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub kind: RowKind,
    /// Id of the frontend or backend.
    pub proxy: u32,
    /// Id of the server, 0 in other rows.
    pub server: u32,
    /// By position in [`FIELDS`].
    pub values: Vec<String>,
}

fn position(name: &str) -> Option<usize> {
    FIELDS.split(',').position(|f| f == name)
}

impl Row {
    pub(crate) fn new(kind: RowKind, proxy: u32, server: u32) -> Self {
        let values = FIELDS.split(',').map(|_| String::new()).collect();
        let mut row = Row { kind, proxy, server, values };
        row.set("pid", 1);
        row.set("iid", proxy);
        row.set("sid", server);
        row.set("type", kind as u8);
        row.set("mode", "http");
        row.set("-", "-");
        row
    }

    pub(crate) fn set(&mut self, name: &str, value: impl ToString) {
        if let Some(position) = position(name) {
            self.values[position] = value.to_string();
        }
    }

    fn set_all<V: ToString>(&mut self, values: impl IntoIterator<Item = (&'static str, V)>) {
        for (name, value) in values {
            self.set(name, value);
        }
    }

    /// Value of a field.
    pub(crate) fn get(&self, name: &str) -> &str {
        position(name).map_or("", |p| &self.values[p])
    }

    /// Value of a field that is a number; 0 when it is empty.
    pub(crate) fn number(&self, name: &str) -> u64 {
        self.get(name).parse().unwrap_or(0)
    }
}

/// Sets the fields that every row has.
fn set_common(row: &mut Row, counters: &Counters, totals: &Totals) {
    row.set_all([
        ("scur", counters.current()),
        ("smax", counters.peak()),
        ("stot", totals.total),
        ("bin", totals.bytes_in),
        ("bout", totals.bytes_out),
        ("dresp", 0),
        ("rate", counters.meters().sessions.rate),
        ("rate_max", counters.meters().sessions.max),
        ("hrsp_1xx", totals.answers_1xx),
        ("hrsp_2xx", totals.answers_2xx),
        ("hrsp_3xx", totals.answers_3xx),
        ("hrsp_4xx", totals.answers_4xx),
        ("hrsp_5xx", totals.answers_5xx),
        ("hrsp_other", totals.answers_other),
        ("wrew", 0),
        ("eint", 0),
    ]);
}

/// Sets the fields that backends and servers have.
fn set_requests(row: &mut Row, counters: &Counters, totals: &Totals, now_ms: u64) {
    let (mean, max) = counters.mean_and_max();
    let ms =
        |times: Times| [times.queue, times.connect, times.response, times.total].map(|t| t / 1000);
    let names = ["qtime", "ctime", "rtime", "ttime"];
    row.set_all(names.into_iter().zip(ms(mean)));
    let names = ["qtime_max", "ctime_max", "rtime_max", "ttime_max"];
    row.set_all(names.into_iter().zip(ms(max)));
    row.set_all([
        ("econ", totals.connection_errors),
        ("eresp", totals.response_errors),
        ("wretr", totals.retries),
        ("wredis", totals.redispatches),
        ("lbtot", totals.chosen),
        ("req_tot", totals.requests),
        ("cli_abrt", totals.client_aborts),
        ("srv_abrt", totals.server_aborts),
        ("connect", totals.connects),
        ("reuse", totals.reuses),
    ]);
    match counters.last_ms() {
        Some(last) => row.set("lastsess", now_ms.saturating_sub(last) / 1000),
        None => row.set("lastsess", "-1"),
    }
}

/// Sets the fields of compression and cache, which Tocsin does not have.
fn set_compression(row: &mut Row) {
    let zero = ["comp_in", "comp_out", "comp_byp", "comp_rsp", "cache_lookups", "cache_hits"];
    row.set_all(zero.map(|name| (name, 0)));
}

fn frontend_row(frontend: &Frontend) -> Row {
    let (counters, totals) = (&frontend.counters, frontend.counters.totals());
    let mut row = listener_row(frontend.id, &frontend.options.name, counters, &totals);
    row.set("slim", frontend.maxconn());
    if frontend.is_stopped() {
        row.set("status", "STOP");
    } else if frontend.is_paused() {
        row.set("status", "PAUSED");
    }
    row
}

fn listener_row(id: u32, name: &str, counters: &Counters, totals: &Totals) -> Row {
    let mut row = Row::new(RowKind::Frontend, id, 0);
    row.set("pxname", name);
    row.set("svname", "FRONTEND");
    row.set("status", "OPEN");
    set_common(&mut row, counters, totals);
    set_compression(&mut row);
    let meters = counters.meters();
    row.set_all([
        ("dreq", totals.denied_requests),
        ("ereq", totals.request_errors),
        ("rate_lim", 0),
        ("req_rate", meters.requests.rate),
        ("req_rate_max", meters.requests.max),
        ("req_tot", totals.requests),
        ("conn_rate", meters.sessions.rate),
        ("conn_rate_max", meters.sessions.max),
        ("conn_tot", totals.total),
        ("intercepted", totals.intercepted),
        ("dcon", 0),
        ("dses", 0),
    ]);
    row
}

fn server_row(backend: &Backend, server: &Server, legends: bool, now_ms: u64) -> Row {
    let totals = server.counters.totals();
    let now = server.snapshot(now_ms);
    let mut row = Row::new(RowKind::Server, backend.id, server.id);
    row.set("pxname", &backend.options.name);
    row.set("svname", server.name());
    set_common(&mut row, &server.counters, &totals);
    set_requests(&mut row, &server.counters, &totals, now_ms);
    // Requests that the server answered.
    let answered = [
        totals.answers_1xx,
        totals.answers_2xx,
        totals.answers_3xx,
        totals.answers_4xx,
        totals.answers_5xx,
        totals.answers_other,
    ];
    row.set("req_tot", answered.iter().sum::<u64>());
    let limit = |n: u32| if n == 0 { String::new() } else { n.to_string() };
    row.set("slim", limit(server.maxconn()));
    row.set("qlimit", limit(server.options.maxqueue));
    let backup = u64::from(server.options.backup);
    row.set_all([
        ("qcur", u64::from(server.queue.len())),
        ("qmax", u64::from(server.queue.peak())),
        ("weight", u64::from(server.weight())),
        ("act", 1 - backup),
        ("bck", backup),
        ("downtime", now.downtime_s),
        ("lastchg", now.since_change_s),
        ("srv_icur", u64::from(server.idle().load(std::sync::atomic::Ordering::Relaxed))),
        ("idle_conn_cur", 0),
        ("safe_conn_cur", u64::from(server.idle().load(std::sync::atomic::Ordering::Relaxed))),
        ("used_conn_cur", u64::from(server.active())),
        ("need_conn_est", u64::from(server.active())),
        ("uweight", u64::from(server.weight())),
    ]);
    if backend.options.observe.mode != ObserveMode::None {
        row.set("hanafail", totals.observed_failures);
    }
    row.set("status", &now.status);
    row.set("throttle", now.throttle.map_or_default(|t| t.to_string()));
    set_checks(&mut row, &now);
    if legends {
        let target = server.target();
        row.set("addr", target.address.map_or_else(|| target.text.clone(), |a| a.to_string()));
    }
    if let Some(cluster) = now.cluster {
        row.set_all([("tocsin_live", cluster.live), ("tocsin_known", cluster.known)]);
        row.set("tocsin_ready", u8::from(cluster.ready));
    }
    row
}

fn set_checks(row: &mut Row, now: &ServerSnapshot) {
    if !now.checked {
        return;
    }
    let (rise, fall) = now.health.thresholds();
    let running = if now.running { "* " } else { "" };
    row.set("check_status", format!("{running}{}", now.result.status.code()));
    row.set("check_code", now.result.http.map_or_default(|c| c.to_string()));
    row.set("check_desc", now.result.status.description());
    row.set("last_chk", &now.result.info);
    row.set_all([
        ("check_duration", now.result.duration_ms),
        ("chkfail", now.failed_checks),
        ("chkdown", now.downs),
        ("check_rise", u64::from(rise)),
        ("check_fall", u64::from(fall)),
        ("check_health", u64::from(now.health.value())),
    ]);
}

fn backend_row(topology: &Topology, backend: &Backend, legends: bool, now_ms: u64) -> Row {
    let totals = backend.counters.totals();
    let pool = backend.snapshot(now_ms);
    let mut row = Row::new(RowKind::Backend, backend.id, 0);
    row.set("pxname", &backend.options.name);
    row.set("svname", "BACKEND");
    row.set("status", if pool.up { "UP" } else { "DOWN" });
    set_common(&mut row, &backend.counters, &totals);
    set_compression(&mut row);
    set_requests(&mut row, &backend.counters, &totals, now_ms);
    let frontends = topology.frontends.iter().filter(|f| f.backend.id == backend.id);
    let maxconn: u32 = frontends.map(|f| f.maxconn()).sum();
    row.set_all([
        // HAProxy's default `fullconn`.
        ("slim", u64::from(maxconn.div_ceil(10))),
        ("qcur", u64::from(backend.queue.len())),
        ("qmax", u64::from(backend.queue.peak())),
        ("dreq", totals.denied_requests),
        ("weight", u64::from(pool.weight)),
        ("act", u64::from(pool.active)),
        ("bck", u64::from(pool.backup)),
        ("chkdown", pool.downs),
        ("lastchg", pool.since_change_s),
        ("downtime", pool.downtime_s),
        ("uweight", u64::from(pool.weight)),
        ("agg_server_status", 0),
        ("agg_server_check_status", 0),
        ("agg_check_status", 0),
    ]);
    if legends {
        row.set("algo", crate::config::word(&backend.options.balance));
    }
    row
}

/// All rows in configured order: frontends, the servers of each backend and the backend, the stats listener. `legends` adds addresses and
/// balancing algorithms.
pub(crate) fn all(lb: &Balancer, legends: bool) -> Vec<Row> {
    let topology = lb.topology.load_full();
    let now_ms = lb.clock.now_ms();
    let mut rows: Vec<_> = topology.frontends.iter().map(|f| frontend_row(f)).collect();
    for backend in &topology.backends {
        let servers = backend.servers.iter();
        rows.extend(servers.map(|s| server_row(backend, s, legends, now_ms)));
        rows.push(backend_row(&topology, backend, legends, now_ms));
    }
    if let Some(stats) = &topology.config.stats {
        let totals = lb.stats.counters.totals();
        let mut row = listener_row(topology.stats_id, "stats", &lb.stats.counters, &totals);
        row.set("slim", stats.maxconn);
        rows.push(row);
    }
    rows
}

/// The rows of a backend's servers.
pub(crate) fn servers_of<'a>(rows: &'a [Row], backend: &'a Row) -> impl Iterator<Item = &'a Row> {
    rows.iter().filter(|r| r.kind == RowKind::Server && r.proxy == backend.proxy)
}

/// Removes the servers that are down or in maintenance when `has("up")`, those in maintenance when `has("no-maint")`.
pub(crate) fn hide(rows: &mut Vec<Row>, has: impl Fn(&str) -> bool) {
    rows.retain(|row| {
        let status = row.get("status");
        let maint = status.starts_with("MAINT");
        let hidden = has("no-maint") && maint || has("up") && (maint || status.starts_with("DOWN"));
        row.kind != RowKind::Server || !hidden
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_where_haproxy_has_them() {
        let expected = [
            ("status", 17),
            ("lastchg", 23),
            ("type", 32),
            ("check_status", 36),
            ("hrsp_1xx", 39),
            ("req_tot", 48),
            ("last_chk", 56),
            ("check_desc", 65),
            ("addr", 73),
            ("algo", 76),
            ("intercepted", 80),
            ("srv_icur", 88),
            ("eint", 94),
            ("uweight", 99),
            ("-", 103),
        ];
        for (name, place) in expected {
            assert_eq!(position(name), Some(place), "{name}");
        }
    }
}
