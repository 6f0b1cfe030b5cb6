//! `tocsin secret`: makes secrets, and the hashes that files keep of passwords and tokens.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _, Write as _};
use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use encoding_rs::{Encoding, UTF_8};
use rustix::termios::{self, LocalModes, OptionalActions};
use tocsin_node::access::TokenHash;
use tocsin_service::secret::{self, Line, Secret};

use crate::{fail, say};

/// As long as the key that is derived from it.
const SECRET_BYTES: usize = 32;
const INPUT_MAX_BYTES: u64 = 1 << 20;

/// Prints the hash of the password on the first line of standard input.
pub(crate) fn hash() -> ExitCode {
    let hash = read_password("Password").map(|text| tocsin_service::web::hash(text.reveal()));

    print_hash(hash, "the password on standard input must be 1 to 72 bytes long")
}

/// The first line of standard input. A terminal shows the prompt, and hides what is typed.
pub(crate) fn read_password(prompt: &str) -> io::Result<Secret> {
    let input = io::stdin();
    let text = if input.is_terminal() {
        let shown = termios::tcgetattr(&input)?;
        let mut hidden = shown.clone();
        hidden.local_modes = (shown.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;

        termios::tcsetattr(&input, OptionalActions::Now, &hidden)?;
        say(&format!("{prompt}: "));
        let text = read_input();
        termios::tcsetattr(&input, OptionalActions::Now, &shown)?;
        text
    } else {
        read_input()
    };

    Ok(text?.unwrap_or_default().reveal().lines().next().unwrap_or_default().into())
}

/// Prints the hash of the first token on standard input.
pub(crate) fn hash_token() -> ExitCode {
    let hash = read_token().map(|token| Some(TokenHash::of(token?.reveal())?.to_string()));

    let least = TokenHash::TOKEN_MIN_BYTES;
    let rule = format!(
        "the token must be at least {least} bytes long; create one with: tocsin secret new"
    );
    print_hash(hash, &rule)
}

fn read_token() -> io::Result<Option<Secret>> {
    while let Some(text) = read_input()? {
        for line in secret::lines(&text) {
            match line {
                Line::Secret(token) => return Ok(Some(token)),
                Line::Comment => say(
                    "tocsin secret: warning: a comment was skipped; remove it from the token's \
                     file, because senders use the whole file as their token\n",
                ),
            }
        }
    }
    Ok(None)
}

/// The next line, so that a terminal needs no end of file; all lines if the input is UTF-16.
fn read_input() -> io::Result<Option<Secret>> {
    let mut input = io::stdin().lock().take(INPUT_MAX_BYTES);
    let mut bytes = Vec::new();
    if input.read_until(b'\n', &mut bytes)? == 0 {
        return Ok(None);
    }

    if Encoding::for_bom(&bytes).is_some_and(|(encoding, _)| encoding != UTF_8) {
        input.read_to_end(&mut bytes)?;
    }
    secret::decode(&bytes).map(Some)
}

fn print_hash(hash: io::Result<Option<String>>, rule: &str) -> ExitCode {
    match hash {
        Ok(Some(hash)) => print(&hash),
        Ok(None) => fail(&format!("tocsin secret: error: {rule}\n")),
        Err(error) => fail(&format!("tocsin secret: error: standard input: {error}\n")),
    }
}

/// Prints one secret on a line of its own, ready for a file.
pub(crate) fn new() -> ExitCode {
    match generate_line() {
        Ok(line) => print(line.trim_end()),
        Err(error) => fail(&format!("tocsin secret: error: {error}\n")),
    }
}

/// A new secret, password or token, with a line ending.
pub(crate) fn generate_line() -> Result<String, String> {
    let mut secret = [0; SECRET_BYTES];
    getrandom::fill(&mut secret)
        .map_err(|error| format!("cannot get random bytes from the system: {error}"))?;

    Ok(STANDARD.encode(secret) + "\n")
}

fn print(line: &str) -> ExitCode {
    match writeln!(io::stdout(), "{line}") {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&format!("tocsin secret: error: {error}\n")),
    }
}
