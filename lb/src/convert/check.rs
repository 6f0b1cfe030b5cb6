//! Health checks: what `option httpchk`, `http-check` and `tcp-check` ask of a server.

use super::emit::plain;
use super::{Nodes, Result, Settings, harmless, traffic};

/// What a section says of its checks.
#[derive(Clone, Debug, Default)]
pub(super) struct Check {
    /// Whether servers are asked over HTTP; otherwise they are only connected to.
    is_http: bool,
    /// What is asked and which answers pass, as keys of `health_check`.
    pub(super) settings: Settings,
}

/// Words of `http-check expect` with a value that say how a result is shown.
const SHOWN: [&str; 7] = [
    "comment",
    "error-status",
    "ok-status",
    "on-error",
    "on-success",
    "status-code",
    "tout-status",
];

/// Whether these words after `connect` change nothing.
fn connects_as_always(words: &[&str]) -> bool {
    matches!(words, [] | ["default" | "linger"] | ["comment", _])
}

impl Check {
    fn set(&mut self, key: &'static str, value: String) {
        self.settings.retain(|(k, _)| *k != key);
        self.settings.push((key, value));
    }

    /// `option httpchk` with its words.
    pub(super) fn http(&mut self, words: &[&str], on: bool) -> Result {
        self.is_http = on;
        let (method, target, version) = match words {
            [] => ("OPTIONS", "/", String::new()),
            [target] => ("OPTIONS", *target, String::new()),
            [method, target, version @ ..] => (*method, *target, version.join(" ")),
        };
        self.settings.retain(|(key, _)| !matches!(*key, "method" | "path" | "host"));
        self.set("method", plain(method));
        self.target(target)?;
        // Header fields were once smuggled in behind the version.
        for field in version.split(['\r', '\n']).skip(1).filter(|f| !f.is_empty()) {
            match field.split_once(':') {
                Some((name, host))
                    if name.eq_ignore_ascii_case("host") && !host.trim().contains(' ') =>
                {
                    self.set("host", plain(host.trim()));
                }
                _ => {
                    return traffic(
                        "health checks can send only the Host header; remove the other headers",
                    );
                }
            }
        }
        Ok(())
    }

    fn target(&mut self, target: &str) -> Result {
        let is_word = target.bytes().all(|b| b.is_ascii_graphic());
        if !is_word || !(target.starts_with('/') || target == "*") {
            return traffic(
                "this health check URI is not supported; use a path such as /-/healthy, or *",
            );
        }
        self.set("path", plain(target));
        Ok(())
    }

    /// `option tcp-check`: by itself it only connects.
    pub(super) fn tcp(&mut self) {
        self.is_http = false;
    }

    /// The words of `http-check`.
    pub(super) fn http_rule(&mut self, words: &[&str]) -> Result {
        match words {
            ["connect", rest @ ..] if connects_as_always(rest) => Ok(()),
            ["disable-on-404"] => {
                self.set("disable_on_404", "true".to_owned());
                Ok(())
            }
            ["expect", rest @ ..] => self.expect(rest),
            ["send", rest @ ..] => self.send(rest),
            ["comment", ..] => Ok(()),
            ["send-state"] => {
                harmless("health checks do not send the X-Haproxy-Server-State header")
            }
            _ => traffic(
                "this http-check rule is not supported; use only `http-check send` and \
                 `http-check expect status`",
            ),
        }
    }

    /// The words of `tcp-check`.
    pub(super) fn tcp_rule(words: &[&str]) -> Result {
        match words {
            ["connect", rest @ ..] if connects_as_always(rest) => Ok(()),
            ["comment", ..] => Ok(()),
            _ => traffic(
                "a TCP health check only connects to the server's port; remove this rule, or use \
                 `option httpchk`",
            ),
        }
    }

    fn send(&mut self, words: &[&str]) -> Result {
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().map_or("", |w| *w);
            match *word {
                "meth" => self.set("method", plain(value())),
                "uri" => self.target(value())?,
                "ver" | "comment" => {
                    value();
                }
                "hdr" if value().eq_ignore_ascii_case("host") => self.set("host", plain(value())),
                _ => {
                    return traffic(
                        "health checks can set only the method, the URI and the Host header; \
                         remove the other arguments",
                    );
                }
            }
        }
        Ok(())
    }

    fn expect(&mut self, mut words: &[&str]) -> Result {
        while let [word, _, rest @ ..] = words
            && SHOWN.contains(word)
        {
            words = rest;
        }
        let (words, wanted) = match words {
            ["!", rest @ ..] => (rest, false),
            rest => (rest, true),
        };
        let statuses = match words {
            ["status", codes] => {
                let Some(codes) = codes.split(',').map(range).collect::<Option<Vec<_>>>() else {
                    return traffic(
                        "the expected status is invalid; use a code such as 200 or a range such \
                         as 200-299",
                    );
                };
                ranges(|status| codes.iter().any(|codes| codes.contains(&status)) == wanted)
            }
            ["rstatus", pattern] => match regex::Regex::new(pattern) {
                Ok(pattern) => ranges(|status| pattern.is_match(&status.to_string()) == wanted),
                Err(_) => {
                    return traffic(
                        "the regular expression is invalid or unsupported; list the codes with \
                         `http-check expect status`",
                    );
                }
            },
            _ => {
                return traffic(
                    "health checks can test only the response status; use `http-check expect \
                     status 200`",
                );
            }
        };
        if statuses.is_empty() {
            return traffic(
                "no HTTP status matches this rule, so every check would fail; correct the \
                 expected status",
            );
        }
        self.set("expect", format!("[{statuses}]"));
        Ok(())
    }

    /// Completes the settings, so that these nodes pass as they did.
    pub(super) fn suit(&mut self, nodes: &Nodes) {
        if !self.is_http {
            self.settings = vec![("mode", "connect".to_owned())];
            if !nodes.prefix.is_empty() {
                // Not for the check, but for what nodes say of themselves.
                self.set("path", plain(&format!("{}/-/healthy", nodes.prefix)));
            }
            return;
        }
        let given = self.settings.iter().find(|(key, _)| *key == "expect");
        let given = given.map_or("200-399", |(_, codes)| codes.trim_matches(['[', ']']));
        let codes = if nodes.have_users { format!("{given}, 401") } else { given.to_owned() };
        self.set("expect", format!("[{codes}]"));
    }
}

/// `200` or `200-299`.
fn range(text: &str) -> Option<std::ops::RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?)
}

/// The statuses that pass, such as `200, 300-399`.
fn ranges(passes: impl Fn(u16) -> bool) -> String {
    let mut all: Vec<(u16, u16)> = Vec::new();
    for status in (100..600).filter(|status| passes(*status)) {
        match all.last_mut() {
            Some((_, last)) if *last + 1 == status => *last = status,
            _ => all.push((status, status)),
        }
    }
    let text = |(first, last): &(u16, u16)| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    };
    all.iter().map(text).collect::<Vec<_>>().join(", ")
}
