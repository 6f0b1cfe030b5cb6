//! `tocsin migrate --follow`: a node runs beside Alertmanager, gets its silences, and is compared
//! with it.

mod comparison;
mod configuration;
mod groups;
mod notifications;
mod posts;
mod routes;
mod server;
mod silences;
mod verdict;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use serde_json::Value;
use tocsin_service::duration::{flag_duration, format_duration};
use tocsin_service::terminal::printable;
use tokio::signal::unix::{SignalKind, signal};

use crate::amtool::client;
use crate::fail;
use comparison::Comparison;
use server::Server;

const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The flags of `tocsin migrate --follow`.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub(super) struct Flags {
    /// Only copy this Alertmanager's silences to --to, and keep them in sync, until Ctrl-C
    #[arg(long, value_name = "URL")]
    follow: Option<String>,
    /// The Tocsin node that --follow copies silences to
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:9093")]
    to: String,
    /// With --follow: file with settings for HTTP (TLS, credentials, proxy), as for amtool; it
    /// applies to both servers, or to the only one with TLS
    #[arg(long = "http.config.file", value_name = "FILE", requires = "follow")]
    http_config_file: Option<PathBuf>,
    /// With --follow: also report differences between the two; add --state to compare notifications
    #[arg(long, requires = "follow")]
    compare: bool,
    /// With --follow: stop after this time
    #[arg(long = "for", value_name = "DURATION", requires = "follow", value_parser = flag_duration)]
    duration: Option<Duration>,
    /// With --follow: the time between two polls
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = flag_duration)]
    every: Duration,
    /// With --compare: the format of the verdict
    #[arg(short, long, value_name = "FORMAT", default_value = "simple", value_parser = ["simple", "json"])]
    output: String,
}

impl Flags {
    pub(super) fn is_given(&self) -> bool {
        self.follow.is_some()
    }
}

/// Runs until a signal or the end of `--for`. `state` is Alertmanager's storage directory.
pub(super) fn run(flags: &Flags, state: Option<&Path>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.map_err(|error| error.to_string());

    match result.and_then(|runtime| runtime.block_on(follow(flags, state))) {
        Ok(code) => code,
        Err(text) => fail(&format!("tocsin migrate: error: {text}\n")),
    }
}

async fn follow(flags: &Flags, state: Option<&Path>) -> Result<ExitCode, String> {
    let follower = Follower::connect(flags).await?;
    let every = flags.every.max(INTERVAL_MIN);
    let mut comparison = flags.compare.then(|| Comparison::new(every, state)).transpose()?;

    let listen =
        |kind| signal(kind).map_err(|error| format!("cannot install signal handlers: {error}"));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    follower.say(&format!(
        "copying silences from {} to {} every {}; press Ctrl-C to stop",
        follower.old.name(),
        follower.new.name(),
        format_duration(every)
    ));

    tokio::select! {
        () = follower.poll(every, comparison.as_mut()) => {}
        () = tokio::time::sleep(flags.duration.unwrap_or(Duration::MAX)) => {}
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }

    let Some(verdict) = comparison.map(Comparison::finish) else { return Ok(ExitCode::SUCCESS) };
    super::say(&if follower.is_json { verdict.json() } else { verdict.text() });
    Ok(verdict.exit_code())
}

struct Follower {
    old: Server,
    new: Server,
    /// Standard output is reserved for the verdict.
    is_json: bool,
}

impl Follower {
    /// The new server must keep annotations, or each poll would make another copy of a silence.
    async fn connect(flags: &Flags) -> Result<Self, String> {
        let config = flags.http_config_file.as_deref().map(client::load).transpose()?;
        let urls = [flags.follow.as_deref().unwrap_or_default(), &flags.to];

        // Credentials for a server with TLS must not go to the other server in plain text.
        let has_tls = |url: &str| url.to_ascii_lowercase().starts_with("https:");
        let connect = |url| {
            let applies = has_tls(url) || !urls.into_iter().any(has_tls);
            Server::new(url, &config.clone().filter(|_| applies).unwrap_or_default())
        };
        let old = connect(urls[0])?;
        let new = connect(urls[1])?;

        old.get::<Value>("status").await?;
        let status: Value = new.get("status").await?;
        let version = status["versionInfo"]["version"].as_str().unwrap_or("");
        if !version.contains("+tocsin.") {
            return Err(format!(
                "--to must be a Tocsin node, but {} reports version {version}",
                new.name()
            ));
        }
        Ok(Self { old, new, is_json: flags.output == "json" })
    }

    /// Never ends. A downtime of either side is reported and waited out.
    async fn poll(&self, every: Duration, mut comparison: Option<&mut Comparison>) {
        loop {
            let mut result = self.copy_silences().await;
            if let Some(comparison) = &mut comparison {
                result = comparison.poll(self, result).await;
            }

            if let Err(error) = result {
                self.say(&format!("warning: {error}"));
            }
            tokio::time::sleep(every).await;
        }
    }

    fn say(&self, text: &str) {
        if self.is_json { crate::say(&format!("{}\n", printable(text))) } else { super::say(text) }
    }
}
