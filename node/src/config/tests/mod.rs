//! Cases from the specification of the configuration's format, by section.

mod blanks;
mod details;
mod guide;
mod large;
mod rows;
mod scopes;
mod upstream;
mod warnings;

use tocsin_service::mistake::Mistake;

use super::{Config, Mistakes, check, load_shown};
use crate::options::Features;

/// Reads a text without features.
fn read(text: &str) -> Result<Config, Mistakes> {
    check(text, "am.yml", Features::default())
}

/// Reads a text that must be valid.
#[track_caller]
fn good(text: &str) -> Config {
    match read(text) {
        Ok(config) => config,
        Err(mistakes) => panic!("{mistakes}\n---\n{text}"),
    }
}

/// Mistakes of a text, one line each.
#[track_caller]
fn mistakes(text: &str) -> Vec<String> {
    match read(text) {
        Ok(_) => panic!("no mistake was found in\n{text}"),
        Err(mistakes) => mistakes.iter().map(Mistake::headline).collect(),
    }
}

/// Checks that the shown configuration loads and is shown the same again.
#[track_caller]
fn stable(config: &Config) {
    match load_shown(&config.original, Features::default()) {
        Ok(again) => assert_eq!(again.original, config.original),
        Err(mistakes) => panic!("{mistakes}\n---\n{}", config.original),
    }
}
