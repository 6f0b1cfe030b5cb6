//! Posted forms, and the silences and commands that follow from them.

use tocsin_core::matcher::Mode;

use super::command::amtool;
use super::fields::{SilenceForm, raw, read};
use super::save::input;
use crate::app::Query;
use crate::ui::parts::params::TOO_COSTLY;

const NOW: &str = "2026-11-24T14:00:00Z";

fn sent(text: &str) -> SilenceForm {
    read(&Query::parse(text), Mode::Fallback, None, NOW.parse().unwrap())
}

#[test]
fn a_pasted_matcher_fills_its_row_and_a_broken_one_is_a_mistake() {
    let form = sent("length=1h&name={a=~\"b.*\",c=d}&op=%3D&value=&name=e&op=%3D&value=f%3Dg");
    let rows = Vec::from_iter(form.rows.iter().map(|row| raw(row).to_string()));
    assert_eq!(rows, [r#"a=~"b.*""#, r#"c="d""#, r#"e="f=g""#]);

    assert_ne!(sent("length=1h&name=a=~\"(\"&op=%3D&value=").mistake("matchers"), "");
    assert_ne!(sent("length=1h&name=a=b+c=d&op=%3D&value=").mistake("matchers"), "");
}

#[test]
fn further_silences_with_too_many_expressions_are_not_compiled() {
    let form = sent(&format!("length=1h&also={}", "a=~b,".repeat(101)));
    assert!(form.further.is_empty() && form.mistake("matchers").contains(TOO_COSTLY));
}

#[test]
fn a_removed_label_leaves_every_part_for_ticked_alerts() {
    let rows = "length=1h&name=host&op=%3D&value=a&name=disk&op=%3D&value=1&remove=1";
    let parts = "also=host%3Db,disk%3D2&also=host%3Da,disk%3D3";

    assert_eq!(sent(&format!("{rows}&{parts}&chosen=alert%3D1")).further, [r#"{host="b"}"#]);

    // An edited silence has no chosen alerts.
    assert_eq!(sent(&format!("{rows}&{parts}")).further, [r#"{host="b"}"#]);

    let other_labels = sent(&format!("{rows}&also=node%3Db,disk%3D2"));
    assert_eq!(other_labels.further, ["node=b,disk=2"]);
}

#[test]
fn an_added_matcher_narrows_every_part() {
    let first = "length=1h&own_rows=1&name=env&op=%3D&value=prod&also={env%3Dtest}";

    for (added, expected) in [
        ("name=env&op=!%3D&value=test", r#"{env=test,env!="test"}"#),
        ("name=a%3D1,b%3D2&op=%3D&value=", r#"{env=test,a="1",b="2"}"#),
        ("name=env&op=!%3D&value=test&remove=1", "{env=test}"),
        ("name=&op=%3D&value=", "{env=test}"),
    ] {
        let form = sent(&format!("{first}&{added}"));

        assert_eq!(form.further_with_added(), [expected]);
        assert_eq!((form.own_rows(), form.further.concat().as_str()), (1, "{env=test}"));
    }
}

#[test]
fn what_was_touched_moves_the_other() {
    let shown = "starts=&was_ends=2026-11-24T16:00&was_length=2h&by=length";
    let end = |text: &str| sent(&format!("{shown}&{text}")).end_at.unwrap().to_string();
    assert_eq!(end("ends=2026-11-24T16:00&length=2h"), "2026-11-24T16:00:00Z");
    assert_eq!(end("ends=2026-11-24T16:00&length=4+hours"), "2026-11-24T18:00:00Z");
    assert_eq!(end("ends=2026-11-24T16:00&length=2h&quick=1d"), "2026-11-25T14:00:00Z");
    let ends = sent(&format!("{shown}&ends=2026-11-24T20:30&length=2h"));
    assert_eq!((ends.length.as_str(), ends.by), ("6h30m", "ends"));
    let later = sent(
        "starts=2026-11-25T14:00&was_ends=2026-11-24T16:00&was_length=2h&ends=2026-11-24T16:00&length=2h",
    );
    assert_eq!(later.ends, "2026-11-25T16:00", "the length stays");
    let fixed = sent(
        "starts=&was_ends=2026-11-24T20:30&was_length=6h30m&ends=2026-11-24T20:30&length=6h30m&by=ends",
    );
    assert_eq!(fixed.by, "ends", "a chosen end stays");
}

#[test]
fn times_are_those_of_the_zone_that_is_shown() {
    for (zone, shown, end) in [
        ("", "UTC", "2026-11-24T20:30:00Z"),
        ("Asia/Calcutta", "Asia/Calcutta", "2026-11-24T15:00:00Z"),
        ("Mars/Olympus", "UTC", "2026-11-24T20:30:00Z"),
    ] {
        let form = sent(&format!("zone={zone}&ends=2026-11-24T20:30&length=2h"));
        assert_eq!((form.zone_shown(), form.end_at), (shown, end.parse().ok()));
    }
}

#[test]
fn amtool_gets_times_that_it_can_read() {
    for (fields, expected) in [
        ("length=2h", "--duration=2h"),
        ("length=1d+12h", "--duration=1d12h"),
        ("length=1+day", "--duration=1d"),
        ("length=tomorrow+9:00", "--end=2026-11-25T09:00:00Z"),
        ("ends=2026-11-24T20:30&length=2h", "--end=2026-11-24T20:30:00Z"),
        (
            "starts=2026-11-25T14:00&length=2h",
            "--start=2026-11-25T14:00:00Z --end=2026-11-25T16:00:00Z",
        ),
        ("length=soon", "--duration=soon"),
    ] {
        let form = sent(&format!("{fields}&comment=why&name=a&op=%3D&value=b"));
        let line = format!("amtool silence add --comment=why {expected} a=b");
        assert_eq!(amtool(&form, &[]), line);
        let both = format!("{line} && amtool silence expire old");
        assert_eq!(amtool(&form, &["old"]), both);
    }
}

#[test]
fn annotations_are_named_once() {
    for (fields, expected) in [
        ("annotation=a&note=1&annotation=b&note=&annotation=&note=", None),
        ("annotation=&note=1", Some("Every annotation needs a name")),
        ("annotation=a&note=1&annotation=+a&note=2", Some("Two annotations have the same name")),
    ] {
        let mut form =
            sent(&format!("length=1h&creator=x&comment=y&name=a&op=%3D&value=b&{fields}"));
        let input = input(&mut form, None, NOW.parse().unwrap());
        assert_eq!(form.mistake("annotations"), expected.unwrap_or(""));
        assert_eq!(input.map(|input| input.annotations.len()), expected.is_none().then_some(2));
    }
}

#[test]
fn a_period_sets_start_and_end_in_the_zone() {
    let form = sent("zone=Europe/Berlin&length=tomorrow+9:00+to+11:00");
    assert_eq!(
        (&*form.starts, &*form.ends, &*form.length),
        ("2026-11-25T09:00", "2026-11-25T11:00", "2h")
    );
    assert_eq!(form.start_at, "2026-11-25T08:00:00Z".parse().ok());
    let begun = sent("length=13:00+to+15:00");
    assert_eq!((begun.start_at, &*begun.length), (None, "1h"));
}
