//! Commands that ask the running balancer on its admin socket: `--upgrade`, `token` and `state`.

use std::io::{ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use crate::config::Config;
use crate::error::LbError;
use crate::state::token::Token;

/// The new process has ten seconds; some more for the answer.
const LIMIT: Duration = Duration::from_secs(15);

/// Lets a new process take over.
/// # Errors
/// [`LbError::Handover`] with the balancer's own words, or why it cannot be asked.
pub(crate) fn upgrade(config: &Config) -> Result<(), LbError> {
    let Some(socket) = &config.admin_socket else {
        return Err(LbError::Handover(
            "the admin socket is disabled; to upgrade, send SIGUSR2 to the balancer".to_owned(),
        ));
    };
    let asked = exchange(&socket.path, "upgrade");
    let answer = asked.map_err(|source| LbError::File { path: socket.path.clone(), source })?;
    match answer.trim() {
        "" => Ok(()),
        "Permission denied" => Err(LbError::Handover(lacks_admin_level(&socket.path))),
        why => Err(LbError::Handover(why.to_owned())),
    }
}

/// The admin token; where there is no socket, the one of the token file or the environment.
/// # Errors
/// [`LbError::NoToken`] says what to do.
pub(crate) fn token(config: &Config) -> Result<String, LbError> {
    let given = |why| Token::given(config.stats.as_ref())?.ok_or(LbError::NoToken(why));
    let Some(socket) = &config.admin_socket else {
        return given(
            "the admin socket is disabled and no fixed token is set; enable admin_socket, or set \
             stats.admin.token_file or TOCSIN_LB_ADMIN_TOKEN"
                .into(),
        );
    };
    let path = socket.path.display();
    let why = match exchange(&socket.path, "show admin-token") {
        Ok(answer) => match answer.trim() {
            "Permission denied" => lacks_admin_level(&socket.path),
            "" => format!("the admin socket {path} sent no response"),
            token => return Ok(token.to_owned()),
        },
        Err(error) => match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
                return given(format!(
                    "no balancer listens on {path}; start the balancer, or specify its socket \
                     with --admin.socket or --config.file"
                ));
            }
            ErrorKind::PermissionDenied => format!("no permission to open {path}; try with sudo"),
            _ => format!("{path}: {error}"),
        },
    };
    Err(LbError::NoToken(why))
}

/// The output of `show servers state`; empty without an admin socket.
/// # Errors
/// [`LbError::File`] when the balancer does not respond.
pub(crate) fn server_state(config: &Config) -> Result<String, LbError> {
    let Some(socket) = &config.admin_socket else { return Ok(String::new()) };
    exchange(&socket.path, "show servers state")
        .map_err(|source| LbError::File { path: socket.path.clone(), source })
}

fn lacks_admin_level(socket: &std::path::Path) -> String {
    format!(
        "{} does not have level: admin; set that under admin_socket in lb.yml, and reload with \
         `systemctl reload tocsin-lb` or SIGHUP",
        socket.display()
    )
}

fn exchange(path: &std::path::Path, command: &str) -> std::io::Result<String> {
    let mut stream = UnixStream::connect(path)?;
    stream.set_read_timeout(Some(LIMIT))?;
    stream.write_all(format!("{command}\n").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}
