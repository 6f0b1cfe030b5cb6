//! Who makes a request, with which rights, and the audit trail of changes. Knows no routes.

mod actor;
mod anonymous;
mod audit;
mod digest;
mod file;
mod hash;
mod login;
mod policy;

pub use actor::Actor;
pub(crate) use anonymous::{
    WebLoginsMark, logins, would_open_by_empty_file, would_open_restored_data,
};
pub(crate) use audit::SilenceAudit;
pub(crate) use digest::logins_digest;
pub(crate) use file::AccessFile;
pub use hash::TokenHash;
pub(crate) use login::{LoginFailure, LoginMethod, authenticate, header_text};
pub(crate) use policy::AccessPolicy;
