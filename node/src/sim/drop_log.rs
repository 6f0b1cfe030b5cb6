//! Collects the lines "notification dropped" that the nodes of a simulation log.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Once;

use tokio::time::Instant;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Metadata, Subscriber, span};

use super::config::FALLBACK;
use super::message::parse_group_key;
use super::scenario::Ms;
use super::trace::{DropReport, GroupKey};

type Fields = BTreeMap<&'static str, String>;

thread_local! {
    /// `None` on threads that run no simulation.
    static LINES: RefCell<Option<Vec<(Instant, Fields)>>> = const { RefCell::new(None) };
}

/// Starts to collect the lines of this thread.
pub(super) fn start() {
    // Whether a line is enabled is cached for all threads, so they must share one subscriber.
    static SUBSCRIBE: Once = Once::new();
    SUBSCRIBE.call_once(|| tracing::subscriber::set_global_default(DropLog).unwrap());

    LINES.set(Some(Vec::new()));
}

/// Stops collecting. Times count from `started`.
pub(super) fn finish(started: Instant) -> Vec<DropReport> {
    let lines = LINES.take().unwrap().into_iter();
    let since_start = |at: Instant| (at - started).as_millis().try_into().unwrap();
    lines.map(|(at, fields)| parse(since_start(at), &fields)).collect()
}

fn parse(at: Ms, fields: &Fields) -> DropReport {
    // Such as `receiver1/fallback webhook[0]`.
    let (receiver, integration) = fields["integration"].trim_matches('"').split_once('/').unwrap();
    let (kind, position) = integration.trim_end_matches(']').split_once('[').unwrap();
    let is_fallback = kind.starts_with("fallback");
    let number = receiver.trim_start_matches(char::is_alphabetic).parse().ok();

    let label = |name: &str| {
        let (_, rest) = fields["first"].split_once(&format!("{name}=\""))?;
        rest.split_once('"')?.0.parse().ok()
    };
    DropReport {
        at,
        key: GroupKey { is_fallback, ..parse_group_key(&fields["group_key"]) },
        receiver: number.filter(|_| !is_fallback).unwrap_or(FALLBACK),
        is_chat: kind == "discord",
        position: position.parse().unwrap(),
        alert: label("wider").or_else(|| label("instance")).unwrap(),
        has_more: fields["alerts"] != "1",
    }
}

struct DropLog;

impl Subscriber for DropLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().ends_with("::flush::drops")
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::WARN)
    }

    fn event(&self, event: &Event<'_>) {
        let mut fields = Fields::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            fields.insert(field.name(), format!("{value:?}"));
        });

        LINES.with_borrow_mut(|lines| {
            if let Some(lines) = lines {
                lines.push((Instant::now(), fields));
            }
        });
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}
