//! Flags into configuration: the shape of `--backend`, and what each flag replaces.

use std::path::PathBuf;
use std::str::FromStr;

use tocsin_service::mistake::{Mistake, Mistakes};

use super::front::no_address;
use super::keys::{is_host_port, is_name};
use super::read::{lost_by_chroot, namesakes};
use super::{AdminMode, AdminSocket, BindOptions, Config, Flags, ServerOptions};

/// Why a `--backend` was not understood.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadServer {
    /// No port.
    #[error("{0:?} is not HOST:PORT")]
    Address(String),
    /// Not a number from 0 to 256.
    #[error("weight {0:?} is not a number from 0 to 256")]
    Weight(String),
    /// A part that is none of `weight=`, `name=`, `backup`.
    #[error("unknown server option {0:?}; use weight=N, name=X or backup")]
    Part(String),
}

/// One `--backend HOST:PORT[,weight=N][,name=X][,backup]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerFlag {
    /// `HOST:PORT`.
    pub address: String,
    /// Share of the traffic.
    pub weight: u32,
    /// Name, if given.
    pub name: Option<String>,
    /// Used only where no other is up.
    pub backup: bool,
}

impl FromStr for ServerFlag {
    type Err = BadServer;

    fn from_str(text: &str) -> Result<Self, BadServer> {
        let mut parts = text.split(',');
        let address = parts.next().unwrap_or_default();
        if !is_host_port(address) {
            return Err(BadServer::Address(address.to_owned()));
        }
        let mut flag =
            ServerFlag { address: address.to_owned(), weight: 1, name: None, backup: false };
        for part in parts {
            match part.split_once('=') {
                Some(("weight", n)) => {
                    let weight = n.parse().ok().filter(|w| *w <= 256);
                    flag.weight = weight.ok_or_else(|| BadServer::Weight(n.to_owned()))?;
                }
                Some(("name", name)) if is_name(name) => flag.name = Some(name.to_owned()),
                None if part == "backup" => flag.backup = true,
                _ => return Err(BadServer::Part(part.to_owned())),
            }
        }
        Ok(flag)
    }
}

/// Puts the flags over `config`: what was given replaces, what was not stays.
/// # Errors
/// What cannot work, by flag.
pub fn from_flags(mut config: Config, flags: &Flags) -> Result<Config, Mistakes> {
    if let Some(backend) = config.backends.first_mut().filter(|_| !flags.backend.is_empty()) {
        backend.servers = flags.backend.iter().enumerate().map(server).collect();
    }
    if let Some(frontend) =
        config.frontends.first_mut().filter(|_| !flags.listen_address.is_empty())
    {
        frontend.bind = flags.listen_address.iter().map(|a| BindOptions::new(a)).collect();
    }
    match flags.stats_listen_address.as_deref() {
        Some("") => config.stats = None,
        Some(address) => {
            config.stats.get_or_insert_default().bind = vec![BindOptions::new(address)];
        }
        None => {}
    }
    if let (Some(stats), Some(mode)) = (config.stats.as_mut(), flags.stats_admin) {
        stats.admin = mode;
    }
    match flags.admin_socket.as_deref() {
        Some("") => config.admin_socket = None,
        Some(path) => {
            let socket = config.admin_socket.get_or_insert_with(AdminSocket::default);
            socket.path = PathBuf::from(path);
            socket.given = true;
        }
        None => {}
    }
    for log in &mut config.log {
        log.format = flags.log_format.unwrap_or(log.format);
        log.level = flags.log_level.unwrap_or(log.level);
    }
    config.global.threads = flags.threads.unwrap_or(config.global.threads);
    config.global.daemon |= flags.daemon;
    config.global.pid_file = flags.pid_file.clone().or(config.global.pid_file);
    if let Some(path) = &flags.server_state_file {
        config.global.server_state_file = (!path.is_empty()).then(|| path.into());
    }
    let mistakes = mistakes(&config, flags);
    if mistakes.is_empty() { Ok(config) } else { Err(Mistakes::new(mistakes)) }
}

/// What would be a mistake in a file, too. The rest of `config` was found to be good before the flags came.
fn mistakes(config: &Config, flags: &Flags) -> Vec<Mistake> {
    let of = |flag: &'static str| move |text: String| Mistake::of_file(flag, text);
    let listen = flags.listen_address.iter().filter_map(|a| no_address(a));
    let mut all: Vec<_> = listen.map(of("--listen-address")).collect();
    let page = flags.stats_listen_address.as_deref().filter(|a| !a.is_empty());
    all.extend(page.and_then(no_address).map(of("--stats.listen-address")));
    for backend in &config.backends {
        let names = backend.servers.iter().map(|s| s.name.as_str());
        all.extend(namesakes("server", names).into_iter().map(of("--backend")));
    }
    all.extend(lost_by_chroot(&config.global, &config.backends).map(of("--backend")));
    if config.stats.as_ref().is_some_and(|s| s.admin == AdminMode::Basic && s.users.is_none()) {
        let why = "the mode basic needs users; set stats.basic_auth in the --config.file, or use \
                   the mode token";
        all.push(Mistake::of_file("--stats.admin", why));
    }
    all
}

fn server((position, flag): (usize, &ServerFlag)) -> ServerOptions {
    let name = flag.name.clone().unwrap_or_else(|| format!("alertmanager{}", position + 1));
    let plain = ServerOptions::new(&name, &flag.address);
    ServerOptions {
        is_unnamed: flag.name.is_none(),
        weight: flag.weight,
        backup: flag.backup,
        ..plain
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: Result<(&str, u32, Option<&str>, bool), BadServer>) {
        let got = text.parse::<ServerFlag>();
        let want = expected.map(|(address, weight, name, backup)| ServerFlag {
            address: address.to_owned(),
            weight,
            name: name.map(str::to_owned),
            backup,
        });
        assert_eq!(got, want, "{text}");
    }

    #[test]
    fn backend_flag_has_weight_name_and_backup() {
        check("a:9093", Ok(("a:9093", 1, None, false)));
        check("[::1]:9093,backup", Ok(("[::1]:9093", 1, None, true)));
        check("10.0.0.1:1,weight=256,name=n-1", Ok(("10.0.0.1:1", 256, Some("n-1"), false)));
    }

    #[test]
    fn bad_backend_flags_are_named() {
        check("a", Err(BadServer::Address("a".into())));
        check("a:0", Err(BadServer::Address("a:0".into())));
        check("::1:9093", Err(BadServer::Address("::1:9093".into())));
        check("a:1,weight=257", Err(BadServer::Weight("257".into())));
        check("a:1,wieght=2", Err(BadServer::Part("wieght=2".into())));
        check("a:1,name=x y", Err(BadServer::Part("name=x y".into())));
    }

    #[test]
    fn flags_replace_what_they_name() {
        let flags = Flags {
            backend: vec!["a:1".parse().unwrap(), "b:2,name=z".parse().unwrap()],
            stats_listen_address: Some(String::new()),
            admin_socket: Some("/tmp/x".into()),
            ..Flags::default()
        };
        let config = from_flags(Config::default(), &flags).unwrap();
        let names: Vec<_> = config.backends[0].servers.iter().map(|s| s.name.as_str()).collect();
        assert_eq!(names, ["alertmanager1", "z"]);
        assert!(config.backends[0].servers.iter().map(|s| s.is_unnamed).eq([true, false]));
        assert!(config.stats.is_none());
        assert!(config.admin_socket.unwrap().given);
        assert_eq!(config.frontends[0].bind[0].address, "*:9093");
    }

    #[test]
    fn flags_that_cannot_work_are_named() {
        let backend = ["a:1,name=x", "b:2,name=x"].map(|b| b.parse().unwrap()).to_vec();
        let mut flags = Flags {
            backend,
            listen_address: vec!["9093".into(), "*:9093".into()],
            stats_listen_address: Some("8404".into()),
            stats_admin: Some(AdminMode::Basic),
            ..Flags::default()
        };
        let mistakes = from_flags(Config::default(), &flags).unwrap_err();
        let told: Vec<_> = mistakes.iter().map(Mistake::headline).collect();
        let flag = |name: &str| told.iter().filter(|t| t.starts_with(name)).count();
        let names =
            ["--listen-address: \"9093\"", "--stats.listen", "--backend: two", "--stats.admin"];
        assert_eq!((names.map(flag), told.len()), ([1; 4], 4), "{told:?}");
        flags = Flags { backend: vec!["a:1".parse().unwrap()], ..Flags::default() };
        let mut config = Config::default();
        config.global.chroot = Some("/".into());
        let mistakes = from_flags(config, &flags).unwrap_err();
        assert!(mistakes.to_string().contains("--backend: host names cannot"), "{mistakes}");
    }
}
