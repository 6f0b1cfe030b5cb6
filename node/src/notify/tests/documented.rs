//! Answers and limits of the services, each with its sources. The limits stand here a second time, as the services have them.
//! "Reported" marks what only other clients tell. Where a source names a status and no body, the body is empty or a placeholder.

use crate::notify::testing::Reply;

/// How a service counts a text.
type Length = fn(&str) -> usize;

/// What a service answers to the request that carries the message, and how much it takes.
pub(super) struct Documented {
    pub(super) good: Reply,
    /// Too many requests.
    pub(super) busy: Reply,
    /// The channel, topic or key is no more.
    pub(super) gone: Reply,
    /// Keys of the configuration whose defaults are too short to be cut.
    pub(super) long_keys: &'static str,
    /// By JSON pointer into the request.
    pub(super) limits: Vec<(&'static str, Length, usize)>,
    /// Bytes.
    pub(super) body_max: usize,
}

/// The service of the sample with that name.
pub(super) fn documented(name: &str) -> Documented {
    match name {
        "discord" => discord(),
        "incidentio" => incidentio(),
        "jira" => jira(),
        "mattermost" => mattermost(),
        "msteams" => teams_connector(),
        "msteamsv2" => teams_workflow(),
        "opsgenie" => opsgenie(),
        "pagerduty v1" => pagerduty_v1(),
        "pagerduty v2" => pagerduty_v2(),
        "pushover" => pushover(),
        "rocketchat" => rocketchat(),
        "slack" => slack_webhook(),
        "slack app" => slack_app(),
        "slack update" => slack_update(),
        "sns" => sns(),
        "telegram" => telegram(),
        "victorops" => victorops(),
        "webex" => webex(),
        "webhook" => Documented { body_max: usize::MAX, ..http() },
        "wechat" => wechat(),
        _ => panic!("{name} is not documented"),
    }
}

/// Any server, and a service of which no more is known.
fn http() -> Documented {
    Documented {
        good: Reply::text(200, ""),
        busy: wait(Reply::text(429, "")),
        gone: Reply::text(404, ""),
        long_keys: "",
        limits: Vec::new(),
        body_max: 1 << 20,
    }
}

/// `docs/topics/Rate_Limits.md` and the table of error codes in <https://github.com/discord/discord-api-docs>.
fn discord() -> Documented {
    let busy = r#"{"message":"You are being rate limited.","retry_after":59.5,"global":false}"#;
    Documented {
        good: Reply::text(204, ""),
        busy: Reply::json(429, busy).with_header("Retry-After", "60"),
        gone: Reply::json(404, r#"{"message":"Unknown Webhook","code":10015}"#),
        long_keys: "title content",
        limits: vec![
            ("/embeds/0/title", chars, 256),
            ("/embeds/0/description", chars, 4096),
            ("/content", chars, 2000),
        ],
        ..http()
    }
}

/// The API's introduction in <https://github.com/incident-io/sdk-rust>, and the statuses of `alert_events_v2` in its SDK for Python.
/// The size is Alertmanager's.
fn incidentio() -> Documented {
    let refusal = |status, kind, message| {
        let errors = format!(r#"[{{"code":"{kind}","message":"{message}"}}]"#);
        Reply::json(status, &format!(r#"{{"type":"{kind}","status":{status},"errors":{errors}}}"#))
    };
    Documented {
        good: Reply::json(202, "{}"),
        busy: wait(refusal(429, "too_many_requests", "slow down")),
        gone: refusal(404, "not_found", "no such source"),
        body_max: 512 << 10,
        ..http()
    }
}

/// <https://jira.atlassian.com/browse/JRACLOUD-69262> for the wait, <https://jira.atlassian.com/browse/JRACLOUD-78553> for limits.
/// The refusal is reported.
fn jira() -> Documented {
    Documented {
        good: Reply::json(201, r#"{"id":"1","key":"OPS-1"}"#),
        gone: Reply::json(400, r#"{"errorMessages":[],"errors":{"project":"no such project"}}"#),
        long_keys: "summary",
        limits: vec![("/fields/summary", line, 255), ("/fields/description", utf16, 32_767)],
        ..http()
    }
}

/// In <https://github.com/mattermost/mattermost>: `server/channels/web/webhook.go`, `server/channels/app/ratelimit.go`,
/// `server/public/model/post.go`, `HandleIncomingWebhook` and the default of `MaximumPayloadSizeBytes`.
fn mattermost() -> Documented {
    Documented {
        good: Reply::text(200, "ok"),
        busy: wait(Reply::text(429, "limit exceeded\n")),
        gone: Reply::json(400, r#"{"id":"web.incoming_webhook.general.app_error"}"#),
        limits: vec![("/attachments/0/text", str::len, 760_000)],
        body_max: 300_000,
        ..http()
    }
}

/// <https://learn.microsoft.com/en-in/microsoftteams/platform/webhooks-and-connectors/how-to/connectors-using>. The refusal is reported.
fn teams_connector() -> Documented {
    Documented {
        good: Reply::text(200, "1"),
        busy: Reply::text(200, "Microsoft Teams endpoint returned HTTP error 429"),
        gone: Reply::text(200, "Webhook message delivery failed with error: no such channel"),
        long_keys: "title summary",
        limits: vec![("/text", utf16, 14_000)],
        body_max: 28_000,
    }
}

/// The size is that of connectors; the answers are reported.
fn teams_workflow() -> Documented {
    Documented {
        good: Reply::text(202, ""),
        gone: Reply::json(400, r#"{"error":{"code":"WorkflowTriggerIsNotEnabled"}}"#),
        long_keys: "title",
        limits: vec![
            ("/attachments/0/content/body/0/text", utf16, 14_000),
            ("/attachments/0/content/body/1/text", utf16, 14_000),
        ],
        body_max: 28_000,
        ..http()
    }
}

/// Below <https://docs.opsgenie.com/v1.0/docs/>: `response`, `api-rate-limiting` and `alerts-and-alert-fields`.
fn opsgenie() -> Documented {
    Documented {
        good: Reply::json(202, r#"{"result":"accepted","took":0.1,"requestId":"r"}"#),
        busy: Reply::text(429, "").with_header("X-RateLimit-State", "THROTTLED"),
        gone: Reply::json(401, r#"{"message":"integration is disabled"}"#),
        long_keys: "message note",
        limits: vec![
            ("/message", chars, 130),
            ("/description", chars, 15_000),
            ("/note", chars, 25_000),
        ],
        ..http()
    }
}

/// `docs/events-API-v1/01-Overview.md` in <https://github.com/PagerDuty/developer-docs>. Its only refusal is 400.
fn pagerduty_v1() -> Documented {
    Documented {
        good: Reply::json(200, "{}"),
        busy: Reply::text(403, ""),
        long_keys: "description",
        limits: vec![("/description", chars, 1024)],
        ..pagerduty_v2()
    }
}

/// `01-Overview.md`, `02-Trigger-Events.md` and `05-Rate-Limits.md` in `docs/events-API-v2` of the same repository.
fn pagerduty_v2() -> Documented {
    Documented {
        good: Reply::json(202, "{}"),
        busy: Reply::text(429, ""),
        gone: Reply::json(400, r#"{"message":"invalid key"}"#),
        long_keys: "description source",
        limits: vec![("/payload/summary", chars, 1024)],
        body_max: 512_000,
    }
}

/// <https://pushover.net/api> for limits; the answers are reported.
fn pushover() -> Documented {
    let gone = r#"{"user":"invalid","errors":["user identifier is invalid"],"status":0}"#;
    Documented {
        good: Reply::json(200, r#"{"status":1,"request":"r"}"#),
        busy: Reply::json(429, r#"{"status":0}"#),
        gone: Reply::json(400, gone),
        long_keys: "title url",
        limits: vec![("/title", chars, 250), ("/message", chars, 1024)],
        ..http()
    }
}

/// In <https://github.com/RocketChat/Rocket.Chat>: `apps/meteor/app/lib/server/functions/processWebhookMessage.ts`,
/// `apps/meteor/server/settings/message.ts`, the API's `error-too-many-requests` and issue 13441.
fn rocketchat() -> Documented {
    let busy = r#"{"success":false,"error":"You must wait 45 seconds before trying this endpoint again."}"#;
    Documented {
        good: Reply::json(200, r#"{"success":true}"#),
        busy: Reply::json(429, busy),
        gone: Reply::json(400, r#"{"success":false,"error":"invalid-channel"}"#),
        long_keys: "message_text",
        limits: vec![("/text", utf16, 5000)],
        ..http()
    }
}

/// <https://api.slack.com/changelog/2016-05-17-changes-to-errors-for-incoming-webhooks>, and for the wait
/// `slack_sdk/http_retry/builtin_handlers.py` in <https://github.com/slackapi/python-slack-sdk>.
fn slack_webhook() -> Documented {
    Documented {
        good: Reply::text(200, "ok"),
        gone: Reply::text(410, "channel_is_archived"),
        long_keys: "message_text text",
        limits: vec![("/text", chars, 40_000), ("/attachments/0/text", str::len, 8000)],
        ..http()
    }
}

/// The form of answers is that of all methods below <https://docs.slack.dev/reference/methods/>; the codes are reported.
fn slack_app() -> Documented {
    Documented {
        good: Reply::json(200, r#"{"ok":true,"ts":"1.2","channel":"C"}"#),
        busy: wait(Reply::json(200, r#"{"ok":false,"error":"ratelimited"}"#)),
        gone: Reply::json(200, r#"{"ok":false,"error":"is_archived"}"#),
        ..slack_webhook()
    }
}

fn slack_update() -> Documented {
    Documented {
        busy: wait(Reply::json(429, r#"{"ok":false,"error":"ratelimited"}"#)),
        limits: vec![("/text", chars, 4000)],
        ..slack_app()
    }
}

/// `Publish` in the API model of botocore, and its list of codes for throttling.
fn sns() -> Documented {
    let refusal = |status, code| {
        let error = format!("<Error><Code>{code}</Code><Message>refused</Message></Error>");
        Reply::text(status, &format!("<ErrorResponse>{error}</ErrorResponse>"))
    };
    let attributes = "truncatedStringtrue".len();
    Documented {
        good: Reply::text(200, "<PublishResponse/>"),
        busy: refusal(400, "Throttling"),
        gone: refusal(404, "NotFound"),
        long_keys: "subject",
        limits: vec![("/Subject", line, 99), ("/Message", str::len, 262_144 - attributes)],
        ..http()
    }
}

/// `telegram-bot-api/Query.cpp` in <https://github.com/tdlib/telegram-bot-api>. The words of the refusal are reported.
fn telegram() -> Documented {
    let busy = r#"{"ok":false,"error_code":429,"description":"Too Many Requests: retry after 600","parameters":{"retry_after":600}}"#;
    let gone = r#"{"ok":false,"error_code":400,"description":"Bad Request: chat not found"}"#;
    Documented {
        good: Reply::json(200, r#"{"ok":true,"result":{"message_id":1}}"#),
        busy: Reply::json(429, busy),
        gone: Reply::json(400, gone),
        limits: vec![("/text", html, 4096)],
        ..http()
    }
}

/// <https://help.victorops.com/knowledge-base/incident-fields-glossary/> for the limit. The success is reported; no source tells of
/// other answers.
fn victorops() -> Documented {
    Documented {
        good: Reply::json(200, r#"{"result":"success","entity_id":"e"}"#),
        limits: vec![("/state_message", chars, 20_480)],
        ..http()
    }
}

/// <https://developer.webex.com/errors.html>, and "Create a Message" in the reference there.
fn webex() -> Documented {
    Documented {
        good: Reply::json(200, r#"{"id":"m"}"#),
        limits: vec![("/markdown", str::len, 7439)],
        ..http()
    }
}

/// A copy of <https://developer.work.weixin.qq.com/document/path/90236>. The code for busy is reported.
fn wechat() -> Documented {
    Documented {
        good: Reply::json(200, r#"{"errcode":0,"errmsg":"ok","invaliduser":"","msgid":"m"}"#),
        busy: Reply::json(200, r#"{"errcode":-1,"errmsg":"system busy"}"#),
        gone: Reply::json(200, r#"{"errcode":81013,"errmsg":"no valid recipient"}"#),
        limits: vec![("/text/content", str::len, 2048)],
        ..http()
    }
}

fn wait(reply: Reply) -> Reply {
    reply.with_header("Retry-After", "600")
}

fn chars(text: &str) -> usize {
    text.chars().count()
}

fn utf16(text: &str) -> usize {
    text.encode_utf16().count()
}

fn line(text: &str) -> usize {
    if text.contains('\n') { usize::MAX } else { chars(text) }
}

fn html(text: &str) -> usize {
    let entities = ["&lt;", "&gt;", "&#34;", "&amp;"];
    utf16(&entities.iter().fold(text.to_owned(), |text, entity| text.replace(entity, "x")))
}
