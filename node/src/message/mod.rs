//! Texts of notifications: the templates and their data.

mod chat;
mod data;
mod kv;
mod object;
mod severity;
mod text;

pub(crate) use chat::ChatMarkup;
pub(crate) use data::{ALREADY_RESOLVED, NO_TIME};
pub use data::{Alert, AlertStatus, Data, FALLBACK_ANNOTATION, Group};
pub use kv::Kv;
pub use object::dot;
pub(crate) use severity::{most_severe_first, severity_rank};
pub(crate) use text::function_names;
pub use text::{Rendering, TemplateError, Templates};
