//! `tocsin doctor`: prints the health report of a cluster. Shares amtool's settings and console.

mod fetch;
mod text;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde_json::json;
use tocsin_service::clock::{Clock as _, SystemClock};
use tocsin_service::health::Verdict;

use super::cli::{existing_file, positive};
use super::console::Console;
use super::failure::Failure;
use super::settings;
use fetch::Diagnosis;

/// The flags of `tocsin doctor`.
#[derive(Debug, Args)]
#[group(skip)]
#[command(after_help = "\
The exit code is 0 if the cluster is healthy, and 1 if it is unhealthy or its health is unknown.
The defaults `alertmanager.url` and `http.config.file` of amtool's config.yml apply.

Examples:
  tocsin doctor
  tocsin doctor http://balancer.example:8404
  tocsin doctor https://alerts.example --http.config.file=login.yml -o json > report.json")]
pub(crate) struct Flags {
    /// A node, a balancer or its stats port; by default this host's balancer or node
    url: Option<String>,
    /// Output format
    #[arg(long, short, value_name = "FORMAT", default_value = "simple", value_enum)]
    output: Format,
    /// File with settings for HTTP (TLS, credentials, proxy), as for amtool
    #[arg(long = "http.config.file", value_name = "FILE", value_parser = existing_file)]
    http_config_file: Option<PathBuf>,
    /// Time limit of each request
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = positive)]
    timeout: Duration,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// Findings, nodes and the verdict
    Simple,
    /// Everything that a bug report needs, without secrets
    Json,
}

pub(crate) fn run(flags: &Flags) -> ExitCode {
    let console = Console::new();

    match examine(flags, &console) {
        Ok(Verdict::Healthy) => ExitCode::SUCCESS,
        Ok(_) | Err(Failure::Told) => ExitCode::FAILURE,
        Err(Failure::Why(why)) => {
            console.tell(&format!("tocsin doctor: error: {why}"));
            ExitCode::FAILURE
        }
    }
}

fn examine(flags: &Flags, console: &Console) -> Result<Verdict, Failure> {
    let defaults = settings::load(console)?;
    let default = |name: &str| {
        let setting = defaults.iter().find(|setting| setting.name == name)?;
        Some(setting.value.as_str()).filter(|value| !value.is_empty())
    };
    let url = flags.url.as_deref().or(default("alertmanager.url"));
    let file = flags.http_config_file.as_deref().or(default("http.config.file").map(Path::new));

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let diagnosis =
        runtime.map_err(Failure::why)?.block_on(fetch::diagnose(url, file, flags.timeout))?;

    console.print(&match flags.output {
        Format::Simple => text::render(&diagnosis),
        Format::Json => bug_report(&diagnosis),
    })?;
    Ok(diagnosis.report.verdict)
}

fn bug_report(diagnosis: &Diagnosis) -> String {
    let mut document = json!(diagnosis.report);
    document["doctor"] = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "revision": tocsin_service::revision::get(),
        "url": diagnosis.source,
        "at": SystemClock.now().to_string(),
    });
    format!("{document:#}\n")
}
