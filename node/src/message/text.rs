//! Renders templates: the built-in ones, those of files, and texts of the configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use tocsin_service::clock::local_zone;
use tocsin_template::{Function, Functions, Limits, Type, Value, standard};
use tracing::warn;

use super::cut::TextLimit;
use super::object::{data_of, dot};
use super::{ChatMarkup, Data, Kv, Readable, RenderBudget};
use crate::glob;

/// The built-in templates; files may define the same names anew.
const BUILT_IN: [(&str, &str); 2] = [
    ("default.tmpl", include_str!("default/default.tmpl")),
    ("email.tmpl", include_str!("default/email.tmpl")),
];
const ROUTE_LABELS: &str = "routeLabels";
/// Functions for the built-in chat templates; see [`Templates::escaper`].
const ESCAPERS: [(&str, ChatMarkup); 2] =
    [("__forSlack", ChatMarkup::Slack), ("__forMarkdown", ChatMarkup::Markdown)];
/// Functions that give the texts of the readable style to custom payloads.
const READABLE: [(&str, ReadablePart); 2] = [
    ("readableTitle", |message| message.title.clone()),
    ("readableText", |message| message.text_within(TextLimit::bytes(1400))),
];

type ReadablePart = fn(&Readable) -> String;

/// Named templates: the built-in ones and those of files.
#[derive(Clone, Debug)]
pub struct Templates {
    named: tocsin_template::Templates,
    budget: Option<Arc<RenderBudget>>,
    teams: Option<Arc<TeamTemplates>>,
}

/// The sets that hold the main file's templates and those of one team.
#[derive(Debug)]
struct TeamTemplates {
    by_team: BTreeMap<String, Templates>,
    team_by_receiver: BTreeMap<String, String>,
}

/// A template that cannot be loaded or rendered; the text is Go's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// A glob that is none.
    #[error(transparent)]
    Pattern(#[from] glob::BadPattern),
    /// A file that cannot be read.
    #[error("open {path}: {reason}")]
    Unreadable {
        /// Name of the file.
        path: String,
        /// The system's error.
        reason: String,
    },
    /// An error in a template.
    #[error(transparent)]
    Wrong(#[from] tocsin_template::TemplateError),
    /// Route labels whose templates use each other.
    #[error("route label cycle detected: {0}")]
    Cycle(String),
}

/// Functions that templates may call.
pub(crate) fn function_names() -> impl Iterator<Item = &'static str> {
    let standard = standard(Timestamp::UNIX_EPOCH, &TimeZone::UTC);
    let own = ESCAPERS.map(|(name, _)| name).into_iter().chain(READABLE.map(|(name, _)| name));
    standard.into_keys().chain([ROUTE_LABELS]).chain(own)
}

fn readable(part: ReadablePart, now: Timestamp) -> Function {
    Function::new(&[Type::Any], move |arguments: &[Value]| {
        let data = data_of(&arguments[0]).ok_or("expected the data of a notification")?;
        Ok(Value::from(part(&Readable::new(data, now, &local_zone()))))
    })
}

/// Reads a file. Bytes that are no UTF-8 are replaced, because Go accepts them.
pub(crate) fn read_template(path: &Path) -> std::io::Result<String> {
    let bytes = match String::from_utf8(tocsin_service::yaml::read_bytes(path)?) {
        Ok(text) => return Ok(text),
        Err(error) => error,
    };
    let good = bytes.utf8_error().valid_up_to();
    let line = 1 + bytes.as_bytes()[..good].iter().filter(|byte| **byte == b'\n').count();
    warn!(
        component = "configuration",
        file = %path.display(),
        line,
        "template is not UTF-8; invalid bytes are shown as \u{fffd}; save the file as UTF-8"
    );
    Ok(String::from_utf8_lossy(bytes.as_bytes()).into_owned())
}

impl Templates {
    /// Loads the built-in templates and those of files that match `globs`; of two with the same name the later one counts.
    /// # Errors
    /// On a bad glob, and on a file that cannot be read or parsed.
    pub fn load(globs: &[String]) -> Result<Self, TemplateError> {
        let mut templates = tocsin_template::Templates::new(function_names());
        for (name, text) in BUILT_IN {
            templates.add(name, text)?;
        }
        for path in glob::expand(globs)? {
            let text = read_template(&path).map_err(|error| {
                let path = path.display().to_string();
                TemplateError::Unreadable { path, reason: error.to_string() }
            })?;
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            templates.add(&name, &text)?;
        }
        Ok(Self { named: templates, budget: None, teams: None })
    }

    /// Adds the files of each team, as pairs of path and text. The main file sees all of them.
    pub(crate) fn with_teams<'a>(
        mut self,
        files: impl Iterator<Item = (&'a str, &'a [(String, String)])>,
        team_by_receiver: &BTreeMap<String, String>,
    ) -> Result<Self, TemplateError> {
        let main = self.clone();
        let mut by_team = BTreeMap::new();
        for (team, files) in files {
            let own = by_team.entry(team.to_owned()).or_insert_with(|| main.clone());
            for (path, text) in files {
                own.add(path, text)?;
                self.add(path, text)?;
            }
        }

        let teams = TeamTemplates { by_team, team_by_receiver: team_by_receiver.clone() };
        Ok(Self { teams: Some(Arc::new(teams)), ..self })
    }

    /// The templates that a team sees; without a team, those that the main file sees.
    pub(crate) fn of_team(&self, team: Option<&str>) -> &Self {
        let own = self.teams.as_ref().zip(team).and_then(|(teams, team)| teams.by_team.get(team));
        own.unwrap_or(self)
    }

    /// The templates that a receiver and its routes see.
    pub(crate) fn of_receiver(&self, receiver: &str) -> &Self {
        let team = self.teams.as_ref().and_then(|teams| teams.team_by_receiver.get(receiver));
        self.of_team(team.map(String::as_str))
    }

    /// The same templates for an event loop.
    pub(crate) fn within(&self, budget: &Arc<RenderBudget>) -> Self {
        let named = self.named.clone().with_budget(Arc::clone(budget) as _);
        Self { named, budget: Some(Arc::clone(budget)), teams: None }
    }

    /// Adds the text of a file.
    pub(crate) fn add(&mut self, path: &str, text: &str) -> Result<(), TemplateError> {
        Ok(self.named.add(path, text)?)
    }

    /// The names that a file defines.
    pub(crate) fn defined_in(path: &str, text: &str) -> Result<BTreeSet<String>, TemplateError> {
        let mut templates = tocsin_template::Templates::new(function_names());
        templates.add(path, text)?;
        Ok(templates.names().filter(|name| *name != path).map(str::to_owned).collect())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.named.source(name).is_some()
    }

    /// A function of a helper's name and the dot. It returns the dot with the markup of alerts
    /// escaped, unless a file has redefined that helper.
    fn escaper(&self, markup: ChatMarkup) -> Function {
        let templates = self.clone();
        Function::new(&[Type::Text, Type::Any], move |arguments: &[Value]| {
            let is_built_in = templates.is_built_in(arguments[0].as_text().unwrap_or(""));
            Ok(match data_of(&arguments[1]) {
                Some(data) if is_built_in => dot(&markup.escaped_data(data)),
                _ => arguments[1].clone(),
            })
        })
    }

    /// Checks the syntax of a text.
    /// # Errors
    /// With Go's text.
    pub fn check(&self, text: &str) -> Result<(), TemplateError> {
        Ok(self.named.check(text)?)
    }

    /// See [`tocsin_template::Templates::flaw`].
    pub(crate) fn flaw(&self, text: &str) -> Option<tocsin_template::Flaw> {
        self.named.flaw(text)
    }

    /// Whether no file replaces the built-in template of that name.
    pub(crate) fn is_built_in(&self, name: &str) -> bool {
        BUILT_IN.iter().any(|(_, text)| self.named.source(name) == Some(text))
    }

    /// Renders a text of the configuration.
    /// # Errors
    /// With Go's text.
    pub fn text(&self, text: &str, data: &Data, now: Timestamp) -> Result<String, TemplateError> {
        Ok(self.over(data, now).text(text)?)
    }

    /// Renders a text of the configuration with HTML escaping.
    /// # Errors
    /// With Go's text.
    pub fn html(&self, text: &str, data: &Data, now: Timestamp) -> Result<String, TemplateError> {
        Ok(self.over(data, now).html(text)?)
    }

    /// The templates with the data of a notification, to render many texts.
    #[must_use]
    pub fn over(&self, data: &Data, now: Timestamp) -> Rendering {
        self.over_within(data, now, usize::MAX)
    }

    /// As [`Templates::over`], with a further limit for the output of each text.
    pub(crate) fn over_within(&self, data: &Data, now: Timestamp, max_bytes: usize) -> Rendering {
        let mut limits = Limits::of_items(data.alerts.len());
        limits.output_bytes = limits.output_bytes.min(max_bytes);

        let templates = self.named.clone().with_limits(limits);
        Rendering { templates, dot: dot(data), functions: functions(self, data, now) }
    }

    /// Renders the labels of a route, whose templates may use each other by `routeLabels`. Returns
    /// those that succeed, and the errors of the others by name.
    #[must_use]
    pub fn route_labels<'a>(
        &self,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
        data: &Data,
        now: Timestamp,
    ) -> (Kv, Vec<(String, TemplateError)>) {
        let labels = labels.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned()));
        let route = Arc::new(RouteLabels {
            templates: self.clone(),
            labels: labels.collect(),
            data: data.clone(),
            now,
            state: Mutex::default(),
        });
        let mut failures = Vec::new();
        let mut rendered = Vec::new();
        for name in route.labels.keys() {
            match route.render(name) {
                Ok(text) => rendered.push((name.as_str(), text)),
                Err(error) => failures.push((name.clone(), error)),
            }
        }
        (rendered.into_iter().collect(), failures)
    }
}

/// Templates with the data of a notification.
#[derive(Debug)]
pub struct Rendering {
    templates: tocsin_template::Templates,
    dot: Value,
    functions: Functions,
}

impl Rendering {
    /// Renders a text of the configuration.
    /// # Errors
    /// With Go's text.
    pub fn text(&self, text: &str) -> Result<String, tocsin_template::TemplateError> {
        if !text.contains("{{") {
            return Ok(text.to_owned());
        }
        self.templates.text(text, &self.dot, &self.functions)
    }

    /// Renders a text of the configuration with HTML escaping.
    /// # Errors
    /// With Go's text.
    pub fn html(&self, text: &str) -> Result<String, tocsin_template::TemplateError> {
        if text.is_empty() {
            return Ok(String::new());
        }
        self.templates.html(text, &self.dot, &self.functions)
    }

    /// The same templates, which fail wherever they read alerts, route labels or the time.
    pub(crate) fn without_data(&self) -> Self {
        let unknown = || Function::variadic(&[], Type::Any, |_: &[Value]| Err("no data".into()));
        let mut functions = self.functions.clone();
        functions.extend([ROUTE_LABELS, "now", "since"].map(|name| (name, unknown())));

        // Unlike nil, this value has no fields, and `with` does not skip it.
        Self { templates: self.templates.clone(), dot: Value::Bool(true), functions }
    }

    /// Adds or replaces a function.
    pub(crate) fn with_function(mut self, name: &'static str, function: Function) -> Self {
        self.functions.insert(name, function);
        self
    }
}

/// Functions for the data of a notification, whose route labels are rendered.
fn functions(templates: &Templates, data: &Data, now: Timestamp) -> Functions {
    let labels = data.route_labels.clone();
    let get = move |a: &[Value]| Ok(Value::text(labels.get(a[0].as_text().unwrap_or(""))));
    functions_with(templates, Function::new(&[Type::Text], get), now)
}

fn functions_with(templates: &Templates, route_labels: Function, now: Timestamp) -> Functions {
    let mut functions = standard(now, &local_zone());
    functions.insert(ROUTE_LABELS, route_labels);
    functions.extend(ESCAPERS.map(|(name, markup)| (name, templates.escaper(markup))));
    functions.extend(READABLE.map(|(name, part)| (name, readable(part, now))));

    if let Some(budget) = templates.budget.clone() {
        functions.insert("tz", without_files(budget));
    }
    functions
}

/// Stands in for `tz` on an event loop, because a time zone is read from a file.
fn without_files(budget: Arc<RenderBudget>) -> Function {
    Function::new(&[Type::Any, Type::Any], move |_: &[Value]| {
        budget.spend_all();
        Err("template is interrupted".to_owned())
    })
}

/// Labels of a route while they are rendered.
struct RouteLabels {
    templates: Templates,
    labels: BTreeMap<String, String>,
    data: Data,
    now: Timestamp,
    state: Mutex<LabelState>,
}

#[derive(Default)]
struct LabelState {
    done: BTreeMap<String, String>,
    /// Names of the labels that are being rendered, each before the one that it uses.
    open: Vec<String>,
}

impl RouteLabels {
    /// Renders a label, each at most once; an unknown one is empty.
    fn render(self: &Arc<Self>, name: &str) -> Result<String, TemplateError> {
        let Some(template) = self.labels.get(name) else { return Ok(String::new()) };
        self.begin(name)?;
        if let Some(done) = self.state().done.get(name) {
            return Ok(done.clone());
        }
        let own = Arc::clone(self);
        let get = move |a: &[Value]| {
            let text = own.render(a[0].as_text().unwrap_or(""));
            text.map(Value::from).map_err(|error| error.to_string())
        };
        let functions =
            functions_with(&self.templates, Function::new(&[Type::Text], get), self.now);
        let rendered = self.templates.named.text(template, &dot(&self.data), &functions);
        let mut state = self.state();
        state.open.pop();
        let text = rendered?;
        state.done.insert(name.to_owned(), text.clone());
        Ok(text)
    }

    /// Adds a label to `open`, unless it is rendered already.
    fn begin(&self, name: &str) -> Result<(), TemplateError> {
        let mut state = self.state();
        if state.done.contains_key(name) {
            return Ok(());
        }
        if let Some(first) = state.open.iter().position(|open| open == name) {
            let mut cycle = state.open[first..].to_vec();
            cycle.push(name.to_owned());
            return Err(TemplateError::Cycle(cycle.join(" -> ")));
        }
        state.open.push(name.to_owned());
        Ok(())
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, LabelState> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value as Json;

    use super::*;
    use crate::message::{Alert, AlertStatus, Group};

    fn now() -> Timestamp {
        "2026-11-24T12:00:00Z".parse().unwrap()
    }

    fn alert(instance: &str, status: AlertStatus) -> Alert {
        severe(instance, status, "critical")
    }

    fn severe(instance: &str, status: AlertStatus, severity: &str) -> Alert {
        let labels = [
            ("alertname", "DiskFull"),
            ("instance", &format!("{instance}:9100")),
            ("job", "node"),
            ("severity", severity),
        ];
        let mut annotations = vec![("summary", "disk full")];
        let mut url = "http://prom.example/g2";
        if instance == "a" {
            annotations.push(("zz", "on a"));
            url = "http://prom.example/g?x=1&y=<2>";
        }
        let resolved = status == AlertStatus::Resolved;
        Alert {
            status,
            labels: labels.into_iter().collect(),
            annotations: annotations.into_iter().collect(),
            starts_at: "2026-11-24T10:00:00Z".parse().unwrap(),
            ends_at: resolved.then(|| "2026-11-24T11:00:00Z".parse().unwrap()),
            generator_url: url.to_owned(),
            fingerprint: "22b692ed704ee014".to_owned(),
        }
    }

    fn data(alerts: Vec<Alert>) -> Data {
        let group = Group {
            receiver: "team.X".to_owned(),
            key: "{}:{}".into(),
            labels: [("alertname", "DiskFull")].into_iter().collect(),
            route_labels: [("team", "{{ x }}")].into_iter().collect(),
            external_url: "http://am.example:9093".to_owned(),
            acknowledge_url: String::new(),
        };
        Data::new(&group, alerts, "first notification")
    }

    fn both() -> Data {
        data(vec![alert("a", AlertStatus::Firing), alert("b", AlertStatus::Resolved)])
    }

    #[track_caller]
    fn check(template: &str, expected: &str) {
        let text = Templates::load(&[]).unwrap().text(template, &both(), now());
        assert_eq!(text.as_deref(), Ok(expected), "{template}");
    }

    #[track_caller]
    fn check_error(template: &str, expected: &str) {
        let error = Templates::load(&[]).unwrap().text(template, &both(), now()).unwrap_err();
        assert_eq!(error.to_string(), expected, "{template}");
    }

    /// Texts of all default templates except the HTML mail, recorded from Alertmanager 0.34.
    #[test]
    fn the_defaults_are_upstreams() {
        let golden = include_str!("../../tests/golden/default_templates.json");
        let golden: Json = serde_json::from_str(golden).unwrap();
        let templates = Templates::load(&[]).unwrap();
        for case in golden.as_array().unwrap() {
            let status = |text: &Json| match text.as_str() {
                Some("firing") => AlertStatus::Firing,
                _ => AlertStatus::Resolved,
            };
            let alerts = case["alerts"].as_array().unwrap();
            let text = |text: &Json| text.as_str().unwrap().to_owned();
            let alerts = alerts.iter().map(|one| {
                severe(&text(&one["instance"]), status(&one["status"]), &text(&one["severity"]))
            });
            let data = data(alerts.collect());
            for (name, text) in case["texts"].as_object().unwrap() {
                let template = format!("{{{{ template {name:?} . }}}}");
                let found = templates.text(&template, &data, now());
                assert_eq!(found.as_deref(), Ok(text.as_str().unwrap()), "{name}");
            }
        }
    }

    #[test]
    fn messages_offer_the_page_on_which_their_alerts_are_taken() {
        let templates = Templates::load(&[]).unwrap();
        let linked = Data { acknowledge_url: "https://a.example/x/ack/1-2".into(), ..both() };
        for (text, link) in [
            ("{{ template \"slack.default.text\" . }}", "<https://a.example/x/ack/1-2|I'm on it>"),
            (
                "{{ template \"msteams.default.text\" . }}",
                "[I'm on it](https://a.example/x/ack/1-2)\n\n",
            ),
            (
                "{{ template \"msteamsv2.default.text\" . }}",
                "[I'm on it](https://a.example/x/ack/1-2)\n\n",
            ),
            (
                "{{ template \"email.default.text\" . }}",
                "\nI'm on it: https://a.example/x/ack/1-2\n",
            ),
            (
                "{{ template \"email.default.html\" . }}",
                "<a href=\"https://a.example/x/ack/1-2\" style=",
            ),
            ("{{ .AcknowledgeURL }}", "https://a.example/x/ack/1-2"),
            ("{{ toJson . }}", ",\"acknowledgeURL\":\"https://a.example/x/ack/1-2\"}"),
        ] {
            let found = templates.html(text, &linked, now()).unwrap();
            let plain = templates.text(text, &linked, now()).unwrap();
            assert!(found.contains(link) || plain.contains(link), "{text}: {plain}");
            let without = templates.text(text, &both(), now()).unwrap();
            assert!(!without.contains("on it") && !without.contains("cknowledge"), "{without}");
        }
    }

    #[test]
    fn fields_and_methods_are_gos() {
        check(
            "{{ .Receiver }} {{ .Status }} {{ .NotificationReason }}",
            r"team\.X firing first notification",
        );
        check("{{ len .Alerts.Firing }}{{ len .Alerts.Resolved }}", "11");
        check("{{ .CommonLabels }}", "alertname=DiskFull, job=node, severity=critical");
        check("{{ .CommonLabels.SortedPairs.Values | join \" \" }}", "DiskFull node critical");
        check("{{ (.CommonLabels.Remove .GroupLabels.Names).Names.Join \"+\" }}", "job+severity");
        check("{{ .GroupLabels.nope }}|{{ index .GroupLabels \"alertname\" }}", "|DiskFull");
        check(
            "{{ range $k, $v := .CommonLabels }}{{ $k }}={{ $v }};{{ end }}",
            "alertname=DiskFull;job=node;severity=critical;",
        );
        check("{{ (index .Alerts 1).EndsAt }}", "2026-11-24 11:00:00 +0000 UTC");
        check("{{ (index .Alerts 0).EndsAt.IsZero }}", "true");
        check("{{ range .Alerts }}{{ .Labels.instance }},{{ end }}", "a:9100,b:9100,");
        check("{{ range slice .Alerts 1 }}{{ .Labels.instance }}{{ end }}", "b:9100");
        check("{{ range slice .Alerts.Resolved 0 1 }}{{ .Status }}{{ end }}", "resolved");
        check("{{ (index .Alerts.Resolved 0).Labels.instance }}", "b:9100");
        check("{{ index .CommonLabels.SortedPairs.Names 1 }}", "job");
        check("{{ routeLabels \"team\" }}{{ .RouteLabels.team }}", "{{ x }}{{ x }}");
        check(
            "{{ .CommonLabels.SortedPairs | toJson }}",
            r#"[{"Name":"alertname","Value":"DiskFull"},{"Name":"job","Value":"node"},{"Name":"severity","Value":"critical"}]"#,
        );
        check("{{ printf \"%v %T\" .GroupLabels .GroupLabels }}", "alertname=DiskFull template.KV");
        check("{{ .GroupLabels.Remove nil }}", "alertname=DiskFull");
    }

    #[test]
    fn times_are_those_of_the_clock_that_posted_them() {
        // No zone has this offset, so that the test does not depend on that of the host.
        let starts_at = "2026-11-24T10:00:00-09:45".parse().unwrap();
        let data = data(vec![Alert { starts_at, ..alert("a", AlertStatus::Firing) }]);
        let check = |expression: &str, expected: &str| {
            let template = format!("{{{{ range .Alerts }}}}{{{{ {expression} }}}}{{{{ end }}}}");
            let text = Templates::load(&[]).unwrap().text(&template, &data, now());
            assert_eq!(text.as_deref(), Ok(expected), "{expression}");
        };
        check(".StartsAt", "2026-11-24 10:00:00 -0945 -0945");
        check(".StartsAt.Format \"15:04 MST\"", "10:00 -0945");
        check(".StartsAt | date \"15:04 Z07:00\"", "10:00 -09:45");
        check("toJson .StartsAt", "\"2026-11-24T10:00:00-09:45\"");
        check("printf \"%s|\" .StartsAt.Location", "|");
        check(".StartsAt.Hour", "10");
        check(".StartsAt.UTC", "2026-11-24 19:45:00 +0000 UTC");
        check(".StartsAt | tz \"Europe/Berlin\"", "2026-11-24 20:45:00 +0100 CET");
    }

    #[test]
    fn what_is_hidden_in_go_is_printed_and_no_more() {
        let ends = |text: &str, template: &str, data: &Data| {
            let found = Templates::load(&[]).unwrap().text(template, data, now()).unwrap();
            assert!(found.ends_with(text), "{template}: {found}");
        };
        let data = both();
        let sample = Data { is_sample: true, route_labels: Kv::default(), ..both() };
        ends(" http://am.example:9093 true}", "{{ . }}", &data);
        ends(" http://am.example:9093 false}", "{{ . }}", &sample);
        ends("routeLabelsRendered:true}", "{{ printf \"%+v\" . }}", &data);
        ends("\"externalURL\":\"http://am.example:9093\"}", "{{ toJson . }}", &data);
        ends("null", "{{ toJson .RouteLabels }}", &sample);
        let unset = Data::new(&Group::default(), Vec::new(), "");
        ends(
            "{}{}{}",
            "{{ toJson .RouteLabels }}{{ toJson .GroupLabels }}{{ toJson .CommonLabels }}",
            &unset,
        );
        ends("*template.Data", "{{ printf \"%T\" . }}", &data);
        check_error_of(&sample, "{{ .Nope }}", "in type template.Data");
    }

    #[track_caller]
    fn check_error_of(data: &Data, template: &str, part: &str) {
        let error = Templates::load(&[]).unwrap().text(template, data, now()).unwrap_err();
        assert!(error.to_string().ends_with(part), "{error}");
    }

    #[test]
    fn json_of_an_alert_is_the_webhooks() {
        let data = both();
        let text = Templates::load(&[]).unwrap().text("{{ .Alerts | toJson }}", &data, now());
        let found: Json = serde_json::from_str(&text.unwrap()).unwrap();
        assert_eq!(found, serde_json::to_value(&*data.alerts).unwrap());
    }

    #[test]
    fn the_largest_outage_fits_into_one_message() {
        let mut long = alert("a", AlertStatus::Firing);
        long.annotations = [("description", &*"x".repeat(10_000))].into_iter().collect();
        let data = data(vec![long; 2_000]);
        let templates = Templates::load(&[]).unwrap();
        for template in ["{{ toJson .Alerts }}", "{{ range .Alerts }}{{ .Annotations }}{{ end }}"] {
            let text = templates.text(template, &data, now()).unwrap();
            assert!(20_000_000 < text.len(), "{template}");
        }
    }

    #[test]
    fn errors_are_gos() {
        check_error(
            "{{ .Nope }}",
            r#"template: :1:3: executing "" at <.Nope>: can't evaluate field Nope in type *template.Data"#,
        );
        check_error("{{ nope }}", r#"template: :1: function "nope" not defined"#);
    }

    #[test]
    fn template_injection_fails_as_data_is_escaped_and_never_run() {
        let mut alert = alert("a", AlertStatus::Firing);
        alert.generator_url = "javascript:alert(1)".to_owned();
        alert.labels = [("alertname", "<b>&"), ("evil", "{{ .Nope }}{{ template \"x\" }}")]
            .into_iter()
            .collect();
        let templates = Templates::load(&[]).unwrap();
        let html =
            templates.html("{{ template \"email.default.html\" . }}", &data(vec![alert]), now());
        let html = html.unwrap();
        assert!(html.contains("href=\"#ZgotmplZ\""), "{html}");
        assert!(html.contains("= &lt;b&gt;&amp;</div>"), "{html}");
        assert!(html.contains("= {{ .Nope }}{{ template &#34;x&#34; }}</div>"), "{html}");
        assert!(html.contains("1 alert for alertname=DiskFull"), "{html}");
    }

    #[test]
    fn files_replace_the_defaults() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        write("a.tmpl", "{{ define \"__subject\" }}mine{{ end }}");
        write("b.tmpl", "{{ define \"__subject\" }}last{{ end }}");
        let globs = [dir.path().join("*.tmpl").display().to_string()];
        let templates = Templates::load(&globs).unwrap();
        let text = templates.text("{{ template \"slack.default.title\" . }}", &both(), now());
        assert_eq!(text.as_deref(), Ok("last"));
        std::fs::write(dir.path().join("b.tmpl"), b"{{ define \"__subject\" }}caf\xe9{{ end }}")
            .unwrap();
        let templates = Templates::load(&globs).unwrap();
        let text = templates.text("{{ template \"slack.default.title\" . }}", &both(), now());
        assert_eq!(text.as_deref(), Ok("caf\u{fffd}"));
        write("c.tmpl", "{{ define }}");
        let error = Templates::load(&globs).unwrap_err().to_string();
        assert!(error.starts_with("template: c.tmpl:1: "), "{error}");
    }

    #[test]
    fn route_labels_may_ask_for_each_other_once() {
        let templates = Templates::load(&[]).unwrap();
        let labels = [
            ("team", "{{ .GroupLabels.alertname }}"),
            ("page", "http://{{ routeLabels \"team\" }}/{{ routeLabels \"none\" }}"),
            ("x", "{{ routeLabels \"y\" }}"),
            ("y", "{{ routeLabels \"x\" }}"),
        ];
        let (rendered, failures) = templates.route_labels(labels, &both(), now());
        assert_eq!(rendered.to_string(), "page=http://DiskFull/, team=DiskFull");
        let errors: Vec<String> = failures.iter().map(|(_, error)| error.to_string()).collect();
        assert!(errors[0].contains("route label cycle detected: x -> y -> x"), "{errors:?}");
        assert_eq!(failures.len(), 2);
    }
}
