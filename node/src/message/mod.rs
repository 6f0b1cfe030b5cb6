//! Texts of notifications: the templates and their data.

mod budget;
mod chat;
pub(crate) mod cut;
mod data;
mod differences;
mod distinct_names;
mod escape;
mod kv;
mod labels;
mod links;
mod markup;
mod naming;
mod notice;
mod object;
mod problems;
mod quoted;
mod readable;
pub(crate) mod sample;
mod severity;
mod subject;
mod text;
mod title;

pub(crate) use budget::{RenderBudget, RenderBudgets};
pub(crate) use chat::ChatMarkup;
pub(crate) use data::{ALREADY_RESOLVED, NO_TIME};
pub use data::{Alert, AlertStatus, Data, FALLBACK_ANNOTATION, Group};
pub use kv::Kv;
pub(crate) use labels::{Relevance, is_descriptive, is_internal};
pub(crate) use links::RUNBOOK_NAMES;
pub(crate) use markup::{Dialect, Markup, is_web};
pub(crate) use naming::{ENVIRONMENTS, naming};
pub use notice::Situation;
pub(crate) use notice::{ACKNOWLEDGE_LABEL, notice_line};
pub use object::dot;
pub(crate) use problems::{ERROR_NAME, SUMMARY_NAMES};
pub(crate) use readable::{Readable, time_of_day};
pub use severity::severity_rank;
pub(crate) use severity::{
    CRITICAL_RANK_MAX, INFO_RANK, UNKNOWN_RANK, WARNING_RANK, is_mild, most_severe_first,
};
pub(crate) use subject::{HOSTS, pod_labels, subject, without_port};
pub use text::{Rendering, TemplateError, Templates};
pub(crate) use text::{function_names, read_template};
pub(crate) use title::{alert_names, thread_title};
