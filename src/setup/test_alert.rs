//! The setup's test alert. Its silence must reach every node first, so that nobody is notified.

use std::process::{Command, Stdio};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::{note, own_program, wait_until, warn};

const REPLICATION_WAIT_MAX: Duration = Duration::from_secs(10);

/// The first URL receives the alert.
pub(super) fn run(urls: &[&str]) {
    let url = urls[0];
    let label = format!("tocsin_setup={}-{}", Timestamp::now().as_second(), std::process::id());

    let comment = "--comment=tocsin-setup checks whether alerts arrive";
    let add = ["silence", "add", &label, comment, "--author=tocsin-setup", "--duration=10m"];
    let Some(silence) = amtool(url, &add) else {
        warn("no test alert was sent, because the silence that mutes it could not be created");
        return;
    };

    send(urls, &label);
    if amtool(url, &["silence", "expire", &silence]).is_none() {
        warn(&format!("the silence {silence} could not be expired; it ends in 10 minutes"));
    }
}

fn send(urls: &[&str], label: &str) {
    if !is_everywhere(urls, "silence", &[label]) {
        warn(
            "no test alert was sent, because its silence did not reach every node and someone \
             could have been notified",
        );
        return;
    }

    let add = ["alert", "add", "alertname=TocsinSetup", label];
    if amtool(urls[0], &add).is_none() {
        warn("the test alert could not be posted; run `tocsin doctor` to find the cause");
        return;
    }
    is_everywhere(urls, "alert", &["--silenced", label]);

    let now = Timestamp::now();
    let start = format!("--start={:.0}", now - SignedDuration::from_mins(1));
    let end = format!("--end={now:.0}");
    amtool(urls[0], &[&add[..], &[&start, &end]].concat());
}

fn is_everywhere(urls: &[&str], noun: &str, filter: &[&str]) -> bool {
    let query = [&[noun, "query", "--output=json"], filter].concat();
    let mut count = 0;
    for url in urls {
        if wait_until(REPLICATION_WAIT_MAX, || has_results(url, &query)) {
            count += 1;
        } else {
            warn(&format!(
                "the test {noun} did not reach {url}; run `tocsin doctor` to find the cause"
            ));
        }
    }

    note(&format!("the test {noun} is visible on {count} of {} hosts", urls.len()));
    count == urls.len()
}

fn has_results(url: &str, query: &[&str]) -> bool {
    let list = amtool(url, query).and_then(|json| serde_json::from_str(&json).ok());
    list.is_some_and(|list: Vec<serde_json::Value>| !list.is_empty())
}

/// The output, or `None` after a failure. amtool has its own timeout.
fn amtool(url: &str, words: &[&str]) -> Option<String> {
    let mut command = Command::new(own_program().ok()?);
    command.args(["amtool", &format!("--alertmanager.url={url}")]).args(words);
    if !words.contains(&"query") {
        command.stderr(Stdio::inherit());
    }

    let output = command.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
