//! An import is a copy, and an edit changes only what the person has changed.

use serde_json::{Value, json};

use super::forms::{DAY, start, submit, unexpired, value_of};
use crate::harness::node::Node;
use crate::harness::{from_now, http};

fn entry(rack: &str, author: &str, (from_day, to_day): (i64, i64)) -> Value {
    json!({
        "matchers": [{"name": "rack", "value": rack, "isRegex": false}],
        "startsAt": from_now(from_day * DAY), "endsAt": from_now(to_day * DAY),
        "createdBy": author, "comment": "move", "annotations": {"ticket": author},
    })
}

fn import(node: &Node, entries: &[Value]) -> http::Answer {
    submit(node.port, "/silences/import", &[("json", &json!(entries).to_string()), ("do", "save")])
}

/// What a copy must keep of each silence.
fn contents(silences: &[Value]) -> Vec<String> {
    let content = |one: &Value| {
        let second = |name: &str| one[name].as_str().expect("a time")[..19].to_owned();
        let (rack, author) = (&one["matchers"][0]["value"], &one["createdBy"]);

        format!(
            "{rack} {author} {} {} {}",
            one["annotations"],
            second("startsAt"),
            second("endsAt")
        )
    };

    let mut all = Vec::from_iter(silences.iter().map(content));
    all.sort();
    all
}

#[test]
fn only_an_entry_that_its_authors_silence_covers_is_skipped() {
    let node = start();
    let stored = [entry("a", "ann", (4, 5)), entry("b", "ann", (1, 6))];
    for silence in &stored {
        assert_eq!(node.post("/api/v2/silences", silence).status, 200);
    }

    let copied = [entry("a", "ann", (2, 5)), entry("a", "bob", (2, 5)), entry("b", "bob", (2, 5))];
    let skipped = [entry("b", "ann", (2, 5)), entry("c", "ann", (-2, -1)), copied[0].clone()];
    for _ in 0..2 {
        import(&node, &[&copied[..], &skipped].concat());
    }

    assert_eq!(contents(&unexpired(&node)), contents(&[&stored[..], &copied].concat()));
}

#[test]
fn a_file_restores_the_silences_that_were_expired_by_mistake() {
    let node = start();
    let entries = [entry("a", "ann", (1, 2)), entry("b", "ann", (1, 2))];

    for _ in 0..3 {
        import(&node, &entries);
        assert_eq!(contents(&unexpired(&node)), contents(&entries));

        let id = unexpired(&node)[0]["id"].as_str().expect("an ID").to_owned();
        submit(node.port, &format!("/silences/{id}"), &[("do", "expire")]);
        assert_eq!(unexpired(&node).len(), 1);
    }
}

#[test]
fn an_import_takes_thousands_of_entries_and_names_a_wrong_one() {
    let node = start();

    // As in a real export, most silences have ended.
    let days = |rack| if rack < 200 { (1, 2) } else { (-2, -1) };
    let entries = (0..5_100).map(|rack| entry(&rack.to_string(), "ann", days(rack)));
    let entries = Vec::from_iter(entries.chain([entry("backwards", "ann", (2, 1))]));

    let page = import(&node, &entries).body;
    assert!(page.contains("200 were imported") && page.contains("must be before end time"));
    assert_eq!(unexpired(&node).len(), 200);
}

#[test]
fn an_edit_keeps_the_lines_of_a_text_that_was_not_touched() {
    let node = start();
    let mut silence = entry("a", "ann", (0, 1));
    silence["comment"] = json!("line 1\r\nline 2\n");
    assert_eq!(node.post("/api/v2/silences", &silence).status, 200);

    let edit = |comment: Option<&str>| {
        // An edit in a later second than the start replaces the silence.
        let path = format!("/silences/{}/edit", unexpired(&node)[0]["id"].as_str().expect("an ID"));
        let page = node.page(&path);
        let shown = value_of(&page, "comment");
        let original = value_of(&node.get(&path), "original").replace("&#34;", "\"");
        let fields = [
            ("name", "rack"),
            ("op", "="),
            ("value", "a"),
            ("length", "3h"),
            ("creator", "ann"),
            ("comment", comment.unwrap_or(&shown)),
            ("original", &original),
            ("do", "save"),
        ];

        assert_eq!(submit(node.port, &path, &fields).status, 303);
        unexpired(&node)[0]["comment"].clone()
    };

    assert_eq!(edit(None), silence["comment"]);
    assert_eq!(edit(Some("another plan")), "another plan");
}

#[test]
fn an_imported_acknowledgement_gives_no_alert_a_second_owner() {
    let node = start();
    super::forms::fire(&node, &[json!({"alertname": "Down"})]);
    assert_eq!(node.amtool("alert ack Down --author=ann").0, Some(0));
    let export = unexpired(&node);

    assert_eq!(node.amtool("alert ack Down --author=bob --take-over").0, Some(0));
    import(&node, &export);

    let owners = Vec::from_iter(unexpired(&node).iter().map(|one| one["createdBy"].clone()));
    assert_eq!(owners, ["bob"]);
}
