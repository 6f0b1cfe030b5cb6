//! The cost of messages about large groups.

use super::testing::*;
use crate::message::{Data, Group};
use crate::notify::{Batch, NotifierEnv, WarningKind};

/// Counted in allocated bytes, which do not depend on the machine's load.
#[test]
fn rendering_is_linear_in_the_alerts() {
    let templates = parts().templates;
    for text in [
        r#"{{ template "email.default.html" . }}"#,
        r#"{{ template "email.default.text" . }}"#,
        "{{ range .Alerts }}{{ len $.Alerts.Firing }}{{ end }}",
    ] {
        let [few, many] = [100, 800].map(|count| {
            let data = Data::new(&Group::default(), vec![alert("a", false); count], "");
            let render = || drop(templates.html(text, &data, NOW.parse().unwrap()).unwrap());
            allocation_counter::measure(render).bytes_total
        });
        assert!(many < 12 * few, "{text}: {few} bytes, then {many}");
    }
}

#[tokio::test]
async fn a_text_beyond_the_memory_budget_is_truncated() {
    let server = Server::start([Reply::text(200, "ok")]);
    let config = "slack_configs:\n- api_url: URL\n  text: '{{ range .Alerts }}x{{ end }}'";
    let parts = NotifierEnv { text_max_bytes: 550, ..parts() };
    let notifier = notifier_of(&parts, "", &at(config, &server.url("/")));

    let batch = Batch { alerts: vec![alert("a", false); 600], ..firing() };
    let sent = send(&notifier, &batch).await.unwrap();
    assert!(sent.warnings[0].kind == WarningKind::Truncated);
}
