//! Locates third-party test data, which is not part of this repository.

use std::io::Write as _;
use std::path::PathBuf;

const VARIABLE: &str = "ALLOTMENT_TEST_DATA";
const DEFAULT_DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../shared/data");

/// Returns a path under `$ALLOTMENT_TEST_DATA`, or under `shared/data` next to the repository. If it does not exist,
/// reports that the test is skipped.
pub fn find(name: &str) -> Option<PathBuf> {
    let path = PathBuf::from(std::env::var_os(VARIABLE).unwrap_or_else(|| DEFAULT_DIRECTORY.into())).join(name);
    if path.exists() {
        return Some(path);
    }
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("test");
    // The test runner hides `eprintln!` for passing tests.
    let _ = writeln!(std::io::stderr(), "skipping {test}: set {VARIABLE} to a directory that contains {name}");
    None
}
