//! Withdraws acknowledgements, or first asks whether to end those of somebody else.

use std::collections::BTreeSet;

use askama::Template;
use http::Response;
use tocsin_service::web::Body;

use super::acknowledge::AckButton;
use crate::app::{App, HttpRequest, Query};
use crate::engine::AcknowledgedAlert;
use crate::message::cut::listed;
use crate::ui::parts::frame::{Frame, page as answer};
use crate::ui::parts::labels::{ShownAck, shown_ack};
use crate::ui::parts::{place, timeline};

const ROWS_MAX: usize = 20;
const OWNERS_MAX: usize = 3;

#[derive(Template)]
#[template(path = "withdraw.html", whitespace = "minimize")]
struct WithdrawPage<'a> {
    f: Frame,
    button: &'a AckButton,
    /// The visitor; empty if not known.
    name: &'a str,
    owners: String,
    /// The titles of the first alerts, with their acknowledgements.
    rows: Vec<(String, ShownAck)>,
    count: usize,
    /// The newest [`ShownAck::version`].
    version: i64,
}

/// The page that asks first; `None` if the visitor has seen what ends, and may end it at once.
pub(super) fn question(
    app: &App,
    request: &HttpRequest<'_>,
    (form, button): (&Query<'_>, &AckButton),
    name: &str,
    ending: &[AcknowledgedAlert],
) -> Option<Response<Body>> {
    let version = ending.iter().map(|one| one.silence.updated_at.as_millisecond()).max()?;

    // A button without a version, such as *Undo*, selects by itself what it may end.
    let has_changed = version > button.version?;

    let mut owners = BTreeSet::from_iter(ending.iter().map(|one| &*one.silence.created_by));
    let is_foreign = owners.iter().any(|owner| *owner != name);
    if !has_changed && (!is_foreign || !form.last("confirmed").is_empty()) {
        return None;
    }

    if owners.remove("") {
        owners.insert("somebody");
    }

    let first = &ending[..ending.len().min(ROWS_MAX)];
    let alerts = Vec::from_iter(first.iter().map(|one| one.alert));
    let titles = place::firing_titles(&app.engine, &alerts);
    let row = |one: &AcknowledgedAlert| {
        let title = titles.get(&one.alert).cloned();
        let title = title.unwrap_or_else(|| timeline::name(&one.labels, one.alert));
        (title, shown_ack(&one.silence, request.now))
    };

    let page = WithdrawPage {
        f: Frame::new(app, request, "alerts", ""),
        button,
        name,
        owners: listed(owners.into_iter(), OWNERS_MAX),
        rows: first.iter().map(row).collect(),
        count: ending.len(),
        version,
    };
    Some(answer(request, &page))
}
