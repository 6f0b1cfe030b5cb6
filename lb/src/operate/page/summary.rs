//! The condition of servers in words, and of all of them in one sentence.

use std::sync::Arc;

use super::format::{counted, spoken};
use crate::backend::{AdminState, Backend, Server, ServerSnapshot};
use crate::findings::ObservedBackend;

/// Servers that the sentence names; further ones are counted.
const NAMED_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Down,
    Unresolved,
    /// Up, but its last check failed.
    Failing,
    /// It asks for no new requests.
    Stopping,
    Draining,
    /// Drained by an operator, then stopped.
    DrainedDown,
    Maintenance,
    Up,
}

impl Condition {
    pub(super) fn of(now: &ServerSnapshot) -> Self {
        match now.admin {
            AdminState::Maint => Condition::Maintenance,
            AdminState::Drain if now.up => Condition::Draining,
            AdminState::Drain => Condition::DrainedDown,
            AdminState::Ready if now.status.starts_with("MAINT") => Condition::Unresolved,
            AdminState::Ready if !now.up => Condition::Down,
            AdminState::Ready if !now.usable => Condition::Stopping,
            AdminState::Ready if now.last_check() == Some(false) => Condition::Failing,
            AdminState::Ready => Condition::Up,
        }
    }

    pub(super) fn of_servers(backend: &Backend) -> Vec<Self> {
        backend.servers.iter().map(|server| Self::of(&server.snapshot(0))).collect()
    }

    /// The CSS class. A state that an operator has chosen is `off`, and no alarm.
    pub(super) fn class(self) -> &'static str {
        match self {
            Condition::Up => "up",
            Condition::Failing | Condition::Stopping => "warn",
            Condition::Down | Condition::Unresolved => "down",
            Condition::Draining | Condition::DrainedDown | Condition::Maintenance => "off",
        }
    }

    pub(super) fn words(self) -> &'static str {
        match self {
            Condition::Down => "down",
            Condition::Unresolved => "without an address",
            Condition::Failing => "failing checks",
            Condition::Stopping => "accepting no new requests",
            Condition::Draining => "draining",
            Condition::DrainedDown => "drained and down",
            Condition::Maintenance => "in maintenance",
            Condition::Up => "up",
        }
    }

    /// Whether it began with the server's last change of state, whose time is known.
    pub(super) fn is_timed(self) -> bool {
        !matches!(self, Condition::Unresolved | Condition::Failing | Condition::Stopping)
    }
}

/// The class of several servers together, and how many of them are up.
pub(super) fn together(conditions: &[Condition]) -> (&'static str, usize) {
    let up = conditions.iter().filter(|c| **c == Condition::Up).count();
    let has = |class: &str| conditions.iter().any(|c| c.class() == class);
    let class = if up == conditions.len() {
        "up"
    } else if up == 0 && !conditions.contains(&Condition::Failing) {
        "down"
    } else if has("down") || has("warn") {
        "warn"
    } else {
        "off"
    };
    (class, up)
}

/// The state of all servers in one sentence.
pub(super) struct Summary {
    pub class: &'static str,
    pub up: usize,
    pub all: usize,
    pub text: String,
}

impl Summary {
    pub(super) fn new(
        backends: &[Arc<Backend>],
        observed: &[ObservedBackend],
        now_ms: u64,
    ) -> Self {
        let mut servers = Vec::new();
        for backend in backends {
            let observed = observed.iter().find(|one| one.name == backend.options.name);
            let name = |server: &Server| {
                let node = observed.map_or(server.name(), |one| one.node_name(server.name()));
                match backends.len() {
                    1 => node.to_owned(),
                    _ => format!("{}/{node}", backend.options.name),
                }
            };
            for server in &backend.servers {
                let now = server.snapshot(now_ms);
                servers.push((Condition::of(&now), name(server), now.since_change_s));
            }
        }
        // The gravest first.
        servers.sort_by_key(|(condition, ..)| *condition);
        let (class, up) = together(&servers.iter().map(|s| s.0).collect::<Vec<_>>());
        let all = servers.len();
        let errors: u64 = backends.iter().map(|b| b.history.series().recent_errors(5)).sum();
        let dead = backends.iter().find(|b| !b.usable().any(|s| s.weight() > 0));
        let (class, head) = match dead {
            Some(_) if backends.len() == 1 => ("down", "No node accepts requests".to_owned()),
            Some(dead) => ("down", format!("No node of {} accepts requests", dead.options.name)),
            None => (if errors > 0 { "warn" } else { class }, format!("{up} of {all} nodes up")),
        };
        let clause = |(condition, name, since): &(Condition, String, u64)| {
            let words = condition.words();
            match condition.is_timed() {
                true => format!("{name} has been {words} for {}", spoken(*since)),
                false => format!("{name} is {words}"),
            }
        };
        let mut clauses: Vec<_> =
            servers.iter().take(NAMED_MAX.min(all - up)).map(clause).collect();
        if all - up > NAMED_MAX {
            clauses.push(format!("and {} more", all - up - NAMED_MAX));
        }
        let errors = format!("{} in the last 5 minutes", counted(errors, "failed request"));
        let text = match clauses.is_empty() {
            true => format!("{head}, {errors}"),
            false => format!("{head}: {}; {errors}", clauses.join(", ")),
        };
        Summary { class, up, all, text }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::health::{CheckResult, CheckStatus};
    use crate::config::{BackendOptions, ServerOptions};

    /// A backend whose servers n1, n2, … each went through the steps of a word: a check that `p`assed or `f`ailed, `d`rain,
    /// `m`aintenance, `r`eady.
    fn backend(name: &str, words: &[&str]) -> Arc<Backend> {
        let mut options = BackendOptions::named(name);
        let server = |n| ServerOptions::new(&format!("n{n}"), "127.0.0.1:1");
        options.servers = (1..=words.len()).map(server).collect();
        let backend = Backend::new(1, options, 1);
        for (server, word) in backend.servers.iter().zip(words) {
            let check = |status| CheckResult { status, ..CheckResult::default() };
            for step in word.chars() {
                match step {
                    'p' => _ = server.check_ends(check(CheckStatus::L7Ok), None, 0),
                    'f' => _ = server.check_ends(check(CheckStatus::L4Connection), None, 0),
                    'd' => _ = server.set_admin(AdminState::Drain, 0),
                    'm' => _ = server.set_admin(AdminState::Maint, 0),
                    _ => _ = server.set_admin(AdminState::Ready, 0),
                }
            }
        }
        Arc::new(backend)
    }

    #[track_caller]
    fn check(words: &[&str], class: &str, beginning: &str) {
        let summary = Summary::new(&[backend("b", words)], &[], 26_000);
        let text = format!("{beginning} 0 failed requests in the last 5 minutes");
        assert_eq!((summary.class, summary.text), (class, text));
    }

    #[test]
    fn what_an_operator_wants_is_no_alarm() {
        check(&["", "fmr"], "up", "2 of 2 nodes up,");
        check(&["pd", "p"], "off", "1 of 2 nodes up: n1 has been draining for 26 s;");
        check(&["df", "p"], "off", "1 of 2 nodes up: n1 has been drained and down for 26 s;");
        check(&["m", "p"], "off", "1 of 2 nodes up: n1 has been in maintenance for 26 s;");
    }

    #[test]
    fn faults_are_named_first() {
        let text = "1 of 3 nodes up: n2 has been down for 26 s, n1 has been draining for 26 s;";
        check(&["d", "f", "p"], "warn", text);
        check(&["pf"], "warn", "0 of 1 nodes up: n1 is failing checks;");
        check(&["d"], "down", "No node accepts requests: n1 has been draining for 26 s;");
        let text = Summary::new(&[backend("a", &["p"]), backend("b", &["f"; 5])], &[], 0).text;
        assert!(text.starts_with("No node of b accepts requests: b/n1 has been down"), "{text}");
        assert!(text.contains("b/n3 has been down for 0 s, and 2 more;"), "{text}");
    }
}
