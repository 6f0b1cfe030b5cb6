//! How the health of servers is found out: checks, and what traffic tells.

use std::time::Duration;

use tocsin_service::yaml::{Field, Value};

use super::keys::{Keys, is_token};

/// Active health checks.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckOptions {
    /// What is asked of a server.
    pub mode: CheckMode,
    /// Target asked for.
    pub path: String,
    /// Method used.
    pub method: String,
    /// `Host` sent; empty for the server's address.
    pub host: String,
    /// Codes that pass, as inclusive ranges.
    pub expect: Vec<(u16, u16)>,
    /// Between checks of a server that is up.
    pub interval: Duration,
    /// While it changes state.
    pub fast_interval: Duration,
    /// While it is down.
    pub down_interval: Duration,
    /// Failures that bring it down.
    pub fall: u32,
    /// Passes that bring it up.
    pub rise: u32,
    /// Jitter of the interval, in per cent.
    pub spread: u32,
    /// How a server starts.
    pub init: InitialHealth,
    /// 404 takes a server out of the balance without bringing it down.
    pub disable_on_404: bool,
    /// Whether a server that is spoken to over TLS is checked over TLS, too.
    pub tls: bool,
}

impl CheckOptions {
    /// Where a node answers `path` if it is served below a prefix, as the path of its checks tells.
    pub fn beside(&self, path: &str) -> String {
        format!("{}{path}", self.path.strip_suffix("/-/healthy").unwrap_or_default())
    }
}

impl Default for CheckOptions {
    fn default() -> Self {
        CheckOptions {
            mode: CheckMode::Http,
            path: "/-/healthy".to_owned(),
            method: "GET".to_owned(),
            host: String::new(),
            expect: vec![(200, 200)],
            interval: Duration::from_secs(10),
            fast_interval: Duration::ZERO,
            down_interval: Duration::ZERO,
            fall: 3,
            rise: 2,
            spread: 5,
            init: InitialHealth::Up,
            disable_on_404: false,
            tls: true,
        }
    }
}

/// What a check asks of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum CheckMode {
    /// One of the expected statuses.
    Http,
    /// A connection, whatever it answers.
    Connect,
}

/// Health of a server before its first check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum InitialHealth {
    /// Up, one failure from down.
    Up,
    /// Up, all failures from down.
    FullyUp,
    /// Down.
    Down,
}

/// Health learnt from traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observe {
    /// What counts.
    pub mode: ObserveMode,
    /// Errors in a row that count as one finding.
    pub error_limit: u32,
    /// What a finding does.
    pub on_error: OnError,
}

/// What of the traffic counts as an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum ObserveMode {
    /// Nothing.
    None,
    /// Connections that fail.
    Layer4,
    /// Also answers that are none, late, or say that the server is broken.
    Layer7,
}

/// What too many errors in a row do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum OnError {
    /// Check at once.
    #[value(name = "fastinter")]
    FastInter,
    /// Count as one failed check.
    FailCheck,
    /// One more failure brings it down.
    SuddenDeath,
    /// Down now.
    MarkDown,
}

impl CheckOptions {
    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.word("mode", &mut self.mode);
        let is_word = |text: &str| text.bytes().all(|b| b.is_ascii_graphic());
        let is_target = |text: &str| is_word(text) && (text.starts_with('/') || text == "*");
        let is_method = |text: &str| !text.is_empty() && is_token(text);
        // What cannot be asked for is replaced, so that servers do not inherit the mistake.
        let mut text = |key, value: &mut String, is_good: &dyn Fn(&str) -> bool, why: &str| {
            let default = value.clone();
            keys.text(key, value);
            if !is_good(value) {
                keys.refuse(true, &format!("{key} {why}"));
                *value = default;
            }
        };
        text("path", &mut self.path, &is_target, "must begin with / and contain no spaces");
        text("method", &mut self.method, &is_method, "must be an HTTP method such as GET");
        text("host", &mut self.host, &is_word, "must not contain spaces");
        let default = self.expect.clone();
        keys.list("expect", &mut self.expect, statuses, |(low, high)| {
            let text = if low == high { low.to_string() } else { format!("{low}-{high}") };
            Value::from(text.as_str())
        });
        if self.expect.is_empty() {
            let is_bare = keys.file().is_some_and(|section| section.list("expect").is_empty());
            keys.refuse(is_bare, "expect needs a status such as 200");
            self.expect = default;
        }
        let default = self.interval;
        keys.time("interval", &mut self.interval);
        if self.interval.is_zero() {
            keys.refuse(true, "interval must be longer than 0s");
            self.interval = default;
        }
        keys.time("fast_interval", &mut self.fast_interval);
        keys.time("down_interval", &mut self.down_interval);
        for (key, value) in [("fall", &mut self.fall), ("rise", &mut self.rise)] {
            keys.number(key, value);
            keys.refuse(*value == 0, &format!("{key} must be at least 1"));
            *value = (*value).max(1);
        }
        keys.parsed("spread", &mut self.spread, percent, |percent| {
            Value::from(format!("{percent}%"))
        });
        keys.word("init", &mut self.init);
        keys.flag("disable_on_404", &mut self.disable_on_404);
        keys.flag("tls", &mut self.tls);
    }
}

/// `5%` or `5`, at most 50.
fn percent(text: &str) -> Result<u32, String> {
    let value = text.trim_end_matches('%').parse().ok().filter(|percent| *percent <= 50);
    value.ok_or_else(|| format!("{text:?} is not a percentage from 0% to 50%"))
}

/// A status or a range of them: `200`, `200-299`.
fn statuses(field: &Field<'_>) -> Option<(u16, u16)> {
    let text = field.text()?;
    let (low, high) = text.split_once('-').unwrap_or((&text, &text));
    let code = |t: &str| t.parse::<u16>().ok().filter(|c| (100..600).contains(c));
    let range = code(low).zip(code(high)).filter(|(low, high)| low <= high);
    if range.is_none() {
        field.mistake(format!("{text:?} is not a status or a range such as 200-299"));
    }
    range
}

impl Observe {
    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.word("mode", &mut self.mode);
        keys.number("error_limit", &mut self.error_limit);
        keys.word("on_error", &mut self.on_error);
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse;

    #[test]
    fn checks_that_cannot_work_are_refused_once() {
        for (check, why) in [
            ("interval: 0s", "interval must be longer"),
            ("expect: []", "expect needs a status"),
            ("path: 'healthy x'", "path must begin with /"),
            ("path: '/healthy x'", "path must begin with /"),
            ("method: 'get it'", "method must be"),
            ("host: 'a b'", "host must not contain"),
        ] {
            let servers = "servers: [{address: 'a:1', health_check: {fall: 2}}]";
            let text = format!("backends: [{{health_check: {{{check}}}, {servers}}}]\n");
            let mistakes = parse(&text, "lb.yml").expect_err(check);
            assert!(mistakes.to_string().contains(why) && mistakes.len() == 1, "{mistakes}");
        }
    }
}
