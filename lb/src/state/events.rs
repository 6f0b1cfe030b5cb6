//! What happened lately: for the log, the page and the API, in HAProxy's words where HAProxy has some.

use crate::backend::health::HealthTransition;
use crate::backend::{Backend, HealthChange, Server};
use crate::http::watch::Fired;
use crate::log::sink::Severity;
use crate::state::Balancer;

/// Events that are remembered.
const EVENTS_MAX: usize = 1000;

/// Something that changed.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    /// When.
    pub at: jiff::Timestamp,
    /// Who did it: a check, an address, a user.
    pub who: String,
    /// What happened.
    pub text: String,
}

impl Balancer {
    /// Logs and remembers an event. Who did it is said unless the balancer found it out.
    pub(crate) fn event(&self, severity: Severity, who: &str, text: String) {
        match who {
            "check" | "traffic" | "watchdog" => self.log.message(severity, &text),
            who => self.log.message(severity, &format!("{text} (by {who})")),
        }
        self.remember(who, text);
    }

    /// Remembers what was logged otherwise.
    pub(crate) fn remember(&self, who: &str, text: String) {
        let mut events = self.events.lock();
        if events.len() == EVENTS_MAX {
            events.pop_front();
        }
        events.push_back(Event { at: self.now(), who: who.to_owned(), text });
    }

    /// Remembered events, the newest first.
    pub(crate) fn events(&self) -> Vec<Event> {
        let events = self.events.lock();
        events.iter().rev().cloned().collect()
    }

    /// Ends all streams that a server serves.
    pub(crate) fn end_streams(&self, server: &Server, why: Fired) {
        let all = self.threads.registers.iter().flat_map(|r| r.all());
        all.filter(|watch| watch.serving() == server.key).for_each(|watch| watch.fire(why));
    }

    /// Says in HAProxy's words that a server went up or down.
    pub(crate) fn server_changed(
        &self,
        backend: &Backend,
        server: &Server,
        change: &HealthChange,
        who: &str,
    ) {
        let now_ms = self.clock.now_ms();
        let pool_changed = backend.refresh(now_ms);
        let pool = backend.snapshot(now_ms);
        let (word, kept) = match change.flip {
            HealthTransition::Up => ("UP", "online"),
            HealthTransition::Down => ("DOWN", "left"),
        };
        let result = &change.result;
        let code = result.http.map_or_default(|c| format!(", code: {c}"));
        let info = match result.info.as_str() {
            "" => String::new(),
            info => format!(", info: \"{info}\""),
        };
        let reason = match who {
            "check" | "traffic" => format!(
                "reason: {}{code}{info}, check duration: {}ms",
                result.status.description(),
                result.duration_ms
            ),
            who if who.starts_with("socket") => "changed from CLI".to_owned(),
            _ => "changed from Web interface".to_owned(),
        };
        let tail = match change.flip {
            HealthTransition::Up => {
                format!("0 sessions requeued, {} total in queue", backend.queue.len())
            }
            HealthTransition::Down => format!(
                "{} sessions active, 0 requeued, {} remaining in queue",
                server.active(),
                backend.queue.len()
            ),
        };
        let text = format!(
            "Server {}/{} is {word}, {reason}. {} active and {} backup servers {kept}. {tail}.",
            backend.options.name,
            server.name(),
            pool.active,
            pool.backup,
        );
        let severity = match change.flip {
            HealthTransition::Up => Severity::Notice,
            HealthTransition::Down => Severity::Alert,
        };
        self.event(severity, who, text);
        if change.flip == HealthTransition::Down && backend.options.shut_when_down {
            self.end_streams(server, Fired::ServerDown);
        }
        if pool_changed && !pool.up {
            let text = format!("backend {} has no server available!", backend.options.name);
            self.event(Severity::Emergency, who, text);
        }
    }
}
