//! Locates third-party test data, which is not part of this repository.

use std::path::PathBuf;

const VARIABLE: &str = "ALLOTMENT_TEST_DATA";
const DEFAULT_DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../shared/data");

/// Returns `$ALLOTMENT_TEST_DATA`, or `shared/data` next to the repository. The directory may not exist.
pub fn dir() -> PathBuf {
    PathBuf::from(std::env::var_os(VARIABLE).unwrap_or_else(|| DEFAULT_DIRECTORY.into()))
}

/// Returns a path under [`dir`]. If it does not exist, reports that the test is skipped.
pub fn find(name: &str) -> Option<PathBuf> {
    let dir = dir();
    let path = dir.join(name);
    if path.exists() {
        return Some(path);
    }
    // CI accepts only the second reason, so a misspelled name cannot disable a test.
    if dir.exists() {
        crate::skip(&format!("{} does not exist", path.display()));
    } else {
        crate::skip(&format!("the third-party test data is missing; set {VARIABLE} to its directory"));
    }
    None
}
