//! The configuration that a server shows, parsed anew only when it has changed, and the
//! differences between two configurations apart from their routes.

use serde_json::Value;
use tocsin_node::config::{self, Config};
use tocsin_node::notify::Integration;
use tocsin_node::options::Features;
use tocsin_service::duration::format_duration;

use super::server::Server;
use super::verdict::{Class, Difference};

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
        let (_, config) =
            self.read.as_ref().ok_or("the server's configuration could not be fetched")?;
        config.as_ref().map_err(Clone::clone)
    }
}

/// Compares `resolve_timeout`, and the integrations of the receivers that both sides use.
pub(super) fn compare(old: &Config, new: &Config) -> Vec<Difference> {
    let timeouts = [old, new].map(|config| format_duration(config.resolve_timeout));
    let mut settings = vec![("resolve_timeout".to_owned(), timeouts)];

    for theirs in old.receivers.iter().filter(|one| old.routes.leads_to(&one.name)) {
        let Some(ours) = new.receivers.iter().find(|one| one.name == theirs.name) else { continue };
        let integrations = [theirs, ours].map(|receiver| describe(&receiver.integrations));
        settings.push((format!("the receiver {}", theirs.name), integrations));
    }

    let difference = |(name, [old, new]): (String, [String; 2])| {
        let text = format!("{name} is {old} in Alertmanager, and {new} in Tocsin");
        (old != new).then(|| Difference::new(Class::Unexplained, text))
    };
    settings.into_iter().filter_map(difference).collect()
}

fn describe(integrations: &[Integration]) -> String {
    let each = integrations.iter().map(|one| {
        format!("{}{}", one.kind, if one.send_resolved { " with send_resolved" } else { "" })
    });
    format!("[{}]", Vec::from_iter(each).join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integrations_and_the_resolve_timeout_must_be_equal() {
        let load = |global: &str, webhook: &str| {
            let text = format!(
                "global: {{{global}}}\nroute: {{receiver: r}}\n\
                 receivers: [{{name: r, webhook_configs: [{webhook}]}}]"
            );
            config::load_shown(&text, Features::default()).unwrap()
        };
        let old = load("", "{url: 'http://a.example'}");
        let count = |new: Config| compare(&old, &new).len();

        assert_eq!(count(load("resolve_timeout: 5m", "{url: 'http://b.example'}")), 0);
        assert_eq!(count(load("", "{url: 'http://a.example', send_resolved: false}")), 1);
        assert_eq!(count(load("resolve_timeout: 1h", "")), 2);
    }
}
