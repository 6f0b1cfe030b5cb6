//! An alert's subject: the failing host or Kubernetes object, as opposed to the exporter that
//! reports on it. Knows only labels.

use std::net::{IpAddr, SocketAddr};

/// Labels that name a host, the most specific first.
pub(crate) const HOSTS: [&str; 4] = ["node", "host", "hostname", "instance"];

/// Labels that name a Kubernetes object other than a pod or node, as kube-state-metrics does.
pub(super) const OBJECTS: [&str; 31] = [
    "horizontalpodautoscaler",
    "verticalpodautoscaler",
    "hpa",
    "poddisruptionbudget",
    "deployment",
    "statefulset",
    "daemonset",
    "job_name",
    "cronjob",
    "replicaset",
    "replicationcontroller",
    "persistentvolumeclaim",
    "persistentvolume",
    "volumeattachment",
    "storageclass",
    "ingress",
    "ingressclass",
    "endpointslice",
    "networkpolicy",
    "resourcequota",
    "limitrange",
    "configmap",
    "secret",
    "lease",
    "serviceaccount",
    "rolebinding",
    "clusterrole",
    "clusterrolebinding",
    "certificatesigningrequest",
    "mutatingwebhookconfiguration",
    "validatingwebhookconfiguration",
];

/// Labels of kube-state-metrics that name no object, although alert names contain them.
const NOT_KINDS: [&str; 7] =
    ["condition", "endpoint", "phase", "reason", "resource", "status", "type"];

const STATE_METRICS: &str = "kube-state-metrics";
/// Parts of the names of programs that report on something else.
const EXPORTERS: [&str; 4] = [STATE_METRICS, "exporter", "pushgateway", "cadvisor"];

/// The name and value of the label that says what is failing; `None` when in doubt.
pub(crate) fn subject<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Option<(&'a str, &'a str)> {
    AlertLabels(Vec::from_iter(labels)).subject()
}

/// The names of the labels that identify the alert's pod; `None` unless a pod is the subject.
pub(crate) fn pod_labels<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Option<Vec<&'a str>> {
    let labels = AlertLabels(Vec::from_iter(labels));

    match labels.subject()?.0 {
        "pod" if labels.is_scraped_from_its_pod() => Some(vec!["pod", "uid", "instance"]),
        name @ ("pod" | "exported_pod") => Some(vec![name, "uid"]),
        _ => None,
    }
}

pub(crate) fn without_port(address: &str) -> &str {
    let is_host = |host: &str| host.ends_with(']') || !host.contains(':');

    match address.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok() => host,
        _ => address,
    }
}

/// All labels of one alert.
pub(super) struct AlertLabels<'a>(pub(super) Vec<(&'a str, &'a str)>);

impl<'a> AlertLabels<'a> {
    pub(super) fn subject(&self) -> Option<(&'a str, &'a str)> {
        let first = |names: &[&'static str]| {
            let name = names.iter().find(|name| self.has(name) && !self.is_of_exporter(name))?;
            Some((*name, self.get(name)))
        };

        let host = first(if self.has_exporter_node() { &HOSTS[1..] } else { &HOSTS[..] });
        let host = host.or_else(|| first(&[self.remote_target()?]));
        if !self.is_from_kubernetes() {
            return host;
        }

        // `name` is a custom resource. On a host, it is a systemd unit or a container's ID.
        let has_resource = (host.is_none() || self.has_pod_address()) && !self.is_from("cadvisor");
        first(&OBJECTS)
            .or_else(|| first(&["name"]).filter(|_| has_resource))
            .or_else(|| first(&["exported_pod", "pod"]))
            .or(host)
            .or_else(|| self.other_object())
            .or_else(|| first(&["workload", "exported_service", "service"]))
    }

    /// An object whose kind is part of the alert's name, as in `KubeGatewayNotReady`.
    fn other_object(&self) -> Option<(&'a str, &'a str)> {
        if !self.is_from(STATE_METRICS) {
            return None;
        }

        let alertname = self.get("alertname").to_ascii_lowercase();
        let kinds = self.0.iter().copied().filter(|(name, _)| {
            alertname.contains(*name) && !NOT_KINDS.contains(name) && !self.is_of_exporter(name)
        });
        kinds.max_by_key(|(name, _)| name.len())
    }

    /// The label for what the scraped `instance` has probed or passed on.
    fn remote_target(&self) -> Option<&'static str> {
        let labels = [
            ("exported_instance", true),
            ("exported_job", self.is_from("pushgateway")),
            ("target", self.is_from("blackbox") && !self.get("instance").contains('/')),
        ];
        labels.into_iter().find(|(name, applies)| *applies && self.has(name)).map(|(name, _)| name)
    }

    /// Whether `node` may only be where an exporter's pod runs.
    fn has_exporter_node(&self) -> bool {
        let reports_on_nodes = self.is_from(STATE_METRICS)
            || self.is_from("node-exporter")
            || self.get("pod").contains("node-exporter");

        self.has_exporter_pod() && !reports_on_nodes
    }

    /// Whether a label describes the exporter, and so says nothing about what is failing.
    pub(super) fn is_of_exporter(&self, name: &str) -> bool {
        let value = self.get(name);

        match name {
            _ if value.is_empty() => false,
            "instance" if self.remote_target().is_some() => true,
            "exported_instance" => is_local(value) || is_exporter(value),
            "instance" => is_local(value) || is_exporter(value) || self.has_pod_address(),
            "pod" | "container" => self.has_exporter_pod(),
            "name" | "service" if self.is_from(STATE_METRICS) => value.contains(STATE_METRICS),
            "job" | "service" => value.contains(STATE_METRICS) || self.has_exporter_pod(),
            _ => HOSTS.contains(&name) && is_local(value),
        }
    }

    /// In Kubernetes, only the kubelet and the node exporter are known to have a host's address.
    fn has_pod_address(&self) -> bool {
        let instance = self.get("instance");
        let is_internal = instance.parse::<SocketAddr>().is_ok() || instance.contains(".svc");
        let is_on_host = self.is_from("kubelet") || self.is_from("node-exporter");

        self.is_from(STATE_METRICS) || (self.is_from_kubernetes() && is_internal && !is_on_host)
    }

    /// Whether `instance` is the address of `pod`, and not of a program that reports on pods.
    fn is_scraped_from_its_pod(&self) -> bool {
        let instance = self.get("instance");
        let is_reported =
            self.is_from("kubelet") || EXPORTERS.iter().any(|name| self.is_from(name));

        // The control plane and agents that watch disks use their host's network.
        let may_be_host =
            self.get("namespace") == "kube-system" || self.has("mountpoint") || self.has("device");

        instance.split(['.', ':']).next() == Some(self.get("pod"))
            || (instance.parse().is_ok_and(may_be_pod) && !is_reported && !may_be_host)
    }

    /// Prometheus adds the pod of the scraped target to every series that names no pod.
    fn has_exporter_pod(&self) -> bool {
        let pod = self.get("pod");

        if self.is_from(STATE_METRICS) {
            // Only the series about pods have a `uid`.
            return pod.contains(STATE_METRICS) && !self.has("uid");
        }
        self.has("instance") && is_exporter(pod) && !self.is_from("kubelet")
    }

    fn is_from_kubernetes(&self) -> bool {
        ["namespace", "kubernetes_namespace", "pod"].iter().any(|name| self.has(name))
            || self.is_from(STATE_METRICS)
            || self.is_from("kubelet")
    }

    fn is_from(&self, program: &str) -> bool {
        let names = ["job", "service", "app", "app_kubernetes_io_name"];
        names.iter().any(|name| self.get(name).contains(program))
    }

    fn has(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    pub(super) fn get(&self, name: &str) -> &'a str {
        self.0.iter().find(|(own, _)| *own == name).map_or("", |(_, value)| value)
    }
}

fn may_be_pod(address: SocketAddr) -> bool {
    const KUBELET_PORT: u16 = 10250;

    address.port() != KUBELET_PORT
        && match address.ip() {
            IpAddr::V4(ip) => ip.is_private() || matches!(ip.octets(), [100, 64..128, ..]),
            IpAddr::V6(ip) => !ip.is_loopback(),
        }
}

pub(super) fn is_exporter(name: &str) -> bool {
    EXPORTERS.iter().any(|part| name.contains(part))
}

/// Whether the address means another machine for each Prometheus.
fn is_local(address: &str) -> bool {
    let host = without_port(address).trim_matches(['[', ']']).to_ascii_lowercase();

    matches!(&*host, "" | "localhost" | "localhost.localdomain" | "host.docker.internal")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(labels: &str, expected: &str) {
        let found = subject(labels.split(' ').filter_map(|pair| pair.split_once('=')));
        assert_eq!(found.map_or("", |(name, _)| name), expected, "{labels}");
    }

    #[test]
    fn kube_state_metrics_reports_on_other_objects() {
        let target = "job=kube-state-metrics instance=10.2.0.4:8080 namespace=mail";
        let own_pod = format!("{target} pod=kube-state-metrics-5c service=kube-state-metrics");

        for kind in OBJECTS.into_iter().chain(["node", "name"]) {
            check(&format!("{own_pod} {kind}=relay"), kind);
        }
        check(&own_pod, "");
        check(&format!("{own_pod} uid=7"), "pod");
        check(&format!("{own_pod} exported_pod=relay-0"), "exported_pod");
        check(&format!("{target} pod=node-exporter-x node=w1"), "pod");
        check("job=kube-state-metrics instance=metrics.example:8080", "");
    }

    #[test]
    fn an_object_may_be_of_any_kind() {
        let exporter = "job=kube-state-metrics pod=kube-state-metrics-5c";

        check(&format!("{exporter} alertname=GatewayCondition gateway=a condition=b"), "gateway");
        check(&format!("{exporter} service=relay"), "service");
        check(&format!("{exporter} name=relay node=w1"), "name");
        check("instance=10.2.0.4:9402 pod=cert-manager-x node=w1 name=relay-tls", "name");
        check("instance=10.0.0.7:10250 job=cadvisor pod=relay-0 name=4f2a", "pod");
    }

    #[test]
    fn the_host_of_an_exporter_is_no_subject() {
        check("instance=10.2.0.4:9187 pod=pg-exporter-x node=w1", "");
        check("instance=10.0.0.7:9100 pod=node-exporter-x node=w1", "node");
        check("instance=mon:9091 exported_instance=db-1", "exported_instance");
        check("instance=mon:9091 job=pushgateway exported_job=backup", "exported_job");
        check("instance=mon:9115 job=blackbox target=mail.example", "target");
        check("instance=https://mail.example job=blackbox target=mail", "instance");
    }

    #[test]
    fn a_host_is_the_subject_only_without_doubt() {
        check("instance=10.0.0.7:9100 deployment=blue", "instance");
        check("instance=localhost:9100 hostname=db-1", "hostname");
        check("instance=pg-2:9187 namespace=db", "instance");
        check("instance=10.0.0.7:9100 job=node-exporter pod=node-exporter-x name=ssh", "instance");
        check("instance=10.0.0.7:10250 job=kubelet node=w1 pod=relay-0 name=4f2a", "pod");
        check("instance=10.2.0.4:9187 namespace=db pod=pg-exporter-x", "");

        for address in ["localhost", "127.0.0.1:9100", "[::1]:80", ":9100", "node-exporter:9100"] {
            check(&format!("instance={address}"), "");
        }
    }
}
