//! `/groups`: each group with its route, receiver, last notification, next check and owner.

use std::sync::Arc;

use askama::Template;
use http::Response;
use tocsin_service::web::Body;

use crate::app::{App, HttpRequest};
use crate::engine::{AlertQuery, GroupQuery};
use crate::ui::parts::frame::{Frame, page as answer};
use crate::ui::parts::group_state::{GroupState, group_state};
use crate::ui::parts::link;
use crate::ui::parts::params::AlertsParams;

/// Groups on one page.
const GROUPS_MAX: usize = 50;

#[derive(Template)]
#[template(path = "groups.html", whitespace = "minimize")]
struct GroupsPage {
    f: Frame,
    filter: String,
    /// Words that a label must contain, typed into the same field.
    text: String,
    receiver: String,
    filter_problem: String,
    count: usize,
    groups: Vec<GroupState>,
    previous: String,
    next: String,
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let f = Frame::new(app, request, "groups", "alerts silences log");
    let params = AlertsParams::read(request.query, app.engine.matcher_mode()).without_owner();
    let alerts = AlertQuery {
        matchers: params.matchers.clone(),
        receiver: params.receiver_regex.clone(),
        ..AlertQuery::default()
    };
    let mut found = app.engine.groups_now(&GroupQuery { alerts, muted: true }).groups;
    found.retain(|group| {
        let mut holds = params.holds_group(group.labels());
        if !holds {
            app.engine.each_alert(&group.alerts, |view| {
                holds |= params.holds_words(view.alert.labels(), view.alert.annotations());
            });
        }
        holds
    });

    let first = params.page * GROUPS_MAX;
    let found = app.engine.failing_first(found, first + GROUPS_MAX);
    let shown = found.iter().skip(first).take(GROUPS_MAX);
    let shown =
        shown.map(|one| group_state(app, one, &app.engine.group_deliveries(one.id), request.now));
    let (filter, text) = (params.filter(), params.text());
    let turned = |page: usize| {
        let page = page.to_string();
        let pairs = [
            ("filter", filter.as_str()),
            ("filter", &text),
            ("receiver", &params.receiver),
            ("page", &page),
        ];
        format!("groups{}", link::query(pairs.into_iter().filter(|(_, value)| !value.is_empty())))
    };
    answer(
        request,
        &GroupsPage {
            f,
            filter_problem: params.problem(),
            count: found.len(),
            groups: worst_first(shown.collect()),
            previous: if params.page > 0 { turned(params.page - 1) } else { String::new() },
            next: if found.len() > first + GROUPS_MAX {
                turned(params.page + 1)
            } else {
                String::new()
            },
            filter,
            text,
            receiver: params.receiver,
        },
    )
}

/// Sorts the groups of one page by their states: failing, queued, waiting, and so on.
fn worst_first(mut groups: Vec<GroupState>) -> Vec<GroupState> {
    groups.sort_by_key(|state| state.marks.first().map(|mark| mark.rank));
    groups
}
