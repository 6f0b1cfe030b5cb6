//! The frame of every page: navigation, banners, headers of the answer.

use std::sync::Arc;

use askama::Template;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use tocsin_cluster::ClusterStatus;
use tocsin_core::rights::Role;
use tocsin_service::health::Report;
use tocsin_service::web::Body;
use tocsin_service::{host, wire};

use super::assets::{SCRIPT, STYLE};
use super::banners::{Banner, banners};
use super::sse::PageVersions;
use super::when::When;
use crate::access::Actor;
use crate::app::{App, HttpRequest};
use crate::engine::SilenceWritten;
use crate::gzip;
use crate::health::called;

/// The values that the layout of every page needs.
pub(crate) struct Frame {
    /// Relative link from the page to the start page, such as `../`.
    pub(crate) root: String,
    /// The current entry of the navigation.
    pub(crate) section: &'static str,
    /// The topics of [`super::sse`] upon whose change the page loads again.
    pub(crate) topics: &'static str,
    /// Those of the moment when the frame was made: make it before the page's data is read.
    pub(crate) versions: String,
    pub(crate) css: &'static str,
    pub(crate) js: &'static str,
    /// `well`, `ill` or `alone`.
    pub(crate) health: &'static str,
    pub(crate) peers: String,
    pub(crate) banners: Vec<Banner>,
    /// Empty if only the main part is requested.
    pub(crate) report: Report,
    /// How many alerts of other teams the action before this page has left out.
    pub(crate) left_out: usize,
    pub(crate) now: When,
    pub(crate) node: String,
    pub(crate) actor: Actor,
    /// The visitor's name, if a proxy or the login vouches for it.
    pub(crate) visitor: Option<String>,
    pub(crate) can_log_in: bool,
    /// Whether only the main part is requested.
    pub(crate) brief: bool,
}

impl Frame {
    pub(crate) fn new(
        app: &App,
        request: &HttpRequest<'_>,
        section: &'static str,
        topics: &'static str,
    ) -> Self {
        let view = app.engine.cluster().view();
        let all = view.live >= view.known && view.status == ClusterStatus::Ready;
        let (health, peers) = match view.status {
            ClusterStatus::Disabled => ("alone", "single node".to_owned()),
            _ if all => ("well", format!("{} of {} nodes", view.live, view.known)),
            _ => ("ill", format!("{} of {} nodes", view.live, view.known)),
        };
        let is_slashed = request.head.uri.path().ends_with('/') && !request.path.is_empty();
        let up = request.path.len().saturating_sub(1) + usize::from(is_slashed);
        let root = if up == 0 { "./".to_owned() } else { "../".repeat(up) };
        let brief = request.query.last("part") == "list";
        let versions = if brief { String::new() } else { PageVersions::now(app).text() };
        let report = if brief { Report::default() } else { app.health.report() };

        Self {
            root,
            section,
            topics,
            versions,
            css: &STYLE.plain.name,
            js: &SCRIPT.plain.name,
            health,
            peers,
            banners: banners(report.findings.clone(), section == "status"),
            report,
            left_out: request.query.last("left_out").parse().unwrap_or(0),
            now: When::moment(request.now),
            node: called(&view, &view.name),
            actor: request.actor.clone(),
            visitor: request.vouched_creator().or(request.actor.name()).map(str::to_owned),
            can_log_in: request.can_log_in(),
            brief,
        }
    }

    /// Whether to show buttons that change something. Without the right, their requests are refused anyway.
    pub(crate) fn may_write(&self) -> bool {
        self.actor.rights.has(Role::Responder)
    }

    pub(crate) fn is_admin(&self) -> bool {
        self.actor.rights.has(Role::Admin)
    }

    /// The finding in the line that folds all findings. The status page folds none.
    pub(crate) fn folded_banner(&self) -> Option<&Banner> {
        self.banners.first().filter(|_| self.section != "status")
    }

    /// Whether the visitor is known to have this name. Without a login, only the script knows.
    pub(crate) fn is_visitor(&self, name: &str) -> bool {
        self.visitor.as_deref() == Some(name)
    }

    /// What keeps the visitor from silencing every alert; empty if nothing does.
    pub(crate) fn restriction(&self) -> String {
        if self.actor.rights.has_everywhere(Role::Responder) {
            return String::new();
        }
        self.actor.denial(Role::Responder)
    }
}

/// A value for the hidden field by which the repetitions of one form are recognised.
pub(crate) fn form_token() -> String {
    format!("{:x}", u128::from_be_bytes(host::random_id()))
}

/// Content-Security-Policy: nothing from other origins, no inline script or style.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
    connect-src 'self'; frame-src 'self'; form-action 'self'; frame-ancestors 'self'; base-uri 'none'";

/// For a document that templates have made: no script, form, request or access to this origin.
const SANDBOX_POLICY: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; \
    img-src data:; frame-ancestors 'self'";

/// A foreign document for a frame.
pub(crate) fn sandboxed(html: String) -> Response<Body> {
    let mut response = Response::new(Body::full(Bytes::from(html)));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(SANDBOX_POLICY));
    never_kept(headers);
    response
}

/// Renders a page.
pub(crate) fn page(request: &HttpRequest<'_>, template: &impl Template) -> Response<Body> {
    page_with(request, StatusCode::OK, template)
}

/// Renders a page with an error status.
pub(crate) fn page_with(
    request: &HttpRequest<'_>,
    status: StatusCode,
    template: &impl Template,
) -> Response<Body> {
    let (status, html) = match template.render() {
        Ok(html) => (status, html),
        Err(_) => {
            let text = "the page could not be rendered\n".to_owned();
            (StatusCode::INTERNAL_SERVER_ERROR, text)
        }
    };
    let packs = html.len() > 1024 && gzip::is_accepted(&request.head.headers);
    let body: Bytes = if packs { gzip::compress(html.as_bytes(), 2).into() } else { html.into() };
    let mut answer = Response::new(Body::full(body));
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    headers.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    if packs {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    never_kept(headers);
    answer
}

/// Redirects after an accepted form. The address is relative to the page.
pub(crate) fn see_other(to: &str) -> Response<Body> {
    let mut answer = Response::new(Body::empty());
    *answer.status_mut() = StatusCode::SEE_OTHER;
    if let Ok(location) = HeaderValue::from_str(to) {
        answer.headers_mut().insert(header::LOCATION, location);
    }
    answer
}

#[derive(Template)]
#[template(path = "degraded.html", whitespace = "minimize")]
struct DegradedPage<'a> {
    f: Frame,
    warning: &'static str,
    to: &'a str,
}

/// Leads on from a form that has changed silences. The address is relative to the form's.
///
/// A degraded write first gets a page with its warning. A redirect could not carry the warning,
/// because a button that acts in place does not follow redirects.
pub(crate) fn after_write(
    app: &App,
    request: &HttpRequest<'_>,
    to: &str,
    written: SilenceWritten,
) -> Response<Body> {
    if !written.degraded {
        return see_other(to);
    }

    let f = Frame::new(app, request, "", "");
    page(request, &DegradedPage { f, warning: wire::DEGRADED_WARNING, to })
}

#[derive(Template)]
#[template(path = "error.html", whitespace = "minimize")]
struct ErrorPage {
    f: Frame,
    title: String,
    text: String,
}

/// An error page.
pub(crate) fn error(
    app: &App,
    request: &HttpRequest<'_>,
    status: StatusCode,
    title: &str,
    text: &str,
) -> Response<Body> {
    let f = Frame::new(app, request, "", "");
    page_with(request, status, &ErrorPage { f, title: title.to_owned(), text: text.to_owned() })
}

/// The page for a visitor who lacks a role, or has left its scope.
pub(crate) fn forbidden(app: &App, request: &HttpRequest<'_>, role: Role) -> Response<Body> {
    error(app, request, StatusCode::FORBIDDEN, "Not permitted", &request.actor.denial(role))
}

/// The page for an unknown path.
pub(crate) fn not_found(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let text = "The address may be wrong, or the page is gone.";
    error(app, request, StatusCode::NOT_FOUND, "Page not found", text)
}

pub(crate) fn never_kept(headers: &mut HeaderMap) {
    let value = HeaderValue::from_static("no-cache, no-store, must-revalidate");
    headers.insert(header::CACHE_CONTROL, value);
    headers.insert(header::PRAGMA, HeaderValue::from_static("no-cache"));
    headers.insert(header::EXPIRES, HeaderValue::from_static("0"));
}
