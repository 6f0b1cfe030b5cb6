//! The pages: complete HTML from the server. A script adds comfort, but everything works without it.
//!
//! A page is a file in `pages/` and a template of the same name. All links are relative, so that any prefix and any proxy
//! work. Forms are checked as posts to the API are, with the same rights.

mod pages;
mod parts;

pub(crate) use parts::frame::not_found;

use crate::api::ApiError;
use pages::{
    acknowledge, acknowledgements, alert, alerts, config, form, groups, heartbeats, history,
    import, inhibitions, message, report, routes, settings, silences, status,
};
use parts::{assets, sse};

crate::api::routes! { |app, request, body|
    "/": [] => { GET => Ok(alerts::page(app, request)), }
    "/ui/events": ["events"] => { GET => Ok(sse::stream(app, request.query.last("since"))), }
    "/ui/alerts": ["alerts"] => {
        GET => Ok(alerts::page(app, request)),
        POST => Ok(acknowledge::on_list(app, request, body).await),
    }
    "/ui/alerts/{fingerprint}": ["alerts", fingerprint] => {
        GET => Ok(alert::page(app, request, fingerprint)),
        POST => Ok(acknowledge::on_alert(app, request, fingerprint, body).await),
    }
    "/ui/ack/{message}": ["ack", id] => {
        GET => Ok(message::page(app, request, id)),
        POST => Ok(message::post(app, request, id, body).await),
    }
    "/ui/silences": ["silences"] => {
        GET => Ok(silences::page(app, request)),
        POST => Ok(silences::bulk(app, request, body).await),
    }
    "/ui/acknowledgements": ["acknowledgements"] => {
        GET => Ok(acknowledgements::page(app, request)),
        POST => Ok(acknowledgements::post(app, request, body).await),
    }
    "/ui/silences/new": ["silences", "new"] => {
        GET => Ok(form::page(app, request, None)),
        POST => Ok(form::post(app, request, None, body).await),
    }
    "/ui/silences/import": ["silences", "import"] => {
        GET => Ok(import::page(app, request)),
        POST => Ok(import::post(app, request, body).await),
    }
    "/ui/silences/{id}": ["silences", id] => {
        GET => Ok(silences::one(app, request, id)),
        POST => Ok(silences::act(app, request, id, body).await),
    }
    "/ui/silences/{id}/edit": ["silences", id, "edit"] => {
        GET => Ok(form::page(app, request, Some(id))),
        POST => Ok(form::post(app, request, Some(id), body).await),
    }
    "/ui/groups": ["groups"] => { GET => Ok(groups::page(app, request)), }
    "/ui/history": ["history"] => { GET => Ok(history::page(app, request)), }
    "/ui/report": ["report"] => { GET => Ok(report::page(app, request)), }
    "/ui/routes": ["routes"] => {
        GET => Ok(routes::page(app, request)),
        POST => Ok(routes::test(app, request, body).await),
    }
    "/ui/inhibitions": ["inhibitions"] => { GET => Ok(inhibitions::page(app, request)), }
    "/ui/status": ["status"] => {
        GET => Ok(status::page(app, request)),
        POST => Ok(heartbeats::forget(app, request, body).await),
    }
    "/ui/config": ["config"] => { GET => Ok(config::page(app, request).await), }
    "/ui/settings": ["settings"] => { GET => Ok(settings::page(app, request)), }
    "/ui/help": ["help"] => { GET => Ok(settings::help(app, request)), }
    "/favicon.ico": ["favicon.ico"] => { GET => Ok(assets::favicon()), }
    "/assets/*path": ["assets", name] => {
        GET => assets::asset(name, request.head).ok_or_else(ApiError::not_found),
    }
}
