//! The stats listener: the page, its exports, the JSON API, metrics and the balancer's own health.

mod answer;
mod api;
mod backend;
mod change;
mod chart;
mod credentials;
mod dashboard;
mod form;
mod format;
mod listen;
mod path;
mod request;
mod route;
mod summary;
mod table;
mod view;
mod web_ui;

pub(crate) use listen::listen;
