//! Edits of `lb.yml` in the styles that people write.

use super::*;

fn peers(list: &str) -> SetupFlags {
    SetupFlags { peers: list.split(' ').map(str::to_owned).collect(), ..SetupFlags::default() }
}

/// Also checks the text with Windows line ends, and that a second run changes nothing.
#[track_caller]
fn check(before: &str, wanted: &SetupFlags, after: &str) {
    let edited = |text: &str| update(text.to_owned(), wanted, None).unwrap().0;
    let notepad = |text: &str| format!("# größe\n{text}").replace('\n', "\r\n");

    assert_eq!(edited(before), after);
    assert_eq!(edited(&notepad(before)), notepad(after));
    assert_eq!(edited(after), after);
}

#[test]
fn comments_names_and_tls_stay() {
    let before = "backends:
- servers:
  - name: old
    address: a:1
    tls:
      ca_file: 'ca.pem' # retired
  # The large one.
  - address: \"b:1\" # rack 2
    tls: {ca_file: ca.pem} # ours
  balance: leastconn
";
    let after = "backends:
- servers:
  # The large one.
  - address: \"b:1\" # rack 2
    tls: {ca_file: ca.pem} # ours
    name: alertmanager2
  - {name: alertmanager3, address: \"c:1\", tls: {ca_file: 'ca.pem'}}
  balance: leastconn
";
    check(before, &peers("c:1 b:1"), after);
}

#[test]
fn flow_lists_and_empty_values_are_edited() {
    let after = "backends: [{servers: [{name: alertmanager2, address: \"b:1\"}]}]";
    check("backends: [{servers: [a:1, 'b:1']}]", &peers("b:1"), after);

    let wanted = SetupFlags { stats_port: Some(2), ..peers("a:1") };
    let file = |stats| format!("stats:{stats} # none\nbackends: [{{servers: [a:1]}}]\n");
    for empty in ["", " {}", " ~", " null"] {
        check(&file(empty), &wanted, &file(" {bind: [\"*:2\"]}"));
    }
}

#[test]
fn only_the_given_part_of_an_address_changes() {
    let wanted =
        SetupFlags { listen_port: Some(443), stats_listen: Some("::1".into()), ..peers("a:1") };
    let file = |address| {
        format!(
            "frontends:\n- bind:\n  - address: {address} # inside\nbackends: [{{servers: [a:1]}}]\n"
        )
    };

    let after = file("\"10.0.0.1:443\"") + "stats: {bind: [\"[::1]:8404\"]}\n";
    check(&file("'10.0.0.1:1'"), &wanted, &after);
}

#[test]
fn edits_with_side_effects_are_refused() {
    for text in [
        "backends: [{name: a, servers: &all [a:1]}, {name: b, servers: *all}]",
        "backends: [{servers: [{address: a:1, tls: {server_name: a}}, b:1]}]",
    ] {
        let error = update(text.to_owned(), &peers("a:1 b:1 c:1"), None).unwrap_err();
        assert!(error.to_string().contains("cannot change the servers"), "{error}");
    }
}
