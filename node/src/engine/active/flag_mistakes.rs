//! Flags that name receivers, checked against a configuration.

use crate::config::Config;
use crate::options::Options;

/// One line for each name that cannot work.
pub(super) fn find(config: &Config, options: &Options) -> Vec<String> {
    let receiver = |name: &str| config.receivers.iter().find(|receiver| *receiver.name == *name);
    let unknown = |flag: &str, name: &str| {
        let hint = "add it under `receivers`, or correct the flag";
        let team = name.split_once('/').map(|(team, _)| team);
        // The team's finding says why its receivers are missing.
        let is_explained = config.teams.problems.iter().any(|one| Some(&*one.team) == team);
        (receiver(name).is_none() && !is_explained)
            .then(|| format!("{flag}: no receiver is named {name:?}; {hint}"))
    };

    let mut lines = Vec::new();
    for rule in &options.notify_fallbacks {
        let flag = format!("--notify.fallback={rule}");
        let names = rule.receiver.iter().chain(&rule.fallback);
        lines.extend(names.filter_map(|name| unknown(&flag, name)));

        if rule
            .fallback
            .as_deref()
            .and_then(receiver)
            .is_some_and(|one| one.integrations.is_empty())
        {
            let hint = "to disable the fallback, leave the value after = empty";
            lines.push(format!("{flag}: the fallback has no integrations; {hint}"));
        }
    }

    let names = options.notify_escalation_receivers.iter();
    lines.extend(names.filter_map(|name| unknown("--notify.escalation-receiver", name)));
    lines
}
