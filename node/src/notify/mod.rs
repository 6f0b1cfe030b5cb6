//! Notifications: one [`Notifier`] per configured integration, one file per kind of receiver.
//!
//! The engine builds the notifiers of a configuration with [`Notifier::build`], and makes each attempt with [`Notifier::send`]. Nothing here
//! knows routes, retries or the notification log.

mod destination;
pub mod integrations;
pub(crate) mod receiver;
mod support;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tocsin_core::label::Labels;
use tocsin_core::message_id::group_sum;
use tocsin_core::nflog::{DataValue, Reason};
use tocsin_core::notification::Pace;
use tocsin_service::clock::Clock;
use tocsin_service::host::files;
use tocsin_service::secret::Secret;
use tocsin_service::yaml::Expanded;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tracing::warn;
use url::Url;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) use integrations::email::converse_with;
pub use integrations::email::{PostponedMail, SmtpAccounts, SmtpLimits};
pub use integrations::{KINDS, Settings};
pub use receiver::{Integration, Receiver};
pub(crate) use support::call::hash as group_id;
pub use support::call::hex;
pub use support::card_counts::CardCounts;
pub use support::charge::MemoryCharge;
pub use support::preview::FieldPreview;
pub use support::purpose::Purpose;
pub(crate) use support::waits::WAIT_MAX;
pub use support::waits::Waits;
pub use support::warning::{SendWarning as Warning, WarningKind};
#[cfg(test)]
pub(crate) use tests::testing;

use crate::client::{
    BuildError, Client, Deny, FailureReason, SECRET_STAND_IN, SendError, UnusableFile, read_source,
    report, scrub, secret_files,
};
use crate::config_reader::http::{HttpConfig, Source};
use crate::message::{
    Alert, AlertStatus, ChatMarkup, Dialect, Kv, RenderBudgets, Situation, Templates, sample,
};
use crate::options::Style;
use integrations::Sender;
use support::call::Call;
use support::preview::Previewer;
use support::purpose::Built;
use support::render_place::RenderPlace;
use support::style::{Part, Wording};

/// Implemented by the `Sender` in each receiver's file, which also has the `Config` and a function `check` that reads it.
pub(crate) trait Notify: Sized {
    /// The receiver's settings.
    type Config;
    /// Default of `send_resolved`.
    const SEND_RESOLVED: bool = true;
    /// The service opens an incident for a group, and `resolved` closes it.
    const KEEPS_INCIDENTS: bool = false;
    /// The pauses that the service needs between two requests about one group.
    const PACE: Pace = Pace::NONE;
    /// How many concurrent requests the service allows from one address, if it has a limit.
    const REQUESTS_MAX: Option<usize> = None;

    /// Where the service refuses a webhook's default message.
    const ADDRESSES: &[Address] = &[];

    /// Whether an own `http_config` without a proxy still uses the global `proxy_url`.
    const INHERITS_PROXY_URL: bool = false;
    /// The markup of a chat service, which built-in texts must not take from alerts.
    const CHAT_MARKUP: Option<ChatMarkup> = None;
    /// The keys whose defaults the readable style replaces.
    const STYLED: &[(&str, Part)] = &[];

    /// How the service reads the main text.
    fn dialect(_config: &Self::Config) -> Dialect {
        Dialect::of_chat(Self::CHAT_MARKUP)
    }

    /// Makes what all notifications share, such as the HTTP client.
    /// # Errors
    /// On settings that cannot be used: the configuration is then not loaded.
    fn build(config: &Self::Config, parts: &NotifierEnv) -> Result<Self, BuildError>;

    /// Names the texts that people read; never a destination or a credential.
    fn preview(config: &Self::Config, texts: &mut Previewer<'_>);

    /// The configured timeout of an attempt.
    fn timeout(&self) -> Option<Duration> {
        None
    }

    /// Makes one attempt. It renders its whole message, calls [`Call::check_wait`], and then
    /// [commits](Call::commit) the call. A rehearsal stops at the first request.
    /// # Errors
    /// [`SendError::retry`] says whether another attempt may succeed.
    fn send(&self, call: Call<'_>) -> impl Future<Output = Result<Sent, SendError>> + Send;

    /// For a chat: the part of its destination that templates decide.
    /// # Errors
    /// On a template error.
    fn room(&self, _call: &Call<'_>) -> Result<String, SendError> {
        Ok(String::new())
    }

    /// For a chat: posts plain text where the notification of `call` has gone.
    /// # Errors
    /// As [`Notify::send`].
    fn send_line(
        &self,
        _call: Call<'_>,
        _line: String,
    ) -> impl Future<Output = Result<Sent, SendError>> + Send {
        async { Err(SendError::invalid("the integration does not support chat messages")) }
    }
}

/// A domain, and the beginning of a path.
pub(crate) type Address = (&'static str, &'static str);

fn is_at(url: &Url, addresses: &[Address]) -> bool {
    let host = url.host_str().unwrap_or_default();
    addresses.iter().any(|(domain, path)| {
        host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            && url.path().starts_with(path)
    })
}

/// Data that a receiver keeps in the notification log between notifications of one group.
pub type ReceiverData = BTreeMap<String, DataValue>;

/// A text that a receiver has kept, unless it is empty.
fn kept_text<'a>(data: &'a ReceiverData, name: &str) -> Option<&'a str> {
    match data.get(name) {
        Some(DataValue::Text(text)) if !text.is_empty() => Some(text),
        _ => None,
    }
}

fn data_of<const N: usize>(texts: [(&str, String); N]) -> ReceiverData {
    texts.map(|(name, text)| (name.to_owned(), DataValue::Text(text))).into()
}

/// What all integrations of a configuration share.
#[derive(Clone)]
pub struct NotifierEnv {
    /// The templates of the configuration.
    pub templates: Arc<Templates>,
    /// Clock of the attempts.
    pub clock: Arc<dyn Clock>,
    /// URL of this server for people, without a slash at the end.
    pub external_url: Arc<str>,
    /// Whether somebody has given it, so that messages may link to pages.
    pub has_pages: bool,
    /// Why [`Notifier::send`] builds requests.
    pub purpose: Purpose,
    /// For the files that integrations read when they are built.
    pub unusable_file: UnusableFile,
    /// The wording of built-in messages.
    pub style: Style,
    /// The most that one template may produce.
    pub text_max_bytes: usize,
    /// Networks in which no receiver may be reached.
    pub deny: Arc<Deny>,
    /// Waits that services have asked for.
    pub waits: Arc<Waits>,
    /// The cards that Teams workflows have lately accepted.
    pub card_counts: Arc<CardCounts>,
    /// Users of mail servers who log in by OAuth2.
    pub smtp_accounts: Arc<SmtpAccounts>,
    /// How many connections mail servers take at once.
    pub smtp_limits: Arc<SmtpLimits>,
    /// The values of environment variables in the configuration, which no error may show.
    pub variables: Arc<Expanded>,
}

impl NotifierEnv {
    /// Parts without pages, waits and accounts.
    #[must_use]
    pub fn new(
        templates: Arc<Templates>,
        clock: Arc<dyn Clock>,
        external_url: Arc<str>,
        deny: Arc<Deny>,
    ) -> Self {
        Self {
            templates,
            clock,
            external_url,
            has_pages: false,
            purpose: Purpose::Delivery,
            unusable_file: UnusableFile::FailsLoad,
            style: Style::default(),
            text_max_bytes: usize::MAX,
            deny,
            waits: Arc::default(),
            card_counts: Arc::default(),
            smtp_accounts: Arc::default(),
            smtp_limits: Arc::default(),
            variables: Arc::default(),
        }
    }

    /// The same for a team's receivers: a missing file must not keep the team from loading.
    pub(crate) fn for_team(&self) -> Self {
        Self { unusable_file: UnusableFile::FailsRequests, ..self.clone() }
    }

    /// An error text without the secrets of the current attempt.
    fn scrub(&self, text: &str) -> String {
        self.variables.without_values(scrub::text(text), None)
    }

    fn client(&self, config: &HttpConfig) -> Result<Client, BuildError> {
        match self.purpose {
            Purpose::Check => Ok(Client::without_files(config)),
            _ => Client::build_with(config, &self.deny, &self.clock, self.unusable_file),
        }
    }

    /// Where a secret is read from. For a check, `stand_in` takes the place of a file.
    fn source<'a>(&self, source: &'a Source, stand_in: &str) -> Cow<'a, Source> {
        match self.purpose {
            Purpose::Check => source.without_file(stand_in),
            _ => Cow::Borrowed(source),
        }
    }

    /// A secret that is read when the configuration is loaded. A file that hangs or is empty at
    /// that time is read for each attempt instead.
    fn read_once(&self, source: &Source, key: &str) -> Result<Source, BuildError> {
        let source = self.source(source, SECRET_STAND_IN).into_owned();
        let Source::File(path) = &source else { return Ok(source) };

        match files::read_blocking::<Secret>(path) {
            Ok(secret) if secret.is_empty() => Ok(source),
            Ok(secret) => Ok(Source::Inline(secret)),
            Err(error) if error.is_transient() => Ok(source),
            Err(_) if self.unusable_file == UnusableFile::FailsRequests => Ok(source),
            Err(error) => Err(BuildError::new(key, error)),
        }
    }
}

impl fmt::Debug for NotifierEnv {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parts").field("external_url", &self.external_url).finish_non_exhaustive()
    }
}

/// Data that all attempts of one flush to one integration share.
#[derive(Debug, Default)]
pub struct Context {
    /// The group's key as upstream writes it: the identity that receivers see.
    pub group_key: Arc<str>,
    /// Labels by which the alerts are grouped.
    pub group_labels: Arc<Labels>,
    /// Labels of the route, rendered.
    pub route_labels: Kv,
    /// Follows the group's key in the key of its incident, where two routes would share that key.
    pub(crate) incident_suffix: Box<str>,
    /// For a fallback: the group whose alerts a link acknowledges.
    original_group: Option<u64>,
    /// Of the last attempt; see `Call::check_wait`.
    destination: Mutex<Option<u64>>,
    /// See [`Context::keep`].
    kept: Mutex<Option<ReceiverData>>,
    /// When the last request has left this node's own queue, or will leave it at the latest.
    queued_until: Mutex<Option<Instant>>,
}

impl Context {
    /// A context of which no attempt was made yet.
    #[must_use]
    pub fn new(group_key: Arc<str>, group_labels: Arc<Labels>, route_labels: Kv) -> Self {
        Self { group_key, group_labels, route_labels, ..Self::default() }
    }

    /// The context for the fallback of `receiver`, which has an incident key of its own.
    #[must_use]
    pub fn into_fallback(self, receiver: &str, key_suffix: &str) -> Self {
        Self {
            original_group: Some(group_sum(&self.group_key, receiver)),
            group_key: format!("{}:fallback{key_suffix}", self.group_key).into(),
            ..self
        }
    }

    /// What the service counted the last attempt's requests by.
    pub(crate) fn destination(&self) -> Option<u64> {
        *self.destination.lock()
    }

    /// How long the request of the attempt that `began` then has run. The time in a queue for the
    /// connections of a mail server does not count.
    pub(crate) fn request_age(&self, began: Instant) -> Duration {
        let queued_until = *self.queued_until.lock();
        queued_until.map_or(began, |until| until.max(began)).elapsed()
    }

    /// Waits until the [request's age](Self::request_age) has reached `age`.
    pub(crate) async fn wait_for_age(&self, began: Instant, age: Duration) {
        while self.request_age(began) < age {
            tokio::time::sleep(age.saturating_sub(self.request_age(began))).await;
        }
    }

    fn set_queued_until(&self, until: Instant) {
        *self.queued_until.lock() = Some(until);
    }

    /// Keeps a receiver's data for further attempts, though this one may fail.
    fn keep(&self, data: &ReceiverData) {
        *self.kept.lock() = Some(data.clone());
    }

    /// What an attempt before has kept.
    pub(crate) fn kept(&self) -> Option<ReceiverData> {
        self.kept.lock().clone()
    }
}

/// Alerts of one attempt; the next attempt may have others.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// Firing and resolved alerts, in order.
    pub alerts: Vec<Alert>,
    /// Why the group is notified: `first notification`, `new alerts added`, … or `unknown`.
    pub reason: &'static str,
    /// Data that the receiver kept at the last notification; empty at the first one of an outage, unless it keeps incidents.
    pub receiver_data: ReceiverData,
    /// What readers must know besides the alerts.
    pub situation: Situation,
    /// The memory that the attempt is charged for, which shrinks once the message is rendered.
    pub charge: Option<Arc<MemoryCharge>>,
}

/// A notification that the receiver has accepted.
#[derive(Debug, Default)]
pub struct Sent {
    /// Data for the next notification; `None` keeps the old data.
    pub receiver_data: Option<ReceiverData>,
    /// Some recipients were refused for good.
    pub missed: bool,
    /// The mail for recipients who were refused temporarily; the caller delivers it.
    pub postponed: Option<Box<PostponedMail>>,
    /// At most one of each kind. [`Notifier::send`] has logged them.
    pub warnings: Vec<Warning>,
}

/// One integration of one receiver, with its connections.
pub struct Notifier {
    name: String,
    receiver: String,
    kind: &'static str,
    index: usize,
    send_resolved: bool,
    /// See [`Integration::destination`].
    destination: u64,
    wording: Wording,
    sender: Sender,
    /// See [`Notifier::rendering_turn`].
    rendering: Arc<Semaphore>,
    pub(crate) budgets: RenderBudgets,
    parts: NotifierEnv,
}

impl fmt::Debug for Notifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Notifier").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Notifier {
    /// Builds the integration and reads the files of its certificates. No event loop may call it.
    /// # Errors
    /// On a file that cannot be read or used: the configuration must not be loaded.
    pub fn build(
        receiver: &str,
        integration: &Integration,
        parts: &NotifierEnv,
    ) -> Result<Self, BuildError> {
        let (kind, index) = (integration.config.kind(), integration.index);
        let name = format!("{receiver}/{kind}[{index}]");
        let sender = Sender::build(&integration.config, parts)
            .map_err(|error| BuildError::new(name.as_str(), error))?;
        Ok(Self {
            name,
            receiver: receiver.to_owned(),
            kind,
            index,
            send_resolved: integration.send_resolved,
            destination: integration.destination,
            wording: integration.wording.clone(),
            sender,
            rendering: Arc::new(Semaphore::new(1)),
            budgets: RenderBudgets::default(),
            parts: parts.clone(),
        })
    }

    /// `receiver/integration[index]`, as errors and logs name it.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The receiver's name.
    #[must_use]
    pub fn receiver(&self) -> &str {
        &self.receiver
    }

    /// The integration's name, one of [`KINDS`].
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.kind
    }

    /// Index among the receiver's integrations of the same kind, from 0.
    #[must_use]
    pub fn index(&self) -> usize {
        self.index
    }

    /// Whether resolved alerts are sent.
    #[must_use]
    pub fn send_resolved(&self) -> bool {
        self.send_resolved
    }

    /// Whether the service opens an incident for a group, which `resolved` closes.
    #[must_use]
    pub fn keeps_incidents(&self) -> bool {
        self.sender.keeps_incidents()
    }

    /// The pauses that the service needs between two requests about one group.
    #[must_use]
    pub fn pace(&self) -> Pace {
        self.sender.pace()
    }

    /// How many concurrent requests the service allows from one address, if it has a limit.
    #[must_use]
    pub fn requests_max(&self) -> Option<usize> {
        self.sender.requests_max()
    }

    /// The configured timeout of an attempt.
    #[must_use]
    pub fn timeout(&self) -> Option<Duration> {
        self.sender.timeout()
    }

    /// Makes one attempt. The caller bounds it by a timeout. Templates may take long, so an event
    /// loop offloads this future; the integration's messages are rendered one at a time.
    /// # Errors
    /// [`SendError`] says whether another attempt may succeed, and the reason for the metric.
    pub async fn send(&self, context: &Context, batch: Batch) -> Result<Sent, SendError> {
        self.send_in_turn(context, batch, self.parts.purpose).await
    }

    /// As [`Notifier::send`], on an event loop.
    /// # Errors
    /// Returns the batch, unsent, if its templates take too long.
    #[expect(clippy::result_large_err, reason = "the caller gets its own batch back")]
    pub(crate) async fn send_if_cheap(
        &self,
        context: &Context,
        mut batch: Batch,
    ) -> Result<Result<Sent, SendError>, Batch> {
        let Some(budget) = self.budgets.take() else { return Err(batch) };
        let alerts = std::mem::take(&mut batch.alerts);
        let call = self.call(context, &batch, alerts).with_purpose(self.parts.purpose);
        let place = Arc::new(RenderPlace::inline(&budget, &call.data.alerts));

        let result = self.attempt(call.rendered_at(Arc::clone(&place))).await;
        if let Some(alerts) = place.interrupted_alerts() {
            self.budgets.note_spent(&budget);
            return Err(Batch { alerts: alerts.to_vec(), ..batch });
        }
        Ok(result)
    }

    /// As [`Notifier::send`], but also in a dry run.
    /// # Errors
    /// As [`Notifier::send`].
    pub(crate) async fn deliver(&self, context: &Context, batch: Batch) -> Result<Sent, SendError> {
        self.send_in_turn(context, batch, Purpose::Delivery).await
    }

    async fn send_in_turn(
        &self,
        context: &Context,
        mut batch: Batch,
        purpose: Purpose,
    ) -> Result<Sent, SendError> {
        let place = Arc::new(RenderPlace::InTurn { _turn: self.rendering_turn().await });
        let alerts = std::mem::take(&mut batch.alerts);
        let call = self.call(context, &batch, alerts).rendered_at(place);

        self.attempt(call.with_purpose(purpose)).await
    }

    /// Builds the request for sample alerts, and changes nothing. No event loop may poll it.
    /// # Errors
    /// The key and the cause, without secrets, if no alert's request could be built.
    pub(crate) async fn rehearse(&self) -> Result<(), String> {
        let labels = Arc::new(sample::GROUP_LABELS.into());
        let context = Context::new("{}:{}".into(), labels, Kv::default());
        let batch = Batch { reason: Reason::First.as_str(), ..Batch::default() };
        let purpose = match self.parts.purpose {
            Purpose::Check => Purpose::Check,
            _ => Purpose::Rehearsal,
        };

        let call = self.call(&context, &batch, sample::alerts(AlertStatus::Firing));
        let result = self.request(&context, self.sender.send(call.with_purpose(purpose))).await;
        result.map(drop).map_err(|error| report(&error))
    }

    /// Waits until no other thread renders for this integration.
    pub(crate) async fn rendering_turn(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.rendering).acquire_owned().await.ok()
    }

    async fn attempt(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let context = call.context;
        let warnings = Arc::clone(&call.warnings);

        let sent = self.request(context, self.sender.send(call)).await?;
        Ok(self.with_warnings(context, sent, warnings.take()))
    }

    pub(crate) fn is_chat(&self) -> bool {
        self.wording.markup.chat.is_some()
    }

    /// Identifies the chat room that gets a notification; `None` if a template fails.
    pub(crate) fn room(&self, context: &Context, batch: &Batch) -> Option<u64> {
        let room = self.sender.room(&self.call(context, batch, batch.alerts.clone())).ok()?;
        Some(xxh3_64_with_seed(room.as_bytes(), self.destination))
    }

    /// Posts one line of plain text to that room, in the notification's thread if it has one.
    /// # Errors
    /// As [`Notifier::send`].
    pub(crate) async fn send_line(
        &self,
        context: &Context,
        batch: &Batch,
        line: &str,
    ) -> Result<(), SendError> {
        let call = self.call(context, batch, batch.alerts.clone());
        let line = match self.wording.markup.dialect {
            Dialect::Markdown => self.wording.markup.text(line),
            _ => call.inert(line.to_owned()),
        };
        self.request(context, self.sender.send_line(call, line)).await.map(drop)
    }

    fn call<'a>(&'a self, context: &'a Context, batch: &'a Batch, alerts: Vec<Alert>) -> Call<'a> {
        Call::new((&self.receiver, self.kind), &self.wording, context, batch, alerts, &self.parts)
    }

    /// Runs a sender's work, keeps secrets out of its error, and notes a rate limit.
    async fn request(
        &self,
        context: &Context,
        work: impl Future<Output = Result<Sent, SendError>>,
    ) -> Result<Sent, SendError> {
        *context.destination.lock() = None;
        let outcome = |result| match result {
            Err(error) if Built::is(&error) => Ok(Sent::default()),
            result => result.map_err(|error| error.scrubbed(|text| self.parts.scrub(text))),
        };
        let result = scrub::scope(secret_files::scope(work).map(outcome)).await;

        if let Err(SendError::Unavailable {
            reason: FailureReason::RateLimited, retry_after, ..
        }) = &result
            && let Some(destination) = context.destination()
        {
            self.parts.waits.begin(destination, *retry_after, Instant::now());
        }
        result
    }

    /// Logs the warnings of a success, and adds them to it.
    fn with_warnings(&self, context: &Context, sent: Sent, warnings: Vec<Warning>) -> Sent {
        for warning in &warnings {
            warn!(
                receiver = %self.receiver,
                integration = self.kind,
                group_key = %context.group_key,
                reason = warning.kind.label(),
                warning = warning.text,
                "notification sent with a warning"
            );
        }
        Sent { warnings, ..sent }
    }
}

/// A configured timeout; zero is none.
fn some_time(timeout: Duration) -> Option<Duration> {
    (!timeout.is_zero()).then_some(timeout)
}

/// Parses a URL from a template or a file; the error does not show it.
fn parse_url(text: &str) -> Result<Url, SendError> {
    let what = "parse URL <redacted>";
    let url = Url::parse(text).map_err(|error| SendError::invalid_by(what, error))?;

    if !matches!(url.scheme(), "http" | "https") {
        return Err(SendError::invalid_by(what, "it does not begin with http:// or https://"));
    }
    Ok(url)
}

/// Reads a secret. Unlike those of `http_config`, an unreadable file counts as a refusal for the
/// fallback, unless the host is at fault.
async fn secret(source: &Source) -> Result<String, SendError> {
    read_source(source).await.map_err(|error| match error.is_transient() {
        true => error.into(),
        false => SendError::invalid_by(error.to_string(), error.source).of_secret(source),
    })
}

#[cfg(test)]
mod tests {
    mod documented;
    mod every;
    mod large;
    mod losses;
    mod recipes;
    mod rehearsal;
    mod secret_files;
    mod services;
    mod styles;
    pub(crate) mod testing;
    mod texts;
    mod untrusted;

    use super::testing::{context, firing, notifier};

    fn can_be_spawned<T: Send>(_: &T) {}

    #[test]
    fn an_attempt_can_be_spawned() {
        let notifier = notifier("webhook_configs:\n- url: http://127.0.0.1:1/");
        let (context, batch) = (context(), firing());
        can_be_spawned(&notifier.send(&context, batch));
    }
}
