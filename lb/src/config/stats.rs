//! The stats listener.

use std::path::PathBuf;
use std::time::Duration;

use super::keys::Keys;
use super::{BasicAuth, BindOptions};

/// The stats listener.
#[derive(Clone, Debug, PartialEq)]
pub struct StatsOptions {
    /// Addresses to bind.
    pub bind: Vec<BindOptions>,
    /// Path of the page.
    pub uri: String,
    /// Sent to browsers.
    pub refresh: Duration,
    /// Connections at once.
    pub maxconn: u32,
    /// Who may change state.
    pub admin: AdminMode,
    /// File with the token.
    pub token_file: Option<PathBuf>,
    /// Users for the mode `basic`, and whom the page is for if it is not for all.
    pub users: Option<BasicAuth>,
    /// Whether only users may read it; the balancer's own health is open to all.
    pub users_only: bool,
    /// Further targets of the page, such as `/haproxy?stats`.
    pub alias: Vec<String>,
    /// Further targets of `/metrics`.
    pub metrics_alias: Vec<String>,
    /// Whether metrics need no password, although the page does.
    pub public_metrics: bool,
    /// Further targets of `/-/healthy`.
    pub health_alias: Vec<String>,
    /// Names under which the listener answers; empty for any.
    pub hosts: Vec<String>,
    /// Whether addresses are shown.
    pub legends: bool,
    /// Whether `/metrics` has HAProxy's names.
    pub haproxy_metrics: bool,
}

impl Default for StatsOptions {
    fn default() -> Self {
        StatsOptions {
            bind: vec![BindOptions::new("*:8404")],
            uri: "/stats".to_owned(),
            refresh: Duration::from_secs(30),
            maxconn: 100,
            admin: AdminMode::Token,
            token_file: None,
            users: None,
            users_only: false,
            alias: Vec::new(),
            metrics_alias: Vec::new(),
            public_metrics: false,
            health_alias: Vec::new(),
            hosts: Vec::new(),
            legends: true,
            haproxy_metrics: true,
        }
    }
}

/// Who may change state on the stats listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum AdminMode {
    /// Nobody.
    Off,
    /// Whoever has the token.
    Token,
    /// Users with their passwords.
    Basic,
    /// Everybody, as HAProxy's `stats admin if TRUE`.
    Any,
}

/// Sent with the request for a password.
const REALM: &str = "tocsin lb";

impl StatsOptions {
    /// Restricts the page to its users, and returns them.
    pub(crate) fn require_login(&mut self) -> &mut BasicAuth {
        self.users_only = true;
        self.users.get_or_insert_with(|| BasicAuth::nobody(REALM))
    }

    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.list("bind", &mut self.bind, BindOptions::read, BindOptions::show);
        keys.text("uri", &mut self.uri);
        keys.refuse(!self.uri.starts_with('/'), "uri must begin with /");
        keys.texts("alias", &mut self.alias);
        keys.texts("metrics_alias", &mut self.metrics_alias);
        keys.flag("public_metrics", &mut self.public_metrics);
        keys.texts("health_alias", &mut self.health_alias);
        let mut aliases = self.alias.iter().chain(&self.metrics_alias).chain(&self.health_alias);
        let is_odd = aliases.any(|alias| !alias.starts_with('/'));
        keys.refuse(is_odd, "an alias must begin with /");
        keys.texts("hosts", &mut self.hosts);
        keys.time("refresh", &mut self.refresh);
        keys.most("maxconn", &mut self.maxconn);
        keys.flag("legends", &mut self.legends);
        keys.flag("haproxy_metrics", &mut self.haproxy_metrics);
        let users = self.users.take();
        let (mut readers, mut admins) = if self.users_only { (users, None) } else { (None, users) };
        let nobody = || BasicAuth::nobody(REALM);
        keys.map_if_any("basic_auth", &mut readers, nobody, BasicAuth::keys);
        readers.take_if(|users| users.is_nobody());
        keys.map("admin", |keys| {
            keys.word("mode", &mut self.admin);
            keys.path_or_none("token_file", &mut self.token_file);
            if keys.file().is_some() || admins.is_some() {
                admins.get_or_insert_with(nobody).keys(keys);
            }
            admins.take_if(|users| users.is_nobody());
            let is_basic = self.admin == AdminMode::Basic;
            let is_nobody = admins.is_none() && readers.is_none();
            keys.refuse(is_basic && is_nobody, "mode: basic needs users_file or users");
            keys.refuse(!is_basic && admins.is_some(), "users and users_file require mode: basic");
        });
        let two = admins.is_some() && readers.is_some();
        keys.refuse(
            two,
            "users are defined in both basic_auth and admin; define them in only one place",
        );
        self.users_only = readers.is_some();
        self.users = readers.or(admins);
    }
}
