//! Delivers a mail to a server: connection, TLS, authentication, envelope, data. Every step has its
//! own timeout besides the deadline of the flush. It knows neither headers nor alerts.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use rustls::pki_types::ServerName;
use tocsin_service::host::Resolver;
use tocsin_service::trust;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tracing::{debug, error, warn};

use super::address::{self, Address};
use super::dialogue::{Dialogue, DialogueError, SmtpReply};
use super::limits::SmtpLimits;
use crate::client::DescriptorShare;
use crate::client::tls::{self, Material};
use crate::client::{FileFault, Tokens, Wire, scrub};
use crate::config_reader::http::TlsConfig;
use crate::notify::{BuildError, Context, Deny, FailureReason, SendError};

/// For the connection; all addresses of the host share it.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// For the greeting and for each reply. Servers delay unknown clients, and RFC 5321, section 4.5.3.2, allows them five minutes; but
/// that is a whole flush, which must survive a connection that hangs.
const STEP_TIMEOUT: Duration = Duration::from_secs(100);
/// For the reply to the mail's text, which servers scan first.
const DATA_TIMEOUT: Duration = Duration::from_mins(10);
const QUIT_TIMEOUT: Duration = Duration::from_secs(5);

const NEEDS_SMTPUTF8: &str = "the address is not ASCII, and the server does not offer SMTPUTF8";

/// Encryption of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Security {
    /// None, even if the server has STARTTLS.
    None,
    /// By STARTTLS, which the server must offer.
    StartTls,
    /// TLS from the first byte.
    Implicit,
}

/// Credentials of all mechanisms; the server's list decides which is used.
pub(super) struct Login {
    pub(super) username: String,
    /// For PLAIN.
    pub(super) identity: String,
    /// For PLAIN and LOGIN.
    pub(super) password: String,
    /// For CRAM-MD5.
    pub(super) secret: String,
    /// For XOAUTH2; with these no other mechanism is used.
    pub(super) tokens: Option<Arc<Tokens>>,
}

/// A mail server and how to deliver to it.
pub(super) struct MailServer<'a> {
    pub(super) host: &'a str,
    pub(super) port: &'a str,
    pub(super) hello: &'a str,
    pub(super) security: Security,
    pub(super) tls: &'a TlsConfig,
    pub(super) descriptors: &'a DescriptorShare,
    pub(super) login: Option<Login>,
}

/// A rendered mail.
pub(super) struct Letter {
    pub(super) from: Address,
    pub(super) to: Vec<Address>,
    /// Further recipients, who get the mail only together with one of `to`. A retry of a mail that
    /// has reached none of `to` then repeats nothing.
    pub(super) copies: Vec<Address>,
    pub(super) bytes: Vec<u8>,
    /// Takes the place of a large mail where the server announces that it would refuse that.
    pub(super) short: Option<Vec<u8>>,
}

/// Result of a delivery; recipients who were refused stand with the server's reply.
#[derive(Debug, Default)]
pub(crate) struct MailDelivery {
    /// Whether the server has accepted the mail for all other recipients.
    pub(super) delivered: bool,
    /// Refused with 5xx: permanently.
    pub(super) refused: Vec<(Address, String)>,
    /// Refused with 4xx: temporarily.
    pub(super) postponed: Vec<(Address, String)>,
    /// Whether a reply to a recipient was a [rejection](SmtpReply::is_rejection).
    pub(super) has_rejection: bool,
}

impl MailDelivery {
    /// The recipients who were refused temporarily.
    pub(super) fn waiting(&self) -> Vec<Address> {
        self.postponed.iter().map(|(address, _)| address.clone()).collect()
    }

    /// Logs the recipients who were refused for good. Returns whether one of them was to get more
    /// than a copy.
    pub(super) fn log_refused(&self, group_key: &str, copies: &[Address]) -> bool {
        for (address, reply) in &self.refused {
            error!(
                %group_key,
                %address,
                reply,
                "recipient refused by the mail server, but the other recipients got the mail; \
                 check the address"
            );
        }
        self.refused.iter().any(|(address, _)| !copies.contains(address))
    }
}

impl MailServer<'_> {
    /// Delivers to all recipients that the server accepts, perhaps none.
    /// # Errors
    /// Retryable whatever the server replies; not on inline TLS settings that cannot be used.
    pub(super) async fn deliver(
        &self,
        deny: &Deny,
        limits: &SmtpLimits,
        letter: &Letter,
        context: &Context,
    ) -> Result<MailDelivery, SendError> {
        let user = self.login.as_ref().map_or("", |login| &login.username);
        let limit = limits.of(format!("{user}@{}:{}", self.host, self.port));
        let queued_at = Instant::now();

        loop {
            let permit = limit.acquire(queued_at, context).await?;
            let error = match self.deliver_once(deny, letter).await {
                Ok(delivery) => {
                    limit.note_accepted();
                    return Ok(delivery);
                }
                Err(error) => error,
            };

            if !refusal(&error).is_some_and(SmtpReply::is_connection_limit) || !limit.lower(permit)
            {
                return Err(error);
            }
            debug!(
                smarthost = self.host,
                "the mail server accepts no more connections; mail queued"
            );
        }
    }

    async fn deliver_once(&self, deny: &Deny, letter: &Letter) -> Result<MailDelivery, SendError> {
        let _descriptor = self.descriptors.acquire().await;
        let mut dialogue = self.connect(deny).await?;
        // RFC 1870; 0 is no limit.
        let size_max = dialogue.offer("SIZE").and_then(|size| size.trim().parse().ok());
        let is_too_large = size_max.is_some_and(|max| (1..letter.bytes.len()).contains(&max));
        let short = letter.short.as_ref().filter(|_| is_too_large);
        if short.is_some() {
            warn!(
                smarthost = self.host,
                size_max, "mail exceeds the server's size limit; sending a shortened version"
            );
        }
        let mail = short.unwrap_or(&letter.bytes);
        let sent = self.converse(&mut dialogue, letter, mail).await;
        let sent = sent.map_err(|error| {
            let is_login_refused = refusal(&error).is_some_and(SmtpReply::is_login_refused);
            error.of_credentials_if(is_login_refused)
        });

        match step("send QUIT command", QUIT_TIMEOUT, dialogue.ask("QUIT", 221)).await {
            Err(error) if sent.is_ok() => {
                debug!(
                    error = %crate::notify::report(&error),
                    "the mail server did not confirm the QUIT command"
                );
            }
            _ => {}
        }
        sent
    }

    /// Host and port.
    /// # Errors
    /// On a port or a greeting that no server accepts.
    pub(super) fn endpoint(&self) -> Result<(&str, u16), SendError> {
        if self.hello.contains(['\r', '\n']) {
            return Err(SendError::invalid("the hello setting contains a line break"));
        }

        // In `user:password@host`, the port would be the password.
        let port = service_port(self.port)
            .ok_or_else(|| SendError::invalid("smarthost: unknown port; expected host:port"))?;
        Ok((if self.host.is_empty() { "localhost" } else { self.host }, port))
    }

    /// The [`connector`], if the connection is encrypted.
    /// # Errors
    /// On TLS settings that cannot be used.
    pub(super) async fn tls(
        &self,
        host: &str,
    ) -> Result<Option<(TlsConnector, ServerName<'static>)>, SendError> {
        match self.security {
            Security::None => Ok(None),
            _ => current_connector(self.tls, host).await.map(Some),
        }
    }

    async fn connect(&self, deny: &Deny) -> Result<Dialogue, SendError> {
        let (host, port) = self.endpoint()?;
        let what = format!("establish connection to {host}:{}", self.port);
        let mut tls = self.tls(host).await?;
        let implicit = if self.security == Security::Implicit { tls.take() } else { None };
        let dial = async {
            let stream = deny.connect(&Resolver::default(), host, port, CONNECT_TIMEOUT).await?;
            let wire: Wire = match implicit {
                Some((tls, name)) => Box::new(tls.connect(name, stream).await?),
                None => Box::new(stream),
            };
            Dialogue::open(wire, self.hello).await
        };
        let dialogue =
            step(&what, STEP_TIMEOUT, dial).await.map_err(|error| error.unreachable_at(&what))?;
        let Some((tls, name)) = tls else { return Ok(dialogue) };
        if dialogue.offer("STARTTLS").is_none() {
            return Err(failure(
                "'require_tls' is true but the server does not advertise STARTTLS",
            ));
        }
        let encrypt = dialogue.encrypt(&tls, name, self.hello);
        step("send STARTTLS command", STEP_TIMEOUT, encrypt).await
    }

    /// Sends the mail as often as needed: a server may accept only some recipients at once.
    async fn converse(
        &self,
        dialogue: &mut Dialogue,
        Letter { from, to, copies, .. }: &Letter,
        mail: &[u8],
    ) -> Result<MailDelivery, SendError> {
        if let Some(login) = &self.login {
            self.authenticate(dialogue, login).await.map_err(|error| {
                let is_refused = refusal(&error).is_some_and(|reply| reply.may_lock_account());
                error.risking_account_if(is_refused)
            })?;
        }

        let first = self.transaction(dialogue, from, (to, copies), mail).await;
        let mut delivery = first.map_err(|error| {
            let is_rejected = refusal(&error).is_some_and(SmtpReply::is_rejection);
            error.risking_account_if(is_rejected)
        })?;

        let mut goes_on = delivery.delivered;
        while goes_on && !delivery.postponed.is_empty() {
            match self.transaction(dialogue, from, (&delivery.waiting(), &[]), mail).await {
                Ok(next) => {
                    goes_on = next.delivered;
                    delivery.refused.extend(next.refused);
                    delivery.postponed = next.postponed;
                }
                // No error of the delivery, or the others would get the mail again.
                Err(error) => {
                    warn!(
                        error = %crate::notify::report(&error),
                        "the mail server did not accept the mail for the remaining recipients"
                    );
                    goes_on = false;
                }
            }
        }
        Ok(delivery)
    }

    /// Sends the mail once, to the recipients that the server accepts for it.
    async fn transaction(
        &self,
        dialogue: &mut Dialogue,
        from: &Address,
        (to, copies): (&[Address], &[Address]),
        mail: &[u8],
    ) -> Result<MailDelivery, SendError> {
        // Some relays bounce a mail that requests SMTPUTF8, so only a mail that needs it does.
        let mut envelope = to.iter().chain(copies).chain([from]);
        let needs_utf8 = !mail.is_ascii() || envelope.any(|one| one.to_ascii().is_none());
        let is_utf8 = needs_utf8 && dialogue.offer("SMTPUTF8").is_some();

        let from = envelope_address(from, is_utf8)
            .ok_or_else(|| failure(&format!("send MAIL command: {from}: {NEEDS_SMTPUTF8}")))?;
        let body = if dialogue.offer("8BITMIME").is_some() { " BODY=8BITMIME" } else { "" };
        let utf8 = if is_utf8 { " SMTPUTF8" } else { "" };
        ask(dialogue, "send MAIL command", &format!("MAIL FROM:<{from}>{body}{utf8}"), 250).await?;

        let mut delivery = MailDelivery::default();
        if !add_recipients(dialogue, (to, copies), is_utf8, &mut delivery).await? {
            return Ok(delivery);
        }
        ask(dialogue, "send DATA command", "DATA", 354).await?;
        let sent = step("delivery failure", DATA_TIMEOUT, dialogue.message(mail)).await;
        sent.map_err(|error| if refusal(&error).is_some() { error } else { error.uncertain() })?;
        delivery.delivered = true;
        Ok(delivery)
    }

    /// Authenticates by the first mechanism of the server's list that can be used; without a list not at all.
    async fn authenticate(&self, dialogue: &mut Dialogue, login: &Login) -> Result<(), SendError> {
        let Some(offered) = dialogue.offer("AUTH") else { return Ok(()) };
        let offered: Vec<String> = offered.split_whitespace().map(str::to_uppercase).collect();
        if let Some(tokens) = &login.tokens {
            if !offered.iter().any(|name| name == "XOAUTH2") {
                return Err(failure("XOAUTH2 auth: the server does not offer it"));
            }
            self.check_private("XOAUTH2")?;
            return xoauth2(dialogue, &login.username, tokens).await;
        }
        match choose(&offered, login)? {
            Mechanism::CramMd5 => cram_md5(dialogue, login).await,
            Mechanism::Plain => {
                self.check_private("PLAIN")?;
                let Login { identity, username, password, .. } = login;
                let token = STANDARD.encode(format!("{identity}\0{username}\0{password}"));
                scrub::note(&token);
                ask(dialogue, "PLAIN auth", &format!("AUTH PLAIN {token}"), 235).await.map(drop)
            }
            Mechanism::Login => plain_login(dialogue, login).await,
        }
    }

    fn check_private(&self, mechanism: &str) -> Result<(), SendError> {
        if !is_private(self.security, self.host) {
            return Err(failure(&format!("{mechanism} auth: unencrypted connection: {NEEDS_TLS}")));
        }
        Ok(())
    }
}

pub(super) const NEEDS_TLS: &str =
    "credentials are not sent in plain text; set `require_tls: true`, or remove the login";

/// Whether nobody on the network can read the connection.
pub(super) fn is_private(security: Security, host: &str) -> bool {
    security != Security::None || ["localhost", "127.0.0.1", "::1"].contains(&host)
}

/// Names the recipients of a mail, and notes in `delivery` those that the server has not accepted.
/// Returns whether the server has accepted any.
async fn add_recipients(
    dialogue: &mut Dialogue,
    (to, copies): (&[Address], &[Address]),
    is_utf8: bool,
    delivery: &mut MailDelivery,
) -> Result<bool, SendError> {
    let what = "send RCPT command";
    let all = [to, copies].concat();
    let mut has_accepted = false;

    for (index, address) in all.iter().enumerate() {
        if index == to.len() && !has_accepted {
            break;
        }
        let Some(recipient) = envelope_address(address, is_utf8) else {
            delivery.refused.push((address.clone(), NEEDS_SMTPUTF8.to_owned()));
            continue;
        };

        let reply =
            step(what, STEP_TIMEOUT, dialogue.say(&format!("RCPT TO:<{recipient}>"))).await?;
        delivery.has_rejection |= reply.is_rejection();

        let with_reply = |address: &Address| (address.clone(), reply.to_string());
        match reply.code {
            250..=259 => has_accepted = true,
            code if code < 400 || (!has_accepted && reply.is_connection_limit()) => {
                return Err(SendError::network(what, DialogueError::Refused(reply)));
            }
            _ if has_accepted && reply.is_recipient_limit() => {
                delivery.postponed.extend(all[index..].iter().map(with_reply));
                break;
            }
            // May mean "too many recipients" (RFC 5321, section 4.5.3.1.10); the next mail tells.
            552 if has_accepted => delivery.postponed.push(with_reply(address)),
            400..=499 => delivery.postponed.push(with_reply(address)),
            _ => delivery.refused.push(with_reply(address)),
        }
    }
    Ok(has_accepted)
}

/// The address in a form that the server takes, if there is one. Source: RFC 6531, section 3.2.
fn envelope_address(address: &Address, is_utf8: bool) -> Option<Address> {
    if is_utf8 { Some(address.clone()) } else { address.to_ascii() }
}

/// The reply that has caused an error.
fn refusal(error: &SendError) -> Option<&SmtpReply> {
    match error.source()?.downcast_ref()? {
        DialogueError::Refused(reply) => Some(reply),
        _ => None,
    }
}

/// Delivers a mail over `wire`: for the fuzzer.
pub(crate) async fn converse_with(wire: Wire) -> Result<MailDelivery, SendError> {
    let mut dialogue = Dialogue::open(wire, "localhost")
        .await
        .map_err(|error| SendError::network("greeting", error))?;
    let word = || "word".to_owned();
    let login = Login {
        username: word(),
        identity: String::new(),
        password: word(),
        secret: word(),
        tokens: None,
    };
    let server = MailServer {
        descriptors: &DescriptorShare::default(),
        host: "localhost",
        port: "25",
        hello: "localhost",
        security: Security::None,
        tls: &TlsConfig::default(),
        login: Some(login),
    };
    let mut to = address::addresses("a@example.org, b@example.org, c@example.org")?;
    let from = to.remove(0);
    let bytes = b"Subject: x\r\n\r\nx\r\n".to_vec();
    let letter = Letter { from, to, copies: Vec::new(), bytes, short: None };
    server.converse(&mut dialogue, &letter, &letter.bytes).await
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mechanism {
    CramMd5,
    Plain,
    Login,
}

/// The first mechanism of the server's list for which there are credentials.
fn choose(offered: &[String], login: &Login) -> Result<Mechanism, SendError> {
    let mut reasons = Vec::new();
    for name in offered {
        let (needed, what, mechanism) = match name.as_str() {
            "CRAM-MD5" => (&login.secret, "secret", Mechanism::CramMd5),
            "PLAIN" => (&login.password, "password", Mechanism::Plain),
            "LOGIN" => (&login.password, "password", Mechanism::Login),
            _ => {
                reasons.push(format!("unknown auth mechanism: {name}"));
                continue;
            }
        };
        if !needed.is_empty() {
            return Ok(mechanism);
        }
        reasons.push(format!("missing {what} for {name} auth mechanism"));
    }
    Err(failure(&format!("find auth mechanism: {}", reasons.join("; "))))
}

async fn xoauth2(dialogue: &mut Dialogue, user: &str, tokens: &Tokens) -> Result<(), SendError> {
    let what = "XOAUTH2 auth";
    let bearer = tokio::time::timeout(STEP_TIMEOUT, tokens.authorization()).await;
    let bearer = bearer.unwrap_or_else(|late| Err(SendError::network("oauth2 token", late)));
    let bearer = bearer.map_err(|error| error.prefixed(what))?;

    let answer = [b"user=", user.as_bytes(), b"\x01auth=", bearer.as_bytes(), b"\x01\x01"].concat();
    let answer = STANDARD.encode(answer);
    scrub::note(&answer);

    // On a line of its own: tokens are longer than a command may be (RFC 4954, section 4).
    ask(dialogue, what, "AUTH XOAUTH2", 334).await?;
    let mut reply = step(what, STEP_TIMEOUT, dialogue.say(&answer)).await?;
    if reply.code == 235 {
        return Ok(());
    }
    tokens.forget(&bearer);
    // Some servers give their refusal only after one more line.
    if reply.code == 334 {
        reply = step(what, STEP_TIMEOUT, dialogue.say("")).await?;
    }
    Err(SendError::network(what, DialogueError::Refused(reply)))
}

async fn cram_md5(dialogue: &mut Dialogue, login: &Login) -> Result<(), SendError> {
    let challenge = ask(dialogue, "CRAM-MD5 auth", "AUTH CRAM-MD5", 334).await?;
    let challenge = decoded(&challenge)?;
    let digest = crate::notify::support::call::hex(&hmac_md5(login.secret.as_bytes(), &challenge));
    let answer = STANDARD.encode(format!("{} {digest}", login.username));
    scrub::note(&answer);
    ask(dialogue, "CRAM-MD5 auth", &answer, 235).await.map(drop)
}

async fn plain_login(dialogue: &mut Dialogue, login: &Login) -> Result<(), SendError> {
    let what = "LOGIN auth";
    let mut answer = "AUTH LOGIN".to_owned();
    for _ in 0..4 {
        let reply = step(what, STEP_TIMEOUT, dialogue.say(&answer)).await?;
        match reply.code {
            235 => return Ok(()),
            334 => {}
            _ => return Err(SendError::network(what, DialogueError::Refused(reply))),
        }
        let prompt = String::from_utf8_lossy(&decoded(&reply)?).to_lowercase();
        // Upstream knows only `username:` and `password:`; some servers ask for a `User Name`.
        answer = match prompt.get(..4) {
            Some("user") => STANDARD.encode(&login.username),
            Some("pass") => STANDARD.encode(&login.password),
            _ => {
                let _ = step(what, STEP_TIMEOUT, dialogue.say("*")).await;
                return Err(failure(&format!(
                    "LOGIN auth: unexpected server challenge {prompt:?}"
                )));
            }
        };
    }
    Err(failure("LOGIN auth: too many challenges"))
}

fn decoded(challenge: &SmtpReply) -> Result<Vec<u8>, SendError> {
    STANDARD
        .decode(challenge.lines.first().map_or("", |line| line.trim()))
        .map_err(|error| SendError::network("decode the server's challenge", error))
}

/// RFC 2104 over MD5.
fn hmac_md5(key: &[u8], message: &[u8]) -> [u8; 16] {
    let mut block = [0_u8; 64];
    let hashed = Md5::digest(key);
    let key = if key.len() > block.len() { &hashed[..] } else { key };
    block[..key.len()].copy_from_slice(key);
    let inner = Md5::digest([&block.map(|byte| byte ^ 0x36), message].concat());
    Md5::digest([&block.map(|byte| byte ^ 0x5c)[..], &inner].concat()).into()
}

async fn ask(
    dialogue: &mut Dialogue,
    what: &str,
    command: &str,
    expected: u16,
) -> Result<SmtpReply, SendError> {
    step(what, STEP_TIMEOUT, dialogue.ask(command, expected)).await
}

async fn step<T>(
    what: &str,
    limit: Duration,
    work: impl Future<Output = Result<T, DialogueError>>,
) -> Result<T, SendError> {
    match tokio::time::timeout(limit, work).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(SendError::network(what, error)),
        Err(elapsed) => Err(SendError::network(what, elapsed)),
    }
}

fn failure(what: &str) -> SendError {
    SendError::unavailable(what, FailureReason::Other)
}

/// A port by number or by the name of a mail service.
fn service_port(text: &str) -> Option<u16> {
    match text {
        "smtp" => Some(25),
        "smtps" | "submissions" => Some(465),
        "submission" => Some(587),
        number => number.parse().ok(),
    }
}

/// The [`connector`] with the present contents of the files.
async fn current_connector(
    config: &TlsConfig,
    host: &str,
) -> Result<(TlsConnector, ServerName<'static>), SendError> {
    let fault = if tls::has_files(config) { FileFault::Certain } else { FileFault::None };
    let unusable = |error: BuildError| SendError::invalid_by("email", error).with_file_fault(fault);

    let material = Material::read(config).await.map_err(|error| match error.is_transient() {
        true => SendError::network("email", tls::unreadable(error)),
        false => unusable(tls::unreadable(error)),
    })?;

    if tls::uses_system_store(config) {
        trust::system::prepare().await;
    }
    connector(config, &material, host).map_err(unusable)
}

/// TLS settings and the name that the server's certificate must have: `host` unless configured.
/// # Errors
/// On settings that hold no certificate, key or name.
fn connector(
    config: &TlsConfig,
    material: &Material,
    host: &str,
) -> Result<(TlsConnector, ServerName<'static>), BuildError> {
    let client = tls::client_config(config, material)?;
    let name = if config.server_name.is_empty() { host } else { &config.server_name };
    let name = ServerName::try_from(name.to_owned())
        .map_err(|error| BuildError::new(format!("tls_config: name {name:?}"), error))?;
    Ok((TlsConnector::from(Arc::new(client)), name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hmac_md5_is_rfc_2195s() {
        let challenge = b"<1896.697170952@postoffice.reston.mci.net>";
        let digest = hmac_md5(b"tanstaaftanstaaf", challenge);
        assert_eq!(crate::notify::support::call::hex(&digest), "b913a602c7eda7a495b4e6e7334d3890");
        let long = hmac_md5(&[0xaa; 80], b"Test Using Larger Than Block-Size Key - Hash Key First");
        assert_eq!(crate::notify::support::call::hex(&long), "6b1ab7fe4bd7bf8f0b62e6ce61b9d0cd");
    }

    #[track_caller]
    fn check(offered: &str, password: &str, secret: &str, expected: Result<Mechanism, &str>) {
        let offered: Vec<String> = offered.split(' ').map(str::to_owned).collect();
        let login = Login {
            username: "u".to_owned(),
            identity: String::new(),
            password: password.to_owned(),
            secret: secret.to_owned(),
            tokens: None,
        };
        let chosen = choose(&offered, &login).map_err(|error| error.to_string());
        assert_eq!(chosen.as_ref().map_err(String::as_str), expected.as_ref().map_err(|e| *e));
    }

    #[test]
    fn the_servers_order_decides() {
        check("CRAM-MD5 PLAIN", "p", "s", Ok(Mechanism::CramMd5));
        check("CRAM-MD5 LOGIN PLAIN", "p", "", Ok(Mechanism::Login));
        check("XOAUTH2 PLAIN", "p", "", Ok(Mechanism::Plain));
        let both = "find auth mechanism: unknown auth mechanism: XOAUTH2; \
                    missing password for PLAIN auth mechanism";
        check("XOAUTH2 PLAIN", "", "s", Err(both));
    }

    #[test]
    fn ports_have_names() {
        assert_eq!(service_port("submission"), Some(587));
        assert_eq!(service_port("2525"), Some(2525));
        assert_eq!(service_port("nope"), None);
    }
}
