//! The first half of an attempt as a receiver's file sees it: the template data, the group's
//! identity, and cuts. `render.rs` and `exact.rs` have the methods that render templates, and
//! `exchange.rs` has the second half.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::message_id::{MessageId, group_sum};
use tokio::time::Instant;
use tracing::warn;

use super::built_in::{headline, names};
use super::exchange::Exchange;
use super::purpose::Purpose;
use super::render_place::RenderPlace;
use super::style::Wording;
use super::warning::AttemptWarnings;
use crate::client::{Answer, Client, Request};
use crate::message::cut::{TextLimit, is_blank};
use crate::message::{Alert, AlertStatus, Data, Group, Kv, Readable, Rendering, most_severe_first};
use crate::notify::{Batch, Context, NotifierEnv, SendError};

/// One attempt of one integration.
pub(crate) struct Call<'a> {
    pub(crate) context: &'a Context,
    /// Data of the templates.
    pub(crate) data: Data,
    /// Holds also what the receiver kept at the last notification.
    pub(crate) batch: &'a Batch,
    pub(crate) parts: &'a NotifierEnv,
    /// Start of the attempt.
    pub(crate) now: Timestamp,
    pub(crate) warnings: Arc<AttemptWarnings>,
    pub(crate) wording: &'a Wording,
    /// Made for the first text in the readable style.
    pub(super) readable: OnceLock<Readable>,
    /// Made for the first template.
    rendering: OnceLock<Rendering>,
    pub(super) place: Arc<RenderPlace>,
    pub(crate) purpose: Purpose,
    receiver: &'a str,
    pub(super) integration: &'a str,
}

impl<'a> Call<'a> {
    /// An attempt with `alerts`, which are those of `batch` that the integration sends.
    pub(crate) fn new(
        (receiver, integration): (&'a str, &'a str),
        wording: &'a Wording,
        context: &'a Context,
        batch: &'a Batch,
        alerts: Vec<Alert>,
        parts: &'a NotifierEnv,
    ) -> Self {
        let now = parts.clock.now();
        // With `group_by: [...]` there are many groups, and their labels need no copy.
        let first = alerts.first().map(|alert| &alert.labels);
        let same = first.filter(|labels| labels.iter().eq(context.group_labels.iter()));
        let group = Group {
            receiver: receiver.to_owned(),
            key: Arc::clone(&context.group_key),
            labels: same.map_or_else(|| context.group_labels.iter().collect(), Kv::clone),
            route_labels: context.route_labels.clone(),
            external_url: parts.external_url.to_string(),
            acknowledge_url: acknowledge_url(parts, context, receiver, &alerts, now),
        };
        let situation = Arc::new(batch.situation.clone());
        let data = Data { situation, ..Data::new(&group, alerts, batch.reason) };
        let rendering = OnceLock::new();
        Self {
            context,
            data,
            batch,
            parts,
            now,
            warnings: Arc::default(),
            wording,
            readable: OnceLock::new(),
            rendering,
            place: Arc::default(),
            purpose: Purpose::Delivery,
            receiver,
            integration,
        }
    }

    /// Keeps the first `max` alerts (0: all) and returns how many were dropped. If that would drop
    /// every firing alert, the most severe alerts are kept. Common labels are those of the kept
    /// alerts; the link is about all.
    pub(crate) fn first(self, max: usize) -> (Self, usize) {
        let dropped = if max == 0 { 0 } else { self.data.alerts.len().saturating_sub(max) };
        if dropped == 0 {
            return (self, 0);
        }

        let mut alerts = self.data.alerts[..max].to_vec();
        if self.fires() && alerts.iter().all(|alert| alert.status != AlertStatus::Firing) {
            alerts = most_severe_first(&self.data.alerts).take(max).cloned().collect();
        }

        let names = (self.receiver, self.integration);
        let mut first =
            Self::new(names, self.wording, self.context, self.batch, alerts, self.parts);
        first.data.acknowledge_url = self.data.acknowledge_url;
        first.warnings = self.warnings;
        first.place = self.place;
        first.purpose = self.purpose;
        (first, dropped)
    }

    pub(crate) fn rendered_at(self, place: Arc<RenderPlace>) -> Self {
        Self { place, ..self }
    }

    pub(crate) fn with_purpose(self, purpose: Purpose) -> Self {
        Self { purpose, ..self }
    }

    /// Whether the request is only built.
    pub(crate) fn only_builds(&self) -> bool {
        self.purpose != Purpose::Delivery
    }

    pub(crate) fn fires(&self) -> bool {
        self.data.status == AlertStatus::Firing
    }

    /// Whether all firing alerts have already resolved.
    pub(crate) fn is_catch_up(&self) -> bool {
        self.fires() && !self.data.is_live()
    }

    pub(super) fn rendering(&self) -> &Rendering {
        self.rendering.get_or_init(|| self.rendering_of(&self.data))
    }

    pub(super) fn rendering_of(&self, data: &Data) -> Rendering {
        let templates = self.place.templates(self.parts.templates.of_receiver(self.receiver));
        templates.over_within(data, self.now, self.parts.text_max_bytes)
    }

    /// Ends the rendering, and frees the alerts' texts. The attempt is from now on charged for the
    /// `message_bytes` that the caller has rendered.
    /// # Errors
    /// The message is incomplete, and must be rendered anew on another thread.
    pub(crate) fn commit(self, message_bytes: usize) -> Result<Exchange<'a>, SendError> {
        self.place.commit()?;

        let Self { context, batch, parts, now, purpose, receiver, integration, .. } = self;
        let fires = self.fires();
        let warnings = Arc::clone(&self.warnings);
        drop(self);

        if let Some(charge) = &batch.charge {
            charge.shrink_to_message(message_bytes);
        }
        Ok(Exchange { context, batch, parts, now, purpose, fires, warnings, receiver, integration })
    }

    /// A text that the service requires; the headline stands in for a blank one.
    pub(crate) fn required(&self, field: &str, text: String) -> String {
        if is_blank(&text) { self.replaced(field, self.headline()) } else { text }
    }

    /// Logs that `value` stands in for what a field has rendered to.
    pub(crate) fn replaced<T>(&self, field: &str, value: T) -> T {
        self.warn(
            field,
            "replaced a field value that the receiver would reject; check the field's template",
        );
        value
    }

    /// See [`headline`].
    pub(crate) fn headline(&self) -> String {
        self.inert(headline(&self.data))
    }

    /// A built-in text without mentions and disguised links.
    pub(crate) fn inert(&self, text: String) -> String {
        self.wording.markup.inert(text)
    }

    /// Cuts the main text of a message; it then ends with [`Call::note_of_cut`].
    pub(crate) fn cut_body(&self, field: &str, text: &str, limit: TextLimit) -> String {
        if limit.fits(text) {
            text.to_owned()
        } else {
            limit.cut(text, &self.note_of_cut(field, limit))
        }
    }

    /// Logs that a text is cut, and returns the same for its readers, with the headline.
    pub(crate) fn note_of_cut(&self, field: &str, limit: TextLimit) -> String {
        self.warn_of_cut(field);
        self.note(limit)
    }

    /// What follows the `…` of a text that is cut.
    pub(crate) fn note(&self, limit: TextLimit) -> String {
        format!(" (cut)\n{}", limit.divided(2).cut(&self.headline(), ""))
    }

    /// Cuts a title. It keeps the mark of a catch-up, and the names of the alerts.
    pub(crate) fn cut_title(&self, field: &str, text: &str, limit: TextLimit) -> String {
        if let Some(message) = self.readable.get()
            && !limit.fits(text)
            && text.starts_with(&message.title)
            && !limit.after("…").fits(&message.title)
        {
            return self.inert(message.title_within(limit));
        }

        let mark = self.data.catch_up_mark();
        if limit.fits(text) || mark.is_empty() || !text.contains(mark) {
            return self.cut_with_names(field, text, limit);
        }
        self.cut_with_names(field, &text.replacen(mark, "", 1), limit.after(mark)) + mark
    }

    /// The cut text ends with the headline if it would lose the name of an alert.
    fn cut_with_names(&self, field: &str, text: &str, limit: TextLimit) -> String {
        let cut = self.cut_value(field, text, limit);
        if cut == text || names(self.data.alerts.iter()).iter().all(|name| cut.contains(name)) {
            return cut;
        }
        limit.cut(text, &format!(" {}", limit.divided(2).cut(&self.headline(), "")))
    }

    /// Cuts a tag, a link or another value in which names of alerts have no place.
    pub(crate) fn cut_value(&self, field: &str, text: &str, limit: TextLimit) -> String {
        if !limit.fits(text) {
            self.warn_of_cut(field);
        }
        limit.cut(text, "")
    }

    /// Logs that a field of the message was cut.
    pub(crate) fn warn_of_cut(&self, field: &str) {
        self.warn(field, "text truncated to the receiver's length limit");
    }

    /// Logs that the message is not sent as a key of the configuration says.
    pub(crate) fn warn(&self, field: &str, what: &str) {
        if self.place.interrupted_alerts().is_some() || self.purpose.is_rehearsal() {
            return;
        }

        let Self { receiver, integration, context: Context { group_key, .. }, .. } = self;
        warn!(%receiver, integration, %group_key, field, "{what}");
    }

    /// Names what the service counts this attempt's requests by, besides the account of `client`: address, key, channel.
    /// # Errors
    /// While the service wants no request to that destination.
    pub(crate) fn check_wait(
        &self,
        client: &Client,
        destination: impl Hash,
    ) -> Result<(), SendError> {
        if self.only_builds() {
            return Ok(());
        }

        let mut hasher = DefaultHasher::new();
        client.hash_account(&mut hasher);
        destination.hash(&mut hasher);
        let destination = hasher.finish();
        *self.context.destination.lock() = Some(destination);
        let left = self.parts.waits.left(destination, Instant::now());
        left.map_or(Ok(()), |left| Err(SendError::Waiting(left)))
    }

    /// Commits the call, and sends its only request.
    /// # Errors
    /// As [`Call::commit`] and [`Exchange::send`].
    pub(crate) fn send(
        self,
        client: &Client,
        request: Request,
    ) -> impl Future<Output = Result<Answer, SendError>> {
        self.send_within(None, client, request)
    }

    /// As [`Call::send`], within the configured timeout. An `async fn` would hold room for the call.
    pub(crate) fn send_within(
        self,
        timeout: Option<Duration>,
        client: &Client,
        request: Request,
    ) -> impl Future<Output = Result<Answer, SendError>> {
        let exchange = self.commit(request.body_len());

        async move {
            let exchange = exchange?;
            exchange.within(timeout, exchange.send(client, request)).await
        }
    }

    /// The group's identity for receivers: SHA-256 of its key in hex.
    pub(crate) fn hash(&self) -> String {
        let Context { group_key, incident_suffix, .. } = self.context;

        hash(&format!("{group_key}{incident_suffix}"))
    }
}

/// The address of the page on which somebody takes the firing alerts; empty if there are none, or nobody knows the address of pages.
fn acknowledge_url(
    parts: &NotifierEnv,
    context: &Context,
    receiver: &str,
    alerts: &[Alert],
    now: Timestamp,
) -> String {
    if !parts.has_pages || !alerts.iter().any(|alert| alert.status == AlertStatus::Firing) {
        return String::new();
    }
    let group = context.original_group.unwrap_or_else(|| group_sum(&context.group_key, receiver));
    let message = MessageId { group, at: now };
    format!("{}/ack/{message}", parts.external_url)
}

/// SHA-256 of a group key in lower-case hex.
pub(crate) fn hash(group_key: &str) -> String {
    hex(ring::digest::digest(&ring::digest::SHA256, group_key.as_bytes()).as_ref())
}

/// The bytes as lower-case hexadecimal digits.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_over_the_raw_key() {
        let expected = "17c4e445d234645c9e547ff6d32a864af0ebdadcd1902771c24c8d366637ff41";
        assert_eq!(hash(r#"{}:{alertname="DiskFull"}"#), expected);
    }
}
