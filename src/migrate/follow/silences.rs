//! Silences of an Alertmanager copied to a node while both run: new ones are made, ended ones end.

use std::collections::HashMap;

use serde_json::{Value, json};
use tocsin_core::silence::rules::{COPIED_CHANGE, COPY_OF};

use super::Follower;

impl Follower {
    pub(super) async fn copy_silences(&self) -> Result<(), String> {
        let there: Vec<Value> = self.new.get("silences").await?;

        let by_id = HashMap::<_, _>::from_iter(there.iter().map(|silence| (id(silence), silence)));
        let mut by_original = HashMap::<_, Vec<_>>::new();
        for copy in &there {
            let original = copy["annotations"][COPY_OF].as_str();
            by_original.entry(original).or_default().push(copy);
        }

        for silence in &self.old.get::<Vec<Value>>("silences").await? {
            let copies = by_original.get(&Some(id(silence))).map_or(&[][..], Vec::as_slice);

            // Both URLs lead to one cluster, or the node has imported the silence.
            let same = by_id.get(id(silence));
            let is_there = same.is_some_and(|same| {
                silence["annotations"][COPY_OF].is_string()
                    || (copies.is_empty() && same["updatedAt"] == silence["updatedAt"])
            });

            let copies = same.filter(|_| copies.is_empty()).map_or(copies, std::slice::from_ref);
            if !is_there && let Err(error) = self.keep_in_step(silence, copies).await {
                self.say(&format!("warning: {}: {error}", id(silence)));
            }
        }
        Ok(())
    }

    /// A copy that somebody ended stays ended, until the original is changed.
    async fn keep_in_step(&self, silence: &Value, copies: &[&Value]) -> Result<(), String> {
        let old = id(silence);
        let is_known = |copy: &&Value| copy["annotations"][COPIED_CHANGE] == silence["updatedAt"];
        if lives(silence) && !copies.iter().any(|copy| lives(copy) || is_known(copy)) {
            self.say(&format!(
                "created {} as a copy of {old}",
                self.new.save_silence(&copy_of(silence)).await?
            ));
        }
        for copy in copies.iter().filter(|copy| lives(copy)) {
            if !lives(silence) {
                self.new.expire_silence(id(copy)).await?;
                self.say(&format!("expired {}, the copy of {old}", id(copy)));
            } else if copy["annotations"][COPIED_CHANGE] != silence["updatedAt"] {
                let mut body = copy_of(silence);
                body["id"] = copy["id"].clone();
                if copy["status"]["state"] == "active" {
                    // With another start it would be another silence.
                    body["startsAt"] = copy["startsAt"].clone();
                }
                self.say(&format!(
                    "updated {}, the copy of {old}",
                    self.new.save_silence(&body).await?
                ));
            }
        }
        Ok(())
    }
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
