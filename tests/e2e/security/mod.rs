//! Roles, secrets and hostile input.

mod access;
mod admission;
mod fuzz_seeds;
mod rights;
mod secrets;
mod slips;
