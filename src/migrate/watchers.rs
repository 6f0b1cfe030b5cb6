//! Files on the host that look for the old programs by name, as keepalived and monit do. Once those are stopped, they raise an alarm or
//! take an address away.

use std::path::{Path, PathBuf};

use tocsin_service::optional;

/// Where administrators have such files, and how many folders within folders are looked into.
const PLACES: [(&str, usize); 7] = [
    ("etc", 8),
    ("usr/local/bin", 1),
    ("usr/local/sbin", 1),
    ("usr/local/etc", 8),
    ("usr/local/lib", 2),
    ("var/spool/cron", 2),
    ("opt", 2),
];
/// What belongs to the old programs themselves, is ours, or only lists what there is. `*` stands for the name of a program.
const SKIPPED: [&str; 35] = [
    "etc/*",
    "etc/alternatives",
    "etc/apparmor.d",
    "etc/apt",
    "etc/bash_completion.d",
    "etc/ca-certificates",
    "etc/default/*",
    "etc/dnf",
    "etc/firewalld",
    "etc/grafana",
    "etc/group",
    "etc/group-",
    "etc/gshadow",
    "etc/gshadow-",
    "etc/hosts",
    "etc/init.d/*",
    "etc/logrotate.d/*",
    "etc/passwd",
    "etc/passwd-",
    "etc/prometheus",
    "etc/rsyslog.d/49-*.conf",
    "etc/selinux",
    "etc/services",
    "etc/shadow",
    "etc/shadow-",
    "etc/ssl",
    "etc/subgid",
    "etc/subuid",
    "etc/sysconfig/*",
    "etc/systemd/system/*.service",
    "etc/systemd/system/*.service.d",
    "etc/tocsin",
    "etc/ufw",
    "etc/yum.repos.d",
    "opt/*",
];
/// Bytes of a file that is looked into: larger ones are no settings.
pub(super) const FILE_MAX: u64 = 256 << 10;

/// A line that names an old program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Watcher {
    /// As below the root.
    pub(super) file: PathBuf,
    pub(super) line: usize,
    pub(super) program: &'static str,
}

#[derive(Default)]
pub(super) struct Search {
    /// The first line of each file that names a program.
    pub(super) watchers: Vec<Watcher>,
    /// Why files or directories were not searched.
    pub(super) errors: Vec<String>,
}

impl Search {
    pub(super) fn noted<T: Default>(&mut self, result: Result<T, String>) -> T {
        result.map_err(|error| self.errors.push(error)).unwrap_or_default()
    }
}

pub(super) fn find(root: &Path, programs: &[&'static str]) -> Search {
    let mut found = Search::default();
    for (place, depth) in PLACES {
        look(root, Path::new(place), programs, depth, &mut found);
    }
    found
}

fn look(root: &Path, folder: &Path, programs: &[&'static str], depth: usize, found: &mut Search) {
    let entries = found.noted(optional::list(&root.join(folder)));
    let paths =
        Vec::from_iter(entries.iter().filter_map(|entry| Some(folder.join(entry.file_name()?))));

    for path in paths.iter().filter(|path| !is_skipped(path, programs)) {
        let place = root.join(path);
        let Some(facts) = found.noted(optional::present(&place, place.symlink_metadata())) else {
            continue;
        };
        if facts.is_dir() && depth > 0 {
            look(root, path, programs, depth - 1, found);
        } else if facts.is_file() && facts.len() <= FILE_MAX {
            let text = found.noted(optional::read_lossy(&place)).unwrap_or_default();
            let named = (1..).zip(text.lines()).find_map(|(number, line)| {
                let program = programs.iter().find(|program| names(line, program))?;
                Some((number, *program))
            });
            let watcher =
                |(line, program)| Watcher { file: Path::new("/").join(path), line, program };
            found.watchers.extend(named.map(watcher));
        }
    }
}

fn is_skipped(path: &Path, programs: &[&str]) -> bool {
    let is = |pattern: &str| path == Path::new(pattern);
    SKIPPED.iter().any(|pattern| match pattern.contains('*') {
        true => programs.iter().any(|program| is(&pattern.replace('*', program))),
        false => is(pattern),
    })
}

/// Whether a line means the program: its process, service or socket, and not a host of that name or a folder of its settings.
pub(super) fn names(line: &str, program: &str) -> bool {
    let is_comment =
        line.trim_start().starts_with(['#', ';', '!']) || line.trim_start().starts_with("//");
    !is_comment
        && line
            .match_indices(program)
            .any(|(at, _)| is_program(&line[..at], &line[at + program.len()..]))
}

fn is_program(before: &str, after: &str) -> bool {
    let is_part = |c: char| c.is_alphanumeric() || "-_.@".contains(c);
    let folders = ["//", "etc/", "/lib/", "/log/", "/share/"];
    let follows = after
        .strip_prefix('.')
        .map_or("", |rest| rest.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default());
    let goes_on = match follows {
        "" => after.trim_start_matches('.').starts_with(|c| is_part(c) || c == ':'),
        word => !["pid", "service", "sock", "socket"].contains(&word),
    };
    !before.ends_with(is_part) && !folders.iter().any(|f| before.ends_with(f)) && !goes_on
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_told_from_hosts_and_folders() {
        for line in [
            "    script \"killall -0 haproxy\"",
            "pidof haproxy || exit 1",
            "process haproxy",
            "check process haproxy with pidfile /run/haproxy.pid",
            "BindsTo=haproxy.service",
            "  servers = [\"/run/haproxy/admin.sock\"]",
            "command[haproxy]=/usr/lib/nagios/plugins/check_procs -c 1: -C haproxy",
            "systemctl reload haproxy.",
            "/etc/init.d/haproxy status",
        ] {
            assert!(names(line, "haproxy"), "{line}");
        }
        for line in [
            "# killall -0 haproxy",
            "url http://haproxy/",
            "proxy haproxy.example.org",
            "upstream haproxy:9093",
            "cp /etc/haproxy/haproxy.cfg /backup",
            "script /usr/local/bin/check_haproxy",
            "tail /var/log/haproxy.log",
        ] {
            assert!(!names(line, "haproxy"), "{line}");
        }
    }

    #[test]
    fn files_of_the_program_itself_do_not_count() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str| {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "x\nkillall -0 haproxy\n").unwrap();
        };
        let own = [
            "etc/haproxy/haproxy.cfg",
            "etc/default/haproxy",
            "etc/systemd/system/haproxy.service.d/a.conf",
            "etc/passwd",
            "home/ann/notes",
        ];
        own.into_iter().for_each(write);
        let watching =
            ["etc/keepalived/keepalived.conf", "etc/monit/conf.d/haproxy", "usr/local/bin/check"];
        watching.into_iter().for_each(write);
        let found = find(root.path(), &["haproxy"]).watchers;
        let files: Vec<_> = found.iter().map(|w| w.file.display().to_string()).collect();
        assert_eq!(files, watching.map(|path| format!("/{path}")));
        assert_eq!((found[0].line, found[0].program), (2, "haproxy"));
    }
}
