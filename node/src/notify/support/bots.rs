//! Chat bots that are notified by plain webhooks, and refuse a message by a code in the body, mostly with status 200.

use serde_json::Value;
use url::Url;

use super::json;
use crate::client::Answer;
use crate::notify::{FailureReason, SendError};

/// WeCom's codes: busy, too many requests, too many at once.
pub(crate) const WECOM_BUSY: &[i64] = &[-1, 45009, 45033];

/// How a service reports errors.
pub(crate) struct ChatBot {
    /// Start of its path, which is the same in all regions and on own hosts.
    path: &'static str,
    /// The member of an answer that is 0 on success.
    code: &'static str,
    /// Codes that ask to come later.
    busy: &'static [i64],
}

const DINGTALK: ChatBot =
    ChatBot { path: "/robot/send", code: "errcode", busy: &[-1, 130_101, 410_100, 660_026] };
const FEISHU: ChatBot =
    ChatBot { path: "/open-apis/bot/v2/hook/", code: "code", busy: &[11232, 11233] };
const WECOM: ChatBot = ChatBot { path: "/cgi-bin/webhook/send", code: "errcode", busy: WECOM_BUSY };

impl ChatBot {
    pub(crate) fn at(url: &Url) -> Option<Self> {
        [DINGTALK, FEISHU, WECOM].into_iter().find(|bot| url.path().starts_with(bot.path))
    }

    /// # Errors
    /// When the status or the code is no success.
    pub(crate) fn check(&self, answer: &Answer) -> Result<(), SendError> {
        let reply: Value = json::read(&answer.body).unwrap_or_default();
        let what = format!("error response from the bot: {}", answer.text());
        // Feishu's 9499 also stands for a malformed request.
        let says_busy = reply["msg"].as_str().is_some_and(|text| text.contains("too many request"));
        match reply[self.code].as_i64().unwrap_or(0) {
            0 => answer.check(),
            code if says_busy || self.busy.contains(&code) => Err(answer.rate_limited(what)),
            _ => answer.check().and(Err(SendError::refused(what, FailureReason::ClientError))),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::*;

    /// The codes are from copies of these pages, and from other clients:
    /// - <https://open.dingtalk.com/document/orgapp/custom-robots-send-group-messages>
    /// - <https://open.feishu.cn/document/client-docs/bot-v3/add-custom-bot>
    #[tokio::test]
    async fn only_the_codes_of_bots_count() {
        for (path, body, expected) in [
            ("/robot/send?access_token=t", r#"{"errcode":0}"#, Ok(())),
            ("/robot/send?access_token=t", r#"{"errcode":410100}"#, Err(true)),
            ("/robot/send?access_token=t", r#"{"errcode":310000}"#, Err(false)),
            ("/robot/send?access_token=t", r#"{"errcode":400102}"#, Err(false)),
            ("/open-apis/bot/v2/hook/t", r#"{"code":0,"msg":"success","data":{}}"#, Ok(())),
            ("/open-apis/bot/v2/hook/t", r#"{"code":11232}"#, Err(true)),
            ("/open-apis/bot/v2/hook/t", r#"{"code":19024}"#, Err(false)),
            ("/open-apis/bot/v2/hook/t", r#"{"code":9499,"msg":"too many request"}"#, Err(true)),
            ("/open-apis/bot/v2/hook/t", r#"{"code":9499,"msg":"Bad Request"}"#, Err(false)),
            ("/cgi-bin/webhook/send?key=t", r#"{"errcode":45009}"#, Err(true)),
            ("/cgi-bin/webhook/send?key=t", r#"{"errcode":93000}"#, Err(false)),
            ("/cgi-bin/webhook/send?key=t", "[]", Ok(())),
            ("/alerts", r#"{"code":200,"errcode":1}"#, Ok(())),
        ] {
            let server = Server::start([Reply::json(200, body)]);
            let notifier = notifier(&format!("webhook_configs:\n- url: {}", server.url(path)));
            let result = send(&notifier, &firing()).await;
            assert_eq!(result.map(drop).map_err(|error| error.retry()), expected, "{path} {body}");
        }
    }
}
