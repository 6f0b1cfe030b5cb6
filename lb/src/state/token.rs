//! The admin token: who presents it may change state on the stats listener.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use ring::hmac;
use tocsin_service::secret::{read_file, shown_path};

use crate::config::StatsOptions;
use crate::error::LbError;

/// Environment variable that may hold the token.
const VARIABLE: &str = "TOCSIN_LB_ADMIN_TOKEN";

/// The token of this process, and the key that its forms carry.
pub(crate) struct Token {
    token: ArcSwap<String>,
    key: String,
    is_random: bool,
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("<secret>")
    }
}

impl Token {
    /// Takes the token from its file, else from the environment, else makes one.
    /// # Errors
    /// [`LbError::File`] when a file is named that cannot be read.
    pub(crate) fn load(stats: Option<&StatsOptions>) -> Result<Self, LbError> {
        let given = Token::given(stats)?;
        let is_random = given.is_none();
        let token = given.map_or_else(random, Ok)?;
        Ok(Token { token: ArcSwap::from_pointee(token), key: random()?, is_random })
    }

    /// The token for the process that takes over. That process reads a configured one itself.
    pub(crate) fn to_hand_over(&self) -> Option<String> {
        self.is_random.then(|| self.token().to_string())
    }

    /// Continues with the former process's token, unless one is configured now.
    pub(crate) fn take_over(&self, token: &str) {
        if self.is_random {
            self.token.store(Arc::new(token.to_owned()));
        }
    }

    /// The token of its file, else that of the environment, if there is one.
    /// # Errors
    /// As [`Token::load`].
    pub(crate) fn given(stats: Option<&StatsOptions>) -> Result<Option<String>, LbError> {
        let given = match stats.and_then(|s| s.token_file.as_deref()) {
            Some(path) => Some(read(path)?),
            None => std::env::var(VARIABLE).ok().map(|t| t.trim().to_owned()),
        };
        if given.as_deref() == Some("") {
            tracing::warn!("the admin token is empty, so a random token is used");
        }
        Ok(given.filter(|t| !t.is_empty()))
    }

    /// Reads the token's file again. `None`: the token stays.
    /// # Errors
    /// [`LbError::File`] when it cannot be read, unless only an earlier user of this process might.
    pub(crate) fn read_again(stats: Option<&StatsOptions>) -> Result<Option<String>, LbError> {
        let Some(path) = stats.and_then(|s| s.token_file.as_deref()) else { return Ok(None) };
        match read(path) {
            Ok(token) if token.is_empty() => {
                tracing::warn!(
                    file = %path.display(),
                    "the admin token file is empty, so the previous token stays valid"
                );
                Ok(None)
            }
            Err(LbError::File { source, .. }) if source.kind() == ErrorKind::PermissionDenied => {
                tracing::warn!(
                    file = %path.display(),
                    "no permission to read the admin token file, so the previous token stays valid"
                );
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    pub(crate) fn replace(&self, token: String) {
        self.token.store(Arc::new(token));
    }

    /// The token itself, for the admin socket.
    pub(crate) fn token(&self) -> Arc<String> {
        self.token.load_full()
    }

    /// The key of the forms of this process.
    pub(crate) fn key(&self) -> &str {
        &self.key
    }

    /// Whether `text` is the token; the time taken does not tell how much of it is right.
    pub(crate) fn is(&self, text: &str) -> bool {
        same(&self.token.load(), text)
    }

    /// The value of the dashboard's cookie.
    ///
    /// Browsers send a cookie to every port of a host, so it must not reveal the token. The value
    /// follows from the token alone, so it lasts as long as the token does, without any session.
    pub(crate) fn cookie(&self) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.token.load().as_bytes());

        BASE64_URL_SAFE_NO_PAD.encode(hmac::sign(&key, b"tocsin lb dashboard cookie"))
    }

    pub(crate) fn is_cookie(&self, text: &str) -> bool {
        same(&self.cookie(), text)
    }

    /// Whether `text` is the key of the forms.
    pub(crate) fn is_key(&self, text: &str) -> bool {
        same(&self.key, text)
    }
}

fn read(path: &Path) -> Result<String, LbError> {
    let failed = |source| LbError::File { path: shown_path(path).into(), source };
    Ok(read_file(path).map_err(failed)?.reveal().to_owned())
}

fn same(a: &str, b: &str) -> bool {
    let differences = a.bytes().zip(b.bytes()).fold(0, |d, (x, y)| d | (x ^ y));
    a.len() == b.len() && differences == 0
}

/// 128 random bits in hexadecimal.
fn random() -> Result<String, LbError> {
    let mut bytes = [0; 16];
    let failed = |e: getrandom::Error| LbError::Start(std::io::Error::other(e.to_string()));
    getrandom::fill(&mut bytes).map_err(failed)?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_token_passes() {
        let token =
            Token { token: ArcSwap::from_pointee("abc".into()), key: "k".into(), is_random: false };
        assert!(token.is("abc") && !token.is("ab") && !token.is("abcd") && !token.is("abd"));
        assert_eq!(format!("{token:?}"), "<secret>");
    }

    #[test]
    fn the_cookie_follows_the_token_and_neither_passes_for_the_other() {
        let token = |text: &str, key: &str| Token {
            token: ArcSwap::from_pointee(text.into()),
            key: key.into(),
            is_random: false,
        };
        let first = token("abc", "first process");
        let cookie = first.cookie();

        assert!(token("abc", "next process").is_cookie(&cookie));
        assert!(!token("abd", "first process").is_cookie(&cookie));
        assert!(!first.is(&cookie) && !first.is_cookie("abc"));
    }

    #[test]
    fn a_file_is_trimmed_and_random_ones_differ() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "secret\n").unwrap();
        let stats =
            StatsOptions { token_file: Some(file.path().to_owned()), ..StatsOptions::default() };
        let token = Token::load(Some(&stats)).unwrap();
        assert!(token.is("secret"));
        std::fs::write(file.path(), "other\n").unwrap();
        token.replace(Token::read_again(Some(&stats)).unwrap().unwrap());
        assert!(token.is("other") && !token.is("secret"));
        drop(file);
        assert!(Token::read_again(Some(&stats)).is_err() && token.is("other"));
        assert_ne!(random().unwrap(), random().unwrap());
    }
}
