//! The address at which a visitor of the stats page reaches the balanced web UI.

use std::net::SocketAddr;

use tocsin_service::address;
use tocsin_service::health::Member;

use super::form::Forms;
use crate::findings::{ObservedBackend, members};

/// `host` is the `Host` header of the visitor's request.
pub(super) fn url(forms: &Forms<'_>, backend: &ObservedBackend, host: &str) -> Option<String> {
    let members = members(&Vec::from_iter(backend.reports()));
    shared_external_url(&members).or_else(|| frontend_url(forms, &backend.name, host))
}

/// A node's default URL names the node itself, so only a URL that several nodes share counts.
fn shared_external_url(members: &[Member]) -> Option<String> {
    let urls =
        members.iter().filter_map(|one| one.process.as_ref()?.flags.get("--web.external-url"));
    let urls = Vec::from_iter(urls);

    let (first, others) = urls.split_first()?;
    let is_web = first.starts_with("http://") || first.starts_with("https://");
    (is_web && others.contains(first)).then(|| format!("{}/", first.trim_end_matches('/')))
}

fn frontend_url(forms: &Forms<'_>, backend: &str, host: &str) -> Option<String> {
    let topology = forms.lb.topology.load();
    let frontend = topology.frontends.iter().find(|one| one.backend.options.name == backend)?;
    let (bind, port) = frontend
        .options
        .bind
        .iter()
        .find_map(|bind| Some((bind, address::split(&bind.address)?.1)))?;

    // A certificate rarely names an IP address.
    let has_tls = bind.tls.is_some() || frontend.options.tls.is_some();
    let shows_address = forms.view.options.legends && !has_tls;
    let authority = match bind.address.parse::<SocketAddr>() {
        Ok(address) if shows_address && !address.ip().is_unspecified() => address.to_string(),
        _ if host.is_empty() => return None,
        _ => format!("{}:{port}", address::without_port(host)),
    };

    let scheme = if has_tls { "https" } else { "http" };
    Some(format!("{scheme}://{authority}{}", frontend.backend.servers.first()?.check.beside("/")))
}
