//! Configuration reloads: of this node, of all nodes, and when files change.

pub(super) mod all_nodes;
pub(super) mod file_check;
mod open_incidents;
pub(super) mod rehearsal;
mod slow_teams;
mod team_notes;
pub(super) mod this_node;
pub(super) mod watcher;
