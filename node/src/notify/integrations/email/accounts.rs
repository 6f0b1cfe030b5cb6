//! The file of `--receivers.smtp-oauth2-file`: users of mail servers who log in by OAuth2. It is a file of its own so that
//! Alertmanager can still read `alertmanager.yml`.

use std::path::Path;

use tocsin_core::matcher::Mode;
use tocsin_service::mistake::Mistakes;
use tocsin_service::yaml;

use crate::config_reader::file::{File, file};
use crate::config_reader::global::host_port;
use crate::config_reader::http::{HostPort, OAuth2, oauth2};
use crate::config_reader::{Block, Rules, Warning};

/// OAuth2 clients by smarthost and user.
#[derive(Debug, Default)]
pub struct SmtpAccounts(Vec<(HostPort, String, OAuth2)>);

impl SmtpAccounts {
    /// Reads the file and logs its warnings; relative paths begin in its directory.
    /// # Errors
    /// All mistakes in it, or why it cannot be read.
    pub(crate) fn load(path: &Path) -> Result<Self, Mistakes> {
        let File { text, name, directory, .. } = file(path)?;
        let rules = Rules::silent(Mode::default(), directory);
        let reading = yaml::parse(&text, &name)?.read(|root| {
            let mut accounts = Self::default();
            for section in root.list("accounts").iter().filter_map(|field| field.section()) {
                accounts.add(&mut Block::new(section, &rules));
            }
            accounts
        })?;
        for warning in reading.warnings {
            Warning::from(warning).log();
        }
        Ok(reading.value)
    }

    fn add(&mut self, block: &mut Block<'_>) {
        let smarthost = host_port(block, "smarthost", &HostPort::default());
        if smarthost.is_empty() {
            block.missing("smarthost");
        }
        let username = block.required("auth_username");
        if self.find(&smarthost, &username).is_some() {
            block.mistake_at("auth_username", "this user is already listed for this smarthost");
        }
        self.0.push((smarthost, username, oauth2(block, Some(&block.rules.directory))));
    }

    pub(super) fn find(&self, smarthost: &HostPort, username: &str) -> Option<&OAuth2> {
        self.0.iter().find_map(|(HostPort { host, port }, user, client)| {
            let is_there = host.eq_ignore_ascii_case(&smarthost.host) && *port == smarthost.port;
            (is_there && user.eq_ignore_ascii_case(username)).then_some(client)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_are_named_and_show_no_secret() {
        let account = "- {smarthost: 'a:25', auth_username: u, client_id: c, client_secret: SECRET, token_url: 'http://t'}\n";
        for (accounts, expected) in [
            (account.repeat(2), "already listed"),
            (account.replace("smarthost", "host"), "\"smarthost\" is missing"),
            (account.replace("client_id: c,", ""), "client_id must be configured"),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), format!("accounts:\n{accounts}")).unwrap();
            let text = SmtpAccounts::load(file.path()).unwrap_err().to_string();
            assert!(text.contains(expected) && !text.contains("SECRET"), "{text}");
        }
    }
}
