//! The files that nested control planes need on this machine: upstream programs, and a custom channels directory.

mod channels;
mod download;
mod go;
mod install;
mod lookup;
#[cfg(test)]
mod tests;

pub(crate) use channels::load_channels;
pub(crate) use install::{Installer, Project, Source};
pub(crate) use lookup::{Assets, Program, default_dir};
