//! Checks the templates of a configuration when it is loaded, so that errors are known before the
//! first notification. Reports only errors that do not depend on labels and annotations.

use std::collections::HashMap;

use jiff::Timestamp;
use tocsin_core::nflog::Reason;
use tocsin_service::mistake::Mistake;
use tocsin_template::{Flaw, FlawKind, Function, TemplateError, Type, Value};

use super::Config;
use crate::config_reader::{Text, Warning};
use crate::glob;
use crate::message::{AlertStatus, Data, Group, Rendering, Templates, sample};

const NO_ALERTS: &str = "the list of alerts is empty";

/// What is wrong with one template.
struct Finding {
    message: String,
    hint: &'static str,
    is_undefined: bool,
}

impl Config {
    /// A warning for each template that cannot work. Warnings do not quote values of variables.
    #[must_use]
    pub fn try_out(&self, templates: &Templates) -> Vec<Warning> {
        let [firing, resolved] = [AlertStatus::Firing, AlertStatus::Resolved].map(|status| {
            let rendering = templates.over(&sample_data(status), Timestamp::UNIX_EPOCH);
            rendering.with_function("index", Function::variadic(&[Type::Any], Type::Any, index))
        });
        let examine = |text: &Text| {
            let flaw = templates.flaw(text.text.reveal()).map(Finding::of_flaw);
            flaw.or_else(|| render(text, &firing, "")).or_else(|| {
                text.gets_resolved.then(|| render(text, &resolved, " for resolved groups"))?
            })
        };

        let mut findings = HashMap::new();
        let mut warnings = Vec::new();
        for text in &self.texts {
            let key = (text.text.reveal(), text.is_html, text.gets_resolved);
            if let Some(finding) = findings.entry(key).or_insert_with(|| examine(text)) {
                warnings.push(self.warning(&text.place, &finding.message, finding.hint));
            }
        }

        if findings.values().flatten().any(|finding| finding.is_undefined) {
            warnings.extend(self.empty_patterns());
        }
        warnings
    }

    fn empty_patterns(&self) -> impl Iterator<Item = Warning> {
        let is_empty = |pattern| {
            glob::list(std::slice::from_ref(pattern)).is_ok_and(|all| all.into_paths().is_empty())
        };
        let patterns = self.templates.iter().zip(&self.template_places);

        patterns.filter(move |(pattern, _)| is_empty(*pattern)).map(|(pattern, place)| {
            let hint = "correct the pattern: relative paths start in the directory of this file";
            self.warning(place, &format!("no file matches {pattern:?}"), hint)
        })
    }

    pub(super) fn warning(&self, place: &Mistake, message: &str, hint: &str) -> Warning {
        let message = self.expanded.without_values(message.to_owned(), place.place);
        Mistake { message, hint: Some(hint.to_owned()), ..place.clone() }.into()
    }
}

impl Finding {
    fn of_flaw(Flaw { place, kind }: Flaw) -> Self {
        let (effect, hint) = match kind {
            FlawKind::Undefined(_) => ("fail", "correct the name, or list its file in `templates`"),
            FlawKind::MissingDot(_) => {
                ("lack its values", "add the dot: {{ template \"NAME\" . }}")
            }
            FlawKind::TimeZone(_) => ("fail", "use an IANA name such as Europe/Berlin"),
            FlawKind::Regex(_) => ("fail", "use RE2 syntax, in which .* matches any text"),
        };
        let place = place.map(|place| format!("{place}: ")).unwrap_or_default();

        Self {
            message: format!("this template will {effect}: {place}{kind}"),
            hint,
            is_undefined: matches!(kind, FlawKind::Undefined(_)),
        }
    }

    fn of_error(error: &TemplateError, when: &str) -> Option<Self> {
        let is_due_to_sample = sample::may_be_at_fault(error);
        let error = error.without_action();
        let has = |part: &str| error.contains(part);

        let hint = if has(NO_ALERTS) {
            "index .Alerts instead, or guard the list with `if`"
        } else if is_due_to_sample {
            return None;
        } else if has("error calling ") {
            "correct the arguments: labels are strings"
        } else if has("html/template") {
            "correct the HTML: close every quote, tag and comment"
        } else if has("can't evaluate field") {
            "correct the name; the fields of one alert exist only inside {{ range .Alerts }}"
        } else if has("not defined") {
            "only Alertmanager's functions exist, not those of Helm or Prometheus"
        } else {
            "try the corrected text with `amtool template render`"
        };

        let message = format!("this template will fail{when}: {error}");
        Some(Self { message, hint, is_undefined: false })
    }
}

fn render(text: &Text, sample: &Rendering, when: &str) -> Option<Finding> {
    let template = text.text.reveal();
    let result = if text.is_html { sample.html(template) } else { sample.text(template) };
    Finding::of_error(&result.err()?, when)
}

/// The built-in `index`, with an error of its own for an empty `.Alerts.Firing` or `.Resolved`.
fn index(arguments: &[Value]) -> Result<Value, String> {
    match arguments {
        [list, _, ..] if list.len() == Some(0) && list.type_name() == "[]template.Alert" => {
            Err(NO_ALERTS.to_owned())
        }
        _ => tocsin_template::index(arguments),
    }
}

/// A notification with two usual alerts.
fn sample_data(status: AlertStatus) -> Data {
    let (acknowledge_url, reason) = match status {
        AlertStatus::Firing => ("http://localhost/ack/0", Reason::First),
        _ => ("", Reason::AllResolved),
    };
    let group = Group {
        receiver: "sample".to_owned(),
        labels: sample::GROUP_LABELS.into_iter().collect(),
        external_url: "http://localhost".to_owned(),
        acknowledge_url: acknowledge_url.to_owned(),
        ..Group::default()
    };
    Data::new(&group, sample::alerts(status), reason.as_str())
}
