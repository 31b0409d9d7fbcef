//! The default locations of the data directory and the admin kubeconfig.

use std::env;
use std::path::{Path, PathBuf};

/// Returns `allot` under `$XDG_DATA_HOME`, or under the operating system's default data directory.
pub(crate) fn default_data_dir() -> Option<PathBuf> {
    let set = |name: &str| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let base = set("XDG_DATA_HOME").or_else(|| {
        let home = env::home_dir()?;
        Some(if cfg!(target_os = "macos") {
            home.join("Library/Application Support")
        } else {
            home.join(".local/share")
        })
    })?;
    Some(base.join("allot"))
}

/// Returns the path of the admin kubeconfig in a data directory.
pub(crate) fn kubeconfig(data_dir: &Path) -> PathBuf {
    data_dir.join("kubeconfig")
}
