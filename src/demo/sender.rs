//! The demo's stand-in for Prometheus: it resends the incident's alerts through the balancer.

use std::time::Duration;

use tokio::sync::watch;

use super::client::post_alerts;
use super::incident::{Incident, guide};
use super::{Ports, now, say};

const RESEND_INTERVAL: Duration = Duration::from_secs(1);

/// Controls a task of its own, so that a slow request does not delay the keys.
pub(super) struct Sender {
    ports: Ports,
    incident: watch::Sender<Option<Incident>>,
    task: tokio::task::JoinHandle<()>,
}

impl Sender {
    pub(super) fn start(ports: Ports) -> Self {
        let (incident, changes) = watch::channel(None);
        Self { ports, incident, task: tokio::spawn(resend(ports.balancer(), changes)) }
    }

    /// Starts to send an incident's alerts, and returns the text to print.
    pub(super) fn play(&self, incident: Incident) -> String {
        self.incident.send_replace(Some(incident));
        guide(self.ports)
    }

    /// Starts an incident or resolves the current one, and returns the text to print.
    pub(super) fn toggle(&self) -> String {
        let now = now();
        let current = self.incident.borrow().filter(|incident| !incident.is_over(now));

        let Some(mut incident) = current else {
            return self.play(Incident::start(now));
        };

        incident.resolve(now);
        self.incident.send_replace(Some(incident));
        "Resolving the incident. Alerts that you acknowledged or silenced stay muted.".to_owned()
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Posts each incident's alerts until a node has accepted their resolution.
async fn resend(port: u16, mut changes: watch::Receiver<Option<Incident>>) {
    let mut was_failing = false;

    while changes.changed().await.is_ok() {
        loop {
            let Some(incident) = *changes.borrow_and_update() else { break };
            let now = now();
            let sent = post_alerts(port, incident.alerts(now)).await;

            match (&sent, was_failing) {
                (Err(error), false) => {
                    say(&format!("Cannot send the incident's alerts, will retry: {error}"));
                }
                (Ok(()), true) => say("The incident's alerts are being accepted again."),
                _ => {}
            }
            was_failing = sent.is_err();

            if sent.is_ok() && incident.is_over(now) {
                say("The incident is over. See the History page, or type \"i\" to start again.");
                break;
            }
            tokio::time::sleep(RESEND_INTERVAL).await;
        }
    }
}
