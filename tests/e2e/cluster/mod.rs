//! Three nodes behind the balancer: notifications through node failures, restarts and failing
//! receivers.

mod blocked_port;
mod escalation;
mod fallback;
mod guide;
mod jira;
mod mail;
mod names;
mod node_death;
pub(crate) mod on_call;
mod outages;
mod pause;
mod promises;
mod teams;
mod told_once;
mod views;
