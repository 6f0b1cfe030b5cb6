//! `show info`: the process in HAProxy's fields, which the metrics and the stats page show too.

use std::collections::HashMap;
use std::fmt::Write;
use std::sync::atomic::Ordering::Relaxed;

use crate::operate::figures::export::json_field;
use crate::state::Balancer;
use crate::state::proxies::Frontend;

/// The version of HAProxy that tools may take this for, marked as Tocsin's.
pub(crate) fn version(lb: &Balancer) -> String {
    format!("{}-tocsin", lb.topology.load().config.global.compat_version)
}

/// HAProxy's fields in its order, then Tocsin's: name, tags and type, description. Those without a description are always 0; tools fail
/// without some of them. A `-` keeps the position of a field that Debian's HAProxy does not have.
const INFO_FIELDS: [(&str, &str, &str); 73] = [
    ("Name", "POS:str", "Product name reported to HAProxy tools."),
    ("Version", "POS:str", "HAProxy version reported to tools."),
    ("Release_date", "POS:str", "Release date reported to HAProxy tools."),
    ("Nbthread", "CGS:u32", "Threads that serve clients."),
    ("Nbproc", "CGS:u32", "Processes; always 1."),
    ("Process_num", "KGP:u32", "Number of this process; always 1."),
    ("Pid", "SGP:u32", "Process ID."),
    ("Uptime", "MDP:str", "Time since the start."),
    ("Uptime_sec", "MDP:u32", "Seconds since the start."),
    ("Memmax_MB", "CLP:u32", ""),
    ("PoolAlloc_MB", "MGP:u32", ""),
    ("PoolUsed_MB", "MGP:u32", ""),
    ("PoolFailed", "MCP:u32", ""),
    ("Ulimit-n", "CLP:u32", "Maximum number of open file descriptors."),
    ("Maxsock", "CLP:u32", "Maximum number of sockets."),
    ("Maxconn", "CLP:u32", "Current limit on client connections."),
    ("Hard_maxconn", "CLP:u32", "Configured limit on client connections."),
    ("CurrConns", "MGP:u32", "Clients that are connected now."),
    ("CumConns", "MCP:u32", "Connections from clients since the start."),
    ("CumReq", "MCP:u32", "Requests since the start."),
    ("MaxSslConns", "MMP:u32", ""),
    ("CurrSslConns", "MGP:u32", ""),
    ("CumSslConns", "MCP:u32", ""),
    ("Maxpipes", "CLP:u32", ""),
    ("PipesUsed", "MGP:u32", ""),
    ("PipesFree", "MGP:u32", ""),
    ("ConnRate", "MRP:u32", "New connections in the last second."),
    ("ConnRateLimit", "CLP:u32", "Limit on new connections per second; 0 means no limit."),
    ("MaxConnRate", "MMP:u32", "Peak number of new connections per second."),
    ("SessRate", "MRP:u32", "New sessions in the last second."),
    ("SessRateLimit", "CLP:u32", "Limit on new sessions per second; 0 means no limit."),
    ("MaxSessRate", "MRP:u32", "Peak number of new sessions per second."),
    ("SslRate", "MRP:u32", ""),
    ("SslRateLimit", "CLP:u32", ""),
    ("MaxSslRate", "MMP:u32", ""),
    ("SslFrontendKeyRate", "MGP:u32", ""),
    ("SslFrontendMaxKeyRate", "MMP:u32", ""),
    ("SslFrontendSessionReuse_pct", "MGP:u32", ""),
    ("SslBackendKeyRate", "MRP:u32", ""),
    ("SslBackendMaxKeyRate", "MMP:u32", ""),
    ("SslCacheLookups", "MCP:u32", ""),
    ("SslCacheMisses", "MCP:u32", ""),
    ("CompressBpsIn", "MRP:u32", ""),
    ("CompressBpsOut", "MRP:u32", ""),
    ("CompressBpsRateLim", "CLP:u32", ""),
    ("-", "", ""),
    ("-", "", ""),
    ("Tasks", "MGP:u32", "Number of active tasks."),
    ("Run_queue", "MGP:u32", "Always 0 here."),
    ("Idle_pct", "MaP:u32", "Percentage of time that the process was idle."),
    ("node", "COS:str", "Name of the machine."),
    ("-", "", ""),
    ("Stopping", "MGP:u32", "1 while the process is shutting down, otherwise 0."),
    ("Jobs", "MGP:u32", "Number of client connections and listeners."),
    ("Unstoppable Jobs", "MGP:u32", ""),
    ("Listeners", "MGP:u32", "Sockets that accept clients."),
    ("ActivePeers", "MGP:u32", ""),
    ("ConnectedPeers", "MGP:u32", ""),
    ("DroppedLogs", "MGP:u32", "Log lines that could not be written."),
    ("BusyPolling", "MGP:u32", ""),
    ("FailedResolutions", "MGP:u32", ""),
    ("TotalBytesOut", "MGP:u64", "Bytes to clients since the start."),
    ("TotalSplicdedBytesOut", "MGP:u64", ""),
    ("BytesOutRate", "MRP:u64", "Bytes to clients in the last second."),
    ("DebugCommandsIssued", "MGP:u32", ""),
    ("CumRecvLogs", "MCP:u32", ""),
    ("Build info", "POS:str", "The same as Version."),
    ("Memmax_bytes", "CLP:u32", ""),
    ("PoolAlloc_bytes", "MGP:u64", ""),
    ("PoolUsed_bytes", "MGP:u64", ""),
    ("Start_time_sec", "MDP:u32", "Start time of the process, as a Unix timestamp."),
    ("Tainted", "SGP:str", ""),
    ("Tocsin_version", "POS:str", "Version of Tocsin."),
];

/// A field of `show info`.
pub(crate) struct InfoField {
    position: usize,
    pub name: &'static str,
    /// Origin, nature and scope in HAProxy's letters, a colon and the type.
    tags: &'static str,
    pub description: &'static str,
    pub value: String,
}

/// All fields in HAProxy's order.
pub(crate) fn info_fields(lb: &Balancer) -> Vec<InfoField> {
    let mut values = values(lb);
    let field = |(position, (name, tags, description))| {
        let value = values.remove(name).unwrap_or_else(|| "0".to_owned());
        InfoField { position, name, tags, description, value }
    };
    let listed = INFO_FIELDS.into_iter().enumerate();
    listed.filter(|(_, (name, ..))| *name != "-").map(field).collect()
}

/// The values of the fields that are not always 0.
fn values(lb: &Balancer) -> HashMap<&'static str, String> {
    let topology = lb.topology.load();
    let seconds = lb.clock.now_ms() / 1000;
    let uptime = format!(
        "{}d {}h{:02}m{:02}s",
        seconds / 86400,
        seconds / 3600 % 24,
        seconds / 60 % 60,
        seconds % 60
    );
    let sum = |value: fn(&Frontend) -> u64| topology.frontends.iter().map(|f| value(f)).sum();
    let hard_maxconn = u64::from(topology.config.global.maxconn);
    let maxconn = u64::from(lb.admission.maxconn.load(Relaxed));
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(0);
    let rate = sum(|f| f.counters.meters().sessions.rate);
    let rate_max = sum(|f| f.counters.meters().sessions.max);
    let bytes_out = sum(|f| f.counters.totals().bytes_out);
    let node = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let number = |n: u64| n.to_string();
    let load = *lb.process.load.lock();
    let rate_limit = u64::from(lb.admission.rate.load(Relaxed));
    HashMap::from([
        ("Name", "HAProxy".to_owned()),
        ("Version", version(lb)),
        ("Release_date", "2026/11/24".to_owned()),
        ("Nbthread", number(lb.threads.count as u64)),
        ("Nbproc", number(1)),
        ("Process_num", number(1)),
        ("Pid", number(u64::from(std::process::id()))),
        ("Uptime", uptime),
        ("Uptime_sec", number(seconds)),
        ("Ulimit-n", number(limit)),
        ("Maxsock", number(limit)),
        ("Maxconn", number(maxconn)),
        ("Hard_maxconn", number(hard_maxconn)),
        ("CurrConns", number(u64::from(lb.clients()))),
        ("CumConns", number(sum(|f| f.counters.totals().total))),
        ("CumReq", number(sum(|f| f.counters.totals().requests))),
        ("ConnRate", number(rate)),
        ("ConnRateLimit", number(rate_limit)),
        ("MaxConnRate", number(rate_max)),
        ("SessRate", number(rate)),
        ("SessRateLimit", number(rate_limit)),
        ("MaxSessRate", number(rate_max)),
        ("Tasks", number(u64::from(lb.clients()) + 2)),
        ("Idle_pct", number(load.idle_percent())),
        ("node", node),
        ("Stopping", number(u64::from(lb.process.draining.is_cancelled()))),
        ("Jobs", number(u64::from(lb.clients()) + lb.sockets.count() as u64)),
        ("Listeners", number(lb.sockets.count() as u64)),
        ("DroppedLogs", number(lb.dropped_log_lines())),
        ("TotalBytesOut", number(bytes_out)),
        ("BytesOutRate", number(load.bytes_per_s())),
        ("Build info", version(lb)),
        ("Start_time_sec", lb.clock.started.as_second().to_string()),
        ("Tocsin_version", env!("CARGO_PKG_VERSION").to_owned()),
    ])
}

/// `show info`, plain, `typed` or `json`; `desc` puts the description after each value.
pub(crate) fn show_info(lb: &Balancer, words: &[&str]) -> String {
    let fields = info_fields(lb);
    if words.contains(&"json") {
        let objects: Vec<_> = fields.iter().map(json_object).collect();
        return format!("[{}]\n", objects.join(","));
    }
    let (is_typed, is_described) = (words.contains(&"typed"), words.contains(&"desc"));
    let mut out = String::new();
    for InfoField { position, name, tags, description, value } in &fields {
        let _ = match is_typed {
            true => write!(out, "{position}.{name}.1:{tags}:{value}"),
            false => write!(out, "{name}: {value}"),
        };
        if is_described {
            let text = if description.is_empty() { "Not used; always 0." } else { description };
            let _ = write!(out, ":\"{text}\"");
        }
        out.push('\n');
    }
    out
}

fn json_object(field: &InfoField) -> String {
    let tags_and_type = field.tags.split_once(':').unwrap_or((field.tags, "str"));
    format!("{{{}}}", json_field(field.position, field.name, tags_and_type, &field.value))
}
