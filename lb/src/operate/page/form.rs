//! The values for the dashboard's forms, which have HAProxy's fields, and the last form's outcome.

use clap::ValueEnum as _;

use tocsin_service::health::listed;

use super::change::Cause;
use super::summary::Condition;
use super::view::View;
use crate::backend::AdminState;
use crate::operate::query::{query_value, query_values};
use crate::state::Balancer;

/// What a viewer may do with servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rights {
    Read,
    /// Change them once the admin token is given.
    SignIn,
    Change,
}

/// Actions of the form, as HAProxy names them.
pub(super) const ACTIONS: [(&str, &str); 9] = [
    ("ready", "Set state to READY"),
    ("drain", "Set state to DRAIN"),
    ("maint", "Set state to MAINT"),
    ("dhlth", "Health: disable checks"),
    ("ehlth", "Health: enable checks"),
    ("hrunn", "Health: force UP"),
    ("hnolb", "Health: force NOLB"),
    ("hdown", "Health: force DOWN"),
    ("shutdown", "Kill sessions"),
];

/// State, action, label, description.
pub(super) const BUTTONS: [(AdminState, &str, &str, &str); 3] = [
    (AdminState::Ready, "ready", "Ready", "Gets requests while it is up"),
    (AdminState::Drain, "drain", "Drain", "Gets no new requests; health checks continue"),
    (AdminState::Maint, "maint", "Maintenance", "Gets no new requests and no checks"),
];

/// The forms for one viewer.
pub(super) struct Forms<'a> {
    pub lb: &'a Balancer,
    pub view: &'a View<'a>,
    pub rights: Rights,
    /// The page's query, which repeats the fields of the last form.
    pub last: &'a str,
}

/// What came of the last form.
pub(super) struct Outcome {
    pub class: &'static str,
    pub text: String,
    pub refused: Option<RefusedChange>,
}

/// A change that would take out the last usable server, and that the viewer may force.
pub(super) struct RefusedChange {
    pub backend: String,
    pub servers: Vec<String>,
    pub action: &'static str,
}

impl Forms<'_> {
    /// Whether the last form had this value in a field. A refused form keeps its choices.
    pub(super) fn has_chosen(&self, backend: &str, field: &str, value: &str) -> bool {
        query_value(self.last, "b") == backend
            && query_values(self.last, field).iter().any(|chosen| chosen == value)
    }

    /// `None` if the configuration allows no sign-in.
    pub(super) fn sign_in_address(&self) -> Option<String> {
        if self.rights == Rights::SignIn {
            return Some(self.view.with_form(true));
        }
        self.view.options.users.as_ref().map(|_| self.view.address_with(";login", Vec::new()))
    }

    /// `code` is HAProxy's. Anybody can write the address, so no text is taken from it.
    pub(super) fn outcome(&self, code: &str) -> Outcome {
        let backend = self.lb.backend(&query_value(self.last, "b")).ok();
        let (named, action) = (query_values(self.last, "s"), query_value(self.last, "action"));
        let servers = backend.iter().flat_map(|backend| &backend.servers);
        let servers: Vec<_> = servers.filter(|s| named.iter().any(|n| n == s.name())).collect();
        let names = listed(&servers.iter().map(|s| s.name()).collect::<Vec<_>>());
        let action = ACTIONS.iter().find(|(name, _)| *name == action).filter(|_| !names.is_empty());
        let cause = Cause::from_str(&query_value(self.last, "why"), false).ok();
        let (class, text) = match (code, action) {
            ("DONE", Some(("ready" | "drain" | "maint", _))) => {
                let now = servers.iter().map(|server| {
                    let words = match server.snapshot(0) {
                        now if now.admin == AdminState::Ready && now.up => "ready",
                        now => Condition::of(&now).words(),
                    };
                    format!("{} is {words}.", server.name())
                });
                ("up", now.collect::<Vec<_>>().join(" "))
            }
            ("DONE", Some((_, text))) => ("up", format!("Done for {names}. {text}.")),
            ("DONE", None) => ("up", "The change was made.".to_owned()),
            _ => {
                let (class, text) = failure(code);
                let why = cause.map(|cause| format!(": {}", explained(cause, &names)));
                (class, format!("{text}{}.", why.unwrap_or_default()))
            }
        };

        let may_force = matches!((cause, self.rights), (Some(Cause::LastServer), Rights::Change));
        let refused = action.filter(|_| may_force).map(|(action, _)| RefusedChange {
            backend: query_value(self.last, "b"),
            servers: servers.iter().map(|server| server.name().to_owned()).collect(),
            action,
        });
        Outcome { class, text, refused }
    }
}

/// The CSS class and the words for a code of HAProxy other than `DONE`.
fn failure(code: &str) -> (&'static str, &'static str) {
    match code {
        "PART" => ("warn", "The change was made on some of the nodes only"),
        "NONE" => ("off", "Nothing was changed"),
        "DENY" => ("down", "The change was refused"),
        "ERRP" => ("down", "The request was invalid"),
        "EXCD" => ("down", "The form was too large"),
        _ => ("warn", "The result of the change is unknown"),
    }
}

fn explained(cause: Cause, servers: &str) -> String {
    let text = match cause {
        Cause::Off => "changes are turned off (stats.admin.mode in lb.yml)",
        Cause::Foreign => "the form came from another site, or a proxy has changed its Host header",
        Cause::WrongToken => "that is not the admin token",
        Cause::SignedOut => "you are not signed in, or the admin token has changed since",
        Cause::OldForm => "the balancer has restarted since the page was loaded. Try again",
        Cause::Unknown => "a selected node no longer exists",
        Cause::NotChosen => "tick a node and choose an action",
        Cause::LastServer => {
            let server = if servers.is_empty() { "it" } else { servers };
            return format!("{server} is the last usable node. Without it no alerts get through");
        }
    };
    text.to_owned()
}
