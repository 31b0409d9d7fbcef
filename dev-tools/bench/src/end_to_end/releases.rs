//! The earlier releases that some benchmarks run. `cargo xtask bench` builds them.

use std::path::PathBuf;

#[derive(Clone, Copy)]
pub(super) struct Release {
    pub(super) name: &'static str,
    /// The variable with the path of its `allot`.
    variable: &'static str,
}

pub(super) const V0_3: Release = Release { name: "0.3", variable: "ALLOT_RELEASE_0_3" };
pub(super) const V0_4: Release = Release { name: "0.4", variable: "ALLOT_RELEASE_0_4" };
pub(super) const V0_5: Release = Release { name: "0.5", variable: "ALLOT_RELEASE_0_5" };

impl Release {
    pub(super) fn binary(self) -> Option<PathBuf> {
        std::env::var_os(self.variable).map(PathBuf::from)
    }

    /// Returns the name under which a row shows the release.
    pub(super) fn title(self) -> String {
        format!("release {}", self.name)
    }
}
