//! The defaults that follow from the memory of the machine or container. They grow up to 1 GiB.

use std::sync::LazyLock;

use tocsin_service::capacity;

/// The buffers of a request in progress.
const CONNECTION_BYTES: u64 = 128 << 10;
const COUNTED_MAX_BYTES: u64 = 1 << 30;

/// Read once, because a reload runs on an event loop, and perhaps in a chroot.
static MEMORY_BYTES: LazyLock<u64> = LazyLock::new(|| capacity::memory_limit().bytes as u64);

pub(super) fn default_maxconn() -> u32 {
    maxconn(*MEMORY_BYTES)
}

pub(super) fn default_alerts_bytes() -> u64 {
    alerts_bytes(*MEMORY_BYTES)
}

/// Connections get half of the memory.
fn maxconn(memory_bytes: u64) -> u32 {
    let connections = memory_bytes.min(COUNTED_MAX_BYTES) / 2 / CONNECTION_BYTES;

    u32::try_from(connections).unwrap_or(u32::MAX).max(1)
}

/// The bodies of posts get a quarter.
fn alerts_bytes(memory_bytes: u64) -> u64 {
    memory_bytes.min(COUNTED_MAX_BYTES) / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_container_lowers_the_defaults() {
        let defaults = |mib: u64| (maxconn(mib << 20), alerts_bytes(mib << 20) >> 20);

        assert_eq!(defaults(128), (512, 32));
        assert_eq!(defaults(1024), (4096, 256));
        assert_eq!(defaults(65_536), (4096, 256));
    }
}
