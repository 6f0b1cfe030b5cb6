//! The steps that are left to the operator. They are those of docs/getting-started/migrate.md.

use super::found::Found;
use super::shell_word;

pub(super) fn text(found: &Found) -> String {
    let unit = found.unit.unwrap_or("alertmanager").trim_end_matches(".service");
    let mut switch = Vec::new();
    let mut back = Vec::new();

    if let (Some(_), Some(state)) = (&found.config, &found.state) {
        if found.flag("--cluster.peer").is_some() && found.flag("--cluster.tls-config").is_none() {
            switch.push(
                "Unless that is done, give all nodes one secret from `tocsin secret new`: \
                 tocsin-setup node --cluster-secret-file FILE --no-start"
                    .to_owned(),
            );
        }
        switch.extend([
            format!("On all nodes, stop Alertmanager: systemctl disable --now {unit}"),
            "On all nodes, import its latest state: tocsin migrate".to_owned(),
            "Only then start the nodes: systemctl enable --now tocsin-node".to_owned(),
        ]);

        let state = shell_word(state);
        back.extend([
            "On all nodes: systemctl disable --now tocsin-node".to_owned(),
            format!("Keep the silences: cp /var/lib/tocsin/silences /var/lib/tocsin/nflog {state}"),
            format!("Let Alertmanager read them: chown -R --reference={state} {state}"),
            format!("Start Alertmanager: systemctl enable --now {unit}"),
            "List every Alertmanager as a target in Prometheus, not the balancer".to_owned(),
        ]);
    }

    if !found.haproxy.is_empty() {
        let swap =
            |old, new| format!("systemctl disable --now {old}; systemctl enable --now {new}");
        switch.push(format!("Balancer: {}", swap("haproxy", "tocsin-lb")));
        back.push(format!("Balancer: {}", swap("tocsin-lb", "haproxy")));
    }

    switch.push("Check the result: tocsin doctor".to_owned());
    format!(
        "Then, in this order:\n{}To roll back:\n{}",
        numbered(&switch),
        numbered(&back).trim_end()
    )
}

fn numbered(steps: &[String]) -> String {
    (1..).zip(steps).map(|(number, step)| format!("  {number}. {step}\n")).collect()
}
