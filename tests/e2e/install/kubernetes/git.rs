//! What `docs/guides/git.md` says.

use serde_json::json;

use super::example;
use crate::harness::node::{Node, cluster, until};
use crate::harness::sink::Sink;
use crate::harness::tocsin::firing;

#[test]
fn changed_files_are_reloaded_and_a_bad_one_is_told_once() {
    const CONFIG: &str =
        "route: {receiver: old}\nreceivers: [{name: old, webhook_configs: [{url_file: url}]}]\n";
    let files =
        [("alertmanager.yml", CONFIG), ("url", "http://127.0.0.1/a"), ("a.tmpl", "{{ end }}")];
    let mut nodes = cluster(&files, |command| command.arg("--config.auto-reload-interval=20ms"));
    let loads = |node: &Node| [node.logged("Completed loading"), node.logged("file failed")];
    let new = CONFIG.replace("old", "new") + "templates: ['*.tmpl']\n";
    nodes.iter().for_each(|node| node.write("alertmanager.yml", &new));
    nodes[2].kill();
    until(&nodes[..2], "the template is refused", |node| loads(node) == [0, 1]);
    // The second node has its bad file for as long as the first takes for three reloads.
    for node in &nodes[..2] {
        assert!(node.get("/api/v2/receivers").contains("old"));
        for (count, file) in (1..).zip(["a.tmpl", "b.tmpl", "url"]) {
            node.write(file, "http://127.0.0.1/b");
            until(std::slice::from_ref(node), file, |node| loads(node) == [count, 1]);
        }
        assert!(node.get("/api/v2/receivers").contains("new"));
    }
}

#[test]
fn variables_reach_the_receiver_and_are_shown_nowhere() {
    const REST: &str = "
route: {receiver: '${TEAM}', group_wait: '${WAIT:-1s}'}
receivers:
- name: ${TEAM}
  webhook_configs: [{url: '${HOOK}', payload: {word: 'is ${SMTP_PASSWORD}', id: '${ID}', kept: '$${ID}'}}]
- name: unused
  email_configs: [{to: '${SMTP_HOST}', from: a@b, text: '{{ ${SMTP_HOST} }}'}]
  telegram_configs: [{bot_token: t, chat_id: '${ID}', api_url: 'http://${SMTP_HOST}'}]
";
    let (sink, config) = (Sink::start(), example("guides/git.md", "SMTP_HOST") + REST);
    let variables = [
        ("SMTP_PASSWORD", "hunter2,]'"),
        ("SMTP_HOST", "hunter2.invalid"),
        ("ID", "-1007654321"),
        ("TEAM", "storage"),
        ("HOOK", &sink.url()),
    ];
    let mut nodes = cluster(&[("alertmanager.yml", &config)], |command| {
        command.arg("--config.expand-env").envs(variables)
    });
    assert_eq!(nodes[0].post("/api/v2/alerts", &json!([firing("Down")])).status, 200);
    until(&nodes, "all have the alert", |node| node.get("/api/v2/alerts").contains("Down"));
    nodes[0].kill();
    until(&nodes, "it is notified", |_| !sink.told().is_empty());
    assert_eq!(
        sink.told()[0].body,
        json!({"word": "is hunter2,]'", "id": -1_007_654_321, "kept": "${ID}"})
    );

    let node = &nodes[1];
    assert_eq!(node.amtool("config routes test a=b"), (Some(0), "storage\n".to_owned()));

    // Grafana reads the shown configuration with Alertmanager's parser.
    let status = node.json("/api/v2/status");
    let shown = status["config"]["original"].as_str().expect("a configuration");
    let typed = shown.lines().map(|line| line.trim_start_matches([' ', '-']));
    let typed = Vec::from_iter(typed.filter(|line| {
        ["smarthost:", "chat_id:", "api_url:"].iter().any(|key| line.starts_with(key))
    }));
    let [smarthost, api_url, chat_id] = typed[..] else { panic!("{shown}") };
    node.write(
        "typed.yml",
        &format!(
            "route: {{receiver: r}}\nreceivers:\n- name: r\n  \
             email_configs:\n  - to: a@b\n    from: a@b\n    {smarthost}\n  \
             telegram_configs:\n  - bot_token: t\n    {api_url}\n    {chat_id}\n"
        ),
    );
    let mut amtool = std::process::Command::new("amtool");
    let checked = amtool.args(["check-config", "typed.yml"]).current_dir(&node.directory).output();
    assert!(checked.expect("Debian's amtool").status.success(), "{shown}");

    assert_eq!(node.amtool("--config.expand-env check-config alertmanager.yml").0, Some(0));
    let (_, plain) = node.amtool("config expand alertmanager.yml");
    assert!(plain.contains("chat_id: -1007654321\n"), "{plain}");
    node.write("plain.yml", &plain);
    assert_eq!(node.amtool("check-config plain.yml").0, Some(0));

    node.write("alertmanager.yml", &config.replace("WAIT:-1s", "NOT_SET"));
    assert!(node.reload().body.contains("alertmanager.yml:6:42: variable NOT_SET is not set"));
    node.write("alertmanager.yml", &config.replace("WAIT", "SMTP_PASSWORD"));
    assert!(node.reload().body.contains("route.group_wait"));
    for path in ["/api/v2/status", "/api/v1/status", "/config", "/routes"] {
        let shown = node.get(path);
        assert!(
            shown.contains("storage")
                && !shown.contains("hunter2")
                && !shown.contains("1007654321"),
            "{shown}"
        );
    }
    assert_eq!(node.logged("hunter2"), 0);
}

#[test]
fn routing_tests_pass_or_say_what_differs() {
    let node = Node::new(&[("am.yml", &example("guides/git.md", "inhibit_rules:"))]);
    let tests = example("guides/git.md", "tests:");
    let run = |tests: &str| {
        node.write("routing-tests.yml", tests);
        node.amtool("config routes test --config.file=am.yml --test-file routing-tests.yml")
    };
    let (code, said) = run(&tests);
    assert!(code == Some(0) && said.ends_with("2 passed, 0 failed\n"), "{said}");
    let (code, said) = run(&tests.replace("01-05", "01-07"));
    assert!(
        code == Some(1)
            && include_str!("../../../../docs/guides/git.md").contains(&format!("text\n{said}```")),
        "{said}"
    );
    for (old, new, expected) in [
        ("[]", "[chat]", "found:    []; chat is muted by mute_time_interval weekend"),
        ("alerts: 2", "alerts: 1", r#"found:    [pager {alertname="HostDown"} with 2 alerts]"#),
        ("inhibited: true", "receivers: [chat]", "through inhibit_rules[0]"),
        ("warning, instance: db1", "warning, instance: db3", "found:    not inhibited"),
        ("expected_groups", "expected_group", r#"did you mean "expected_groups"?"#),
        (
            "expected_receivers: []",
            "",
            "routing-tests.yml:11:5: tests[1]: the test has no expectations",
        ),
        ("team: office", "team", "the label has no value"),
        ("team: office", "team=office", "this key has no value; write `name: value`"),
        ("00Z", "00", "not a date and time with a UTC offset"),
        (&tests, "", "needs at least one entry"),
    ] {
        let (code, said) = run(&tests.replace(old, new));
        assert!(code == Some(1) && said.contains(expected), "{new}: {said}");
    }
}
