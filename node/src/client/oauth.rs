//! OAuth2 tokens for `http_config`: client credentials and the signed-assertion (JWT) grant.
//! Source: Go's `oauth2/clientcredentials` and prometheus/common's JWT source.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::BoxFuture;
use http::Method;
use http::header::{AUTHORIZATION, HeaderValue};
use jiff::Timestamp;
use parking_lot::Mutex;
use ring::rand::SystemRandom;
use ring::signature::{self, RsaKeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Map, Value, json};
use tocsin_core::time;
use tocsin_service::clock::Clock;
use tokio::sync::OnceCell;
use url::Url;
use url::form_urlencoded::{Serializer, byte_serialize, parse};

use super::{Answer, BuildError, Client, Deny, FailureReason, Request, SendError, UnusableFile};
use super::{basic, read_secret, report, scrub, secret_header};
use crate::config_reader::http::{Auth, HttpConfig, OAuth2, Source};

const JWT_GRANT: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";
const FORM: &str = "application/x-www-form-urlencoded";
/// Time before its end at which a token is renewed.
const RENEW_BEFORE: Duration = Duration::from_secs(10);
const ASSERTION_LIFE: Duration = Duration::from_secs(600);

/// Tokens of one client.
pub(crate) struct Tokens {
    config: OAuth2,
    client: Client,
    clock: Arc<dyn Clock>,
    state: Mutex<TokenState>,
}

#[derive(Default)]
struct TokenState {
    fetch: Arc<TokenFetch>,
    /// Whether the server takes the client's secret in the body or by HTTP Basic, once that is known.
    in_body: Option<bool>,
}

/// The result of one token request, shared by all who wait for it. If the caller who makes the
/// request is cancelled, another caller takes over.
type TokenFetch = OnceCell<Result<Token, SendError>>;

struct Token {
    authorization: HeaderValue,
    expires_at: Option<Timestamp>,
    /// The client's secret of its request: a changed file means a new token.
    secret: String,
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").field("client_id", &self.config.client_id).finish_non_exhaustive()
    }
}

impl Tokens {
    /// Builds the client for the token server.
    /// # Errors
    /// On a TLS file that cannot be used.
    pub(crate) fn build(
        config: &OAuth2,
        follow_redirects: bool,
        deny: &Arc<Deny>,
        clock: &Arc<dyn Clock>,
        unusable: UnusableFile,
    ) -> Result<Self, BuildError> {
        let http = HttpConfig {
            auth: Auth::None,
            tls: config.tls.clone(),
            proxy: config.proxy.clone(),
            follow_redirects,
            ..HttpConfig::default()
        };
        Ok(Self {
            config: config.clone(),
            client: Client::build_with(&http, deny, clock, unusable)?,
            clock: Arc::clone(clock),
            state: Mutex::default(),
        })
    }

    /// The value of `Authorization` with a valid token.
    /// # Errors
    /// Retryable whatever the token server answers: it may recover during the flush.
    pub(crate) async fn authorization(&self) -> Result<HeaderValue, SendError> {
        let secret = self.secret().await.map_err(|error| retryable(&error))?;

        let fetch = self.current_fetch(&secret);
        // Other attempts share the error, but have not seen the credentials of this request.
        let scrubbed =
            async || self.fetch(secret).await.map_err(|error| error.scrubbed(scrub::text));
        let token = fetch.get_or_init(scrubbed).await;
        let authorization = &token.as_ref().map_err(retryable)?.authorization;

        scrub::note(&String::from_utf8_lossy(authorization.as_bytes()));
        Ok(authorization.clone())
    }

    /// Builds the request for a token, but does not send it.
    /// # Errors
    /// On a secret, a key or a URL that cannot be used.
    pub(crate) fn build_only(&self) -> BoxFuture<'_, Result<(), SendError>> {
        Box::pin(async {
            let secret = self.secret().await?;
            let request = match self.config.grant_type.as_str() {
                JWT_GRANT => self.assertion_request(&secret, self.clock.now())?,
                _ => self.secret_request(&secret, false)?,
            };

            self.client.build_only(request).await.map_err(|error| error.prefixed("oauth2"))
        })
    }

    async fn secret(&self) -> Result<String, SendError> {
        match self.config.grant_type.as_str() {
            JWT_GRANT => self.signing_key().await,
            _ => read_secret(&self.config.client_secret).await,
        }
    }

    /// Discards a token that was refused, unless another request has replaced it already.
    pub(crate) fn forget(&self, refused: &HeaderValue) {
        let mut state = self.state();
        if matches!(state.fetch.get(), Some(Ok(token)) if token.authorization == refused) {
            state.fetch = Arc::default();
        }
    }

    /// The fetch that is under way or holds a valid token; otherwise a new one.
    fn current_fetch(&self, secret: &str) -> Arc<TokenFetch> {
        let needed_until = self.clock.now() + RENEW_BEFORE;
        let is_valid = |token: &Token| {
            token.secret == secret && token.expires_at.is_none_or(|at| at > needed_until)
        };

        let mut state = self.state();
        if state.fetch.get().is_some_and(|result| !result.as_ref().is_ok_and(is_valid)) {
            state.fetch = Arc::default();
        }
        Arc::clone(&state.fetch)
    }

    async fn fetch(&self, secret: String) -> Result<Token, SendError> {
        let now = self.clock.now();
        let answer = match self.config.grant_type.as_str() {
            JWT_GRANT => self.ask_with_assertion(&secret, now).await?,
            _ => self.ask_with_secret(&secret).await?,
        };

        let (authorization, life) = parse_token(&answer)?;
        let expires_at = life.map(|life| time::add(now, life));
        Ok(Token { authorization, expires_at, secret })
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, TokenState> {
        self.state.lock()
    }

    /// Sends the client's secret by HTTP Basic and, when that is rejected, in the body; later requests use what worked.
    async fn ask_with_secret(&self, secret: &str) -> Result<Answer, SendError> {
        let styles: &[bool] = match self.state().in_body {
            None => &[false, true],
            Some(false) => &[false],
            Some(true) => &[true],
        };
        let mut failure = None;
        for &in_body in styles {
            let answer = self.ask(self.secret_request(secret, in_body)?).await?;
            if answer.success() {
                self.state().in_body = Some(in_body);
                return Ok(answer);
            }
            failure = Some(token_failure(&answer));
            if answer.status == 429 {
                break;
            }
        }
        Err(failure
            .unwrap_or_else(|| SendError::invalid("oauth2: no usable authentication method")))
    }

    fn secret_request(&self, secret: &str, in_body: bool) -> Result<Request, SendError> {
        let mut form = self.form("client_credentials");
        if in_body {
            form.append_pair("client_id", &self.config.client_id);
            if !secret.is_empty() {
                form.append_pair("client_secret", secret);
            }
        }
        let request = self.request(form)?;
        if in_body {
            return Ok(request);
        }
        let encode = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
        request.secret(AUTHORIZATION, &basic(&encode(&self.config.client_id), &encode(secret)))
    }

    fn assertion_request(&self, pem: &str, now: Timestamp) -> Result<Request, SendError> {
        let assertion = self.assertion(pem, now)?;
        scrub::note(&assertion);

        let mut form = self.form(JWT_GRANT);
        form.append_pair("assertion", &assertion);
        self.request(form)
    }

    async fn ask_with_assertion(&self, pem: &str, now: Timestamp) -> Result<Answer, SendError> {
        let answer = self.ask(self.assertion_request(pem, now)?).await?;
        if answer.success() {
            return Ok(answer);
        }
        Err(token_failure(&answer))
    }

    /// The form's fields that both grants have.
    fn form(&self, grant: &str) -> Serializer<'static, String> {
        let mut form = Serializer::new(String::new());
        let params = &self.config.endpoint_params;
        if !params.iter().any(|(name, _)| name == "grant_type") {
            form.append_pair("grant_type", grant);
        }
        if !self.config.scopes.is_empty() {
            form.append_pair("scope", &self.config.scopes.join(" "));
        }
        form.extend_pairs(params);
        form
    }

    fn request(&self, mut form: Serializer<'static, String>) -> Result<Request, SendError> {
        let url = Url::parse(&self.config.token_url)
            .map_err(|error| SendError::invalid_by("oauth2: token_url", error))?;
        Ok(Request::with_body(Method::POST, url, FORM, form.finish().into_bytes()))
    }

    async fn ask(&self, request: Request) -> Result<Answer, SendError> {
        let answer = Box::pin(self.client.send(request)).await;
        answer.map_err(|error| error.prefixed("oauth2 token"))
    }

    async fn signing_key(&self) -> Result<String, SendError> {
        match &self.config.key {
            Source::None => Err(SendError::invalid("oauth2: the JWT grant needs a private key")),
            key => read_secret(key).await,
        }
    }

    /// The signed assertion: header, claims, signature.
    fn assertion(&self, pem: &str, now: Timestamp) -> Result<String, SendError> {
        let algorithm = match self.config.signature_algorithm.as_str() {
            "" => "RS256",
            other => other,
        };
        let mut header = json!({"alg": algorithm, "typ": "JWT"});
        if !self.config.key_id.is_empty() {
            header["kid"] = json!(self.config.key_id);
        }
        let encode = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let text = format!("{}.{}", encode(&header), encode(&Value::Object(self.claims(now))));
        let signed = sign(algorithm, pem, text.as_bytes())?;
        Ok(format!("{text}.{}", URL_SAFE_NO_PAD.encode(signed)))
    }

    fn claims(&self, now: Timestamp) -> Map<String, Value> {
        let config = &self.config;
        let or = |text: &str, default: &str| json!(if text.is_empty() { default } else { text });
        let mut claims = Map::new();
        claims.insert("iss".to_owned(), or(&config.iss, &config.client_id));
        claims.insert("sub".to_owned(), json!(config.client_id));
        claims.insert("jti".to_owned(), json!(uuid::Uuid::new_v4().to_string()));
        claims.insert("aud".to_owned(), or(&config.audience, &config.token_url));
        claims.insert("iat".to_owned(), json!(now.as_second()));
        claims.insert("exp".to_owned(), json!((now + ASSERTION_LIFE).as_second()));
        if !config.scopes.is_empty() {
            claims.insert("scope".to_owned(), json!(config.scopes.join(" ")));
        }
        claims.extend(config.claims.iter().cloned());
        claims
    }
}

/// A token endpoint may refuse credentials with status 400. Source: RFC 6749, section 5.2.
fn token_failure(answer: &Answer) -> SendError {
    let text = answer.text();
    let codes = ["invalid_client", "invalid_grant", "unauthorized_client"];
    let is_refused = answer.status == 400 && codes.iter().any(|code| text.contains(code));

    answer.failure(&text).of_credentials_if(is_refused).prefixed("oauth2 token")
}

fn retryable(error: &SendError) -> SendError {
    let failure = SendError::unavailable(report(error), error.reason())
        .after(error.retry_after())
        .with_status(error.status());
    match error.unreachable() {
        Some(place) => failure.unreachable_at(place),
        None => failure,
    }
}

fn sign(algorithm: &str, pem: &str, text: &[u8]) -> Result<Vec<u8>, SendError> {
    let padding: &dyn signature::RsaEncoding = match algorithm {
        "RS384" => &signature::RSA_PKCS1_SHA384,
        "RS512" => &signature::RSA_PKCS1_SHA512,
        _ => &signature::RSA_PKCS1_SHA256,
    };
    let bad = || SendError::invalid("oauth2: the private key is not an RSA key in PEM form");
    let key = match PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| bad())? {
        PrivateKeyDer::Pkcs8(der) => RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()),
        PrivateKeyDer::Pkcs1(der) => RsaKeyPair::from_der(der.secret_pkcs1_der()),
        _ => return Err(bad()),
    };
    let key = key.map_err(|_| bad())?;
    let mut signed = vec![0; key.public().modulus_len()];
    key.sign(padding, &SystemRandom::new(), text, &mut signed)
        .map_err(|_| SendError::invalid("oauth2: the assertion cannot be signed"))?;
    Ok(signed)
}

/// Reads a token from a JSON or form-encoded answer: value of the header and lifetime.
fn parse_token(answer: &Answer) -> Result<(HeaderValue, Option<Duration>), SendError> {
    let refused = |what: &str| SendError::refused(what, FailureReason::AuthError);
    let form =
        answer.content_type.starts_with(FORM) || answer.content_type.starts_with("text/plain");
    let fields: Map<String, Value> = if form {
        parse(&answer.body).map(|(name, value)| (name.into_owned(), json!(value))).collect()
    } else {
        serde_json::from_slice(&answer.body)
            .map_err(|_| refused("oauth2: the token response is not JSON"))?
    };
    let text = |name: &str| fields.get(name).and_then(Value::as_str).unwrap_or("");
    if text("access_token").is_empty() {
        return Err(refused("oauth2: the token response has no access_token"));
    }
    let seconds = match fields.get("expires_in") {
        Some(Value::String(text)) => text.parse().ok(),
        other => other.and_then(Value::as_u64),
    };
    let scheme = match text("token_type").to_lowercase().as_str() {
        "" | "bearer" => "Bearer".to_owned(),
        "mac" => "MAC".to_owned(),
        "basic" => "Basic".to_owned(),
        _ => text("token_type").to_owned(),
    };
    let value = secret_header(&format!("{scheme} {}", text("access_token"))).map_err(|_| {
        refused("oauth2: the access_token contains characters that are invalid in an HTTP header")
    })?;
    Ok((value, seconds.filter(|&seconds| seconds > 0).map(Duration::from_secs)))
}
