//! `/settings`, which are stored in the browser, and `/help`.

use std::sync::Arc;

use askama::Template;
use http::Response;
use tocsin_service::web::Body;

use crate::app::{App, HttpRequest};
use crate::ui::parts::frame::{Frame, page as answer};

#[derive(Template)]
#[template(path = "settings.html", whitespace = "minimize")]
struct SettingsPage {
    f: Frame,
}

/// The settings, which need the script.
pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    answer(request, &SettingsPage { f: Frame::new(app, request, "settings", "cluster") })
}

#[derive(Template)]
#[template(path = "help.html", whitespace = "minimize")]
struct HelpPage {
    f: Frame,
}

/// Keyboard shortcuts, matchers, links to the manual.
pub(crate) fn help(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    answer(request, &HelpPage { f: Frame::new(app, request, "help", "cluster") })
}
