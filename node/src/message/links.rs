//! The links of a readable message.

use tocsin_core::matcher::Matcher;
use url::form_urlencoded;

use super::markup::fits_a_message;
use super::{ACKNOWLEDGE_LABEL, Alert, Data, Markup, is_web};

/// The name of a runbook's annotation starts with one of these words.
pub(crate) const RUNBOOK_NAMES: &[&str] = &["runbook", "playbook"];

/// Some services cut longer links.
const LINK_MAX_BYTES: usize = 500;
/// A graph's URL holds a whole query. In plain text, a long one would crowd out the message.
const PLAIN_SOURCE_MAX_BYTES: usize = 250;
const EMAIL_SOURCE_MAX_BYTES: usize = 8000;

#[derive(Clone)]
pub(super) struct Links {
    pub(super) references: Vec<(&'static str, String)>,
    /// The graph of the most severe alert that has one.
    pub(super) source: Option<String>,
    /// Leads to the alerts of the message.
    pub(super) main: String,
    pub(super) main_label: &'static str,
}

impl Links {
    pub(super) fn new(data: &Data, alerts: &[&Alert]) -> Self {
        let acknowledge_link = data.acknowledge_link();

        Self {
            references: references(alerts),
            source: source(alerts),
            main: acknowledge_link.map_or_else(|| alerts_link(data), str::to_owned),
            main_label: acknowledge_link.map_or("View alerts", |_| ACKNOWLEDGE_LABEL),
        }
    }

    pub(super) fn text(&self, markup: Markup) -> String {
        let references = self.references.iter().map(|(label, url)| markup.link(label, url));
        let links = references.chain([markup.link(self.main_label, &self.main)]);

        let source = self.source.iter().filter(|url| {
            url.len() <= PLAIN_SOURCE_MAX_BYTES || (markup.hides_urls() && fits_a_message(url))
        });
        let links = links.chain(source.map(|url| markup.link("Source", url)));

        Vec::from_iter(links).join(markup.link_break())
    }

    /// The links without the least important one; `None` if only the main link is left.
    pub(super) fn fewer(&self) -> Option<Self> {
        let mut links = self.clone();
        if links.source.take().is_none() {
            links.references.pop()?;
        }
        Some(links)
    }
}

/// The runbook and the dashboard of the most severe alert that has one.
fn references(alerts: &[&Alert]) -> Vec<(&'static str, String)> {
    let find = |(label, words): (&'static str, &[&str])| {
        let is_wanted = |(name, url): &(&str, &str)| {
            words.iter().any(|word| name.starts_with(word)) && fits_a_message(url)
        };
        let (_, url) = alerts.iter().find_map(|alert| alert.annotations.iter().find(is_wanted))?;
        Some((label, url.to_owned()))
    };

    let kinds = [("Runbook", RUNBOOK_NAMES), ("Dashboard", &["dashboard", "grafana"])];
    kinds.into_iter().filter_map(find).collect()
}

fn source(alerts: &[&Alert]) -> Option<String> {
    let mut urls = alerts.iter().map(|alert| &alert.generator_url);
    urls.find(|url| url.len() <= EMAIL_SOURCE_MAX_BYTES && is_web(url)).cloned()
}

/// The page of the only alert, or the list of the group's alerts.
fn alerts_link(data: &Data) -> String {
    let base = &data.external_url;
    if let [alert] = &data.alerts[..] {
        return format!("{base}/alerts/{}", alert.fingerprint);
    }

    let page = if data.is_live() { "alerts" } else { "history" };
    let mut link = format!("{base}/{page}?");
    let mut add = |name: &str, value: &str| {
        let pair = format!(
            "{name}={}&",
            String::from_iter(form_urlencoded::byte_serialize(value.as_bytes()))
        );
        if link.len() + pair.len() <= LINK_MAX_BYTES {
            link += &pair;
        }
    };

    if data.is_live() {
        add("receiver", &data.receiver);
    }
    for (name, value) in data.common_labels.iter() {
        if name == "alertname" || data.group_labels.has(name) {
            add("filter", &Matcher::equal(name, value).to_string());
        }
    }
    link.trim_end_matches(['&', '?']).to_owned()
}
