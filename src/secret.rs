//! `tocsin secret`: makes secrets, and the hashes that files keep of passwords and tokens.

use std::io::Write as _;
use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tocsin_node::access::TokenHash;

use crate::fail;

/// As long as the key that is derived from it.
const SECRET_BYTES: usize = 32;

/// Prints the hash of the password on the first line of standard input.
pub(crate) fn hash() -> ExitCode {
    hash_line(tocsin_service::web::hash, "a password has 1 to 72 bytes")
}

/// Prints the hash of the token on the first line of standard input.
pub(crate) fn hash_token() -> ExitCode {
    let least = TokenHash::TOKEN_MIN_BYTES;
    let rule = format!("a token has at least {least} bytes; create one with: tocsin secret new");
    hash_line(|token| Some(TokenHash::of(token.trim())?.to_string()), &rule)
}

fn hash_line(hash: fn(&str) -> Option<String>, rule: &str) -> ExitCode {
    let mut line = String::new();
    if let Err(error) = std::io::stdin().read_line(&mut line) {
        return fail(&format!("tocsin secret: error: {error}\n"));
    }
    match hash(line.trim_end_matches(['\r', '\n'])) {
        Some(hash) => print(&hash),
        None => fail(&format!("tocsin secret: error: {rule}\n")),
    }
}

/// Prints one secret on a line of its own, ready for a file.
pub(crate) fn new() -> ExitCode {
    let mut secret = [0; SECRET_BYTES];
    if let Err(error) = getrandom::fill(&mut secret) {
        return fail(&format!("tocsin secret: error: the system gives no random bytes: {error}\n"));
    }
    print(&STANDARD.encode(secret))
}

fn print(line: &str) -> ExitCode {
    match writeln!(std::io::stdout(), "{line}") {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&format!("tocsin secret: error: {error}\n")),
    }
}
