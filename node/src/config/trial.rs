//! Renders the templates of a configuration on trial when it is loaded, so that errors are known before the first notification.

use std::collections::HashSet;

use jiff::Timestamp;

use super::Config;
use crate::block::{Text, Warning};
use crate::message::{Alert, AlertStatus, Data, Group, Templates};

impl Config {
    /// [`Templates::try_out`] with its templates; errors do not quote what came from variables.
    #[must_use]
    pub fn try_out(&self, templates: &Templates) -> Vec<Warning> {
        let mut warnings = templates.try_out(&self.texts);
        for warning in &mut warnings {
            if let Warning::At(at) = warning {
                at.message =
                    self.expanded.without_values(std::mem::take(&mut at.message), at.place);
            }
        }
        warnings
    }
}

impl Templates {
    /// A warning for each template that fails with usual alerts, both firing and resolved. Errors with other alerts, such as an `index`
    /// beyond the last one, are not found.
    #[must_use]
    pub fn try_out(&self, texts: &[Text]) -> Vec<Warning> {
        let samples = [AlertStatus::Firing, AlertStatus::Resolved].map(sample);
        let renderings = samples.map(|data| self.over(&data, Timestamp::UNIX_EPOCH));
        let mut good = HashSet::new();
        let mut warnings = Vec::new();
        for Text { text, place } in texts {
            let text = text.reveal();
            if good.contains(text) {
                continue;
            }
            let errors = renderings.iter().filter_map(|rendering| rendering.text(text).err());
            let mut errors = errors.map(|error| error.to_string());
            match errors.find(|error| !error.contains("error calling ")) {
                None => _ = good.insert(text),
                Some(error) => {
                    let mut warning = place.clone();
                    warning.message = format!("this template will fail: {error}");
                    warnings.push(Warning::from(warning));
                }
            }
        }
        warnings
    }
}

/// A notification with two usual alerts.
fn sample(status: AlertStatus) -> Data {
    let alert = |instance| Alert {
        status,
        labels: [("alertname", "Sample"), ("instance", instance), ("severity", "critical")]
            .into_iter()
            .collect(),
        annotations: [("summary", "a sample")].into_iter().collect(),
        starts_at: Timestamp::UNIX_EPOCH.into(),
        ends_at: Some(Timestamp::UNIX_EPOCH.into()),
        generator_url: "http://localhost/".to_owned(),
        fingerprint: "0000000000000000".to_owned(),
    };
    let group = Group {
        receiver: "sample".to_owned(),
        labels: [("alertname", "Sample")].into_iter().collect(),
        external_url: "http://localhost".to_owned(),
        acknowledge_url: "http://localhost/ack/0".to_owned(),
        ..Group::default()
    };
    Data::new(&group, vec![alert("a:1"), alert("b:1")], "first notification")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config;
    use crate::options::Features;

    #[track_caller]
    fn check(template: &str, expected: Option<&str>) {
        let text = format!(
            "route: {{receiver: a}}\nreceivers:\n- name: a\n  slack_configs:\n  - api_url: http://a\n    \
             fields: [{{title: a, value: '{template}'}}]\n"
        );
        let config = config::check(&text, "am.yml", Features::default()).unwrap();
        let warnings = Templates::load(&[]).unwrap().try_out(&config.texts);
        let found: Vec<String> = warnings.iter().map(ToString::to_string).collect();
        match expected {
            None => assert!(found.is_empty(), "{found:?}"),
            Some(part) => {
                let place = "am.yml:6:32: receivers[0].slack_configs[0].fields[0].value: ";
                assert!(found.len() == 1 && found[0].starts_with(place), "{found:?}");
                assert!(found[0].contains(part), "{found:?}");
            }
        }
    }

    #[test]
    fn templates_that_cannot_work_are_found() {
        check("{{ .StartsAt }}", Some("can't evaluate field StartsAt in type *template.Data"));
        check("{{ range .Alerts }}{{ .Foo }}{{ end }}", Some("can't evaluate field Foo"));
        check("{{ template \"mine\" . }}", Some("template \"mine\" not defined"));
        check("{{ .Status | default \"x\" }}", Some("function \"default\" not defined"));
        check(
            "{{ if eq .Status \"resolved\" }}{{ .Foo }}{{ end }}",
            Some("can't evaluate field Foo"),
        );
    }

    #[test]
    fn templates_that_may_work_are_left_alone() {
        check("{{ .CommonLabels.nosuch }} {{ (index .Alerts 0).Labels.x }}", None);
        check("{{ index .Alerts 7 }}", None);
        check("{{ template \"slack.default.title\" . }}", None);
    }
}
