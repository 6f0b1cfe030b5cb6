//! Jira: one issue for a group.

use std::fmt::Write as _;
use std::time::Duration;

use http::Method;
use http::header::{ACCEPT_LANGUAGE, HeaderValue};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tocsin_core::notification::Pace;
use tocsin_core::time;
use tocsin_go::quote::quoted;
use tocsin_service::yaml::Kind;
use tracing::warn;
use url::Url;

use crate::client::{Answer, Client, Request};
use crate::config_reader::Block;
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, of_receiver};
use crate::config_reader::tree::Tree;
use crate::message::Dialect;
use crate::message::cut::{TextLimit, is_blank, json_bytes, one_line};
use crate::notify::support::base_url::warn_of_endpoint;
use crate::notify::support::call::Call;
use crate::notify::support::exchange::Exchange;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::{RenderedText, TextFormat};
use crate::notify::support::style::Part;
use crate::notify::{
    BuildError, FailureReason, NotifierEnv, Notify, SendError, Sent, data_of, kept_text, parse_url,
};

/// Settings of a Jira integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub api_url: Url,
    /// `auto`, `cloud` or `datacenter`.
    pub api_type: String,
    pub project: String,
    pub summary: IssueText,
    pub description: IssueText,
    pub labels: Vec<String>,
    pub priority: String,
    pub issue_type: String,
    pub reopen_transition: String,
    pub resolve_transition: String,
    pub wont_fix_resolution: String,
    pub reopen_duration: Duration,
    pub fields: Vec<(String, Tree)>,
    pub http: HttpConfig,
}

/// A text of the issue.
#[derive(Clone, Debug)]
pub struct IssueText {
    /// Template of the text.
    pub template: String,
    /// Whether existing issues get it too.
    pub enable_update: bool,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let api_url = block.link("api_url", global.jira_api_url.as_ref());
    let api_url = block.needed(
        api_url,
        "api_url",
        "no api_url is set; set it here, or as global jira_api_url",
    );
    warn_of_endpoint(block, &api_url, |path| path.ends_with("/issue") || path.ends_with("/search"));
    Config {
        http,
        api_url,
        api_type: block.word("api_type", "auto", &["auto", "cloud", "datacenter"]),
        project: block.required("project"),
        summary: text(block, "summary", r#"{{ template "jira.default.summary" . }}"#),
        description: text(block, "description", r#"{{ template "jira.default.description" . }}"#),
        labels: block.texts("labels"),
        priority: block.text("priority", r#"{{ template "jira.default.priority" . }}"#),
        issue_type: block.required("issue_type"),
        reopen_transition: block.text("reopen_transition", ""),
        resolve_transition: block.text("resolve_transition", ""),
        wont_fix_resolution: block.text("wont_fix_resolution", ""),
        reopen_duration: block.duration("reopen_duration", Duration::ZERO),
        fields: fields(block),
    }
}

fn fields(block: &mut Block<'_>) -> Vec<(String, Tree)> {
    block.advise_to_json("fields");
    block.trees("fields")
}

/// Reads a text, or a mapping of `template` and `enable_update`.
fn text(block: &mut Block<'_>, key: &'static str, default: &str) -> IssueText {
    let is_map = block.field(key).is_some_and(|field| matches!(field.node().kind(), Kind::Map(_)));
    if is_map {
        let read = |block: &mut Block<'_>| IssueText {
            template: block.text("template", default),
            enable_update: block.flag("enable_update", true),
        };
        return block
            .sub(key, read)
            .unwrap_or(IssueText { template: String::new(), enable_update: true });
    }
    IssueText { template: block.text(key, default), enable_update: true }
}

const SUMMARY_MAX: TextLimit = TextLimit::utf16(255);
const DESCRIPTION_MAX: TextLimit = TextLimit::utf16(32_767);
/// For the text in a document of API v3, whose JSON counts.
const DOCUMENT_TEXT_MAX: TextLimit = TextLimit { max: 32_000, width: json_bytes };
const LABEL_MAX: TextLimit = TextLimit::utf16(255);
/// Names in the notification log of the key of a group's issue, and of the project for which it was made.
const ISSUE: &str = "issueKey";
const PROJECT: &str = "project";

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Serialize)]
struct Search<'a> {
    fields: [&'static str; 1],
    jql: &'a str,
    #[serde(rename = "maxResults")]
    max_results: u32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SearchResult {
    issues: Vec<Issue>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Issue {
    key: String,
    fields: Option<IssueFields>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct IssueFields {
    status: Option<IssueStatus>,
    labels: Vec<String>,
    resolution: Option<IssueResolution>,
    resolutiondate: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct IssueResolution {
    id: String,
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct IssueStatus {
    #[serde(rename = "statusCategory")]
    category: Category,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Category {
    key: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Transitions {
    transitions: Vec<Transition>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Transition {
    id: String,
    name: String,
}

impl Config {
    fn is_v3(&self) -> bool {
        self.api_url.path().trim_end_matches('/').ends_with("/3")
    }
}

impl Notify for Sender {
    type Config = Config;
    const KEEPS_INCIDENTS: bool = true;
    /// Only a search finds an issue whose response was lost, and the search index lags.
    const PACE: Pace = Pace { after_unknown: Duration::from_secs(15), ..Pace::NONE };
    const STYLED: &[(&str, Part)] = &[("summary", Part::Title), ("description", Part::Body)];

    fn dialect(config: &Config) -> Dialect {
        if config.is_v3() { Dialect::Plain } else { Dialect::Wiki }
    }

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.title("summary", &config.summary.template);
        texts.main("description", &config.description.template, TextFormat::Plain, "");
        for (name, value) in &config.fields {
            texts.tree(&format!("fields.{name}"), value, Previewer::payload);
        }
    }

    /// Finds the group's issue, then creates it, or updates it and its status.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        call.check_wait(&self.client, &self.config.api_url)?;
        let label = format!("ALERT{{{}}}", call.hash());
        let project = call.exact("project", &self.config.project)?;

        // Only the search shows which fields are needed, and a wrong field fails only if it is.
        let fields = self.fields(&call, &label);
        let fields = if call.only_builds() { Ok(fields?) } else { fields };
        let exchange = call.commit(fields.as_ref().map_or(0, RenderedFields::held_bytes))?;

        let key = match self.find(&exchange, &project, &label).await? {
            Some(issue) => {
                let url = self.url(&format!("issue/{}", issue.key));
                let body = json!({"fields": fields?.for_update});
                self.change(&exchange, Method::PUT, url, &body).await?;
                self.transition(&exchange, &issue).await?;
                issue.key
            }
            None if exchange.fires => {
                let body = json!({"fields": fields?.into_new_issue()});
                let answer = self.change(&exchange, Method::POST, self.url("issue"), &body).await?;
                // The issue exists even if the answer breaks off; the search will find it.
                json::read::<Issue>(&answer.body).unwrap_or_default().key
            }
            None => return Ok(Sent::default()),
        };
        let receiver_data = Some(data_of([(ISSUE, key), (PROJECT, project)]));
        Ok(Sent { receiver_data, ..Sent::default() })
    }
}

impl Sender {
    /// The issue of the last notification if it still counts, else one that the search finds. The search lags behind changes,
    /// so it is believed only if none is known.
    async fn find(
        &self,
        exchange: &Exchange<'_>,
        project: &str,
        label: &str,
    ) -> Result<Option<Issue>, SendError> {
        let data = &exchange.batch.receiver_data;
        let kept = kept_text(data, ISSUE).filter(|_| kept_text(data, PROJECT) == Some(project));
        if let Some(key) = kept
            && let Some(issue) = self.read(exchange, key, label).await?
        {
            return Ok(Some(issue));
        }
        let mut found = self.search(exchange, project, label).await?.issues;
        found.retain(|issue| Some(issue.key.as_str()) != kept);
        if let [first, _, ..] = &found[..] {
            warn!(
                group_key = %exchange.context.group_key,
                issue = first.key,
                "several Jira issues match the alert group; using the first one"
            );
        }
        match found.into_iter().next() {
            Some(issue) if kept.is_some() => self.read(exchange, &issue.key, label).await,
            first => Ok(first),
        }
    }

    /// The issue as it is now, if it exists and meets the conditions of the search.
    async fn read(
        &self,
        exchange: &Exchange<'_>,
        key: &str,
        label: &str,
    ) -> Result<Option<Issue>, SendError> {
        let mut url = self.url(&format!("issue/{key}"));
        url.set_query(Some("fields=status,labels,resolution,resolutiondate"));
        let issue: Issue = match self.ask(exchange, Method::GET, url, None::<&()>).await {
            Err(SendError::Refused { reason: FailureReason::ClientError, .. }) => return Ok(None),
            answer => decode(&answer?)?,
        };
        let Some(fields) = &issue.fields else { return Ok(None) };
        let wont_fix = self.config.wont_fix_resolution.to_lowercase();
        let is_declined = !wont_fix.is_empty()
            && fields
                .resolution
                .iter()
                .any(|one| one.id == wont_fix || one.name.to_lowercase() == wont_fix);
        let is_over = match self.reopen_minutes(exchange) {
            Some(minutes) => fields
                .resolutiondate
                .parse()
                .is_ok_and(|at: Timestamp| minutes * 60 < time::since(exchange.now, at).as_secs()),
            None => fields.status.iter().any(|status| status.category.key == "done"),
        };
        // Jira also finds a moved issue by its former key, but refuses our edits in another
        // project.
        let is_ours = issue.key == key && fields.labels.iter().any(|one| one == label);
        Ok((is_ours && !is_declined && !is_over).then_some(issue))
    }

    /// For how long after its end this notification would open an issue again.
    fn reopen_minutes(&self, exchange: &Exchange<'_>) -> Option<u64> {
        let minutes = self.config.reopen_duration.as_secs() / 60;
        (exchange.fires && !self.config.reopen_transition.is_empty() && minutes > 0)
            .then_some(minutes)
    }

    async fn search(
        &self,
        exchange: &Exchange<'_>,
        project: &str,
        label: &str,
    ) -> Result<SearchResult, SendError> {
        let jql = self.jql(exchange, project, label);
        let search = Search { fields: ["status"], jql: &jql, max_results: 2 };
        let answer = self.ask(exchange, Method::POST, self.search_url()?, Some(&search)).await?;
        decode(&answer)
    }

    fn jql(&self, exchange: &Exchange<'_>, project: &str, label: &str) -> String {
        let config = &self.config;
        let mut jql = String::new();
        if !config.wont_fix_resolution.is_empty() {
            let quoted = quoted(&config.wont_fix_resolution);
            let _ = write!(jql, "(resolution is EMPTY or resolution != {quoted}) and ");
        }
        if let Some(minutes) = self.reopen_minutes(exchange) {
            let _ = write!(jql, "(resolutiondate is EMPTY OR resolutiondate >= -{minutes}m) and ");
        } else {
            jql.push_str("statusCategory != Done and ");
        }
        let project = quoted(project);
        let label = quoted(label);
        let _ = write!(
            jql,
            "project={project} and labels={label} order by status ASC,resolutiondate DESC"
        );
        jql
    }

    /// Jira's cloud has its search only in version 3 of the API.
    fn search_url(&self) -> Result<Url, SendError> {
        let base = &self.config.api_url;
        let cloud = match self.config.api_type.as_str() {
            "cloud" => true,
            "datacenter" => false,
            // Service accounts reach Jira Cloud through Atlassian's API gateway.
            _ if base.path().starts_with("/ex/jira/") => true,
            _ => base.host_str().is_some_and(|host| host.ends_with("atlassian.net")),
        };
        if !cloud {
            return Ok(self.url("search"));
        }
        let text = self.url("search/jql").to_string();
        parse_url(&text.replacen("/rest/api/2/", "/rest/api/3/", 1))
    }

    fn url(&self, path: &str) -> Url {
        let mut url = self.config.api_url.clone();
        let base: Vec<&str> = url.path().split('/').filter(|part| !part.is_empty()).collect();
        let path = format!("/{}/{path}", base.join("/"));
        url.set_path(path.trim_start_matches('/'));
        url
    }

    /// Renders each field once, for both an update and a new issue.
    fn fields(&self, call: &Call<'_>, label: &str) -> Result<RenderedFields, SendError> {
        let config = &self.config;
        let may_create = call.fires();
        let mut fields = RenderedFields::default();

        fields.set("project", json!({"key": call.exact("project", &config.project)?}));
        let issue_type = call.exact("issue_type", &config.issue_type)?;
        if !is_blank(&issue_type) {
            fields.set("issuetype", json!({"name": issue_type}));
        } else if may_create {
            let issue_type = json!({"name": call.replaced("issue_type", "Task")});
            fields.only_for_new.insert("issuetype".to_owned(), issue_type);
        }

        if may_create || config.summary.enable_update {
            let summary = one_line(
                &call.required("summary", call.title("summary", &config.summary.template)),
            );
            let summary = json!(call.cut_title("summary", &summary, SUMMARY_MAX));
            fields.part(config.summary.enable_update).insert("summary".to_owned(), summary);
        }
        if (may_create || config.description.enable_update)
            && let Some(description) = self.description(call)
        {
            let part = fields.part(config.description.enable_update);
            part.insert("description".to_owned(), description);
        }

        let mut labels = vec![label.to_owned()];
        for template in &config.labels {
            // A label is one word.
            let word =
                call.optional("labels", template).split_whitespace().collect::<Vec<_>>().join("_");
            labels.extend((!word.is_empty()).then(|| call.cut_value("labels", &word, LABEL_MAX)));
        }
        labels.sort();
        fields.set("labels", json!(labels));
        let priority = one_line(&call.optional("priority", &config.priority));
        if !priority.is_empty() {
            fields.set("priority", json!({ "name": priority }));
        }
        for (name, value) in &config.fields {
            fields.set(&call.exact("fields", name)?, call.tree("fields", value)?);
        }
        Ok(fields)
    }

    /// A text for version 2 of the API, a JSON document for version 3; nothing when empty.
    fn description(&self, call: &Call<'_>) -> Option<Value> {
        let template = &self.config.description.template;
        let mut rendered = call.readable("description", template, TextFormat::Plain);
        // The notice of a truncation cannot precede a JSON document.
        if let RenderedText::Truncated { text, .. } = &mut rendered
            && self.config.is_v3()
            && let Some(document) = parse_document(text)
        {
            *text = text_of(&document);
        }

        let text = rendered.into_body(call, TextFormat::Plain);
        if !self.config.is_v3() {
            let text = call.main_text("description", &text, "", DESCRIPTION_MAX);
            return (!text.is_empty()).then(|| json!(text));
        }
        let text = match parse_document(&text) {
            Some(document) if DESCRIPTION_MAX.fits(&document.to_string()) => {
                return Some(document);
            }
            Some(document) => call.replaced("description", text_of(&document)),
            None => text,
        };
        let text = call.main_text("description", text.trim(), "", DOCUMENT_TEXT_MAX);
        let paragraph = json!({"type": "paragraph", "content": [{"type": "text", "text": text}]});
        (!text.is_empty()).then(|| json!({"type": "doc", "version": 1, "content": [paragraph]}))
    }

    async fn transition(&self, exchange: &Exchange<'_>, issue: &Issue) -> Result<(), SendError> {
        let status = issue.fields.as_ref().and_then(|fields| fields.status.as_ref());
        let Some(status) = status else { return Ok(()) };
        let name = match (exchange.fires, status.category.key == "done") {
            (true, true) => &self.config.reopen_transition,
            (false, false) => &self.config.resolve_transition,
            _ => return Ok(()),
        };
        if name.is_empty() {
            return Ok(());
        }
        let url = self.url(&format!("issue/{}/transitions", issue.key));
        let answer = self.ask(exchange, Method::GET, url.clone(), None::<&()>).await?;
        let known: Transitions = decode(&answer)?;
        let Some(transition) = known.transitions.iter().find(|one| one.name == *name) else {
            let offered = Vec::from_iter(known.transitions.iter().map(|one| &one.name));
            let what = format!(
                "can't find transition {name} for issue {}; Jira offers {offered:?}",
                issue.key
            );
            return Err(SendError::refused(what, FailureReason::Other));
        };
        let body = json!({"transition": {"id": transition.id}});
        self.change(exchange, Method::POST, url, &body).await.map(drop)
    }

    /// Sends a request that changes nothing.
    async fn ask(
        &self,
        exchange: &Exchange<'_>,
        method: Method,
        url: Url,
        body: Option<&impl Serialize>,
    ) -> Result<Answer, SendError> {
        let body = body.map_or_else(|| Ok(Vec::new()), json::body)?;
        self.request(exchange, method, url, body).await.map_err(SendError::certain)
    }

    async fn change(
        &self,
        exchange: &Exchange<'_>,
        method: Method,
        url: Url,
        body: &Value,
    ) -> Result<Answer, SendError> {
        self.request(exchange, method, url, json::body(body)?).await
    }

    async fn request(
        &self,
        exchange: &Exchange<'_>,
        method: Method,
        url: Url,
        body: Vec<u8>,
    ) -> Result<Answer, SendError> {
        let request = Request::json(method, url, body)
            .header(ACCEPT_LANGUAGE, HeaderValue::from_static("en"));
        let answer = exchange.send(&self.client, request).await?;

        check_login(&answer)?;
        answer.check()?;
        Ok(answer)
    }
}

/// The rendered fields of an issue.
#[derive(Default)]
struct RenderedFields {
    for_update: Map<String, Value>,
    /// What an update leaves out, such as the fields without `enable_update`.
    only_for_new: Map<String, Value>,
}

impl RenderedFields {
    fn set(&mut self, name: &str, value: Value) {
        self.for_update.insert(name.to_owned(), value);
    }

    fn part(&mut self, is_updated: bool) -> &mut Map<String, Value> {
        if is_updated { &mut self.for_update } else { &mut self.only_for_new }
    }

    fn into_new_issue(mut self) -> Map<String, Value> {
        self.only_for_new.extend(self.for_update);
        self.only_for_new
    }

    /// Roughly the memory of the fields and of the body that is made of them.
    fn held_bytes(&self) -> usize {
        let values = self.for_update.values().chain(self.only_for_new.values());

        2 * values.map(|value| value.to_string().len()).sum::<usize>()
    }
}

/// Jira serves a request whose login failed as an anonymous one: a search succeeds and finds
/// nothing. Only a header tells.
fn check_login(answer: &Answer) -> Result<(), SendError> {
    let headers = answer.headers.get_all("x-seraph-loginreason").iter();
    let reasons = headers.filter_map(|value| value.to_str().ok()).flat_map(|list| list.split(','));

    for reason in reasons.map(str::trim) {
        if matches!(reason, "AUTHENTICATED_FAILED" | "AUTHENTICATION_DENIED") {
            let what = format!("jira: login failed with status {}: {reason}", answer.status);
            return Err(SendError::refused(what, FailureReason::AuthError));
        }
    }
    Ok(())
}

fn parse_document(text: &str) -> Option<Value> {
    serde_json::from_str(text).ok().filter(Value::is_object)
}

/// The text of a document of API v3, with a line for each block.
fn text_of(node: &Value) -> String {
    match node["content"].as_array() {
        Some(children) => children.iter().map(text_of).collect::<String>() + "\n",
        None => node["text"].as_str().unwrap_or(" ").to_owned(),
    }
}

fn decode<T: serde::de::DeserializeOwned>(answer: &Answer) -> Result<T, SendError> {
    json::read(&answer.body).map_err(|_| answer.unexpected())
}

#[cfg(test)]
pub(super) mod tests {
    use expect_test::expect_file;

    use super::{ISSUE, PROJECT, Sender, data_of, json, kept_text};
    use crate::notify::Notify as _;
    use crate::notify::testing::*;
    use crate::notify::{Batch, SendError, Sent, Settings};

    const CONFIG: &str = r#"jira_configs:
- api_url: SHOWN_URL/rest/api/2
  project: OPS
  issue_type: Bug
  labels: [alertmanager]
  wont_fix_resolution: "Won't Do"
  reopen_transition: Reopen
  reopen_duration: 1h
  resolve_transition: Done
  fields:
    customfield_1: "{{ len .Alerts }}""#;
    const NONE: &str = r#"{"issues":[]}"#;
    pub(crate) const SAMPLES: &[Sample] =
        &[Sample::new("jira", CONFIG, &[(200, NONE), (201, r#"{"key":"OPS-1"}"#)])];

    const OPEN: &str =
        r#"{"issues":[{"key":"OPS-1","fields":{"status":{"statusCategory":{"key":"new"}}}}]}"#;
    const DONE: &str =
        r#"{"issues":[{"key":"OPS-1","fields":{"status":{"statusCategory":{"key":"done"}}}}]}"#;
    const MOVES: &str =
        r#"{"transitions":[{"id":"11","name":"Done"},{"id":"12","name":"Reopen"}]}"#;

    async fn dialogue(batch: &Batch, answers: &[&str]) -> (Result<Sent, SendError>, String) {
        let server = Server::start(answers.iter().map(|body| Reply::json(200, body)));
        let result = send(&server.notifier(CONFIG), batch).await;
        (result, server.seen().iter().map(Seen::dump).collect::<Vec<_>>().join("\n"))
    }

    #[tokio::test]
    async fn a_new_group_makes_an_issue() {
        let (result, requests) = dialogue(&firing(), &[NONE, "{}"]).await;
        result.unwrap();
        expect_file!["../golden/jira-create.txt"].assert_eq(&requests);
    }

    #[tokio::test]
    async fn a_done_issue_is_updated_and_opened_again() {
        let (result, requests) = dialogue(&firing(), &[DONE, "", MOVES, ""]).await;
        result.unwrap();
        expect_file!["../golden/jira-reopen.txt"].assert_eq(&requests);
    }

    #[tokio::test]
    async fn a_resolved_group_ends_its_issue_and_makes_none() {
        let (result, requests) = dialogue(&resolved(), &[OPEN, "", MOVES, ""]).await;
        result.unwrap();
        expect_file!["../golden/jira-resolve.txt"].assert_eq(&requests);
        let (result, requests) = dialogue(&resolved(), &[NONE]).await;
        result.unwrap();
        assert_eq!(requests.matches("HTTP/1.1").count(), 1, "{requests}");
    }

    #[track_caller]
    fn check_search(api_url: &str, api_type: &str, expected: &str) {
        let text = format!(
            "jira_configs:\n- api_url: {api_url}\n  api_type: {api_type}\n  project: P\n  issue_type: T"
        );
        let Settings::Jira(config) = settings(&text) else { panic!("not jira") };
        let sender = Sender::build(&config, &parts()).unwrap();
        assert_eq!(sender.search_url().unwrap().as_str(), expected, "{api_url} {api_type}");
    }

    #[test]
    fn the_cloud_searches_elsewhere() {
        let cloud = "https://x.atlassian.net/rest/api/2";
        check_search(cloud, "auto", "https://x.atlassian.net/rest/api/3/search/jql");
        check_search(
            "https://api.atlassian.com/ex/jira/12/rest/api/2",
            "auto",
            "https://api.atlassian.com/ex/jira/12/rest/api/3/search/jql",
        );
        check_search(cloud, "datacenter", "https://x.atlassian.net/rest/api/2/search");
        check_search(
            "https://jira.test/rest/api/2/",
            "auto",
            "https://jira.test/rest/api/2/search",
        );
        check_search(
            "https://jira.test/rest/api/2",
            "cloud",
            "https://jira.test/rest/api/3/search/jql",
        );
        check_search(
            "https://jira.test/a//rest/api/3",
            "cloud",
            "https://jira.test/a/rest/api/3/search/jql",
        );
    }

    #[tokio::test]
    async fn a_missing_transition_is_final() {
        let offered = r#"{"transitions":[{"id":"1","name":"Close"}]}"#;
        let (result, _) = dialogue(&resolved(), &[OPEN, "", offered]).await;
        let error = result.unwrap_err();
        assert_eq!(
            error.to_string(),
            r#"can't find transition Done for issue OPS-1; Jira offers ["Close"]"#
        );
        assert!(!error.retry());
    }

    #[tokio::test]
    async fn a_search_that_is_cut_off_is_made_again() {
        let text = failure(CONFIG, Reply::json(200, NONE).without_end()).await;
        assert!(text.starts_with("retry other: cannot parse the response"), "{text}");
    }

    #[tokio::test]
    async fn only_a_change_can_have_an_unknown_outcome() {
        let timeout = || Reply::text(504, "");
        let cases = [(vec![timeout()], false), (vec![Reply::json(200, NONE), timeout()], true)];

        for (replies, is_uncertain) in cases {
            let server = Server::start(replies);
            let error = send(&server.notifier(CONFIG), &firing()).await.unwrap_err();
            assert_eq!((error.retry(), error.is_uncertain()), (true, is_uncertain));
        }
    }

    #[tokio::test]
    async fn version_three_gets_a_document() {
        let document = |text: &str| {
            let paragraph =
                json!({"type": "paragraph", "content": [{"type": "text", "text": text}]});
            json!({"type": "doc", "version": 1, "content": [paragraph]})
        };
        let cut = format!("{}… (cut)\n[FIRING:2] DiskFull", "x".repeat(31_970));
        for (description, expected) in [
            (r#"{"type":"doc"}"#.to_owned(), json!({"type": "doc"})),
            ("plain".to_owned(), document("plain")),
            (document(&"x".repeat(40_000)).to_string(), document(&cut)),
        ] {
            let server = Server::start([Reply::json(200, NONE)]);
            let config =
                format!("{}\n  description: '{description}'", CONFIG.replace("api/2", "api/3/"));
            send(&server.notifier(&config), &firing()).await.unwrap();
            assert_eq!(server.seen()[1].json()["fields"]["description"], expected);
        }
    }

    #[tokio::test]
    async fn labels_are_words_and_an_issue_has_a_type() {
        let server = Server::start([Reply::json(200, NONE)]);
        let config = CONFIG
            .replace("alertmanager", "'', 'a b'")
            .replace("Bug", "'{{ .CommonLabels.type }}'");
        send(&server.notifier(&config), &firing()).await.unwrap();
        let fields = &server.seen()[1].json()["fields"];
        assert_eq!(fields["labels"].as_array().unwrap()[1..], ["a_b"]);
        assert_eq!(fields["issuetype"]["name"], "Task");
    }

    #[tokio::test]
    async fn the_kept_issue_counts_and_not_what_the_search_still_says() {
        let ours = format!("ALERT{{{}}}", crate::notify::group_id(&context().group_key));
        let issue = |label: &str, status: &str, resolution: &str, hour: &str| {
            let fields = json!({
                "labels": [label],
                "status": {"statusCategory": {"key": status}},
                "resolution": (status == "done").then(|| json!({"name": resolution})),
                "resolutiondate": (status == "done").then(|| format!("2024-05-01T{hour}:00:00.000+0200")),
            });
            Reply::json(200, &json!({"key": "OPS-1", "fields": fields}).to_string())
        };
        let elsewhere = json!({"key": "DB-7", "fields": {"labels": [ours]}}).to_string();
        let (moved, anew) = (["", MOVES], [OPEN, r#"{"key":"OPS-2"}"#]);
        for (mut batch, issue, answers, expected) in [
            (firing(), issue(&ours, "new", "", ""), moved, "GET PUT OPS-1"),
            (resolved(), issue(&ours, "new", "", ""), moved, "GET PUT GET POST OPS-1"),
            (firing(), issue(&ours, "done", "Done", "12"), moved, "GET PUT GET POST OPS-1"),
            (firing(), issue(&ours, "done", "Done", "11"), anew, "GET POST POST OPS-2"),
            (firing(), issue(&ours, "done", "Won't Do", "12"), anew, "GET POST POST OPS-2"),
            (firing(), issue("other", "new", "", ""), anew, "GET POST POST OPS-2"),
            (firing(), Reply::json(200, &elsewhere), anew, "GET POST POST OPS-2"),
            (firing(), Reply::json(404, "{}"), anew, "GET POST POST OPS-2"),
        ] {
            batch.receiver_data = data_of([(ISSUE, "OPS-1".into()), (PROJECT, "OPS".into())]);
            let server = Server::start(
                [issue].into_iter().chain(answers.map(|body| Reply::json(200, body))),
            );
            let data = send(&server.notifier(CONFIG), &batch).await.unwrap().receiver_data.unwrap();
            let seen = server.seen();
            let methods = seen.iter().filter_map(|seen| seen.line.split(' ').next());
            assert_eq!(Vec::from_iter(methods.chain(kept_text(&data, ISSUE))).join(" "), expected);
        }
    }

    #[tokio::test]
    async fn an_anonymous_answer_after_a_failed_login_is_a_failure() {
        for (status, reason, expected) in [
            (200, "OK", None),
            (200, "AUTHENTICATED_FAILED", Some("authError")),
            (200, "OUT, AUTHENTICATION_DENIED", Some("authError")),
            (404, "AUTHENTICATED_FAILED", Some("authError")),
        ] {
            let reply = Reply::json(status, NONE).with_header("X-Seraph-LoginReason", reason);
            let server = Server::start([reply]);

            let result = send(&server.notifier(CONFIG), &resolved()).await;
            assert_eq!(result.err().map(|error| error.reason().as_str()), expected, "{reason}");
        }
    }
}
