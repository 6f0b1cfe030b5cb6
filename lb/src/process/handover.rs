//! A new process takes over: it is started with the listening sockets and with what is known of servers, and says when it serves.
//! Until then the old one goes on; a new one that fails changes nothing.

use std::fs::File;
use std::io::Write;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use rustix::fs::{MemfdFlags, SealFlags};
use tocsin_service::host::{Job, Subject};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};

use crate::sockets::inherit;
use crate::state::{Balancer, saved};

/// Longest wait for the new process.
const LIMIT: Duration = Duration::from_secs(10);
/// Longest wait for the exit of a new process that has failed.
const EXIT_LIMIT: Duration = Duration::from_secs(2);
const REASON_MAX: u64 = 4096;

/// Why nobody took over.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandoverError {
    /// One is under way.
    #[error("an upgrade is already in progress")]
    Busy,
    /// It would end the container.
    #[error(
        "cannot upgrade in place as PID 1, because the container would stop; restart the \
         container instead"
    )]
    First,
    /// There is no program there.
    #[error("cannot upgrade in place inside a chroot; restart the balancer instead")]
    Confined,
    /// The system refused something.
    #[error("the new process cannot be started: {0}")]
    System(#[from] std::io::Error),
    /// It ended, or did not serve in time.
    #[error("the new process failed to start: {0}")]
    Failed(String),
}

/// Starts a new process and waits until it serves. Returns its number; this process has then to stop accepting.
/// # Errors
/// [`HandoverError`]: nothing has changed.
pub(crate) async fn start(lb: &Arc<Balancer>, who: &str) -> Result<u32, HandoverError> {
    if lb.process.handing_over.swap(true, SeqCst) {
        return Err(HandoverError::Busy);
    }
    let result = attempt(lb).await;
    match &result {
        Ok(pid) => {
            tracing::info!(pid, "upgrade complete; the new process has taken over");
            lb.remember(who, format!("process {pid} has taken over"));
        }
        Err(error) => {
            lb.process.handing_over.store(false, SeqCst);
            tracing::error!(error = %error, "upgrade failed; the old process keeps serving");
            lb.remember(who, format!("upgrade failed: {error}"));
        }
    }
    result
}

async fn attempt(lb: &Arc<Balancer>) -> Result<u32, HandoverError> {
    if std::process::id() == 1 {
        return Err(HandoverError::First);
    }
    if lb.topology.load().config.global.chroot.is_some() && lb.process.is_service {
        return Err(HandoverError::Confined);
    }
    let (ready, says_ready) = std::io::pipe()?;
    let mut ready = Receiver::from_owned_fd(ready.into())?;

    let subject = Subject::File(lb.process.program.clone());
    let balancer = Arc::clone(lb);
    let start = Job::new(subject, LIMIT, move || spawn(&balancer, says_ready.as_fd()));
    let mut child = start.run().await.map_err(std::io::Error::from)??;

    let why = match tokio::time::timeout(LIMIT, ready.read_u8()).await {
        Ok(Ok(inherit::READY)) => {
            let pid = child.id().ok_or(HandoverError::Failed("the process exited".to_owned()))?;

            // The new process outlives this one.
            std::mem::forget(child);
            return Ok(pid);
        }
        Ok(_) => reason_of_end(ready, &mut child).await,
        Err(_) => "the process was not ready within 10 seconds".to_owned(),
    };
    let _ = child.kill().await;
    Err(HandoverError::Failed(why))
}

/// A release that sends no reason gets the time to log it.
async fn reason_of_end(pipe: Receiver, child: &mut Child) -> String {
    let mut reason = Vec::new();
    let end = async {
        let _broken = pipe.take(REASON_MAX).read_to_end(&mut reason).await;
        child.wait().await
    };
    let status = tokio::time::timeout(EXIT_LIMIT, end).await;

    match status {
        _ if !reason.is_empty() => String::from_utf8_lossy(&reason).into_owned(),
        Ok(Ok(status)) => format!("the process exited ({status}); see its log"),
        _ => "the process aborted its startup; see its log".to_owned(),
    }
}

/// Starts the program again with copies of all sockets; the copies here are closed on return.
fn spawn(lb: &Balancer, ready: impl AsFd) -> Result<Child, HandoverError> {
    let owned = lb.sockets.copies()?;
    // A copy made by `dup` stays open in the child, unlike the original.
    let sockets = owned.iter().map(|(owner, socket)| Ok((owner, rustix::io::dup(socket)?)));
    let sockets: Vec<(_, OwnedFd)> = sockets.collect::<Result<_, std::io::Error>>()?;
    let ready = rustix::io::dup(ready).map_err(std::io::Error::from)?;
    let memory = rustix::io::dup(sealed(&saved::of(lb).to_string())?);
    let memory = memory.map_err(std::io::Error::from)?;
    let numbers: Vec<_> = sockets.iter().map(|(owner, fd)| (fd.as_raw_fd(), *owner)).collect();
    let given = inherit::write(ready.as_raw_fd(), memory.as_raw_fd(), &numbers);
    let mut command = Command::new(&lb.process.program);
    command.args(std::env::args_os().skip(1)).env(inherit::VARIABLE, given).stdin(Stdio::null());
    // A process that starts after the deadline must not serve.
    command.kill_on_drop(true);
    for name in ["WATCHDOG_PID", "LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"] {
        command.env_remove(name);
    }
    Ok(command.spawn()?)
}

/// A file in memory that nobody can change any more.
fn sealed(text: &str) -> std::io::Result<File> {
    let flags = MemfdFlags::ALLOW_SEALING | MemfdFlags::CLOEXEC;
    let mut file = File::from(rustix::fs::memfd_create("tocsin-lb-state", flags)?);
    file.write_all(text.as_bytes())?;
    let seals = SealFlags::SEAL | SealFlags::SHRINK | SealFlags::GROW | SealFlags::WRITE;
    rustix::fs::fcntl_add_seals(&file, seals)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn the_state_for_the_next_process_cannot_be_changed() {
        let file = sealed("state").unwrap();
        assert!(file.write_at(b"x", 0).is_err());
        assert!(file.set_len(1).is_err() && file.set_len(9).is_err());
    }
}
