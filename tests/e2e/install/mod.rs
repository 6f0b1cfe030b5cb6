//! What gets Tocsin onto a host: demo, packages, setup, migration, Kubernetes and monitoring.

mod demo;
mod dry_run;
mod examples;
mod kubernetes;
mod migrate;
mod migrate_corpus;
mod monitoring;
mod packaging;
mod setup;
mod site;
