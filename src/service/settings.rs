//! A service's final flags, the files that they name, and the addresses at which it listens.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

use tocsin_lb::config::{BindOptions, Config};
use tocsin_service::{address, optional, yaml};
use url::Url;

use super::flags_file::Flag;
use super::{Result, Service};

const CONFIG_DIRECTORY: &str = "/etc/tocsin";

pub(crate) struct Settings<'a> {
    service: &'a Service,
    /// A directory whose files replace those of `/etc/tocsin`.
    overlay: Option<&'a Path>,
    /// With each `@FILE` replaced by its flags.
    pub flags: Vec<Flag>,
    pub environment: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Api,
    Stats,
    Cluster,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    pub purpose: Purpose,
    /// `localhost` for a listener on all addresses. An IPv6 address has brackets.
    pub host: String,
    pub port: u16,
    /// Whether only this host can connect.
    pub is_loopback: bool,
    /// Without slashes at its ends.
    pub prefix: String,
    /// A guess if the caller may not read `web.yml`.
    pub has_tls: bool,
}

impl<'a> Settings<'a> {
    pub(crate) fn of(service: &'a Service, overlay: Option<&'a Path>) -> Result<Self> {
        let start = service.start(&service.source()?.text)?;
        let settings = Self { service, overlay, flags: Vec::new(), environment: start.variables };

        let mut words = Vec::new();
        for word in start.flags.into_iter().flat_map(|flag| flag.words) {
            match word.strip_prefix('@') {
                Some(path) => words.extend(settings.read(path)?.lines().map(str::to_owned)),
                None => words.push(word),
            }
        }

        words.retain(|word| !word.is_empty() && !word.starts_with('#'));
        Ok(Self { flags: Flag::list(words), ..settings })
    }

    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        last_value(&self.flags, name)
    }

    pub(crate) fn is_dry_run(&self) -> bool {
        let mut words = self.flags.iter().map(Flag::as_one_word);
        words.any(|word| word.trim_end_matches("=true") == "--notify.dry-run")
    }

    /// An absent file is empty.
    pub(crate) fn read(&self, name: &str) -> Result<String> {
        if name.is_empty() {
            return Ok(String::new());
        }

        let path = Path::new(CONFIG_DIRECTORY).join(name);
        let new = self.overlay.zip(path.strip_prefix(CONFIG_DIRECTORY).ok());
        let new = new.map(|(overlay, name)| overlay.join(name));
        let path =
            new.filter(|new| optional::may_exist(new)).unwrap_or(self.service.below_root(path));
        Ok(optional::present(&path, yaml::read_file(&path))?.unwrap_or_default())
    }

    /// `None` if `lb.yml` is absent or invalid.
    pub(crate) fn balancer(&self) -> Result<Option<Config>> {
        Ok(tocsin_lb::config::parse(&self.read("lb.yml")?, "lb.yml").ok())
    }

    pub(crate) fn listeners(&self) -> Result<Vec<Listener>> {
        match self.service.role.as_str() {
            "lb" => Ok(self.balancer()?.iter().flat_map(balancer_listeners).collect()),
            _ => Ok(self.node_listeners()),
        }
    }

    fn node_listeners(&self) -> Vec<Listener> {
        let flags = self.flags.iter().filter(|flag| flag.name() == "web.listen-address");
        let mut addresses = Vec::from_iter(flags.filter_map(Flag::value));
        if addresses.is_empty() {
            addresses.push(":9093");
        }

        let prefix = route_prefix(&self.flags);
        let web_config = self.read(self.value("web.config.file").unwrap_or_default());
        let has_tls = web_config.ok().is_none_or(|text| text.contains("tls_server_config"));

        let cluster = self.value("cluster.listen-address").unwrap_or(":9094");
        addresses
            .into_iter()
            .filter_map(|address| Listener::at(Purpose::Api, address, has_tls))
            .map(|listener| Listener { prefix: prefix.clone(), ..listener })
            .chain(Listener::at(Purpose::Cluster, cluster, true))
            .collect()
    }
}

/// The path below which a node with these flags serves, without slashes at its ends.
pub(crate) fn route_prefix(flags: &[Flag]) -> String {
    let external_url = last_value(flags, "web.external-url").and_then(|url| Url::parse(url).ok());
    let prefix = last_value(flags, "web.route-prefix").filter(|prefix| !prefix.is_empty());
    let prefix = prefix.or(external_url.as_ref().map(Url::path)).unwrap_or_default();

    prefix.trim_matches('/').to_owned()
}

fn last_value<'a>(flags: &'a [Flag], name: &str) -> Option<&'a str> {
    flags.iter().rfind(|flag| flag.name() == name).and_then(Flag::value)
}

fn balancer_listeners(config: &Config) -> Vec<Listener> {
    let listener = |purpose, bind: &BindOptions, has_tls| {
        Listener::at(purpose, &bind.address, has_tls || bind.tls.is_some())
    };

    let frontends = config.frontends.iter().flat_map(|frontend| {
        frontend.bind.iter().map(|bind| listener(Purpose::Api, bind, frontend.tls.is_some()))
    });
    let stats = config.stats.iter().flat_map(|stats| &stats.bind);

    frontends.chain(stats.map(|bind| listener(Purpose::Stats, bind, false))).flatten().collect()
}

impl Listener {
    /// `None` unless the address ends with a port.
    pub(crate) fn at(purpose: Purpose, address: &str, has_tls: bool) -> Option<Self> {
        let (host, port) = address::split(address)?;
        let is_loopback =
            host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());

        let host = match host {
            "" | "*" | "0.0.0.0" | "::" => "localhost".to_owned(),
            ipv6 if ipv6.contains(':') => format!("[{ipv6}]"),
            host => host.to_owned(),
        };

        Some(Self { purpose, host, port, is_loopback, prefix: String::new(), has_tls })
    }

    pub(crate) fn url(&self) -> String {
        let scheme = if self.has_tls { "https" } else { "http" };
        format!("{scheme}://{}:{}/{}", self.host, self.port, self.prefix)
    }
}
