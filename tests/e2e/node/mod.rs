//! One node: flags, reloads, bad input, limits, clients and the web UI.

mod acknowledge;
mod ageing;
mod bad_input;
mod certificates;
mod check;
mod clients;
mod flags_and_reload;
mod forms;
mod full;
mod history;
mod imports;
mod limits;
mod messages;
mod mistakes;
mod predictions;
mod review;
mod rows;
mod stored_files;
mod ui;
