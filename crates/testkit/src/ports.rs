//! Allocates ports for test processes that need a port in advance or reuse it after a restart.
//!
//! The kernel can reassign a released ephemeral port to any socket at any time, so these ports are taken from below the
//! ephemeral range.

use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, bail};

/// The file in which Linux publishes the ephemeral port range.
const EPHEMERAL_RANGE_FILE: &str = "/proc/sys/net/ipv4/ip_local_port_range";
/// Start of the ephemeral range if that file cannot be read.
const DEFAULT_EPHEMERAL_START: u16 = 32_768;
/// Size of the allocation range.
const COUNT: u16 = 12_000;
/// The first unprivileged port.
const UNPRIVILEGED: u16 = 1024;

/// Allocation counter. It starts at a random offset, so concurrent processes rarely collide.
static NEXT: LazyLock<AtomicUsize> =
    LazyLock::new(|| AtomicUsize::new(usize::try_from(RandomState::new().hash_one(0)).unwrap_or_default() >> 1));

/// Returns free loopback ports. A port is not reused until the allocation range wraps around.
///
/// # Errors
/// Fails if every port in the range is in use.
pub fn unused<const N: usize>() -> Result<[u16; N]> {
    let end = std::fs::read_to_string(EPHEMERAL_RANGE_FILE)
        .ok()
        .and_then(|text| text.split_whitespace().next()?.parse().ok());
    let end = end.unwrap_or(DEFAULT_EPHEMERAL_START).max(UNPRIVILEGED + COUNT);
    let mut ports = [0; N];
    for port in &mut ports {
        *port = unused_below(end)?;
    }
    Ok(ports)
}

fn unused_below(end: u16) -> Result<u16> {
    for _ in 0..COUNT {
        let offset = NEXT.fetch_add(1, Ordering::Relaxed) % usize::from(COUNT);
        let port = end - COUNT + u16::try_from(offset)?;
        if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return Ok(port);
        }
    }
    bail!("all loopback ports from {} to {end} are in use", end - COUNT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_distinct_and_not_ephemeral() {
        let [first, second] = unused().unwrap();
        assert_ne!(first, second);
        let ephemeral = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().port();
        assert!(
            first < ephemeral && second < ephemeral,
            "ephemeral port {ephemeral} is not above {first} and {second}"
        );
    }

    #[test]
    fn skips_ports_in_use() {
        let [port] = unused().unwrap();
        let _held = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        let allocated: Vec<u16> = (0..COUNT).filter_map(|_| unused_below(port + 1).ok()).collect();
        assert!(
            allocated.len() > usize::from(COUNT) / 2 && !allocated.contains(&port),
            "{port} of {}",
            allocated.len()
        );
    }
}
