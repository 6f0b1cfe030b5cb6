//! The flags of `tocsin node`: the node's options and what concerns the process alone.

use clap::{ArgAction, Args, Command};
use tocsin_node::options::{BadFeatures, Features, OWN_FLAGS, Options};

use super::ignored::IgnoredFlags;
use crate::logging::{Format, Threshold};

/// The flags that `-h` shows, in order.
pub(super) const COMMON_FLAGS: [&str; 12] = [
    "config.file",
    "config.check",
    "storage.path",
    "web.listen-address",
    "web.external-url",
    "web.config.file",
    "cluster.listen-address",
    "cluster.advertise-address",
    "cluster.peer",
    "cluster.secret-file",
    "notify.style",
    "log.level",
];

pub(super) const EXAMPLE: &str = "\
Example, on each of three hosts; `tocsin secret new` prints the shared secret:
  tocsin node --config.file=alertmanager.yml --web.external-url=http://alerts.example.com:9093 \\
    --cluster.peer=node1,node2,node3 --cluster.secret-file=cluster.secret";

/// Reduces the help of `tocsin node` to one list of the common flags.
pub(super) fn with_short_help(node: Command) -> Command {
    node.mut_args(|flag| match COMMON_FLAGS.iter().position(|name| flag.get_long() == Some(name)) {
        Some(index) => flag.help_heading(None).display_order(index),
        None => flag.hide_short_help(true),
    })
}

/// All flags of `tocsin node`.
#[derive(Clone, Debug, Args)]
pub(crate) struct NodeFlags {
    /// Check the configuration file, report all errors and exit
    #[arg(help_heading = OWN_FLAGS, long = "config.check", value_name = "BOOL", default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub(crate) config_check: bool,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    ignored: IgnoredFlags,
    /// Lowest severity that is logged
    #[arg(
        long = "log.level",
        value_name = "LEVEL",
        default_value = "info",
        ignore_case = true,
        value_enum
    )]
    pub(crate) log_level: Threshold,
    /// Format of the log lines
    #[arg(long = "log.format", value_name = "FORMAT", default_value = "logfmt", value_enum)]
    pub(crate) log_format: Format,
}

impl NodeFlags {
    /// Whether a flag has a `--no-` form.
    pub(super) fn is_boolean(name: &str) -> bool {
        let command = Self::augment_args(Command::new(""));
        let flag = command.get_arguments().find(|flag| flag.get_long() == Some(name));
        let values = flag.and_then(|flag| flag.get_value_names()).unwrap_or_default();
        values.iter().any(|value| value == "BOOL")
    }

    /// The features of `--enable-feature`.
    /// # Errors
    /// An unknown one, or two that exclude each other.
    pub(crate) fn features(&self) -> Result<Features, BadFeatures> {
        Features::parse(&self.options.enable_feature)
    }

    /// Their names as written.
    pub(crate) fn feature_names(&self) -> impl Iterator<Item = &str> {
        self.options.enable_feature.split(',').filter(|name| !name.is_empty())
    }

    /// The flags as the node takes them.
    /// # Errors
    /// A sentence naming the flag whose value cannot be obeyed.
    pub(crate) fn options(&self, features: Features) -> Result<Options, String> {
        self.ignored.check(features.auto_gomemlimit)?;
        self.options.with_features(features)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flag_is_a_nodes_own_or_must_agree() {
        let all = NodeFlags::augment_args(Command::new(""));
        let ignored = IgnoredFlags::augment_args(Command::new(""));

        for name in all.get_arguments().filter_map(clap::Arg::get_long) {
            let is_ignored = ignored.get_arguments().any(|flag| flag.get_long() == Some(name));
            assert!(
                is_ignored || tocsin_node::is_flag_declared(name),
                "declare --{name} in flags.rs"
            );
        }
    }
}
