//! Withdraws acknowledgements, or first asks whether to end those of somebody else.

use std::collections::BTreeSet;

use askama::Template;
use http::Response;
use tocsin_service::web::Body;

use super::acknowledge::AckButton;
use super::stale::Verdict;
use crate::app::{App, HttpRequest, Query};
use crate::engine::AcknowledgedAlert;
use crate::message::cut::listed;
use crate::ui::parts::frame::{Frame, page as answer};
use crate::ui::parts::labels::{ShownAck, shown_ack};
use crate::ui::parts::shown::{ShownVersions, Version};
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
    version: Version,
    /// Why the button has not acted.
    notice: String,
}

/// The page that asks first, or says why nothing ends. `None` if the visitor has seen what ends, and
/// may end it at once.
pub(super) fn page(
    app: &App,
    request: &HttpRequest<'_>,
    (form, button): (&Query<'_>, &AckButton),
    name: &str,
    ending: &[AcknowledgedAlert],
    (verdict, version): (Verdict, Version),
) -> Option<Response<Body>> {
    let mut owners = BTreeSet::from_iter(ending.iter().map(|one| &*one.silence.created_by));

    // *Undo* selects by itself what it may end, and a script has no page that could ask.
    let may_ask = !button.is_undo() && !form.last("shown").is_empty();
    let is_foreign = may_ask && owners.iter().any(|owner| *owner != name);
    if verdict == Verdict::AsShown && (!is_foreign || !form.last("confirmed").is_empty()) {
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
        notice: verdict.into_notice(),
    };
    Some(answer(request, &page))
}
