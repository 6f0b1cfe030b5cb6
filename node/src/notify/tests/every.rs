//! Every receiver against every kind of answer: one table, compared with `golden/every.txt`. What a request holds is in each
//! receiver's own file.

use std::fmt::Write as _;
use std::time::Duration;

use tocsin_testkit::free_address;

use super::testing::*;
use crate::notify::integrations::SAMPLES;
use crate::notify::{Notifier, NotifierEnv};

/// Longer than any attempt that ends.
const LONG: Duration = Duration::from_secs(20);
const SHORT: Duration = Duration::from_secs(4);

/// A receiver's service while it is tried.
pub(super) struct Service {
    pub(super) server: Server,
    /// Leads to the server from an address that cannot be configured.
    tunnel: Option<Tunnel>,
    pub(super) notifier: Notifier,
}

impl Sample {
    /// The configuration with more lines in its `http_config`.
    fn with(&self, http: &str) -> String {
        match (http, self.config.contains("http_config:")) {
            ("", _) => self.config.to_owned(),
            (lines, true) => format!("{}\n{lines}", self.config),
            (lines, false) => format!("{}\n  http_config:\n{lines}", self.config),
        }
    }

    /// A service that gives these answers. With `strange` nobody knows its certificate.
    pub(super) async fn service(&self, answers: Vec<Reply>, strange: bool) -> Service {
        self.service_with(&parts(), answers, strange).await
    }

    pub(super) async fn service_with(
        &self,
        parts: &NotifierEnv,
        answers: Vec<Reply>,
        strange: bool,
    ) -> Service {
        let notifier = |server: &Server, config: &str| {
            notifier_of(parts, "", &at(config, &server.url("/SECRET")))
        };
        let Some(name) = self.host.or(strange.then_some("127.0.0.1")) else {
            let server = Server::start(answers);
            return Service { notifier: notifier(&server, self.config), server, tunnel: None };
        };
        let authority = authority(name, false);
        let server = Server::start_tls(answers, authority.server);
        let (mut http, mut tunnel) = (String::new(), None);
        if self.host.is_some() {
            let way = Tunnel::start(&server);
            let _ = writeln!(http, "    proxy_url: {}", way.url());
            tunnel = Some(way);
        }
        if !strange {
            let ca: String = authority.ca.lines().map(|line| format!("        {line}\n")).collect();
            let _ = write!(http, "    tls_config:\n      ca: |\n{ca}");
        }
        Service { notifier: notifier(&server, &self.with(&http)), server, tunnel }
    }

    /// How the delivery to such a service ends, in words.
    async fn tried(&self, answers: Vec<Reply>, strange: bool, limit: Duration) -> String {
        let Service { server, tunnel, notifier } = self.service(answers, strange).await;
        let last = match self.delivered(&notifier, limit).await.as_str() {
            "sent" => {
                let seen = server.seen();
                let methods = seen.iter().filter_map(|seen| seen.line.split(' ').next());
                format!("sent {}", methods.collect::<Vec<_>>().join(" "))
            }
            other => other.to_owned(),
        };
        assert!(tunnel.is_none_or(|tunnel| !tunnel.asked().is_empty()), "{}", self.name);
        last
    }

    /// How one attempt ends; its error shows no secret and no address.
    async fn delivered(&self, notifier: &Notifier, limit: Duration) -> String {
        let result = tokio::time::timeout(limit, notifier.send(&context(), firing())).await;
        let error = match result {
            Ok(Ok(_)) => return "sent".to_owned(),
            Ok(Err(error)) => error,
            Err(_) => return "late".to_owned(),
        };
        let text = crate::notify::report(&error);
        assert!(!text.contains("SECRET") && !text.contains("http://"), "{}: {text}", self.name);
        format!("{} {}", if error.retry() { "retry" } else { "final" }, error.reason().as_str())
    }

    /// How an attempt ends when nobody listens at the service's address.
    async fn refused(&self) -> String {
        let closed = free_address();
        let url = format!("http://{}", closed);
        let proxy = format!("    proxy_url: {url}\n");
        let config = self.with(if self.host.is_some() { &proxy } else { "" });
        self.delivered(&notifier(&at(&config, &format!("{url}/SECRET"))), LONG).await
    }

    /// The statuses after which the message is sent again.
    async fn retried(&self) -> String {
        let mut retried = Vec::new();
        for status in [300, 304, 400, 401, 403, 404, 408, 413, 429, 500, 502, 503, 504] {
            let result = self.tried(vec![Reply::text(status, "")], false, LONG).await;
            assert!(!result.starts_with("sent"), "{} {status}", self.name);
            if result.starts_with("retry") {
                retried.push(status.to_string());
            }
        }
        retried.join(" ")
    }

    /// The requests of a firing group, and of a resolved one if the receiver wants it.
    async fn requests(&self) -> String {
        let mut all = Vec::new();
        for (batch, is_resolved) in [(firing(), false), (resolved(), true)] {
            let service = self.service(self.good(), false).await;
            if is_resolved && !service.notifier.send_resolved() {
                continue;
            }
            send(&service.notifier, &batch).await.unwrap();
            all.extend(service.server.seen().iter().map(Seen::dump));
        }
        all.join("\n")
    }

    pub(super) fn good(&self) -> Vec<Reply> {
        let reply = |(status, body): &(u16, &str)| match body.starts_with('{') {
            true => Reply::json(*status, body),
            false => Reply::text(*status, body),
        };
        self.good.iter().map(reply).collect()
    }

    /// The good answers, the last one changed.
    pub(super) fn but_last(&self, change: impl Fn(Reply) -> Reply) -> Vec<Reply> {
        let mut answers = self.good();
        let last = answers.pop().unwrap();
        answers.push(change(last));
        answers
    }

    async fn line(&self) -> String {
        let status = |code| vec![Reply::text(code, "")];
        let moved = |code| {
            let mut answers = vec![Reply::redirect(code, "/SECRET/moved")];
            answers.extend(self.good());
            answers
        };
        let cases = [
            ("success", self.tried(self.good(), false, LONG).await),
            ("400", self.tried(status(400), false, LONG).await),
            ("401", self.tried(status(401), false, LONG).await),
            ("429", self.tried(status(429), false, LONG).await),
            ("500", self.tried(status(500), false, LONG).await),
            ("silence", self.tried(self.but_last(|_| Reply::hang()), false, SHORT).await),
            ("slow body", self.tried(self.but_last(Reply::stalled), false, LONG).await),
            ("cut off", self.tried(self.but_last(Reply::without_end), false, LONG).await),
            ("307", self.tried(moved(307), false, LONG).await),
            ("302", self.tried(moved(302), false, LONG).await),
            ("unknown certificate", self.tried(self.good(), true, LONG).await),
            ("nobody listens", self.refused().await),
            ("sent again after", self.retried().await),
        ];
        let mut text = format!("{}\n", self.name);
        for (case, result) in cases {
            let _ = writeln!(text, "  {case:20}{result}");
        }
        text
    }
}

#[tokio::test]
async fn every_receiver_takes_every_answer_as_recorded() {
    let lines = SAMPLES.iter().copied().flatten().map(|sample| tokio::spawn(sample.line()));
    let mut table = String::new();
    for line in lines.collect::<Vec<_>>() {
        table += &line.await.unwrap();
    }
    expect_test::expect_file!["../golden/every.txt"].assert_eq(&table);
}

#[tokio::test]
async fn every_receiver_sends_what_is_recorded() {
    for sample in SAMPLES.iter().copied().flatten() {
        let file = format!("../golden/{}.txt", sample.name.replace(' ', "-"));
        expect_test::expect_file![file].assert_eq(&sample.requests().await);
    }
}

#[tokio::test]
async fn a_null_in_an_answer_is_a_member_that_is_not_set() {
    let token = r#"{"errcode":0,"errmsg":null,"access_token":"t"}"#;
    let issue = r#"{"issues":[{"key":"P-1","fields":{"status":{"statusCategory":null}}}]}"#;
    for (name, answers, expected) in [
        ("wechat", vec![token, r#"{"errcode":0,"errmsg":null}"#], "sent GET POST"),
        ("slack", vec![r#"{"ok":true,"error":null,"ts":"1","channel":"c"}"#], "sent POST"),
        ("telegram", vec![r#"{"ok":true,"description":null,"result":null}"#], "sent POST"),
        ("jira", vec![r#"{"issues":null}"#, "{}"], "sent POST POST"),
        ("jira", vec![issue, ""], "sent POST PUT"),
        ("rocketchat", vec![r#"{"success":true,"error":null}"#], "sent POST"),
    ] {
        let sample = SAMPLES.iter().copied().flatten().find(|sample| sample.name == name).unwrap();
        let answers = answers.into_iter().map(|body| Reply::json(200, body)).collect();
        let found = sample.tried(answers, false, LONG).await;
        assert_eq!(found, expected, "{name}");
    }
}

#[tokio::test]
async fn an_unknown_refusal_shows_its_status_and_its_scrubbed_body() {
    for sample in SAMPLES.iter().copied().flatten() {
        for (status, body) in [(400, "blocked 1:SECRET/1"), (502, r#"{"gateway": "blocked"}"#)] {
            let service = sample.service(vec![Reply::text(status, body)], false).await;
            let error = send(&service.notifier, &firing()).await.unwrap_err();

            let text = format!("{}: {}", sample.name, crate::notify::report(&error));
            assert_eq!(error.status(), Some(status), "{text}");
            assert!(
                text.contains(&format!("code {status}: ")) && text.contains("blocked"),
                "{text}"
            );

            // SNS only signs with its secret, so no response can repeat the secret.
            let has_secret = ["SECRET", " URL"].iter().any(|word| sample.config.contains(word));
            assert!(!text.contains("SECRET") || !has_secret || sample.name == "sns", "{text}");
        }
    }
}

#[tokio::test]
async fn a_redirect_takes_no_secret_to_a_foreign_host() {
    let headers = "    http_headers: {X-Key: {secrets: [SECRET]}, X-Team: {values: [SECRET]}}\n";
    let authority = authority("localhost", false);
    let trust = "    tls_config: {insecure_skip_verify: true}\n";

    for sample in SAMPLES.iter().copied().flatten() {
        for (step, status) in
            (0..sample.good.len()).flat_map(|at| [301, 302, 303, 307, 308].map(|one| (at, one)))
        {
            let foreign = Server::start_tls([Reply::text(404, "")], authority.server.clone());
            let mut answers = sample.good();
            answers[step] = Reply::redirect(status, &foreign.named_url("/SECRET"));
            let server = Server::start_tls(answers, authority.server.clone());

            // A proxy leads to the services whose address cannot be configured.
            let tunnel = Tunnel::start(&server);
            let proxy = format!("    proxy_url: {}\n    no_proxy: localhost\n", tunnel.url());
            let http = [headers, trust, if sample.host.is_some() { &proxy } else { "" }].concat();

            let notifier = notifier(&at(&sample.with(&http), &server.url("/SECRET")));
            let result = send(&notifier, &firing()).await;

            let case = format!("{}, {status} to request {step}", sample.name);
            let is_read = server.seen()[step].line.starts_with("GET ");
            assert_eq!(foreign.seen().len(), usize::from(status > 302 || is_read), "{case}");
            assert!(result.is_err() || step + 1 < sample.good.len(), "{case}");

            for mut seen in foreign.seen() {
                assert!(status >= 307 || seen.body.is_empty(), "{case}: {}", seen.body);
                assert_eq!(seen.header("authorization"), "", "{case}");

                // The redirect has named the path.
                seen.line.clear();
                seen.body.clear();
                assert!(!format!("{seen:?}").contains("SECRET"), "{case}: {seen:?}");
            }
        }
    }
}
