//! `tocsin node`: binds what the flags name, then hands over to the node and waits for a signal.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::{TcpListener, ToSocketAddrs as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use tocsin_node::engine::ReloadError;
use tocsin_node::options::Options;
use tocsin_node::{CheckReport, NodeError};
use tocsin_service::clock::{SystemClock, local_zone};
use tocsin_service::listen::{is_everywhere, listen, listen_everywhere};
use tocsin_service::mistake::Code;
use tocsin_service::{host, log, memory};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::cli::{NodeFlags, has_unused_data_mount};
use crate::{causes, fail, logging, say};

/// Runs a node until it is told to stop.
pub(crate) fn run(flags: &NodeFlags) -> ExitCode {
    if flags.config_check {
        logging::start(flags.log_format, flags.log_level);
        return check(flags).print();
    }

    let _flush = logging::start_queued(flags.log_format, flags.log_level);
    let Ok(options) = options(flags) else { return ExitCode::FAILURE };

    info!(version = tocsin_node::VERSION, "Starting Alertmanager");
    let [config_file, storage_path] = [&options.config_file, &options.storage_path]
        .map(|path| std::path::absolute(path).unwrap_or_else(|_| path.clone()));
    info!(config_file = %config_file.display(), storage_path = %storage_path.display(), "paths in use");
    if has_unused_data_mount(&storage_path) {
        warn!(
            storage_path = %storage_path.display(),
            "the mount at /data does not hold the node's data; to keep the data when the container \
             is removed, make sure that the storage path is on a volume"
        );
    }

    info!(budget = %options.memory, "memory budget in use");
    for feature in flags.feature_names() {
        warn!(feature, "feature enabled by flag");
    }
    if rustix::process::geteuid().is_root() {
        warn!("running as root is unnecessary; use an unprivileged user");
    }
    match serve(options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(text) => {
            error!(err = text, "{}", logging::EXIT_MESSAGE);
            ExitCode::FAILURE
        }
    }
}

/// Prints the error.
fn options(flags: &NodeFlags) -> Result<Options, ExitCode> {
    let features = flags.features().map_err(|err| {
        error!(%err, "error parsing the feature flag list");
        ExitCode::FAILURE
    })?;
    flags.options(features).map_err(|text| fail(&format!("tocsin: error: {text}\n")))
}

/// The result of `--config.check`, for programs.
#[derive(Default)]
pub(crate) struct Verdict {
    pub(crate) errors: BTreeSet<Code>,
    pub(crate) warnings: BTreeSet<Code>,
}

impl Verdict {
    fn refuse(&mut self, text: &str, codes: impl IntoIterator<Item = Code>) {
        let _failure = fail(&format!("{text}\n"));
        self.errors.extend(codes);
    }

    fn print(&self) -> ExitCode {
        for (level, codes) in [("error", &self.errors), ("warning", &self.warnings)] {
            for code in codes {
                let _closed_pipe = writeln!(std::io::stdout(), "{level}={}", code.as_str());
            }
        }

        if self.errors.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}

/// Runs the start's validation, and prints the texts of errors and warnings to standard error.
pub(crate) fn check(flags: &NodeFlags) -> Verdict {
    let Ok(options) = options(flags) else {
        return Verdict { errors: [Code::Other].into(), ..Verdict::default() };
    };

    let report = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(tocsin_node::check(&options, Arc::new(SystemClock))),
        Err(error) => {
            CheckReport { errors: vec![NodeError::Thread(error)], warnings: BTreeSet::new() }
        }
    };

    let mut verdict = Verdict { warnings: report.warnings, ..Verdict::default() };
    for error in &report.errors {
        let text = match error {
            NodeError::Config(ReloadError::Config(mistakes)) => mistakes.to_string(),
            error => causes(error),
        };
        verdict.refuse(&text, error.codes());
    }

    let addresses = options.web_listen_addresses.iter().filter(|_| !options.web_systemd_socket);
    for text in addresses.filter_map(|address| split_address(address).err()) {
        verdict.refuse(&format!("--web.listen-address: {text}"), [Code::Other]);
    }

    if verdict.errors.is_empty() {
        warn_of_template_files(&options, &mut verdict.warnings);
        say(&format!("{}: good\n", options.config_file.display()));
    }
    verdict
}

fn warn_of_template_files(options: &Options, warnings: &mut BTreeSet<Code>) {
    let unreadable = crate::migrate::files::unreadable(&options.config_file);

    // These names are as written, with their variables.
    for why in unreadable.iter().filter(|why| !(options.config_expand_env && why.contains("${"))) {
        say(&format!("warning: {why}\n"));

        // The load reports every cause but absence.
        if !warnings.contains(&Code::FileUnreadable) {
            warnings.insert(Code::FileMissing);
        }
    }
}

/// Enough for the pages and large posts that are worked on at a time. Tokio would start a further
/// thread whenever none is idle at that instant, and each thread keeps memory of its own.
const BLOCKING_THREADS_MAX: usize = 10;

fn serve(options: Options) -> Result<(), String> {
    log::STDERR.start_writer().map_err(|error| format!("cannot start threads: {error}"))?;
    host::reserve_threads();
    let _read_before_any_loop_runs = local_zone();

    // One thread: two would spend their time on waking each other. What takes long is done apart.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .enable_all()
        .build()
        .map_err(|error| format!("cannot start threads: {error}"))?;
    let spare_thread = keep_blocking_thread(&runtime);
    raise_descriptors();
    let listeners = listeners(&options)?;
    runtime.spawn(memory::keep_returning());

    let end = runtime.block_on(async {
        let stop = CancellationToken::new();
        watch_signals(stop.clone()).map_err(|error| format!("cannot watch signals: {error}"))?;
        tocsin_node::run(options, listeners, Arc::new(SystemClock), stop)
            .await
            .map_err(|error| exit_text(&error))
    });

    drop(spare_thread);

    // A page that is being built, or a stuck thread, must not keep the process.
    runtime.shutdown_timeout(Duration::from_secs(1));
    end
}

/// Tokio panics if the host refuses a thread for a page while its blocking pool has none. With
/// one, the page is built on the event loop instead. The thread ends when the result is dropped.
fn keep_blocking_thread(runtime: &tokio::runtime::Runtime) -> impl Sized + use<> {
    let (keep, dropped) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || dropped.recv());
    keep
}

/// The error for the last log line. The mistakes of a configuration are printed before that line.
fn exit_text(error: &NodeError) -> String {
    let NodeError::Config(ReloadError::Config(mistakes)) = error else { return causes(error) };

    // A file that cannot be opened has only that one mistake, which fits into the line.
    let file = mistakes.iter().next().map_or("", |first| &first.file);
    if file.is_empty() {
        return causes(error);
    }

    say(&format!("{mistakes}\n"));
    format!("error loading configuration file {file}: see the mistakes above")
}

/// As many open connections as the system allows at all; the soft limit is meant for older programs.
fn raise_descriptors() {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let most = rustix::process::Rlimit { current: limit.maximum, maximum: limit.maximum };
    let _stays_as_it_is = rustix::process::setrlimit(rustix::process::Resource::Nofile, most);
}

/// SIGINT and SIGTERM stop gracefully; SIGHUP is the node's own.
fn watch_signals(stop: CancellationToken) -> std::io::Result<()> {
    let (mut interrupt, mut terminate) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        info!("Received shutdown signal, exiting gracefully...");
        stop.cancel();
    });
    Ok(())
}

fn listeners(options: &Options) -> Result<Vec<TcpListener>, String> {
    if options.web_systemd_socket {
        let passed = tocsin_service::systemd::listeners().map_err(|error| causes(&error))?;
        if passed.is_empty() {
            return Err("no socket activation file descriptors found".to_owned());
        }
        return Ok(passed);
    }
    options.web_listen_addresses.iter().map(|address| bind(address)).collect()
}

fn split_address(address: &str) -> Result<(&str, u16), String> {
    let wrong = |error: &str| format!("listen tcp {address}: {error}");
    if address.starts_with("vsock:") {
        return Err(wrong("vsock is not supported, use a TCP address"));
    }

    let (host, port) = address.rsplit_once(':').ok_or_else(|| wrong("missing port in address"))?;
    let number = port.parse().map_err(|_| wrong(&format!("{port:?} is not a port number")))?;
    Ok((host, number))
}

/// Binds one `host:port`. As in Go, no host and `0.0.0.0` mean all addresses of both families.
fn bind(address: &str) -> Result<TcpListener, String> {
    let wrong = |error: &dyn std::fmt::Display| format!("listen tcp {address}: {error}");
    let (host, number) = split_address(address)?;
    if is_everywhere(host) {
        return listen_everywhere(number).map_err(|error| wrong(&bind_text(&error)));
    }
    let mut addresses = address.to_socket_addrs().map_err(|error| wrong(&error))?;
    let first = addresses.next().ok_or_else(|| wrong(&"the name has no address"))?;
    listen(first).map_err(|error| wrong(&bind_text(&error)))
}

fn bind_text(error: &std::io::Error) -> String {
    match error.kind() {
        std::io::ErrorKind::AddrInUse => "bind: address already in use; stop the other process \
             (`ss -ltnp` shows it), or change --web.listen-address"
            .to_owned(),
        std::io::ErrorKind::PermissionDenied => "bind: permission denied; a port below 1024 in \
             --web.listen-address needs CAP_NET_BIND_SERVICE"
            .to_owned(),
        _ => format!("bind: {error}"),
    }
}
