//! Creates files and directories with owners and modes that the node can use.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown, lchown};
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::{NamedTempFile, TempPath};

use super::site::Site;
use super::{Result, at};

/// Only root can give files away; for other users both ids are `None`.
#[derive(Clone, Copy)]
pub(super) struct Owner {
    user: Option<u32>,
    group: Option<u32>,
    file_mode: u32,
}

impl Owner {
    /// The service's user or, without a service, the owner of the storage directory.
    pub(super) fn of_data(site: &Site) -> Result<Self> {
        let mut owner = Self { user: None, group: None, file_mode: 0o600 };
        if !rustix::process::geteuid().is_root() {
            return Ok(owner);
        }

        if let Some(user) = &site.user {
            owner.user = Some(look_up("passwd", user, 2)?);
            owner.group = Some(match &site.group {
                Some(group) => look_up("group", group, 2)?,
                None => look_up("passwd", user, 3)?,
            });
        } else if let Some(found) = site.storage().ancestors().find_map(|path| path.metadata().ok())
        {
            owner.user = Some(found.uid());
            owner.group = Some(found.gid());
        }
        Ok(owner)
    }

    /// A service reads its configuration through its group and cannot change it.
    pub(super) fn for_config(self, site: &Site) -> Self {
        match site.user {
            Some(_) => Self { user: None, file_mode: 0o640, ..self },
            None => self,
        }
    }

    /// Creates what is missing of `path`.
    pub(super) fn create_directories(self, path: &Path) -> io::Result<()> {
        let missing: Vec<_> = path.ancestors().take_while(|path| !path.exists()).collect();
        for directory in missing.into_iter().rev() {
            fs::create_dir(directory)?;
            fs::set_permissions(directory, Permissions::from_mode(0o750))?;
            self.own(directory)?;
        }
        Ok(())
    }

    pub(super) fn own(self, path: &Path) -> io::Result<()> {
        lchown(path, self.user, self.group)
    }

    /// Writes the content beside `target`, under a temporary name.
    pub(super) fn stage(self, target: &Path, mut content: impl Read) -> io::Result<Staged> {
        let directory = target.with_file_name("");
        self.create_directories(&directory)?;

        let (mut file, temporary) = NamedTempFile::new_in(directory)?.into_parts();
        io::copy(&mut content, &mut file)?;
        fchown(&file, self.user, self.group)?;
        file.set_permissions(Permissions::from_mode(self.file_mode))?;
        file.sync_all()?;

        Ok(Staged { temporary, target: target.to_owned() })
    }
}

/// A complete file that is deleted unless it is committed.
pub(super) struct Staged {
    temporary: TempPath,
    target: PathBuf,
}

impl Staged {
    pub(super) fn commit(self) -> Result<()> {
        let renamed = self.temporary.persist(&self.target).map_err(|failed| failed.error);
        let synced = renamed.and_then(|()| File::open(self.target.with_file_name(""))?.sync_all());
        synced.map_err(at(&self.target))
    }
}

/// A number from the system's user or group database.
fn look_up(database: &str, name: &str, column: usize) -> Result<u32> {
    let output =
        Command::new("getent").args([database, name]).output().map_err(at("getent".as_ref()))?;
    let entry = String::from_utf8_lossy(&output.stdout);

    let number = entry.split(':').nth(column).and_then(|number| number.parse().ok());
    number.ok_or_else(|| {
        format!("the service runs as {name}, which is not in the {database} database")
    })
}
