//! Opsgenie: alerts by an API key.

use std::collections::BTreeMap;

use http::Method;
use http::header::AUTHORIZATION;
use serde::Serialize;
use serde_json::json;
use tocsin_core::notification::Pace;
use url::Url;

use crate::client::{Client, Request};
use crate::config_reader::Block;
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::message::cut::{TextLimit, is_blank};
use crate::notify::support::base_url::warn_of_endpoint;
use crate::notify::support::call::Call;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{BuildError, NotifierEnv, Notify, SendError, Sent};

/// Settings of an Opsgenie integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    /// A template, unless it is a file.
    pub api_key: Source,
    /// Ends with a slash.
    pub api_url: Url,
    pub message: String,
    pub description: String,
    pub source: String,
    pub details: Vec<(String, String)>,
    pub entity: String,
    pub responders: Vec<Responder>,
    pub actions: String,
    pub tags: String,
    pub note: String,
    pub priority: String,
    pub update_alerts: bool,
    pub http: HttpConfig,
}

impl Config {
    /// Whether the two integrations have the same key and the same responders.
    pub(crate) fn pages_the_same_as(&self, other: &Self) -> bool {
        self.api_key == other.api_key && self.responders == other.responders
    }

    /// Whether the two integrations have the same priority and the same tags.
    pub(crate) fn escalates_the_same_as(&self, other: &Self) -> bool {
        self.priority == other.priority && self.tags == other.tags
    }
}

/// A responder of the alert.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Responder {
    pub id: String,
    pub name: String,
    pub username: String,
    /// The key `type`.
    pub kind: String,
}

const KINDS: [&str; 5] = ["team", "teams", "user", "escalation", "schedule"];

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let api_key = block.nearest_source("api_key", "api_key_file", &global.opsgenie_api_key);
    if api_key.is_none() {
        block.section().mistake("no api_key is set; set it here, or as global opsgenie_api_key");
    }
    let api_url = block.link_with_slash("api_url", global.opsgenie_api_url.as_ref());
    let api_url = block.needed(
        api_url,
        "api_url",
        "no api_url is set; set it here, or as global opsgenie_api_url",
    );
    warn_of_endpoint(block, &api_url, |path| path.ends_with("/v2/alerts") || path.ends_with("/v2"));
    if api_url.host_str().is_some_and(|host| host.ends_with(".opsgenie.com")) && !block.rules.shown
    {
        block.section().warn(
            "Opsgenie's API ends on 5 April 2027: for Jira Service Management set api_url to https://api.atlassian.com/jsm/ops/integration/",
        );
    }
    let config = Config {
        http,
        api_key,
        api_url,
        message: block.text("message", r#"{{ template "opsgenie.default.message" . }}"#),
        description: block
            .text("description", r#"{{ template "opsgenie.default.description" . }}"#),
        source: block.text("source", r#"{{ template "opsgenie.default.source" . }}"#),
        details: block.map("details"),
        entity: block.text("entity", ""),
        responders: block.items("responders", responder),
        actions: block.text("actions", ""),
        tags: block.text("tags", ""),
        note: block.text("note", ""),
        priority: block.text("priority", ""),
        update_alerts: block.bool("update_alerts", false),
    };
    block.note_firing_only_except(&["api_key", "source"]);
    config
}

fn responder(block: &mut Block<'_>) -> Responder {
    let id = block.text("id", "");
    let name = block.text("name", "");
    let username = block.text("username", "");
    let kind = block.text("type", "");
    if id.is_empty() && name.is_empty() && username.is_empty() {
        block.section().mistake("a responder needs one of id, name & username");
    }
    let lower = kind.to_lowercase();
    if lower.contains("{{") {
        if let Err(error) = block.rules.check_template(&kind) {
            block.mistake_at("type", format!("not a valid template: {error}"));
        }
    } else if !KINDS.contains(&lower.as_str()) {
        let message = format!("the type of a responder must be one of {}", KINDS.join(", "));
        block.mistake_at("type", message);
    }
    Responder { id, name, username, kind }
}

const MESSAGE_MAX: TextLimit = TextLimit::utf16(130);
const DESCRIPTION_MAX: TextLimit = TextLimit::utf16(15_000);
const NOTE_MAX: TextLimit = TextLimit::utf16(25_000);
const SOURCE_MAX: TextLimit = TextLimit::utf16(100);
const ENTITY_MAX: TextLimit = TextLimit::utf16(512);
/// For all names and values.
const DETAILS_MAX: TextLimit = TextLimit::utf16(8000);
/// For one tag or action.
const ITEM_MAX: TextLimit = TextLimit::utf16(50);
const TAGS_MAX: usize = 20;
const ACTIONS_MAX: usize = 10;

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Serialize)]
struct Create<'a> {
    alias: &'a str,
    message: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    description: &'a str,
    details: BTreeMap<String, String>,
    source: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    responders: Vec<ResponderOut>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    note: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    priority: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    entity: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    actions: Vec<String>,
}

#[derive(Default, Serialize)]
struct ResponderOut {
    #[serde(skip_serializing_if = "String::is_empty")]
    id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    username: String,
    #[serde(rename = "type")]
    kind: String,
}

impl Notify for Sender {
    type Config = Config;
    const KEEPS_INCIDENTS: bool = true;
    const PACE: Pace = Pace::ASYNCHRONOUS;
    const STYLED: &[(&str, Part)] = &[("message", Part::Title), ("description", Part::Body)];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.title("message", &config.message);
        texts.main("description", &config.description, TextFormat::Plain, "message");
        texts.body("note", &config.note);
        texts.titles("details", &config.details);
    }

    /// Creates, updates or closes the alert of the group.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let key = call.secret("api_key", &self.config.api_key).await?;
        let authorization = format!("GenieKey {}", key.trim());
        call.check_wait(&self.client, (&self.config.api_url, &authorization))?;

        let requests = self.requests(&call)?;
        let exchange = call.commit(requests.iter().map(|(_, _, body)| body.len()).sum())?;
        for (method, path, body) in requests {
            let is_update = method == Method::PUT;
            let request = Request::json(method, self.url(&path), body)
                .secret(AUTHORIZATION, &authorization)
                .map_err(|error| error.of_secret(&self.config.api_key))
                .map_err(|error| error.prefixed(&self.config.api_key.key("api_key")))?;

            let result = exchange.send(&self.client, request).await?.check();
            if is_update {
                exchange.tolerate_refusal("the update of `update_alerts`", result)?;
            } else {
                result?;
            }
        }
        Ok(Sent::default())
    }
}

impl Sender {
    fn url(&self, path: &str) -> Url {
        let mut url = self.config.api_url.clone();
        url.set_path(&format!("{}{path}", url.path()));
        if path != "v2/alerts" {
            url.query_pairs_mut().append_pair("identifierType", "alias");
        }
        url
    }

    fn requests(&self, call: &Call<'_>) -> Result<Vec<(Method, String, Vec<u8>)>, SendError> {
        let alias = call.hash();
        let one = |path: String, name: &str, text: &str| {
            json::body(&json!({ name: text })).map(|body| (Method::PUT, path, body))
        };
        if !call.fires() {
            let mut body = json!({"source": self.source(call)});
            let note = call.main_text("note", "", "", NOTE_MAX);
            if !note.is_empty() {
                body["note"] = note.into();
            }

            let body = json::body(&body)?;
            let path = format!("v2/alerts/{alias}/close");
            return Ok(vec![(Method::POST, path, body)]);
        }
        let message = call.cut_title(
            "message",
            &call.required("message", call.title("message", &self.config.message)),
            MESSAGE_MAX,
        );
        let description = call.body("description", &self.config.description);
        let description = call.main_text("description", &description, &message, DESCRIPTION_MAX);
        let create = self.create(call, &alias, &message, &description)?;
        let mut requests = vec![(Method::POST, "v2/alerts".to_owned(), json::body(&create)?)];
        if self.config.update_alerts {
            requests.push(one(format!("v2/alerts/{alias}/message"), "message", &message)?);
            requests.push(one(
                format!("v2/alerts/{alias}/description"),
                "description",
                &description,
            )?);
        }
        Ok(requests)
    }

    fn create<'a>(
        &self,
        call: &Call<'_>,
        alias: &'a str,
        message: &'a str,
        description: &'a str,
    ) -> Result<Create<'a>, SendError> {
        let config = &self.config;
        let common = call.data.common_labels.iter();
        let mut details: BTreeMap<String, String> =
            common.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        for (name, value) in &config.details {
            details.insert(name.clone(), call.title("details", value));
        }
        if details
            .keys()
            .fold(DETAILS_MAX, |left, name| left.after(name))
            .share(details.values_mut())
        {
            call.warn_of_cut("details");
        }
        let priority = call.optional("priority", &config.priority).trim().to_uppercase();
        let is_known = ["", "P1", "P2", "P3", "P4", "P5"].contains(&priority.as_str());
        Ok(Create {
            alias,
            message,
            description,
            details,
            source: self.source(call),
            responders: self.responders(call)?,
            tags: list(call, "tags", &call.optional("tags", &config.tags), TAGS_MAX),
            note: call.cut_body("note", &call.body("note", &config.note), NOTE_MAX),
            priority: if is_known { priority } else { call.replaced("priority", String::new()) },
            entity: call.cut_value("entity", &call.optional("entity", &config.entity), ENTITY_MAX),
            actions: list(call, "actions", &call.optional("actions", &config.actions), ACTIONS_MAX),
        })
    }

    fn source(&self, call: &Call<'_>) -> String {
        call.cut_value("source", &call.optional("source", &self.config.source), SOURCE_MAX)
    }

    fn responders(&self, call: &Call<'_>) -> Result<Vec<ResponderOut>, SendError> {
        let mut all = Vec::new();
        for responder in &self.config.responders {
            let mut one = ResponderOut {
                id: call.exact("responders", &responder.id)?,
                name: call.exact("responders", &responder.name)?,
                username: call.exact("responders", &responder.username)?,
                kind: call.exact("responders", &responder.kind)?,
            };
            if one.kind == "teams" {
                let names = one.name.split(',').filter(|name| !name.is_empty());
                all.extend(names.map(|name| ResponderOut {
                    name: name.to_owned(),
                    kind: "team".to_owned(),
                    ..ResponderOut::default()
                }));
            } else if !(one.id.is_empty() && one.name.is_empty() && one.username.is_empty()) {
                if is_blank(&one.kind) {
                    let kind = if one.username.is_empty() { "team" } else { "user" };
                    one.kind = call.replaced("responders", kind.to_owned());
                }
                all.push(one);
            }
        }
        Ok(all)
    }
}

/// Splits at commas; as upstream, only the whole text is trimmed.
fn list(call: &Call<'_>, field: &str, text: &str, max: usize) -> Vec<String> {
    let items = text.trim().split(',').filter(|item| !item.is_empty());
    if max < items.clone().count() {
        call.warn_of_cut(field);
    }
    items.take(max).map(|item| call.cut_value(field, item, ITEM_MAX)).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"opsgenie_configs:
- api_key: "SECRET "
  api_url: SHOWN_URL
  tags: " a, b,,"
  responders:
  - name: "x,y"
    type: teams
  - name: ops
    type: User
  details:
    k: "{{ .Status }}""#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("opsgenie", CONFIG, &[(202, "{}")])];

    #[tokio::test]
    async fn an_update_is_three_requests() {
        let server = Server::start([Reply::text(202, "")]);
        let notifier = server
            .notifier("opsgenie_configs:\n- api_key: k\n  api_url: URL\n  update_alerts: true");
        send(&notifier, &firing()).await.unwrap();
        let lines: Vec<String> = server.seen().into_iter().map(|seen| seen.line).collect();
        let alias = "17c4e445d234645c9e547ff6d32a864af0ebdadcd1902771c24c8d366637ff41";
        assert_eq!(
            lines,
            [
                "POST /SECRET/v2/alerts HTTP/1.1".to_owned(),
                format!("PUT /SECRET/v2/alerts/{alias}/message?identifierType=alias HTTP/1.1"),
                format!("PUT /SECRET/v2/alerts/{alias}/description?identifierType=alias HTTP/1.1"),
            ]
        );
    }

    #[tokio::test]
    async fn values_are_those_that_the_service_takes() {
        for (key, value, pointer, expected) in [
            ("priority", "p1", "/priority", Some("P1")),
            ("priority", "critical", "/priority", None),
            ("tags", &"a,".repeat(21), "/tags/19", Some("a")),
            ("tags", &"a,".repeat(21), "/tags/20", None),
            (
                "responders",
                "[{name: a, type: '{{ .CommonLabels.t }}'}]",
                "/responders/0/type",
                Some("team"),
            ),
        ] {
            let server = Server::start([Reply::text(202, "")]);
            let config =
                format!("opsgenie_configs:\n- api_key: k\n  api_url: URL\n  {key}: {value}");
            let json = request_of(&server.notifier(&config), &firing(), &server).await.json();
            assert_eq!(json.pointer(pointer).and_then(|value| value.as_str()), expected, "{value}");
        }
    }

    #[tokio::test]
    async fn only_a_permanent_refusal_of_an_update_is_a_warning() {
        let config = "opsgenie_configs:\n- api_key: SECRET\n  api_url: URL\n  update_alerts: true";

        for (statuses, is_sent) in
            [([202, 404], true), ([202, 429], false), ([202, 500], false), ([404, 202], false)]
        {
            let server = Server::start(statuses.map(|status| Reply::text(status, "no SECRET")));
            let sent = send(&server.notifier(config), &firing()).await;

            assert_eq!(sent.is_ok(), is_sent, "{statuses:?}");
            assert!(sent.iter().all(|sent| sent.warnings[0].text.ends_with("404: no <secret>")));
        }
    }

    #[test]
    fn the_end_of_the_api_is_warned_of_until_the_address_is_another() {
        let config = "opsgenie_configs:\n- api_key: k";
        assert!(warnings(config).contains("5 April 2027"));
        assert_eq!(
            warnings(&format!(
                "{config}\n  api_url: https://api.atlassian.com/jsm/ops/integration/"
            )),
            ""
        );
    }
}
