//! How much memory the host allows this process.

use std::fs::read_to_string;
use std::path::Path;

/// The machine's memory or the limit of the process's cgroup, whichever is lower.
#[must_use]
pub fn memory_bytes() -> usize {
    let system = rustix::system::sysinfo();
    let machine = u128::from(system.totalram) * u128::from(system.mem_unit);
    let machine = usize::try_from(machine).unwrap_or(usize::MAX);

    let membership = read_to_string("/proc/self/cgroup").unwrap_or_default();
    cgroup_limit(Path::new("/sys/fs/cgroup"), &membership).unwrap_or(machine).min(machine)
}

/// The lowest limit of a cgroup and its ancestors, for cgroup v1 and v2. Source: cgroups(7).
fn cgroup_limit(mount: &Path, membership: &str) -> Option<usize> {
    let limit_of = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let file = match controllers {
            "" => "memory.max",
            "memory" => "memory.limit_in_bytes",
            _ => return None,
        };

        let read = |group: &Path| {
            let text = read_to_string(mount.join(controllers).join(group).join(file)).ok()?;
            text.trim().parse::<usize>().ok()
        };
        Path::new(path).ancestors().filter_map(read).min()
    };

    membership.lines().filter_map(limit_of).min()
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

        assert_eq!(cgroup_limit(mount.path(), membership), expected);
    }

    #[test]
    fn the_lowest_cgroup_limit_counts() {
        check("0::/\n", &[("memory.max", "100\n")], Some(100));
        check("0::/a\n", &[("a/memory.max", "max\n")], None);
        check("0::/a/b\n", &[("a/b/memory.max", "90\n"), ("a/memory.max", "70\n")], Some(70));
        check("5:cpu:/\n4:memory:/pod/a\n", &[("memory/memory.limit_in_bytes", "50\n")], Some(50));
    }
}
