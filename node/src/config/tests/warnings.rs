//! Configurations that load but cannot do what was meant, each beside correct ones.

use super::{good, mistakes};
use crate::config_reader::Warning;
use crate::message::Templates;

/// Expects one warning, with file, line and fix, for each part in `expected`.
#[track_caller]
fn check(text: &str, expected: &[&str]) {
    let mut config = good(text);
    config.warnings.extend(config.try_out(&Templates::load(&config.templates).unwrap()));
    config.warnings.retain(|warning| matches!(warning, Warning::At(_)));

    let found: Vec<_> = config.warnings.iter().map(Warning::headline).collect();
    assert_eq!(found.len(), expected.len(), "{text}\n{found:#?}");
    for (warning, part) in config.warnings.iter().zip(expected) {
        assert!(warning.headline().contains(part), "{text}\n{found:#?}");
        std::assert_matches!(warning, Warning::At(at) if at.place.is_some() && at.hint.is_some());
    }
}

fn integration(kind: &str, settings: &str) -> String {
    format!("route: {{receiver: r}}\nreceivers:\n- name: r\n  {kind}_configs: [{{{settings}}}]\n")
}

fn slack(template: &str, send_resolved: bool) -> String {
    integration(
        "slack",
        &format!("api_url: 'http://a', send_resolved: {send_resolved}, text: '{template}'"),
    )
}

fn mail(settings: &str) -> String {
    integration("email", &format!("from: f@x.org, smarthost: 'x.org:25', {settings}"))
}

fn routes(routes: &str) -> String {
    format!(
        "route: {{receiver: r, routes: [{routes}]}}\n\
         receivers: [{{name: r, webhook_configs: [{{url: 'http://a'}}]}}, {{name: 'null'}}]\n\
         time_intervals: [{{name: off, time_intervals: [{{weekdays: [sunday]}}]}}]\n"
    )
}

#[test]
fn templates_that_fail_whatever_the_labels_are() {
    for (template, part) in [
        ("{{ .StartsAt }}", "am.yml:4:69: receivers[0].slack_configs[0].text: "),
        ("{{ range .Alerts }}{{ .Foo }}{{ end }}", "can't evaluate field Foo"),
        (r#"{{ .Status | default "x" }}"#, r#"function "default" not defined"#),
        (r#"{{ if .CommonLabels.x }}{{ template "mine" . }}{{ end }}"#, r#""mine" not defined"#),
        (
            r#"{{ if .CommonLabels.x }}{{ (tz "Mars" now).Hour }}{{ end }}"#,
            "unknown time zone Mars",
        ),
        (r#"{{ $zone := "Mars" }}{{ now | tz $zone }}"#, "unknown time zone Mars"),
        (r#"{{ reReplaceAll "*.org" "" .Status }}"#, "RE2"),
        (r#"{{ .Status | match "(" }}"#, "RE2"),
        ("{{ index .Alerts.Resolved 0 }}", "the list of alerts is empty"),
        ("{{ gt .CommonLabels.x 5 }}", "incompatible types"),
    ] {
        check(&slack(template, false), &[part]);
    }
    check(&routes("{labels: {a: '{{ .Foo }}'}}"), &["route.routes[0].labels.a"]);
}

#[test]
fn templates_that_work_with_some_labels() {
    for template in [
        "{{ .CommonLabels.nosuch }}",
        "{{ if .AcknowledgeURL }}{{ index .Alerts.Firing 0 }}{{ end }}",
        r#"{{ if eq .NotificationReason "first notification" }}{{ index .Alerts.Firing 0 }}{{ end }}"#,
        r#"{{ index (dict "prod" "x") .CommonLabels.env | toUpper }}"#,
        "{{ (index .Alerts 0).Labels.x }} {{ index .Alerts 2 }}",
        "{{ with .Alerts.Firing }}{{ index . 0 }}{{ end }}",
        r#"{{ index (.GroupLabels.Remove (stringSlice "alertname")).Values 0 }}"#,
        r#"{{ now | tz (printf "Europe/%s" .CommonLabels.city) }}"#,
        r#"{{ $zone := "?" }}{{ $zone = "Asia/Tokyo" }}{{ now | tz $zone }}"#,
        "{{ humanizeDuration .CommonLabels.seconds }}",
        r#"{{ template "slack.default.title" . }}"#,
    ] {
        check(&slack(template, true), &[]);
    }
}

#[test]
fn resolved_groups_are_tried_only_where_they_are_rendered() {
    for template in [
        "{{ $all := .Alerts.Firing }}{{ index $all 0 }}",
        r#"{{ if eq .Status "resolved" }}{{ .Foo }}{{ end }}"#,
    ] {
        check(&slack(template, true), &["will fail for resolved groups"]);
        check(&slack(template, false), &[]);

        let opsgenie = |key| {
            integration(
                "opsgenie",
                &format!("api_key: k, api_url: 'http://a', {key}: '{template}'"),
            )
        };
        check(&opsgenie("source"), &["will fail for resolved groups"]);
        check(&opsgenie("message"), &[]);
    }
}

#[test]
fn broken_html_counts_where_html_is_rendered() {
    for html in [r#"'<a href="{{ .ExternalURL }}>x</a>'"#, r#"'<a href="x>x</a>'"#] {
        check(&mail(&format!("to: a@x.org, html: {html}")), &["correct the HTML"]);
        check(&mail(&format!("to: a@x.org, text: {html}")), &[]);

        for (kind, settings, expected) in [
            ("telegram", "bot_token: t, chat_id: 1", &["correct the HTML"][..]),
            ("telegram", "bot_token: t, chat_id: 1, parse_mode: Markdown", &[]),
            ("pushover", "token: t, user_key: k, html: true", &["correct the HTML"]),
            ("pushover", "token: t, user_key: k", &[]),
        ] {
            check(&integration(kind, &format!("{settings}, message: {html}")), expected);
        }
    }
}

#[test]
fn a_call_without_its_dot_of_a_template_that_reads_data() {
    let call = |body: &str| {
        slack(
            &r#"{{ define "c" }}c{{ end }}{{ define "t" }}BODY{{ end }}{{ template "t" }}"#
                .replace("BODY", body),
            true,
        )
    };

    for body in [
        "{{ .Status }}",
        "{{ with 1 }}{{ $.Status }}{{ end }}",
        "{{ if . }}x{{ end }}{{ range .Alerts }}x{{ end }}",
        r#"{{ template "slack.default.title" . }}"#,
    ] {
        check(&call(body), &["add the dot"]);
    }
    for body in [
        "constant",
        r#"{{ template "c" . }}"#,
        "{{ if . }}{{ .Status }}{{ end }}",
        "{{ range list 1 2 }}{{ . }}{{ end }}",
    ] {
        check(&call(body), &[]);
    }
}

#[test]
fn a_pattern_without_files_matters_only_if_a_template_is_missing() {
    let folder = tempfile::tempdir().unwrap();
    let pattern = format!("templates: ['{}/*.tmpl']\n", folder.path().display());
    let calling = slack(r#"{{ template "mine" . }}"#, true) + &pattern;

    check(&(slack("{{ .Status }}", true) + &pattern), &[]);
    check(&calling, &["not defined", "am.yml:5:13: templates[0]: no file matches"]);

    std::fs::write(folder.path().join("a.tmpl"), "").unwrap();
    check(&calling, &["not defined"]);
}

#[test]
fn a_redefined_default_template_is_tried() {
    let folder = tempfile::tempdir().unwrap();
    let config = mail("to: a@x.org") + &format!("templates: ['{}/*']\n", folder.path().display());
    check(&config, &[]);

    let file = r#"{{ define "email.default.html" }}<a href="{{ end }}
        {{ define "__subject" }}{{ tz "Mars" now }}{{ end }}"#;
    std::fs::write(folder.path().join("a.tmpl"), file).unwrap();
    check(&config, &["subject: this template will fail: a.tmpl:2:", "correct the HTML"]);
}

#[test]
fn matchers_that_cannot_match_as_meant() {
    for (matchers, expected) in [
        (r#"'a="*"'"#, &[r#"use the matcher a=~".+""#][..]),
        (r#"'a="x|y"'"#, &[r#"use the matcher a=~"x|y""#]),
        (r#"'a!="x.*"'"#, &[r#"use the matcher a!~"x.*""#]),
        ("alertname=Kube*", &[r#"use the matcher alertname=~"Kube.*""#]),
        (r#""a='x'""#, &[r#"use the matcher a="x""#]),
        (r#""a=~'x|y'""#, &[r#"use the matcher a=~"x|y""#]),
        ("a=x, a=y", &["matchers[1]: no value of a"]),
        ("a=x, a!=x", &["no value of a"]),
        ("a=~x|y, a=z", &["no value of a"]),
        ("a=x, a=x, a=~x|y, b!=x, b!=y", &[]),
        (r#"'a="*.x.org"', 'b="out|80||x"', 'c="A | B"', 'd=~"[*]"'"#, &[]),
    ] {
        check(&routes(&format!("{{matchers: [{matchers}]}}")), expected);
        for [side, other] in [["source", "target"], ["target", "source"]] {
            let rule = format!("{{{side}_matchers: [{matchers}], {other}_matchers: [z=z]}}");
            check(&format!("{}inhibit_rules: [{rule}]", routes("")), expected);
        }
    }

    check(&routes("{match: {a: x|y}}"), &["match.a: "]);
    check(&routes("{match: {a: x}, routes: [{routes: [{matchers: [a=y]}]}]}"), &["its parents"]);
    check(&routes("{match_re: {a: x|y}, routes: [{matchers: [a=y]}]}, {matchers: [a=z]}"), &[]);
}

#[test]
fn msteamsv2_inherits_only_the_global_proxy_url() {
    let receiver = integration("msteamsv2", "webhook_url: 'https://x.org', http_config: {}");
    let config = |global: &str| format!("global: {{http_config: {{{global}}}}}\n{receiver}");

    check(&config("proxy_url: 'http://p'"), &[]);
    check(&config("proxy_from_environment: true"), &["the global proxy is not used"]);
}

#[test]
fn an_own_http_config_drops_the_global_proxy() {
    let lost = &["the global proxy is not used"][..];
    for (global, own, expected) in [
        ("proxy_url: 'http://p'", "{bearer_token: t}", lost),
        ("proxy_from_environment: true", "{}", lost),
        ("proxy_url: 'http://p', no_proxy: y.org", "{}", lost),
        ("proxy_url: 'http://p', no_proxy: x.org", "{}", &[]),
        ("proxy_url: 'http://p'", "{proxy_url: 'http://q'}", &[]),
        ("proxy_url: 'http://p'", "{proxy_from_environment: false}", &[]),
        ("proxy_url: 'http://p'", "null", &[]),
        ("", "{bearer_token: t}", &[]),
    ] {
        let receiver = integration("webhook", &format!("url: 'http://x.org', http_config: {own}"));
        check(&format!("global: {{http_config: {{{global}}}}}\n{receiver}"), expected);
    }
}

#[test]
fn time_intervals_are_not_inherited() {
    let keys = ["mute_time_intervals", "active_time_intervals"];
    for key in keys {
        let nested = |child: &str| routes(&format!("{{{key}: [off], routes: [{{{child}}}]}}"));

        check(&nested("matchers: [a=b]"), &[&format!("routes[0].routes[0]: the parent's {key}")]);
        check(&nested(&format!("{key}: []")), &[]);
        check(&nested("receiver: 'null'"), &[]);
        keys.iter().for_each(|own| check(&nested(&format!("{own}: [off]")), &[]));
    }
}

#[test]
fn null_as_a_receiver_needs_quotes() {
    check(&routes("{receiver: null}"), &["in quotes"]);
    check(&routes("{receiver: 'null'}"), &[]);
    check(&routes("{receiver: ~}"), &[]);

    let found = mistakes("route:\n  receiver: null\nreceivers:\n- name: null\n");
    assert!(found.len() == 2 && found.iter().all(|one| one.contains("in quotes")), "{found:?}");
}

#[test]
fn a_route_that_an_extra_dash_has_split() {
    check(&routes("{matchers: [a=b]}, {receiver: 'null'}"), &["previous route has only matchers"]);
    check(&routes("{matchers: [a=b], receiver: r}, {receiver: 'null'}"), &[]);
}

#[test]
fn an_smtp_password_that_cannot_be_sent() {
    let login = |more: &str| mail(&format!("to: t@x.org, auth_password: p, {more}"));

    check(&login("auth_username: u, require_tls: false"), &["require_tls: true"]);
    check(&login("require_tls: true"), &["add `auth_username`"]);

    check(&login("auth_username: u"), &[]);
    check(&login("auth_username: u, require_tls: false, force_implicit_tls: true"), &[]);
    check(&login("auth_username: u, require_tls: false, auth_secret: s"), &[]);
    check(&login("auth_username: u, require_tls: false").replace("x.org:25", "localhost:25"), &[]);
}

#[test]
fn a_chat_service_as_a_webhook_without_a_payload() {
    let webhook = |url: &str, more: &str| integration("webhook", &format!("url: '{url}', {more}"));

    for (url, fix) in [
        ("https://ptb.discord.com/api/webhooks/1/a", "discord_configs"),
        ("https://hooks.slack.com/services/a", "slack_configs"),
        ("https://chat.googleapis.com/v1/spaces/a", "add a `payload`"),
    ] {
        check(&webhook(url, ""), &[fix]);
        check(&webhook(url, "payload: {text: a}"), &[]);
    }

    check(&webhook("https://hooks.slack.com/triggers/a", ""), &[]);
    check(&webhook("https://nodiscord.com/api/a", ""), &[]);
}

#[test]
fn an_error_in_a_value_with_a_variable_names_the_flag() {
    for text in [
        integration("slack", "api_url: '${SLACK_URL}'"),
        integration("webhook", "url: $URL"),
        mail("to: a@x.org") + "time_intervals: [{name: a, time_intervals: [{location: $TZ}]}]",
        integration("webhook", "url: 'http://a', max_alerts: '${MAX}'"),
        mail("to: a@x.org").replace("x.org:25", "${HOST:-name:587}"),
        "route: {receiver: '${TEAM}'}\nreceivers: [{name: r}]".to_owned(),
    ] {
        let found = mistakes(&text);
        assert!(found[0].contains("--config.expand-env"), "{text}\n{found:?}");
    }

    let found = mistakes(&integration("slack", "api_url: nowhere, channel: '${CHANNEL}'"));
    assert!(found.iter().all(|error| !error.contains("expand-env")), "{found:?}");
}

#[test]
fn opsgenie_settings_that_a_shared_alias_defeats_get_advice() {
    for (route, settings, is_merged) in [
        ("", "tags: night", true),
        ("", "priority: P1", true),
        ("", "note: other", false),
        ("", "tags: night, responders: [{name: b, type: team}]", false),
        ("group_by: [job], ", "tags: night", false),
        ("matchers: ['alertname=~\".+\"'], ", "tags: night", false),
    ] {
        let config = good(&format!(
            "global: {{opsgenie_api_key: k}}\n\
             route: {{receiver: a, routes: [{{continue: true}}, {{{route}receiver: b}}]}}\n\
             receivers:\n\
             - {{name: a, opsgenie_configs: [{{}}]}}\n\
             - {{name: b, opsgenie_configs: [{{{settings}}}]}}\n"
        ));

        let advice = config.advice(&Templates::load(&[]).unwrap(), None);

        let about_alias = advice.iter().filter(|one| one.headline().contains("share an alias"));
        assert_eq!(about_alias.count(), usize::from(is_merged), "{route}{settings}");
    }
}

#[test]
fn advice_about_mail_is_separate_from_warnings() {
    let exchange = |login: &str| {
        mail(&format!("to: a@x.org, {login}")).replace("x.org:25", "SMTP.office365.com:587")
    };
    let no_accounts = crate::notify::SmtpAccounts::default();

    for (text, accounts, expected) in [
        (mail("to: a@x.org, text: Call us"), None, Some("html: ''")),
        (mail("to: a@x.org, text: Call us, html: ''"), None, None),
        (mail("to: a@x.org, text: Call us, html: Call us"), None, None),
        (mail("to: a@x.org, body: Call us"), None, None),
        (mail("to: a@x.org, auth_username: u, auth_password: p"), None, None),
        (exchange("auth_username: u, auth_password: p"), None, Some("OAuth2")),
        (exchange("auth_username: u"), None, None),
        (exchange("auth_username: u"), Some(&no_accounts), Some("OAuth2")),
    ] {
        let advice =
            good(&text).advice(&Templates::load(&good(&text).templates).unwrap(), accounts);

        assert_eq!(advice.len(), usize::from(expected.is_some()), "{text}\n{advice:?}");
        assert!(expected.is_none_or(|part| advice[0].headline().contains(part)), "{advice:?}");
        check(&text, &[]);
    }
}

/// Advice never comes with a warning, which would fail `--strict`.
#[track_caller]
fn check_advice(text: &str, is_expected: bool) {
    let config = good(text);
    let advice = config.advice(&Templates::load(&[]).unwrap(), None);

    assert_eq!(advice.len(), usize::from(is_expected), "{text}\n{advice:?}");
    assert_eq!(config.warnings, []);
}

#[test]
fn an_unusable_proxy_gets_advice_and_shows_no_password() {
    for (url, is_unusable, shown) in [
        ("http://u:pa55@proxy:3128", false, "http://u:xxxxx@proxy:3128"),
        ("http://u:pa55@x@proxy", false, "http://u:xxxxx@proxy"),
        ("socks5://u@proxy:1080", false, "socks5://u@proxy:1080"),
        ("", false, ""),
        ("http://u:pa55#x@proxy:3128", true, "http://u:xxxxx@proxy:3128"),
        ("http://u:1/pa55@proxy:3128", true, "http://u:xxxxx@proxy:3128"),
        ("u:pa55//x@proxy:3128", true, "u:xxxxx@proxy:3128"),
        ("proxy.example:3128", true, "proxy.example:3128"),
        ("proxy", true, "proxy"),
    ] {
        let text = integration(
            "webhook",
            &format!("url: 'http://a', http_config: {{proxy_url: '{url}'}}"),
        );
        check_advice(&text, is_unusable);

        let original = good(&text).original;
        assert!(original.contains(shown) && !original.contains("pa55"), "{original}");
    }
}

#[test]
fn an_annotation_without_to_json_in_a_payload_gets_advice() {
    for (template, is_bare) in [
        ("{{ .CommonAnnotations.description }}", true),
        ("{{ range .Alerts }}{{ .Annotations.summary }}{{ end }}", true),
        ("{{- with .CommonAnnotations.summary }}{{ . }}{{ end }}", true),
        ("{{ .Status | toJson }} {{ .CommonAnnotations.summary }}", true),
        ("{{ .CommonAnnotations.description | toJson }}", false),
        ("{{ $text := .CommonAnnotations.summary }}{{ toJson $text }}", false),
        ("{{- if .CommonAnnotations.urgent }}8{{ else }}2{{ end }}", false),
        ("Annotations of {{ .CommonLabels.alertname }}", false),
    ] {
        let payload = format!("url: 'http://a', payload: {{a: [{{b: '{template}'}}]}}");
        check_advice(&integration("webhook", &payload), is_bare);

        let issue = "api_url: 'http://a', project: P, issue_type: Bug";
        check_advice(
            &integration("jira", &format!("{issue}, fields: {{a: '{template}'}}")),
            is_bare,
        );
    }
}

#[test]
fn a_dash_that_splits_a_period_gets_advice() {
    for (periods, is_split) in [
        ("{weekdays: ['monday:friday']}, {TIMES}", true),
        ("{TIMES}, {weekdays: ['sunday:thursday'], location: UTC}", true),
        ("{TIMES}, {location: UTC}", true),
        ("{weekdays: ['monday:friday'], TIMES, location: UTC}", false),
        ("{weekdays: [friday, saturday, sunday]}, {TIMES}", false),
        ("{weekdays: ['monday:friday']}, {weekdays: [saturday], TIMES}", false),
        ("{}", false),
    ] {
        let periods = periods.replace("TIMES", "times: [{start_time: '20:00', end_time: '24:00'}]");
        let interval = format!("time_intervals: [{{name: t, time_intervals: [{periods}]}}]");

        check_advice(&(integration("webhook", "url: 'http://a/'") + &interval), is_split);
    }
}

#[test]
fn a_key_of_a_route_among_its_labels_gets_advice() {
    for (route, is_slip) in [
        ("match_re: {a: b, continue: true}", true),
        ("match: {a: b, repeat_interval: 1h}", true),
        ("match: {a: b, receiver: r}", true),
        ("match: {receiver: r}, receiver: r", false),
        ("match: {receiver: otlp}", false),
    ] {
        let text = format!("route: {{receiver: r, routes: [{{{route}}}]}}\nreceivers: [name: r]");
        check_advice(&text, is_slip);
    }
}

#[test]
fn a_heartbeat_at_opsgenie_gets_advice() {
    check_advice(&integration("webhook", "url: 'https://api.opsgenie.com/v2/heartbeats/a'"), true);
}

#[test]
fn a_masked_secret_is_a_warning_unless_a_server_shows_it() {
    let config = good(&integration("pagerduty", "routing_key: a<secret>"));
    assert_eq!(config.warnings, []);

    assert_eq!(good(&config.original).masked_secrets().len(), 1);
    let shown = crate::config::load_shown(&config.original, Default::default()).unwrap();
    assert_eq!(shown.warnings, []);

    let mail = "to: a@b.c, from: a@b.c, smarthost: 'a:25', auth_password: <secret>";
    assert_eq!(good(&integration("email", mail)).masked_secrets().len(), 1);
}
