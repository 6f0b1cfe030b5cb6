//! The balancer's findings, joined with those of its nodes: the one source of the stats page's
//! warnings, the metric and the health report. Only `observation` reads shared state.

mod cluster;
mod observation;
mod problems;
mod servers;

use std::collections::BTreeMap;

use tocsin_service::health::{self, Code, Finding, Flow, Member, Report, merge, refusals, relay};

pub(crate) use observation::{Observation, ObservedBackend, ObservedServer};

const OBSERVER: &str = "the balancer";

impl Observation {
    /// The balancer's own findings that concern the nodes of a backend, under the nodes' names.
    pub(crate) fn findings_for(&self, backend: &str) -> Vec<Finding> {
        let backends = self.backends.iter().filter(|one| one.name == backend);
        let of_servers = backends.flat_map(|one| {
            let rename = |finding: Finding| Finding {
                subject: one.node_name(&finding.subject).to_owned(),
                ..finding
            };
            self.of_backend(one).into_iter().map(rename)
        });

        merge(of_servers.chain(self.of_process()).collect())
    }

    pub(crate) fn report(&self) -> Report {
        self.report_of(&self.backends)
    }

    /// The report about the balancer and some of its backends.
    pub(crate) fn report_of(&self, backends: &[ObservedBackend]) -> Report {
        let own = backends.iter().flat_map(|backend| self.of_backend(backend));
        let own = own.chain(self.of_process()).map(|finding| finding.by(OBSERVER));
        let of_nodes = backends.iter().flat_map(ObservedBackend::node_findings).cloned();

        let reports = Vec::from_iter(backends.iter().flat_map(ObservedBackend::reports));
        let counts = reports.iter().filter_map(|report| report.delivery.as_ref());
        let worst = counts.max_by_key(|one| (one.failing_receivers.len(), one.due, one.waiting));

        Report {
            members: members(&reports),
            flow: flow(&reports),
            delivery: worst.cloned(),
            balancer: Some(self.balancer()),
            ..Report::new(own.chain(of_nodes).collect())
        }
    }

    fn of_backend(&self, backend: &ObservedBackend) -> Vec<Finding> {
        let mut findings = servers::findings(backend);
        findings.extend(cluster::findings(backend, &self.backends));
        findings
    }

    fn of_process(&self) -> Vec<Finding> {
        let mut findings = refusals::findings("The balancer", &self.refusals, self.now);
        findings.extend(self.refused_certificate.clone());
        findings.extend(self.host.findings(OBSERVER));
        findings.extend(self.stuck_loop.iter().map(|name| health::host::stuck(OBSERVER, name)));

        if let Some(lines) = self.dropped_log_lines {
            findings.push(Finding::new(
                Code::LogStalled,
                OBSERVER,
                "The request log of the balancer cannot be written.",
                &format!(
                    "A target of `global.log` is blocked or fails. {lines} lines about requests \
                     and server states have been dropped."
                ),
                "Check journald, the container's log driver, the syslog server, or the disk of the \
                 log file. `/api/v1/events` on the stats port still lists the state changes.",
            ));
        }

        if let Some(error) = &self.reload_error {
            findings.push(Finding::new(
                Code::ReloadFailed,
                "",
                "The balancer's configuration could not be loaded.",
                &format!("The previous configuration stays in use. The first error: {error}"),
                "Correct the error, then reload. `tocsin lb --config.check` lists all errors in \
                 the file, but does not test ports or resolve host names.",
            ));
        }

        if self.is_stats_open {
            findings.push(Finding::new(
                Code::StatsOpen,
                "",
                "Anyone who can reach the stats dashboard can change server states.",
                "`stats.admin.mode` is set to `any`, which requires no sign-in.",
                "Set `stats.admin.mode` to `token` or `basic`, unless the network is trusted.",
            ));
        }

        for expiry in &self.certificates {
            findings.extend(Finding::of_certificate(OBSERVER, expiry, self.now));
        }
        findings
    }

    fn balancer(&self) -> health::Balancer {
        let mut servers = BTreeMap::new();
        for backend in &self.backends {
            for server in &backend.servers {
                let status = format!("{}, {}", server.state.status, servers::last_check(server));
                servers.insert(format!("{}/{}", backend.name, server.name), status);
            }
        }

        health::Balancer {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            revision: tocsin_service::revision::get().to_owned(),
            started_at: self.started_at.to_string(),
            servers,
        }
    }
}

impl ObservedBackend {
    pub(crate) fn reports(&self) -> impl Iterator<Item = &Report> {
        self.servers.iter().filter_map(|server| server.report.known())
    }

    /// Without the echo of what balancers have told the nodes.
    fn node_findings(&self) -> impl Iterator<Item = &Finding> {
        let all = self.reports().flat_map(|report| &report.findings);
        all.filter(|finding| !relay::is_relayed(finding))
    }
}

/// Each member once. A node's own account takes precedence over what its peers see.
pub(crate) fn members(reports: &[&Report]) -> Vec<Member> {
    let seen = || reports.iter().flat_map(|report| &report.members);
    let live = seen().filter(|member| member.is_live());
    let own = reports.iter().filter_map(|report| report.reporter());

    let mut by_name = BTreeMap::new();
    by_name.extend(seen().chain(live).chain(own).map(|member| (&member.name, member)));
    by_name.into_values().cloned().collect()
}

/// Nodes hold the same alerts, so their counts are not added: the worst case is shown.
pub(crate) fn flow(reports: &[&Report]) -> Option<Flow> {
    reports.iter().filter_map(|report| report.flow).max_by_key(|flow| (flow.failing, flow.firing))
}
