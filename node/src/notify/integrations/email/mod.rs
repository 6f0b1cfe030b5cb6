//! E-mail over SMTP.

mod accounts;
mod address;
mod dialogue;
mod limits;
mod mail;
mod postponed;
mod smtp;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use tracing::warn;

pub use self::accounts::SmtpAccounts;
use self::address::Address;
pub use self::limits::SmtpLimits;
pub use self::postponed::PostponedMail;
pub(crate) use self::smtp::converse_with;
use self::smtp::{Letter, Login, MailDelivery, MailServer, Security};
use crate::client::{DescriptorShare, Tokens, read_secret};
use crate::config_reader::Block;
use crate::config_reader::global::{self, Global, Smtp};
use crate::config_reader::http::{Source, TlsConfig, canonical_header, tls_keys};
use crate::message::Templates;
use crate::message::cut::{TextLimit, is_blank};
use crate::notify::support::call::Call;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{
    BuildError, Context, Deny, FailureReason, NotifierEnv, Notify, Purpose, SendError, Sent,
};
use tocsin_service::clock::local_zone;

pub use crate::config_reader::http::HostPort;

/// Settings of an e-mail integration. Of two forms of a secret the file wins.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub to: String,
    pub from: String,
    pub hello: String,
    pub smarthost: HostPort,
    pub auth_username: String,
    pub auth_password: Source,
    pub auth_secret: Source,
    pub auth_identity: String,
    /// By canonical name, sorted.
    pub headers: Vec<(String, String)>,
    /// Empty: the mail has no HTML part.
    pub html: String,
    /// Empty: the mail has no text part.
    pub text: String,
    pub require_tls: bool,
    pub tls: TlsConfig,
    /// `None`: by the port.
    pub force_implicit_tls: Option<bool>,
    pub threading: Threading,
}

/// Threads that mail programs show.
#[derive(Clone, Debug, Default)]
pub struct Threading {
    /// Whether the mails of a group are one thread.
    pub enabled: bool,
    /// Whether each day begins a new thread.
    pub by_date: bool,
}

const SUBJECT: &str = r#"{{ template "email.default.subject" . }}"#;
const DEFAULT_SUBJECT: &str = r#"{{ template "email.default.subject" . }}"#;
const DEFAULT_TEXT: &str = r#"{{ template "email.default.text" . }}"#;
const HTML: &str = r#"{{ template "email.default.html" . }}"#;

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let smtp = &global.smtp;
    let to = block.required("to");
    let from = block.text_or_outer("from", &smtp.from);
    let hello = block.text_or_outer("hello", &smtp.hello);
    let smarthost = global::host_port(block, "smarthost", &smtp.smarthost);
    if smarthost.is_empty() {
        block.mistake_at(
            "smarthost",
            "no smarthost is set; set it here, or as global smtp_smarthost",
        );
    }
    if from.is_empty() {
        block.mistake_at("from", "no from address is set; set it here, or as global smtp_from");
    }
    let auth_username = block.text_or_outer("auth_username", &smtp.auth_username);
    let auth_password = secret(block, "auth_password", "auth_password_file", &smtp.auth_password);
    let auth_secret = secret(block, "auth_secret", "auth_secret_file", &smtp.auth_secret);
    let auth_identity = block.text_or_outer("auth_identity", &smtp.auth_identity);
    let headers = headers(block);
    show_headers(block, &headers, &to, &from);
    let (html, text) = bodies(block);
    let require_tls = block.choice("require_tls", Some(smtp.require_tls)).unwrap_or(true);
    let tls = tls(block, smtp);
    let force_implicit_tls = block.choice("force_implicit_tls", smtp.force_implicit_tls);
    let threading = threading(block, &headers);
    let config = Config {
        to,
        from,
        hello,
        smarthost,
        auth_username,
        auth_password,
        auth_secret,
        auth_identity,
        headers,
        html,
        text,
        require_tls,
        tls,
        force_implicit_tls,
        threading,
    };

    warn_of_unusable_password(block, &config);
    config
}

fn warn_of_unusable_password(block: &Block<'_>, config: &Config) {
    if config.auth_password.is_none() || !config.auth_secret.is_none() {
        return;
    }

    if config.auth_username.is_empty() {
        block.section().warn_with_hint("the password is never sent", "add `auth_username`");
    } else if !smtp::is_private(config.security(), &config.smarthost.host) {
        block
            .section()
            .warn_with_hint("the login fails if the server offers PLAIN", smtp::NEEDS_TLS);
    }
}

impl Config {
    /// Whether the user's text is only an alternative to the built-in HTML.
    pub(crate) fn hides_text(&self, templates: &Templates) -> bool {
        !matches!(self.text.as_str(), "" | DEFAULT_TEXT) && self.has_built_in_html(templates)
    }

    /// Whether this is a login to Exchange Online without OAuth2. If `accounts` is unknown, a
    /// password is the evidence.
    pub(crate) fn lacks_oauth2(&self, accounts: Option<&SmtpAccounts>) -> bool {
        let is_exchange = self.smarthost.host.to_ascii_lowercase().ends_with(".office365.com");

        is_exchange
            && match accounts {
                Some(accounts) => accounts.find(&self.smarthost, &self.auth_username).is_none(),
                None => !self.auth_password.is_none(),
            }
    }

    fn has_built_in_html(&self, templates: &Templates) -> bool {
        self.html == HTML && templates.is_built_in("email.default.html")
    }

    fn security(&self) -> Security {
        let is_implicit = self.force_implicit_tls.unwrap_or(self.smarthost.port == "465");
        match (is_implicit, self.require_tls) {
            (true, _) => Security::Implicit,
            (false, true) => Security::StartTls,
            (false, false) => Security::None,
        }
    }
}

/// Reads a secret of which both forms may be given: the file wins.
fn secret(
    block: &mut Block<'_>,
    key: &'static str,
    file_key: &'static str,
    outer: &Source,
) -> Source {
    block.note_secret_without_digest(key);

    let inline = block.section().text_or(key, "");
    let file = block.section().text_or(file_key, "");
    let source = match (inline.as_str(), file.as_str()) {
        ("", "") => outer.clone(),
        (inline, "") => Source::Inline(inline.into()),
        (_, file) => Source::File(file.into()),
    };
    block.show_source(key, file_key, &source);
    source
}

fn tls(block: &mut Block<'_>, smtp: &Smtp) -> TlsConfig {
    match block.sub("tls_config", |block| tls_keys(block, None)) {
        Some(own) => own,
        None => {
            block.show("tls_config", smtp.tls_shown.clone());
            smtp.tls.clone()
        }
    }
}

/// Reads the headers by canonical name; `subject` is a short form of one.
fn headers(block: &mut Block<'_>) -> Vec<(String, String)> {
    let mut headers: Vec<(String, String)> = Vec::new();
    for (name, field) in block.field("headers").map_or_default(|field| field.entries()) {
        let name = canonical_header(name);
        let Some(value) = field.text() else { continue };
        if headers.iter().any(|(known, _)| *known == name) {
            field.mistake(format!("duplicate header {name:?} in email config"));
        }
        headers.push((name, value));
    }
    if let Some(field) = block.given("subject")
        && let Some(subject) = field.text()
    {
        if headers.iter().any(|(name, _)| name == "Subject") {
            let message = "at most one of subject & headers.Subject must be configured";
            field.mistake(message);
        }
        headers.push(("Subject".to_owned(), subject));
    }
    if !headers.iter().any(|(name, _)| name == "Subject") {
        block.note_default("subject", SUBJECT);
    }
    headers.sort();
    headers
}

/// Shows all headers of the mail, those with defaults too.
fn show_headers(block: &mut Block<'_>, headers: &[(String, String)], to: &str, from: &str) {
    let mut shown = headers.to_vec();
    for (name, default) in [("From", from), ("Subject", SUBJECT), ("To", to)] {
        if !shown.iter().any(|(known, _)| known == name) {
            shown.push((name.to_owned(), default.to_owned()));
        }
    }
    shown.sort();
    block.show_map("headers", &shown);
}

/// Reads the templates of HTML and text; `body` is the short form of a mail with text alone.
fn bodies(block: &mut Block<'_>) -> (String, String) {
    let body = block.given("body");
    if let (Some(body), true) = (&body, block.has("text")) {
        body.mistake("at most one of body & text must be configured");
    }
    let html = block.section().text_or("html", if body.is_some() { "" } else { HTML });
    block.note_default("html", &html);
    block.note_html("html", &html);
    let own_text = block.section().text_or("text", "");
    let text = body.and_then(|body| body.text()).unwrap_or(own_text);
    // Shown even when empty, because a missing one means the default.
    block.show("html", html.as_str());
    if !text.is_empty() {
        block.show("text", text.as_str());
    }
    (html, text)
}

fn threading(block: &mut Block<'_>, headers: &[(String, String)]) -> Threading {
    let threading = block.sub("threading", |block| {
        let enabled = block.bool("enabled", false);
        let by_date = block.text("thread_by_date", "");
        if enabled && !matches!(by_date.as_str(), "none" | "daily") {
            let message = "thread_by_date must be none or daily";
            block.mistake_at("thread_by_date", message);
        }
        Threading { enabled, by_date: by_date == "daily" }
    });
    let threading = threading.unwrap_or_default();
    for name in ["References", "In-Reply-To"] {
        if threading.enabled && headers.iter().any(|(known, _)| known == name) {
            let message = format!("header {name} cannot be set when threading is enabled");
            block.mistake_at("headers", message);
        }
    }
    threading
}

const ADDRESS_STAND_IN: &str = "sample@example.org";
/// Servers limit the size of all headers, too, and encoding triples this.
const SUBJECT_MAX: TextLimit = TextLimit::bytes(8000);
/// For the text that takes the place of a mail which is too large for its server.
const SHORT_TEXT_MAX: TextLimit = TextLimit::bytes(16 << 10);

#[derive(Clone)]
pub(crate) struct Sender {
    config: Arc<Config>,
    deny: Arc<Deny>,
    limits: Arc<SmtpLimits>,
    descriptors: DescriptorShare,
    tokens: Option<Arc<Tokens>>,
}

/// The parser quotes a part of the text, in which the value of a variable would not be recognised.
fn addresses(call: &Call<'_>, key: &str, text: &str) -> Result<Vec<Address>, SendError> {
    address::addresses(text).map_err(|error| {
        match call.parts.variables.without_values(text.to_owned(), None) == text {
            true => error.prefixed(key),
            false => SendError::invalid(format!(
                "{key}: no address at the expected position; check the value of its environment \
                 variable"
            )),
        }
    })
}

/// The addresses in `Cc` and `Bcc` that are not in `to`, each once.
fn copies(call: &Call<'_>, headers: &BTreeMap<String, String>, to: &[Address]) -> Vec<Address> {
    let key = |address: &Address| address.to_string().to_lowercase();
    let mut known = HashSet::<_>::from_iter(to.iter().map(key));
    let mut copies = Vec::new();

    for name in ["Cc", "Bcc"] {
        let Some(text) = headers.get(name).filter(|text| !is_blank(text)) else { continue };
        match address::addresses(text) {
            Ok(all) => copies.extend(all.into_iter().filter(|one| known.insert(key(one)))),
            Err(_) => call.warn(name, "the header is no list of addresses, so it gets no copy"),
        }
    }
    copies
}

/// The template of the plain text part, if the mail has one.
fn text_template<'a>(config: &'a Config, parts: &NotifierEnv) -> Option<&'a str> {
    match (config.text.as_str(), config.html.as_str()) {
        // The default text would not say the same as a user's own HTML.
        ("", _) if config.has_built_in_html(&parts.templates) => Some(DEFAULT_TEXT),
        ("", html) if !html.is_empty() => None,
        (text, _) => Some(text),
    }
}

impl Notify for Sender {
    type Config = Config;
    const SEND_RESOLVED: bool = false;
    const STYLED: &[(&str, Part)] =
        &[("subject", Part::Title), ("text", Part::TitleAndBody), ("html", Part::Page)];

    /// The files of TLS are read for each mail, so they never keep a configuration from loading.
    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        let account = parts.smtp_accounts.find(&config.smarthost, &config.auth_username);
        let tokens = account.map(|client| {
            Tokens::build(client, true, &parts.deny, &parts.clock, parts.unusable_file)
        });
        let (config, deny) = (Arc::new(config.clone()), Arc::clone(&parts.deny));
        let limits = Arc::clone(&parts.smtp_limits);
        let tokens = tokens.transpose()?.map(Arc::new);
        Ok(Self { config, deny, limits, descriptors: DescriptorShare::default(), tokens })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        let subject = config.headers.iter().find(|(name, _)| name == "Subject");
        texts.title("subject", subject.map_or(DEFAULT_SUBJECT, |(_, template)| template));

        if let Some(template) = text_template(config, texts.call.parts) {
            texts.main("text", template, TextFormat::Plain, "subject");
        }
        if !config.html.is_empty() {
            texts.main("html", &config.html, TextFormat::HtmlPage, "subject");
        }
    }

    /// Sends one mail to all recipients that the server accepts, and fails if there is none. No recipient waits, or gets it twice,
    /// because another was refused. All templates are rendered before the server is connected.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let letter = self.letter(&call)?;
        let exchange =
            call.commit(letter.bytes.len() + letter.short.as_ref().map_or(0, Vec::len))?;
        if exchange.only_builds() {
            return self.build_only(exchange.purpose).await.map(|()| Sent::default());
        }

        let delivery = self.deliver(&letter, exchange.context).await?;
        if !delivery.delivered {
            let first = delivery.postponed.first().or(delivery.refused.first());
            let what = first.map(|(to, reply)| format!("send RCPT command: {to}: {reply}"));
            let error = SendError::unavailable(what.unwrap_or_default(), FailureReason::Other);
            return Err(error.risking_account_if(delivery.has_rejection));
        }
        let group_key = exchange.context.group_key.to_string();
        for (address, reply) in &delivery.postponed {
            warn!(%group_key, %address, reply, "the mail server deferred a recipient, will retry");
        }
        let copies = letter.copies;
        let missed = delivery.log_refused(&group_key, &copies);
        let letter = Letter { to: delivery.waiting(), copies: Vec::new(), ..letter };
        let postponed = (!letter.to.is_empty())
            .then(|| Box::new(PostponedMail { sender: self.clone(), letter, copies, group_key }));
        Ok(Sent { missed, postponed, ..Sent::default() })
    }
}

impl Sender {
    async fn deliver(&self, letter: &Letter, context: &Context) -> Result<MailDelivery, SendError> {
        self.server(self.login().await?).deliver(&self.deny, &self.limits, letter, context).await
    }

    /// Builds all that a delivery needs besides the letter.
    async fn build_only(&self, purpose: Purpose) -> Result<(), SendError> {
        if purpose == Purpose::Check {
            return self.server(None).endpoint().map(drop);
        }

        let server = self.server(self.login().await?);
        server.tls(server.endpoint()?.0).await?;
        match &self.tokens {
            Some(tokens) => tokens.build_only().await,
            None => Ok(()),
        }
    }

    fn server(&self, login: Option<Login>) -> MailServer<'_> {
        let config = &self.config;
        MailServer {
            host: &config.smarthost.host,
            port: &config.smarthost.port,
            hello: if config.hello.is_empty() { "localhost" } else { &config.hello },
            security: config.security(),
            tls: &config.tls,
            descriptors: &self.descriptors,
            login,
        }
    }

    async fn login(&self) -> Result<Option<Login>, SendError> {
        let config = &self.config;
        if config.auth_username.is_empty() {
            return Ok(None);
        }

        Ok(Some(Login {
            username: config.auth_username.clone(),
            identity: config.auth_identity.clone(),
            password: read_secret(&config.auth_password).await?,
            secret: read_secret(&config.auth_secret).await?,
            tokens: self.tokens.clone(),
        }))
    }

    /// Renders the mail.
    fn letter(&self, call: &Call<'_>) -> Result<Letter, SendError> {
        let config = &self.config;
        let from_text = call.exact_like("from", &config.from, ADDRESS_STAND_IN)?;
        let to_text = call.exact_like("to", &config.to, ADDRESS_STAND_IN)?;
        let mut from = addresses(call, "from", &from_text)?;
        let (Some(from), true) = (from.pop(), from.is_empty()) else {
            return Err(SendError::invalid(format!(
                "must be exactly one from address, got {from_text:?}"
            )));
        };
        let to = addresses(call, "to", &to_text)?;
        let mut headers: BTreeMap<String, String> = BTreeMap::new();
        for (name, value) in &config.headers {
            let value = match name.as_str() {
                "Subject" => Some(call.title("subject", value)),
                name if mail::ADDRESS_HEADERS.contains(&name) => {
                    Some(call.exact("headers", value)?)
                }
                _ => call.try_optional("headers", value),
            };
            headers.extend(value.map(|value| (name.clone(), value)));
        }
        let copies = copies(call, &headers, &to);
        headers.remove("Bcc");
        headers.entry("From".to_owned()).or_insert(from_text);
        headers.entry("To".to_owned()).or_insert(to_text);
        if !headers.contains_key("Subject") {
            headers.insert("Subject".to_owned(), call.title("subject", DEFAULT_SUBJECT));
        }
        if let Some(subject) = headers.get_mut("Subject") {
            *subject = call.cut_title("subject", subject, SUBJECT_MAX);
        }
        let now = call.now.to_zoned_datetime(local_zone());
        headers.entry("Message-Id".to_owned()).or_insert_with(|| mail::message_id(call.now));
        if config.threading.enabled {
            let thread = mail::thread_id(&call.hash(), &now, config.threading.by_date);
            headers.insert("References".to_owned(), thread.clone());
            headers.insert("In-Reply-To".to_owned(), thread);
        }

        // The settings decide which parts there are, even if they render to nothing: a mail without any is invalid.
        let subject = headers.get("Subject").map_or("", String::as_str);
        let with_footer = |text: &str| call.main_text("text", text, subject, TextLimit::NONE);
        let text = text_template(config, call.parts).map(|template| call.body("text", template));
        let html = match config.html.as_str() {
            "" => None,
            html => Some(call.main_page(call.body_as("html", html, TextFormat::HtmlPage), subject)),
        };

        let whole = text.as_deref().map(with_footer);
        let bytes = mail::write(&headers, &now, whole.as_deref(), html.as_deref());
        let short = (SHORT_TEXT_MAX.max < bytes.len()).then(|| {
            let start = SHORT_TEXT_MAX.prefix(text.as_deref().unwrap_or_default());
            let text = with_footer(&format!("{start}…{}", call.note(SHORT_TEXT_MAX)));
            mail::write(&headers, &now, Some(&text), None)
        });
        Ok(Letter { from, to, copies, bytes, short })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use serde_json::Value;
    use tocsin_testkit::Smtp;

    use crate::message::Templates;
    use crate::notify::testing::*;
    use crate::notify::{Notifier, NotifierEnv, SmtpAccounts};

    /// None, for these are of HTTP services.
    pub(crate) const SAMPLES: &[Sample] = &[];

    impl Receiving for Smtp {
        fn notifier(&self, config: &str) -> Notifier {
            notifier_with_parts(self, &parts(), config)
        }
    }

    /// A notifier with one e-mail integration that sends resolved alerts too.
    fn notifier_with_parts(server: &Smtp, parts: &NotifierEnv, config: &str) -> Notifier {
        let base = "email_configs:\n- from: am@example.org\n  send_resolved: true";
        let config = format!("{base}\n  smarthost: 127.0.0.1:{}\n{config}", server.port);
        notifier_of(parts, "", &config)
    }

    const PLAIN: &str = "  to: ops@example.org\n  require_tls: false\n";

    /// The mail with line feeds alone and without soft line breaks.
    fn text(mail: &Value) -> String {
        let text = mail["mail"].as_str().unwrap().replace("\r\n", "\n");
        let (headers, parts) = text.split_once("\n\n").unwrap();
        format!("{headers}\n\n{}", parts.replace("=\n", ""))
    }

    const COPIES: &str =
        "  headers: {Cc: 'Lead <lead@example.org>, OPS@example.org', Bcc: audit@example.org}\n";

    #[tokio::test]
    async fn each_copy_goes_once_and_bcc_is_hidden() {
        let mut server = Smtp::start(&[]);
        send(&server.notifier(&format!("{PLAIN}{COPIES}")), &firing()).await.unwrap();

        let mail = server.mail();
        let recipients = ["ops@example.org", "lead@example.org", "audit@example.org"];
        assert_eq!(mail["to"], serde_json::json!(recipients));
        assert!(text(&mail).contains("\nCc: Lead <lead@") && !text(&mail).contains("audit@"));
    }

    #[tokio::test]
    async fn a_refused_copy_fails_nothing_and_a_copy_alone_is_not_sent() {
        let config = format!("{PLAIN}{COPIES}");

        let mut server = Smtp::start(&["--refuse=lead@example.org=550 unknown"]);
        let sent = send(&server.notifier(&config), &firing()).await.unwrap();
        assert!(!sent.missed && sent.postponed.is_none());
        assert_eq!(server.mail()["to"].as_array().unwrap().len(), 2);

        let server = Smtp::start(&["--refuse=ops@example.org=450 later"]);
        send(&server.notifier(&config), &firing()).await.unwrap_err();
        assert_eq!(server.mails().len(), 0);
    }

    #[tokio::test]
    async fn the_guides_short_forms_make_a_plain_mail() {
        let mut server = Smtp::start(&[]);
        let body = "  subject: 'CRITICAL: {{ .GroupLabels.alertname }}'\n  body: |\n    {{ range .Alerts }}\n    Instance: {{ .Labels.instance }}\n    {{ end }}\n";
        let notifier = server.notifier(&format!("{PLAIN}{body}"));
        send(&notifier, &firing()).await.unwrap();
        let mail = server.mail();
        assert_eq!(
            (mail["from"].as_str(), mail["to"][0].as_str()),
            (Some("am@example.org"), Some("ops@example.org"))
        );
        assert_eq!(mail["options"], serde_json::json!(["BODY=8BITMIME"]));
        assert_eq!(mail["hello"], "localhost");
        let text = text(&mail);
        assert!(
            text.starts_with(
                "From: am@example.org\nTo: ops@example.org\nSubject: CRITICAL: DiskFull\n"
            ),
            "{text}"
        );
        assert!(
            text.contains("Date: Wed, 01 May 2024 ") && text.contains("\nMessage-Id: <"),
            "{text}"
        );
        assert!(text.contains("\nInstance: a:9100\n\nInstance: b:9100\n"), "{text}");
        assert!(!text.contains("text/html"), "{text}");
    }

    #[tokio::test]
    async fn text_and_html_are_alternatives() {
        let mut server = Smtp::start(&[]);
        let notifier = server.notifier(&format!(
            "{PLAIN}  text: 'Status: {{{{ .Status }}}}'\n  headers:\n    x-team: ä\n"
        ));
        send(&notifier, &firing()).await.unwrap();
        let text = text(&server.mail());
        assert!(text.contains("\nX-Team: =?utf-8?q?=C3=A4?=\n"), "{text}");
        assert!(text.contains("multipart/alternative;"), "{text}");
        let (plain, html) =
            (text.find("text/plain; charset=").unwrap(), text.find("text/html; charset=").unwrap());
        assert!(plain < html && text.contains("Status: firing"), "{text}");
        assert!(text.contains("2 alerts for alertname=3DDiskFull"), "{text}");
        assert!(text.contains("http://prom.example.org/g?a=3D1&amp;b=3D2"), "{text}");
    }

    #[tokio::test]
    async fn the_default_mail_can_be_read_without_html() {
        let mut server = Smtp::start(&[]);
        send(&server.notifier(PLAIN), &firing()).await.unwrap();
        let mail = text(&server.mail());
        assert!(
            mail.contains("[FIRING:2] DiskFull (critical)\n\nAlerts Firing:\nLabels:\n"),
            "{mail}"
        );
        assert!(mail.contains("text/plain") && mail.contains("text/html"), "{mail}");
        send(&server.notifier(&format!("{PLAIN}  html: <b>own</b>\n")), &firing()).await.unwrap();
        let mail = text(&server.mail());
        assert!(!mail.contains("text/plain"), "{mail}");
        // Neither does a page of the user's own under the old name.
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(
            file.path(),
            r#"{{ define "email.default.html" }}<p>Only {{ .Status }}</p>{{ end }}"#,
        )
        .unwrap();
        let templates = Templates::load(&[file.path().display().to_string()]).unwrap();
        let parts = NotifierEnv { templates: Arc::new(templates), ..parts() };
        send(&notifier_with_parts(&server, &parts, PLAIN), &firing()).await.unwrap();
        let mail = text(&server.mail());
        assert!(mail.contains("<p>Only firing</p>") && !mail.contains("text/plain"), "{mail}");
    }

    #[tokio::test]
    async fn a_mail_whose_texts_render_empty_has_its_parts() {
        let mut server = Smtp::start(&[]);
        let empty = "'{{ if false }}x{{ end }}'";
        for (config, expected) in [
            (format!("  html: {empty}\n"), (false, true)),
            (format!("  html: {empty}\n  text: {empty}\n"), (true, true)),
            (format!("  html: ''\n  text: {empty}\n"), (true, false)),
            ("  html: ''\n".to_owned(), (true, false)),
        ] {
            send(&server.notifier(&format!("{PLAIN}{config}")), &firing()).await.unwrap();
            let mail = text(&server.mail());
            assert_eq!(
                (mail.contains("text/plain"), mail.contains("text/html")),
                expected,
                "{mail}"
            );
        }
    }

    #[tokio::test]
    async fn a_thread_refers_to_the_group() {
        let mut server = Smtp::start(&[]);
        let config = format!("{PLAIN}  threading:\n    enabled: true\n    thread_by_date: none\n");
        send(&server.notifier(&config), &firing()).await.unwrap();
        let text = text(&server.mail());
        let id = "<alert-17c4e445d234645c-@alertmanager>";
        assert!(text.contains(&format!("\nIn-Reply-To: {id}\n")), "{text}");
        assert!(text.contains(&format!("\nReferences: {id}\n")), "{text}");
    }

    #[tokio::test]
    async fn the_server_decides_how_to_authenticate() {
        for offered in ["PLAIN", "LOGIN", "CRAM-MD5"] {
            let mut server = Smtp::start(&["--auth", offered]);
            let login =
                "  auth_username: user\n  auth_password: pass word\n  auth_secret: open sesame\n";
            send(&server.notifier(&format!("{PLAIN}{login}")), &firing()).await.unwrap();
            let mail = server.mail();
            assert_eq!(mail["mechanism"].as_str(), Some(offered));
        }
    }

    #[tokio::test]
    async fn a_wrong_password_is_tried_again_but_may_lock_the_account() {
        for offered in ["PLAIN", "LOGIN", "CRAM-MD5"] {
            let server = Smtp::start(&["--auth", offered]);
            let login = "  auth_username: user\n  auth_password: wrong\n  auth_secret: wrong\n";
            let notifier = server.notifier(&format!("{PLAIN}{login}"));

            let error = send(&notifier, &firing()).await.unwrap_err();
            assert!(error.retry() && error.is_refusal() && error.may_lock_account(), "{error:?}");
            assert!(!crate::client::report(&error).contains("wrong"), "{error:?}");
        }
    }

    #[tokio::test]
    async fn a_rejected_mail_may_lock_the_account_but_a_limit_does_not() {
        for (argument, expected) in [
            ("--auth=PLAIN", true),
            ("--refuse=ops@example.org=550 no such user", true),
            ("--refuse=ops@example.org=450 greylisted", false),
            ("--refuse=ops@example.org=550 5.5.3 too many recipients", false),
            ("--refuse-data=550 spam", true),
            ("--refuse-data=451 try later", false),
            ("--refuse-data=554 too many connections", false),
        ] {
            let server = Smtp::start(&[argument]);
            let error = send(&server.notifier(PLAIN), &firing()).await.unwrap_err();

            assert!(error.retry(), "{argument}: {error:?}");
            assert_eq!(error.may_lock_account(), expected, "{argument}: {error:?}");
            assert_eq!(error.is_refusal(), argument == "--auth=PLAIN", "{argument}: {error:?}");
        }
    }

    fn certificate() -> (tempfile::TempDir, String) {
        let dir = tempfile::tempdir().unwrap();
        let signed =
            rcgen::generate_simple_self_signed(["127.0.0.1".to_owned(), "mail.test".to_owned()])
                .unwrap();
        std::fs::write(dir.path().join("cert.pem"), signed.cert.pem()).unwrap();
        std::fs::write(dir.path().join("key.pem"), signed.signing_key.serialize_pem()).unwrap();
        let path = dir.path().display().to_string();
        (dir, path)
    }

    async fn encrypted(mode: &str, config: &str) -> Result<Value, String> {
        encrypted_by(mode, config, &[]).await
    }

    async fn encrypted_by(mode: &str, config: &str, more: &[&str]) -> Result<Value, String> {
        let (_dir, path) = certificate();
        let (cert, key) = (format!("{path}/cert.pem"), format!("{path}/key.pem"));
        let arguments = [&["--tls", mode, "--cert", &cert, "--key", &key], more].concat();
        let mut server = Smtp::start(&arguments);
        let config = format!("  to: ops@example.org\n{}", config.replace("CERT", &cert));
        send(&server.notifier(&config), &firing()).await.map_err(|error| {
            assert!(error.retry() && !error.may_lock_account(), "{error:?}");
            crate::client::report(&error)
        })?;
        Ok(server.mail())
    }

    #[tokio::test]
    async fn the_connection_is_encrypted_as_configured() {
        let ca = "  tls_config:\n    ca_file: CERT\n";
        let implicit = format!("  force_implicit_tls: true\n{ca}");
        assert_eq!(encrypted("starttls", ca).await.unwrap()["tls"], true);
        assert_eq!(encrypted("implicit", &implicit).await.unwrap()["tls"], true);
        let careless = "  tls_config:\n    insecure_skip_verify: true\n";
        assert_eq!(encrypted("starttls", careless).await.unwrap()["tls"], true);
        assert_eq!(encrypted("starttls", "  require_tls: false\n").await.unwrap()["tls"], false);
    }

    #[tokio::test]
    async fn an_unknown_certificate_and_a_wrong_name_are_refused() {
        let error = encrypted("starttls", "").await.unwrap_err();
        assert!(error.contains("STARTTLS") && error.contains("certificate"), "{error}");
        let other = "  tls_config:\n    ca_file: CERT\n    server_name: other.test\n";
        let error = encrypted("starttls", other).await.unwrap_err();
        assert!(error.contains("certificate"), "{error}");
    }

    #[tokio::test]
    async fn the_version_is_one_that_was_allowed() {
        for (limit, expected) in [
            ("", "TLSv1.3"),
            ("    max_version: TLS12\n", "TLSv1.2"),
            ("    min_version: TLS13\n", "TLSv1.3"),
        ] {
            let config = format!("  tls_config:\n    ca_file: CERT\n{limit}");
            let mail = encrypted("starttls", &config).await.unwrap();
            assert_eq!(mail["version"], expected, "{limit}");
        }
    }

    #[tokio::test]
    async fn a_client_certificate_comes_with_its_chain() {
        use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
        let authority = |name: &str| {
            let mut params = CertificateParams::new(Vec::new()).unwrap();
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.distinguished_name.push(DnType::CommonName, name);
            (params, KeyPair::generate().unwrap())
        };
        let (root, root_key) = authority("root");
        let root_pem = root.self_signed(&root_key).unwrap().pem();
        let (middle, middle_key) = authority("middle");
        let middle_pem = middle.signed_by(&middle_key, &Issuer::new(root, root_key)).unwrap().pem();
        let mut leaf = CertificateParams::new(vec!["node.test".to_owned()]).unwrap();
        leaf.distinguished_name.push(DnType::CommonName, "the node");
        let key = KeyPair::generate().unwrap();
        let leaf_pem = leaf.signed_by(&key, &Issuer::new(middle, middle_key)).unwrap().pem();
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        std::fs::write(path("root.pem"), root_pem).unwrap();
        std::fs::write(path("leaf.pem"), &leaf_pem).unwrap();
        std::fs::write(path("chain.pem"), format!("{leaf_pem}{middle_pem}")).unwrap();
        std::fs::write(path("key.pem"), key.serialize_pem()).unwrap();
        let shown = |cert: &str| {
            format!(
                "  tls_config:\n    ca_file: CERT\n    cert_file: {}\n    key_file: {}\n",
                path(cert),
                path("key.pem")
            )
        };
        let wants = ["--client-ca", &path("root.pem")];
        let mail = encrypted_by("starttls", &shown("chain.pem"), &wants).await.unwrap();
        assert_eq!(mail["client"], "the node");
        encrypted_by("starttls", &shown("leaf.pem"), &wants).await.unwrap_err();
    }

    #[tokio::test]
    async fn a_server_that_knows_no_ehlo_is_greeted_with_helo() {
        let mut server = Smtp::start(&["--only-helo"]);
        send(&server.notifier(&format!("{PLAIN}  hello: node.test\n")), &firing()).await.unwrap();
        let mail = server.mail();
        assert_eq!(mail["hello"], "node.test");
        assert_eq!(mail["options"], serde_json::json!([]));
    }

    #[tokio::test]
    async fn a_server_without_starttls_gets_no_mail_when_it_is_required() {
        let server = Smtp::start(&[]);
        let error = send(&server.notifier("  to: ops@example.org\n"), &firing()).await.unwrap_err();
        assert!(
            error.retry() && error.to_string().contains("does not advertise STARTTLS"),
            "{error}"
        );
    }

    #[tokio::test]
    async fn a_missing_certificate_fails_the_mail_and_not_the_start() {
        let server = Smtp::start(&[]);
        let config = "  to: ops@example.org\n  tls_config:\n    ca_file: /nowhere/ca.pem\n";
        let error = send(&server.notifier(config), &firing()).await.unwrap_err();
        assert!(crate::client::report(&error).contains("/nowhere/ca.pem"), "{error:?}");
    }

    #[tokio::test]
    async fn one_bad_address_does_not_keep_the_others_from_the_mail() {
        let mut server = Smtp::start(&["--refuse", "gone@example.org=550 no such user"]);
        let config = "  to: ops@example.org, gone@example.org\n  require_tls: false\n";
        send(&server.notifier(config), &firing()).await.unwrap();
        assert_eq!(server.mail()["to"], serde_json::json!(["ops@example.org"]));
    }

    #[tokio::test]
    async fn a_full_mailbox_delays_nobody_and_is_given_up_at_last() {
        let mut server = Smtp::start(&["--refuse", "full@example.org=452 mailbox full"]);
        let config = "  to: ops@example.org, full@example.org\n  require_tls: false\n";
        let sent = send(&server.notifier(config), &firing()).await.unwrap();
        assert_eq!(server.mail()["to"], serde_json::json!(["ops@example.org"]));
        tokio::time::pause();
        assert!(!sent.postponed.unwrap().deliver().await);
        assert_eq!(server.mails().len(), 1);
    }

    #[tokio::test]
    async fn long_headers_are_read_as_they_were_meant() {
        let mut server = Smtp::start(&[]);
        let to: Vec<_> = (0..80).map(|number| format!("Jörg <j{number}@example.org>")).collect();
        for subject in ["word ".repeat(400), "wörd ".repeat(400), "w".repeat(2000)] {
            let config = format!(
                "  to: {}\n  require_tls: false\n  subject: \"{subject}\\n\"",
                to.join(",")
            );
            send(&server.notifier(&config), &firing()).await.unwrap();
            let mail = server.mail();
            assert_eq!(mail["subject"], subject.trim());
            assert_eq!(mail["headers"]["To"], to.join(", "));
        }
    }

    #[tokio::test]
    async fn only_a_mail_that_is_too_large_for_its_server_is_cut() {
        for (size_max, is_cut) in [("100000", true), ("9000000", false)] {
            let mut server = Smtp::start(&["--size-max", size_max]);
            let mut batch = storm();
            batch.alerts.drain(..550);
            send(&server.notifier(PLAIN), &batch).await.unwrap();
            let mail = server.mail();
            let text = mail["parts"]["text/plain"].as_str().unwrap().trim_end();
            assert_eq!(text.ends_with("[FIRING:50] DiskFull, HostDown"), is_cut);
        }
    }

    #[tokio::test]
    async fn a_listed_user_logs_in_by_a_token_that_is_kept_until_it_is_refused() {
        let mut server = Smtp::start(&["--auth", "LOGIN,XOAUTH2"]);
        let token = |token| Reply::json(200, &format!(r#"{{"access_token":"{token}"}}"#));
        let issuer = Server::start(["SECRET", "good"].map(token));
        let (file, port, url) =
            (tempfile::NamedTempFile::new().unwrap(), server.port, issuer.url("/"));
        let account = format!(
            "smarthost: '127.0.0.1:{port}', auth_username: app, client_id: c, token_url: '{url}'"
        );
        std::fs::write(file.path(), format!("accounts: [{{{account}}}]")).unwrap();
        let parts = NotifierEnv {
            smtp_accounts: SmtpAccounts::load(file.path()).unwrap().into(),
            ..parts()
        };
        let [app, user] = ["app", "user"].map(|name| {
            let config = format!("{PLAIN}  auth_username: {name}\n  auth_password: pass word");
            notifier_with_parts(&server, &parts, &config)
        });
        let error = send(&app, &firing()).await.unwrap_err();
        assert!(
            error.retry() && crate::client::report(&error).starts_with("XOAUTH2 auth: 535"),
            "{error:?}"
        );
        for (notifier, mechanism) in [(&app, "XOAUTH2"), (&app, "XOAUTH2"), (&user, "LOGIN")] {
            send(notifier, &firing()).await.unwrap();
            assert_eq!(server.mail()["mechanism"], mechanism);
        }
        assert_eq!(issuer.seen().len(), 2);
    }

    #[tokio::test]
    async fn a_server_that_takes_few_recipients_gets_several_mails() {
        let mut server = Smtp::start(&["--recipients-max", "2"]);
        let config = "  to: a@x.org, b@x.org, c@x.org, d@x.org, e@x.org\n  require_tls: false\n";
        let (notifier, context) = (server.notifier(config), context());
        let sent = notifier.send(&context, firing()).await.unwrap();
        assert!(!sent.missed && sent.postponed.is_none());
        for expected in [&["a@x.org", "b@x.org"][..], &["c@x.org", "d@x.org"], &["e@x.org"]] {
            assert_eq!(server.mail()["to"], serde_json::json!(expected));
        }
    }

    #[tokio::test]
    async fn a_disabled_password_login_is_an_authentication_error() {
        let server = Smtp::start(&["--refuse-data", "550 5.7.30 Basic authentication is off"]);

        let error = send(&server.notifier(PLAIN), &firing()).await.unwrap_err();
        assert_eq!(error.reason(), crate::notify::FailureReason::AuthError);
    }

    #[tokio::test]
    async fn a_refused_text_is_tried_again() {
        let server = Smtp::start(&["--refuse-data", "554 looks like spam"]);
        let error = send(&server.notifier(PLAIN), &firing()).await.unwrap_err();
        assert!(error.retry() && crate::client::report(&error).contains("spam"), "{error:?}");
        assert!(!error.is_uncertain());
    }

    #[tokio::test]
    async fn a_silent_server_ends_with_the_deadline() {
        for step in ["greeting", "mail", "data"] {
            let server = Smtp::start(&["--hang", step]);
            let notifier = server.notifier(PLAIN);
            let context = context();
            let work = notifier.send(&context, firing());
            let ended = tokio::time::timeout(std::time::Duration::from_millis(500), work).await;
            assert!(ended.is_err(), "{step}: {ended:?}");
        }
    }

    #[tokio::test]
    async fn mails_queue_for_a_server_that_limits_connections() {
        for step in ["greeting", "rcpt", "data"] {
            let mut server = Smtp::start(&["--busy-at", step]);
            let parts = parts();
            let notifiers = [(); 8].map(|()| notifier_with_parts(&server, &parts, PLAIN));
            let batch = firing();

            let attempts = notifiers.iter().map(|notifier| send(notifier, &batch));
            futures_util::future::try_join_all(attempts).await.unwrap();

            let refusals = notifiers.map(|_| server.mail())[7]["refusals"].as_u64().unwrap();
            assert!((1..8).contains(&refusals), "{step}: {refusals}");
            assert_eq!(server.mails().len(), 8);
        }
    }

    #[tokio::test]
    async fn a_permanent_code_for_too_many_recipients_loses_nobody() {
        for reply in ["552 5.5.3 enough", "550 5.5.3 enough", "552 enough"] {
            let mut server = Smtp::start(&["--recipients-max", "2", "--recipients-reply", reply]);
            let config = "  to: a@x.org, b@x.org, c@x.org, d@x.org\n  require_tls: false\n";

            let sent = send(&server.notifier(config), &firing()).await.unwrap();

            assert!(!sent.missed && sent.postponed.is_none(), "{reply}");
            for expected in [["a@x.org", "b@x.org"], ["c@x.org", "d@x.org"]] {
                assert_eq!(server.mail()["to"], serde_json::json!(expected));
            }
        }
    }

    #[tokio::test]
    async fn a_mailbox_over_its_quota_is_refused_for_good() {
        let server = Smtp::start(&["--refuse", "b@x.org=552 5.2.2 over quota"]);
        let config = "  to: a@x.org, b@x.org\n  require_tls: false\n";

        let sent = send(&server.notifier(config), &firing()).await.unwrap();
        assert!(sent.missed && sent.postponed.is_none());
    }

    #[tokio::test]
    async fn a_server_without_smtputf8_gets_only_ascii_addresses() {
        for (arguments, expected) in [
            (&["--no-smtputf8"][..], &["a@xn--bcher-kva.example"][..]),
            (&[], &["a@bücher.example", "jörg@x.org"]),
        ] {
            let mut server = Smtp::start(arguments);
            let config = "  to: a@bücher.example, jörg@x.org\n  require_tls: false\n";

            let sent = send(&server.notifier(config), &firing()).await.unwrap();

            let mail = server.mail();
            assert_eq!(mail["to"], serde_json::json!(expected));
            assert_eq!(sent.missed, expected.len() == 1);
            assert!(text(&mail).contains("\nTo: a@xn--bcher-kva.example,"));
        }
    }
}
