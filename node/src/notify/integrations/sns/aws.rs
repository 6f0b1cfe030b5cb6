//! Signatures of requests to Amazon, and the sources of credentials. It knows no service.
//! Source: AWS "Signature Version 4", and the default credential chain of its SDKs.

mod sso;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use http::Method;
use http::header::{AUTHORIZATION, HeaderName};
use jiff::Timestamp;
use parking_lot::Mutex;
use ring::{digest, hmac};
use serde::Deserialize;
use tocsin_service::clock::Clock;
use tocsin_service::host::{Job, Subject, files};
use tocsin_service::optional;
use tocsin_service::secret::Secret;
use tokio::io::AsyncReadExt;
use tokio::process::Command;
use tracing::warn;
use url::Url;
use url::form_urlencoded::Serializer;

use crate::client::{Answer, Client, Request, report, scrub};
use crate::notify::support::call::hex;
use crate::notify::support::json;
use crate::notify::{FailureReason, SendError};

const FORM: &str = "application/x-www-form-urlencoded; charset=utf-8";
const DATE: HeaderName = HeaderName::from_static("x-amz-date");
const TOKEN: HeaderName = HeaderName::from_static("x-amz-security-token");
/// Time before their end at which temporary credentials are renewed.
const RENEW_BEFORE: Duration = Duration::from_secs(300);
const METADATA: &str = "http://169.254.169.254";
const CONTAINER: &str = "http://169.254.170.2";
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);
/// As in Amazon's SDKs.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(60);
const PROCESS_MAX_BYTES: u64 = 64 << 10;
/// Most profiles in a chain of `source_profile`, which may be a circle.
const ROLES_MAX: usize = 10;

/// Starts of regions that have a domain of their own. Source: `partitions.json` of Amazon's SDKs.
const PARTITIONS: [(&str, &str); 6] = [
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("eu-isoe-", "cloud.adc-e.uk"),
    ("us-iso-", "c2s.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("us-isof-", "csp.hci.ic.gov"),
];

/// Looks up a variable; tests have an environment of their own.
pub(super) type Env = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The environment of the process; an empty variable counts as unset.
pub(super) fn environment() -> Env {
    Arc::new(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
}

/// Identity in the configuration.
#[derive(Clone, Default)]
pub(super) struct Identity {
    pub(super) region: String,
    pub(super) access_key: String,
    pub(super) secret_key: String,
    pub(super) profile: String,
    pub(super) role_arn: String,
    pub(super) external_id: String,
}

/// A pair of keys, with its end when it is temporary.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Credentials {
    access_key: String,
    secret_key: String,
    token: String,
    expires_at: Option<Timestamp>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("access_key", &self.access_key).finish_non_exhaustive()
    }
}

/// Settings of a profile.
type Profile = BTreeMap<String, String>;

/// A role to assume; all but its ARN may be empty.
struct Role {
    arn: String,
    external_id: String,
    session: String,
}

impl Role {
    fn of_profile(profile: &mut Profile, arn: String) -> Self {
        let mut setting = |name| profile.remove(name).unwrap_or_default();
        Self { arn, external_id: setting("external_id"), session: setting("role_session_name") }
    }
}

/// Finds credentials and signs requests.
pub(super) struct Signer {
    identity: Identity,
    client: Client,
    clock: Arc<dyn Clock>,
    env: Env,
    kept: Mutex<Option<Credentials>>,
}

impl Signer {
    /// A signer that asks for roles and metadata through `client`.
    pub(super) fn new(identity: Identity, client: Client, clock: Arc<dyn Clock>, env: Env) -> Self {
        Self { identity, client, clock, env, kept: Mutex::default() }
    }

    /// The region of the configuration, else of the environment, else of the profile.
    /// # Errors
    /// When there is none: retryable, as upstream.
    pub(super) async fn region(&self) -> Result<String, SendError> {
        let env = |name: &str| (self.env)(name);
        let configured = Some(self.identity.region.clone()).filter(|region| !region.is_empty());
        let region = configured.or_else(|| env("AWS_REGION")).or_else(|| env("AWS_DEFAULT_REGION"));
        if let Some(region) = region {
            return Ok(region);
        }

        let region = self.profile(&self.profile_name()).await?.remove("region");
        region.ok_or_else(|| unavailable("no AWS region: set sigv4.region or AWS_REGION"))
    }

    /// Posts a signed form.
    /// # Errors
    /// When there are no credentials: retryable.
    pub(super) async fn post(
        &self,
        service: &str,
        region: &str,
        url: Url,
        form: &[(String, String)],
    ) -> Result<Request, SendError> {
        let credentials = self.credentials(region).await?;
        sign(service, region, url, form, &credentials, self.clock.now())
    }

    async fn credentials(&self, region: &str) -> Result<Credentials, SendError> {
        let now = self.clock.now();
        let kept = self.kept.lock().clone();
        if let Some(kept) = kept
            && kept.expires_at.is_none_or(|at| now + RENEW_BEFORE < at)
        {
            return Ok(kept);
        }
        let mut found = self.base(region).await?;
        let Identity { role_arn, external_id, .. } = &self.identity;
        if !role_arn.is_empty() {
            let (arn, external_id) = (role_arn.clone(), external_id.clone());
            let role = Role { arn, external_id, session: String::new() };
            found = self.assume_role(region, &found, &role).await?;
        }
        // Files and variables may change, so only temporary credentials are kept.
        if found.expires_at.is_some() {
            let mut kept = self.kept.lock();
            *kept = Some(found.clone());
        }
        Ok(found)
    }

    /// Credentials of the first source that has any.
    async fn base(&self, region: &str) -> Result<Credentials, SendError> {
        let identity = &self.identity;
        if !identity.access_key.is_empty() {
            let pair = (identity.access_key.clone(), identity.secret_key.clone());
            return Ok(forever(pair.0, pair.1, String::new()));
        }
        if identity.profile.is_empty() {
            if let Some(found) = self.variables() {
                return Ok(found);
            }
            if let Some(found) = self.token_of_environment(region).await {
                return found;
            }
        }
        let (profile, roles) = self.profile_and_roles().await?;
        let named = |error: SendError| match identity.profile.as_str() {
            "" => error,
            name => error.prefixed(&format!("AWS profile {name:?}")),
        };
        let mut found = self.of_profile(region, profile).await.map_err(named)?;
        for role in roles.iter().rev() {
            found = self.assume_role(region, &found, role).await?;
        }
        Ok(found)
    }

    fn variables(&self) -> Option<Credentials> {
        let env = |name: &str| (self.env)(name);
        let pair = (env("AWS_ACCESS_KEY_ID")?, env("AWS_SECRET_ACCESS_KEY")?);
        Some(forever(pair.0, pair.1, env("AWS_SESSION_TOKEN").unwrap_or_default()))
    }

    /// Credentials of the role that a pod or job has by a token.
    async fn token_of_environment(&self, region: &str) -> Option<Result<Credentials, SendError>> {
        let file = (self.env)("AWS_WEB_IDENTITY_TOKEN_FILE")?;
        let env = |name: &str| (self.env)(name).unwrap_or_default();
        let (arn, session) = (env("AWS_ROLE_ARN"), env("AWS_ROLE_SESSION_NAME"));
        let role = Role { arn, external_id: String::new(), session };
        Some(self.web_identity(region, &file, role).await)
    }

    fn profile_name(&self) -> String {
        match self.identity.profile.as_str() {
            "" => (self.env)("AWS_PROFILE").unwrap_or_else(|| "default".to_owned()),
            name => name.to_owned(),
        }
    }

    /// The profile at the end of the chain of `source_profile`, and the roles to assume with its credentials, the last one first.
    async fn profile_and_roles(&self) -> Result<(Profile, Vec<Role>), SendError> {
        let mut name = self.profile_name();
        let mut profile = self.known_profile(&name).await?;
        let mut roles = Vec::new();
        while roles.len() < ROLES_MAX {
            let source = profile.remove("source_profile");
            if source.is_none() && profile.contains_key("web_identity_token_file") {
                return Ok((profile, roles));
            }
            let Some(arn) = profile.remove("role_arn") else { return Ok((profile, roles)) };
            roles.push(Role::of_profile(&mut profile, arn));
            // A profile that names itself has keys of its own.
            if let Some(source) = source.filter(|source| *source != name) {
                profile = self.known_profile(&source).await?;
                name = source;
            }
        }
        Err(no_credentials(&format!("the source_profile chain of {name:?} loops or is too long")))
    }

    /// Credentials of a profile, else those of the machine.
    async fn of_profile(
        &self,
        region: &str,
        mut profile: Profile,
    ) -> Result<Credentials, SendError> {
        if let (Some(access), Some(secret)) =
            (profile.remove("aws_access_key_id"), profile.remove("aws_secret_access_key"))
        {
            let token = profile.remove("aws_session_token").unwrap_or_default();
            return Ok(forever(access, secret, token));
        }
        if let Some(command) = profile.remove("credential_process") {
            return of_process(&command).await;
        }
        let env = |name: &str| (self.env)(name);
        let source = profile.remove("credential_source");
        if source.as_deref() == Some("Environment") {
            return self.variables().ok_or_else(|| no_credentials("none in the environment"));
        }
        if let Some(file) = profile.remove("web_identity_token_file") {
            let arn = profile.remove("role_arn").unwrap_or_default();
            return self.web_identity(region, &file, Role::of_profile(&mut profile, arn)).await;
        }
        if profile.contains_key("sso_session") || profile.contains_key("sso_start_url") {
            return Box::pin(self.of_sso(profile)).await;
        }
        if source.is_none()
            && let Some(found) = self.token_of_environment(region).await
        {
            return found;
        }
        if let Some(url) = self.container_url() {
            return self.container(&url?).await;
        }
        if env("AWS_EC2_METADATA_DISABLED").is_some_and(|text| text.eq_ignore_ascii_case("true")) {
            return Err(unavailable("no AWS credentials found"));
        }
        self.instance().await
    }

    async fn known_profile(&self, name: &str) -> Result<Profile, SendError> {
        let profile = self.profile(name).await?;
        if profile.is_empty() && name != "default" {
            return Err(no_credentials(&format!("no profile {name:?} in the shared files")));
        }
        Ok(profile)
    }

    /// Settings of a profile in the shared files; the credentials file wins.
    async fn profile(&self, name: &str) -> Result<Profile, SendError> {
        let env = |name: &str| (self.env)(name);
        let home = env("HOME").unwrap_or_default();
        let place = |variable: &str, name: &str| {
            env(variable)
                .map_or_else(|| PathBuf::from(&home).join(".aws").join(name), PathBuf::from)
        };

        let mut found = Profile::new();
        for path in [
            place("AWS_CONFIG_FILE", "config"),
            place("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        ] {
            match files::read::<Arc<[u8]>>(&path).await {
                Ok(bytes) => found.extend(section(&String::from_utf8_lossy(&bytes), name)),
                Err(error) if error.is_transient() => return Err(error.into()),
                Err(error) if optional::is_absence(&error.source) => {}
                // As in Amazon's client, other sources may have credentials.
                Err(error) => warn!(
                    error = report(&error),
                    "cannot read an AWS profile file; trying other sources of credentials"
                ),
            }
        }
        Ok(found)
    }

    async fn assume_role(
        &self,
        region: &str,
        with: &Credentials,
        role: &Role,
    ) -> Result<Credentials, SendError> {
        let now = self.clock.now();
        let mut form = vec![
            pair("Action", "AssumeRole"),
            pair("Version", "2011-06-15"),
            pair("RoleArn", &role.arn),
            pair("RoleSessionName", &session(role, now)),
        ];
        if !role.external_id.is_empty() {
            form.push(pair("ExternalId", &role.external_id));
        }
        let request = sign("sts", region, self.sts(region)?, &form, with, now)?;
        self.ask_sts(request).await
    }

    async fn web_identity(
        &self,
        region: &str,
        file: &str,
        role: Role,
    ) -> Result<Credentials, SendError> {
        let token = files::read::<Secret>(file.as_ref())
            .await
            .map_err(|error| SendError::network("read the AWS web identity token", error.source))?;
        let token = token.reveal().to_owned();
        scrub::note(&token);

        let form = [
            pair("Action", "AssumeRoleWithWebIdentity"),
            pair("Version", "2011-06-15"),
            pair("RoleArn", &role.arn),
            pair("RoleSessionName", &session(&role, self.clock.now())),
            pair("WebIdentityToken", token.trim()),
        ];
        let request = Request::with_body(Method::POST, self.sts(region)?, FORM, encode(&form));
        self.ask_sts(request).await
    }

    fn sts(&self, region: &str) -> Result<Url, SendError> {
        crate::notify::parse_url(&self.endpoint("STS", "sts", region))
    }

    /// URL of a service: that of the environment, where it is named by `id`, else Amazon's for the region.
    pub(super) fn endpoint(&self, id: &str, host: &str, region: &str) -> String {
        let env = |name: &str| (self.env)(name);
        let is_ignored = env("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")
            .is_some_and(|text| text.eq_ignore_ascii_case("true"));
        let own = env(&format!("AWS_ENDPOINT_URL_{id}")).or_else(|| env("AWS_ENDPOINT_URL"));
        own.filter(|_| !is_ignored).unwrap_or_else(|| {
            let partition = PARTITIONS.iter().find(|(start, _)| region.starts_with(start));
            format!(
                "https://{host}.{region}.{}/",
                partition.map_or("amazonaws.com", |(_, domain)| domain)
            )
        })
    }

    async fn ask_sts(&self, request: Request) -> Result<Credentials, SendError> {
        let answer = Box::pin(self.client.send(request)).await?;
        if !answer.success() {
            let error = unavailable(&format!("AWS STS: {}", error_text(&answer)));
            return Err(error.of_credentials_if(matches!(answer.status, 401 | 403)));
        }
        let body = String::from_utf8_lossy(&answer.body);
        let field = |name: &str| element(&body, name).unwrap_or_default();
        if field("AccessKeyId").is_empty() {
            return Err(unavailable("AWS STS: the response contains no credentials"));
        }
        Ok(Credentials {
            access_key: field("AccessKeyId"),
            secret_key: field("SecretAccessKey"),
            token: field("SessionToken"),
            expires_at: field("Expiration").parse().ok(),
        })
    }

    /// URL of the container's credentials, when the environment names one.
    fn container_url(&self) -> Option<Result<Url, SendError>> {
        let env = |name: &str| (self.env)(name);
        let relative = env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
        let url = relative.map(|path| format!("{CONTAINER}{path}"));
        let url = url.or_else(|| env("AWS_CONTAINER_CREDENTIALS_FULL_URI"))?;
        Some(crate::notify::parse_url(&url))
    }

    async fn container(&self, url: &Url) -> Result<Credentials, SendError> {
        let env = |name: &str| (self.env)(name);
        let token = match env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
            Some(path) => Some(files::read::<Secret>(path.as_ref()).await?.reveal().to_owned()),
            None => env("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
        };

        let mut request = Request::new(Method::GET, url.clone());
        if let Some(token) = token {
            request = request.secret(AUTHORIZATION, token.trim())?;
        }
        let answer = self.metadata(request, "container credentials", METADATA_TIMEOUT).await?;
        json_credentials(&answer.body)
    }

    async fn instance(&self) -> Result<Credentials, SendError> {
        let base = (self.env)("AWS_EC2_METADATA_SERVICE_ENDPOINT");
        let base = base.unwrap_or_else(|| METADATA.to_owned());
        let base = base.trim_end_matches('/');
        let url = |path: &str| crate::notify::parse_url(&format!("{base}{path}"));
        let life = HeaderName::from_static("x-aws-ec2-metadata-token-ttl-seconds");
        let request = Request::new(Method::PUT, url("/latest/api/token")?).secret(life, "300")?;
        let session = self.metadata(request, "instance metadata", METADATA_TIMEOUT).await?.text();
        let ask = async |path: &str| {
            let name = HeaderName::from_static("x-aws-ec2-metadata-token");
            let request = Request::new(Method::GET, url(path)?).secret(name, &session)?;
            self.metadata(request, "instance metadata", METADATA_TIMEOUT).await
        };
        let place = "/latest/meta-data/iam/security-credentials/";
        let role = ask(place).await?.text();
        let role = role.lines().next().unwrap_or("").trim();
        json_credentials(&ask(&format!("{place}{role}")).await?.body)
    }

    async fn metadata(
        &self,
        request: Request,
        what: &str,
        timeout: Duration,
    ) -> Result<Answer, SendError> {
        let ask = Box::pin(self.client.send(request));
        let answer = tokio::time::timeout(timeout, ask)
            .await
            .map_err(|error| SendError::network(&format!("no AWS credentials: {what}"), error))?;
        let answer = answer.map_err(|error| error.prefixed("no AWS credentials"))?;
        if answer.success() {
            return Ok(answer);
        }
        Err(unavailable(&format!("no AWS credentials: {what} returned {}", answer.status)))
    }
}

fn forever(access_key: String, secret_key: String, token: String) -> Credentials {
    Credentials { access_key, secret_key, token, expires_at: None }
}

fn unavailable(what: &str) -> SendError {
    SendError::unavailable(what, FailureReason::Other)
}

fn no_credentials(why: &str) -> SendError {
    unavailable(&format!("no AWS credentials: {why}"))
}

fn session(role: &Role, now: Timestamp) -> String {
    match role.session.as_str() {
        "" => format!("tocsin-{}", now.as_millisecond()),
        name => name.to_owned(),
    }
}

/// Credentials that a profile's `credential_process` prints. It writes errors to our own stderr.
async fn of_process(command: &str) -> Result<Credentials, SendError> {
    const SHELL: &str = "/bin/sh";

    let failed = |error| SendError::network("no AWS credentials: credential_process", error);
    let run = async {
        let mut shell = Command::new(SHELL);
        shell.args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
        let spawn = Job::new(Subject::File(SHELL.into()), PROCESS_TIMEOUT, move || shell.spawn());
        let mut child = spawn.run().await??;

        let mut printed = Vec::new();
        if let Some(stdout) = child.stdout.take() {
            stdout.take(PROCESS_MAX_BYTES).read_to_end(&mut printed).await?;
        }
        let status = child.wait().await?;
        if status.success() { Ok(printed) } else { Err(io::Error::other(status.to_string())) }
    };
    let ended = tokio::time::timeout(PROCESS_TIMEOUT, run).await;
    json_credentials(&ended.unwrap_or_else(|late| Err(late.into())).map_err(failed)?)
}

/// A form field.
pub(super) fn pair(name: &str, value: &str) -> (String, String) {
    (name.to_owned(), value.to_owned())
}

fn encode(form: &[(String, String)]) -> Vec<u8> {
    Serializer::new(String::new()).extend_pairs(form).finish().into_bytes()
}

/// Parses credentials of metadata services and of `credential_process`.
fn json_credentials(text: &[u8]) -> Result<Credentials, SendError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct CredentialsReply {
        access_key_id: String,
        secret_access_key: String,
        #[serde(default, alias = "SessionToken")]
        token: String,
        #[serde(default)]
        expiration: String,
    }
    let reply: CredentialsReply = json::read(text).map_err(|error| {
        SendError::network("no AWS credentials: cannot parse the response", error)
    })?;
    Ok(Credentials {
        access_key: reply.access_key_id,
        secret_key: reply.secret_access_key,
        token: reply.token,
        expires_at: reply.expiration.parse().ok(),
    })
}

/// Settings of `[name]` or `[profile name]` in a shared file.
fn section(text: &str, name: &str) -> Profile {
    let mut inside = false;
    let mut found = Profile::new();
    for line in text.lines() {
        let line = line.trim();
        if let Some(title) = line.strip_circumfix('[', ']') {
            let title = title.trim();
            inside = title.strip_prefix("profile ").map_or(title, str::trim) == name;
        } else if inside
            && !line.starts_with(['#', ';'])
            && let Some((key, value)) = line.split_once('=')
        {
            found.insert(key.trim().to_lowercase(), value.trim().to_owned());
        }
    }
    found
}

/// Text of the first element `name` in an XML answer.
pub(super) fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    let unescaped = text.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"");
    Some(unescaped.replace("&apos;", "'").replace("&amp;", "&"))
}

/// Code and message of an XML error, or the body.
pub(super) fn error_text(answer: &Answer) -> String {
    let body = answer.text();
    match (element(&body, "Code"), element(&body, "Message")) {
        (Some(code), Some(message)) => format!("{code}: {message}"),
        _ => body,
    }
}

/// Signs a POST of a form to the root of an endpoint.
fn sign(
    service: &str,
    region: &str,
    url: Url,
    form: &[(String, String)],
    credentials: &Credentials,
    now: Timestamp,
) -> Result<Request, SendError> {
    let body = encode(form);
    let stamp = now.strftime("%Y%m%dT%H%M%SZ").to_string();
    let day = &stamp[..8];
    let host = match (url.host_str(), url.port()) {
        (Some(host), Some(port)) => format!("{host}:{port}"),
        (host, _) => host.unwrap_or_default().to_owned(),
    };
    let mut headers = vec![("content-type", FORM), ("host", &host), ("x-amz-date", &stamp)];
    if !credentials.token.is_empty() {
        headers.push(("x-amz-security-token", &credentials.token));
    }
    let lines: String = headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
    let names = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
    let canonical = format!("POST\n{}\n\n{lines}\n{names}\n{}", url.path(), sha256(&body));
    let scope = format!("{day}/{region}/{service}/aws4_request");
    let text = format!("AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{}", sha256(canonical.as_bytes()));
    let mut key = format!("AWS4{}", credentials.secret_key).into_bytes();
    for part in [day, region, service, "aws4_request"] {
        key = mac(&key, part);
    }
    let authorization = format!(
        "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={}",
        credentials.access_key,
        hex(&mac(&key, &text))
    );
    let mut request = Request::with_body(Method::POST, url, FORM, body).secret(DATE, &stamp)?;
    if !credentials.token.is_empty() {
        request = request.secret(TOKEN, &credentials.token)?;
    }
    request.secret(AUTHORIZATION, &authorization)
}

fn sha256(bytes: &[u8]) -> String {
    hex(digest::digest(&digest::SHA256, bytes).as_ref())
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;
    use crate::config_reader::http::HttpConfig;
    use crate::notify::testing::{NOW, Reply, Seen, Server, parts};

    #[test]
    fn the_signature_is_amazons() {
        let form = [
            pair("Action", "Publish"),
            pair("Message", "a b&c/é"),
            pair("TopicArn", "arn:aws:sns:eu-west-1:1:t"),
        ];
        let url = Url::parse("https://sns.eu-west-1.amazonaws.com/").unwrap();
        let credentials = forever("AKID".to_owned(), "secret".to_owned(), "TOK".to_owned());
        let request =
            sign("sns", "eu-west-1", url, &form, &credentials, NOW.parse().unwrap()).unwrap();
        let expected = "AWS4-HMAC-SHA256 Credential=AKID/20240501/eu-west-1/sns/aws4_request, \
                        SignedHeaders=content-type;host;x-amz-date;x-amz-security-token, \
                        Signature=334d036de3375d3c8df2556acc115e577a9fb1d12e557eebaf2a7cbdff07234f";
        assert_eq!(request.header_text("authorization"), expected);
    }

    #[test]
    fn the_environment_or_the_partition_names_the_endpoint() {
        let (all, own) = (("AWS_ENDPOINT_URL", "all"), ("AWS_ENDPOINT_URL_SNS", "own"));
        let ignore = ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true");
        for (region, env, expected) in [
            ("cn-north-1", &[][..], "https://sns.cn-north-1.amazonaws.com.cn/"),
            ("eusc-de-east-1", &[], "https://sns.eusc-de-east-1.amazonaws.eu/"),
            ("eu-west-1", &[all], "all"),
            ("eu-west-1", &[all, own], "own"),
            ("eu-west-1", &[all, own, ignore], "https://sns.eu-west-1.amazonaws.com/"),
        ] {
            assert_eq!(signer(Identity::default(), env).endpoint("SNS", "sns", region), expected);
        }
    }

    #[test]
    fn a_profile_is_a_section() {
        let text = "[default]\nregion = a\n[profile p]\n# region = x\nregion=b\n[q]\nregion=c\n";
        for (name, region) in [("default", "a"), ("p", "b"), ("q", "c")] {
            assert_eq!(section(text, name)["region"], region, "{name}");
        }
        assert!(section(text, "none").is_empty());
    }

    #[test]
    fn an_element_is_found_and_unescaped() {
        assert_eq!(element("<A><B>x &lt;&amp;lt;</B></A>", "B").as_deref(), Some("x <&lt;"));
        assert_eq!(element("<A></A>", "B"), None);
    }

    fn signer(identity: Identity, env: &[(&str, &str)]) -> Signer {
        let env: HashMap<String, String> =
            env.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let client = Client::build(&HttpConfig::default(), &parts().deny, &parts().clock).unwrap();
        Signer::new(identity, client, parts().clock, Arc::new(move |name| env.get(name).cloned()))
    }

    pub(super) async fn found(
        identity: Identity,
        env: &[(&str, &str)],
    ) -> Result<Credentials, SendError> {
        signer(identity, env).credentials("r").await
    }

    fn keys(access: &str, secret: &str, token: &str) -> Credentials {
        forever(access.to_owned(), secret.to_owned(), token.to_owned())
    }

    #[tokio::test]
    async fn the_first_source_wins() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("credentials");
        let text = "[default]\naws_access_key_id=d\naws_secret_access_key=ds\n\
                    [p]\naws_access_key_id=p\naws_secret_access_key=ps\naws_session_token=pt\n";
        std::fs::write(&path, text).unwrap();
        let file = ("AWS_SHARED_CREDENTIALS_FILE", path.to_str().unwrap());
        let pair = [
            ("AWS_ACCESS_KEY_ID", "e"),
            ("AWS_SECRET_ACCESS_KEY", "es"),
            ("AWS_SESSION_TOKEN", "et"),
        ];
        let all = [pair[0], pair[1], pair[2], file];
        let configured = Identity {
            access_key: "c".to_owned(),
            secret_key: "cs".to_owned(),
            ..Identity::default()
        };
        assert_eq!(found(configured, &all).await.unwrap(), keys("c", "cs", ""));
        assert_eq!(found(Identity::default(), &all).await.unwrap(), keys("e", "es", "et"));
        let profile = Identity { profile: "p".to_owned(), ..Identity::default() };
        assert_eq!(found(profile, &all).await.unwrap(), keys("p", "ps", "pt"));
        assert_eq!(found(Identity::default(), &[file]).await.unwrap(), keys("d", "ds", ""));
        let none = [("AWS_EC2_METADATA_DISABLED", "true")];
        assert!(found(Identity::default(), &none).await.unwrap_err().retry());
    }

    #[tokio::test]
    async fn an_assumed_role_is_kept() {
        let xml = "<R><Credentials><AccessKeyId>r</AccessKeyId><SecretAccessKey>rs</SecretAccessKey>\
                   <SessionToken>rt</SessionToken><Expiration>2024-05-01T11:05:00Z</Expiration></Credentials></R>";
        let server = Server::start([Reply::text(200, xml)]);
        let identity = Identity {
            access_key: "c".to_owned(),
            secret_key: "cs".to_owned(),
            role_arn: "arn:role".to_owned(),
            external_id: "x".to_owned(),
            ..Identity::default()
        };
        let signer = signer(identity, &[("AWS_ENDPOINT_URL_STS", &server.url("/"))]);
        for _ in 0..2 {
            let found = signer.credentials("r").await.unwrap();
            assert_eq!((found.access_key.as_str(), found.token.as_str()), ("r", "rt"));
        }
        let asked = server.only();
        assert!(asked.body.contains("RoleArn=arn%3Arole") && asked.body.contains("ExternalId=x"));
        assert!(
            asked.header("authorization").contains("Credential=c/20240501/r/sts/"),
            "{asked:?}"
        );
    }

    const SHARED: &str = "[profile ops]\nrole_arn=arn:ops\nsource_profile=team\nexternal_id=x\n\
        [profile team]\nrole_arn = arn:team\nsource_profile = team\nrole_session_name = me\n\
        aws_access_key_id=t\naws_secret_access_key=ts\n\
        [profile here]\nrole_arn=arn:here\ncredential_source=Environment\n\
        [profile run]\ncredential_process = printf '{\"Version\":1,\"AccessKeyId\":\"p\",\"SecretAccessKey\":\"ps\",\"SessionToken\":\"%s\"}' pt\n\
        [profile broken]\ncredential_process = exit 3\n\
        [profile alone]\nrole_arn=arn:alone\n[profile sso]\nsso_session=x\n\
        [profile a]\nrole_arn=arn:a\nsource_profile=b\n[profile b]\nrole_arn=arn:b\nsource_profile=a\n\
        [profile lost]\nrole_arn=arn:lost\nsource_profile=none\n";

    const ROLE: &str = "<R><AccessKeyId>r</AccessKeyId><SecretAccessKey>rs</SecretAccessKey><SessionToken>rt</SessionToken></R>";

    /// Credentials of a profile in [`SHARED`], and the requests made for them.
    async fn of_shared(profile: &str) -> (Result<Credentials, SendError>, Vec<Seen>) {
        of_shared_with(profile, [Reply::text(200, ROLE)]).await
    }

    async fn of_shared_with<const N: usize>(
        profile: &str,
        answers: [Reply; N],
    ) -> (Result<Credentials, SendError>, Vec<Seen>) {
        let server = Server::start(answers);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), SHARED).unwrap();
        let env = [
            ("AWS_CONFIG_FILE", file.path().to_str().unwrap()),
            ("AWS_ENDPOINT_URL_STS", &server.url("/")),
            // Would give a role, were the profile's error ignored.
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &server.url("/machine")),
            ("AWS_ACCESS_KEY_ID", "e"),
            ("AWS_SECRET_ACCESS_KEY", "es"),
        ];
        let identity = Identity { profile: profile.to_owned(), ..Identity::default() };
        (found(identity, &env).await, server.seen())
    }

    #[tokio::test]
    async fn a_profile_assumes_roles_with_the_keys_of_others() {
        let (found, asked) = of_shared("ops").await;
        assert_eq!(found.unwrap(), keys("r", "rs", "rt"));
        let signed = |asked: &Seen, key: &str| {
            asked.header("authorization").contains(&format!("Credential={key}/"))
        };
        assert_eq!(asked.len(), 2);
        assert!(signed(&asked[0], "t") && signed(&asked[1], "r"), "{asked:?}");
        assert!(asked[0].body.contains("RoleArn=arn%3Ateam&RoleSessionName=me"), "{asked:?}");
        assert!(asked[1].body.contains("RoleArn=arn%3Aops"), "{asked:?}");
        assert!(asked[1].body.contains("ExternalId=x"), "{asked:?}");
        let (found, asked) = of_shared("here").await;
        assert_eq!(found.unwrap(), keys("r", "rs", "rt"));
        assert!(asked.len() == 1 && signed(&asked[0], "e"), "{asked:?}");
    }

    #[tokio::test]
    async fn a_role_without_a_source_is_assumed_by_the_machine() {
        let machine = r#"{"AccessKeyId":"m","SecretAccessKey":"ms","Token":"mt","Expiration":"2024-05-01T16:00:00Z"}"#;
        let answers = [Reply::json(200, machine), Reply::text(200, ROLE)];
        let (found, asked) = of_shared_with("alone", answers).await;
        assert_eq!(found.unwrap(), keys("r", "rs", "rt"));
        assert!(asked[1].header("authorization").contains("Credential=m/"), "{asked:?}");
        assert!(asked[1].body.contains("RoleArn=arn%3Aalone"), "{asked:?}");
    }

    #[tokio::test]
    async fn a_profile_may_run_a_program() {
        assert_eq!(of_shared("run").await.0.unwrap(), keys("p", "ps", "pt"));
    }

    #[tokio::test]
    async fn a_profile_without_credentials_is_named_and_not_replaced() {
        for (profile, expected) in [
            (
                "broken",
                r#"AWS profile "broken": no AWS credentials: credential_process: exit status: 3"#,
            ),
            ("sso", r#"AWS profile "sso": no AWS credentials: sso_region is missing"#),
            ("a", r#"no AWS credentials: the source_profile chain of "a" loops or is too long"#),
            ("lost", r#"no AWS credentials: no profile "none" in the shared files"#),
        ] {
            let (found, asked) = of_shared(profile).await;
            let error = found.unwrap_err();
            let text = crate::client::report(&error);
            assert_eq!(text, expected);
            assert!(error.retry() && asked.is_empty(), "{profile}: {asked:?}");
        }
    }

    #[tokio::test]
    async fn an_instance_has_a_role() {
        let json = r#"{"AccessKeyId":"i","SecretAccessKey":"is","Token":"it","Expiration":"2024-05-01T16:00:00Z"}"#;
        let answers =
            [Reply::text(200, "SESSION"), Reply::text(200, "web\n"), Reply::json(200, json)];
        let server = Server::start(answers);
        let env = [("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.url(""))];
        let found = found(Identity::default(), &[(env[0].0, &env[0].1)]).await.unwrap();
        assert_eq!((found.access_key.as_str(), found.token.as_str()), ("i", "it"));
        let seen = server.seen();
        assert_eq!(seen[2].line, "GET /latest/meta-data/iam/security-credentials/web HTTP/1.1");
        assert_eq!(seen[2].header("x-aws-ec2-metadata-token"), "SESSION");
    }

    #[tokio::test]
    async fn a_container_finds_its_credentials_by_variables() {
        let json = r#"{"AccessKeyId":"c","SecretAccessKey":"cs","Token":"ct","Expiration":"2024-05-01T16:00:00Z"}"#;
        let server = Server::start([Reply::json(200, json)]);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "from-file\n").unwrap();
        let url = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.url("/creds"));
        let inline = ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "inline");
        let path = file.path().to_str().unwrap();
        let in_file = ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", path);
        for (env, token) in [
            (vec![(url.0, url.1.as_str())], ""),
            (vec![(url.0, url.1.as_str()), inline], "inline"),
            (vec![(url.0, url.1.as_str()), inline, in_file], "from-file"),
        ] {
            let found = found(Identity::default(), &env).await.unwrap();
            assert_eq!((found.access_key.as_str(), found.token.as_str()), ("c", "ct"));
            let seen = server.seen();
            let last = seen.last().unwrap();
            assert_eq!(
                (last.line.as_str(), last.header("authorization")),
                ("GET /creds HTTP/1.1", token)
            );
        }
        let error =
            found(Identity::default(), &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "nowhere")]).await;
        assert!(error.is_err());
        let relative = signer(
            Identity::default(),
            &[("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/v2/x"), url_of(&url)],
        );
        let place = relative.container_url().unwrap().unwrap();
        assert_eq!(place.as_str(), "http://169.254.170.2/v2/x");
    }

    #[tokio::test]
    async fn a_container_without_an_answer_is_tried_again() {
        let server = Server::start([Reply::text(500, "no")]);
        let env = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.url("/"))];
        let error = found(Identity::default(), &[url_of(&env[0])]).await.unwrap_err();
        assert!(error.retry() && crate::client::report(&error).contains("container"), "{error}");
    }

    fn url_of<'a>(pair: &'a (&'static str, String)) -> (&'static str, &'a str) {
        (pair.0, &pair.1)
    }
}
