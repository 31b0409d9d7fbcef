//! The files that nested control planes need on this machine: upstream programs, and a custom channels directory.

mod channels;
mod download;
mod go;
mod install;
mod lookup;
#[cfg(test)]
mod tests;

pub use channels::load_channels;
pub use install::{Installer, Project, Source};
pub(crate) use lookup::Program;
pub use lookup::{Assets, default_dir};
