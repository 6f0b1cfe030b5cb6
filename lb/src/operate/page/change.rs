//! A posted form: who may send it, what it changes, and how that went. Scripts get HAProxy's code, the page's own forms also the cause.

use super::answer::StatsAnswer;
use super::credentials::{COOKIE, Credentials, password_needed};
use super::view::View;
use crate::backend::AdminState;
use crate::config::AdminMode;
use crate::operate::query::{query_value, query_values};
use crate::state::Balancer;
use crate::state::control::{BackendServer, Refused};

/// Field by which the page's own forms are known.
pub(super) const OWN_FORM: &str = "page";

/// Why a form changed nothing, or not all that it named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Cause {
    Off,
    Foreign,
    WrongToken,
    SignedOut,
    /// The form is one of an earlier process.
    OldForm,
    LastServer,
    Unknown,
    NotChosen,
}

/// How a form ended.
struct Outcome {
    /// HAProxy's code.
    code: &'static str,
    cause: Option<Cause>,
    /// The servers that the cause is about, else all that were named.
    servers: Vec<String>,
}

impl Outcome {
    fn denied(cause: Cause) -> Self {
        Self { code: "DENY", cause: Some(cause), servers: Vec::new() }
    }
}

/// Carries out a form and answers with a redirect to the page, which shows the result.
pub(super) fn post(
    lb: &Balancer,
    view: &View<'_>,
    credentials: &Credentials,
    form: &str,
) -> StatsAnswer {
    let mode = view.options.admin;
    let token = query_value(form, "token");
    if !token.is_empty() && mode == AdminMode::Token {
        if !query_value(form, "action").is_empty() {
            let text = "nothing was changed; send the token in an Authorization: Bearer header, \
                        not in the form";
            return StatsAnswer::text(400, text);
        }
        // A token that is copied from a terminal may bring spaces along.
        return sign_in(lb, view, credentials, form, token.trim());
    }
    if let (AdminMode::Basic, None, Some(users)) =
        (mode, &credentials.user, &lb.topology.load().stats_users)
    {
        return password_needed(users);
    }
    let outcome = match credentials.may_post(lb, mode, form) {
        Ok(()) => apply(lb, mode, &credentials.who(), form),
        Err(cause) => Outcome::denied(cause),
    };
    redirect(result_address(view, form, outcome)).with("Cache-Control", "no-cache")
}

fn redirect(address: String) -> StatsAnswer {
    StatsAnswer::text(303, "see the stats dashboard").with("Location", address)
}

fn result_address(view: &View<'_>, form: &str, outcome: Outcome) -> String {
    let result = format!(";st={}", outcome.code);
    if query_value(form, OWN_FORM).is_empty() {
        return format!("{}{result}", view.page());
    }
    let why = outcome.cause.map_or_default(|cause| crate::config::word(&cause));
    let mut fields = vec![("why", why)];
    fields.extend(["b", "action"].map(|name| (name, query_value(form, name))));
    fields.extend(outcome.servers.into_iter().map(|server| ("s", server)));
    // The form is shown where it can put things right.
    let has_form = match outcome.cause {
        None => false,
        Some(Cause::SignedOut) => true,
        Some(_) => view.has_form,
    };
    view.with(|view| view.has_form = has_form).address_with(&result, fields)
}

fn sign_in(
    lb: &Balancer,
    view: &View<'_>,
    credentials: &Credentials,
    form: &str,
    token: &str,
) -> StatsAnswer {
    let refused = |cause| {
        let outcome = Outcome::denied(cause);
        redirect(result_address(view, form, outcome))
    };
    let answer = if credentials.is_foreign() {
        refused(Cause::Foreign)
    } else if !lb.admin.is(token) {
        refused(Cause::WrongToken)
    } else {
        let cookie = format!("{COOKIE}={}; Path=/; HttpOnly; SameSite=Strict", lb.admin.cookie());
        redirect(view.with(|view| view.has_form = false).address()).with("Set-Cookie", cookie)
    };
    answer.with("Cache-Control", "no-store")
}

/// Carries out the action on the chosen servers.
fn apply(lb: &Balancer, mode: AdminMode, who: &str, form: &str) -> Outcome {
    let (names, action) = (query_values(form, "s"), query_value(form, "action"));
    let ended = |code, cause| Outcome { code, cause, servers: names.clone() };
    let Ok(backend) = lb.backend(&query_value(form, "b")) else {
        return ended("ERRP", Some(Cause::Unknown));
    };
    if names.is_empty() || action.is_empty() {
        return ended("NONE", Some(Cause::NotChosen));
    }
    let safe = mode != AdminMode::Any && query_value(form, "force") != "1";
    let (mut done, mut unknown, mut last) = (false, false, Vec::new());
    for name in &names {
        let Some(server) = backend.servers.iter().find(|s| s.name() == *name) else {
            unknown = true;
            continue;
        };
        match act(lb, &(backend.clone(), server.clone()), &action, safe, who) {
            Ok(changed) => done |= changed,
            Err(Refused::LastServer) => last.push(name.clone()),
            Err(_) => return ended("ERRP", None),
        }
    }
    let code = match (done, unknown, last.is_empty()) {
        (false, false, true) => "NONE",
        (true, false, true) => "DONE",
        (false, false, false) => "DENY",
        (false, true, _) => "ERRP",
        (true, ..) => "PART",
    };
    match last.is_empty() {
        true => ended(code, unknown.then_some(Cause::Unknown)),
        false => Outcome { code, cause: Some(Cause::LastServer), servers: last },
    }
}

fn act(
    lb: &Balancer,
    place: &BackendServer,
    action: &str,
    safe: bool,
    who: &str,
) -> Result<bool, Refused> {
    if safe && matches!(action, "hnolb" | "hdown") {
        Balancer::spare(place)?;
    }
    match action {
        "ready" | "enable" | "start" => return lb.set_admin(place, AdminState::Ready, safe, who),
        "drain" | "stop" => return lb.set_admin(place, AdminState::Drain, safe, who),
        "maint" | "disable" => return lb.set_admin(place, AdminState::Maint, safe, who),
        "hrunn" => lb.force_health(place, true, false, who),
        "hnolb" => lb.force_health(place, true, true, who),
        "hdown" => lb.force_health(place, false, false, who),
        "dhlth" => lb.set_checks(place, false, who),
        "ehlth" => lb.set_checks(place, true, who),
        "shutdown" => lb.shutdown_sessions(place, who),
        _ => return Err(Refused::Bad("unknown action".to_owned())),
    }
    Ok(true)
}
