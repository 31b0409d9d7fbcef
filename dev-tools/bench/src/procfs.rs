//! Reads a process's memory and state, and the machine's CPU time from `/proc`.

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

/// Returns whether every thread of a process waits for an event.
pub(crate) fn is_asleep(pid: u32) -> Result<bool> {
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        // The thread may have just exited.
        let Ok(stat) = std::fs::read_to_string(thread?.path().join("stat")) else { return Ok(false) };
        let (_, fields) = stat.rsplit_once(") ").context("a thread has no state")?;
        if !fields.starts_with('S') {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the name and the proportional set size in KiB of each process. Processes that share a page divide its size.
pub(crate) fn proportional_sizes() -> Result<Vec<(String, u64)>> {
    let size = |entry: std::fs::DirEntry| {
        entry.file_name().to_str()?.parse::<u32>().ok()?;
        let read = |name| std::fs::read_to_string(entry.path().join(name)).ok();
        let size = read("smaps_rollup")?.split_once("\nPss:")?.1.split_whitespace().next()?.parse().ok()?;
        Some((read("comm")?.trim().to_owned(), size))
    };
    Ok(std::fs::read_dir("/proc")?.flatten().filter_map(size).collect())
}

/// Returns the clock ticks of all cores that the hypervisor has given to other machines, and the total ticks.
pub(crate) fn steal_ticks() -> Result<(u64, u64)> {
    let stat = std::fs::read_to_string("/proc/stat")?;
    // Steal time is the eighth number. The later ones repeat parts of the first two.
    let ticks = stat.split_whitespace().skip(1).take(8).map(str::parse).collect::<Result<Vec<u64>, _>>()?;
    Ok((*ticks.last().context("/proc/stat has no CPU times")?, ticks.iter().sum()))
}
