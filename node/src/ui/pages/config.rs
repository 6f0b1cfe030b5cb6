//! `/config`: the configuration in effect, and how the file on disk differs from it.

use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use http::Response;
use tocsin_service::host::Job;
use tocsin_service::web::Body;

use crate::app::{App, HttpRequest};
use crate::config::teams::{Earlier, load_with};
use crate::config::{Config, LOAD_DEADLINE, LOADING, Mistakes};
use crate::health::called;
use crate::ui::parts::frame::{Frame, page as answer};

/// Pairs of lines that are compared at most; with more, the page says only that there are changes.
const PAIRS_MAX: usize = 4_000_000;

/// The page does not wait longer for the file on disk.
const COMPARISON_MAX: Duration = Duration::from_secs(10);

#[derive(Template)]
#[template(path = "config.html", whitespace = "minimize")]
struct ConfigPage {
    f: Frame,
    lines: Vec<String>,
    warnings: Vec<String>,
    file: String,
    /// The nodes whose last reload failed, with their mistakes.
    failed: Vec<(String, Vec<String>)>,
    /// A note about the file on disk; empty if it is the loaded one.
    disk: String,
    /// Lines that a reload would remove, with `-`, and add, with `+`.
    changes: String,
}

pub(crate) async fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let config = app.engine.config();
    let (loaded, path) = (Arc::clone(&config), app.engine.options().config_file.clone());
    let features = app.engine.options().features;
    let teams = app.engine.options().teams.clone();
    let earlier = Earlier::InUse { versions: config.teams.last_valid(), held: Vec::new() };

    let work = move || compare(&loaded, load_with(&path, &teams, features, &earlier));
    let compared = Job::new(LOADING, LOAD_DEADLINE, work).run();
    let (disk, changes) = match tokio::time::timeout(COMPARISON_MAX, compared).await {
        Ok(Ok(compared)) => compared,
        _ => ("The file on disk does not respond in time.".to_owned(), String::new()),
    };

    let (view, failed) = (app.engine.cluster().view(), app.engine.failed_reloads());
    answer(
        request,
        &ConfigPage {
            f: Frame::new(app, request, "status", "cluster"),
            lines: config.original.lines().map(str::to_owned).collect(),
            warnings: config.warnings.iter().map(|warning| warning.headline()).collect(),
            file: app.engine.options().config_file.display().to_string(),
            failed: failed.into_iter().map(|(node, lines)| (called(&view, &node), lines)).collect(),
            disk,
            changes,
        },
    )
}

/// The note about the file on disk, and the changed lines.
fn compare(loaded: &Config, disk: Result<Config, Mistakes>) -> (String, String) {
    let disk = match disk {
        Ok(disk) if disk.file_hash == loaded.file_hash => return Default::default(),
        Ok(disk) => disk,
        Err(mistakes) => {
            let text = format!("The file on disk could not be loaded now: {}", mistakes.summary());
            return (text, String::new());
        }
    };
    let text = "The file on disk has changed since it was loaded. A reload puts it into effect.";
    if disk.original == loaded.original {
        return (format!("{text} Only secrets, comments or layout differ."), String::new());
    }
    let [old, new] = [loaded, &disk].map(|config| config.original.lines().collect::<Vec<_>>());
    (text.to_owned(), changes(&old, &new))
}

/// The lines that are not in both texts, by the longest common subsequence.
fn changes(old: &[&str], new: &[&str]) -> String {
    let same = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let (old, new) = (&old[same..], &new[same..]);
    let same = old.iter().rev().zip(new.iter().rev()).take_while(|(a, b)| a == b).count();
    let (old, new) = (&old[..old.len() - same], &new[..new.len() - same]);
    if old.len().saturating_mul(new.len()) > PAIRS_MAX {
        return String::new();
    }
    // Length of the longest common subsequence of the remaining lines.
    let mut common = vec![vec![0_u32; new.len() + 1]; old.len() + 1];
    for (i, a) in old.iter().enumerate().rev() {
        for (j, b) in new.iter().enumerate().rev() {
            common[i][j] = if a == b {
                common[i + 1][j + 1] + 1
            } else {
                common[i + 1][j].max(common[i][j + 1])
            };
        }
    }
    let (mut i, mut j, mut out) = (0, 0, String::new());
    while i < old.len() || j < new.len() {
        if i < old.len() && j < new.len() && old[i] == new[j] {
            (i, j) = (i + 1, j + 1);
        } else if j == new.len() || (i < old.len() && common[i + 1][j] >= common[i][j + 1]) {
            out += &format!("- {}\n", old[i]);
            i += 1;
        } else {
            out += &format!("+ {}\n", new[j]);
            j += 1;
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_that_differ_are_changes() {
        for (old, new, expected) in [
            ("a b c", "a b c", ""),
            ("a b c", "a x c", "- b\n+ x\n"),
            ("a b c d", "b c d e", "- a\n+ e\n"),
            ("", "a", "+ a\n"),
            ("a a b", "a b", "- a\n"),
        ] {
            let lines = |text: &'static str| text.split_whitespace().collect::<Vec<_>>();
            assert_eq!(changes(&lines(old), &lines(new)), expected, "{old} → {new}");
        }
    }
}
