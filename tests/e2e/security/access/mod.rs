//! Roles, teams and the audit trail, through the balancer, with a real Prometheus and a real nginx.

mod audit;
mod logins;
mod roles;
mod site;
mod teams;
