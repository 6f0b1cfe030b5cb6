//! The text of `show servers state`, in version 1 of HAProxy's format.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use crate::backend::identity::{ServerIdentity, predecessors};
use crate::backend::{AdminState, Backend, Server, ServerTarget};

const HEADER: &str = "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state \
    srv_uweight srv_iweight srv_time_since_last_change srv_check_status srv_check_result \
    srv_check_health srv_check_state srv_agent_state bk_f_forced_id srv_f_forced_id srv_fqdn \
    srv_port srvrecord srv_use_ssl srv_check_port srv_check_addr srv_agent_addr srv_agent_port\n";
/// Later HAProxy releases appended columns to these.
const COLUMNS_MIN: usize = 17;

// Bits of `srv_admin_state`.
const FORCED_MAINT: u32 = 1;
const CONFIGURED_MAINT: u32 = 4;
const FORCED_DRAIN: u32 = 8;

pub(crate) fn text(backends: &[Arc<Backend>], now_ms: u64) -> String {
    text_with(backends, Server::target, now_ms)
}

/// The text for the state file. A start recognizes an unnamed server by its configured address, so
/// the file has that address also after `set server … addr`.
pub(crate) fn stored_text(backends: &[Arc<Backend>], now_ms: u64) -> String {
    let target_of = |server: &Server| {
        let target = server.target();
        let configured = &server.options.address;

        if server.options.is_unnamed && target.text != *configured {
            return Arc::new(ServerTarget {
                address: configured.parse().ok(),
                text: configured.clone(),
            });
        }
        target
    };
    text_with(backends, target_of, now_ms)
}

fn text_with(
    backends: &[Arc<Backend>],
    target_of: fn(&Server) -> Arc<ServerTarget>,
    now_ms: u64,
) -> String {
    let mut text = HEADER.to_owned();
    for backend in backends {
        text.extend(
            backend.servers.iter().map(|server| line(backend, server, &target_of(server), now_ms)),
        );
    }
    text
}

fn line(backend: &Backend, server: &Server, target: &ServerTarget, now_ms: u64) -> String {
    let (host, port) = target.text.rsplit_once(':').unwrap_or((&target.text, "0"));
    let address = target.address.map_or("-".to_owned(), |address| address.ip().to_string());
    let fqdn = if target.text.parse::<SocketAddr>().is_ok() { "-" } else { host };

    let now = server.snapshot(now_ms);
    let is_maint = now.admin == AdminState::Maint;
    let op = match now.throttle {
        _ if is_maint || !now.up => 0,
        Some(_) => 1,
        None => 2,
    };
    let admin = bits([
        (is_maint, FORCED_MAINT),
        (server.options.disabled, CONFIGURED_MAINT),
        (now.admin == AdminState::Drain, FORCED_DRAIN),
    ]);

    let result = match now.result.status.passed() {
        true => 3,
        false if now.result.status.number() < 2 => 0,
        false => 2,
    };
    let checks = bits([(now.checked, 2), (now.checks_on, 4), (is_maint, 8)]);

    format!(
        "{} {} {} {} {address} {op} {admin} {} {} {} {} {result} {} {checks} 0 0 0 {fqdn} {port} \
         - {} 0 - - 0\n",
        backend.id,
        backend.options.name,
        server.id,
        server.name(),
        server.weight(),
        server.options.weight,
        now.since_change_s,
        now.result.status.number(),
        now.health.value(),
        u8::from(server.options.tls.is_some()),
    )
}

fn bits(all: [(bool, u32); 3]) -> u32 {
    all.iter().filter(|(is_set, _)| *is_set).map(|(_, bit)| bit).sum()
}

/// What operators have set for a server. Health and addresses are found anew after a start.
pub(super) struct StoredServer {
    backend: String,
    identity: ServerIdentity,
    admin: u32,
    weight: u32,
    configured_weight: u32,
}

/// Each server of the text, or why its line cannot be used.
pub(super) fn parse(text: &str) -> Vec<Result<StoredServer, String>> {
    let lines = (1..).zip(text.lines().map(str::trim));
    let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    if let Some((number, _)) = lines.next().filter(|(_, version)| *version != "1") {
        return vec![Err(format!("line {number}: expected the format version, 1"))];
    }

    let server = |(number, line)| {
        StoredServer::parse(line)
            .ok_or_else(|| format!("line {number}: expected a row of `show servers state`"))
    };
    lines.map(server).collect()
}

/// Applies the rows to their servers. Returns the unknown servers that had manual settings.
pub(super) fn restore(
    rows: &[&StoredServer],
    backends: &[Arc<Backend>],
    now_ms: u64,
) -> Vec<String> {
    let mut is_used = vec![false; rows.len()];

    for backend in backends {
        let own = rows.iter().enumerate().filter(|(_, row)| row.backend == backend.options.name);
        let (numbers, earlier): (Vec<_>, Vec<_>) =
            own.map(|(number, row)| (number, row.identity.clone())).unzip();

        for (server, index) in backend.servers.iter().zip(predecessors(&backend.servers, &earlier))
        {
            let Some(number) = index.map(|index| numbers[index]) else { continue };
            rows[number].apply(server);
            is_used[number] = true;
            backend.refresh(now_ms);
        }
    }

    let unknown = rows.iter().zip(is_used).filter_map(|(row, is_used)| (!is_used).then_some(row));
    unknown.filter(|row| row.has_manual_settings()).map(|row| row.label()).collect()
}

impl StoredServer {
    fn parse(line: &str) -> Option<Self> {
        let columns: Vec<_> = line.split_whitespace().collect();
        let [_, backend, _, server, ip, _, admin, weight, configured_weight, ..] =
            columns.first_chunk::<COLUMNS_MIN>()?;

        let ip = ip.parse::<IpAddr>().ok();
        let address = match columns[COLUMNS_MIN..] {
            ["-", port, ..] => ip.zip(port.parse().ok()).map(|at| SocketAddr::from(at).to_string()),
            [host, port, ..] => Some(format!("{host}:{port}")),
            _ => None,
        };

        Some(Self {
            backend: (*backend).to_owned(),
            identity: ServerIdentity { name: (*server).to_owned(), is_unnamed: false, address, ip },
            admin: admin.parse().ok()?,
            weight: weight.parse().ok().filter(|weight| *weight <= 256)?,
            configured_weight: configured_weight.parse().ok()?,
        })
    }

    /// `BACKEND/SERVER`, with the address because another server may have that name now.
    fn label(&self) -> String {
        let path = format!("{}/{}", self.backend, self.identity.name);
        match &self.identity.address {
            Some(address) => format!("{path} at {address}"),
            None => path,
        }
    }

    fn has_manual_settings(&self) -> bool {
        self.admin & (FORCED_MAINT | FORCED_DRAIN) != 0 || self.weight != self.configured_weight
    }

    /// A setting that the configuration has changed since takes precedence, as in a reload.
    fn apply(&self, server: &Server) {
        if self.configured_weight == server.options.weight {
            server.set_weight(self.weight);
        }

        let has = |bit| self.admin & bit != 0;
        if has(CONFIGURED_MAINT) == server.options.disabled {
            server.restore_admin(match (has(FORCED_MAINT), has(FORCED_DRAIN)) {
                (true, _) => AdminState::Maint,
                (false, true) => AdminState::Drain,
                (false, false) => AdminState::Ready,
            });
        }
    }
}
