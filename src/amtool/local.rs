//! Finds this host's node or balancer, for amtool and doctor without a configured URL.

use std::fs::File;
use std::net::{SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::Path;

use tocsin_node::config_reader::http::HttpConfig;

use super::client::{self, Client};
use super::failure::Failure;
use crate::service::Service;
use crate::service::settings::{Listener, Purpose, Settings};

const USUAL_API_PORT: u16 = 9093;
const USUAL_STATS_PORT: u16 = 8404;
pub(super) const USUAL_URL: &str = "http://localhost:9093";

/// Installed by `tocsin-setup --site`, and readable only by root and the services.
const HOST_LOGIN: &str = "/etc/tocsin/host-login.yml";

/// A client for the API of this host.
pub(super) async fn client(http_config: Option<&Path>) -> Result<Client, Failure> {
    for url in urls(Path::new("/"), Purpose::Api) {
        match connect(&url, http_config).await? {
            // As in Alertmanager's amtool, this URL may redirect.
            Some((client, _)) if client.address() == USUAL_URL => break,
            Some((client, _)) => return Ok(client),
            None => {}
        }
    }
    Client::new(USUAL_URL, http_config)
}

/// A client for one of [`urls`], with its settings; `None` if nothing listens there.
pub(super) async fn connect(
    url: &str,
    http_config: Option<&Path>,
) -> Result<Option<(Client, HttpConfig)>, Failure> {
    // Any user can listen on a free port, so the host's token goes only to a verified server.
    let login = Path::new(HOST_LOGIN);
    if http_config.is_none() && url.starts_with("https:") && File::open(login).is_ok() {
        let config = config(Some(login))?;
        return Ok(Some((Client::with_config(url, &config)?, config)));
    }

    let config = config(http_config)?;
    let client = Client::with_config(url, &config)?.with_served_scheme().await;
    Ok(client.map(|client| (client, config)))
}

/// A request does not leave this host, and certificates rarely name `localhost`.
fn config(file: Option<&Path>) -> Result<HttpConfig, Failure> {
    let mut config = file.map(client::load).transpose()?.unwrap_or_default();
    config.proxy.from_environment = false;

    let names_server = config.proxy.url.is_some() || !config.tls.server_name.is_empty();
    Ok(if names_server { config } else { client::unverified(config) })
}

/// The URLs to try, each with its likely scheme. The usual port comes first, because scripts rely
/// on it. It also stands in for settings that the user may not read.
pub(super) fn urls(root: &Path, purpose: Purpose) -> Vec<String> {
    let usual_port = if purpose == Purpose::Stats { USUAL_STATS_PORT } else { USUAL_API_PORT };

    let mut listeners = Vec::new();
    for service in Service::running(root) {
        let Ok(settings) = Settings::of(&service, None) else { continue };

        // While Alertmanager restarts, its silences must not go to a trial beside it.
        if !settings.is_dry_run() {
            listeners.extend(settings.listeners().unwrap_or_default());
        }
    }
    listeners.retain(|listener| listener.purpose == purpose && is_on_this_host(listener));

    if !listeners.iter().any(|it| it.host == "localhost" && it.port == usual_port) {
        listeners.extend(Listener::at(purpose, &format!(":{usual_port}"), false));
    }
    listeners.sort_by_key(|listener| listener.port != usual_port);
    listeners.iter().map(Listener::url).collect()
}

/// A balancer may listen on a virtual address that another host holds.
fn is_on_this_host(listener: &Listener) -> bool {
    let is_own = |address: SocketAddr| {
        // Connecting a UDP socket only asks the kernel for the route.
        let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" });
        let source = socket.and_then(|it| it.connect(address).and_then(|()| it.local_addr()));
        address.ip().is_loopback() || source.is_ok_and(|source| source.ip() == address.ip())
    };

    let addresses = format!("{}:{}", listener.host, listener.port).to_socket_addrs();
    addresses.is_ok_and(|mut addresses| addresses.all(is_own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(files: &[(&str, &str)], purpose: Purpose, expected: &[&str]) {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }

        assert_eq!(urls(root.path(), purpose), expected);
    }

    #[test]
    fn a_running_node_is_found_by_its_flags() {
        let flags = "ARGS=--web.listen-address=:9193 --web.external-url=https://a/am/ @more";
        let files = [
            ("run/tocsin/load.1", ""),
            ("etc/sysconfig/tocsin-node", flags),
            ("etc/tocsin/more", "--web.config.file=web.yml"),
            ("etc/tocsin/web.yml", "tls_server_config: {}"),
        ];

        check(&files, Purpose::Api, &["http://localhost:9093/", "https://localhost:9193/am"]);
        check(&files[1..], Purpose::Api, &["http://localhost:9093/"]);

        let trial = [files[0], files[1], ("etc/tocsin/more", "--notify.dry-run")];
        check(&trial, Purpose::Api, &["http://localhost:9093/"]);
    }

    #[test]
    fn a_balancer_is_found_only_at_addresses_of_this_host() {
        let config = "frontends: [{bind: ['203.0.113.20:80', '*:9093']}]\n\
                      backends: [{servers: ['127.0.0.1:1']}]\n\
                      stats: {bind: ['127.0.0.2:8000']}";
        let files = [("run/tocsin-lb/load.1", ""), ("etc/tocsin/lb.yml", config)];

        check(&files, Purpose::Api, &["http://localhost:9093/"]);
        check(&files, Purpose::Stats, &["http://localhost:8404/", "http://127.0.0.2:8000/"]);
    }
}
