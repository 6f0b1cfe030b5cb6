//! The stats listener: the page, its exports, the JSON API, metrics and the balancer's own health.

mod answer;
mod api;
mod change;
mod chart;
mod credentials;
mod form;
mod format;
mod headline;
mod health;
mod html;
mod listen;
mod overview;
mod request;
mod route;
mod summary;
mod table;
mod view;
mod web_ui;

pub(crate) use listen::listen;
