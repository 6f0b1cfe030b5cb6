//! Memory, CPU time and descriptors of this process, by the names of Prometheus' client libraries.

use std::{fs, sync::Arc};

use jiff::Timestamp;
use tocsin_service::log;
use tocsin_service::metrics::{Counter, FloatCounter, Gauge, Registry};

use super::float;

pub(super) struct ProcessMetrics {
    cpu: Arc<FloatCounter>,
    resident: Arc<Gauge>,
    virtual_size: Arc<Gauge>,
    virtual_max: Arc<Gauge>,
    descriptors: Arc<Gauge>,
    descriptors_max: Arc<Gauge>,
    received: Arc<FloatCounter>,
    transmitted: Arc<FloatCounter>,
    start: Arc<Gauge>,
    dropped_log_lines: Arc<Counter>,
}

impl ProcessMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            cpu: registry.float_counter(
                "process_cpu_seconds_total",
                "Total user and system CPU time spent in seconds.",
            ),
            resident: registry
                .gauge("process_resident_memory_bytes", "Resident memory size in bytes."),
            virtual_size: registry
                .gauge("process_virtual_memory_bytes", "Virtual memory size in bytes."),
            virtual_max: registry.gauge(
                "process_virtual_memory_max_bytes",
                "Maximum amount of virtual memory available in bytes.",
            ),
            descriptors: registry.gauge("process_open_fds", "Number of open file descriptors."),
            descriptors_max: registry
                .gauge("process_max_fds", "Maximum number of open file descriptors."),
            received: registry.float_counter(
                "process_network_receive_bytes_total",
                "Bytes that the process's network namespace has received.",
            ),
            transmitted: registry.float_counter(
                "process_network_transmit_bytes_total",
                "Bytes that the process's network namespace has sent.",
            ),
            start: registry.gauge(
                "process_start_time_seconds",
                "Start time of the process since unix epoch in seconds.",
            ),
            dropped_log_lines: registry.counter(
                "tocsin_log_lines_dropped_total",
                "Log lines that were lost because standard error was blocked or failed.",
            ),
        }
    }

    /// Values that cannot be read keep the last one.
    pub(super) fn show(&self, started_at: Timestamp) {
        self.dropped_log_lines.add(log::STDERR.dropped() - self.dropped_log_lines.get());

        #[expect(clippy::cast_precision_loss, reason = "milliseconds fit for 285,000 years")]
        self.start.set(started_at.as_millisecond() as f64 / 1000.0);
        if let Some(stat) = fs::read_to_string("/proc/self/stat").ok().and_then(|text| stat(&text))
        {
            let ticks = float(rustix::param::clock_ticks_per_second());
            self.cpu.set(float(stat.cpu_ticks) / ticks);
            self.virtual_size.set(float(stat.virtual_bytes));
            self.resident.set(float(stat.resident_pages * rustix::param::page_size() as u64));
        }
        if let Ok(open) = fs::read_dir("/proc/self/fd") {
            // One of them is the directory itself.
            self.descriptors.set(float((open.count() as u64).saturating_sub(1)));
        }

        let netstat = fs::read_to_string("/proc/self/net/netstat").unwrap_or_default();
        for (counter, name) in [(&self.received, "InOctets"), (&self.transmitted, "OutOctets")] {
            if let Some(bytes) = ip_counter(&netstat, name) {
                counter.set(float(bytes));
            }
        }

        let limit = rustix::process::getrlimit(rustix::process::Resource::As);
        // Go shows no limit as the largest number.
        self.virtual_max.set(float(limit.current.unwrap_or(u64::MAX)));
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
        if let Some(most) = limit.current {
            self.descriptors_max.set(float(most));
        }
    }
}

struct Stat {
    cpu_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

/// Reads `/proc/PID/stat`: the fields after the name, which is in brackets and may hold any characters.
fn stat(text: &str) -> Option<Stat> {
    let (_, rest) = text.rsplit_once(')')?;
    let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    Some(Stat {
        cpu_ticks: field(14)? + field(15)?,
        virtual_bytes: field(23)?,
        resident_pages: field(24)?,
    })
}

/// Reads `/proc/PID/net/netstat`, in which a line of values follows each line of names.
fn ip_counter(netstat: &str, name: &str) -> Option<u64> {
    let mut lines = netstat.lines().filter(|line| line.starts_with("IpExt:"));
    let index = lines.next()?.split(' ').position(|word| word == name)?;

    lines.next()?.split(' ').nth(index)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_counter_is_found_by_its_name() {
        let text = "TcpExt: A\nTcpExt: 1\nIpExt: InOctets OutOctets\nIpExt: 20 30\n";
        assert_eq!([ip_counter(text, "OutOctets"), ip_counter(text, "A")], [Some(30), None]);
    }

    #[test]
    fn stat_is_read_behind_any_name() {
        let text = "7 (a) b (c) S 1 7 7 0 -1 4194304 100 0 0 0 250 50 0 0 20 0 1 0 99 8192 3 18";
        let stat = stat(text).unwrap();
        assert_eq!((stat.cpu_ticks, stat.virtual_bytes, stat.resident_pages), (300, 8192, 3));
    }
}
