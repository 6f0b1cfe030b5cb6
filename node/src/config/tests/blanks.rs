//! Keys with nothing below them, and routes that are never reached: a warning where the effect cannot be meant, and nowhere else.

use super::good;

/// Warnings about a configuration with these parts, without place and hint.
#[track_caller]
fn check(rest: &str, routes: &str, expected: &[&str]) {
    let text =
        format!("route:\n  receiver: r\n  routes:\n{routes}\nreceivers:\n- name: r\n{rest}\n");
    let warnings = good(&text).warnings;
    let found: Vec<String> = warnings.iter().map(|one| one.headline()).collect();
    let found: Vec<&str> = found
        .iter()
        .map(|one| one.split_once(": ").unwrap().1.split(';').next().unwrap())
        .collect();
    assert_eq!(found, expected, "{text}");
}

#[test]
fn a_side_of_an_inhibition_that_matches_every_alert() {
    let check = |rule: &str, expected: &[&str]| {
        check(&format!("inhibit_rules:\n- equal: [host]\n{rule}"), "", expected);
    };
    let target =
        "inhibit_rules[0].target_matchers: the value is empty, so the rule can mute any alert";
    check("  source_matchers: [a=b]\n  target_matchers:", &[target]);
    check("  source_matchers: [a=b]\n  target_matchers:\n  -", &[target]);
    check(
        "  source_match:\n  target_match: {a: b}",
        &["inhibit_rules[0].source_match: the value is empty, so any alert can act as the source \
            of this inhibition"],
    );
    check(
        "  source_matchers:\n  target_matchers:",
        &["inhibit_rules[0].source_matchers: the value is empty, so the rule mutes nothing"],
    );
    check(
        "  source_matchers: [a=b]\n- target_matchers: [a=c]",
        &[
            "inhibit_rules[0]: target matchers are missing, so the rule can mute any alert",
            "inhibit_rules[1]: source matchers are missing, so any alert can act as the source of \
             this inhibition",
        ],
    );
    for meant in [
        "  target_matchers: [alertname=InfoInhibitor]",
        "  source_matchers: [a=b]\n  target_matchers: []",
        "  source_match: {a: b}\n  target_match: {}",
        "  source_match: {a: b}\n  target_match: {a: c}\n  target_matchers:",
    ] {
        check(meant, &[]);
    }
}

#[test]
fn an_inhibition_without_equal_labels() {
    let rule = "inhibit_rules:\n- source_matchers: [a=b]\n  target_matchers: [a=c]\n";
    let expected = "inhibit_rules[0].equal: the value is empty, so an alert from one host or \
        cluster mutes alerts from all the others too";
    check(&format!("{rule}  equal:"), "", &[expected]);
    check(&format!("{rule}  equal: []"), "", &[]);
    check(rule, "", &[]);
}

#[test]
fn a_route_that_takes_every_alert() {
    let expected = "route.routes[0].matchers: the value is empty, so the route matches every alert \
        that reaches it";
    check("", "  - matchers:", &[expected]);
    let expected = "route.routes[0].match.severity: no value, \
                    so only alerts without this label match";
    check("", "  - match:\n      severity:", &[expected]);
    for meant in [
        "  - receiver: r",
        "  - matchers: []",
        "  - match: {a: ''}",
        "  - matchers: [a=b]\n    match:\n    group_by:\n    mute_time_intervals:\n    routes:",
    ] {
        check("", meant, &[]);
    }
}

#[test]
fn an_interval_that_holds_always_or_never() {
    let check = |times: &str, expected: &[&str]| {
        check(&format!("time_intervals:\n- name: t\n  time_intervals:{times}"), "", expected);
    };
    check(
        "",
        &["time_intervals[0].time_intervals: the value is empty, so the interval never matches, \
            so routes that are active only during it notify nobody"],
    );
    check(
        "\n  - weekdays:",
        &["time_intervals[0].time_intervals[0].weekdays: the value is empty, so the interval \
            matches at all times"],
    );
    check(
        "\n  -",
        &["time_intervals[0].time_intervals[0]: the entry is empty, so the interval matches at \
            all times"],
    );
    check(
        "\n  - months: ['13', december]",
        &["time_intervals[0].time_intervals[0].months[0]: months are numbered 1 to 12, \
           and Alertmanager refuses others since 0.35"],
    );
    for meant in [" []", "\n  - {}", "\n  - weekdays: [monday]\n    times:"] {
        check(meant, &[]);
    }
}

#[test]
fn a_message_to_three_targets() {
    let expected = "receivers[0].sns_configs[0]: Amazon SNS rejects messages that set more than \
        one of topic_arn, phone_number & target_arn";
    let receiver = "  sns_configs: [{topic_arn: a, phone_number: b, target_arn: c}]";
    check(receiver, "", &[expected]);
}

#[test]
fn a_receiver_that_notifies_nobody() {
    let expected =
        "receivers[0].webhook_configs: the value is empty, so this receiver notifies nobody";
    check("  webhook_configs:", "", &[expected]);
    check("  webhook_configs: []", "", &[]);
    check("  webhook_configs: [{url: 'http://h'}]\n  slack_configs:", "", &[]);
}

#[test]
fn a_route_that_is_never_reached() {
    let check = |routes: &[&str], expected: &[&str]| {
        let routes: Vec<_> = routes.iter().map(|route| format!("  - {{{route}}}")).collect();
        check("", &routes.join("\n"), expected);
    };
    let second = "route.routes[1]: this route is unreachable: route.routes[0] matches all of its \
        alerts first";
    check(&["matchers: [a=b]", "matchers: [a=b]"], &[second]);
    check(&["match: {a: b}", "matchers: [c=d, a=b]"], &[second]);
    check(&["receiver: r", "matchers: [c=d]"], &[second]);
    check(&["matchers: [a=b], continue: true", "matchers: [a=b]"], &[]);
    check(&["matchers: [a=b, c=d]", "matchers: [a=b]"], &[]);
    check(&["matchers: ['a=~b']", "matchers: [a=b]"], &[]);
}
