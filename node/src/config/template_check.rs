//! Checks the templates of a configuration when it is loaded, so that errors are known before the
//! first notification. Reports only errors that do not depend on labels and annotations.

use std::collections::HashMap;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::nflog::Reason;
use tocsin_service::host;
use tocsin_service::mistake::{Code, Mistake};
use tocsin_service::yaml::without_quoted_tokens;
use tocsin_template::{Flaw, FlawKind, Function, TemplateError, Type, Value};

use super::Config;
use crate::config_reader::{Text, Warning};
use crate::glob;
use crate::message::{AlertStatus, Data, Group, Rendering, Templates, sample};

/// One team must not hold up everybody's reload.
const TEAM_TIME_MAX: Duration = Duration::from_secs(2);

const NO_ALERTS: &str = "the list of alerts is empty";

/// What is wrong with one template.
struct Finding {
    message: String,
    hint: &'static str,
    code: Code,
    is_undefined: bool,
}

impl Config {
    /// A warning for each template that cannot work. Warnings do not quote values of variables.
    #[must_use]
    pub fn try_out(&self, templates: &Templates) -> Vec<Warning> {
        let by_file = self.texts.chunk_by(|one, next| one.team == next.team);
        by_file.flat_map(|texts| self.try_out_file(texts, templates)).collect()
    }

    /// `texts` are those of the main file, or of one team.
    fn try_out_file(&self, texts: &[Text], templates: &Templates) -> Vec<Warning> {
        let team = texts.first().and_then(|text| text.team.as_deref());
        let templates = templates.of_team(team);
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

        let deadline = team.map(|_| host::uptime() + TEAM_TIME_MAX);
        let mut findings = HashMap::new();
        let mut warnings = Vec::new();
        for text in texts {
            if deadline.is_some_and(|deadline| host::uptime() > deadline) {
                let message = "the team's templates take too long to render, so the remaining ones \
                    are not checked";
                warnings.push(self.warning(&text.place, message, "simplify the templates above"));
                break;
            }

            let key = (text.text.reveal(), text.is_html, text.gets_resolved);
            if let Some(finding) = findings.entry(key).or_insert_with(|| examine(text)) {
                let place = text.place.clone().with_code(finding.code);
                let message = match text.is_secret {
                    true => without_quoted_tokens(&finding.message),
                    false => finding.message.clone(),
                };
                warnings.push(self.warning(&place, &message, finding.hint));
            }
        }

        if findings.values().flatten().any(|finding| finding.is_undefined) {
            warnings.extend(self.empty_patterns(team));
        }
        warnings
    }

    /// A mistake for each template of a team that calls a template of another team.
    #[must_use]
    pub fn foreign_templates(&self, templates: &Templates) -> Vec<(String, Mistake)> {
        let foreign = |text: &Text| {
            let team = text.team.as_ref()?;
            let flaw = templates.of_team(Some(team)).flaw(text.text.reveal())?;
            let FlawKind::Undefined(name) = flaw.kind else { return None };

            templates.has(&name).then(|| {
                let message = format!("the template {name:?} belongs to another team");
                let hint = Some("define it in this team's directory, or in the main file".into());
                (team.clone(), Mistake { message, hint, ..text.place.clone() })
            })
        };
        self.texts.iter().filter_map(foreign).collect()
    }

    fn empty_patterns(&self, team: Option<&str>) -> impl Iterator<Item = Warning> {
        let is_empty = |pattern: &String| {
            glob::list(std::slice::from_ref(pattern)).is_ok_and(|all| all.into_paths().is_empty())
        };
        let patterns = match team {
            Some(team) => self.teams.template_patterns.get(team).cloned().unwrap_or_default(),
            None => self.templates.iter().cloned().zip(self.template_places.clone()).collect(),
        };
        let hint = match team {
            Some(_) => "correct the pattern: it is relative to the team's directory",
            None => "correct the pattern: relative paths start in the directory of this file",
        };

        patterns.into_iter().filter(move |(pattern, _)| is_empty(pattern)).map(
            move |(pattern, place)| {
                self.warning(&place, &format!("no file matches {pattern:?}"), hint)
            },
        )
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
                ("render empty values", "add the dot: {{ template \"NAME\" . }}")
            }
            FlawKind::TimeZone(_) => ("fail", "use an IANA name such as Europe/Berlin"),
            FlawKind::Regex(_) => ("fail", "use RE2 syntax, in which .* matches any text"),
        };
        let place = place.map_or_default(|place| format!("{place}: "));

        Self {
            message: format!("this template will {effect}: {place}{kind}"),
            hint,
            code: if effect == "fail" { Code::TemplateFails } else { Code::Other },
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
        let code = if when.is_empty() { Code::TemplateFails } else { Code::Other };
        Some(Self { message, hint, code, is_undefined: false })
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
        key: "{}:{}".into(),
        labels: sample::GROUP_LABELS.into_iter().collect(),
        external_url: "http://localhost".to_owned(),
        acknowledge_url: acknowledge_url.to_owned(),
        ..Group::default()
    };
    Data::new(&group, sample::alerts(status), reason.as_str())
}
