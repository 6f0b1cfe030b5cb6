//! Configuration reloads: of this node, of all nodes, and when files change.

pub(super) mod all_nodes;
pub(super) mod file_check;
mod rehearsal;
mod team_notes;
pub(super) mod this_node;
pub(super) mod watcher;
