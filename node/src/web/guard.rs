//! Authenticates each request, and refuses it unless it has the role that its route declares.

use std::sync::Arc;

use http::{HeaderMap, HeaderValue, Response, StatusCode, request};
use tocsin_core::rights::Role;
use tocsin_service::throttle::LogThrottle;
use tocsin_service::web::{BasicLogin, Body, Peer};
use tokio::time::Instant;
use tracing::warn;

use crate::access::{AccessFile, AccessPolicy, Actor, LoginFailure, authenticate, header_text};
use crate::api::{ApiError, plain_response, unauthorized};
use crate::app::{App, HttpRequest};
use crate::ui;

/// Proxies append to `X-Forwarded-For`, so its end is kept.
const FORWARDED_MAX_BYTES: usize = 256;

pub(super) struct AccessGuard {
    file: Option<Arc<AccessFile>>,
    throttle: LogThrottle,
}

impl AccessGuard {
    pub(super) fn new(file: Option<AccessFile>) -> Self {
        Self { file: file.map(Arc::new), throttle: LogThrottle::default() }
    }

    /// Reads the access file if it has changed, and returns the policy in effect.
    pub(super) async fn refresh(&self, app: &App) -> Option<Arc<AccessPolicy>> {
        let policy = match &self.file {
            Some(file) => Some(Box::pin(file.policy()).await),
            None => None,
        };

        let is_current = self.file.as_deref().is_none_or(AccessFile::is_current);
        app.metrics.access_file_current.set(f64::from(is_current));
        policy
    }

    /// The actor of a request. After a failed login, the actor has no rights.
    pub(super) async fn identify(
        &self,
        app: &App,
        head: &request::Parts,
        peer: &Peer,
    ) -> (Actor, Option<LoginFailure>) {
        let policy = self.refresh(app).await;
        let basic = head.extensions.get().unwrap_or(&BasicLogin::NoUsers);
        let (mut actor, failure) = match authenticate(policy.as_deref(), basic, &head.headers) {
            Ok(actor) => (actor, None),
            Err(failure) => (Actor::default(), Some(failure)),
        };
        actor.address = Some(peer.address.ip().to_canonical());
        actor.forwarded_for = forwarded_for(&head.headers);
        actor.creator = creator(app, &head.headers).map(str::to_owned);

        if let Some(failure) = &failure {
            self.record(app, &actor, basic, failure);
        }
        (actor, failure)
    }

    /// Without an access file, `web.yml` protects every path, as in Alertmanager.
    pub(super) fn refuse_any_path(&self, actor: &Actor) -> Option<Response<Body>> {
        let is_refused = self.file.is_none() && !actor.rights.has(Role::Viewer);
        is_refused.then(|| unauthorized("Basic", "Unauthorized\n".to_owned()))
    }

    fn record(&self, app: &App, actor: &Actor, basic: &BasicLogin, failure: &LoginFailure) {
        let index = failure.method as usize;
        let failures = &app.metrics.login_failures[index];
        failures.inc();

        let user = if let BasicLogin::Unverified(name) = basic { name.as_deref() } else { None };
        if !self.throttle.admits((index, user, actor.address), Instant::now()) {
            return;
        }

        warn!(
            component = "audit",
            method = failure.method.as_str(),
            user,
            address = actor.address.map(tracing::field::display),
            forwarded_for = actor.forwarded_for.as_deref(),
            error = failure.reason,
            total = failures.get(),
            "login failed"
        );
    }
}

/// The answer to a request that lacks the role: 401 if a login might help, otherwise 403.
pub(super) fn refuse(
    app: &App,
    request: &HttpRequest<'_>,
    role: Role,
    failure: Option<&LoginFailure>,
) -> Option<Response<Body>> {
    let actor = request.actor;
    if actor.rights.has(role) {
        return None;
    }

    let text = failure.map_or_else(|| actor.denial(role), |failure| failure.reason.clone());
    if actor.name().is_none() {
        let scheme = if request.can_log_in() { "Basic" } else { "Bearer" };
        return Some(unauthorized(scheme, format!("Unauthorized: {text}\n")));
    }

    Some(match request.path {
        ["api", "v1", ..] => ApiError::Forbidden(text).response(),
        ["api", "v2", ..] => ApiError::Said { status: StatusCode::FORBIDDEN, text }.response(),
        // The frame of a page shows the state of the cluster.
        path if ui::endpoint(path).is_some() && actor.rights.has(Role::Viewer) => {
            ui::forbidden(app, request, role)
        }
        _ => plain_response(StatusCode::FORBIDDEN, format!("Forbidden: {text}\n")),
    })
}

fn creator<'a>(app: &App, headers: &'a HeaderMap) -> Option<&'a str> {
    let name = app.engine.options().web_creator_header.as_deref()?;
    header_text(headers.get(name)?).filter(|name| !name.is_empty())
}

fn forwarded_for(headers: &HeaderMap) -> Option<String> {
    let values = headers.get_all("x-forwarded-for").iter().map(HeaderValue::as_bytes);
    let all = Vec::from_iter(values).join(&b", "[..]);
    let end = &all[all.len().saturating_sub(FORWARDED_MAX_BYTES)..];
    (!end.is_empty()).then(|| String::from_utf8_lossy(end).into_owned())
}
