//! A connection to a mail server (RFC 5321): commands, replies, extensions, STARTTLS. It knows neither mails nor timeouts, which
//! are the caller's.

use std::fmt;
use std::io;

use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::TlsConnector;

use crate::client::{Wire, scrub};

/// Longest line of a reply; RFC 5321 allows 512 bytes.
const LINE_MAX_BYTES: usize = 8 << 10;
/// Most lines of a reply.
const LINES_MAX: usize = 256;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialogueError {
    /// The network or the TLS handshake failed.
    #[error("connection failed")]
    Connection(#[from] io::Error),
    /// The server closed the connection.
    #[error("the mail server ended the connection")]
    Ended,
    /// The answer is no SMTP reply; holds its beginning.
    #[error("the mail server's response cannot be read: {0:?}")]
    Unreadable(String),
    /// The reply has another code than was expected.
    #[error("{0}")]
    Refused(SmtpReply),
    /// The server sent data after STARTTLS and before the TLS handshake: somebody may have injected it.
    #[error("the mail server sent unexpected data before the TLS handshake")]
    EarlyWords,
}

/// A reply: a code of three digits and at least one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SmtpReply {
    /// From 200 to 599.
    pub(super) code: u16,
    /// The lines without code and line end.
    pub(super) lines: Vec<String>,
}

impl SmtpReply {
    /// Whether the server may be refusing because this client has too many connections.
    /// Exchange Online answers 432, most others 421.
    pub(super) fn is_connection_limit(&self) -> bool {
        matches!(self.code, 421 | 432)
            || self.mentions(&["too many connections", "concurrent connections"])
    }

    /// Whether the server has refused the login, or demands one. Source: RFC 4954, section 6.
    pub(super) fn is_login_refused(&self) -> bool {
        // Exchange Online refuses passwords with code 550.
        self.mentions(&[" 5.7.30 basic authentication"])
            || (matches!(self.code, 530 | 534 | 535) && !self.mentions(&["starttls"]))
    }

    /// Whether this reply to a login forbids frequent retries. Servers use various permanent codes
    /// for a wrong password, and Gmail a temporary one once it has blocked the account.
    pub(super) fn may_lock_account(&self) -> bool {
        (self.code >= 500 && !self.is_connection_limit())
            || (self.code == 454 && self.mentions(&["too many login attempts"]))
    }

    /// Whether this reply to MAIL, RCPT or DATA refuses the mail itself, and for good.
    pub(super) fn is_rejection(&self) -> bool {
        self.code >= 500 && !self.is_connection_limit() && !self.is_recipient_limit()
    }

    /// Whether the server takes no more recipients for this mail. Source: RFC 3463, X.5.3.
    pub(super) fn is_recipient_limit(&self) -> bool {
        self.mentions(&[" 4.5.3 ", " 5.5.3 ", "too many recipients"])
    }

    fn mentions(&self, phrases: &[&str]) -> bool {
        let text = self.to_string().to_lowercase();
        phrases.iter().any(|phrase| text.contains(phrase))
    }

    /// Whether the code is `expected` or begins with its digits.
    fn is(&self, expected: u16) -> bool {
        [1, 10, 100].iter().any(|power| self.code / power == expected)
    }
}

impl fmt::Display for SmtpReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.code, self.lines.join(" "))
    }
}

/// A connection after EHLO or HELO.
pub(super) struct Dialogue {
    wire: Wire,
    /// Bytes that were read and not yet parsed.
    buffer: Vec<u8>,
    /// Extensions of the server: the lines after the first of its reply to EHLO; none after HELO.
    offers: Vec<String>,
}

impl Dialogue {
    /// Waits for the server's greeting, then sends EHLO, or HELO where that is refused, with the name `hello`.
    /// # Errors
    /// When the server is not ready or refuses both EHLO and HELO.
    pub(super) async fn open(wire: Wire, hello: &str) -> Result<Self, DialogueError> {
        let mut dialogue = Self { wire, buffer: Vec::new(), offers: Vec::new() };
        let greeting = dialogue.reply().await?;
        Self::expect(greeting, 220)?;
        dialogue.greet(hello).await?;
        Ok(dialogue)
    }

    async fn greet(&mut self, hello: &str) -> Result<(), DialogueError> {
        self.offers.clear();
        match self.ask(&format!("EHLO {hello}"), 250).await {
            Ok(reply) => self.offers = reply.lines.into_iter().skip(1).collect(),
            Err(DialogueError::Refused(reply)) if !reply.is_connection_limit() => {
                self.ask(&format!("HELO {hello}"), 250).await?;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Parameters of the server's extension `keyword`, if it has that.
    pub(super) fn offer(&self, keyword: &str) -> Option<&str> {
        self.offers.iter().find_map(|line| {
            let (name, rest) = line.split_once([' ', '=']).unwrap_or((line, ""));
            name.eq_ignore_ascii_case(keyword).then_some(rest)
        })
    }

    /// Sends a command and waits for a reply whose code is `expected` or begins with its digits.
    /// # Errors
    /// [`DialogueError::Refused`] with any other reply.
    pub(super) async fn ask(
        &mut self,
        line: &str,
        expected: u16,
    ) -> Result<SmtpReply, DialogueError> {
        let reply = self.say(line).await?;
        Self::expect(reply, expected)
    }

    /// Sends a command and waits for the reply, whatever its code is.
    /// # Errors
    /// When the network fails or the answer is no reply.
    pub(super) async fn say(&mut self, line: &str) -> Result<SmtpReply, DialogueError> {
        self.wire.write_all(format!("{line}\r\n").as_bytes()).await?;
        self.wire.flush().await?;
        self.reply().await
    }

    /// Sends the mail after DATA and waits for the server to accept it.
    /// # Errors
    /// As [`Dialogue::ask`].
    pub(super) async fn message(&mut self, mail: &[u8]) -> Result<SmtpReply, DialogueError> {
        self.wire.write_all(&stuffed(mail)).await?;
        self.wire.flush().await?;
        let reply = self.reply().await?;
        Self::expect(reply, 250)
    }

    /// Turns the connection to TLS by STARTTLS, then sends EHLO again.
    /// # Errors
    /// As [`Dialogue::ask`], and when the handshake fails or the server sends data before it.
    pub(super) async fn encrypt(
        mut self,
        tls: &TlsConnector,
        name: ServerName<'static>,
        hello: &str,
    ) -> Result<Self, DialogueError> {
        self.ask("STARTTLS", 220).await?;
        if !self.buffer.is_empty() {
            return Err(DialogueError::EarlyWords);
        }
        let encrypted = tls.connect(name, self.wire).await?;
        let mut dialogue =
            Self { wire: Box::new(encrypted), buffer: Vec::new(), offers: Vec::new() };
        dialogue.greet(hello).await?;
        Ok(dialogue)
    }

    fn expect(reply: SmtpReply, expected: u16) -> Result<SmtpReply, DialogueError> {
        if reply.is(expected) { Ok(reply) } else { Err(DialogueError::Refused(reply)) }
    }

    async fn reply(&mut self) -> Result<SmtpReply, DialogueError> {
        let mut reply: Option<SmtpReply> = None;
        loop {
            let line = self.line().await?;
            let unreadable = || DialogueError::Unreadable(line.chars().take(80).collect());
            let (code, last, text) = parse(&line).ok_or_else(unreadable)?;
            let reply = reply.get_or_insert(SmtpReply { code, lines: Vec::new() });
            if reply.code != code || reply.lines.len() == LINES_MAX {
                return Err(unreadable());
            }
            reply.lines.push(if code >= 400 { scrub::text(text) } else { text.to_owned() });
            if last {
                return Ok(reply.clone());
            }
        }
    }

    async fn line(&mut self) -> Result<String, DialogueError> {
        let mut seen = 0;
        let end = loop {
            let found = self.buffer[seen..].iter().position(|byte| *byte == b'\n');
            let so_far = found.map_or(self.buffer.len(), |at| seen + at);
            if LINE_MAX_BYTES < so_far {
                let start = String::from_utf8_lossy(&self.buffer[..80]).into_owned();
                return Err(DialogueError::Unreadable(start));
            }
            if found.is_some() {
                break so_far;
            }
            seen = self.buffer.len();
            if self.wire.read_buf(&mut self.buffer).await? == 0 {
                return Err(DialogueError::Ended);
            }
        };
        let line = String::from_utf8_lossy(&self.buffer[..end]).trim_end_matches('\r').to_owned();
        self.buffer.drain(..=end);
        Ok(line)
    }
}

/// Parses a line of a reply: code, whether it is the last line, and text.
fn parse(line: &str) -> Option<(u16, bool, &str)> {
    let digits = line.get(..3).filter(|code| code.bytes().all(|byte| byte.is_ascii_digit()))?;
    let code = digits.parse().ok().filter(|code| (200..600).contains(code))?;
    match line.as_bytes().get(3) {
        None => Some((code, true, "")),
        Some(b' ') => Some((code, true, &line[4..])),
        Some(b'-') => Some((code, false, &line[4..])),
        Some(_) => None,
    }
}

/// The mail as DATA takes it: lines end with CRLF, a dot is doubled at their start, and the last line is a single dot.
fn stuffed(mail: &[u8]) -> Vec<u8> {
    let mut stuffed = Vec::with_capacity(mail.len() + 64);
    for line in mail.split_inclusive(|byte| *byte == b'\n') {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        if line.starts_with(b".") {
            stuffed.push(b'.');
        }
        stuffed.extend_from_slice(line);
        stuffed.extend_from_slice(b"\r\n");
    }
    stuffed.extend_from_slice(b".\r\n");
    stuffed
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tokio::io::{AsyncBufReadExt as _, BufReader};

    use super::*;

    /// A server that sends the first of `replies` at once and each other one after a line of the client, and the lines it got.
    fn server(replies: &[&str]) -> (Wire, tokio::task::JoinHandle<Vec<String>>) {
        let (near, far) = tokio::io::duplex(64 << 10);
        let replies: Vec<String> = replies.iter().map(|reply| (*reply).to_owned()).collect();
        let received = tokio::spawn(async move {
            let (from, mut to) = tokio::io::split(far);
            let (mut lines, mut received) = (BufReader::new(from).lines(), Vec::new());
            for reply in replies {
                to.write_all(reply.as_bytes()).await.unwrap();
                match lines.next_line().await {
                    Ok(Some(line)) => received.push(line),
                    _ => break,
                }
            }
            received
        });
        (Box::new(near), received)
    }

    #[test]
    fn of_temporary_refusals_only_too_many_logins_may_lock_an_account() {
        for (code, text, expected) in [
            (454, "4.7.0 Too many login attempts, please try again later", true),
            (454, "4.7.0 Temporary authentication failure", false),
            (421, "4.7.0 Too many login attempts", false),
            (535, "5.7.8 Authentication failed", true),
        ] {
            let reply = SmtpReply { code, lines: vec![text.to_owned()] };
            assert_eq!(reply.may_lock_account(), expected, "{reply}");
        }
    }

    #[tokio::test]
    async fn offers_are_the_lines_after_the_first() {
        let (wire, received) =
            server(&["220-hello\r\n220 x\r\n", "250-x\n250-Auth PLAIN LOGIN\r\n250 8BITMIME\r\n"]);
        let dialogue = Dialogue::open(wire, "me").await.unwrap();
        assert_eq!(dialogue.offer("AUTH"), Some("PLAIN LOGIN"));
        assert_eq!((dialogue.offer("8bitmime"), dialogue.offer("x")), (Some(""), None));
        drop(dialogue);
        assert_eq!(received.await.unwrap(), ["EHLO me"]);
    }

    #[tokio::test]
    async fn a_server_that_refuses_ehlo_is_greeted_the_old_way() {
        let (wire, received) = server(&["220 x\r\n", "502 what?\r\n", "250 x\r\n"]);
        let dialogue = Dialogue::open(wire, "me").await.unwrap();
        assert_eq!(dialogue.offer("AUTH"), None);
        drop(dialogue);
        assert_eq!(received.await.unwrap(), ["EHLO me", "HELO me"]);
        let (wire, _lines) = server(&["220 x\r\n", "502 what?\r\n", "503 no\r\n"]);
        let error = Dialogue::open(wire, "me").await.err().unwrap();
        std::assert_matches!(error, DialogueError::Refused(_));
        assert_eq!(error.to_string(), "503 no");
    }

    #[tokio::test]
    async fn what_is_no_reply_is_an_error() {
        let long = format!("220 {}\r\n", "x".repeat(LINE_MAX_BYTES));
        let many = "220-x\r\n".repeat(LINES_MAX + 1);
        let bad = [
            "hello\r\n",
            "220!x\r\n",
            "999 x\r\n",
            "220-x\r\n221 x\r\n",
            " \r\n",
            "2é\r\n",
            &long,
            &many,
        ];
        for bad in bad {
            let (wire, _lines) = server(&[bad]);
            let error = Dialogue::open(wire, "me").await.err().unwrap();
            assert!(matches!(error, DialogueError::Unreadable(_)), "{bad:?}: {error}");
        }
        let (wire, received) = server(&[]);
        received.await.unwrap();
        let error = Dialogue::open(wire, "me").await.err().unwrap();
        assert!(matches!(error, DialogueError::Ended), "{error}");
    }

    #[tokio::test]
    async fn words_before_the_handshake_are_not_taken_for_encrypted_ones() {
        let (wire, _lines) =
            server(&["220 x\r\n", "250-x\r\n250 STARTTLS\r\n", "220 go\r\n250 evil\r\n"]);
        let dialogue = Dialogue::open(wire, "me").await.unwrap();
        let config = rustls::ClientConfig::builder_with_provider(std::sync::Arc::new(
            tocsin_service::trust::crypto_provider(),
        ));
        let config = config.with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(rustls::RootCertStore::empty());
        let tls = TlsConnector::from(std::sync::Arc::new(config.with_no_client_auth()));
        let name = ServerName::try_from("mail.test").unwrap();
        let error = dialogue.encrypt(&tls, name, "me").await.err().unwrap();
        assert!(matches!(error, DialogueError::EarlyWords), "{error}");
    }

    #[track_caller]
    fn check_stuffed(mail: &str, expected: &str) {
        assert_eq!(String::from_utf8(stuffed(mail.as_bytes())).unwrap(), expected, "{mail:?}");
    }

    #[test]
    fn dots_are_doubled_and_lines_ended() {
        check_stuffed("a\r\n.b\r\n..\r\n", "a\r\n..b\r\n...\r\n.\r\n");
        check_stuffed("a\nb.", "a\r\nb.\r\n.\r\n");
        check_stuffed("", ".\r\n");
    }

    proptest! {
        #[test]
        fn no_mail_ends_before_its_end(mail in "[.\r\na]{0,40}") {
            let stuffed = String::from_utf8(stuffed(mail.as_bytes())).unwrap();
            let first = if stuffed.starts_with(".\r\n") { Some(0) } else { stuffed.find("\r\n.\r\n").map(|at| at + 2) };
            prop_assert_eq!(first, Some(stuffed.len() - 3));
        }

        #[test]
        fn no_line_is_too_odd(line in any::<String>()) {
            let _ = parse(&line);
        }
    }
}
