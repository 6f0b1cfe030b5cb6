//! `amtool alert query`: asks for alerts and shows them.

use serde_json::value::RawValue;
use tocsin_node::shapes::{Alert, Pairs};

use crate::amtool::cli::{AlertQueryFlags, Output};
use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::go_json;
use crate::amtool::fields::{shown, with_alert_name};
use crate::amtool::table::{Style, Table};
use crate::amtool::watch;

const SIMPLE_HEAD: &[&str] = &["Alertname", "Starts At", "Summary", "State"];
const EXTENDED_HEAD: &[&str] =
    &["Labels", "Annotations", "Starts At", "Ends At", "Generator URL", "State"];

/// Runs it.
pub(in crate::amtool) async fn run(
    flags: &AlertQueryFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let matchers = with_alert_name(flags.matchers.clone(), context);
    let states = States::of(flags);
    watch::show(flags.watch, context, async || {
        ask(&client, &states, flags.receiver.as_deref(), &matchers, context).await
    })
    .await
}

/// Which states to ask for.
pub(in crate::amtool) struct States {
    active: bool,
    silenced: bool,
    inhibited: bool,
    unprocessed: bool,
}

impl States {
    /// Alerts whatever holds them back.
    pub(in crate::amtool) const ALL: Self =
        Self { active: true, silenced: true, inhibited: true, unprocessed: true };

    /// None named is active ones alone.
    fn of(flags: &AlertQueryFlags) -> Self {
        let &AlertQueryFlags { active, silenced, inhibited, unprocessed, .. } = flags;
        let none = !(active || silenced || inhibited || unprocessed);
        Self { active: active || none, silenced, inhibited, unprocessed }
    }

    /// The parameters of a question.
    pub(in crate::amtool) fn query<'a>(
        &self,
        matchers: &'a [String],
    ) -> Vec<(&'static str, &'a str)> {
        let word = |on| if on { "true" } else { "false" };
        let mut query = vec![
            ("active", word(self.active)),
            ("inhibited", word(self.inhibited)),
            ("silenced", word(self.silenced)),
            ("unprocessed", word(self.unprocessed)),
        ];
        query.extend(matchers.iter().map(|matcher| ("filter", matcher.as_str())));
        query
    }
}

/// Asks for alerts; the answer as it is to be shown.
pub(in crate::amtool) async fn ask(
    client: &Client,
    states: &States,
    receiver: Option<&str>,
    matchers: &[String],
    context: &Context<'_>,
) -> Result<String, Failure> {
    let mut query = states.query(matchers);
    query.extend(receiver.map(|receiver| ("receiver", receiver)));
    let body = client.get("/alerts", &query).await?;
    let alerts: Vec<&RawValue> = client.parse("/alerts", &body)?;
    if context.output() == Output::Json {
        return go_json(&alerts).map_err(Failure::why);
    }
    if alerts.is_empty() && context.console.is_terminal() && !context.watches {
        note_suppressed(client, &query, context).await;
    }

    // A parsed alert takes several times the memory of its row, so only one is kept at a time.
    let is_simple = context.output() == Output::Simple;
    let row = if is_simple { simple_row } else { extended_row };
    let mut rows = Vec::with_capacity(alerts.len());
    for json in alerts {
        let alert: Alert = client.parse("/alerts", json.get().as_bytes())?;
        rows.push((alert.starts_at.at(), row(&alert, context)));
    }
    drop(body);
    rows.sort_by_key(|(starts_at, _)| *starts_at);

    let mut table = Table::new(if is_simple { SIMPLE_HEAD } else { EXTENDED_HEAD });
    rows.into_iter().for_each(|(_, row)| table.row(row));
    Ok(table.text(context.console.colour()))
}

/// Tells a person whose query has found nothing about the alerts that it leaves out.
async fn note_suppressed(client: &Client, query: &[(&str, &str)], context: &Context<'_>) {
    let query: Vec<_> =
        query.iter().copied().filter(|(name, _)| matches!(*name, "filter" | "receiver")).collect();
    let all: Vec<Box<RawValue>> = client.read("/alerts", &query).await.unwrap_or_default();
    if !all.is_empty() {
        context.console.note(&format!(
            "{} matching alert(s) in other states; use -a -s -i to list them, or `alert explain` \
             for details",
            all.len()
        ));
    }
}

fn plain(text: impl Into<String>) -> (String, Style) {
    (text.into(), Style::Plain)
}

fn state(alert: &Alert) -> (String, Style) {
    let style = match alert.status.state.as_str() {
        "active" => Style::Red,
        "suppressed" => Style::Yellow,
        _ => Style::Dim,
    };
    (alert.status.state.clone(), style)
}

fn simple_row(alert: &Alert, context: &Context<'_>) -> Vec<(String, Style)> {
    let text = |pairs: &Pairs, name| pairs.get(name).cloned().unwrap_or_default();

    vec![
        plain(text(&alert.labels, "alertname")),
        plain(context.date(&alert.starts_at)),
        plain(text(&alert.annotations, "summary")),
        state(alert),
    ]
}

fn extended_row(alert: &Alert, context: &Context<'_>) -> Vec<(String, Style)> {
    vec![
        plain(shown(&alert.labels)),
        plain(shown(&alert.annotations)),
        plain(context.date(&alert.starts_at)),
        plain(context.date(&alert.ends_at)),
        plain(alert.generator_url.clone()),
        state(alert),
    ]
}
