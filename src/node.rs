//! `tocsin node`: binds what the flags name, then hands over to the node and waits for a signal.

use std::net::{TcpListener, ToSocketAddrs as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use tocsin_node::NodeError;
use tocsin_node::engine::ReloadError;
use tocsin_node::options::Options;
use tocsin_service::clock::{SystemClock, local_zone};
use tocsin_service::listen::{is_everywhere, listen, listen_everywhere};
use tocsin_service::{host, log, memory};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use crate::cli::NodeFlags;
use crate::{causes, fail, logging, say};

/// Runs a node until it is told to stop.
pub(crate) fn run(flags: &NodeFlags) -> ExitCode {
    let _flush = if flags.config_check {
        logging::start(flags.log_format, flags.log_level);
        None
    } else {
        Some(logging::start_queued(flags.log_format, flags.log_level))
    };

    let features = match flags.features() {
        Ok(features) => features,
        Err(err) => {
            error!(%err, "error parsing the feature flag list");
            return ExitCode::FAILURE;
        }
    };
    let options = match flags.options(features) {
        Ok(options) => options,
        Err(text) => return fail(&format!("tocsin: error: {text}\n")),
    };
    if flags.config_check {
        return check(&options);
    }
    info!(version = tocsin_node::VERSION, "Starting Alertmanager");
    info!(budget = %options.memory, "memory is limited");
    for feature in flags.feature_names() {
        warn!(feature, "feature enabled by flag");
    }
    if rustix::process::geteuid().is_root() {
        warn!("running as root, which nothing here needs: any user will do");
    }
    match serve(options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(text) => {
            error!(err = text, "{}", logging::EXIT_MESSAGE);
            ExitCode::FAILURE
        }
    }
}

/// Loads the configuration, and what the nodes know each other by, as the node would, and tells all that is wrong with it.
fn check(options: &Options) -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("cannot start threads: {error}\n")),
    };
    let loaded = runtime.block_on(tocsin_node::check(options, Arc::new(SystemClock)));
    match loaded {
        Ok(()) => {
            let unreadable = crate::migrate::files::unreadable(&options.config_file);
            // These names are as written, with their variables.
            for why in
                unreadable.iter().filter(|why| !(options.config_expand_env && why.contains("${")))
            {
                say(&format!("warning: {why}\n"));
            }
            say(&format!("{}: good\n", options.config_file.display()));
            ExitCode::SUCCESS
        }
        Err(NodeError::Config(ReloadError::Config(mistakes))) => fail(&format!("{mistakes}\n")),
        Err(error) => fail(&format!("{}\n", causes(&error))),
    }
}

fn serve(options: Options) -> Result<(), String> {
    log::STDERR.start_writer().map_err(|error| format!("cannot start threads: {error}"))?;
    host::reserve_threads();
    let _read_before_any_loop_runs = local_zone();

    // One thread: two would spend their time on waking each other. What takes long is done apart.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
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
        tocsin_node::run(options, listeners, Arc::new(SystemClock), stop).await.map_err(|error| {
            tell_mistakes(&error);
            causes(&error)
        })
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

/// All mistakes of the configuration with the lines they are in; the log has the first and a count.
fn tell_mistakes(error: &NodeError) {
    if let NodeError::Config(ReloadError::Config(mistakes)) = error {
        say(&format!("{mistakes}\n"));
    }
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

/// Binds one `host:port`. As in Go, no host and `0.0.0.0` mean all addresses of both families.
fn bind(address: &str) -> Result<TcpListener, String> {
    let wrong = |error: &dyn std::fmt::Display| format!("listen tcp {address}: {error}");
    if address.starts_with("vsock:") {
        return Err(wrong(&"vsock is not supported, use a TCP address"));
    }
    let (host, port) = address.rsplit_once(':').ok_or_else(|| wrong(&"missing port in address"))?;
    let number: u16 = port.parse().map_err(|_| wrong(&format!("{port:?} is not a port number")))?;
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
