//! Test notifications, which show whether a receiver can be reached.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tocsin_core::attempts::{Attempt, Outcome};
use tocsin_core::fallback::is_fallback;
use tocsin_core::label::Labels;
use tocsin_core::nflog::{Reason, integration_name};
use tocsin_service::host;

use super::active::integration::ActiveIntegration;
use super::state::Shared;
use super::tables::attempts::TEST_GROUP;
use crate::access::Actor;
use crate::client::report;
use crate::message::{Alert, AlertStatus, Kv};
use crate::notify::{Batch, Context};

/// The time that each integration has.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The result of a test notification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestResult {
    /// `receiver/kind[index]`.
    pub integration: String,
    /// See [`integration_name`].
    pub name: String,
    /// Why it did not arrive as configured.
    pub error: Option<String>,
}

/// See [`crate::engine::Handle::test_receiver`].
pub(super) async fn test(
    shared: &Shared,
    actor: &Actor,
    receiver: &str,
) -> Option<Vec<TestResult>> {
    let active = shared.active.load_full();
    let integrations = active.own_integrations(receiver);
    let is_fallback = is_fallback(&active.config.fallbacks, receiver);
    if integrations.is_empty() || !(active.routes().leads_to(receiver) || is_fallback) {
        return None;
    }

    actor.audit("test notification requested", receiver);
    let alert = alert(shared, receiver);
    Some(join_all(integrations.iter().map(|one| send(shared, one, alert.clone()))).await)
}

async fn send(shared: &Shared, integration: &ActiveIntegration, alert: Alert) -> TestResult {
    let labels = Labels::from([("alertname", alert.labels.get("alertname"))]);
    let key = format!("test:{}", integration.name);
    let context = Context::new(key.into(), labels.into(), Kv::default());
    let batch = Batch { alerts: vec![alert], reason: "unknown", ..Batch::default() };

    let notifier = Arc::clone(&integration.notifier);
    let send = host::offload(async move { notifier.deliver(&context, batch).await });
    let sent = tokio::time::timeout(TIMEOUT, send).await;
    let error = match sent {
        Ok(Ok(sent)) if sent.missed || sent.postponed.is_some() => {
            Some("some recipients did not receive the test; see the node's log".to_owned())
        }
        Ok(Ok(sent)) => {
            sent.warnings.first().map(|one| format!("sent, but not as configured: {}", one.text))
        }
        Ok(Err(error)) => Some(report(&error)),
        Err(_) => Some("no response in time".to_owned()),
    };
    if error.is_none() {
        record_success(shared, integration);
    }

    let name = integration_name(integration.kind, integration.addressee.index);
    TestResult { integration: integration.name.clone(), name, error }
}

/// Tells all nodes that the integration's earlier failures are over.
fn record_success(shared: &Shared, integration: &ActiveIntegration) {
    let attempt = Attempt {
        at: shared.clock.now(),
        node: shared.cluster.name().into(),
        reason: Reason::First,
        outcome: Outcome::Sent,
        text: Box::default(),
        firing: 0,
        resolved: 0,
    };

    let key = integration.addressee.entry_key(TEST_GROUP);
    shared.cluster.put(|writer| shared.tables.attempts.write(writer, &key, attempt));
}

fn alert(shared: &Shared, receiver: &str) -> Alert {
    let labels = [("alertname", "TestNotification"), ("receiver", receiver), ("severity", "info")];
    let mut summary = format!("This is a test of the receiver {receiver}; nothing is wrong.");
    if shared.options.notify_dry_run {
        summary += " The sender is a dry run, which sends nothing but tests.";
    }

    Alert {
        status: AlertStatus::Firing,
        labels: labels.into_iter().collect(),
        annotations: [("summary", summary.as_str())].into_iter().collect(),
        starts_at: shared.clock.now().into(),
        ends_at: None,
        generator_url: shared.active.load().parts().external_url.as_ref().to_owned(),
        fingerprint: Labels::new(labels).fingerprint().to_string(),
    }
}
