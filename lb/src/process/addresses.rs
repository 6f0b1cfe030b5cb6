//! The rule that no reload or handover takes a backend from some addresses to none.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::backend::identity::{ServerIdentity, predecessors};
use crate::backend::resolve::Resolved;
use crate::backend::{Backend, Server};
use crate::error::LbError;

/// The servers in use before the change, by the name of their backend.
pub(super) struct EarlierServers(pub BTreeMap<String, Vec<ServerIdentity>>);

impl EarlierServers {
    pub(super) fn of(backends: &[Arc<Backend>]) -> Self {
        let entry = |backend: &Arc<Backend>| {
            (backend.options.name.clone(), ServerIdentity::of_all(&backend.servers))
        };
        Self(backends.iter().map(entry).collect())
    }

    /// Looks up the servers of `fresh` that inherit no address.
    /// # Errors
    /// [`LbError::Unresolved`].
    pub(super) async fn resolve(&self, fresh: &[Arc<Backend>]) -> Result<Resolved, LbError> {
        self.check(fresh, Resolved::of(&self.to_look_up(fresh)).await)
    }

    /// As [`EarlierServers::resolve`], with [`Resolved::without_threads`].
    pub(super) fn resolve_without_threads(
        &self,
        fresh: &[Arc<Backend>],
    ) -> Result<Resolved, LbError> {
        self.check(fresh, Resolved::without_threads(&self.to_look_up(fresh)))
    }

    fn to_look_up(&self, fresh: &[Arc<Backend>]) -> Vec<Arc<Server>> {
        fresh.iter().flat_map(|backend| self.without_address(backend)).collect()
    }

    fn without_address(&self, backend: &Backend) -> Vec<Arc<Server>> {
        let earlier = self.0.get(&backend.options.name).map_or(&[][..], Vec::as_slice);
        let mut servers = Vec::new();

        for (server, index) in backend.servers.iter().zip(predecessors(&backend.servers, earlier)) {
            let inherits = index.map(|index| &earlier[index]).is_some_and(|known| {
                known.ip.is_some() && known.address.as_ref() == Some(&server.options.address)
            });
            if !inherits && server.target().address.is_none() {
                servers.push(Arc::clone(server));
            }
        }
        servers
    }

    fn check(&self, fresh: &[Arc<Backend>], resolved: Resolved) -> Result<Resolved, LbError> {
        for backend in fresh.iter().filter(|backend| self.had_address(backend, fresh)) {
            let servers = self.without_address(backend);
            let names = servers.iter().map(|server| server.options.address.as_str());
            let mut names = Vec::from_iter(names.filter(|name| !resolved.contains(name)));

            if !names.is_empty() && names.len() == backend.servers.len() {
                names.dedup();
                let backend = backend.options.name.clone();
                return Err(LbError::Unresolved { backend, names: names.join(", ") });
            }
        }
        Ok(resolved)
    }

    /// A backend that appears while another disappears counts as renamed.
    fn had_address(&self, backend: &Backend, fresh: &[Arc<Backend>]) -> bool {
        let has_address = |servers: &[ServerIdentity]| servers.iter().any(|one| one.ip.is_some());
        let is_gone = |name: &str| fresh.iter().all(|one| one.options.name != name);

        match self.0.get(&backend.options.name) {
            Some(servers) => has_address(servers),
            None => self.0.iter().any(|(name, servers)| is_gone(name) && has_address(servers)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{BackendOptions, ServerOptions};

    /// Each word is `BACKEND=ADDRESS,…`.
    fn backends(text: &str) -> Vec<Arc<Backend>> {
        let backend = |word: &str| {
            let (name, addresses) = word.split_once('=').unwrap();
            let servers = addresses.split_terminator(',').map(|one| ServerOptions::new(one, one));
            let options =
                BackendOptions { servers: servers.collect(), ..BackendOptions::named(name) };
            Arc::new(Backend::new(1, options, 1))
        };
        text.split(' ').map(backend).collect()
    }

    #[test]
    fn only_the_loss_of_all_addresses_to_unknown_names_is_refused() {
        for (before, after, is_refused) in [
            ("a=[::1]:1", "a=x:1,y:1", true),
            ("a=[::1]:1,x:1", "a=x:1", true),
            ("a=[::1]:1", "renamed=x:1", true),
            ("a=[::1]:1 b=[::1]:2", "a=[::1]:1 b=x:1", true),
            ("a=[::1]:1", "a=x:1,[::1]:2", false),
            ("a=[::1]:1", "a=[::1]:1 added=x:1", false),
            ("a=[::1]:1", "a=", false),
            ("a=x:1", "a=y:1", false),
        ] {
            let earlier = EarlierServers::of(&backends(before));
            let result = earlier.check(&backends(after), Resolved::without_threads(&[]));
            assert_eq!(result.is_err(), is_refused, "{before} to {after}");
        }
    }
}
