//! The page's forms, with HAProxy's fields: buttons for a server, all actions, signing in. And what came of the last one.

use std::fmt::Write;

use clap::ValueEnum as _;

use tocsin_service::health::listed;

use super::change::{Cause, OWN_FORM};
use super::summary::Condition;
use super::view::View;
use crate::backend::{AdminState, Backend};
use crate::operate::query::{query_value, query_values};
use crate::state::Balancer;
use crate::text::escape;

/// What a viewer may do with servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rights {
    Read,
    /// Change them once the admin token is given.
    SignIn,
    Change,
}

/// Actions of the form, as HAProxy names them.
const ACTIONS: [(&str, &str); 9] = [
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
const BUTTONS: [(AdminState, &str, &str, &str); 3] = [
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

impl Forms<'_> {
    /// Opens a form; one that changes servers names their backend and carries the key.
    fn open(&self, out: &mut String, class: &str, backend: Option<&Backend>) {
        let address = escape(&self.view.address());
        let _ = write!(out, "<form class=\"{class}\" method=\"post\" action=\"{address}\">");
        hidden(out, OWN_FORM, "1");
        if let Some(backend) = backend {
            hidden(out, "b", &backend.options.name);
            hidden(out, "key", self.lb.admin.key());
        }
    }

    fn link(&self, out: &mut String, has_form: bool, text: &str) {
        let address = escape(&self.view.with(|view| view.has_form = has_form).address());
        let _ = write!(out, "<a href=\"{address}\">{text}</a>");
    }

    /// The buttons on a server's card.
    pub(super) fn buttons(&self, out: &mut String, backend: &Backend, name: &str, is: AdminState) {
        match self.rights {
            Rights::Read => {}
            Rights::SignIn => {
                out.push_str("<p class=\"actions\">");
                self.link(out, true, "Sign in to drain or disable");
                out.push_str("</p>");
            }
            Rights::Change => {
                self.open(out, "actions", Some(backend));
                hidden(out, "s", name);
                for (state, action, label, title) in BUTTONS {
                    let _ = write!(
                        out,
                        "<button name=\"action\" value=\"{action}\" title=\"{title}\" \
                         aria-label=\"{label}: {}\"{}>{label}</button>",
                        escape(name),
                        flag(state == is, "disabled"),
                    );
                }
                self.link(out, true, "More");
                out.push_str("</form>");
            }
        }
    }

    /// The form to sign in, or for each backend the one with all actions.
    pub(super) fn section(&self, out: &mut String, backends: &[std::sync::Arc<Backend>]) {
        if !self.view.has_form || self.rights == Rights::Read {
            return;
        }
        out.push_str("<section class=\"panel\"><h2>Drain or disable nodes</h2>");
        if self.rights == Rights::SignIn {
            out.push_str(
                "<p id=\"where\">On the balancer\u{2019}s host, <code>sudo tocsin lb token</code> \
                 prints the admin token.</p>",
            );
            self.open(out, "fields", None);
            out.push_str(
                "<label>Admin token <input name=\"token\" type=\"password\" autocomplete=\"off\" \
                 aria-describedby=\"where\" required autofocus></label><button>Sign in</button></form>",
            );
        } else {
            backends.iter().for_each(|backend| self.all_actions(out, backend));
        }
        out.push_str("<p class=\"dim\">The page does not refresh while this form is open. ");
        self.link(out, false, "Close it");
        out.push_str("</p></section>");
    }

    /// What a refused form had chosen is chosen again.
    fn all_actions(&self, out: &mut String, backend: &Backend) {
        let name = &backend.options.name;
        let last = if query_value(self.last, "b") == *name { self.last } else { "" };
        let (ticked, chosen) = (query_values(last, "s"), query_value(last, "action"));
        self.open(out, "all", Some(backend));
        let _ =
            write!(out, "<fieldset class=\"fields\"><legend>Nodes of {}</legend>", escape(name));
        for server in &backend.servers {
            let checked = flag(ticked.iter().any(|s| s == server.name()), "checked");
            let server = escape(server.name());
            let _ = write!(
                out,
                "<label><input type=\"checkbox\" name=\"s\" value=\"{server}\"{checked}> {server}</label>"
            );
        }
        out.push_str(
            "</fieldset><div class=\"fields\"><label>Action <select name=\"action\"><option value=\"\"></option>",
        );
        for (action, text) in ACTIONS {
            let selected = flag(action == chosen, "selected");
            let _ = write!(out, "<option value=\"{action}\"{selected}>{text}</option>");
        }
        out.push_str(
            "</select></label><label><input type=\"checkbox\" name=\"force\" value=\"1\"> allow taking out the \
             last usable node</label><button>Apply</button></div></form>",
        );
    }

    /// What came of the last form, by HAProxy's `code`. Anybody can write the address, so no text is taken from it.
    pub(super) fn result(&self, out: &mut String, code: &str) {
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
                ("result up", now.collect::<Vec<_>>().join(" "))
            }
            ("DONE", Some((_, text))) => ("result up", format!("Done for {names}. {text}.")),
            ("DONE", None) => ("result up", "The change was made.".to_owned()),
            _ => {
                let (class, text) = failure(code);
                let why = cause.map(|cause| format!(": {}", explained(cause, &names)));
                (class, format!("{text}{}.", why.unwrap_or_default()))
            }
        };
        let _ = write!(out, "<div class=\"{class}\"><p role=\"status\">{}</p>", escape(&text));
        if let (Some(Cause::LastServer), Some((action, _)), Rights::Change) =
            (cause, action, self.rights)
        {
            self.open(out, "actions", backend.as_deref());
            servers.iter().for_each(|server| hidden(out, "s", server.name()));
            hidden(out, "action", action);
            hidden(out, "force", "1");
            let _ = write!(out, "<button>Take {} out anyway</button></form>", escape(&names));
        }
        out.push_str("</div>");
    }
}

/// CSS classes and words for a code of HAProxy other than `DONE`.
fn failure(code: &str) -> (&'static str, &'static str) {
    match code {
        "PART" => ("verdict warn", "The change was made on some of the nodes only"),
        "NONE" => ("result off", "Nothing was changed"),
        "DENY" => ("verdict down", "The change was refused"),
        "ERRP" => ("verdict down", "The request was invalid"),
        "EXCD" => ("verdict down", "The form was too large"),
        _ => ("verdict warn", "The result of the change is unknown"),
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

fn hidden(out: &mut String, name: &str, value: &str) {
    let _ = write!(out, "<input type=\"hidden\" name=\"{name}\" value=\"{}\">", escape(value));
}

/// A boolean attribute.
fn flag(is_on: bool, name: &str) -> String {
    if is_on { format!(" {name}") } else { String::new() }
}
