//! Finds the identity and the rights of a request from its headers. Never looks at an address.

use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue};
use tocsin_core::rights::{Rights, Role};
use tocsin_service::web::BasicLogin;

use super::actor::Principal;
use super::policy::AccessPolicy;
use super::{Actor, TokenHash};

/// Every silence stores the name of its writer.
const NAME_MAX_BYTES: usize = 512;

#[derive(Debug, Clone, Copy)]
pub(crate) enum LoginMethod {
    Password,
    Token,
    Proxy,
}

impl LoginMethod {
    pub(crate) const ALL: [Self; 3] = [Self::Password, Self::Token, Self::Proxy];

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Password => "password",
            Self::Token => "token",
            Self::Proxy => "proxy",
        }
    }

    fn failed(self, reason: impl Into<String>) -> LoginFailure {
        LoginFailure { method: self, reason: reason.into() }
    }
}

/// Credentials that were presented and are not valid.
pub(crate) struct LoginFailure {
    pub(crate) method: LoginMethod,
    /// For the client and the log; quotes nothing of the request.
    pub(crate) reason: String,
}

/// The proxy's user comes first, because proxies pass on an `Authorization` that is meant for them.
/// # Errors
/// Invalid credentials never count as anonymous.
pub(crate) fn authenticate(
    policy: Option<&AccessPolicy>,
    basic: &BasicLogin,
    headers: &HeaderMap,
) -> Result<Actor, LoginFailure> {
    let Some(policy) = policy else { return without_policy(basic, headers) };
    if let Some(actor) = proxy_user(policy, headers)? {
        return Ok(actor);
    }

    let authorization = single(headers, &AUTHORIZATION, LoginMethod::Password)?;
    let (scheme, token) = authorization.split_once(' ').unwrap_or((authorization, ""));
    let identity = if scheme.eq_ignore_ascii_case("bearer") {
        let name = TokenHash::of(token.trim()).and_then(|hash| policy.tokens.get(&hash));
        let unknown = || LoginMethod::Token.failed("the token is not in --web.access-file");
        Principal::Token(name.ok_or_else(unknown)?.clone())
    } else {
        basic_user(basic, !authorization.is_empty())?
    };

    let rights = policy.rights(&identity, &[]);
    Ok(actor(identity, rights, basic))
}

/// Whoever passes `web.yml` may do everything.
fn without_policy(basic: &BasicLogin, headers: &HeaderMap) -> Result<Actor, LoginFailure> {
    let identity = basic_user(basic, headers.contains_key(AUTHORIZATION))?;
    let is_unverified = matches!(basic, BasicLogin::Unverified(_));
    let rights = if is_unverified { Rights::default() } else { Rights::of(Role::Admin) };
    Ok(actor(identity, rights, basic))
}

fn basic_user(basic: &BasicLogin, has_credentials: bool) -> Result<Principal, LoginFailure> {
    match basic {
        BasicLogin::User { name, .. } => Ok(Principal::User(name.clone())),
        BasicLogin::Unverified(_) if has_credentials => {
            Err(LoginMethod::Password.failed("wrong user or password"))
        }
        // Without users, a password can only be meant for a proxy in front.
        BasicLogin::Unverified(_) | BasicLogin::NoUsers => Ok(Principal::Anonymous),
    }
}

fn actor(identity: Principal, rights: Rights, basic: &BasicLogin) -> Actor {
    let is_read_only = matches!(basic, BasicLogin::User { read_only: true, .. });
    let rights = if is_read_only { rights.read_only() } else { rights };
    Actor { identity, rights, is_read_only, ..Actor::default() }
}

/// `None` if the request has no proxy secret, or the proxy names no user.
fn proxy_user(policy: &AccessPolicy, headers: &HeaderMap) -> Result<Option<Actor>, LoginFailure> {
    let proxy = policy.proxy.as_ref().filter(|proxy| headers.contains_key(&proxy.secret_header));
    let Some(proxy) = proxy else { return Ok(None) };
    let method = LoginMethod::Proxy;

    let secret = TokenHash::of(single(headers, &proxy.secret_header, method)?);
    if !secret.is_some_and(|hash| proxy.secrets.contains(&hash)) {
        return Err(method.failed("the proxy's secret does not match --web.access-file"));
    }

    let user = single(headers, &proxy.user_header, method)?;
    let groups =
        proxy.groups_header.as_ref().map_or(Ok(""), |name| single(headers, name, method))?;
    if user.is_empty() {
        return Ok(None);
    }
    if user.len() > NAME_MAX_BYTES {
        return Err(method.failed(format!("the user name has more than {NAME_MAX_BYTES} bytes")));
    }

    let identity = Principal::Proxy(user.to_owned());
    let rights = policy.rights(&identity, &Vec::from_iter(groups.split(',').map(str::trim_ascii)));
    Ok(Some(Actor { identity, rights, ..Actor::default() }))
}

/// The only value of a header; empty if the header is absent.
fn single<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
    method: LoginMethod,
) -> Result<&'a str, LoginFailure> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok("") };
    if values.next().is_some() {
        return Err(method.failed(format!("the header {name} is repeated; send it once")));
    }

    header_text(value).ok_or_else(|| method.failed(format!("the header {name} is not UTF-8")))
}

/// A header's value as UTF-8. Spaces outside of ASCII stay, since they make another name.
pub(crate) fn header_text(value: &HeaderValue) -> Option<&str> {
    std::str::from_utf8(value.as_bytes().trim_ascii()).ok()
}
