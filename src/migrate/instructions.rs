//! The steps that are left to the operator. They are those of docs/getting-started/migrate.md.

use tocsin_service::address;

use super::found::Found;
use super::shell_word;

pub(super) fn text(found: &Found) -> String {
    let unit = found.unit.unwrap_or("alertmanager").trim_end_matches(".service");
    let mut switch = Vec::new();
    let mut back = Vec::new();

    if let (Some(_), Some(state)) = (&found.config, &found.state) {
        // The first node of a cluster has no `--cluster.peer`.
        let is_alone =
            found.flags.iter().rfind(|flag| flag.starts_with("--cluster.listen-address"));
        let is_alone = is_alone.is_some_and(|flag| flag.ends_with('='));
        if !is_alone && found.flag("--cluster.tls-config").is_none() {
            switch.push(
                "In a cluster, generate one secret with `tocsin secret new > FILE`, and on all \
                 nodes run: tocsin-setup node --cluster-secret-file FILE --no-start"
                    .to_owned(),
            );
        }
        if let Some(port) = low_port(&found.flags) {
            switch.push(format!(
                "Let the nodes bind port {port}: see \"Ports below 1024\" in \
                 /usr/share/doc/tocsin/manual/guides/operate.md"
            ));
        }
        switch.extend([
            format!("On all nodes, stop Alertmanager: systemctl disable --now {unit}"),
            "On all nodes, import its latest state: tocsin migrate".to_owned(),
            "Only then start the nodes: systemctl enable --now tocsin-node".to_owned(),
            "In prometheus.yml, set `job_name: tocsin` on the job that scrapes the nodes; the \
             packaged alerting rules expect this name"
                .to_owned(),
        ]);

        let state = shell_word(state);
        back.extend([
            "On all nodes: systemctl disable --now tocsin-node".to_owned(),
            format!("Keep the silences: cp /var/lib/tocsin/silences /var/lib/tocsin/nflog {state}"),
            format!("Let Alertmanager read them: chown -R --reference={state} {state}"),
            "If the nodes have passwords or tokens: Alertmanager has no roles, so first delete \
             read-only users and the key read_only_users from web.yml. Give each client with a \
             token a password instead"
                .to_owned(),
            "Keep TLS and passwords: copy web.yml, its certificate and its key to where \
             Alertmanager can read them, correct the paths, and start it with --web.config.file"
                .to_owned(),
            format!("Start Alertmanager: systemctl enable --now {unit}"),
            "List every Alertmanager as a target in Prometheus, not the balancer".to_owned(),
        ]);
    }

    if !found.haproxy.is_empty() {
        if switch.is_empty() {
            switch.push(
                "First migrate and start the nodes: run tocsin migrate on each node for \
                 instructions"
                    .to_owned(),
            );
        }

        let swap =
            |old, new| format!("systemctl disable --now {old}; systemctl enable --now {new}");
        switch.push(format!("Balancer: {}", swap("haproxy", "tocsin-lb")));
        switch.push(
            "In prometheus.yml, set `job_name: tocsin-lb` on the job that scrapes the balancer"
                .to_owned(),
        );
        switch.push(
            "Make the balancer Prometheus' only target, with the default timeout. Run the balancer \
             on Prometheus' host, or run two with one address, and add a dead man's switch: see \
             \"Choose the targets\" in /usr/share/doc/tocsin/manual/reference/cluster.md"
                .to_owned(),
        );
        back.push(format!("Balancer: {}", swap("tocsin-lb", "haproxy")));
    }

    back.push(
        "In prometheus.yml, remove Tocsin's packaged rules and the job tocsin-lb, or \
         TocsinBalancerDown pages"
            .to_owned(),
    );
    switch.push("Check the result: tocsin doctor".to_owned());
    format!(
        "To switch to Tocsin, follow these steps in order:\n{}To roll back:\n{}",
        numbered(&switch),
        numbered(&back).trim_end()
    )
}

/// A port that the packaged unit of a node may not bind.
fn low_port(flags: &[String]) -> Option<u16> {
    let addresses = flags.iter().filter(|flag| flag.contains(".listen-address="));
    let mut ports = addresses.filter_map(|flag| Some(address::split(flag)?.1));
    ports.find(|port| (1..1024).contains(port))
}

fn numbered(steps: &[String]) -> String {
    (1..).zip(steps).map(|(number, step)| format!("  {number}. {step}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_back_secures_alertmanager_before_it_starts() {
        let mut found = Found::default();
        found.config = Some("/etc/prometheus/alertmanager.yml".into());
        found.state = Some("/var/lib/prometheus/alertmanager".into());

        let text = text(&found);
        let (_, back) = text.split_once("To roll back").unwrap();
        let steps =
            ["read-only users", "--web.config.file", "Start Alertmanager", "packaged rules"];

        assert!(steps.map(|step| back.find(step).expect(step)).is_sorted(), "{back}");
    }

    #[test]
    fn only_a_low_port_that_the_node_binds_needs_a_step() {
        let flags = [
            ("--web.listen-address=[::]:443", Some(443)),
            ("--cluster.listen-address=:994", Some(994)),
            ("--web.listen-address=:9093", None),
            ("--web.external-url=https://a:443", None),
        ];

        for (flag, port) in flags {
            assert_eq!(low_port(&[flag.to_owned()]), port, "{flag}");
        }
    }
}
