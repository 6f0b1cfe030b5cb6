//! Finds the health report behind a URL. Every request goes to the host of that URL: redirects
//! are not followed, and nodes report on their peers.

use std::path::Path;
use std::time::Duration;

use http::{HeaderValue, Method, header};
use tocsin_node::client::{Answer, Client, Request, report};
use tocsin_node::config_reader::http::HttpConfig;
use tocsin_service::health::{self, Code, Finding, Report};
use url::Url;

use crate::amtool::client::{base, build, by_default, is_refused, load};
use crate::amtool::failure::Failure;
use crate::amtool::local;
use crate::service::settings::Purpose;

/// A balancer may pass the request to a frozen node, and the next request to another node.
const TIMEOUT_RETRIES: u32 = 2;

/// A report, and the origin that served it.
pub(super) struct Diagnosis {
    pub(super) source: String,
    pub(super) report: Report,
}

/// Why there is no report.
enum Miss {
    NotListening,
    Timeout(Duration),
    Network(String),
    Status(u16),
    /// Status 404, or a body that is something else.
    NoReport,
}

/// A server without a report yields a finding; only an unusable address or file is an error.
pub(super) async fn diagnose(
    address: Option<&str>,
    config_file: Option<&Path>,
    timeout: Duration,
) -> Result<Diagnosis, Failure> {
    let Some(address) = address else {
        return on_this_host(config_file, timeout).await;
    };

    let config = config_file.map(load).transpose()?.unwrap_or_else(by_default);
    let url = server_url(address)?;
    if config_file.is_some() && !url.username().is_empty() {
        return Err("a user in the URL and --http.config.file are mutually exclusive".into());
    }

    Ok(Fetcher::new(&config, timeout)?.at(&url).await.unwrap_or_else(|miss| miss.explain(&url)))
}

/// The first useful local report, or else the most informative failure. The stats port comes
/// first, because a balancer knows more than a node.
async fn on_this_host(config_file: Option<&Path>, timeout: Duration) -> Result<Diagnosis, Failure> {
    let addresses = [Purpose::Stats, Purpose::Api].map(|it| local::urls(Path::new("/"), it));
    let mut unknown = None;
    let mut failure = None;

    for address in addresses.concat() {
        let Some((server, config)) = local::connect(&address, config_file).await? else { continue };

        let url = server_url(&server.address())?;
        match Fetcher::new(&config, timeout)?.at(&url).await {
            Ok(found) if knows_nothing(&found.report) => unknown = Some(found),
            Ok(found) => return Ok(found),
            Err(miss) => failure = Some(miss.explain(&url)),
        }
    }

    let nobody = Miss::NotListening.explain(&server_url(local::USUAL_URL)?);
    Ok(unknown.or(failure).unwrap_or(nobody))
}

fn server_url(address: &str) -> Result<Url, Failure> {
    // The address is not quoted: it may hold a password.
    let mut url = base(address).ok_or("the URL is invalid; write it as http://HOST:9093")?;

    let prefix = url.path().trim_end_matches("/api/v2").to_owned();
    url.set_path(&prefix);
    Ok(url)
}

struct Fetcher {
    client: Client,
    timeout: Duration,
}

impl Fetcher {
    fn new(config: &HttpConfig, timeout: Duration) -> Result<Self, Failure> {
        let config = HttpConfig { follow_redirects: false, ..config.clone() };
        Ok(Self { client: build(&config)?, timeout })
    }

    async fn at(&self, url: &Url) -> Result<Diagnosis, Miss> {
        let mut result = self.at_or_above(url).await;
        for _ in 0..TIMEOUT_RETRIES {
            if matches!(result, Err(Miss::Timeout(_))) {
                result = self.at_or_above(url).await;
            }
        }

        // A frontend without servers cannot pass the request on, but its stats port knows why.
        if matches!(result, Err(Miss::Status(503)))
            && let Some(stats) = self.stats_page(url).await
            && let Ok(found) = self.at_or_above(&stats).await
            && found.report.verdict == health::Verdict::Unhealthy
        {
            return Ok(found);
        }
        result
    }

    /// People paste the addresses of pages, such as `/stats`, so parent paths are tried too.
    async fn at_or_above(&self, url: &Url) -> Result<Diagnosis, Miss> {
        let mut prefix = url.path().trim_end_matches('/');

        loop {
            let mut target = url.clone();
            target.set_path(&format!("{prefix}{}", health::PATH));
            let response = self.send(Request::new(Method::GET, target)).await?;

            match (response.status, serde_json::from_slice(&response.body)) {
                (200, Ok(report)) => return Ok(Diagnosis { source: origin(url), report }),
                (200 | 404, _) => (prefix, _) = prefix.rsplit_once('/').ok_or(Miss::NoReport)?,
                (status, _) => return Err(Miss::Status(status)),
            }
        }
    }

    /// The link on the page that a balancer without servers shows to browsers.
    async fn stats_page(&self, frontend: &Url) -> Option<Url> {
        let request = Request::new(Method::GET, frontend.clone())
            .header(header::ACCEPT, HeaderValue::from_static("text/html,*/*"));

        let page = self.send(request).await.ok()?.body;
        stats_link(frontend, &String::from_utf8_lossy(&page))
    }

    async fn send(&self, request: Request) -> Result<Answer, Miss> {
        let late = |_| Miss::Timeout(self.timeout);
        let result = tokio::time::timeout(self.timeout, self.client.fetch(request)).await;

        result.map_err(late)?.map_err(|error| match report(&error) {
            _ if is_refused(&error) => Miss::NotListening,
            why => Miss::Network(why.rsplit("<redacted>: ").next().unwrap_or_default().to_owned()),
        })
    }
}

/// Whether a balancer has no fault of its own and shows no node, as for nodes behind a login.
fn knows_nothing(report: &Report) -> bool {
    report.verdict == health::Verdict::Unknown && report.members.is_empty()
}

/// Credentials go neither to another host nor from HTTPS to HTTP.
fn stats_link(frontend: &Url, page: &str) -> Option<Url> {
    let (before, _) = page.split_once("\">stats page</a>")?;
    let link = Url::parse(before.rsplit('"').next()?).ok()?;

    let is_as_secure = link.scheme() == "https" || link.scheme() == frontend.scheme();
    (link.host() == frontend.host() && is_as_secure).then_some(link)
}

fn origin(url: &Url) -> String {
    url.origin().ascii_serialization()
}

impl Miss {
    fn explain(&self, url: &Url) -> Diagnosis {
        let source = origin(url);
        let summary = format!("There is no health report from {source}.");
        let cause = match self {
            Self::NotListening => "The connection was refused.".to_owned(),
            Self::Timeout(limit) => format!("There was no response within {limit:?}."),
            Self::Network(why) => format!("The request failed: {why}."),
            Self::Status(status) => format!("The response has status {status}."),
            Self::NoReport => "The server is not Tocsin, or the path is wrong.".to_owned(),
        };

        let finding = Finding::new(Code::StatusUnknown, &source, &summary, &cause, self.remedy());
        Diagnosis { report: Report::new(vec![finding.by("tocsin doctor")]), source }
    }

    fn remedy(&self) -> &'static str {
        match self {
            Self::NotListening => {
                "Start the service, or give the URL of another node or balancer. Without a URL, \
                 finding a service on another port may require sudo."
            }
            Self::Timeout(_) => {
                "Check the host and its firewall, or ask another node or the stats port (8404)."
            }
            Self::Network(_) | Self::Status(400) => {
                "Check the URL's scheme, host name and port. A private CA or a client certificate \
                 belongs in the `tls_config` of `--http.config.file`."
            }
            Self::Status(401 | 403) => {
                "On a host of a site, run `sudo tocsin doctor` without a URL. Elsewhere, give a \
                 viewer's credentials with `--http.config.file`, or in the URL."
            }
            Self::Status(300..=399) => {
                "Redirects are not followed. Use the URL that the server redirects to."
            }
            Self::Status(421) => "Use a host name from the node's `--web.allowed-hosts`.",
            Self::Status(_) => "If this is a balancer, give the URL of its stats port (8404).",
            Self::NoReport => "Upgrade the server, or add its `--web.route-prefix` to the URL.",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_followed_only_on_the_same_host_and_without_losing_tls() {
        let frontend = Url::parse("https://a:9093").unwrap();
        let follows = |link| stats_link(&frontend, &format!("<a href=\"{link}\">stats page</a>"));

        assert!(follows("https://a:8404/stats").is_some());
        assert_eq!(follows("https://b:8404/stats"), None);
        assert_eq!(follows("http://a:8404/stats"), None);
    }
}
