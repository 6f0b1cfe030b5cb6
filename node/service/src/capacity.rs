//! How much memory the host allows this process.

use std::fs::read_to_string;
use std::path::Path;

/// The files with limits, by the controller's name in `/proc/self/cgroup`. Source: cgroups(7).
const CGROUP_FILES: [(&str, &str, &str); 4] = [
    ("", "memory.max", "the cgroup's memory.max"),
    ("", "memory.high", "the cgroup's memory.high"),
    ("memory", "memory.limit_in_bytes", "the cgroup's memory.limit_in_bytes"),
    ("memory", "memory.stat", "a parent cgroup's limit"),
];

/// A limit of the process's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimit {
    /// Its size.
    pub bytes: usize,
    /// Where it was found, in words.
    pub source: &'static str,
}

/// The lowest limit: that of the machine, of the container or of a cgroup.
#[must_use]
pub fn memory_limit() -> MemoryLimit {
    let system = rustix::system::sysinfo();
    let machine = u128::from(system.totalram) * u128::from(system.mem_unit);
    let bytes = usize::try_from(machine).unwrap_or(usize::MAX);
    let machine = MemoryLimit { bytes, source: "the machine's memory" };

    let read = |path| read_to_string(path).unwrap_or_default();
    let cgroup = cgroup_limit(Path::new("/sys/fs/cgroup"), &read("/proc/self/cgroup"));
    let others = cgroup.into_iter().chain(container_limit(&read("/proc/meminfo")));
    others.fold(machine, |lowest, other| if other.bytes < lowest.bytes { other } else { lowest })
}

/// LXC sets its limit above the cgroups that the container sees, and shows it only here.
fn container_limit(meminfo: &str) -> Option<MemoryLimit> {
    let bytes = number_after("MemTotal:", meminfo)?.checked_mul(1024)?;
    Some(MemoryLimit { bytes, source: "MemTotal in /proc/meminfo" })
}

/// The lowest limit of a cgroup and its ancestors, for cgroup v1 and v2.
fn cgroup_limit(mount: &Path, membership: &str) -> Option<MemoryLimit> {
    let groups = membership.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
    let mut limits = Vec::new();

    for (controller, path) in groups {
        for (_, file, source) in CGROUP_FILES.into_iter().filter(|one| one.0 == controller) {
            let key = if file == "memory.stat" { "hierarchical_memory_limit" } else { "" };
            let read = |group: &Path| {
                let text = read_to_string(mount.join(controller).join(group).join(file)).ok()?;
                Some(MemoryLimit { bytes: number_after(key, &text)?, source })
            };
            limits.extend(Path::new(path).ancestors().filter_map(read));
        }
    }
    limits.into_iter().min_by_key(|limit| limit.bytes)
}

/// The first word after `key` at the start of a line.
fn number_after(key: &str, text: &str) -> Option<usize> {
    text.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(membership: &str, files: &[(&str, &str)], expected: Option<usize>) {
        let mount = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = mount.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }

        assert_eq!(cgroup_limit(mount.path(), membership).map(|limit| limit.bytes), expected);
    }

    #[test]
    fn the_lowest_cgroup_limit_counts() {
        check("0::/\n", &[("memory.max", "100\n")], Some(100));
        check("0::/a\n", &[("a/memory.max", "max\n")], None);
        check("0::/a/b\n", &[("a/b/memory.max", "90\n"), ("a/memory.max", "70\n")], Some(70));
        check("5:cpu:/\n4:memory:/pod/a\n", &[("memory/memory.limit_in_bytes", "50\n")], Some(50));
        check("0::/\n", &[("memory.max", "max\n"), ("memory.high", "60\n")], Some(60));

        let stat = ("memory/memory.stat", "cache 1\nhierarchical_memory_limit 40\n");
        check("4:memory:/\n", &[("memory/memory.limit_in_bytes", "900\n"), stat], Some(40));
    }

    #[test]
    fn a_container_may_show_its_limit_as_the_total() {
        let limit = container_limit("MemTotal:     512 kB\nMemFree:      100 kB\n");
        assert_eq!(limit.map(|limit| limit.bytes), Some(512 << 10));
        assert_eq!(container_limit(""), None);
    }
}
