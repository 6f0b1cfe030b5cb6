//! The flags of `tocsin lb`. It holds their names, defaults and shapes; what they mean together is `config`'s.

use std::path::PathBuf;

use super::{AdminMode, LogFormat, LogLevel, ServerFlag};

/// What `tocsin lb` can do but serve.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum Action {
    /// Convert haproxy.cfg to lb.yml; list unsupported lines, and exit with 2 if any affect traffic
    Convert {
        /// HAProxy's configuration file, or a directory of *.cfg files
        file: PathBuf,
    },
    /// Print the admin token of the running balancer, for signing in to the stats dashboard
    Token {
        /// Configuration file, if it sets a different admin socket path
        #[arg(long = "config.file", value_name = "FILE")]
        config_file: Option<PathBuf>,
        /// Path of the admin socket [default: /run/tocsin-lb/lb.sock]
        #[arg(long = "admin.socket", value_name = "PATH")]
        admin_socket: Option<String>,
    },
    /// Print `show servers state` of the running balancer; used by package upgrades
    #[command(hide = true)]
    State,
    /// Print a lb.yml with other servers or addresses; used by tocsin-setup
    #[command(hide = true)]
    Setup(SetupFlags),
}

/// Flags of `tocsin lb setup`. Settings that they do not name stay as they are.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct SetupFlags {
    /// The current lb.yml, which may be missing
    pub file: PathBuf,
    /// Only print the file's addresses and stats users, as KEY=VALUE lines
    #[arg(long)]
    pub describe: bool,
    /// A node to balance over (repeatable)
    #[arg(long = "peer", value_name = "HOST:PORT")]
    pub peers: Vec<String>,
    /// The host in the frontend's first address
    #[arg(long, value_name = "IP")]
    pub listen_address: Option<String>,
    /// The port in the frontend's first address
    #[arg(long, value_name = "N")]
    pub listen_port: Option<u16>,
    /// The host in the stats page's first address
    #[arg(long, value_name = "IP")]
    pub stats_listen: Option<String>,
    /// The port in the stats page's first address
    #[arg(long, value_name = "N")]
    pub stats_port: Option<u16>,
    /// A user to add to the stats page, with the password on standard input
    #[arg(long, value_name = "NAME")]
    pub stats_user: Option<String>,
}

/// Flags of `tocsin lb`; `--backend` alone is a complete start.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Flags {
    /// Something else than serving
    #[command(subcommand)]
    pub action: Option<Action>,
    /// Configuration file: lb.yml
    #[arg(long = "config.file", value_name = "FILE", env = "TOCSIN_LB_CONFIG_FILE")]
    pub config_file: Option<PathBuf>,
    /// Check the configuration, report all errors and exit
    #[arg(long = "config.check")]
    pub config_check: bool,
    /// Check the configuration, print it with all defaults and exit
    #[arg(long = "config.show")]
    pub config_show: bool,
    /// Replace the running balancer by a new process without losing a connection
    #[arg(long)]
    pub upgrade: bool,
    /// Server to balance over (repeatable); overrides the servers in the configuration file
    #[arg(long = "backend", value_name = "HOST:PORT[,weight=N][,name=X][,backup]")]
    pub backend: Vec<ServerFlag>,
    /// Address to listen on for clients (repeatable) [default: *:9093]
    #[arg(long = "listen-address", value_name = "ADDRESS")]
    pub listen_address: Vec<String>,
    /// Address of the stats dashboard; empty disables it [default: *:8404]
    #[arg(long = "stats.listen-address", value_name = "ADDRESS")]
    pub stats_listen_address: Option<String>,
    /// Who may change server states on the stats dashboard [default: token]
    #[arg(long = "stats.admin", value_name = "MODE")]
    pub stats_admin: Option<AdminMode>,
    /// Path of the admin socket; empty disables it [default: /run/tocsin-lb/lb.sock where possible]
    #[arg(long = "admin.socket", value_name = "PATH")]
    pub admin_socket: Option<String>,
    /// Format of the access log [default: httplog]
    #[arg(long = "log.format", value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// Lowest severity that is logged [default: info]
    #[arg(long = "log.level", value_name = "LEVEL")]
    pub log_level: Option<LogLevel>,
    /// Worker threads; 0 means one per CPU
    #[arg(long, value_name = "N")]
    pub threads: Option<usize>,
    /// Go to the background once the sockets are bound
    #[arg(long)]
    pub daemon: bool,
    /// File for the process id
    #[arg(long = "pid-file", value_name = "FILE")]
    pub pid_file: Option<PathBuf>,
    /// File that keeps drain, maintenance and weights across restarts; empty disables it
    #[arg(long, value_name = "FILE", env = "TOCSIN_LB_SERVER_STATE_FILE")]
    pub server_state_file: Option<String>,
}

impl Flags {
    /// Whether the process is to be a balancer, and not to end after one task.
    #[must_use]
    pub fn serves(&self) -> bool {
        self.action.is_none() && !(self.config_check || self.config_show || self.upgrade)
    }
}
