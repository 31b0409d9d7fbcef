//! What its programs use of the local machine.
//!
//! This crate has the exit codes, the terminal, private files, the data directory, and the handle to a platform that
//! runs in the background.

pub mod color;
pub mod daemon;
pub mod data_dir;
pub mod duration;
pub mod env;
pub mod exit;
pub mod files;
#[cfg(target_os = "linux")]
pub mod listening;
pub mod lock_file;
pub mod lock_holder;
pub mod net;
pub mod paths;
pub mod progress;
pub mod shell;
pub mod signal;
pub mod terminal;
