//! Roles, secrets and hostile input.

mod access;
mod fuzz_seeds;
mod rights;
mod secrets;
mod slips;
