//! Amazon SNS.

mod aws;

use std::collections::BTreeMap;
use std::sync::Arc;

use tocsin_service::secret::Secret;

use self::aws::{Identity, Signer, pair};
use crate::client::{Client, Request};
use crate::config_reader::Block;
use crate::config_reader::global::Global;
use crate::config_reader::http::{Auth, HttpConfig, Source, of_receiver};
use crate::message::cut::{TextLimit, is_blank, one_line};
use crate::notify::support::call::{Call, hash};
use crate::notify::support::directory;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{
    BuildError, NotifierEnv, Notify, Purpose, SendError, Sent, data_of, kept_text, parse_url,
};
use http::Method;
use http::header::AUTHORIZATION;

/// Settings of an SNS integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub api_url: String,
    pub sigv4: SigV4,
    pub topic_arn: String,
    pub phone_number: String,
    pub target_arn: String,
    pub subject: String,
    pub message: String,
    pub attributes: Vec<(String, String)>,
    pub use_aws_http_client: bool,
    pub http: HttpConfig,
}

/// Identity that signs the requests.
#[derive(Clone, Debug, Default)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct SigV4 {
    pub region: String,
    pub access_key: String,
    pub secret_key: Secret,
    pub profile: String,
    pub role_arn: String,
    pub external_id: String,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let api_url = block.text("api_url", "");
    let sigv4 = block.sub("sigv4", sigv4);
    if sigv4.is_none() {
        block.show("sigv4", tocsin_service::yaml::Value::Map(Vec::new()));
    }
    let topic_arn = block.text("topic_arn", "");
    let phone_number = block.text("phone_number", "");
    let target_arn = block.text("target_arn", "");
    let targets = [&topic_arn, &phone_number, &target_arn];
    match targets.iter().filter(|target| !target.is_empty()).count() {
        1 => {}
        // Loads in Alertmanager, too.
        3 => block.section().warn(
            "Amazon SNS rejects messages that set more than one of topic_arn, phone_number & \
             target_arn",
        ),
        _ => {
            let message = "exactly one of topic_arn, phone_number & target_arn must be configured";
            block.section().mistake(message);
        }
    }
    Config {
        http,
        api_url,
        sigv4: sigv4.unwrap_or_default(),
        topic_arn,
        phone_number,
        target_arn,
        subject: block.text("subject", r#"{{ template "sns.default.subject" . }}"#),
        message: block.text("message", r#"{{ template "sns.default.message" . }}"#),
        attributes: block.map("attributes"),
        use_aws_http_client: block.bool("use_aws_http_client", false),
    }
}

fn sigv4(block: &mut Block<'_>) -> SigV4 {
    let sigv4 = SigV4 {
        region: block.text("region", ""),
        access_key: block.text("access_key", ""),
        secret_key: block.secret("secret_key"),
        profile: block.text("profile", ""),
        role_arn: block.text("role_arn", ""),
        external_id: block.text("external_id", ""),
    };
    let unused = [
        ("session_name", !block.text("session_name", "").is_empty()),
        ("tags", !block.map("tags").is_empty()),
        ("use_fips_sts_endpoint", block.bool("use_fips_sts_endpoint", false)),
        ("service_name", !block.text("service_name", "").is_empty()),
    ];
    for (key, _) in unused.iter().filter(|(_, is_set)| *is_set && !block.rules.shown) {
        block.section().warn(format!("{key} has no effect on SNS, as in Alertmanager"));
    }
    if sigv4.access_key.is_empty() != sigv4.secret_key.is_empty() {
        let message = "must provide an AWS SigV4 access key and secret key if credentials are specified in the SigV4 config";
        block.section().mistake(message);
    }
    if !sigv4.external_id.is_empty() && sigv4.role_arn.is_empty() {
        block.mistake_at("external_id", "external_id can only be used with role_arn");
    }
    sigv4
}

/// For the message and the names, types and values of its attributes.
const TOTAL_MAX: TextLimit = TextLimit::bytes(256 << 10);
const PHONE_MAX: TextLimit = TextLimit::bytes(1600);
const SUBJECT_MAX: TextLimit = TextLimit::utf16(99);
const ATTRIBUTE_TYPE: &str = "String";
/// SNS discards a message with more attributes for a raw subscription of SQS.
const ATTRIBUTES_MAX: usize = 10;
/// The attribute of a message that was cut.
const TRUNCATED: (&str, &str) = ("truncated", "true");
/// Error codes of the service for too many requests; the status is 400.
const THROTTLED: [&str; 4] = ["Throttling", "Throttled", "RequestThrottled", "KMSThrottling"];

pub(crate) struct Sender {
    config: Config,
    client: Client,
    signer: Signer,
}

impl Notify for Sender {
    type Config = Config;
    const STYLED: &[(&str, Part)] = &[("subject", Part::Title), ("message", Part::TitleAndBody)];

    /// Credentials are searched for each notification.
    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        let http = http_config(config, &aws::environment());
        let sigv4 = &config.sigv4;
        let identity = Identity {
            region: sigv4.region.clone(),
            access_key: sigv4.access_key.clone(),
            secret_key: sigv4.secret_key.reveal().to_owned(),
            profile: sigv4.profile.clone(),
            role_arn: sigv4.role_arn.clone(),
            external_id: sigv4.external_id.clone(),
        };
        // Services for metadata and tokens get neither the authorization nor the headers of the receiver.
        let plain = HttpConfig { auth: Auth::None, headers: Vec::new(), ..http.clone() };
        let own = parts.client(&plain)?;
        let clock = Arc::clone(&parts.clock);
        let signer = Signer::new(identity, own, clock, aws::environment());
        Ok(Self { config: config.clone(), client: parts.client(&http)?, signer })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.title("subject", &config.subject);
        texts.main("message", &config.message, TextFormat::Plain, "");
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let form = self.form(&call)?;
        let configured = call.exact_url("api_url", &self.config.api_url)?;
        let region = match call.purpose {
            Purpose::Check => "sample".to_owned(),
            _ => self.signer.region().await?,
        };
        let url = match configured.as_str() {
            "" => self.signer.endpoint("SNS", "sns", &region),
            url => url.to_owned(),
        };
        let mut url = parse_url(&url).map_err(|error| error.prefixed("api_url"))?;
        directory::check_template("api_url", &self.config.api_url, &url)?;
        if !url.path().ends_with('/') {
            url.set_path(&format!("{}/", url.path()));
        }
        let is_target =
            |(name, _): &&(String, String)| name.ends_with("Arn") || name == "PhoneNumber";
        call.check_wait(&self.client, (&url, form.iter().find(is_target)))?;

        // Credentials may need requests of their own. The form is held twice, once encoded.
        let exchange = call.commit(2 * form.iter().map(|(_, value)| value.len()).sum::<usize>())?;
        let request = match exchange.only_builds() {
            true => Request::new(Method::POST, url).secret(AUTHORIZATION, "signature")?,
            false => self.signer.post("sns", &region, url, &form).await?,
        };
        let answer = exchange.send(&self.client, request).await?;
        if answer.success() {
            return Ok(Sent::default());
        }
        let detail = aws::error_text(&answer);
        if THROTTLED.iter().any(|word| detail.starts_with(word)) {
            return Err(answer.rate_limited(detail));
        }
        Err(answer.failure(&detail))
    }
}

impl Sender {
    fn form(&self, call: &Call<'_>) -> Result<Vec<(String, String)>, SendError> {
        let config = &self.config;
        let mut form = vec![pair("Action", "Publish"), pair("Version", "2010-03-31")];
        let mut fifo = false;
        if !config.topic_arn.is_empty() {
            let topic = call.exact("topic_arn", &config.topic_arn)?;
            fifo = topic.ends_with(".fifo");
            form.push(pair("TopicArn", &topic));
        }
        if !config.phone_number.is_empty() {
            form.push(pair("PhoneNumber", &call.exact("phone_number", &config.phone_number)?));
        }
        if !config.target_arn.is_empty() {
            form.push(pair("TargetArn", &call.exact("target_arn", &config.target_arn)?));
        }
        let subject = one_line(&call.title("subject", &config.subject));
        if !subject.is_empty() {
            form.push(pair("Subject", &call.cut_title("subject", &subject, SUBJECT_MAX)));
        }
        let (message, attributes) = self.content(call)?;
        form.push(pair("Message", &message));
        if fifo {
            form.push(pair("MessageDeduplicationId", &deduplication_id(call, &message)));
            form.push(pair("MessageGroupId", &call.hash()));
        }
        for (number, (name, value)) in (1..).zip(attributes) {
            let entry = format!("MessageAttributes.entry.{number}");
            form.push((format!("{entry}.Name"), name));
            form.push((format!("{entry}.Value.DataType"), ATTRIBUTE_TYPE.to_owned()));
            form.push((format!("{entry}.Value.StringValue"), value));
        }
        form.sort();
        Ok(form)
    }

    /// The message and its attributes, which fit together.
    fn content(&self, call: &Call<'_>) -> Result<(String, BTreeMap<String, String>), SendError> {
        let mut attributes = BTreeMap::new();
        for (name, value) in &self.config.attributes {
            attributes.insert(call.exact("attributes", name)?, call.exact("attributes", value)?);
        }
        // The service refuses empty ones.
        attributes.retain(|name, value| !is_blank(name) && !value.is_empty());
        let is_sms = !self.config.phone_number.is_empty();
        let room = |attributes: &BTreeMap<String, String>| {
            let texts =
                attributes.iter().flat_map(|(name, value)| [name.as_str(), ATTRIBUTE_TYPE, value]);
            if is_sms { PHONE_MAX } else { texts.fold(TOTAL_MAX, TextLimit::after) }
        };
        let message = call.required("message", call.body("message", &self.config.message));
        let whole = call.main_text("message", &message, "", TextLimit::NONE);
        if room(&attributes).fits(&whole) {
            return Ok((whole, attributes));
        }
        if TOTAL_MAX.divided(2).share(attributes.values_mut()) {
            call.warn_of_cut("attributes");
        }
        if attributes.len() < ATTRIBUTES_MAX {
            attributes.extend([pair(TRUNCATED.0, TRUNCATED.1)]);
        }
        let message = call.main_text("message", &message, "", room(&attributes));
        // One character outside the GSM alphabet more than doubles the parts of an SMS.
        Ok((if is_sms { message.replace('…', "...") } else { message }, attributes))
    }
}

/// A FIFO topic accepts and drops a message whose ID it has seen within five minutes. So only a retry with the same alerts has the
/// ID of the attempt before.
fn deduplication_id(call: &Call<'_>, message: &str) -> String {
    let alerts =
        call.data.alerts.iter().flat_map(|alert| [alert.status.as_str(), &alert.fingerprint]);
    let alerts = hash(&alerts.collect::<String>());
    let kept = call.context.kept().unwrap_or_default();
    if let Some(id) = kept_text(&kept, &alerts) {
        return id.to_owned();
    }
    let id =
        hash(&format!("{} {} {} {alerts} {message}", call.now, call.hash(), call.data.receiver));
    call.context.keep(&data_of([(&alerts, id.clone())]));
    id
}

/// HTTP settings; with `use_aws_http_client` only those of TLS and proxy, and the roots of AWS's variable.
fn http_config(config: &Config, env: &aws::Env) -> HttpConfig {
    let bundle = env("AWS_CA_BUNDLE").filter(|path| !path.is_empty());
    let mut http = config.http.clone();
    if config.use_aws_http_client || bundle.is_some() {
        http = HttpConfig { tls: http.tls, proxy: http.proxy, ..HttpConfig::default() };
        // Amazon's client uses the proxy of the environment unless another one is configured.
        http.proxy.from_environment |= http.proxy.url.is_none();
    }
    if let Some(path) = bundle
        && http.tls.ca.is_none()
    {
        http.tls.ca = Source::File(path.into());
    }
    http
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use crate::notify::testing::*;
    use crate::notify::{NotifierEnv, Settings};

    const CONFIG: &str = r#"sns_configs:
- api_url: SHOWN_URL
  topic_arn: arn:aws:sns:eu-west-1:1:t.fifo
  sigv4:
    region: eu-west-1
    access_key: AKID
    secret_key: SECRET
  attributes:
    sev: "{{ .CommonLabels.severity }}""#;
    pub(crate) const SAMPLES: &[Sample] =
        &[Sample::new("sns", CONFIG, &[(200, "<PublishResponse/>")])];

    fn decoded(seen: &Seen) -> String {
        let pairs = url::form_urlencoded::parse(seen.body.as_bytes());
        pairs.map(|(name, value)| format!("{name}={value}\n")).collect()
    }

    #[tokio::test]
    async fn a_signed_form_is_posted() {
        let server = Server::start([Reply::text(200, "<PublishResponse/>")]);
        let seen = request_of(&server.notifier(CONFIG), &firing(), &server).await;
        assert_eq!(seen.line, "POST /SECRET/ HTTP/1.1");
        let signed = seen.header("authorization");
        assert!(
            signed.starts_with(
                "AWS4-HMAC-SHA256 Credential=AKID/20240501/eu-west-1/sns/aws4_request, "
            ),
            "{signed}"
        );
        assert_eq!(seen.header("x-amz-date"), "20240501T100500Z");
    }

    #[tokio::test]
    async fn a_text_message_is_short() {
        let server = Server::start([Reply::text(200, "")]);
        let config = CONFIG.replace(
            "topic_arn: arn:aws:sns:eu-west-1:1:t.fifo",
            "phone_number: '+1'\n  message: '{{ printf \"%1700s\" \"é\" }}é'",
        );
        let seen = request_of(&server.notifier(&config), &firing(), &server).await;
        let text = decoded(&seen);
        assert!(
            text.contains(&format!("Message={}... (cut)\n[FIRING:2] DiskFull\n", " ".repeat(1571))),
            "{text}"
        );
        assert!(text.contains("entry.2.Name=truncated\n"), "{text}");
        assert!(!text.contains("MessageGroupId"), "{text}");
    }

    #[tokio::test]
    async fn the_mark_of_a_cut_is_never_the_eleventh_attribute() {
        for (count, is_marked) in [(9, true), (10, false)] {
            let server = Server::start([Reply::text(200, "")]);
            let attributes = Vec::from_iter((0..count).map(|index| format!("a{index}: b")));
            let config = format!(
                "sns_configs:\n- api_url: URL\n  phone_number: '+1'\n  message: {}\n  \
                 sigv4: {{region: r, access_key: a, secret_key: s}}\n  attributes: {{{}}}",
                "x".repeat(1700),
                attributes.join(", ")
            );

            let text = decoded(&request_of(&server.notifier(&config), &firing(), &server).await);
            assert_eq!(text.contains("Name=truncated"), is_marked, "{text}");
        }
    }

    #[tokio::test]
    async fn answers_are_classed_by_status_and_word() {
        let error = |code: &str| {
            format!(
                "<ErrorResponse><Error><Code>{code}</Code><Message>m</Message></Error></ErrorResponse>"
            )
        };
        let failure =
            async |status, code: &str| failure(CONFIG, Reply::text(status, &error(code))).await;
        assert_eq!(
            failure(403, "AuthorizationError").await,
            "final authError: unexpected status code 403: AuthorizationError: m"
        );
        assert_eq!(failure(400, "Throttling").await, "retry rateLimited: Throttling: m");
        assert_eq!(
            failure(500, "InternalError").await,
            "retry serverError: unexpected status code 500: InternalError: m"
        );
    }

    #[tokio::test]
    async fn only_a_retry_with_the_same_alerts_is_a_duplicate() {
        struct Ticking(std::sync::Mutex<jiff::Timestamp>);
        impl tocsin_service::clock::Clock for Ticking {
            fn now(&self) -> jiff::Timestamp {
                let mut now = self.0.lock().unwrap();
                *now += Duration::from_secs(1);
                *now
            }
        }
        let server = Server::start([Reply::text(500, "")]);
        let parts =
            NotifierEnv { clock: Arc::new(Ticking(jiff::Timestamp::UNIX_EPOCH.into())), ..parts() };
        let notifier = notifier_of(&parts, "", &at(CONFIG, &server.url("/")));
        let (first, next) = (context(), context());
        for (context, batch) in [
            (&first, firing()),
            (&first, firing()),
            (&first, resolved()),
            (&first, firing()),
            (&next, firing()),
        ] {
            notifier.send(context, batch).await.unwrap_err();
        }
        let seen = server.seen();
        let ids = Vec::from_iter(
            seen.iter()
                .map(|seen| seen.body.split('&').find(|pair| pair.starts_with("MessageDedup"))),
        );
        let first_uses = ids.iter().filter_map(|id| ids.iter().position(|other| other == id));
        assert_eq!(Vec::from_iter(first_uses), [0, 0, 2, 3, 4]);
    }

    #[test]
    fn amazons_client_takes_the_proxy_from_the_environment() {
        let own_proxy = "use_aws_http_client: true\n  http_config: {proxy_url: 'http://a.test'}";
        for (keys, bundle, expected) in [
            ("", None, false),
            ("", Some("ca.pem"), true),
            ("use_aws_http_client: true", None, true),
            (own_proxy, None, false),
        ] {
            let config = at(&format!("{CONFIG}\n  {keys}"), "https://sns.test");
            let Settings::Sns(config) = settings(&config) else { panic!("not sns") };
            let env: super::aws::Env = Arc::new(move |_| bundle.map(str::to_owned));

            assert_eq!(
                super::http_config(&config, &env).proxy.from_environment,
                expected,
                "{keys}"
            );
        }
    }
}
