//! One log line for one event, on standard error, in Alertmanager's logfmt or JSON form.
//! Knows tracing's events and nothing of what they mean.

mod line;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use jiff::tz::TimeZone;
use tocsin_service::clock::local_zone;
use tocsin_service::log::{self, Priority};
use tocsin_service::systemd;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use line::Pairs;

/// How lines look: `--log.format`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// `time=… level=INFO source=… msg="…" key=value`.
    #[default]
    Logfmt,
    /// One JSON object per line with the same keys.
    Json,
}

/// From which severity on lines are written: `--log.level`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Threshold {
    /// Every batch and request.
    Debug,
    /// State changes.
    #[default]
    Info,
    /// Recoverable problems.
    Warn,
    /// Problems that need attention.
    Error,
}

/// The message of the line that says why a node has ended.
pub(crate) const EXIT_MESSAGE: &str = "alertmanager exited with error";

/// A panic may end the process at once, so its message gets a moment to be written.
const PANIC_WAIT_MAX: Duration = Duration::from_millis(100);

/// Whether standard error is written through [`log::STDERR`].
static IS_QUEUED: AtomicBool = AtomicBool::new(false);

/// Waits for the queued lines when dropped, also during a panic.
pub(crate) struct FlushAtExit;

impl Drop for FlushAtExit {
    fn drop(&mut self) {
        log::STDERR.flush(log::EXIT_WAIT_MAX);
    }
}

/// As [`start`], for a node or balancer: no thread waits for the log's reader. The service starts
/// the queue's writer.
pub(crate) fn start_queued(format: Format, threshold: Threshold) -> FlushAtExit {
    IS_QUEUED.store(true, Relaxed);
    start(format, threshold);

    std::panic::set_hook(Box::new(|panic| {
        let thread = std::thread::current();
        let mut text = format!("thread '{}' {panic}\n", thread.name().unwrap_or("<unnamed>"));
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            let _infallible = write!(text, "{backtrace}");
        }

        write(&text, Priority::Fatal);
        if !log::STDERR.is_in_trouble() {
            log::STDERR.flush(PANIC_WAIT_MAX);
        }
    }));
    FlushAtExit
}

/// Writes whole lines to standard error.
pub(crate) fn write(lines: &str, priority: Priority) {
    if IS_QUEUED.load(Relaxed) {
        log::STDERR.push(lines, priority);
    } else {
        let _unwritable = std::io::stderr().lock().write_all(lines.as_bytes());
    }
}

/// Starts logging for the whole process; a second call changes nothing.
pub(crate) fn start(format: Format, threshold: Threshold) {
    let ours = match threshold {
        Threshold::Debug => LevelFilter::DEBUG,
        Threshold::Info => LevelFilter::INFO,
        Threshold::Warn => LevelFilter::WARN,
        Threshold::Error => LevelFilter::ERROR,
    };
    let journal = systemd::is_journal(std::io::stderr());
    let layer = Lines { format, ours, journal };
    let _already_started = tracing_subscriber::registry().with(layer).try_init();
}

struct Lines {
    format: Format,
    ours: LevelFilter,
    /// The journal takes a severity before each line, for `journalctl -p warning`.
    journal: bool,
}

impl Lines {
    /// Libraries speak only when they have an error: what they warn of, our own lines say better.
    fn wants(&self, metadata: &Metadata<'_>) -> bool {
        let limit = if metadata.target().starts_with("tocsin") {
            self.ours
        } else {
            LevelFilter::ERROR.min(self.ours)
        };
        *metadata.level() <= limit
    }
}

impl<S: Subscriber> Layer<S> for Lines {
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        self.wants(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.ours)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut fields = Fields { message: String::new(), rest: Vec::new() };
        event.record(&mut fields);

        let mut line = line(event.metadata(), &fields, self.format, &local_zone());
        if self.journal {
            line.insert_str(0, severity(*event.metadata().level()));
        }
        write(&line, fields.priority());
    }
}

fn line(metadata: &Metadata<'_>, fields: &Fields, format: Format, zone: &TimeZone) -> String {
    #[expect(clippy::disallowed_methods, reason = "a log line's time is the machine's")]
    let now = std::time::SystemTime::now();
    let now = jiff::Timestamp::try_from(now).unwrap_or_default().to_zoned_datetime(zone.clone());
    let file = metadata.file().unwrap_or("?").rsplit('/').next().unwrap_or("?");
    let mut pairs = Pairs::new(format == Format::Json);
    let decimals = if format == Format::Json { 9 } else { 3 };
    pairs.add(
        "time",
        &now.strftime(&format!("%Y-%m-%dT%H:%M:%S.%{decimals}f%:z"))
            .to_string()
            .replace("+00:00", "Z"),
    );
    pairs.add("level", level_name(*metadata.level()));
    pairs.add("source", &format!("{file}:{}", metadata.line().unwrap_or(0)));
    pairs.add("msg", &fields.message);
    let named = fields.rest.iter().any(|field| field.key == "component");
    if let Some(component) = component(metadata.target()).filter(|_| !named) {
        pairs.add("component", component);
    }
    for LogField { key, text, is_bare } in &fields.rest {
        pairs.add_as(key, text, *is_bare);
    }
    pairs.finish()
}

fn level_name(level: Level) -> &'static str {
    match level {
        Level::ERROR => "ERROR",
        Level::WARN => "WARN",
        Level::INFO => "INFO",
        _ => "DEBUG",
    }
}

/// Makes the journal show the next line as an error.
pub(crate) fn error_prefix() -> &'static str {
    if systemd::is_journal(std::io::stderr()) { severity(Level::ERROR) } else { "" }
}

/// As the kernel numbers them, `sd-daemon(3)`.
fn severity(level: Level) -> &'static str {
    match level {
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        Level::INFO => "<6>",
        _ => "<7>",
    }
}

/// The subsystem's name as Alertmanager's log calls it, by the module that speaks.
fn component(target: &str) -> Option<&'static str> {
    let parts: Vec<&str> = target.split("::").collect();
    match parts.as_slice() {
        ["tocsin_cluster", ..] => Some("cluster"),
        ["tocsin_lb", ..] => Some("lb"),
        ["tocsin_node", "api", ..] => Some("api"),
        ["tocsin_node", "config", ..] => Some("configuration"),
        ["tocsin_node", "engine" | "notify", ..] => Some("dispatcher"),
        _ => None,
    }
}

struct Fields {
    message: String,
    rest: Vec<LogField>,
}

struct LogField {
    key: &'static str,
    text: String,
    /// A number or a boolean.
    is_bare: bool,
}

impl Fields {
    fn priority(&self) -> Priority {
        if self.message == EXIT_MESSAGE {
            return Priority::Fatal;
        }

        let is_audit = |field: &LogField| field.key == "component" && field.text == "audit";
        if self.rest.iter().any(is_audit) { Priority::Audit } else { Priority::Ordinary }
    }

    fn put(&mut self, field: &Field, text: String) {
        if field.name() == "message" {
            self.message = text;
        } else {
            self.rest.push(LogField { key: field.name(), text, is_bare: false });
        }
    }

    fn put_bare(&mut self, field: &Field, value: impl ToString) {
        self.rest.push(LogField { key: field.name(), text: value.to_string(), is_bare: true });
    }
}

impl Visit for Fields {
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put_bare(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put_bare(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put_bare(field, value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value.to_owned());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        self.put(field, format!("{value:?}"));
    }

    fn record_error(&mut self, field: &Field, value: &(dyn std::error::Error + 'static)) {
        let mut text = value.to_string();
        let mut cause = value.source();
        while let Some(error) = cause {
            let _infallible = write!(text, ": {error}");
            cause = error.source();
        }
        self.put(field, text);
    }
}
