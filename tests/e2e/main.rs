//! End-to-end tests: real processes of the built binary, real sockets, Debian's Prometheus and a real SMTP server.
#![expect(clippy::print_stdout, reason = "tests say what they changed")]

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
