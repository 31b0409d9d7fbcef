//! Reads a process's memory from `/proc`.

use anyhow::{Context as _, Result};

/// Returns a process's resident memory in KiB.
pub(crate) fn resident(pid: u32) -> Result<u64> {
    status_field(pid, "VmRSS:")
}

pub(crate) fn status_field(pid: u32, field: &str) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next()?.parse().ok());
    value.with_context(|| format!("the process status has no number for {field}"))
}

/// Returns a process's highest resident memory so far in KiB.
pub(crate) fn peak_resident(pid: u32) -> Result<u64> {
    status_field(pid, "VmHWM:")
}
