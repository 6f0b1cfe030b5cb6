//! End-to-end tests: real processes of the built binary, real sockets, Debian's Prometheus and a real SMTP server.
#![expect(
    clippy::panic,
    clippy::print_stdout,
    reason = "tests fail by panicking and say what they changed"
)]

mod access;
mod acknowledge;
mod amtool;
mod bad_input;
mod certificates;
mod clients;
mod demo;
mod escalation;
mod fallback;
mod flags_and_reload;
mod fuzz_seeds;
mod guide;
mod harness;
mod jira;
mod kubernetes;
mod lb_handover;
mod lb_page;
mod limits;
mod mail;
mod manual;
mod migrate;
mod migrate_corpus;
mod mistakes;
mod monitoring;
mod node_death;
mod on_call;
mod outages;
mod packaging;
mod promises;
mod rights;
mod secrets;
mod setup;
mod supply;
mod tidy;
mod told_once;
mod ui;
