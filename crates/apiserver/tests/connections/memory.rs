//! Measures the peak memory of the whole process. [`super::TestServer`] ensures that tests run serially.

/// The memory budget of a test in bytes, about three times the actual use. Without the limit under test, use would be
/// at least twice the budget, and usually a gigabyte.
pub(super) const MEMORY_BUDGET: usize = 96 * 1024 * 1024;

/// A measurement of the growth in peak resident memory.
pub(super) struct Memory {
    before: usize,
}

impl Memory {
    pub(super) fn now() -> Memory {
        // Reset the peak (proc(5)).
        std::fs::write("/proc/self/clear_refs", "5").expect("a process can reset its own peak");
        Memory { before: process_status("VmRSS:") }
    }

    /// Returns the peak growth in bytes, including memory that has since been freed.
    pub(super) fn peak_growth(&self) -> usize {
        process_status("VmHWM:").saturating_sub(self.before)
    }
}

/// Reads a field of `/proc/self/status`, in bytes.
fn process_status(name: &str) -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("procfs is mounted");
    let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("a line of that name");
    let kibibytes: usize = line.trim().strip_suffix(" kB").and_then(|text| text.parse().ok()).expect("a number");
    kibibytes * 1024
}

#[tokio::test]
async fn peak_includes_freed_memory() {
    const BYTES: usize = 200 * 1024 * 1024;
    let _guard = super::SERIAL.lock().await;
    let memory = Memory::now();
    drop(std::hint::black_box(vec![1_u8; BYTES]));
    // The kernel updates its page counters in batches.
    assert!((BYTES / 8 * 7..BYTES * 2).contains(&memory.peak_growth()), "{} bytes", memory.peak_growth());
    let memory = Memory::now();
    assert!(memory.peak_growth() < BYTES / 2, "the peak must reset: {} bytes", memory.peak_growth());
}
