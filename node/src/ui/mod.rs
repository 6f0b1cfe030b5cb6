//! The pages: complete HTML from the server. A script adds comfort, but everything works without it.
//!
//! A page is a file in `pages/` and a template of the same name. All links are relative, so that
//! any prefix and any proxy work. Forms are checked as posts to the API are, with the same rights.

mod pages;
mod parts;

pub(crate) use parts::frame::{forbidden, not_found};

use crate::api::ApiError;
use pages::{
    acknowledge, acknowledgements, alert, alerts, config, form, groups, heartbeats, history,
    import, inhibitions, login, message, report, routes, settings, silence_actions, silences,
    status,
};
use parts::{assets, sse};

crate::api::routes! { |app, request, body|
    "/": [] => { GET: Viewer => Ok(alerts::page(app, request)), }
    "/ui/events": ["events"] => {
        GET: Viewer => Ok(sse::stream(app, request.query.last("since"))),
    }
    "/ui/alerts": ["alerts"] => {
        GET: Viewer => Ok(alerts::page(app, request)),
        POST: Responder => Ok(acknowledge::on_list(app, request, body).await),
    }
    "/ui/alerts/{fingerprint}": ["alerts", fingerprint] => {
        GET: Viewer => Ok(alert::page(app, request, fingerprint)),
        POST: Responder => Ok(acknowledge::on_alert(app, request, fingerprint, body).await),
    }
    "/ui/ack/{message}": ["ack", id] => {
        GET: Viewer => Ok(message::page(app, request, id)),
        POST: Responder => Ok(message::post(app, request, id, body).await),
    }
    "/ui/silences": ["silences"] => {
        GET: Viewer => Ok(silences::page(app, request)),
        POST: Responder => Ok(silence_actions::bulk(app, request, body).await),
    }
    "/ui/acknowledgements": ["acknowledgements"] => {
        GET: Viewer => Ok(acknowledgements::page(app, request)),
        POST: Responder => Ok(acknowledgements::post(app, request, body).await),
    }
    "/ui/silences/new": ["silences", "new"] => {
        GET: Viewer => Ok(form::page(app, request, None).await),
        POST: Responder => Ok(form::post(app, request, None, body).await),
    }
    "/ui/silences/import": ["silences", "import"] => {
        GET: Viewer => Ok(import::page(app, request)),
        POST: Responder => Ok(import::post(app, request, body).await),
    }
    "/ui/silences/{id}": ["silences", id] => {
        GET: Viewer => Ok(silences::one(app, request, id)),
        POST: Responder => Ok(silence_actions::one(app, request, id, body).await),
    }
    "/ui/silences/{id}/edit": ["silences", id, "edit"] => {
        GET: Viewer => Ok(form::page(app, request, Some(id)).await),
        POST: Responder => Ok(form::post(app, request, Some(id), body).await),
    }
    "/ui/groups": ["groups"] => { GET: Viewer => Ok(groups::page(app, request)), }
    "/ui/history": ["history"] => { GET: Viewer => Ok(history::page(app, request).await), }
    "/ui/report": ["report"] => { GET: Viewer => Ok(report::page(app, request)), }
    "/ui/routes": ["routes"] => {
        GET: Viewer => Ok(routes::page(app, request)),
        POST: Admin => Ok(routes::test(app, request, body).await),
    }
    "/ui/inhibitions": ["inhibitions"] => { GET: Viewer => Ok(inhibitions::page(app, request)), }
    "/ui/status": ["status"] => {
        GET: Viewer => Ok(status::page(app, request)),
        POST: Admin => Ok(heartbeats::forget(app, request, body).await),
    }
    "/ui/config": ["config"] => { GET: Viewer => Ok(config::page(app, request).await), }
    "/ui/settings": ["settings"] => { GET: Viewer => Ok(settings::page(app, request)), }
    "/ui/login": ["login"] => { GET: Viewer => Ok(login::page(request)), }
    "/ui/help": ["help"] => { GET: Viewer => Ok(settings::help(app, request)), }
    "/favicon.ico": ["favicon.ico"] => { GET: Viewer => Ok(assets::favicon()), }
    "/assets/*path": ["assets", name] => {
        GET: Viewer => assets::asset(name, request.head).ok_or_else(ApiError::not_found),
    }
}

#[cfg(test)]
pub(crate) use parts::{outages::notified_receivers, story::stories};
