//! Each host's certificate, key and token.
//!
//! Git has the certificates and the tokens' hashes, but no key and no token. A colleague's copy of
//! the site may thus lack a secret, or have one that has since been replaced. The committed files
//! decide:
//!
//! - A host with a certificate keeps the key and the token that it has. A missing secret is never
//!   made anew, because the other copies and the other hosts would not know it.
//! - A secret that does not match is listed in the host's file `outdated`, and nobody installs it.
//!   It is not deleted, because it may belong to another branch.
//! - Only a host without a certificate, or `--replace-keys`, gets new secrets.

use std::path::Path;

use jiff::Timestamp;
use tocsin_node::access::TokenHash;

use super::access::HOST_PREFIX;
use super::authority::{self, Authority, NewCertificate};
use super::directory::Directory;
use super::hosts::{Host, Hosts};
use super::{Result, report, warn};
use crate::secret;

pub(super) const BROWSER_CA_FILE: &str = "browser-ca.crt";

const CERTIFICATE_FILE: &str = "tocsin.crt";
const KEY_FILE: &str = "tocsin.key";
const TOKEN_FILE: &str = "host.token";
const HASH_FILE: &str = "token.hash";
/// The names for which the certificate was issued.
const NAMES_FILE: &str = "names";
const OUTDATED_FILE: &str = "outdated";
/// A node's list of all hosts' hashes.
pub(super) const TOKENS_FILE: &str = "tokens";

/// What a run asks for.
#[derive(Clone, Copy)]
pub(super) struct Request<'a> {
    /// The directory with the certificates of the user's own CA.
    pub(super) supplied: Option<&'a Path>,
    pub(super) replaces_keys: bool,
    pub(super) has_removed_hosts: bool,
    pub(super) now: Timestamp,
}

pub(super) struct Credentials {
    /// A line with the name and the hash of each host's token.
    pub(super) tokens: String,
    /// A line about each certificate, and a note about outdated secrets.
    pub(super) report: String,
}

pub(super) fn write(
    site: &mut Directory,
    hosts: &Hosts,
    request: Request<'_>,
) -> Result<Credentials> {
    let may_start_anew = site.is_new() || request.replaces_keys;
    let authority = Authority::open(site, request.supplied, may_start_anew, request.now)?;
    if !may_start_anew {
        require_any_certificate(site, hosts)?;
    }

    let mut report = report::validity("The CA", authority.expires_at);
    let mut tokens = String::new();
    let mut overdue = Vec::new();
    let mut outdated = Vec::new();

    for host in hosts.all() {
        let present = site.read(&host.file(CERTIFICATE_FILE))?.filter(|_| !request.replaces_keys);
        let hash = match present {
            Some(_) => known_hash(site, hosts, &host)?,
            None => new_token(site, &host)?,
        };
        site.put(&host.file(HASH_FILE), format!("{hash}\n"));
        tokens += &format!("{HOST_PREFIX}{} {hash}\n", host.label());

        let names = hosts.names_of(&host);
        let expires_at = write_certificate(site, &authority, &host, &names, present)?;
        site.put(&host.file("ca.crt"), &authority.certificate);
        report += &report::validity(&format!("The certificate of {host}"), expires_at);

        if authority.lacks_key_to_renew(expires_at) {
            overdue.push(host.to_string());
        }
        if list_outdated_secrets(site, &host, &hash)? {
            outdated.push(host.to_string());
        }
    }

    site.put("prometheus/tocsin-ca.crt", &authority.certificate);
    write_browser_authority(site, hosts, &authority, request)?;

    if !overdue.is_empty() {
        warn(&format!(
            "the certificates of {} are over a year old; renew them by running this command in \
             the copy that has ca.key",
            overdue.join(", ")
        ));
    }
    if !outdated.is_empty() {
        report += &format!(
            "This copy's secrets of {} are outdated, and are not used.\n",
            outdated.join(", ")
        );
    }
    Ok(Credentials { tokens, report })
}

/// In a copy without the folder `hosts`, every host would look new, and get new secrets.
fn require_any_certificate(site: &Directory, hosts: &Hosts) -> Result<()> {
    if hosts.all().iter().any(|host| site.path(&host.file(CERTIFICATE_FILE)).exists()) {
        return Ok(());
    }

    Err(format!(
        "no host has a certificate in {}; get that folder from a colleague, and commit it, or add \
         --replace-keys to give all hosts new keys and tokens",
        site.path("hosts").display()
    ))
}

/// Returns the new token's hash.
fn new_token(site: &mut Directory, host: &Host) -> Result<String> {
    let token = secret::generate_line()?;
    let hash = hash_of(&token).ok_or("the new token is too short")?;

    site.put(&host.file(TOKEN_FILE), token);
    Ok(hash)
}

/// Sites up to 3.0.0 have the hashes only in the nodes' lists.
fn known_hash(site: &Directory, hosts: &Hosts, host: &Host) -> Result<String> {
    if let Some(hash) = site.read(&host.file(HASH_FILE))? {
        return Ok(hash.trim().to_owned());
    }

    let start = format!("{HOST_PREFIX}{} ", host.label());
    for node in &hosts.nodes {
        let tokens = site.read(&node.file(TOKENS_FILE))?.unwrap_or_default();
        if let Some(hash) = tokens.lines().find_map(|line| line.strip_prefix(&start)) {
            return Ok(hash.to_owned());
        }
    }

    site.read(&host.file(TOKEN_FILE))?.and_then(|token| hash_of(&token)).ok_or_else(|| {
        format!(
            "{} is missing; get it from a colleague, or add --replace-keys",
            site.path(&host.file(HASH_FILE)).display()
        )
    })
}

fn hash_of(token: &str) -> Option<String> {
    TokenHash::of(token.trim()).map(|hash| hash.to_string())
}

/// Keeps or replaces the host's `present` certificate, and returns the expiry of the result.
fn write_certificate(
    site: &mut Directory,
    authority: &Authority,
    host: &Host,
    names: &[String],
    present: Option<String>,
) -> Result<Timestamp> {
    let listed_names = names.join("\n") + "\n";
    let has_same_names = site.read(&host.file(NAMES_FILE))?.as_ref() == Some(&listed_names);

    if let Some(present) = &present
        && let Ok(expires_at) = authority.verify(host, present, names)
        && !authority.would_replace(expires_at, has_same_names)
    {
        return Ok(expires_at);
    }

    let NewCertificate { chain, key } = authority.certificate(host, names, present.as_deref())?;
    let expires_at = authority.verify(host, &chain, names)?;

    if let Some(key) = key {
        site.put(&host.file(KEY_FILE), key);
    }
    site.put(&host.file(NAMES_FILE), listed_names);
    site.put(&host.file(CERTIFICATE_FILE), chain);
    Ok(expires_at)
}

/// Lists the host's secrets that do not match its certificate and `hash`. Returns whether any does
/// not match.
fn list_outdated_secrets(site: &mut Directory, host: &Host, hash: &str) -> Result<bool> {
    let read = |name| site.read(&host.file(name));
    let chain = read(CERTIFICATE_FILE)?.unwrap_or_default();
    let mut names = String::new();

    if read(KEY_FILE)?.is_some_and(|key| !authority::is_key_of(&chain, &key)) {
        names += &format!("{KEY_FILE}\n");
    }
    if read(TOKEN_FILE)?.is_some_and(|token| hash_of(&token).as_deref() != Some(hash)) {
        names += &format!("{TOKEN_FILE}\n");
    }

    if names.is_empty() {
        site.remove(&host.file(OUTDATED_FILE));
        return Ok(false);
    }
    site.put(&host.file(OUTDATED_FILE), names);
    Ok(true)
}

/// Each signature differs, so the file is rewritten only when the site's names change. Otherwise
/// any two colleagues' changes would conflict in it.
fn write_browser_authority(
    site: &mut Directory,
    hosts: &Hosts,
    authority: &Authority,
    request: Request<'_>,
) -> Result<()> {
    if request.supplied.is_some() {
        site.remove(BROWSER_CA_FILE);
        return Ok(());
    }

    let present = site.read(BROWSER_CA_FILE)?.unwrap_or_default();
    let mut is_current = !request.has_removed_hosts;
    for host in hosts.all() {
        let chain = site.read(&host.file(CERTIFICATE_FILE))?.unwrap_or_default();
        is_current &= authority::vouches(&present, &chain, &hosts.names_of(&host), request.now);
    }

    if !is_current && let Some(certificate) = authority.for_browsers(&hosts.names())? {
        site.put(BROWSER_CA_FILE, certificate);
    }
    Ok(())
}
