//! `receivers`: their names, labels and integrations.

use std::collections::HashSet;

use tocsin_core::label::Labels;
use tocsin_service::mistake::Mistake;
use tocsin_service::yaml::{Field, Kind, Section, Value};

use super::support::call::Call;
use super::support::preview::Previewer;
use super::support::style::{Part, Wording};
use super::{Batch, Context, NotifierEnv, Settings, destination};
use crate::client::Proxies;
use crate::config_reader::global::Global;
use crate::config_reader::{Block, Rules};

/// The hint for an unquoted `null` as the name of a receiver.
pub(crate) const QUOTE_NULL: &str =
    "write \"null\" in quotes: without them, YAML reads it as an empty value";

/// A receiver.
#[derive(Clone, Debug)]
pub struct Receiver {
    /// Name that routes use.
    pub name: Box<str>,
    /// Labels of the receiver, always with `name`.
    pub labels: Labels,
    /// Integrations in the order in which they are notified.
    pub integrations: Vec<Integration>,
}

/// An integration of a receiver.
#[derive(Clone, Debug)]
pub struct Integration {
    /// Name of its kind, such as `slack`.
    pub kind: &'static str,
    /// Index among the receiver's integrations of the same kind.
    pub index: usize,
    /// Whether resolved alerts are sent.
    pub send_resolved: bool,
    /// A hash of where it delivers.
    pub destination: u64,
    /// The same, including what it inherits from `global`.
    pub(crate) endpoint: u64,
    /// Its settings.
    pub config: Settings,
    pub(crate) wording: Wording,
    /// Where it is configured.
    pub(crate) place: Mistake,
}

impl Integration {
    /// Renders the text fields of a notification, except templates that `is_secret` names.
    pub(crate) fn render<'a>(
        &'a self,
        receiver: &'a str,
        context: &'a Context,
        batch: &'a Batch,
        parts: &'a NotifierEnv,
        is_secret: &'a dyn Fn(&str) -> bool,
    ) -> Previewer<'a> {
        let alerts = batch.alerts.clone();
        let call = Call::new((receiver, self.kind), &self.wording, context, batch, alerts, parts);
        let mut texts = Previewer { call, fields: Vec::new(), warnings: Vec::new(), is_secret };

        self.config.add_texts(&mut texts);
        texts
    }
}

/// A kind of integration.
pub(crate) struct IntegrationKind {
    /// Name in metrics and logs.
    pub(crate) name: &'static str,
    /// Key in the configuration.
    pub(crate) key: &'static str,
    /// Place of the key where the configuration is shown, as upstream has it.
    pub(crate) place: u8,
    /// Default of `send_resolved`.
    pub(crate) send_resolved: bool,
    pub(crate) inherits_proxy_url: bool,
    pub(crate) styled: &'static [(&'static str, Part)],
}

pub(crate) fn read_all(
    root: &Section<'_>,
    global: &Global,
    rules: &Rules,
) -> (Vec<Receiver>, Vec<Value>) {
    let (mut receivers, mut shown) = (Vec::new(), Vec::new());
    let mut names = HashSet::new();
    for field in root.list("receivers") {
        if field.is_null() {
            field.mistake("missing name in receiver");
            continue;
        }
        let Some(section) = field.section() else { continue };
        let mut block = Block::new(section, rules);
        let receiver = read(&mut block, global);
        if !names.insert(receiver.name.clone()) {
            let message = format!("notification config name {:?} is not unique", receiver.name);
            block.mistake_at("name", message);
        }
        receivers.push(receiver);
        shown.push(block.finish());
    }
    (receivers, shown)
}

fn read(block: &mut Block<'_>, global: &Global) -> Receiver {
    let name = block.text("name", "");
    if let Some(field) = block.field("name").filter(Field::is_null_word) {
        field.mistake_with_hint("missing name in receiver", QUOTE_NULL);
    } else if name.is_empty() {
        block.mistake_at("name", "missing name in receiver");
    }
    let labels = labels(block, &name);
    let mut found = ReadIntegrations::default();
    super::integrations::check_all(block, global, &mut found);
    if found.integrations.is_empty() {
        block.warn_if_blank(&found.keys, "this receiver notifies nobody");
    }
    found.shown.sort_by_key(|(place, ..)| *place);
    for (_, key, values) in found.shown {
        block.show(key, Value::List(values));
    }
    Receiver { name: name.into(), labels, integrations: found.integrations }
}

fn labels(block: &mut Block<'_>, name: &str) -> Labels {
    let entries = block.field("labels").map_or_default(|field| field.entries());
    let mut labels: Vec<(String, String)> = Vec::new();
    for (label, field) in entries {
        let Some(value) = field.text() else { continue };
        if label == "name" && value != name {
            field.mistake(format!("label \"name\" must be the receiver's name {name:?}"));
        }
        if label != "name" {
            labels.push((label.to_owned(), value));
        }
    }
    labels.push(("name".to_owned(), name.to_owned()));
    labels.sort();
    block.show_map("labels", &labels);
    Labels::new(labels)
}

/// Integrations of a receiver that were read, and how they are shown.
#[derive(Default)]
pub(crate) struct ReadIntegrations {
    /// Those that a receiver may have.
    keys: Vec<&'static str>,
    integrations: Vec<Integration>,
    /// Blocks to show, with the place and name of their key.
    shown: Vec<(u8, &'static str, Vec<Value>)>,
}

/// Reads the integrations of one kind.
pub(crate) fn read_kind<'a, C>(
    receiver: &Block<'a>,
    global: &Global,
    found: &mut ReadIntegrations,
    kind: &IntegrationKind,
    check: impl Fn(&mut Block<'a>, &Global) -> C,
    wrap: impl Fn(C) -> Settings,
) {
    found.keys.push(kind.key);
    let mut shown = Vec::new();
    let fields = receiver.section().list(kind.key);
    warn_of_split_entry(&fields);

    for (index, field) in fields.into_iter().enumerate() {
        let Some(section) = block_of(&field, kind.name) else { continue };
        receiver.rules.note_templates(&field);
        let mut block = Block::new(section, receiver.rules);
        let send_resolved = block.flag("send_resolved", kind.send_resolved);
        let config = wrap(check(&mut block, global));
        if !send_resolved {
            block.note_firing_only_except(&[]);
        }
        warn_of_dropped_proxy(kind, &field, global);

        let unset = kind.styled.iter().copied().filter(|(key, _)| !has_text(&field, key));
        let is_threaded = matches!(&config, Settings::Email(email) if email.threading.enabled);
        let wording = Wording { markup: config.markup(), unset: unset.collect(), is_threaded };

        let destination = destination::of(kind.name, field.node());
        found.integrations.push(Integration {
            kind: kind.name,
            index,
            send_resolved,
            destination,
            endpoint: destination::with_inherited(kind.name, field.node(), global),
            config,
            wording,
            place: field.mark(),
        });
        shown.push(block.finish());
    }
    if !shown.is_empty() {
        found.shown.push((kind.place, kind.key, shown));
    }
}

/// A dash too many makes an integration of `send_resolved` alone, which sends a second message.
fn warn_of_split_entry(integrations: &[Field<'_>]) {
    let mappings = integrations.iter().filter(|one| matches!(one.node().kind(), Kind::Map(_)));
    let has_flag = |one: &&Field<'_>| entry(one, &["send_resolved"]).is_some();
    if mappings.clone().all(|one| has_flag(&one)) {
        return;
    }

    for alone in mappings.filter(has_flag).filter(|one| one.entries().len() == 1) {
        alone.warn_with_hint(
            "this entry is a separate integration, so its send_resolved does not affect the other \
             entries",
            "if send_resolved belongs to the adjacent entry, remove the dash between them",
        );
    }
}

/// Whether a key has a text, directly or as the `template` of a mapping.
fn has_text(integration: &Field<'_>, key: &str) -> bool {
    let own = entry(integration, &[key]).filter(|own| !own.is_null());
    own.is_some_and(|own| own.is_scalar() || entry(&own, &["template"]).is_some())
}

/// An integration's own `http_config` replaces the global one as a whole.
fn warn_of_dropped_proxy(kind: &IntegrationKind, integration: &Field<'_>, global: &Global) {
    let proxy = &global.http.proxy;
    let loses_url = proxy.url.is_some() && !kind.inherits_proxy_url;
    if !loses_url && !proxy.from_environment {
        return;
    }
    let Some(own) = entry(integration, &["http_config"]).filter(|own| !own.is_scalar()) else {
        return;
    };

    let url =
        entry(integration, &["api_url", "webhook_url"]).or_else(|| entry(integration, &["url"]));
    let url = url.and_then(|field| field.text()?.parse().ok());
    let is_exempt = url.is_some_and(|url| Proxies::is_exempt(&proxy.no_proxy, &url));

    if !is_exempt && entry(&own, &["proxy_url", "proxy_from_environment"]).is_none() {
        own.warn_with_hint(
            "this replaces the global http_config, so the global proxy is not used",
            "repeat the proxy here, or write `proxy_from_environment: false` to connect directly",
        );
    }
}

/// Looks up one of `keys` without marking it as a known key.
fn entry<'a>(mapping: &Field<'a>, keys: &[&str]) -> Option<Field<'a>> {
    mapping.entries().into_iter().find(|(key, _)| keys.contains(key)).map(|(_, field)| field)
}

fn block_of<'a>(field: &Field<'a>, kind: &str) -> Option<Section<'a>> {
    if field.is_null() {
        field.mistake_with_hint(format!("missing {kind} config"), "write {} to use the defaults");
        return None;
    }
    field.section()
}
