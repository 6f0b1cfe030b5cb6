//! The kinds of receiver, one module each, and their list.

pub mod discord;
pub mod email;
pub mod incidentio;
pub mod jira;
pub mod mattermost;
pub mod msteams;
pub mod msteamsv2;
pub mod opsgenie;
pub mod pagerduty;
pub mod pushover;
pub mod rocketchat;
pub mod slack;
pub mod sns;
pub mod telegram;
pub mod victorops;
pub mod webex;
pub mod webhook;
pub mod wechat;

use std::time::Duration;

use tocsin_core::notification::Pace;
use url::Url;

use super::receiver::{IntegrationKind, ReadIntegrations, read_kind};
use super::support::call::Call;
use super::support::preview::Previewer;
use super::{BuildError, NotifierEnv, Notify, SendError, Sent, is_at};
use crate::config_reader::Block;
use crate::config_reader::global::Global;
use crate::message::Markup;

/// Makes [`KINDS`], [`Settings`] and `Sender` from the list of receivers. Integrations of one
/// receiver are notified in the order of the list; the number orders their keys where the
/// configuration is shown.
macro_rules! receivers {
    ($($module:ident => $variant:ident, $place:literal;)*) => {
        /// Names of all kinds of integration, as in metric labels and log entries.
        pub const KINDS: &[&str] = &[$(stringify!($module)),*];

        #[cfg(test)]
        pub(super) const SAMPLES: &[&[super::testing::Sample]] = &[$($module::tests::SAMPLES),*];

        /// Settings of one integration.
        #[derive(Clone, Debug)]
        pub enum Settings {
            $(#[doc = concat!("`", stringify!($module), "_configs`")] $variant(Box<$module::Config>),)*
        }

        impl Settings {
            /// The integration's name, one of [`KINDS`].
            #[must_use]
            pub fn kind(&self) -> &'static str {
                match self { $(Self::$variant(_) => stringify!($module),)* }
            }

            pub(super) fn add_texts(&self, texts: &mut Previewer<'_>) {
                match self { $(Self::$variant(config) => $module::Sender::preview(config, texts),)* }
            }

            pub(super) fn markup(&self) -> Markup {
                match self {
                    $(Self::$variant(config) => Markup {
                        dialect: $module::Sender::dialect(config),
                        chat: $module::Sender::CHAT_MARKUP,
                    },)*
                }
            }
        }

        /// The kind of integration whose service is at this URL.
        fn kind_at(url: &Url) -> Option<&'static str> {
            let all = [$((stringify!($module), <$module::Sender as Notify>::ADDRESSES)),*];
            all.into_iter().find(|(_, addresses)| is_at(url, addresses)).map(|(kind, _)| kind)
        }

        /// Reads all integrations of a receiver.
        pub(crate) fn check_all(receiver: &Block<'_>, global: &Global, found: &mut ReadIntegrations) {
            $(
                let kind = IntegrationKind {
                    name: stringify!($module),
                    key: concat!(stringify!($module), "_configs"),
                    place: $place,
                    send_resolved: <$module::Sender as Notify>::SEND_RESOLVED,
                    inherits_proxy_url: <$module::Sender as Notify>::INHERITS_PROXY_URL,
                    styled: <$module::Sender as Notify>::STYLED,
                };
                let wrap = |config| Settings::$variant(Box::new(config));
                read_kind(receiver, global, found, &kind, $module::check, wrap);
            )*
        }

        pub(super) enum Sender {
            $($variant(Box<$module::Sender>),)*
        }

        impl Sender {
            pub(super) fn build(settings: &Settings, parts: &NotifierEnv) -> Result<Self, BuildError> {
                match settings {
                    $(Settings::$variant(config) => {
                        let sender = $module::Sender::build(config, parts)?;
                        Ok(Self::$variant(Box::new(sender)))
                    })*
                }
            }

            pub(super) async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
                match self { $(Self::$variant(sender) => Box::pin(sender.send(call)).await,)* }
            }

            pub(super) fn room(&self, call: &Call<'_>) -> Result<String, SendError> {
                match self { $(Self::$variant(sender) => sender.room(call),)* }
            }

            pub(super) async fn send_line(
                &self,
                call: Call<'_>,
                line: String,
            ) -> Result<Sent, SendError> {
                match self {
                    $(Self::$variant(sender) => Box::pin(sender.send_line(call, line)).await,)*
                }
            }

            pub(super) fn timeout(&self) -> Option<Duration> {
                match self { $(Self::$variant(sender) => sender.timeout(),)* }
            }

            pub(super) fn keeps_incidents(&self) -> bool {
                match self { $(Self::$variant(_) => <$module::Sender as Notify>::KEEPS_INCIDENTS,)* }
            }

            pub(super) fn pace(&self) -> Pace {
                match self { $(Self::$variant(_) => <$module::Sender as Notify>::PACE,)* }
            }

            pub(super) fn requests_max(&self) -> Option<usize> {
                match self { $(Self::$variant(_) => <$module::Sender as Notify>::REQUESTS_MAX,)* }
            }
        }
    };
}

receivers! {
    webhook => Webhook, 6;
    email => Email, 2;
    pagerduty => PagerDuty, 4;
    opsgenie => OpsGenie, 7;
    wechat => WeChat, 8;
    slack => Slack, 5;
    victorops => VictorOps, 10;
    pushover => Pushover, 9;
    sns => Sns, 11;
    telegram => Telegram, 12;
    discord => Discord, 1;
    webex => Webex, 13;
    msteams => MsTeams, 14;
    msteamsv2 => MsTeamsV2, 15;
    jira => Jira, 16;
    incidentio => IncidentIo, 3;
    rocketchat => RocketChat, 17;
    mattermost => Mattermost, 18;
}
