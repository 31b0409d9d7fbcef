//! Reads release payloads from directories, archives and registries.
//!
//! Every source yields the payload's files in memory. No archive entry is ever written to disk.

mod challenge;
mod credentials;
mod digest;
mod directory;
mod docker_archive;
mod files;
mod image;
mod layers;
mod layout;
mod loader;
mod reference;
mod registry;
mod tar_file;
mod zstd;

pub use directory::skipped_directories;
pub use loader::{Loader, is_local};
