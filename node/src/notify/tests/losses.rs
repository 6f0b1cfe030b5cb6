//! Responses and settings with which a message would count as sent, or fail for ever, although a
//! person could be reached.

use super::services::samples;
use super::testing::*;
use crate::client::report;

#[test]
fn an_api_url_that_holds_its_endpoint_is_named() {
    for (kind, keys, base, endpoint) in [
        ("opsgenie", "api_key: k", "/", "v2/alerts"),
        ("victorops", "api_key: k, routing_key: r", "/integrations/generic/20131114/alert/", "k/r"),
        ("telegram", "bot_token: t, chat_id: 1", "/", "bot1:SECRET/sendMessage"),
        ("wechat", "api_secret: s, corp_id: c", "/cgi-bin/", "message/send"),
        ("jira", "project: P, issue_type: T", "/rest/api/2/", "issue"),
        ("rocketchat", "token: t, token_id: u", "/", "api/v1/chat.postMessage"),
    ] {
        for (rest, is_named) in [("", false), (endpoint, true)] {
            let url = format!("https://example.org{base}{rest}");
            let text = warnings(&format!("{kind}_configs: [{{api_url: '{url}', {keys}}}]"));

            assert_eq!(text.contains("api_url already holds"), is_named, "{url}: {text}");
            assert!(!text.contains("SECRET"), "{text}");
        }
    }
}

#[tokio::test]
async fn a_moved_service_gets_the_message_and_another_page_refuses_it() {
    for (status, location, method) in [
        (301, "/new", "POST"),
        (302, "/SECRET/hook/", "POST"),
        (307, "/new", "POST"),
        (303, "/response", "GET"),
        (302, "/macros/echo?user_content_key=1", "GET"),
        (302, "/login?next=SECRET", ""),
    ] {
        let server = Server::start([Reply::redirect(status, location), Reply::text(200, "")]);
        let notifier = server.notifier("webhook_configs: [{url: URL/hook}]");

        let result = send(&notifier, &firing()).await;

        let seen = server.seen();
        if let Err(error) = result {
            let text = report(&error);
            assert!(error.is_refusal() && !error.retry(), "{text}");
            assert!(text.contains("status code 302") && !text.contains("SECRET"), "{text}");
            assert_eq!((method, seen.len()), ("", 1), "{status} {location}");
        } else {
            assert_eq!(seen[1].line, format!("{method} {location} HTTP/1.1"));
            assert_eq!(seen[1].body == seen[0].body, method == "POST");
        }
    }
}

#[tokio::test]
async fn pushover_without_an_active_device_is_a_refusal() {
    let sample = samples().find(|sample| sample.name == "pushover").unwrap();
    let reply = Reply::json(200, r#"{"status":1,"info":"no active devices to send to"}"#);
    let service = sample.service(vec![reply], false).await;

    let error = send(&service.notifier, &firing()).await.unwrap_err();
    assert!(error.is_refusal() && report(&error).contains("no active devices"), "{error:?}");
}

#[tokio::test]
async fn an_attachment_is_cut_to_the_limit_of_rocket_chat() {
    let server = Server::start([Reply::json(200, r#"{"success":true}"#)]);
    let text = "\u{1f525}".repeat(3000);
    let config =
        format!("rocketchat_configs: [{{api_url: URL, token: t, token_id: u, text: {text}}}]");

    let message = request_of(&server.notifier(&config), &firing(), &server).await.json();
    let length = message["attachments"][0]["text"].as_str().unwrap().encode_utf16().count();
    assert!((4000..=5000).contains(&length), "{length}");
}
