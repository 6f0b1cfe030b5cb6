//! End-to-end tests: real processes of the built binary, real sockets, Debian's Prometheus and a real SMTP server.
#![expect(
    clippy::panic,
    clippy::print_stdout,
    reason = "tests fail by panicking and say what they changed"
)]

mod amtool;
mod cluster;
mod doctor;
mod harness;
mod install;
mod jobs;
mod lb;
mod manual;
mod node;
mod released;
mod security;
