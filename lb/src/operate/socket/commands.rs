//! The commands of the admin socket: the level that each needs, and those that change something.

use std::time::Duration;

use tocsin_service::duration::parse_duration;

use super::{AdminSession, show};
use crate::backend::AdminState;
use crate::config::{Level, ServerOptions, TlsServer};
use crate::http::watch::Fired;
use crate::log::sink::Severity;
use crate::state::Balancer;
use crate::state::command::Command;
use crate::state::control::Refused;

const HELP: &str = "The following commands are valid at this level:
  add server <bk>/<srv> <addr> [opts]*    : create a new server
  clear counters [all]                    : clear max statistics counters (or all counters)
  del server <bk>/<srv>                   : remove a server
  disable frontend <frontend>             : temporarily disable specific frontend
  disable health <bk>/<srv>               : disable health checks
  disable server <bk>/<srv>               : disable a server for maintenance
  enable frontend <frontend>              : re-enable specific frontend
  enable health <bk>/<srv>                : enable health checks
  enable server <bk>/<srv>                : enable a disabled server
  get weight <bk>/<srv>                   : report a server's current weight
  operator                                : lower the level of the current session to operator
  reload                                  : read the configuration again
  set maxconn frontend <frontend> <value> : change a frontend's maxconn setting
  set maxconn global <value>              : change the per-process maxconn setting
  set maxconn server <bk>/<srv> <value>   : change a server's maxconn setting
  set rate-limit connections global <n>   : change the limit on connections per second
  set server <bk>/<srv> [opts]            : change a server's state, weight, health or address
  set timeout cli <delay>                 : change the idle timeout of this session
  set weight <bk>/<srv> <value>           : change a server's weight
  show admin-token                        : print the admin token for the stats dashboard
  show backend                            : list backends in the current running config
  show cli level                          : display the level of the current session
  show cli sockets                        : list admin sockets
  show config                             : the configuration in effect
  show env [var]                          : environment variables of the process
  show errors                             : report last request and response errors
  show events                             : list recent state changes
  show info [typed|json] [desc]           : report information about the running process
  show peers                              : list each node's version and cluster status
  show schema json                        : schema of the JSON of show info and show stat
  show servers conn [<backend>]           : connections of servers
  show servers state [<backend>]          : state of servers
  show sess [id]                          : list the current sessions
  show stat [<proxy> <type> <server>] [typed|json|up|no-maint]*
  show version                            : show version of the current process
  shutdown frontend <frontend>            : stop a specific frontend
  shutdown session <id>                   : kill a specific session
  shutdown sessions server <bk>/<srv>     : kill sessions on a server
  upgrade                                 : let a new process take over
  user                                    : lower the level of the current session to user
  help                                    : this list
  prompt                                  : toggle interactive mode with prompt
  quit                                    : disconnect
";

/// What HAProxy's commands may name and Tocsin does not have.
const NOT_APPLICABLE: [&str; 13] = [
    "agent",
    "acl",
    "map",
    "table",
    "ssl",
    "cache",
    "peers",
    "pools",
    "fd",
    "profiling",
    "lua",
    "tls-keys",
    "resolvers",
];

/// The answer to an unknown command; `noun` is the word after the verb.
pub(super) fn unknown(noun: Option<&&str>) -> String {
    match noun {
        Some(noun) if NOT_APPLICABLE.contains(noun) => format!("'{noun}' is not applicable here."),
        _ => format!("Unknown command. {HELP}"),
    }
}

/// Carries out one command and returns its answer.
pub(super) async fn execute(lb: &Balancer, session: &mut AdminSession, words: &[&str]) -> String {
    let needs = match words {
        ["set", "timeout", ..] | ["get", ..] => Level::User,
        ["set" | "enable" | "disable" | "shutdown" | "add" | "del" | "reload" | "upgrade", ..] => {
            Level::Admin
        }
        ["show", "admin-token", ..] | ["clear", "counters", "all"] => Level::Admin,
        ["clear", ..] | ["show", "sess" | "errors" | "env" | "config", ..] => Level::Operator,
        _ => Level::User,
    };
    if session.level < needs {
        return "Permission denied\n".to_owned();
    }
    let result = match words {
        ["upgrade", ..] => {
            let done = lb.process.commands.carry_out(Command::HandOver, &session.who).await;
            done.map(|_| String::new()).map_err(Refused::Bad)
        }
        ["reload"] => match lb.process.commands.carry_out(Command::Reload, &session.who).await {
            Ok(warnings) if warnings.is_empty() => Ok("Success=1".to_owned()),
            Ok(warnings) => Ok(format!("Success=1\n--\n{}", warnings.join("\n"))),
            Err(error) => Ok(format!("Success=0\n--\n{error}")),
        },
        ["show", rest @ ..] => Ok(show::show(lb, session.level, rest)),
        ["set" | "get" | "enable" | "disable", ..] => change(lb, session, words),
        ["shutdown", rest @ ..] => shutdown(lb, &session.who, rest),
        ["add", "server", path, address, rest @ ..] => {
            add(lb, &session.who, path, address, rest).await
        }
        ["del", "server", path] => {
            lb.remove_server(path, &session.who).map(|()| "Server deleted.".to_owned())
        }
        ["clear", "counters", all @ ..] if matches!(all, [] | ["all"]) => {
            lb.clear(!all.is_empty(), &session.who);
            Ok(String::new())
        }
        [] | ["operator" | "user" | "prompt" | "quit"] => {
            match words.first() {
                Some(&"operator") => session.level = session.level.min(Level::Operator),
                Some(&"user") => session.level = Level::User,
                Some(&"prompt") => session.prompt = !session.prompt,
                Some(&"quit") => session.quit = true,
                _ => {}
            }
            Ok(String::new())
        }
        // HAProxy wants this before it adds a server, so scripts send it.
        ["experimental-mode" | "expert-mode", "on" | "off"] => Ok(String::new()),
        ["help", ..] => Ok(HELP.to_owned()),
        _ => Ok(unknown(words.get(1))),
    };
    result.unwrap_or_else(|refused| format!("{refused}\n"))
}

fn bad(text: &str) -> Refused {
    Refused::Bad(text.to_owned())
}

fn change(lb: &Balancer, session: &mut AdminSession, words: &[&str]) -> Result<String, Refused> {
    let who = session.who.clone();
    let state = |word: &str| match word {
        "ready" => Ok(AdminState::Ready),
        "drain" => Ok(AdminState::Drain),
        "maint" => Ok(AdminState::Maint),
        _ => Err(bad("'set server <srv> state' expects 'ready', 'drain' and 'maint'.")),
    };
    match words {
        ["set", "server", path, "state", word] => {
            lb.set_admin(&lb.server(path)?, state(word)?, false, &who)?;
        }
        ["enable", "server", path] => {
            lb.set_admin(&lb.server(path)?, AdminState::Ready, false, &who)?;
        }
        ["disable", "server", path] => {
            lb.set_admin(&lb.server(path)?, AdminState::Maint, false, &who)?;
        }
        ["set", "server", path, "weight", weight] | ["set", "weight", path, weight] => {
            lb.set_weight(&lb.server(path)?, weight, &who)?;
        }
        ["get", "weight", path] => {
            let (_, server) = lb.server(path)?;
            return Ok(format!("{} (initial {})", server.weight(), server.options.weight));
        }
        ["set", "server", path, "health", word] => {
            let place = lb.server(path)?;
            match *word {
                "up" => lb.force_health(&place, true, false, &who),
                "stopping" => lb.force_health(&place, true, true, &who),
                "down" => lb.force_health(&place, false, false, &who),
                _ => {
                    let text = "'set server <srv> health' expects 'up', 'stopping', or 'down'.";
                    return Err(bad(text));
                }
            }
        }
        ["set", "server", path, "addr", ip] => {
            return lb.set_address(&lb.server(path)?, ip, None, &who);
        }
        ["set", "server", path, "addr", ip, "port", port] => {
            return lb.set_address(&lb.server(path)?, ip, Some(port), &who);
        }
        ["set", "server", path, ..] => {
            lb.server(path)?;
            return Err(bad("usage: set server <backend>/<server> addr | health | state | weight"));
        }
        ["enable", "health", path] => lb.set_checks(&lb.server(path)?, true, &who),
        ["disable", "health", path] => lb.set_checks(&lb.server(path)?, false, &who),
        ["set", "maxconn", rest @ ..] => lb.set_maxconn(rest, &who)?,
        ["set", "rate-limit", rest @ ..] => lb.set_rate_limit(rest, &who)?,
        ["enable", "frontend", name] => {
            let front = lb.frontend(name)?;
            if front.is_stopped() {
                return Err(bad("Frontend was previously shut down, cannot enable."));
            }
            if !front.pause(false) {
                return Ok("All sockets are already enabled.".to_owned());
            }
            lb.admission.freed.notify_waiters();
            lb.event(Severity::Notice, &who, format!("frontend {name} enabled"));
        }
        ["disable", "frontend", name] => {
            let front = lb.frontend(name)?;
            if !front.pause(true) {
                return Ok("All sockets are already disabled.".to_owned());
            }
            lb.event(Severity::Notice, &who, format!("frontend {name} disabled"));
        }
        ["set", "timeout", "cli", n] => {
            let text = if n.bytes().all(|b| b.is_ascii_digit()) {
                format!("{n}s")
            } else {
                (*n).to_owned()
            };
            let parsed = parse_duration(&text);
            session.timeout = parsed.map_err(|_| bad("Invalid timeout value."))?;
        }
        ["enable" | "disable" | "set" | "get", "server" | "health" | "weight", ..] => {
            return Err(bad("Require 'backend/server'."));
        }
        ["enable" | "disable", "frontend"] => return Err(bad("A frontend name is expected.")),
        _ => return Ok(unknown(words.get(1))),
    }
    Ok(String::new())
}

fn shutdown(lb: &Balancer, who: &str, words: &[&str]) -> Result<String, Refused> {
    match words {
        ["sessions", "server", path] => lb.shutdown_sessions(&lb.server(path)?, who),
        ["frontend", name] => lb.stop_frontend(name, who)?,
        ["session", id] => {
            let id = session_id(id);
            let mut all = lb.threads.registers.iter().flat_map(|r| r.all());
            let found = all.find(|w| Some(w.info().id) == id);
            let none = || bad("No such session (use 'show sess').");
            found.ok_or_else(none)?.fire(Fired::Killed);
        }
        ["session"] => return Err(bad("Session pointer expected (use 'show sess').")),
        ["frontend"] => return Err(bad("A frontend name is expected.")),
        ["sessions", ..] => return Err(bad("Require 'backend/server'.")),
        _ => return Ok(unknown(None)),
    }
    Ok(String::new())
}

/// The id that `show sess` gives a session.
pub(super) fn session_id(text: &str) -> Option<u64> {
    u64::from_str_radix(text.trim_start_matches("0x"), 16).ok()
}

async fn add(
    lb: &Balancer,
    who: &str,
    path: &str,
    address: &str,
    rest: &[&str],
) -> Result<String, Refused> {
    let (backend, name) = path.split_once('/').ok_or_else(|| bad("Require 'backend/server'."))?;
    let mut options = ServerOptions { check: false, ..ServerOptions::new(name, address) };
    let mut health = lb.backend(backend)?.options.check.clone();
    let mut is_tls = false;
    let mut tls = TlsServer::default();

    let mut words = rest.iter();
    while let Some(word) = words.next() {
        let mut number = || {
            let number = words.next().and_then(|n| n.parse().ok());
            number.ok_or_else(|| Refused::Bad(format!("'{word}' expects a number.")))
        };
        match *word {
            "check" => options.check = true,
            "backup" => options.backup = true,
            "weight" => options.weight = number()?,
            "maxconn" => options.maxconn = number()?,
            "rise" => health.rise = number()?.max(1),
            "fall" => health.fall = number()?.max(1),
            "inter" => {
                let interval = words.next().and_then(|text| delay(text));
                health.interval = interval.ok_or_else(|| bad("'inter' expects a delay."))?;
            }
            "ssl" => is_tls = true,
            "no-ssl" => is_tls = false,
            "verify" | "verifyhost" | "sni" | "ca-file" | "crt" => {
                let value =
                    words.next().ok_or_else(|| bad(&format!("'{word}' expects a value.")))?;
                set_tls(&mut tls, word, value)?;
            }
            other => return Err(Refused::Bad(format!("'{other}' is not supported here."))),
        }
    }
    if !is_tls && tls != TlsServer::default() {
        return Err(bad("TLS settings have no effect without 'ssl'."));
    }

    options.tls = is_tls.then_some(tls);
    options.health = Some(health);
    lb.add_server(backend, options, who).await?;
    Ok("New server registered.".to_owned())
}

fn set_tls(tls: &mut TlsServer, word: &str, value: &str) -> Result<(), Refused> {
    match (word, value) {
        ("verify", "none" | "required") => tls.verify = value == "required",
        ("verify", _) => return Err(bad("'verify' expects 'none' or 'required'.")),
        ("ca-file", _) => tls.ca = (value != "@system-ca").then(|| value.into()),
        ("crt", _) => {
            tls.certificate = Some(value.into());
            tls.key = Some(value.into());
        }
        ("sni", _) => {
            let name = value.strip_circumfix("str(", ')');
            tls.server_name = Some(name.ok_or_else(|| bad("'sni' expects str(<name>)."))?.into());
        }
        // `verifyhost` counts only without `sni`, as in HAProxy.
        _ => _ = tls.server_name.get_or_insert_with(|| value.to_owned()),
    }
    Ok(())
}

/// A delay greater than 0; a number without a unit is in milliseconds.
fn delay(text: &str) -> Option<Duration> {
    let text = if text.ends_with(|c: char| c.is_ascii_digit()) {
        format!("{text}ms")
    } else {
        text.to_owned()
    };
    parse_duration(&text).ok().filter(|delay| !delay.is_zero())
}
