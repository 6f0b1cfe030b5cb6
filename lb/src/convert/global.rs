//! The section `global`: the process, its logs, its socket.

use std::collections::BTreeSet;

use super::line::{LeftKind, UnconvertedLine, duration, is_zero, quoted};
use super::{
    NO_EQUIVALENT, Result, Settings, UNSUPPORTED, UserList, adapted, address, harmless, traffic,
};

/// Where the service's unit may make files.
const RUN_DIRECTORY: &str = "/run/tocsin-lb";
/// The admin socket of a translated file that has it elsewhere.
pub(super) const DEFAULT_SOCKET: &str = "/run/tocsin-lb/lb.sock";

#[derive(Clone, Debug, Default)]
pub(super) struct GlobalSection {
    pub(super) values: Settings,
    pub(super) socket: Settings,
    pub(super) logs: Vec<Settings>,
    pub(super) tag: Option<String>,
    /// Where certificates without a directory are, and those of authorities.
    bases: [Option<String>; 2],
    state_base: Option<String>,
    state_file: Option<String>,
    /// Whether servers that do not say otherwise may have any certificate.
    pub(super) believes_servers: bool,
    /// Whether addresses that do not say otherwise offer TLS 1.3 alone.
    pub(super) only_tls13: bool,
    pub(super) lists: Vec<UserList>,
    /// `tune.bufsize`, which bounds the head of a request.
    pub(super) buffer_bytes: Option<usize>,
    /// The `resolvers` sections with a port other than 53, which `resolv.conf` cannot name.
    pub(super) private_resolvers: BTreeSet<String>,
}

/// Settings for which there is no need here.
const UNNEEDED: [&str; 36] = [
    "busy-polling",
    "close-spread-time",
    "cpu-map",
    "description",
    "expose-experimental-directives",
    "fd-hard-limit",
    "grace",
    "insecure-fork-wanted",
    "localpeer",
    "log-send-hostname",
    "master-worker",
    "max-spread-checks",
    "mworker-max-reloads",
    "node",
    "no",
    "noepoll",
    "noevports",
    "nogetaddrinfo",
    "nokqueue",
    "nopoll",
    "noreuseport",
    "nosplice",
    "numa-cpu-mapping",
    "presetenv",
    "profiling.tasks",
    "quiet",
    "resetenv",
    "set-dumpable",
    "setenv",
    "spread-checks",
    "strict-limits",
    "thread-groups",
    "ulimit-n",
    "unix-bind",
    "unsetenv",
    "zero-warning",
];

impl GlobalSection {
    pub(super) fn line(&mut self, words: &[&str]) -> Result {
        match words {
            ["daemon"] => {
                return harmless(
                    "systemd runs the balancer in the background; without systemd, use --daemon",
                );
            }
            ["maxconn", n] if is_zero(n) => {}
            ["maxconn", n] => self.values.push(("maxconn", (*n).to_owned())),
            ["nbthread", n] => self.values.push(("threads", (*n).to_owned())),
            ["pidfile", ..] => {
                return harmless("systemd needs no PID file; without systemd, use --pid-file");
            }
            ["hard-stop-after", _] => {
                return harmless(
                    "running requests get 30s to finish at an upgrade and 4s at a stop; \
                     global.hard_stop_after overrides both limits, but a restart can then keep \
                     the port closed for that long",
                );
            }
            ["log", target, rest @ ..] => self.logs.push(log(target, rest)?),
            ["log-tag", tag] => self.tag = Some((*tag).to_owned()),
            ["server-state-base", base] => {
                self.state_base = Some((*base).to_owned());
                self.set_state_file();
            }
            ["server-state-file", file] => {
                self.state_file = Some((*file).to_owned());
                self.set_state_file();
                return adapted(
                    "the balancer writes the file itself; the packaged service uses \
                     /var/lib/tocsin-lb/servers.state instead, so copy the file there",
                );
            }
            ["crt-base", base] => self.bases[0] = Some((*base).to_owned()),
            ["ca-base", base] => self.bases[1] = Some((*base).to_owned()),
            ["ssl-server-verify", word] => self.believes_servers = *word == "none",
            ["user" | "group", "haproxy"] => {
                return harmless("the systemd unit sets the balancer's user");
            }
            ["user" | "uid", name] => self.values.push(("user", quoted(name))),
            ["group" | "gid", name] => self.values.push(("group", quoted(name))),
            ["stats", "timeout", time] => self.socket.push(("timeout", duration(time, "ms")?)),
            ["stats", "socket", path, rest @ ..] => return self.socket(path, rest),
            ["chroot", ..] => {
                return harmless(
                    "the systemd unit already restricts file access, and a chroot would prevent \
                     reloads",
                );
            }
            ["tune.bufsize", size] => {
                let kibibytes = size.strip_suffix(['k', 'K']).and_then(|n| n.parse::<u16>().ok());
                self.buffer_bytes = kibibytes.map(|n| usize::from(n) << 10).or(size.parse().ok());
                if self.buffer_bytes.is_none() {
                    return traffic(
                        "the buffer size is invalid; use a number of bytes, such as 32768 or 32k",
                    );
                }
            }
            ["nbproc", ..] => {
                return harmless(
                    "the balancer always runs as one process; to set the number of threads, use \
                     global.threads",
                );
            }
            ["ssl-default-bind-options", options @ ..]
                if options.array_windows::<2>().any(|two| *two == ["ssl-min-ver", "TLSv1.3"]) =>
            {
                self.only_tls13 = true;
            }
            [word, ..] if word.starts_with("ssl-") => {
                return harmless(
                    "the balancer uses its built-in TLS settings and ciphers, with TLS 1.2 or later",
                );
            }
            [word, ..] if word.starts_with("tune.") => {
                return harmless(NO_EQUIVALENT);
            }
            ["stats", "maxconn", n] => self.socket.push(("maxconn", (*n).to_owned())),
            [word, ..] if UNNEEDED.contains(word) => {
                return harmless(NO_EQUIVALENT);
            }
            _ => return traffic(UNSUPPORTED),
        }
        Ok(())
    }

    /// The base and the file may come in either order.
    fn set_state_file(&mut self) {
        const KEY: &str = "server_state_file";

        let Some(file) = &self.state_file else { return };
        self.values.retain(|(key, _)| *key != KEY);
        self.values.push((KEY, below(self.state_base.as_deref(), file)));
    }

    /// The file of a certificate, as YAML.
    pub(super) fn certificate(&self, file: &str) -> String {
        below(self.bases[0].as_deref(), file)
    }

    /// The file of authorities, as YAML.
    pub(super) fn authorities(&self, file: &str) -> String {
        below(self.bases[1].as_deref(), file)
    }

    fn socket(&mut self, path: &str, rest: &[&str]) -> Result {
        if !path.starts_with('/') {
            return harmless(
                "the admin socket must be a Unix socket with an absolute path; for remote access, \
                 use the admin API on the stats port",
            );
        }
        if self.socket.iter().any(|(key, _)| *key == "path") {
            return harmless("only one admin socket is supported, so the first one is used");
        }
        // The unit may write in its own directory only.
        let here = path.rsplit_once('/').is_some_and(|(directory, _)| directory == RUN_DIRECTORY);
        let socket = if here { path } else { DEFAULT_SOCKET };
        self.socket.push(("path", quoted(socket)));
        let mut rest = rest.iter();
        let (mut is_given_away, mut is_understood) = (false, true);
        let mut level = "operator";
        while let Some(word) = rest.next() {
            match (*word, rest.next()) {
                ("mode", Some(mode)) => {
                    let mode = format!("\"0{}\"", mode.trim_start_matches('0'));
                    self.socket.push(("mode", mode));
                }
                ("level", Some(given)) => level = given,
                ("expose-fd", Some(_)) => {}
                ("user" | "group" | "uid" | "gid", Some(_)) => is_given_away = true,
                _ => is_understood = false,
            }
        }
        self.socket.push(("level", level.to_owned()));

        let mut notes = Vec::new();
        if !is_understood {
            notes.push(
                "socket options other than mode and level are ignored, and the socket is in \
                 /run/tocsin-lb",
            );
        } else if is_given_away {
            notes.push(
                "the socket is in /run/tocsin-lb and is owned by the service's user; to give \
                 other users access, add them to its group",
            );
        } else if !here {
            notes.push(
                "the socket is /run/tocsin-lb/lb.sock instead; update any scripts that use the \
                 old path",
            );
        }
        if level != "admin" {
            notes.push("`tocsin lb token` and `--upgrade` need `level: admin` under admin_socket");
        }

        match notes.join("; ").as_str() {
            "" => Ok(()),
            why => adapted(why),
        }
    }
}

fn below(base: Option<&str>, file: &str) -> String {
    let path = std::path::Path::new(base.unwrap_or_default()).join(file);
    quoted(&path.display().to_string())
}

/// A target of `log` with its words.
pub(super) fn log(target: &str, words: &[&str]) -> std::result::Result<Settings, UnconvertedLine> {
    let to = match target.split_once('@') {
        None if matches!(target, "stdout" | "stderr") => target.to_owned(),
        None if target.starts_with('/') => quoted(&format!("unix://{target}")),
        Some(("unix", path)) => quoted(&format!("unix://{path}")),
        Some(("ring" | "fd" | "tcp" | "tcp4" | "tcp6" | "abns", _)) => {
            return Err(no_log(
                "this log target is not supported; use stdout, stderr, a Unix socket or a UDP \
                 address",
            ));
        }
        _ => match address::of_log(target) {
            Ok(address) => quoted(&format!("udp://{address}")),
            Err(left) => return Err(no_log(&left.why)),
        },
    };
    let mut settings = vec![("to", to), ("format", "httplog".to_owned())];
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match *word {
            "len" | "sample" => {
                words.next();
            }
            "format" => match words.next() {
                Some(&"raw") => settings.push(("prefix", "none".to_owned())),
                Some(format @ (&"rfc3164" | &"rfc5424")) => {
                    settings.push(("prefix", (*format).to_owned()));
                }
                _ => {
                    return Err(no_log(
                        "this log format is not supported; use raw, rfc3164 or rfc5424",
                    ));
                }
            },
            facility if crate::config::FACILITIES.contains(&facility) => {
                settings.push(("facility", facility.to_owned()));
                if let Some(level) = words.next() {
                    settings.push(("level", log_level(level)?.to_owned()));
                }
                words.next();
            }
            _ => {
                return Err(no_log(
                    "the log target has an unknown facility or option; use `log TARGET FACILITY \
                     [LEVEL]`",
                ));
            }
        }
    }
    Ok(settings)
}

fn log_level(level: &str) -> std::result::Result<&'static str, UnconvertedLine> {
    Ok(match level {
        "debug" => "debug",
        "info" => "info",
        "notice" => "notice",
        "warning" => "warn",
        "emerg" | "alert" | "crit" | "err" => "error",
        _ => {
            return Err(no_log(
                "the log level is unknown; use debug, info, notice, warning or err",
            ));
        }
    })
}

fn no_log(why: &str) -> UnconvertedLine {
    UnconvertedLine {
        number: 0,
        line: String::new(),
        why: why.to_owned(),
        kind: LeftKind::Operation,
    }
}
