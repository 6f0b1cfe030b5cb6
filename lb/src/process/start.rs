//! What a start and a reload have in common: the configuration is read and tried as a whole before anything changes.

use std::collections::BTreeSet;

use tocsin_service::secret::shown_path;

use crate::config::{self, Config, Flags};
use crate::error::{LbError, WrongUsage};
use crate::http::tls;
use crate::http::users::Users;
use crate::http::viewer;
use crate::process::privileges;

/// Tries all certificates, users and names before anything is changed.
fn check_files(config: &Config) -> Result<(), LbError> {
    let fronts = config.frontends.iter().flat_map(|f| {
        f.bind.iter().filter_map(|b| Some((f.name.as_str(), b.tls.as_ref().or(f.tls.as_ref())?)))
    });
    let stats = config.stats.iter().flat_map(|s| &s.bind);
    for (place, options) in fronts.chain(stats.filter_map(|b| Some(("stats", b.tls.as_ref()?)))) {
        let tried = tls::listener(options, false);
        tried.map_err(|source| LbError::Tls { place: place.to_owned(), source })?;
    }

    let mut wrong_usages = BTreeSet::new();
    for server in config.backends.iter().flat_map(|b| &b.servers) {
        if let Some(options) = &server.tls {
            let tried = tls::client(options, &server.address);
            let client =
                tried.map_err(|source| LbError::Tls { place: server.name.clone(), source })?;
            wrong_usages.extend(client.wrong_usage);
        }
    }
    for problem in wrong_usages {
        tracing::warn!(%problem, hint = WrongUsage::HINT, "servers may refuse the balancer");
    }

    let fronts = config.frontends.iter().filter_map(|f| f.basic_auth.as_ref());
    for users in fronts.chain(config.stats.as_ref().and_then(|s| s.users.as_ref())) {
        Users::load(users)?;
    }
    for path in config.backends.iter().flat_map(|backend| &backend.viewer_credentials_file) {
        viewer::authorization(path)
            .map_err(|source| LbError::File { path: shown_path(path).into(), source })?;
    }
    privileges::check(&config.global)
}

/// Descriptors beside those of clients.
const OTHER_DESCRIPTORS: u64 = 200;

/// Makes room for two descriptors a client; where the system does not allow it, fewer clients are served at once. Those over
/// the limit wait their turn, while a process without descriptors would serve nobody new.
pub(crate) fn raise_descriptors(config: &mut Config) {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let wanted = 2 * u64::from(config.global.maxconn) + OTHER_DESCRIPTORS;
    let now = getrlimit(Resource::Nofile);
    if now.current.is_some_and(|current| current < wanted) {
        let most = now.maximum.map_or(wanted, |max| max.min(wanted));
        let limit = Rlimit { current: Some(most), maximum: now.maximum };
        let raised = setrlimit(Resource::Nofile, limit).is_ok();
        let most = if raised { Some(most) } else { now.current }.unwrap_or(wanted);
        if most < wanted {
            let clients = affordable(most);
            config.global.maxconn = clients;
            tracing::warn!(
                wanted,
                most,
                clients,
                "maxconn is lowered, because the open file limit is too low; raise LimitNOFILE or \
                 ulimit -n"
            );
        }
    }
}

/// Clients that can be served with so many descriptors.
fn affordable(descriptors: u64) -> u32 {
    let clients = (descriptors - OTHER_DESCRIPTORS.min(descriptors / 2)) / 2;
    u32::try_from(clients).unwrap_or(u32::MAX).max(1)
}

/// Reads the file, if one is named, and puts the flags over it.
pub(crate) fn read(flags: &Flags) -> Result<Config, LbError> {
    let file = flags.config_file.as_deref().map(config::load).transpose()?;
    Ok(config::from_flags(file.unwrap_or_default(), flags)?)
}

/// Reads the configuration and tries whether one could serve with it.
pub(crate) fn load(flags: &Flags) -> Result<Config, LbError> {
    let config = read(flags)?;
    if config.backends.iter().all(|b| b.servers.is_empty()) {
        return Err(LbError::NoServers);
    }
    check_files(&config)?;
    Ok(config)
}

/// Worker threads: as configured, else one a CPU of the process.
pub(crate) fn threads(config: &Config) -> usize {
    match config.global.threads {
        0 => std::thread::available_parallelism().map_or(1, usize::from),
        n => n,
    }
}
