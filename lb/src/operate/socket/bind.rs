//! The file of the admin socket: bound beside its place, then moved there, so that the one in use is never missing.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use tocsin_service::host::{Job, Subject, files};

use crate::config::AdminSocket;
use crate::error::LbError;
use crate::sockets::identity;

/// Removed when dropped, unless it was moved.
#[derive(Debug)]
struct TemporaryFile(PathBuf);

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        unlink(&self.0);
    }
}

/// A socket under a temporary name; the one at its configured path still serves.
#[derive(Debug)]
pub(crate) struct BoundSocket {
    listener: UnixListener,
    options: AdminSocket,
    temporary: TemporaryFile,
}

impl BoundSocket {
    /// Binds the socket and gives it its owner and permissions.
    /// # Errors
    /// [`LbError::AdminSocket`] with the configured path.
    pub(crate) fn new(options: &AdminSocket) -> Result<Self, LbError> {
        let failed = |source| LbError::AdminSocket { path: options.path.clone(), source };
        let path = options.path.with_extension(format!("{}.tmp", std::process::id()));
        unlink(&path);
        let listener = UnixListener::bind(&path).map_err(failed)?;
        let temporary = TemporaryFile(path);
        let mode = std::fs::Permissions::from_mode(options.mode);
        let given = options.owner.as_deref().map_or(Ok(()), |o| identity::chown(&temporary.0, o));
        given
            .and_then(|()| std::fs::set_permissions(&temporary.0, mode))
            .and_then(|()| listener.set_nonblocking(true))
            .map_err(failed)?;
        Ok(BoundSocket { listener, options: options.clone(), temporary })
    }

    /// Moves the socket to its configured path: there is no gap, and no moment with other permissions.
    /// # Errors
    /// [`LbError::AdminSocket`] with the configured path.
    pub(crate) fn place(self) -> Result<PlacedSocket, LbError> {
        let BoundSocket { listener, options, temporary } = self;
        match std::fs::rename(&temporary.0, &options.path) {
            Ok(()) => Ok((listener, options)),
            Err(source) => Err(LbError::AdminSocket { path: options.path, source }),
        }
    }

    /// As [`BoundSocket::place`], for an event loop.
    /// # Errors
    /// Also when the directory hangs.
    pub(crate) async fn place_apart(self) -> Result<PlacedSocket, LbError> {
        let subject = Subject::File(self.options.path.clone());
        Job::new(subject, files::DEADLINE, move || self.place()).run().await?
    }
}

/// A socket at its configured path.
pub(crate) type PlacedSocket = (UnixListener, AdminSocket);

/// Removes the file of a socket, off the event loop.
pub(crate) fn unlink_apart(path: PathBuf) -> Job<()> {
    Job::new(Subject::File(path.clone()), files::DEADLINE, move || unlink(&path))
}

/// Removes the file of a socket, if there is one.
fn unlink(path: &Path) {
    let _ = std::fs::remove_file(path);
}
