//! The admin socket: HAProxy's commands on a unix stream. A line holds one or more, parted by `;`; an empty answer means success.

mod bind;
mod commands;
mod show;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::AbortHandle;

use crate::config::{AdminSocket, Level};
use crate::state::Balancer;

pub(crate) use bind::{BoundSocket, PlacedSocket, unlink_apart};

/// Longest line of commands, in bytes.
const LINE_MAX: u64 = 16 << 10;

/// Accepts clients on this socket and no longer on the one before; connected clients stay.
pub(crate) fn serve_on(lb: &Arc<Balancer>, socket: PlacedSocket) {
    let task = tokio::spawn(listen(lb.clone(), socket)).abort_handle();
    let before = listening(lb).replace(task);
    before.iter().for_each(AbortHandle::abort);
}

/// Accepts no more clients; connected ones stay.
pub(crate) fn stop(lb: &Balancer) {
    listening(lb).take().iter().for_each(AbortHandle::abort);
}

fn listening(lb: &Balancer) -> MutexGuard<'_, Option<AbortHandle>> {
    lb.process.admin_listens.lock()
}

async fn listen(lb: Arc<Balancer>, (listener, options): PlacedSocket) {
    let Ok(listener) = UnixListener::from_std(listener) else {
        tracing::error!("cannot accept connections on the admin socket; restart the balancer");
        return;
    };
    let slots = Arc::new(tokio::sync::Semaphore::new(options.maxconn.max(1)));
    loop {
        let Ok(slot) = slots.clone().acquire_owned().await else { return };
        let Ok((stream, _)) = listener.accept().await else { continue };
        let (lb, options) = (lb.clone(), options.clone());
        tokio::spawn(async move {
            let _slot = slot;
            let _ = serve(&lb, stream, &options).await;
        });
    }
}

/// State of one client's connection, which its commands may change.
struct AdminSession {
    level: Level,
    /// Whether the connection stays open after an answer.
    prompt: bool,
    quit: bool,
    timeout: Duration,
    /// The client's name in the events.
    who: String,
}

async fn serve(
    lb: &Arc<Balancer>,
    stream: UnixStream,
    options: &AdminSocket,
) -> std::io::Result<()> {
    let who = match stream.peer_cred() {
        Ok(peer) => format!("socket uid {}", peer.uid()),
        Err(_) => "socket".to_owned(),
    };
    let (level, timeout) = (options.level, options.timeout);
    let mut session = AdminSession { level, prompt: false, quit: false, timeout, who };
    let mut stream = BufReader::new(stream);
    loop {
        let mut line = Vec::new();
        let mut limited = (&mut stream).take(LINE_MAX);
        let read = tokio::time::timeout(session.timeout, limited.read_until(b'\n', &mut line));
        match read.await {
            Ok(Ok(n)) if n > 0 => {}
            _ => return Ok(()),
        }
        let line = String::from_utf8_lossy(&line);
        let mut answer = String::new();
        for command in split(line.trim_end_matches(['\n', '\r']), ';') {
            let words = split(command.trim(), ' ');
            let words: Vec<_> =
                words.iter().map(String::as_str).filter(|w| !w.is_empty()).collect();
            if words.is_empty() && !session.prompt {
                continue;
            }
            let text = commands::execute(lb, &mut session, &words).await;
            answer.push_str(&text);
            if !text.is_empty() && !text.ends_with('\n') {
                answer.push('\n');
            }
            answer.push('\n');
        }
        lb.save_changes().await;

        if session.prompt && !session.quit {
            answer.push_str("> ");
        }
        stream.write_all(answer.as_bytes()).await?;
        if !session.prompt || session.quit {
            return stream.shutdown().await;
        }
    }
}

/// Splits at `separator`, unless a backslash escapes it.
fn split(text: &str, separator: char) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut escaped = false;
    for c in text.chars() {
        let last = parts.len() - 1;
        match c {
            '\\' if !escaped => escaped = true,
            c if c == separator && !escaped => parts.push(String::new()),
            c => {
                // Other escaped characters keep their backslash for the next split.
                if escaped && c != separator {
                    parts[last].push('\\');
                }
                parts[last].push(c);
                escaped = false;
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_split_where_nothing_is_escaped() {
        assert_eq!(split("a;b\\;c;", ';'), ["a", "b;c", ""]);
        assert_eq!(split("a b\\ c", ' '), ["a", "b c"]);
        assert_eq!(split("a\\ b;c", ';'), ["a\\ b", "c"]);
    }
}
