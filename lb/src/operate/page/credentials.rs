//! Credentials of a request to the stats listener, and what they allow.

use std::net::IpAddr;

use super::answer::StatsAnswer;
use super::change::Cause;
use crate::config::AdminMode;
use crate::http::head::{Head, client_text};
use crate::http::users::Users;
use crate::operate::query::query_value;
use crate::state::Balancer;

/// The cookie of a browser that has signed in with the admin token.
pub(super) const COOKIE: &str = "tocsin_lb_token";

#[derive(Debug, Default)]
pub(super) struct Credentials {
    /// Token of `Authorization: Bearer`.
    bearer: String,
    /// The value of the cookie.
    cookie: String,
    /// `Origin` without the scheme.
    origin: Option<String>,
    pub host: String,
    client: String,
    /// The user whose password was given.
    pub user: Option<String>,
}

impl Credentials {
    pub(super) async fn read(
        head: &Head,
        raw: &[u8],
        client: IpAddr,
        users: Option<&Users>,
    ) -> Self {
        let text = |name: &str| {
            let value = head.values(raw, name).next().unwrap_or_default();
            String::from_utf8_lossy(value).into_owned()
        };
        let cookies = text("cookie");
        let mut cookies = cookies.split("; ").filter_map(|c| c.split_once('='));
        let origin = Some(text("origin")).filter(|o| !o.is_empty());
        Credentials {
            bearer: text("authorization").strip_prefix("Bearer ").unwrap_or_default().to_owned(),
            cookie: cookies.find(|(n, _)| *n == COOKIE).map_or("", |(_, v)| v).to_owned(),
            origin: origin.map(|o| o.split("://").nth(1).unwrap_or("null").to_owned()),
            host: text("host"),
            client: client_text(client),
            user: match users {
                Some(users) => {
                    let given = head.values(raw, "authorization").next();
                    users.who(given).await.map(str::to_owned)
                }
                None => None,
            },
        }
    }

    /// The client's name in the events.
    pub(super) fn who(&self) -> String {
        match &self.user {
            Some(user) => format!("{user} at {}", self.client),
            None => self.client.clone(),
        }
    }

    /// Whether a browser sends the request for a page of another site.
    pub(super) fn is_foreign(&self) -> bool {
        self.origin.as_ref().is_some_and(|origin| *origin != self.host)
    }

    pub(super) fn has_token(&self, lb: &Balancer) -> bool {
        lb.admin.is(&self.bearer) || lb.admin.is_cookie(&self.cookie)
    }

    pub(super) fn is_signed_in(&self, lb: &Balancer) -> bool {
        self.user.is_some() || self.has_token(lb)
    }

    /// Whether the API may change state: the token allows it in every mode, a password only in `basic`.
    pub(super) fn may_write(&self, lb: &Balancer, mode: AdminMode) -> bool {
        let is_admin = mode == AdminMode::Basic && self.user.is_some();
        !self.is_foreign() && (is_admin || lb.admin.is(&self.bearer))
    }

    /// Whether the form may change state, or why not.
    pub(super) fn may_post(&self, lb: &Balancer, mode: AdminMode, form: &str) -> Result<(), Cause> {
        match mode {
            AdminMode::Off => Err(Cause::Off),
            _ if self.is_foreign() => Err(Cause::Foreign),
            AdminMode::Any => Ok(()),
            AdminMode::Basic if self.user.is_some() => Ok(()),
            AdminMode::Token if lb.admin.is(&self.bearer) => Ok(()),
            AdminMode::Token if lb.admin.is_cookie(&self.cookie) => {
                lb.admin.is_key(&query_value(form, "key")).then_some(()).ok_or(Cause::OldForm)
            }
            AdminMode::Basic | AdminMode::Token => Err(Cause::SignedOut),
        }
    }
}

pub(super) fn password_needed(users: &Users) -> StatsAnswer {
    StatsAnswer::text(401, "authentication required").with("WWW-Authenticate", users.challenge())
}

/// Answer to a request of the API that needs the token, or a password where `by_user` says that one is enough.
pub(super) fn token_needed(lb: &Balancer, what: &str, by_user: bool) -> StatsAnswer {
    let users = lb.topology.load().stats_users.clone().filter(|_| by_user);
    let (user, challenge) = match users {
        Some(users) => ("a user's password, or ", users.challenge()),
        None => ("", "Bearer".to_owned()),
    };
    let text = format!("{what} needs {user}the admin token in an Authorization: Bearer header");
    StatsAnswer::json_error(401, &text).with("WWW-Authenticate", challenge)
}
