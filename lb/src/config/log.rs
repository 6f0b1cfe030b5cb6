//! Where the access log goes.

use std::path::PathBuf;

use super::keys::{Keys, is_host_port};

/// One place for the access log.
#[derive(Clone, Debug, PartialEq)]
pub struct Log {
    /// Where it goes.
    pub to: LogTo,
    /// Shape of a line.
    pub format: LogFormat,
    /// Least severity.
    pub level: LogLevel,
    /// What stands before each line.
    pub prefix: LogPrefix,
    /// Syslog's facility, 0 to 23; 16 is `local0`.
    pub facility: u8,
    /// The program's name in the prefix.
    pub tag: String,
    /// Whether streams that went wrong are errors, and not just lines as any other.
    pub separate_errors: bool,
}

impl Default for Log {
    fn default() -> Self {
        Log {
            to: LogTo::Stdout,
            format: LogFormat::Httplog,
            level: LogLevel::Info,
            prefix: LogPrefix::None,
            facility: 16,
            tag: "tocsin-lb".to_owned(),
            separate_errors: false,
        }
    }
}

/// Where the access log goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogTo {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
    /// A file, appended to.
    File(PathBuf),
    /// A syslog server: one datagram a line.
    Udp(String),
    /// The socket of a syslog daemon: one datagram a line.
    Unix(PathBuf),
}

impl LogTo {
    /// Whether it is a syslog server, which takes one message a datagram.
    pub fn is_syslog(&self) -> bool {
        matches!(self, LogTo::Udp(_) | LogTo::Unix(_))
    }
}

/// Shape of an access log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// HAProxy's `option httplog`.
    Httplog,
    /// One JSON object per line.
    Json,
}

/// Least severity that is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum LogLevel {
    /// Everything.
    Debug,
    /// One line for each request, like HAProxy.
    Info,
    /// Server state changes, and failed requests if `separate_errors` is set.
    Notice,
    /// Only failed requests.
    Warn,
    /// Only failed requests.
    Error,
}

/// What stands before each line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogPrefix {
    /// Nothing.
    None,
    /// `<134>Nov 22 19:13:13 tag[pid]: `, as HAProxy sends.
    Rfc3164,
    /// `<134>1 2026-11-22T19:13:13.559+00:00 host tag pid - - `.
    Rfc5424,
}

/// Syslog's facilities in the order of their numbers.
pub(crate) const FACILITIES: [&str; 24] = [
    "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "auth2",
    "ftp", "ntp", "audit", "alert", "cron2", "local0", "local1", "local2", "local3", "local4",
    "local5", "local6", "local7",
];

impl Log {
    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        let mut to = self.to.to_string();
        keys.text("to", &mut to);
        match LogTo::parse(&to) {
            Some(known) => self.to = known,
            None => {
                let known = "stdout, stderr, an absolute path, udp://HOST:PORT, unix:///PATH";
                keys.refuse(true, &format!("unknown log target {to:?}; use one of: {known}"));
            }
        }
        keys.word("format", &mut self.format);
        keys.word("level", &mut self.level);
        let auto = if self.to.is_syslog() { LogPrefix::Rfc3164 } else { LogPrefix::None };
        let prefixes = [
            ("auto", auto),
            ("none", LogPrefix::None),
            ("rfc3164", LogPrefix::Rfc3164),
            ("rfc5424", LogPrefix::Rfc5424),
        ];
        match keys.file() {
            Some(_) => {
                self.prefix = auto;
                keys.word_of("prefix", &mut self.prefix, &prefixes);
            }
            // Shown as what it means here.
            None => keys.word_of("prefix", &mut self.prefix, &prefixes[1..]),
        }
        let facilities: Vec<_> = (0u8..).zip(FACILITIES).map(|(n, name)| (name, n)).collect();
        keys.word_of("facility", &mut self.facility, &facilities);
        keys.text("tag", &mut self.tag);
        let is_word = (1..=48).contains(&self.tag.len())
            && self.tag.bytes().all(|byte| byte.is_ascii_graphic());
        keys.refuse(!is_word, "tag must be 1 to 48 ASCII characters without spaces");
        keys.flag("separate_errors", &mut self.separate_errors);
    }
}

impl LogTo {
    fn parse(text: &str) -> Option<Self> {
        let path = |path: &str| path.starts_with('/').then(|| PathBuf::from(path));
        match (text, text.split_once("://")) {
            ("stdout", _) => Some(LogTo::Stdout),
            ("stderr", _) => Some(LogTo::Stderr),
            (_, Some(("udp", address))) => {
                is_host_port(address).then(|| LogTo::Udp(address.to_owned()))
            }
            (_, Some(("unix", socket))) => path(socket).map(LogTo::Unix),
            _ => path(text).map(LogTo::File),
        }
    }
}

/// As it is written in a file.
impl std::fmt::Display for LogTo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            LogTo::Stdout => f.write_str("stdout"),
            LogTo::Stderr => f.write_str("stderr"),
            LogTo::File(path) => write!(f, "{}", path.display()),
            LogTo::Udp(address) => write!(f, "udp://{address}"),
            LogTo::Unix(path) => write!(f, "unix://{}", path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    fn read(log: &str) -> Result<Vec<Log>, String> {
        let text = format!("global: {{log: {log}}}\nbackends: [{{name: b, servers: ['a:1']}}]\n");
        parse(&text, "lb.yml").map(|c| c.log).map_err(|e| e.to_string())
    }

    #[test]
    fn each_target_has_its_own_form() {
        let logs = read(
            "[{to: stderr, format: json}, {to: 'udp://h:514', facility: local3, level: notice}, \
             {to: 'unix:///dev/log', prefix: rfc5424, tag: haproxy, separate_errors: true}]",
        )
        .unwrap();
        assert_eq!((&logs[0].to, logs[0].prefix), (&LogTo::Stderr, LogPrefix::None));
        assert_eq!((&logs[1].to, logs[1].facility), (&LogTo::Udp("h:514".into()), 19));
        assert_eq!((logs[1].prefix, logs[1].level), (LogPrefix::Rfc3164, LogLevel::Notice));
        assert_eq!((logs[2].prefix, logs[2].tag.as_str()), (LogPrefix::Rfc5424, "haproxy"));
        assert!(read("[]").unwrap().is_empty());
    }

    #[test]
    fn what_is_no_target_is_told() {
        for (log, why) in [
            ("[{to: syslog}]", "udp://HOST:PORT"),
            ("[{to: 'udp://h'}]", "udp://HOST:PORT"),
            ("[{to: stdout, facility: local8}]", "one of: kern"),
            ("[{to: stdout, tag: 'a b'}]", "tag must be"),
        ] {
            let error = read(log).expect_err(log);
            assert!(error.contains(why), "{why:?} not in {error}");
        }
    }
}
