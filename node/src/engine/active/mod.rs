//! The configuration in effect, with the integrations that were built from it.

mod fallback;
mod flag_mistakes;
pub(super) mod integration;

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use tocsin_core::fallback::is_fallback;
use tocsin_core::group::Batch;
use tocsin_core::label::Labels;
use tocsin_core::route::{Route, RouteIndex, Routes};
use tocsin_go::duration::format_go_duration;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::client::{BuildError, report};
use crate::config::Config;
use crate::config::aliases;
use crate::config::teams::Effect;
use crate::config_reader::Warning;
use crate::engine::active::integration::{ActiveIntegration, ambiguous_destinations};
use crate::engine::tables::ledger::Addressee;
use crate::exporter;
use crate::message::{self, Kv, RenderBudgets, TemplateError, Templates};
use crate::notify::NotifierEnv;
use crate::options::Options;
use crate::trace::Sink;

/// The configuration in effect. A reload replaces it and cancels its `stop`.
pub(crate) struct ActiveConfig {
    pub(crate) config: Arc<Config>,
    pub(in crate::engine) largest_group_interval: Duration,
    pub(in crate::engine) largest_timer_wait: Duration,
    /// No further request may begin; requests under way finish.
    pub(in crate::engine) stop: CancellationToken,
    /// Flags whose receivers cannot be used. The node runs without them.
    pub(crate) flag_mistakes: Vec<String>,
    /// Warnings about what the reload does to the stored alerts and their incidents.
    pub(in crate::engine) reload_notes: Vec<String>,
    receivers: HashMap<Box<str>, Vec<ActiveIntegration>>,
    /// Sibling routes with equal matchers have the same key.
    receivers_by_route_key: HashMap<Box<str>, Vec<Box<str>>>,
    alias_suffixes: aliases::AliasSuffixes,
    parts: NotifierEnv,
    /// The exporter of spans, if tracing is configured.
    spans: Option<Arc<Sink>>,
}

impl ActiveConfig {
    /// Builds the integrations of every receiver. One that no route names may still have to hear of ends; it is left out if it cannot be built.
    /// # Errors
    /// Every integration that cannot be built, and tracing if it cannot.
    pub(in crate::engine) fn build(
        config: Arc<Config>,
        options: &Options,
        parts: NotifierEnv,
        stop: CancellationToken,
    ) -> Result<Self, Vec<BuildError>> {
        let (mut receivers, mut failures) = (HashMap::new(), Vec::new());
        let fallbacks = &config.fallbacks;
        let ambiguous = ambiguous_destinations(&config);
        let of_teams = parts.for_team();
        for receiver in &config.receivers {
            let is_of_team = config.teams.by_receiver.contains_key(&*receiver.name);
            let parts = if is_of_team { &of_teams } else { &parts };
            let build =
                |integration| ActiveIntegration::build(receiver, integration, &ambiguous, parts);
            let built = receiver.integrations.iter().map(build);
            if !config.routes.leads_to(&receiver.name) && !is_fallback(fallbacks, &receiver.name) {
                receivers.extend(
                    built.collect::<Result<_, _>>().map(|all| (receiver.name.clone(), all)),
                );
                continue;
            }
            let built = built.filter_map(|one| one.map_err(|error| failures.push(error)).ok());
            receivers.insert(receiver.name.clone(), built.collect());
        }
        drop(ambiguous);

        fallback::attach(&mut receivers, fallbacks);
        let flag_mistakes = flag_mistakes::find(&config, options);

        let intervals = config.routes.iter().map(|(_, route)| route.group_interval);
        let largest_group_interval = intervals.max().unwrap_or_default();
        let waits = config.routes.iter().map(|(_, route)| route.timer_wait());
        let largest_timer_wait = waits.max().unwrap_or_default();
        let tracing = config.tracing.as_ref();
        let spans = tracing.map(|tracing| exporter::open(tracing, &parts.clock)).transpose();
        let spans = spans.unwrap_or_else(|error| {
            failures.push(error);
            None
        });
        if !failures.is_empty() {
            return Err(failures);
        }

        let mut receivers_by_route_key = HashMap::<_, Vec<_>>::new();
        for (_, route) in config.routes.iter() {
            receivers_by_route_key
                .entry((*route.key).into())
                .or_default()
                .push((*route.receiver).into());
        }
        Ok(Self {
            alias_suffixes: aliases::find(&config, parts.clock.now()),
            receivers_by_route_key,
            largest_group_interval,
            largest_timer_wait,
            stop,
            flag_mistakes,
            reload_notes: Vec::new(),
            receivers,
            parts,
            spans,
            config,
        })
    }

    /// Logs what is odd in the configuration.
    pub(crate) fn log_warnings(&self) {
        self.config.warnings.iter().for_each(Warning::log);
        warn_of_repeats(&self.config);

        for problem in &self.config.teams.problems {
            for line in problem.lines() {
                if problem.effect == Effect::IsRemoved {
                    warn!(
                        component = "configuration",
                        cause = line,
                        "a team's file is missing, so the team is removed at startup; restore the \
                         file to keep the team"
                    );
                } else {
                    error!(
                        component = "configuration",
                        err = line,
                        "team file not loaded; correct the file and reload"
                    );
                }
            }
        }
        for note in &self.reload_notes {
            warn!(component = "configuration", "{note}");
        }

        let is_fallback = |name: &str| self.fallbacks().any(|one| *one.receiver == *name);
        for receiver in &self.config.receivers {
            if !self.routes().leads_to(&receiver.name) && !is_fallback(&receiver.name) {
                info!(
                    receiver = %receiver.name,
                    "no route references the receiver, so it gets no new alerts"
                );
            }
        }
    }

    pub(in crate::engine) fn routes(&self) -> &Arc<Routes> {
        &self.config.routes
    }

    /// The integrations of a receiver, followed by those of its fallback.
    pub(in crate::engine) fn integrations(&self, receiver: &str) -> &[ActiveIntegration] {
        self.receivers.get(receiver).map_or_default(Vec::as_slice)
    }

    /// What sets a new incident of the integration apart from those of other routes with the same
    /// group keys. Usually empty.
    pub(in crate::engine) fn alias_suffix(
        &self,
        route: &Route,
        batch: &Batch,
        integration: &ActiveIntegration,
    ) -> &str {
        let position = (integration.kind, integration.notifier.index());
        let key = ((*route.key).into(), route.receiver.clone(), position);
        let Some(suffix) = self.alias_suffixes.get(&key) else { return "" };

        let labels = batch.labels.read(&batch.key);
        let mut earlier = suffix.earlier.iter().filter_map(|index| self.routes().get(*index));
        let is_shared = earlier.any(|other| other.group_labels(&*labels) == *labels);
        if is_shared { &suffix.text } else { "" }
    }

    /// How many integrations a group of this route has.
    pub(in crate::engine) fn integration_count(&self, route: RouteIndex) -> usize {
        self.routes().get(route).map_or(0, |route| self.integrations(&route.receiver).len())
    }

    /// The integrations of a receiver, without those of its fallback.
    pub(in crate::engine) fn own_integrations(&self, receiver: &str) -> &[ActiveIntegration] {
        let all = self.integrations(receiver);
        &all[..all.partition_point(|integration| !integration.is_fallback())]
    }

    /// The integration in its own receiver, if it stands in for another receiver as a fallback.
    pub(in crate::engine) fn regular(
        &self,
        fallback: &ActiveIntegration,
    ) -> Option<&ActiveIntegration> {
        let mut integrations = self.own_integrations(&fallback.receiver).iter();

        integrations.find(|one| Arc::ptr_eq(&one.notifier, &fallback.notifier))
    }

    pub(in crate::engine) fn all_integrations(&self) -> impl Iterator<Item = &ActiveIntegration> {
        self.receivers.values().flatten()
    }

    /// The integrations of all fallbacks, once for each receiver that they stand in for.
    pub(in crate::engine) fn fallbacks(&self) -> impl Iterator<Item = &ActiveIntegration> {
        self.all_integrations().filter(|integration| integration.is_fallback())
    }

    pub(in crate::engine) fn has_receiver(&self, name: &str) -> bool {
        self.receivers.contains_key(name)
    }

    /// Whether the receiver of an earlier configuration's integration still delivers to the same
    /// place. If no receiver has that name any more, any receiver counts.
    pub(in crate::engine) fn keeps_destination(&self, earlier: &ActiveIntegration) -> bool {
        let is_same = |one: &ActiveIntegration| one.endpoint == earlier.endpoint;

        if self.has_receiver(&earlier.receiver) {
            self.own_integrations(&earlier.receiver).iter().any(is_same)
        } else {
            self.all_integrations().any(is_same)
        }
    }

    /// The receivers of the routes that have a group.
    fn receivers_of(&self, group_key: &str) -> impl Iterator<Item = &str> {
        // Values in a route's key may hold the separator too.
        let keys = group_key.match_indices(":{").map(|(end, _)| &group_key[..end]);
        keys.filter_map(|key| self.receivers_by_route_key.get(key)).flatten().map(|name| &**name)
    }

    /// Whether a group has passed from one receiver to its namesake in a team's file, or back.
    pub(in crate::engine) fn has_handed_over(&self, from: &str, to: &str, group_key: &str) -> bool {
        let is_namesake = from.rsplit('/').next() == to.rsplit('/').next();
        let has_group = |name| self.receivers_of(group_key).any(|present| present == name);
        is_namesake && has_group(to) && !has_group(from)
    }

    /// The receiver that continues a ledger: the namesake that now has its group and its
    /// destination, else its own, else the only receiver with its destination.
    pub(in crate::engine) fn present_name(
        &self,
        addressee: &Addressee,
        group_key: &str,
    ) -> Option<&str> {
        let has_destination = |name: &&str| {
            self.integrations(name)
                .iter()
                .any(|one| one.addressee.destination == addressee.destination)
        };
        let is_successor = |name: &&str| {
            !self.has_receiver(&addressee.receiver)
                || self.has_handed_over(&addressee.receiver, name, group_key)
        };

        if let Some(successor) =
            self.receivers_of(group_key).filter(is_successor).find(has_destination)
        {
            return Some(successor);
        }
        if let Some((name, _)) = self.receivers.get_key_value(&addressee.receiver) {
            return Some(name);
        }

        let all = self.receivers.values().flatten().map(|integration| &integration.addressee);
        let mut same = all.filter(|other| other.destination == addressee.destination);
        same.next().filter(|_| same.next().is_none()).map(|other| &*other.receiver)
    }

    /// How many receivers routes name, and how many integrations these have.
    pub(in crate::engine) fn counts(&self) -> (usize, usize) {
        let receivers = self.receivers.iter().filter(|(name, _)| self.routes().leads_to(name));
        receivers.fold((0, 0), |(count, sum), (name, _)| {
            (count + 1, sum + self.own_integrations(name).len())
        })
    }

    /// The labels of the route, rendered for these alerts. A label whose template fails is left out.
    pub(in crate::engine) fn route_labels(
        &self,
        route: &Route,
        group_labels: &Labels,
        alerts: &[message::Alert],
    ) -> Kv {
        let (rendered, failures) = self.render_route_labels(
            self.parts.templates.of_receiver(&route.receiver),
            route,
            group_labels,
            alerts,
        );
        warn_of_labels(route, failures);
        rendered
    }

    /// As [`Self::route_labels`], on an event loop; `None` if the templates take too long.
    pub(in crate::engine) fn route_labels_if_cheap(
        &self,
        route: &Route,
        group_labels: &Labels,
        alerts: &[message::Alert],
        budgets: &RenderBudgets,
    ) -> Option<Kv> {
        let budget = budgets.take()?;
        let templates = self.parts.templates.of_receiver(&route.receiver).within(&budget);
        let (rendered, failures) =
            self.render_route_labels(&templates, route, group_labels, alerts);
        if budget.is_spent() {
            budgets.note_spent(&budget);
            return None;
        }

        warn_of_labels(route, failures);
        Some(rendered)
    }

    fn render_route_labels(
        &self,
        templates: &Templates,
        route: &Route,
        group_labels: &Labels,
        alerts: &[message::Alert],
    ) -> (Kv, Vec<(String, TemplateError)>) {
        if route.labels.is_empty() {
            return Default::default();
        }

        let group = message::Group {
            receiver: route.receiver.as_ref().to_owned(),
            key: route.group_key(group_labels).into(),
            labels: group_labels.iter().collect(),
            external_url: self.parts.external_url.as_ref().to_owned(),
            ..message::Group::default()
        };
        let data = message::Data::new(&group, alerts.to_vec(), "unknown");
        templates.route_labels(&route.labels, &data, self.parts.clock.now())
    }

    /// The exporter of spans, if tracing is configured.
    pub(in crate::engine) fn spans(&self) -> Option<&Arc<Sink>> {
        self.spans.as_ref()
    }

    pub(in crate::engine) fn parts(&self) -> &NotifierEnv {
        &self.parts
    }
}

fn warn_of_labels(route: &Route, failures: Vec<(String, TemplateError)>) {
    for (label, failure) in failures {
        warn!(
            route = %route.id,
            label,
            error = %report(&failure),
            "cannot render a route label, omitting it; correct the label's template"
        );
    }
}

/// Warns of routes whose repeat interval has no effect, in upstream's words.
fn warn_of_repeats(config: &Config) {
    let shown = |time: Duration| format_go_duration(time.try_into().unwrap_or_default());
    for (_, route) in config.routes.iter() {
        let repeat_interval = shown(route.repeat_interval);
        if route.repeat_interval < route.group_interval {
            warn!(
                component = "configuration",
                repeat_interval,
                group_interval = shown(route.group_interval),
                route = %route.key,
                "repeat_interval is less than group_interval. \
                 Notifications will not repeat until the next group_interval."
            );
        }
    }
}
