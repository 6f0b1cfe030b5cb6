//! Helpers for the receivers' tests: samples, notifiers, and the example group of the specification.

use std::sync::Arc;
use std::time::Duration;

use tocsin_service::clock::Clock;
pub(crate) use tocsin_testkit::{Authority, Reply, Seen, Server, Tunnel, authority, read_request};

use crate::message::{Alert, AlertStatus, Kv, Templates};
use crate::notify::{
    Batch, Context, Deny, Integration, Notifier, NotifierEnv, SendError, Sent, Settings,
};
use crate::options::Features;
use crate::options::Style;

/// A configuration of a receiver, for the tests in `every.rs` that all receivers share, and for `tests/e2e/security/secrets.rs`, which reads it
/// from the source.
pub(crate) struct Sample {
    /// In the recordings.
    pub(crate) name: &'static str,
    /// `SECRET` is in values that nobody may see, `URL` is such an address, `SHOWN_URL` one that may be shown.
    pub(crate) config: &'static str,
    /// The service's host where it cannot be configured: a proxy leads from there to the test's server.
    pub(crate) host: Option<&'static str>,
    /// Statuses and bodies of a service that takes the message.
    pub(crate) good: &'static [(u16, &'static str)],
}

impl Sample {
    /// A service whose address is configured.
    pub(crate) const fn new(
        name: &'static str,
        config: &'static str,
        good: &'static [(u16, &'static str)],
    ) -> Self {
        Self { name, config, host: None, good }
    }

    /// The same service at an address that cannot be configured.
    pub(crate) const fn reached_as(self, host: &'static str) -> Self {
        Self { host: Some(host), ..self }
    }
}

/// Notifiers for a server of a test.
pub(crate) trait Receiving {
    /// A notifier of a configuration in which `URL` is the server's.
    fn notifier(&self, config: &str) -> Notifier;
}

impl Receiving for Server {
    fn notifier(&self, config: &str) -> Notifier {
        notifier(&at(config, &self.url("/SECRET")))
    }
}

/// The moment at which all attempts of the tests begin.
pub(crate) const NOW: &str = "2024-05-01T10:05:00Z";

struct FixedClock;

impl Clock for FixedClock {
    fn now(&self) -> jiff::Timestamp {
        NOW.parse().unwrap()
    }
}

/// The default templates and a standing clock.
pub(crate) fn parts() -> NotifierEnv {
    NotifierEnv {
        templates: Arc::new(Templates::load(&[]).unwrap()),
        clock: Arc::new(FixedClock),
        external_url: "http://am.example.org:9093".into(),
        purpose: crate::notify::Purpose::Delivery,
        unusable_file: crate::client::UnusableFile::FailsLoad,
        style: Style::default(),
        has_pages: false,
        text_max_bytes: usize::MAX,
        deny: Deny::parse([]).unwrap(),
        waits: Arc::default(),
        smtp_accounts: Arc::default(),
        card_counts: Arc::default(),
        smtp_limits: Arc::default(),
        variables: Arc::default(),
    }
}

fn kv(pairs: &[(&str, &str)]) -> Kv {
    pairs.iter().copied().collect()
}

/// One alert of the sample group.
pub(crate) fn alert(instance: &str, resolved: bool) -> Alert {
    let (fingerprint, generator) = match instance {
        "a:9100" => ("22b692ed704ee014", "http://prom.example.org/g?a=1&b=2"),
        _ => ("ad1262b589e500a1", "http://prom.example.org/g2"),
    };
    let ends_at = resolved.then(|| "2024-05-01T10:04:00Z".parse().unwrap());
    Alert {
        status: if resolved { AlertStatus::Resolved } else { AlertStatus::Firing },
        labels: kv(&[("alertname", "DiskFull"), ("instance", instance), ("severity", "critical")]),
        annotations: kv(&[("summary", "Disk is full")]),
        starts_at: "2024-05-01T10:00:00Z".parse().unwrap(),
        ends_at,
        generator_url: generator.to_owned(),
        fingerprint: fingerprint.to_owned(),
    }
}

/// The sample group of receivers.md 1.9.
pub(crate) fn context() -> Context {
    let key = r#"{}:{alertname="DiskFull"}"#.to_owned();
    Context::new(key.into(), Arc::new([("alertname", "DiskFull")].into()), Kv::default())
}

/// Both alerts of the sample firing.
pub(crate) fn firing() -> Batch {
    let alerts = vec![alert("a:9100", false), alert("b:9100", false)];
    Batch { alerts, reason: "first notification", ..Batch::default() }
}

/// Both alerts of the sample resolved.
pub(crate) fn resolved() -> Batch {
    let alerts = vec![alert("a:9100", true), alert("b:9100", true)];
    Batch { alerts, reason: "all alerts resolved", ..Batch::default() }
}

/// Both alerts of the sample as catch-ups.
pub(crate) fn catch_up() -> Batch {
    Batch { alerts: resolved().alerts.into_iter().map(Alert::into_catch_up).collect(), ..firing() }
}

/// Too much for every service: 600 alerts of 1 KB, of which only the last is named `HostDown`.
pub(crate) fn storm() -> Batch {
    let summary = "<ü> \"🔥\" & more_\n".repeat(50);
    let one = |number: u32| {
        let name = if number == 599 { "HostDown" } else { "DiskFull" };
        Alert {
            labels: kv(&[("alertname", name), ("instance", &number.to_string())]),
            annotations: kv(&[("summary", &summary)]),
            ..alert("", false)
        }
    };
    Batch { alerts: (0..600).map(one).collect(), ..firing() }
}

/// `config` with `url` where a value begins with `URL`. A certificate in it may have these letters by chance.
pub(crate) fn at(config: &str, url: &str) -> String {
    config.replace(": SHOWN_URL", ": URL").replace(": URL", &format!(": {url}"))
}

/// The first integration of a receiver `all`, whose keys are `config`.
pub(crate) fn notifier(config: &str) -> Notifier {
    notifier_with("", config)
}

/// The same under a `global` section.
pub(crate) fn notifier_with(global: &str, config: &str) -> Notifier {
    notifier_of(&parts(), global, config)
}

/// The same with parts of one's own.
pub(crate) fn notifier_of(parts: &NotifierEnv, global: &str, config: &str) -> Notifier {
    Notifier::build("all", &integration(global, config), parts).unwrap()
}

/// The settings of the first integration of a receiver whose keys are `config`.
pub(crate) fn settings(config: &str) -> Settings {
    integration("", config).config
}

/// The warnings about a receiver whose keys are `config`, one on each line.
pub(crate) fn warnings(config: &str) -> String {
    checked("", config).warnings.iter().map(|warning| warning.headline() + "\n").collect()
}

pub(crate) fn integration(global: &str, config: &str) -> Integration {
    checked(global, config).receivers[0].integrations[0].clone()
}

pub(crate) fn checked(global: &str, config: &str) -> crate::config::Config {
    let indented = |text: &str| text.lines().map(|line| format!("  {line}\n")).collect::<String>();
    let global =
        if global.is_empty() { String::new() } else { format!("global:\n{}", indented(global)) };
    let receiver = indented(config);
    let text = format!("{global}route:\n  receiver: all\nreceivers:\n- name: all\n{receiver}");
    let config = crate::config::check(&text, "alertmanager.yml", Features::default());
    config.unwrap_or_else(|mistakes| panic!("{mistakes}\n{text}"))
}

/// One attempt with the sample group, bounded so that a hanging test fails.
pub(crate) async fn send(notifier: &Notifier, batch: &Batch) -> Result<Sent, SendError> {
    let context = context();
    let work = notifier.send(&context, batch.clone());
    tokio::time::timeout(Duration::from_secs(20), work).await.expect("the attempt ends")
}

/// Sends the sample and gives the only request that came in.
pub(crate) async fn request_of(notifier: &Notifier, batch: &Batch, server: &Server) -> Seen {
    send(notifier, batch).await.unwrap();
    server.only()
}

/// A request's JSON, or its form or query as JSON.
pub(crate) fn content(seen: &Seen) -> serde_json::Value {
    serde_json::from_str(&seen.body).unwrap_or_else(|_| {
        let form = if seen.body.is_empty() { &seen.line } else { &seen.body };
        url::form_urlencoded::parse(form.as_bytes()).collect()
    })
}

/// How an attempt against `reply` fails: `retry reason: text` or `final reason: text`.
pub(crate) async fn failure(config: &str, reply: Reply) -> String {
    let server = Server::start([reply]);
    let error = send(&server.notifier(config), &firing()).await.unwrap_err();
    let retry = if error.retry() { "retry" } else { "final" };
    format!("{retry} {}: {}", error.reason().as_str(), crate::notify::report(&error))
}
