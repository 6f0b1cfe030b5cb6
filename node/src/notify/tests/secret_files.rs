//! Secret files that are missing, empty or unusable when a notification is due.

use tempfile::NamedTempFile;

use super::testing::{Reply, Server, firing, notifier, send};
use crate::notify::Notifier;

const BEARER: &str = "url: URL, http_config: {authorization: {credentials_file: FILE}}";
const BASIC: &str = "url: URL, http_config: {basic_auth: {username: u, password_file: FILE}}";

/// An integration with an empty secret file.
fn integration(kind: &str, settings: &str, server: &Server) -> (Notifier, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    let url = server.url("/");
    let settings = settings
        .replace("URL", &format!("'{url}'"))
        .replace("HOST", url.trim_start_matches("http://").trim_end_matches('/'))
        .replace("FILE", &file.path().display().to_string());

    (notifier(&format!("{kind}_configs: [{{{settings}}}]")), file)
}

#[tokio::test]
async fn an_unusable_file_is_a_refusal_that_is_retried() {
    let server = Server::start([]);
    let no_url: &[_] = &[None, Some(""), Some("htt"), Some("\0")];
    let no_header: &[_] = &[Some("a\nb")];
    let mail = "to: a@x.org, from: a@x.org, smarthost: 'HOST', tls_config: {ca_file: FILE}";

    for (kind, settings, contents) in [
        ("webhook", "url_file: FILE", no_url),
        ("slack", "api_url_file: FILE", no_url),
        ("discord", "webhook_url_file: FILE", no_url),
        ("msteamsv2", "webhook_url_file: FILE", no_url),
        ("webhook", BEARER, no_header),
        ("webhook", "url: URL, http_config: {http_headers: {X-Key: {files: [FILE]}}}", no_header),
        ("pagerduty", "url: URL, routing_key_file: FILE", &[None, Some(""), Some("{{")]),
        ("opsgenie", "api_url: URL, api_key_file: FILE", &[None, Some("a\nb")]),
        ("victorops", "api_url: URL, routing_key: a, api_key_file: FILE", &[None]),
        ("rocketchat", "api_url: URL, token_id: a, token_file: FILE", &[None, Some("a\nb")]),
        ("email", mail, &[None, Some("-----BEGIN")]),
    ] {
        let (notifier, file) = integration(kind, settings, &server);

        for content in contents {
            match content {
                Some(content) => std::fs::write(&file, content).unwrap(),
                None => std::fs::remove_file(&file).unwrap(),
            }

            let error = send(&notifier, &firing()).await.unwrap_err();
            assert!(error.retry() && error.is_refusal(), "{kind} {content:?}: {error:?}");
            assert!(!error.is_uncertain() && !error.may_lock_account());
            assert_eq!(error.may_depend_on_content(), *content == Some("{{"), "{kind}");
        }
    }
    assert!(server.seen().is_empty());
}

#[tokio::test]
async fn an_empty_secret_is_sent_and_its_refusal_is_retried() {
    let opsgenie = "api_url: URL, api_key_file: FILE";

    for (kind, settings) in [("webhook", BASIC), ("webhook", BEARER), ("opsgenie", opsgenie)] {
        let server = Server::start([200, 401, 401].map(|status| Reply::text(status, "")));
        let (notifier, file) = integration(kind, settings, &server);
        send(&notifier, &firing()).await.unwrap();

        let error = send(&notifier, &firing()).await.unwrap_err();
        assert!(error.retry() && error.is_refusal(), "{settings}: {error:?}");

        std::fs::write(&file, "wrong").unwrap();
        let error = send(&notifier, &firing()).await.unwrap_err();
        assert!(!error.retry() && error.is_refusal(), "{settings}: {error:?}");
    }
}

#[tokio::test]
async fn an_error_in_the_configuration_stays_final() {
    let server = Server::start([]);

    for settings in ["url: '{{ .CommonLabels.no }}'", "url_file: FILE, payload: {a: '{{ .No }}'}"] {
        let (notifier, file) = integration("webhook", settings, &server);
        std::fs::write(&file, server.url("/")).unwrap();

        assert!(!send(&notifier, &firing()).await.unwrap_err().retry(), "{settings}");
    }
}
