//! The nodes that have been members, however long they have been away.

use std::collections::VecDeque;
use std::net::SocketAddr;

/// Pods without a volume get a new name at every start, so the oldest entries make room.
const NODES_MAX: usize = 32;

/// Names with their last addresses, the most recently connected last.
#[derive(Default)]
pub(crate) struct KnownNodes(VecDeque<(String, SocketAddr)>);

impl KnownNodes {
    pub(crate) fn note(&mut self, id: &str, address: SocketAddr) {
        self.0.retain(|(other, _)| other != id);
        if self.0.len() == NODES_MAX {
            self.0.pop_front();
        }

        self.0.push_back((id.to_owned(), address));
    }

    pub(crate) fn address_of(&self, id: &str) -> Option<SocketAddr> {
        self.iter().find(|(other, _)| other == id).map(|(_, address)| *address)
    }

    /// `name` is a node's name or its address.
    pub(crate) fn forget(&mut self, name: &str) {
        self.0.retain(|(id, address)| id != name && address.to_string() != name);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(String, SocketAddr)> {
        self.0.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_keeps_connecting_outlasts_any_number_of_others() {
        let at = |port| SocketAddr::from(([192, 0, 2, 1], port));
        let mut known = KnownNodes::default();
        for port in 1..100 {
            known.note(&format!("pod-{port}"), at(port));
            known.note("steady", at(1000 + port));
        }

        assert_eq!(known.iter().count(), NODES_MAX);
        assert_eq!((known.address_of("steady"), known.address_of("pod-1")), (Some(at(1099)), None));
    }
}
