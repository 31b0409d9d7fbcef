//! Builds what a release consists of: the crates, a binary archive and a container image.

pub(crate) mod archive;
pub(crate) mod contents;
pub(crate) mod dist;
pub(crate) mod image;
pub(crate) mod layout;
pub(crate) mod package;

/// The version that all crates of the workspace share.
const VERSION: &str = env!("CARGO_PKG_VERSION");
