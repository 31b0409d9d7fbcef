//! Lets a test report that it did not run.
//!
//! Rust's test harness counts a test that returns early as passed. Such a test calls this crate first, which prints a
//! line that `cargo xtask verify` reads. The crate has no dependencies, so the tests of every crate can use it.

pub mod shared_data;

use std::io::Write as _;

/// Starts a line of the form `[skipped] TEST: REASON`.
pub const SKIPPED: &str = "[skipped] ";
/// Starts a line of the form `[other mode] TEST: REASON`.
pub const OTHER_MODE: &str = "[other mode] ";
/// Starts a line of the form `[postponed] TEST: REASON`.
pub const POSTPONED: &str = "[postponed] ";

/// Reports that the current test is skipped. Call it on the test's own thread, which has the test's name.
pub fn skip(reason: &str) {
    report(SKIPPED, reason);
}

/// Reports that the current end-to-end test belongs to the other mode, and runs there.
pub fn other_mode(reason: &str) {
    report(OTHER_MODE, reason);
}

/// Reports that the current test cannot run in this process. The runner then starts it in a new one.
pub fn postpone(reason: &str) {
    report(POSTPONED, reason);
}

fn report(marker: &str, reason: &str) {
    let line = format!("{marker}{}: {reason}\n", std::thread::current().name().unwrap_or("test"));
    // The test harness hides `eprintln!` for passing tests.
    std::io::stderr().write_all(line.as_bytes()).expect("stderr is writable");
}
