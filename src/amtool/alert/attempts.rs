//! Who was notified of a group, from the history that a node of Tocsin keeps; upstream's servers keep none.

use std::collections::HashMap;
use std::fmt::Write as _;

use tocsin_core::attempts::FIRST_KEPT;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher};
use tocsin_core::nflog::integration_name;
use tocsin_node::shapes::{Attempt, GroupAttempts};

use super::index::indexed;
use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;

/// What the server remembers, by group key; `None` when it keeps no history.
pub(super) struct AttemptsByGroup(Option<HashMap<String, Vec<GroupAttempts>>>);

impl AttemptsByGroup {
    /// Asks for at least the groups with these labels.
    /// # Errors
    /// When there is no answer.
    pub(super) async fn ask(client: &Client, groups: &[Labels]) -> Result<Self, Failure> {
        let matchers = common(groups);
        let query: Vec<(&str, &str)> = matchers.iter().map(|text| ("filter", &**text)).collect();
        let found: Option<Vec<GroupAttempts>> = client.find("/history", &query).await?;

        Ok(Self(found.map(|all| indexed(all.into_iter().map(|one| (one.group_key.clone(), one))))))
    }

    /// Whether the server keeps a history.
    pub(super) fn is_known(&self) -> bool {
        self.0.is_some()
    }

    /// What was sent to that receiver for that group. Attempts that failed alike one after the other are one line.
    pub(super) fn lines(&self, group_key: &str, receiver: &str, context: &Context<'_>) -> String {
        let Some(all) = &self.0 else { return String::new() };
        let mut text = String::new();
        let of_group = all.get(group_key).into_iter().flatten();
        for group in of_group.filter(|one| one.receiver == receiver) {
            let by = integration_name(&group.integration, group.index);
            let gap = if group.dropped == 0 { 0 } else { FIRST_KEPT.min(group.attempts.len()) };
            let (first, last) = group.attempts.split_at(gap);
            let lines = |part: &[Attempt]| -> Vec<_> {
                part.chunk_by(is_alike).map(|alike| line(alike, context)).collect()
            };
            let dropped =
                (gap != 0).then(|| format!("{} more attempts (details not stored)", group.dropped));
            let failing = group
                .failing_since
                .as_ref()
                .map(|since| format!("failing since {}", context.date(since)));
            for line in lines(first).into_iter().chain(dropped).chain(lines(last)).chain(failing) {
                let _ = writeln!(text, "    {by}: {line}"); // A String takes everything.
            }
        }
        if text.is_empty() {
            text.push_str("    no notification in the last 24 hours\n");
        }
        text
    }
}

fn is_alike(one: &Attempt, next: &Attempt) -> bool {
    one.result != "sent" && (&one.result, &one.text) == (&next.result, &next.text)
}

/// Attempts that are alike, of which there is at least one.
fn line(alike: &[Attempt], context: &Context<'_>) -> String {
    let (Some(first), Some(last)) = (alike.first(), alike.last()) else { return String::new() };
    let Attempt { node, reason, text, firing, resolved, .. } = last;
    let at = context.date(&last.at);
    let times = match alike.len() {
        1 => String::new(),
        count => format!(" {count} times since {}, last", context.date(&first.at)),
    };
    let end = match last.result.as_str() {
        "sent" => {
            let note = if text.is_empty() { String::new() } else { format!("; {text}") };
            let verb = if last.is_dry_run { "would have been sent" } else { "sent" };
            return format!(
                "{verb} at {at} by node {node}: {reason}, {firing} firing, {resolved} resolved{note}"
            );
        }
        "retried" => "will retry",
        _ => "not retried until the next group_interval",
    };
    format!("failed{times} at {at} on node {node}, {end}: {text}")
}

/// Matchers of the labels that all groups have.
fn common(groups: &[Labels]) -> Vec<String> {
    let Some((first, rest)) = groups.split_first() else { return Vec::new() };
    first
        .iter()
        .filter(|(name, value)| rest.iter().all(|labels| labels.get(name) == *value))
        .filter_map(|(name, value)| Matcher::new(name, MatchOp::Equal, value).ok())
        .map(|matcher| matcher.to_string())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_all_groups_have_is_asked_for() {
        let groups = [
            Labels::from([("alertname", "Down \"x\""), ("team", "db")]),
            Labels::from([("alertname", "Down \"x\""), ("team", "web")]),
        ];
        assert_eq!(common(&groups), [r#"alertname="Down \"x\"""#]);
        assert_eq!(common(&groups[..1]).len(), 2);
        assert!(common(&[groups[0].clone(), Labels::default()]).is_empty());
    }
}
