//! Pushover: messages to telephones.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use serde_json::Value;
use tocsin_core::notification::Pace;
use tocsin_go::duration::format_go_duration;
use url::Url;

use crate::client::{Client, Request};
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::config_reader::{Block, Form};
use crate::message::Dialect;
use crate::message::cut::TextLimit;
use crate::notify::support::call::Call;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{BuildError, FailureReason, NotifierEnv, Notify, SendError, Sent};

/// Settings of a Pushover integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    /// A template, unless it is a file.
    pub user_key: Source,
    /// A template, unless it is a file.
    pub token: Source,
    pub title: String,
    pub message: String,
    pub url: String,
    pub url_title: String,
    pub device: String,
    pub sound: String,
    pub priority: String,
    pub retry: Duration,
    pub expire: Duration,
    /// Zero: no end.
    pub ttl: Duration,
    pub html: bool,
    pub monospace: bool,
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let user_key = block.exactly_one("user_key", "user_key_file", Form::Text);
    let token = block.exactly_one("token", "token_file", Form::Text);
    let config = Config {
        http,
        user_key,
        token,
        title: block.text("title", r#"{{ template "pushover.default.title" . }}"#),
        message: block.text("message", r#"{{ template "pushover.default.message" . }}"#),
        url: block.text("url", r#"{{ template "pushover.default.url" . }}"#),
        url_title: block.text("url_title", ""),
        device: block.text("device", ""),
        sound: block.text("sound", ""),
        priority: block.text("priority", PRIORITY),
        retry: duration(block, "retry", Duration::from_secs(60)),
        expire: duration(block, "expire", Duration::from_hours(1)),
        ttl: duration(block, "ttl", Duration::ZERO),
        html: block.bool("html", false),
        monospace: block.bool("monospace", false),
    };
    if config.html && config.monospace {
        block.both("monospace", "html");
    }
    if config.html {
        block.note_html("message", &config.message);
    }
    config
}

fn duration(block: &mut Block<'_>, key: &'static str, default: Duration) -> Duration {
    let Some(field) = block.field(key) else {
        if let (false, Ok(shown)) = (default.is_zero(), default.try_into()) {
            block.show(key, format_go_duration(shown));
        }
        return default;
    };
    let duration = field.strict_go_duration().unwrap_or_default();
    if !duration.is_zero() {
        block.show(key, format_go_duration(duration));
    }
    Duration::try_from(duration).unwrap_or_default()
}

const URL: &str = "https://api.pushover.net/1/messages.json";
const NO_DEVICE: &str = "no active devices";
const TITLE_MAX: TextLimit = TextLimit::chars(250);
const MESSAGE_MAX: TextLimit = TextLimit::chars(1024);
const LINK_MAX: TextLimit = TextLimit::chars(512);
const LINK_TITLE_MAX: TextLimit = TextLimit::chars(100);
const RETRY_MIN_SECONDS: u64 = 30;
const EXPIRE_MAX_SECONDS: u64 = 10_800;
/// Web servers commonly refuse a request line of more than 8 KiB.
const QUERY_MAX_BYTES: usize = 4 << 10;
const PRIORITY: &str = r#"{{ if eq .Status "firing" }}2{{ else }}0{{ end }}"#;

pub(crate) struct Sender {
    config: Config,
    client: Client,
    url: Url,
}

impl Notify for Sender {
    type Config = Config;
    const PACE: Pace = Pace { after_failure: Duration::from_secs(5), ..Pace::NONE };
    const REQUESTS_MAX: Option<usize> = Some(2);
    const STYLED: &[(&str, Part)] =
        &[("title", Part::Title), ("message", Part::Body), ("url", Part::Link)];

    fn dialect(config: &Config) -> Dialect {
        if config.html { Dialect::Html } else { Dialect::Plain }
    }

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        let url = Url::parse(URL).map_err(|error| BuildError::new("pushover URL", error))?;
        Ok(Self { config: config.clone(), client: parts.client(&config.http)?, url })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        let format = if config.html { TextFormat::InlineHtml } else { TextFormat::Plain };
        texts.title("title", &config.title);
        texts.main("message", &config.message, format, "title");
    }

    /// Posts all parameters in the query, or as a form if they are too long for that.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let mut url = self.url.clone();
        let parameters = self.parameters(&call).await?;
        url.query_pairs_mut().extend_pairs(parameters);
        let request = match url.query().filter(|query| QUERY_MAX_BYTES < query.len()) {
            Some(form) => Request::with_body(
                Method::POST,
                self.url.clone(),
                "application/x-www-form-urlencoded",
                form.into(),
            ),
            None => Request::with_body(Method::POST, url, "text/plain", Vec::new()),
        };
        let answer = call.send(&self.client, request).await?;

        // The quota lasts for a month, and Pushover blocks addresses that repeat a 4xx request.
        if answer.status == 429 {
            let what = format!("Pushover's quota is spent: {}", answer.failure(""));
            return Err(SendError::refused(what, FailureReason::RateLimited).with_status(Some(429)));
        }

        let reply = json::read::<Value>(&answer.body).unwrap_or_default();
        let is_login_refused = reply["token"] == "invalid" || reply["user"] == "invalid";
        answer.check().map_err(|error| error.of_credentials_if(is_login_refused))?;

        // Pushover reports success for a user whose devices are all disabled.
        let has_no_device = reply["info"].as_str().is_some_and(|info| info.contains(NO_DEVICE));
        if reply["status"] == 0 || has_no_device {
            let what = format!("error response from Pushover: {}", answer.text());
            return Err(SendError::refused(what, FailureReason::ClientError));
        }
        Ok(Sent::default())
    }
}

impl Sender {
    async fn parameters(
        &self,
        call: &Call<'_>,
    ) -> Result<BTreeMap<&'static str, String>, SendError> {
        let config = &self.config;
        let format = if config.html { TextFormat::InlineHtml } else { TextFormat::Plain };
        let title = call.cut_title("title", &call.title("title", &config.title), TITLE_MAX);
        let message = call.body_as("message", &config.message, format);
        let message = call.main_text("message", &message, &title, MESSAGE_MAX);
        let message = match message.trim() {
            "" => "(no details)",
            text => text,
        };
        let priority =
            match call.try_optional("priority", &config.priority).as_deref().map(str::trim) {
                Some(known @ ("" | "-2" | "-1" | "0" | "1" | "2")) => known.to_owned(),
                _ => call.replaced("priority", call.exact("priority", PRIORITY)?),
            };
        // An emergency rings until somebody acknowledges it.
        let priority =
            if priority == "2" && call.is_catch_up() { "0".to_owned() } else { priority };

        let mut parameters = BTreeMap::from([
            ("token", call.secret("token", &config.token).await?),
            ("user", call.secret("user_key", &config.user_key).await?),
            ("title", title),
            ("message", message.to_owned()),
            ("url", call.cut_value("url", &call.optional("url", &config.url), LINK_MAX)),
            (
                "url_title",
                call.cut_value(
                    "url_title",
                    &call.optional("url_title", &config.url_title),
                    LINK_TITLE_MAX,
                ),
            ),
            ("priority", priority),
            ("retry", config.retry.as_secs().max(RETRY_MIN_SECONDS).to_string()),
            ("expire", config.expire.as_secs().min(EXPIRE_MAX_SECONDS).to_string()),
            ("device", call.exact("device", &config.device)?),
            ("sound", call.optional("sound", &config.sound)),
        ]);
        if config.html {
            parameters.insert("html", "1".to_owned());
        }
        if config.monospace {
            parameters.insert("monospace", "1".to_owned());
        }
        if config.ttl.as_secs() > 0 {
            parameters.insert("ttl", config.ttl.as_secs().to_string());
        }
        Ok(parameters)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::support::call::Call;
    use crate::notify::testing::*;
    use crate::notify::{Batch, Settings};

    use super::*;

    const CONFIG: &str = r#"pushover_configs:
- user_key: SECRET
  token: SECRET"#;
    pub(crate) const SAMPLES: &[Sample] =
        &[Sample::new("pushover", CONFIG, &[(200, r#"{"status":1}"#)])
            .reached_as("api.pushover.net")];

    /// The service's address is fixed, so the parameters are looked at and the exchange is the
    /// client's, which has its own tests.
    fn parameters(config: &str, batch: &Batch) -> String {
        let config = settings(&format!("pushover_configs:\n- user_key: u\n  token: t\n{config}"));
        let Settings::Pushover(config) = config else { panic!("not pushover") };
        let parts = parts();
        let sender = Sender::build(&config, &parts).unwrap();
        let context = context();
        let wording = Default::default();
        let call =
            Call::new(("all", "pushover"), &wording, &context, batch, batch.alerts.clone(), &parts);
        let parameters =
            futures_util::FutureExt::now_or_never(sender.parameters(&call)).unwrap().unwrap();
        url::form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish()
    }

    #[test]
    fn a_resolved_group_has_no_priority_and_options_are_numbers() {
        let text = parameters("  html: true\n  ttl: 1m\n  message: ' '", &resolved());
        for part in ["priority=0&", "html=1&", "ttl=60&", "message=%28no+details%29&"] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn a_catch_up_is_no_emergency_unless_a_live_alert_comes_with_it() {
        let mut batch = catch_up();
        assert!(parameters("  priority: '2'", &batch).contains("&priority=0&"));

        batch.alerts[0] = alert("a:9100", false);
        assert!(parameters("", &batch).contains("&priority=2&"));
    }

    #[test]
    fn a_title_that_is_cut_keeps_the_mark_of_a_catch_up() {
        let mut batch = catch_up();
        for alert in &mut batch.alerts {
            alert.labels =
                [("alertname", "DiskFull"), ("pod", &"x".repeat(300))].into_iter().collect();
        }

        let form = parameters("", &batch);
        let (_, title) =
            url::form_urlencoded::parse(form.as_bytes()).find(|(name, _)| name == "title").unwrap();
        assert!(
            title.ends_with("x… [already resolved]") && title.chars().count() == 250,
            "{title}"
        );
    }

    #[test]
    fn priority_and_retry_are_those_that_the_service_takes() {
        let text = parameters("  priority: critical\n  retry: 5s", &firing());
        assert!(text.contains("&priority=2&retry=30&"), "{text}");
    }
}
