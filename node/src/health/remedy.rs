//! What to do about a failing integration. Nodes of any release share only the text of an error.

const LOOKUP: &str = "Correct the host name in the receiver's URL or `smarthost`, or repair DNS.";
const CONNECTION: &str = "Check the host and port in the receiver's URL or `smarthost`, and that \
    the service runs and the nodes may connect to it.";
const UNUSED_PROXY: &str = "The node has proxy variables, which it uses only with \
    `proxy_from_environment: true` in `http_config`.";
const PROXY: &str = "Check `proxy_url` and its credentials, and that the proxy allows and reaches \
    this host. `no_proxy` exempts a host.";
const TLS: &str = "Correct `tls_config`: `ca_file` for a private authority, `server_name` for \
    another name, `cert_file` if the server asks for one. Check that the port uses TLS.";
const LOGIN: &str =
    "Renew the receiver's key or token, its webhook's URL, or the credentials in `http_config`.";
const TELEGRAM_TOKEN: &str = "Correct `bot_token`, or get a new token from Telegram's BotFather.";
const TELEGRAM_URL: &str =
    "Correct `bot_token`, and check that `api_url` holds neither the token nor `/sendMessage`.";
const TELEGRAM_CHAT: &str = "Correct `chat_id`, which begins with -100 for a channel or a \
    supergroup. The bot must be a member of the chat, and be allowed to post there.";
const SMTP_LOGIN: &str =
    "Correct `smtp_auth_username` and `smtp_auth_password`, or the user's OAuth2 settings.";
const SMTP_TOKEN: &str = "Correct or renew the user's OAuth2 settings in the file of \
    `--receivers.smtp-oauth2-file`.";
const CONTAINER: &str = "Use the name or address of the host or of the other container in the \
    receiver's URL or `smarthost`.";
const JIRA_SEARCH: &str = "Jira Cloud has removed this search. Set `api_type: cloud`.";
const RATE_LIMIT: &str =
    "Send fewer messages: use fewer labels in `group_by`, or a longer `group_interval`.";
const QUOTA: &str = "Buy more messages from Pushover, or wait for the next month's quota.";
const TOO_LARGE: &str = "The message is too large for the service. Set a webhook's `max_alerts`, \
    shorten the template, or add labels to `group_by` for smaller groups.";
const REDIRECT: &str = "Use the URL of the service itself, or add the login that it asks for.";
const SERVICE: &str = "Check the service behind the receiver. A slow one needs a longer `timeout`.";
const OTHER: &str = "Check the receiver's address and settings, and the service behind it.";

/// Parts of an error in lower case, and the remedy. The first row that fits counts.
const BY_TEXT: [(&[&str], &str); 28] = [
    (&["redirected to a web page"], REDIRECT),
    (&["telegram: unauthorized"], TELEGRAM_TOKEN),
    (&["telegram: not found"], TELEGRAM_URL),
    (&["no active devices"], "Enable a device of this user in Pushover, or correct `device`."),
    (
        &[
            "telegram: forbidden",
            "telegram: bad request: chat",
            "telegram: bad request: group chat",
            "telegram: bad request: need administrator rights",
            "telegram: bad request: not enough rights",
        ],
        TELEGRAM_CHAT,
    ),
    (
        &["no address in"],
        "`to` or `from` is empty for this group. A label in it must be in the route's `group_by`, \
         or `.GroupLabels` lacks it, and `.CommonLabels` does once two alerts differ.",
    ),
    (
        &["template: ", "parse url", "no address at", " is empty", "read /"],
        "Correct the setting or the file that the error names.",
    ),
    (&["--receivers.deny-cidr"], "Use another address, or narrow `--receivers.deny-cidr`."),
    (&["proxy: "], PROXY),
    (&["the container itself"], CONTAINER),
    (&["helo", "ehlo"], "Set `smtp_hello` to a name that the mail server accepts for this host."),
    (
        &["does not advertise starttls"],
        "Use a port with TLS in `smarthost`, or set `smtp_require_tls: false` in a trusted network.",
    ),
    (
        &["issue a starttls"],
        "The mail server demands TLS: remove `require_tls: false`, also globally.",
    ),
    (&["certificate", "handshake", "starttls", "speak tls", "tls_config"], TLS),
    (&["lookup "], LOOKUP),
    (&["connection refused", "no connection", "unreachable"], CONNECTION),
    (
        &["smtpclientauthentication is disabled"],
        "Let an administrator of Microsoft 365 enable Authenticated SMTP for this mailbox.",
    ),
    (&["too many login"], SMTP_LOGIN),
    (&["too many", "rate limit", "ratelimited", "rate_limited"], RATE_LIMIT),
    (
        &["basic authentication is"],
        "Microsoft 365 accepts no password for this user. Use OAuth2: list the user in \
         `--receivers.smtp-oauth2-file`.",
    ),
    // The server offers a supported mechanism, perhaps beside unknown ones.
    (&["missing password for"], SMTP_LOGIN),
    (
        &["auth mechanism"],
        "The mail server offers neither PLAIN nor LOGIN, so no password can work. Use a port that \
         offers one of them, or remove `smtp_auth_username` if the server needs no login. CRAM-MD5 \
         needs `smtp_auth_secret`, and XOAUTH2 needs `--receivers.smtp-oauth2-file`.",
    ),
    (&["xoauth2 auth: "], SMTP_TOKEN),
    (&[" auth: ", "authentication required", ": 530 "], SMTP_LOGIN),
    (&["oauth2", "invalid_auth", "not_authed", "token_", "credentials", "login"], LOGIN),
    (
        &["send rcpt", "send mail command"],
        "Correct `to` or `from`, or let the mail server relay for the nodes.",
    ),
    (&["establish connection"], CONNECTION),
    (&["in time", "timeout reached"], SERVICE),
];

/// `has_proxy_variables`: whether this node's environment names a proxy.
pub(super) fn of(error: &str, has_proxy_variables: bool) -> String {
    let error = without_names(&error.to_lowercase());

    // The body of a response may hold any words, so its status decides.
    let status = error.split_once("status code ").and_then(|(_, rest)| rest.get(..3)?.parse().ok());
    let remedy = match status {
        Some(400..=499) if error.starts_with("xoauth2 auth: ") => SMTP_TOKEN,
        Some(status) if error.contains(&format!("status code {status} through the proxy")) => {
            return format!("{PROXY} If the response is the service's own: {}", by_status(status));
        }
        Some(400) if error.starts_with("oauth2") || error.contains("invalid routing key") => LOGIN,
        Some(410) if error.contains("/search/jql") => JIRA_SEARCH,
        Some(429) if error.starts_with("pushover's quota") => QUOTA,
        Some(status) => by_status(status),
        None => by_text(&error),
    };

    let is_http = error.contains(" <redacted>: ");
    if has_proxy_variables && is_http && [LOOKUP, CONNECTION].contains(&remedy) {
        return format!("{remedy} {UNUSED_PROXY}");
    }
    remedy.to_owned()
}

pub(super) fn has_proxy_variables() -> bool {
    ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"]
        .into_iter()
        .any(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()))
}

/// Channels and addresses may hold any words.
fn without_names(error: &str) -> String {
    let after_channel =
        error.split_once("channel \"").and_then(|(_, rest)| rest.split_once("\": "));
    let words = after_channel.map_or(error, |(_, rest)| rest).split(' ');
    Vec::from_iter(words.filter(|word| !word.contains('@'))).join(" ")
}

fn by_text(error: &str) -> &'static str {
    let row = BY_TEXT.iter().find(|(parts, _)| parts.iter().any(|part| error.contains(part)));
    row.map_or(OTHER, |(_, remedy)| remedy)
}

fn by_status(status: u16) -> &'static str {
    match status {
        401 | 403 => LOGIN,
        301 | 302 => REDIRECT,
        404 | 410 => {
            "Correct the receiver's URL or channel. A revoked webhook needs a new URL, and an \
             `api_url` must not end with the endpoint that Tocsin appends."
        }
        405 => {
            "Correct the receiver's URL. An `api_url` must not end with the endpoint that Tocsin \
             appends."
        }
        407 => PROXY,
        413 => TOO_LARGE,
        429 => RATE_LIMIT,
        400..=499 => {
            "The service refuses the message: correct the setting that its response names."
        }
        500.. => SERVICE,
        _ => OTHER,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::report;
    use crate::notify::testing::{
        Receiving as _, Reply, Server, authority, firing, notifier, send,
    };

    async fn remedy(notifier: crate::notify::Notifier, has_proxy_variables: bool) -> String {
        of(&report(&send(&notifier, &firing()).await.unwrap_err()), has_proxy_variables)
    }

    #[tokio::test]
    async fn real_errors_of_requests_get_their_remedies() {
        for (status, expected) in [(401, LOGIN), (407, PROXY), (429, RATE_LIMIT), (502, SERVICE)] {
            let server = Server::start([Reply::json(status, "certificate lookup failed")]);
            assert_eq!(
                remedy(server.notifier("webhook_configs: [{url: URL}]"), true).await,
                expected
            );
        }

        let strange = Server::start_tls(Vec::new(), authority("127.0.0.1", false).server);
        assert_eq!(remedy(strange.notifier("webhook_configs: [{url: URL}]"), true).await, TLS);

        let closed = "webhook_configs: [{url: 'http://127.0.0.1:1/'}]";
        assert_eq!(remedy(notifier(closed), false).await, CONNECTION);
        assert!(remedy(notifier(closed), true).await.ends_with(UNUSED_PROXY));

        let proxied = closed.replace("}]", ", http_config: {proxy_url: 'http://127.0.0.1:1'}}]");
        assert_eq!(remedy(notifier(&proxied), true).await, PROXY);

        let proxy = Server::start([Reply::text(503, "")]);
        let forwarded = closed.replace("}]", ", http_config: {proxy_url: URL}}]");
        assert!(remedy(proxy.notifier(&forwarded), false).await.starts_with(PROXY));
    }

    #[tokio::test]
    async fn refusals_of_telegram_name_the_chat_or_the_token() {
        let config = "telegram_configs: [{api_url: URL, bot_token: '123:abc', chat_id: 1}]";

        for (status, description, expected) in [
            (400, "Bad Request: chat not found", TELEGRAM_CHAT),
            (400, "Bad Request: group chat was upgraded to a supergroup chat", TELEGRAM_CHAT),
            (400, "Bad Request: not enough rights to send text messages", TELEGRAM_CHAT),
            (403, "Forbidden: bot was kicked from the group chat", TELEGRAM_CHAT),
            (401, "Unauthorized", TELEGRAM_TOKEN),
            (404, "Not Found", TELEGRAM_URL),
            (429, "Too Many Requests: retry after 5", RATE_LIMIT),
        ] {
            let body = format!(
                r#"{{"ok": false, "error_code": {status}, "description": "{description}"}}"#
            );
            let server = Server::start([Reply::json(status, &body)]);

            assert_eq!(remedy(server.notifier(config), false).await, expected, "{description}");
        }
    }

    #[tokio::test]
    async fn errors_name_their_settings() {
        let mail = |to| {
            format!("email_configs: [{{to: '{to}', from: a@x.org, smarthost: '127.0.0.1:1'}}]")
        };
        assert_eq!(remedy(notifier(&mail("b@x.org")), true).await, CONNECTION);
        assert!(
            remedy(notifier(&mail("{{ .GroupLabels.to }}")), true).await.contains("`group_by`")
        );

        for (error, setting) in [
            ("send RCPT command: b@x.org: 554 <localhost>: Helo command rejected", "`smtp_hello`"),
            (
                "'require_tls' is true but the server does not advertise STARTTLS",
                "`smtp_require_tls",
            ),
            ("send RCPT command: certificates@x.org: 550 User unknown", "`to`"),
            ("send MAIL command: 450 4.7.1 Rate limit exceeded", "`group_interval`"),
            ("channel \"#login\": post <redacted>: connection refused", "host and port"),
            ("send MAIL command: 530 Must issue a STARTTLS command first", "`require_tls"),
            ("LOGIN auth: 535 SmtpClientAuthentication is disabled", "Authenticated SMTP"),
            ("PLAIN auth: 454 Too many login attempts", "`smtp_auth_password`"),
            ("unexpected status code 400: Invalid routing key", "key or token"),
            ("Pushover's quota is spent: unexpected status code 429", "next month"),
            ("send MAIL command: 530 5.7.1 Authorization required", "`smtp_auth_username`"),
            ("XOAUTH2 auth: oauth2 token: unexpected status code 401", "smtp-oauth2-file"),
            ("XOAUTH2 auth: 535 5.7.3 Authentication unsuccessful", "smtp-oauth2-file"),
            ("connection refused: a loopback address is the container itself", "other container"),
            ("unexpected status code 403: invalid_token", "webhook's URL"),
            ("unexpected status code 413", "`max_alerts`"),
            ("oauth2 token: unexpected status code 400", "credentials"),
            ("PLAIN auth: 535 Authentication failed", "`smtp_auth_password`"),
            ("find auth mechanism: unknown auth mechanism: NTLM", "remove `smtp_auth_username`"),
            ("find auth mechanism: missing secret for CRAM-MD5 auth mechanism", "auth_secret`"),
            (
                "unknown auth mechanism: NTLM; missing password for LOGIN auth mechanism",
                "`smtp_auth_password`",
            ),
            ("LOGIN auth: 550 5.7.30 Basic authentication is not supported", "smtp-oauth2-file"),
            ("unexpected status code 410: use /rest/api/3/search/jql", "`api_type: cloud`"),
            ("establish connection to mail:25: lookup mail: no such host", "DNS"),
        ] {
            assert!(of(error, false).contains(setting), "{error}");
        }
    }
}
