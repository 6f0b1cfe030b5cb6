//! What the form's silences would mute: now, and in the period of the history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_core::silence::{self, Edit, SilenceInput};
use tocsin_core::{time, timeline};
use tokio::sync::Semaphore;

use super::fields::{SilenceForm, further, raw, row_of};
use super::hints::{Completions, Hint};
use crate::app::{App, HttpRequest};
use crate::engine::LastFired;
use crate::message::cut::listed;
use crate::message::{CRITICAL_RANK_MAX, severity_rank};
use crate::ui::parts::cover::{ChosenAlerts, Coverage, LINES_MAX};
use crate::ui::parts::exact::Surplus;
use crate::ui::parts::labels::severity_class;
use crate::ui::parts::place;
use crate::ui::parts::scopes::{Scope, pods_in_words};
use crate::ui::parts::submission::is_part;

/// Alerts from which completions are taken, the firing ones first.
const SAMPLED_MAX: usize = 5000;

#[derive(Default)]
pub(super) struct Preview {
    pub(super) scopes: Vec<ScopePreview>,
    /// How far the history reaches back.
    pub(super) period: Duration,
    /// The firing alerts of the chosen scope; `None` without valid matchers.
    pub(super) covers: Option<Coverage>,
    /// What storing would do to the edited silence.
    pub(super) change: &'static str,
    /// See [`ChosenAlerts::left_out`].
    pub(super) left_out: usize,
    pub(super) hints: Vec<String>,
    pub(super) names: Completions,
}

impl Preview {
    /// Also notes invalid matchers and the completions of values in the form.
    pub(super) async fn new(
        app: &App,
        request: &HttpRequest<'_>,
        edited: Option<&str>,
        form: &mut SilenceForm,
    ) -> Self {
        // Previews take turns, so that they occupy only one of the threads for pages.
        static TURN: Semaphore = Semaphore::const_new(1);
        let _turn = TURN.acquire().await;

        let typed = typed_matchers(app, form);
        let parsed = |texts: &[String]| {
            let silences = texts.iter().map(|text| further(app, text));
            Vec::from_iter(silences.filter(|matchers| matchers.0.len() <= silence::MATCHERS_MAX))
        };
        let own =
            typed.clone().map(|first| [vec![first], parsed(&form.further_with_added())].concat());
        let wider =
            form.wider.iter().map(|(scope, texts)| ScopePreview::new(*scope, parsed(texts)));

        let mut preview = Self::default();
        preview.scopes.push(ScopePreview::new(Scope::Own, own.unwrap_or_default()));
        preview.scopes.extend(wider);
        preview.read_alerts(app, typed.as_ref().filter(|_| form.scope == Scope::Own), form);

        let chosen = ChosenAlerts::read(app, &request.actor.rights, &form.chosen);
        preview.left_out = chosen.as_ref().map_or(0, |chosen| chosen.left_out);

        let alerts = chosen.as_ref().map_or(&[][..], |chosen| &chosen.alerts);
        preview.scopes[0].label = own_label(app, alerts, &preview.scopes[0]);

        // A wider scope is meant to cover alerts that were not chosen.
        let chosen = chosen.filter(|_| form.scope == Scope::Own);
        let current = preview.scopes.iter().find(|one| one.scope == form.scope && one.is_valid());
        preview.covers = current.map(|one| Coverage::of(app, &one.silences, chosen.as_ref()));
        preview.change =
            current.map_or("", |one| change(app, edited, form, &one.silences, request.now));
        preview
    }

    /// One pass over the known alerts serves all scopes, hints and completions.
    fn read_alerts(&mut self, app: &App, typed: Option<&Matchers>, form: &mut SilenceForm) {
        let mut hints = Vec::from_iter(typed.into_iter().flatten().map(Hint::new));
        let mut values = Vec::from_iter(form.rows.iter().map(|_| Completions::default()));
        let mut count = 0;

        self.period = app.engine.each_known(|alert, last_fired| {
            self.scopes.iter_mut().for_each(|scope| scope.add(alert, last_fired));
            for hint in &mut hints {
                hint.add(alert);
            }

            count += 1;
            if count <= SAMPLED_MAX {
                alert.iter().for_each(|(name, _)| self.names.add(name));
                for (row, values) in form.rows.iter().zip(&mut values) {
                    values.add(alert.get(&row.name));
                }
            }
        });

        self.hints = hints.iter().filter_map(|hint| hint.text(&self.names)).collect();
        for (row, values) in form.rows.iter_mut().zip(values) {
            row.values = Vec::from_iter(values.0);
        }
    }
}

/// The alerts of one scope.
#[derive(Default)]
pub(super) struct ScopePreview {
    pub(super) scope: Scope,
    pub(super) label: String,
    pub(super) silences: Vec<Matchers>,
    firing: usize,
    /// Alerts of the period, including the firing ones.
    pub(super) recent: usize,
    critical: usize,
    /// The numbers of recent alerts by rank, name and severity; only the first [`LINES_MAX`].
    kinds: BTreeMap<(u8, String, String), usize>,
}

impl ScopePreview {
    fn new(scope: Scope, silences: Vec<Matchers>) -> Self {
        let label = match scope {
            Scope::Pod => format!("Any pod{}", pods_in_words(&silences)),
            Scope::Own | Scope::Host => scope.in_words(&silences),
        };
        Self { scope, label, silences, ..Self::default() }
    }

    pub(super) fn is_valid(&self) -> bool {
        !self.silences.is_empty()
    }

    fn add(&mut self, alert: &Labels, last_fired: LastFired) {
        if last_fired == LastFired::Earlier || !self.silences.iter().any(|one| one.matches(alert)) {
            return;
        }

        let severity = alert.get("severity");
        let rank = severity_rank(severity);
        self.recent += 1;
        self.firing += usize::from(last_fired == LastFired::Now);
        self.critical += usize::from(rank <= CRITICAL_RANK_MAX);

        let kind = (rank, alert.get("alertname").to_owned(), severity.to_owned());
        *self.kinds.entry(kind).or_default() += 1;
        if self.kinds.len() > LINES_MAX {
            self.kinds.pop_last();
        }
    }

    /// Such as `Matches 3 alerts of the last week: 0 firing, 1 critical`.
    pub(super) fn summary(&self, period: &Duration) -> String {
        let Self { firing, recent, critical, .. } = *self;
        let is_short = *period < timeline::KEPT_FOR;
        let period = if is_short { time::span(*period) } else { "week".to_owned() };
        let critical = if critical > 0 { format!(", {critical} critical") } else { String::new() };

        match recent {
            0 => format!("Matches no alert of the last {period}"),
            1 => format!("Matches 1 alert of the last {period}: {firing} firing{critical}"),
            _ => format!("Matches {recent} alerts of the last {period}: {firing} firing{critical}"),
        }
    }

    /// CSS class, severity, name and number of the recent alerts, the most severe first.
    pub(super) fn lines(&self) -> impl Iterator<Item = (&str, &str, &str, usize)> {
        let kinds = self.kinds.iter();
        kinds.map(|((rank, name, severity), count)| {
            (severity_class(*rank), &**severity, &**name, *count)
        })
    }

    /// Recent alerts without a line.
    pub(super) fn more(&self) -> usize {
        self.recent - self.kinds.values().sum::<usize>()
    }
}

/// Names the chosen alerts, unless the visitor has changed the matchers of a single one.
fn own_label(app: &App, chosen: &[Labels], own: &ScopePreview) -> String {
    let is_covered = |alert: &Labels| own.silences.iter().any(|one| one.matches(alert));

    match (chosen, &own.silences[..]) {
        ([alert], [matchers])
            if alert
                .iter()
                .all(|(name, value)| matchers.0.contains(&Matcher::equal(name, value))) =>
        {
            let fingerprint = alert.fingerprint();
            let title = place::firing_titles(&app.engine, &[fingerprint]).remove(&fingerprint);
            let stored = || app.engine.timelines_of(fingerprint).last().map(place::stored_title);

            let title = title.or_else(stored).filter(|title| !title.is_empty());
            let title = title.as_deref().unwrap_or("this alert");
            match others_in_words(chosen, own) {
                None => format!("Only {title}"),
                Some(others) => format!("{title}, and alerts with {others}"),
            }
        }
        ([_, _, ..], _) if chosen.iter().all(is_covered) => match others_in_words(chosen, own) {
            None => format!("Only these {}", chosen_in_words(chosen)),
            Some(others) => format!("These {}, and alerts with {others}", chosen_in_words(chosen)),
        },
        _ => "Only these matchers".to_owned(),
    }
}

/// Such as `2 alerts: DiskFull (prod)`.
fn chosen_in_words(chosen: &[Labels]) -> String {
    let names = BTreeSet::from_iter(chosen.iter().filter_map(|one| one.find("alertname")));
    let label = format!("{} alerts: {}", chosen.len(), listed(names.into_iter(), 2));
    let label = label.trim_end_matches([':', ' ']);

    match place::in_words(&chosen.iter().filter_map(place::environment_of).collect()) {
        environments if environments.is_empty() => label.to_owned(),
        environments => format!("{label} ({environments})"),
    }
}

/// What sets apart the other alerts that the silences cover; `None` if they cover no others.
fn others_in_words(chosen: &[Labels], own: &ScopePreview) -> Option<String> {
    const NAMES_MAX: usize = 4;

    let Surplus { open, combined } = Surplus::of(&own.silences, chosen);
    let kinds = [("other values", open), ("other combinations", combined)].into_iter();
    let words = Vec::from_iter(
        kinds
            .filter(|(_, names)| !names.is_empty())
            .map(|(kind, names)| format!("{kind} of {}", listed(names.into_iter(), NAMES_MAX))),
    );

    if words.is_empty() {
        return (own.recent > chosen.len()).then(|| "the same and further labels".to_owned());
    }
    Some(words.join(" or "))
}

/// `None` if there are no matchers, or if one is invalid.
fn typed_matchers(app: &App, form: &mut SilenceForm) -> Option<Matchers> {
    let rows = Some(Vec::from_iter(form.filled().map(raw))).filter(|rows| !rows.is_empty())?;

    match silence::check_sets(&[rows], app.engine.matcher_mode().names()) {
        Ok(sets) => sets.into_iter().next(),
        Err(error) => {
            form.mistakes.push(("matchers", error.to_string()));
            None
        }
    }
}

/// What storing would do to the edited silence, decided by the function that stores it.
fn change(
    app: &App,
    id: Option<&str>,
    form: &SilenceForm,
    silences: &[Matchers],
    now: Timestamp,
) -> &'static str {
    let Some(current) = id.and_then(|id| app.engine.silence(id)) else { return "" };
    let same = silences.iter().find(|matchers| current.matcher_sets.contains(matchers));
    let Some(matchers) = same.or(silences.first()) else { return "" };

    let input = SilenceInput {
        id: current.id.clone(),
        matcher_sets: vec![matchers.iter().map(|m| raw(&row_of(m))).collect()],
        starts_at: form.start_at,
        ends_at: form.end_at,
        ..SilenceInput::from(&*current)
    };
    match silence::edit(input, Some(&current), now, app.engine.matcher_mode().names(), || "".into())
    {
        Ok(Edit::Update(_)) => "The silence is updated in place and keeps its ID.",
        Ok(Edit::Create { ended: Some(_), .. }) => {
            "The old silence expires now and a new one with its own ID replaces it."
        }
        Ok(Edit::Create { ended: None, .. }) if is_part(&current, now) => "",
        Ok(Edit::Create { ended: None, .. }) => {
            "The old silence has expired. This creates a new one."
        }
        Err(_) => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_counts_the_period_that_it_names() {
        let mut preview = ScopePreview::new(Scope::Own, vec![Matchers::default()]);
        preview.add(&Labels::from([("severity", "warning")]), LastFired::Now);
        preview.add(&Labels::from([("severity", "error")]), LastFired::Recently);
        preview.add(&Labels::from([("severity", "critical")]), LastFired::Earlier);

        for (hours, period) in [(168, "week"), (6, "6 h")] {
            let expected = format!("Matches 2 alerts of the last {period}: 1 firing, 1 critical");
            assert_eq!(preview.summary(&Duration::from_secs(hours * 3600)), expected);
        }
    }
}
