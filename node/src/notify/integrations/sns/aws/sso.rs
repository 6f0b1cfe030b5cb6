//! Credentials of a profile of IAM Identity Center, by the token that `aws sso login` has left in its cache.
//! Source: `GetRoleCredentials` and `CreateToken` in the API models of Amazon's SDKs.

use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use http::Method;
use http::header::HeaderName;
use jiff::Timestamp;
use ring::digest;
use serde_json::{Value, json};
use tocsin_core::time;
use tocsin_service::host::{Job, Subject, files};
use tokio::sync::Semaphore;
use tracing::warn;
use url::Url;

use super::{Credentials, Profile, Signer, no_credentials};
use crate::client::{Request, SendError};
use crate::notify::parse_url;
use crate::notify::support::call::hex;
use crate::notify::support::json;

const BEARER: HeaderName = HeaderName::from_static("x-amz-sso_bearer_token");
/// For a request; a token that ends sooner is renewed.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The right to use the cache: a refresh token may be good for one renewal only.
static CACHE: Semaphore = Semaphore::const_new(1);

impl Signer {
    pub(super) async fn of_sso(&self, mut profile: Profile) -> Result<Credentials, SendError> {
        if let Some(session) = profile.get("sso_session") {
            profile.extend(self.profile(&format!("sso-session {session}")).await?);
        }
        let setting =
            |name| profile.get(name).ok_or_else(|| no_credentials(&format!("{name} is missing")));
        let region = setting("sso_region")?;
        let mut url = self.sso_url("SSO", "portal.sso", region, "federation/credentials")?;
        url.query_pairs_mut()
            .append_pair("account_id", setting("sso_account_id")?)
            .append_pair("role_name", setting("sso_role_name")?);
        let cache = self.cache(setting("sso_session").or_else(|_| setting("sso_start_url"))?);
        let token = self.sso_token(&cache, region).await;
        let token = token.map_err(|error| error.prefixed("`aws sso login` may be needed"))?;
        let reply = self.ask_sso(Request::new(Method::GET, url).secret(BEARER, &token)?).await?;
        let role = &reply["roleCredentials"];
        Ok(Credentials {
            access_key: text(role, "accessKeyId")?,
            secret_key: text(role, "secretAccessKey")?,
            token: text(role, "sessionToken")?,
            expires_at: role["expiration"]
                .as_i64()
                .and_then(|ms| Timestamp::from_millisecond(ms).ok()),
        })
    }

    fn cache(&self, session: &str) -> PathBuf {
        let name =
            hex(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, session.as_bytes()).as_ref());
        PathBuf::from((self.env)("HOME").unwrap_or_default())
            .join(format!(".aws/sso/cache/{name}.json"))
    }

    /// The token of the cache, where a new one replaces one that has expired.
    async fn sso_token(&self, cache: &Path, region: &str) -> Result<String, SendError> {
        let _turn = CACHE.acquire().await;
        let bytes = files::read::<Arc<[u8]>>(cache).await.map_err(|error| {
            SendError::network(&format!("read {}", cache.display()), error.source)
        })?;
        let mut token: Value = json::read(&bytes).unwrap_or_default();
        let now = self.clock.now();
        // Old versions of Amazon's tool name the zone.
        let expires_at = text(&token, "expiresAt")?.replace("UTC", "Z");
        if expires_at.parse().is_ok_and(|at: Timestamp| now + TIMEOUT < at) {
            return text(&token, "accessToken");
        }
        let mut body = json!({"grantType": "refresh_token"});
        for name in ["refreshToken", "clientId", "clientSecret"] {
            body[name] = text(&token, name)?.into();
        }
        let url = self.sso_url("SSO_OIDC", "oidc", region, "token")?;
        let reply = self.ask_sso(Request::json(Method::POST, url, json::body(&body)?)).await?;
        let end = time::add(now, Duration::from_secs(reply["expiresIn"].as_u64().unwrap_or(0)));
        token["accessToken"] = text(&reply, "accessToken")?.into();
        token["expiresAt"] = format!("{end:.0}").into();
        if let Ok(next) = text(&reply, "refreshToken") {
            token["refreshToken"] = next.into();
        }

        let path = cache.to_owned();
        let renewed = token.clone();
        let write = move || store(&path, &renewed);
        let job = Job::new(Subject::SecretFile(cache.to_owned()), files::WRITE_DEADLINE, write);
        if let Err(error) = job.run().await.unwrap_or_else(|error| Err(error.into())) {
            warn!(file = %cache.display(), %error, "AWS SSO token cannot be stored, the next renewal may fail");
        }
        text(&token, "accessToken")
    }

    fn sso_url(&self, id: &str, host: &str, region: &str, path: &str) -> Result<Url, SendError> {
        parse_url(&format!("{}/{path}", self.endpoint(id, host, region).trim_end_matches('/')))
    }

    async fn ask_sso(&self, request: Request) -> Result<Value, SendError> {
        let answer = self.metadata(request, "SSO", TIMEOUT).await?;
        Ok(json::read(&answer.body).unwrap_or_default())
    }
}

fn text(object: &Value, name: &str) -> Result<String, SendError> {
    object[name]
        .as_str()
        .map(str::to_owned)
        .ok_or_else(|| no_credentials(&format!("the SSO data has no {name}")))
}

/// Replaces the file at once, because Amazon's tools read it, too.
fn store(cache: &Path, token: &Value) -> io::Result<()> {
    let new = cache.with_extension(std::process::id().to_string());
    let mut file =
        std::fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    file.write_all(token.to_string().as_bytes())?;
    std::fs::rename(new, cache)
}

#[cfg(test)]
mod tests {
    use super::super::Identity;
    use super::super::tests::found;
    use super::*;
    use crate::notify::testing::*;

    #[tokio::test]
    async fn a_login_is_needed_once_and_then_renewed() {
        let role = r#"{"roleCredentials":{"accessKeyId":"a","secretAccessKey":"s","sessionToken":"t","expiration":1714600000000}}"#;
        let renewed = r#"{"accessToken":"new","refreshToken":"r2","expiresIn":3600}"#;
        for profile in ["sso_session=abc\n[sso-session abc]\nsso_start_url=u", "sso_start_url=abc"]
        {
            let server = Server::start([renewed, role].map(|body| Reply::json(200, body)));
            let home = tempfile::tempdir().unwrap();
            let cache =
                home.path().join(".aws/sso/cache/a9993e364706816aba3e25717850c26c9cd0d89d.json");
            std::fs::create_dir_all(cache.parent().unwrap()).unwrap();
            let config =
                format!("[default]\nsso_account_id=1\nsso_role_name=Ops\n{profile}\nsso_region=r");
            std::fs::write(home.path().join(".aws/config"), config).unwrap();
            let env = [
                ("HOME", home.path().to_str().unwrap()),
                ("AWS_ENDPOINT_URL", &server.url("")),
                ("AWS_EC2_METADATA_DISABLED", "true"),
            ];
            let error = found(Identity::default(), &env).await.unwrap_err();
            assert!(error.retry() && error.to_string().contains("aws sso login"), "{error}");

            let old = json!({"accessToken": "old", "expiresAt": NOW, "refreshToken": "r1", "clientId": "c", "clientSecret": "s"});
            store(&cache, &old).unwrap();
            for _ in 0..2 {
                let keys = found(Identity::default(), &env).await.unwrap();
                assert_eq!((keys.access_key.as_str(), keys.expires_at.is_some()), ("a", true));
            }
            let seen = server.seen();
            assert_eq!((seen.len(), seen[0].json()["refreshToken"].as_str()), (3, Some("r1")));
            assert_eq!(
                seen[2].line,
                "GET /federation/credentials?account_id=1&role_name=Ops HTTP/1.1"
            );
            assert_eq!(seen[2].header("x-amz-sso_bearer_token"), "new");
            assert!(std::fs::read_to_string(&cache).unwrap().contains("r2"));
        }
    }
}
