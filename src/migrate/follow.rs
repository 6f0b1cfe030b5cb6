//! Silences of an Alertmanager copied to a node while both run: new ones are made, ended ones end.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use tocsin_core::silence::rules::{COPIED_CHANGE, COPY_OF};
use tocsin_node::block::http::HttpConfig;
use tocsin_node::client::{Client, Request, report};
use url::{Position, Url};

use super::say;

/// Time between two looks.
const PERIOD: Duration = Duration::from_secs(10);

/// Copies until it is ended from outside; an outage of either side is reported and waited out.
/// # Errors
/// Why it cannot begin.
pub(super) fn run(old: &str, new: &str) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    runtime.block_on(async {
        let http = Client::new(&HttpConfig::default()).map_err(|error| report(&error))?;
        let api = |base: &str| format!("{}/api/v2", base.trim_end_matches('/'));
        let follower = Follower { http, old: api(old), new: api(new) };
        follower.begin().await?;
        say(&format!(
            "following silences of {old} to {new}, every {PERIOD:?}; press Ctrl-C to stop"
        ));
        loop {
            if let Err(error) = follower.step().await {
                say(&format!("warning: {error}"));
            }
            tokio::time::sleep(PERIOD).await;
        }
    })
}

struct Follower {
    http: Client,
    old: String,
    new: String,
}

impl Follower {
    /// Both sides must answer, and the new one must keep annotations: else each look would make another copy.
    async fn begin(&self) -> Result<(), String> {
        self.get(&self.old, "status").await?;
        let status = self.get(&self.new, "status").await?;
        let version = status["versionInfo"]["version"].as_str().unwrap_or("");
        match version.contains("+tocsin.") {
            true => Ok(()),
            false => Err(format!("--to must be a Tocsin node, {} has version {version}", self.new)),
        }
    }

    async fn step(&self) -> Result<(), String> {
        let there = self.get(&self.new, "silences").await?;
        for silence in list(&self.old, &self.get(&self.old, "silences").await?)? {
            let is_copy = |copy: &&Value| copy["annotations"][COPY_OF] == silence["id"];
            let copies: Vec<_> = list(&self.new, &there)?.iter().filter(is_copy).collect();
            if let Err(error) = self.keep_in_step(silence, &copies).await {
                say(&format!("warning: {}: {error}", id(silence)));
            }
        }
        Ok(())
    }

    /// A copy that somebody ended stays ended, until the original is changed.
    async fn keep_in_step(&self, silence: &Value, copies: &[&Value]) -> Result<(), String> {
        let old = id(silence);
        let is_known = |copy: &&Value| copy["annotations"][COPIED_CHANGE] == silence["updatedAt"];
        if lives(silence) && !copies.iter().any(|copy| lives(copy) || is_known(copy)) {
            say(&format!("created {} as a copy of {old}", self.post(&copy_of(silence)).await?));
        }
        for copy in copies.iter().filter(|copy| lives(copy)) {
            if !lives(silence) {
                self.expire(id(copy)).await?;
                say(&format!("expired {}, the copy of {old}", id(copy)));
            } else if copy["annotations"][COPIED_CHANGE] != silence["updatedAt"] {
                let mut body = copy_of(silence);
                body["id"] = copy["id"].clone();
                if copy["status"]["state"] == "active" {
                    // With another start it would be another silence.
                    body["startsAt"] = copy["startsAt"].clone();
                }
                say(&format!("updated {}, the copy of {old}", self.post(&body).await?));
            }
        }
        Ok(())
    }

    async fn get(&self, api: &str, what: &str) -> Result<Value, String> {
        self.ask(Method::GET, &format!("{api}/{what}"), None).await
    }

    async fn post(&self, body: &Value) -> Result<String, String> {
        let made = self.ask(Method::POST, &format!("{}/silences", self.new), Some(body)).await?;
        Ok(made["silenceID"].as_str().unwrap_or("").to_owned())
    }

    async fn expire(&self, id: &str) -> Result<(), String> {
        self.ask(Method::DELETE, &format!("{}/silence/{id}", self.new), None).await.map(drop)
    }

    /// What a successful answer holds: nothing, or a JSON document.
    async fn ask(&self, method: Method, url: &str, body: Option<&Value>) -> Result<Value, String> {
        let url = Url::parse(url).map_err(|error| format!("address of a server: {error}"))?;
        let what = format!("{method} {}", &url[Position::BeforeHost..]);
        let failed = |why: String| format!("{what}: {why}");
        let request = match body {
            Some(body) => Request::json(method, url, body.to_string()),
            None => Request::new(method, url),
        };
        let answer = self.http.fetch(request).await.map_err(|error| failed(report(&error)))?;
        if !answer.success() {
            return Err(failed(format!("HTTP {}", answer.status)));
        }
        if answer.body.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&answer.body).map_err(|error| failed(error.to_string()))
    }
}

fn list<'a>(api: &str, silences: &'a Value) -> Result<&'a Vec<Value>, String> {
    silences.as_array().ok_or_else(|| format!("{api}/silences: not a list"))
}

fn id(silence: &Value) -> &str {
    silence["id"].as_str().unwrap_or("")
}

fn lives(silence: &Value) -> bool {
    silence["status"]["state"] != "expired"
}

/// What its creator wrote, and where it is from.
fn copy_of(silence: &Value) -> Value {
    let keys = ["matchers", "startsAt", "endsAt", "createdBy", "comment"];
    let mut copy: Value =
        keys.iter().map(|key| ((*key).to_owned(), silence[*key].clone())).collect();
    copy["annotations"] = json!({COPY_OF: silence["id"], COPIED_CHANGE: silence["updatedAt"]});
    copy
}
