//! The configuration that a server shows, parsed anew only when it has changed.

use serde_json::Value;
use tocsin_node::config::{self, Config};
use tocsin_node::options::Features;

use super::server::Server;

#[derive(Default)]
pub(super) struct Configuration {
    /// The text, and its content or why it is not understood.
    read: Option<(String, Result<Config, String>)>,
    /// The other members of the server's cluster.
    pub(super) peers: u32,
}

impl Configuration {
    pub(super) async fn refresh(&mut self, server: &Server) -> Result<(), String> {
        let status: Value = server.get("status").await?;
        let members = status["cluster"]["peers"].as_array().map_or(0, Vec::len);
        self.peers = u32::try_from(members.saturating_sub(1)).unwrap_or(0);

        let text = status["config"]["original"].as_str().unwrap_or_default();
        if self.read.as_ref().is_none_or(|(known, _)| known != text) {
            let config = config::load_shown(text, Features::default()).map_err(|mistakes| {
                format!("configuration of {}: {}", server.name(), mistakes.summary())
            });
            self.read = Some((text.to_owned(), config));
        }
        Ok(())
    }

    pub(super) fn get(&self) -> Option<&Config> {
        self.required().ok()
    }

    pub(super) fn required(&self) -> Result<&Config, String> {
        let (_, config) = self.read.as_ref().ok_or("a configuration was never received")?;
        config.as_ref().map_err(Clone::clone)
    }
}
