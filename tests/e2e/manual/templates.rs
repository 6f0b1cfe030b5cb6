//! The template reference has every function, field and built-in template, and true examples.

use jiff::Timestamp;
use tocsin_node::message::{Alert, AlertStatus, Data, Group, Kv, Templates};

use super::reference::{Names, assert_same, first_column, literal, quoted_words, rows, section};
use super::{blocks, page};
use crate::harness::tocsin::tocsin;

const PAGE: &str = "reference/templates.md";

#[test]
fn reference_has_every_function() {
    let templates = Templates::load(&[]).unwrap();
    let parses = |name: &str| templates.check(&format!("{{{{ 0 | {name} }}}}")).is_ok();

    let functions = names_where(|name| !name.contains('.') && parses(name));
    assert_same("functions", &documented("## Functions"), &functions);
}

#[test]
fn reference_has_every_built_in_template() {
    let error_of = renderer();
    let is_defined = |name: &str| {
        let call = format!("{{{{ template {name:?} . }}}}");
        !error_of(&call).contains("not defined")
    };

    // Each file is also a template, which has no output.
    let templates = names_where(|name| !name.contains(".tmpl") && is_defined(name));
    assert_same("templates", &documented("## Built-in templates"), &templates);
}

#[test]
fn reference_has_every_field_and_method() {
    let error_of = renderer();
    let candidates =
        names_where(|name| name.starts_with(char::is_uppercase) && !name.contains('.'));

    for (heading, value) in [
        ("### Notification", "$"),
        ("### Alert list", ".Alerts"),
        ("### Alert", "(index .Alerts 0)"),
        ("### Label set", ".CommonLabels"),
        ("### Pair list", ".CommonLabels.SortedPairs"),
        ("### Pair", "(index .CommonLabels.SortedPairs 0)"),
        ("### String list", ".CommonLabels.Names"),
        ("### Time", "now"),
        ("### Duration", "(since now)"),
    ] {
        // Only fields and methods give these errors for surplus arguments; label names do not.
        let exists = |member: &String| {
            let error = error_of(&format!("{{{{ {value}{member} 1 2 3 4 }}}}"));
            error.contains("wrong number of args") || error.contains("cannot be invoked")
        };

        let members = candidates.iter().map(|name| format!(".{name}")).filter(exists);
        assert_same(heading, &documented(heading), &members.collect());
    }
}

#[test]
fn examples_give_their_documented_results() {
    let page = page(PAGE);
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("data.json"), &blocks(&page, "json")[0]).unwrap();

    let rows = rows(&page);
    let (examples, results): (Vec<_>, Vec<_>) = rows
        .iter()
        .filter(|row| row.len() == 4)
        .map(|row| (literal(&row[2]).unwrap(), literal(&row[3]).unwrap()))
        .unzip();
    assert!(!examples.is_empty());

    let output = tocsin()
        .current_dir(&directory)
        .args(["amtool", "template", "render", "--template.glob=*.tmpl"])
        .args(["--template.data=data.json", "--template.text"])
        .arg(format!("{{{{ $alert := index .Alerts 0 }}}}{}", examples.join("\n")))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let rendered = String::from_utf8(output.stdout).unwrap();
    let mut lines = rendered.lines();
    for (example, result) in examples.iter().zip(results) {
        assert_eq!(lines.next(), Some(result), "{example}");
    }
}

fn documented(heading: &str) -> Names {
    first_column(section(&page(PAGE), heading))
}

fn names_where(holds: impl Fn(&str) -> bool) -> Names {
    let mut names = quoted_words(&["node/template/src", "node/src/message"]);
    names.retain(|name| holds(name));
    names
}

/// A function that renders a template for one alert and returns the error, or an empty string.
fn renderer() -> impl Fn(&str) -> String {
    let alert = Alert {
        status: AlertStatus::Firing,
        labels: Kv::from_iter([("alertname", "DiskFull")]),
        annotations: Kv::default(),
        starts_at: Timestamp::UNIX_EPOCH.into(),
        ends_at: None,
        generator_url: String::new(),
        fingerprint: String::new(),
    };
    let data = Data::new(&Group::default(), vec![alert], "");
    let rendering = Templates::load(&[]).expect("built in").over(&data, Timestamp::UNIX_EPOCH);

    move |text| rendering.text(text).err().map_or_default(|error| error.to_string())
}
