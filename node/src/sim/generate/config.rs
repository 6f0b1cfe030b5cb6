//! Generates the configuration and its reloads.

use super::{Generator, TEAMS};
use crate::sim::config::{Config, Edit, Endpoint, FALLBACK, Reload, Route};
use crate::sim::scenario::{MINUTE, Ms, SECOND};

impl Generator {
    pub(super) fn config(&mut self) {
        let receivers = 1 + self.random.pick(3);
        let endpoints = Vec::from_iter((0..2 * receivers).map(|index| Endpoint {
            receiver: index / 2,
            send_resolved: !self.random.one_in(3),
            timeout: self.random.one_in(4).then_some(30 * SECOND),
            ..Endpoint::default()
        }));

        let mut teams =
            Vec::from_iter((0..=self.random.below(3)).map(|_| Some(self.random.choose(&TEAMS))));
        teams.push(None);
        let routes = teams.into_iter().map(|team| self.route(team, receivers)).collect();

        self.scenario.config =
            Config { routes, endpoints, inhibits: self.random.one_in(3), ..Config::default() };
    }

    pub(super) fn route(&mut self, team: Option<&'static str>, receivers: usize) -> Route {
        let intervals: &[Ms] = if self.scale > 1 { &[60, 300] } else { &[10, 20, 30, 60] };
        let group_interval = self.random.choose(intervals) * SECOND;
        let repeats = [group_interval, 2 * MINUTE * self.scale, 240 * MINUTE, 240 * MINUTE];
        Route {
            team,
            receiver: self.random.pick(receivers),
            continues: self.random.one_in(2),
            groups_by_name: !self.random.one_in(3),
            group_wait: self.random.choose(&[0, 2, 10, 30]) * SECOND,
            group_interval,
            repeat_interval: self.random.choose(&repeats),
            ..Route::default()
        }
    }

    pub(super) fn escalation(&mut self) {
        let receiver = self.random.choose(&self.scenario.config.routes).receiver;
        self.scenario.config.escalation_receiver = Some(receiver);
    }

    /// A route is muted for some minutes, in which a twin may take over.
    pub(super) fn time_interval(&mut self) {
        let index = self.random.pick(self.scenario.config.routes.len());
        let start = self.time(1..4) * MINUTE * self.scale;
        let muted = start..start + self.time(1..3) * MINUTE * self.scale;
        let has_twin = self.random.one_in(2);

        let config = &mut self.scenario.config;
        if !config.escalates(&config.routes[index]) {
            config.routes[index].muted = Some(muted);
            config.routes[index].has_twin = has_twin;
        }
    }

    pub(super) fn short_max_delay(&mut self) {
        self.scenario.config.max_delay = Some(MINUTE);
    }

    pub(super) fn reloads(&mut self) {
        let has_edits = !self.random.one_in(3);
        // With edits to two integrations, one might pass for the other by its position.
        let endpoint = self.random.pick(self.scenario.config.endpoints.len());
        if has_edits && self.random.one_in(3) {
            // The scenario starts with the edit, so that the first reload undoes the edit.
            let edit = self.edit(endpoint);
            self.scenario.reloads.push(Reload { edit, ..Reload::default() });
        }

        let mut at = self.busy_period().start.max(10 * SECOND);
        for _ in 0..=self.random.below(3) {
            let gap = self.random.choose(&[0, 50, 2 * SECOND]);
            let mut reload = Reload { at, gap, ..Reload::default() };
            if has_edits {
                reload.edit = self.edit(endpoint);
            } else {
                reload.is_reordered = self.random.one_in(2);
                reload.is_renamed = self.random.one_in(3);
            }

            self.scenario.reloads.push(reload);
            at = self.period(at + 10 * SECOND).end;
        }
    }

    /// No edit turns a route into an escalation route or back.
    fn edit(&mut self, endpoint: usize) -> Option<Edit> {
        let config = &self.scenario.config;
        let route = self.random.pick(config.routes.len());
        let edit = match self.random.below(8) {
            0 => Edit::Matchers { route },
            1 => Edit::GroupBy { route },
            2 => Edit::Receiver { route, receiver: config.endpoints[endpoint].receiver },
            3 => Edit::HalveIntervals { route },
            4 => Edit::RotateToken { endpoint },
            5 => Edit::Remove { endpoint },
            _ => Edit::Discard { alert: self.random.choose(&self.episodes).alert },
        };

        let edited = config.edited(Some(edit));
        let is_alike =
            config.escalates(&config.routes[route]) == edited.escalates(&edited.routes[route]);
        is_alike.then_some(edit)
    }

    /// The messages of a chat or of a fallback name no receiver, so their routes must stay.
    fn keeps_groups(&self) -> bool {
        self.scenario.reloads.iter().filter_map(|reload| reload.edit).all(|edit| {
            !matches!(edit, Edit::Matchers { .. } | Edit::GroupBy { .. } | Edit::Receiver { .. })
        })
    }

    pub(super) fn chats(&mut self) {
        if self.keeps_groups() {
            for endpoint in self.scenario.config.endpoints.iter_mut().skip(1).step_by(2) {
                endpoint.is_chat = true;
                endpoint.timeout = None;
            }
        }
    }

    pub(super) fn fallback(&mut self) {
        if !self.keeps_groups() {
            return;
        }

        let after = self.random.choose(&[30 * SECOND, MINUTE]);
        self.scenario.config.add_fallback(after);
        if self.random.one_in(4) {
            let team = self.random.choose(&TEAMS);
            let route = Route { receiver: FALLBACK, continues: true, ..self.route(Some(team), 1) };
            self.scenario.config.routes.last_mut().unwrap().continues = true;
            self.scenario.config.routes.push(route);
        }
    }
}
