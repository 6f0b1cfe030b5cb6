//! What the service's user may read, judged from modes and ACLs without becoming that user.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use tocsin_service::optional;

const READ: u32 = 0o4;
const SEARCH: u32 = 0o1;

/// Tags of entries in `system.posix_acl_access`.
const ACL_USER: u16 = 0x02;
const ACL_GROUP_OBJ: u16 = 0x04;
const ACL_GROUP: u16 = 0x08;

/// The user `tocsin`. Before the package is installed, the default has only the rights of others.
#[derive(Debug, Default)]
pub(super) struct Account {
    /// The user and its primary group.
    pub(super) ids: Option<(u32, u32)>,
    groups: Vec<u32>,
}

impl Account {
    /// By the host's own files.
    /// # Errors
    /// One of them cannot be read.
    pub(super) fn find(root: &Path) -> Result<Self, String> {
        let read = |name| optional::read_lossy(&root.join(name)).map(Option::unwrap_or_default);

        let ids = read("etc/passwd")?.lines().find_map(|line| {
            let mut fields = line.strip_prefix("tocsin:")?.split(':').skip(1);
            Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
        });

        let mut groups = Vec::from_iter(ids.map(|(_, group)| group));
        for line in read("etc/group")?.lines() {
            if let [_, _, id, members] = line.split(':').collect::<Vec<_>>()[..]
                && members.split(',').any(|member| member == "tocsin")
            {
                groups.extend(id.parse::<u32>());
            }
        }
        Ok(Self { ids, groups })
    }

    /// The directories below `root` that keep the user from a file, and the file if it does.
    /// # Errors
    /// One of them is missing, or closed to this process too.
    pub(super) fn barriers<'a>(&self, file: &'a Path, root: &Path) -> io::Result<Vec<&'a Path>> {
        let mut barriers = Vec::new();
        for path in file.ancestors().take_while(|path| *path != root) {
            let right = if path == file { READ } else { SEARCH };
            if self.rights(path)? & right == 0 {
                barriers.insert(0, path);
            }
        }
        Ok(barriers)
    }

    fn rights(&self, path: &Path) -> io::Result<u32> {
        let file = path.metadata()?;
        let user = self.ids.map(|(user, _)| user);
        if user == Some(file.uid()) {
            return Ok(file.mode() >> 6);
        }

        // With an ACL, the group's bits are the mask of its entries.
        let mask = file.mode() >> 3;
        let mut entries = acl(path);
        if entries.is_empty() {
            entries.push((ACL_GROUP_OBJ, mask, 0));
        }

        let of_user = entries.iter().find(|(tag, _, id)| *tag == ACL_USER && Some(*id) == user);
        let of_groups = entries.iter().filter(|(tag, _, id)| match *tag {
            ACL_GROUP_OBJ => self.groups.contains(&file.gid()),
            ACL_GROUP => self.groups.contains(id),
            _ => false,
        });

        let granted = of_user.map(|(_, rights, _)| *rights);
        let granted =
            granted.or_else(|| of_groups.map(|(_, rights, _)| *rights).reduce(|a, b| a | b));
        Ok(granted.map_or(file.mode(), |rights| rights & mask))
    }
}

/// Tag, rights and id of each entry. Source: Linux, `include/uapi/linux/posix_acl_xattr.h`.
fn acl(path: &Path) -> Vec<(u16, u32, u32)> {
    let mut bytes = [0; 4096];
    let length = rustix::fs::getxattr(path, "system.posix_acl_access", &mut bytes[..]).unwrap_or(0);

    let (entries, _) = bytes.get(4..length).unwrap_or_default().as_chunks();
    let entry = |&[t0, t1, rights, _, i0, i1, i2, i3]: &[u8; 8]| {
        (u16::from_le_bytes([t0, t1]), u32::from(rights), u32::from_le_bytes([i0, i1, i2, i3]))
    };
    entries.iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn directories_keep_the_service_out_too() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("secrets");
        let file = directory.join("key");
        fs::create_dir(&directory).unwrap();
        fs::write(&file, "").unwrap();

        fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
        fs::set_permissions(&directory, Permissions::from_mode(0o710)).unwrap();

        let member = Account { ids: None, groups: vec![file.metadata().unwrap().gid()] };
        assert_eq!(member.barriers(&file, root.path()).unwrap(), [] as [&Path; 0]);
        assert_eq!(Account::default().barriers(&file, root.path()).unwrap(), [&directory, &file]);
    }
}
