//! The files that nested control planes and their nodes need on this machine: upstream programs, and a custom channels directory.

mod channels;
mod download;
mod go;
mod install;
mod lookup;
mod nodes;
mod package;
mod plan;
#[cfg(test)]
mod tests;

pub use channels::load_channels;
pub use install::{Installer, Source};
pub(crate) use lookup::Program;
pub use lookup::{Assets, ENVTEST_HEADER, default_dir, is_envtest_script};
pub use nodes::NodeProgram;
pub use package::{Package, Project};
pub use plan::Download;
