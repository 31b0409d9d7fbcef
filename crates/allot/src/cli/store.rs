//! Arguments of `allot store`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Format;

/// `allot store`
#[derive(Debug, Subcommand)]
pub(crate) enum Store {
    /// Verify the store and report the location of any damage
    Check(StoreCheck),
    /// Recover the intact data from a damaged store
    Repair(StoreRepair),
}

/// `allot store check`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot store check --data-dir ./platform")]
pub(crate) struct StoreCheck {
    /// Data directory to check [default: the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum)]
    pub(crate) output: Option<Format>,
}

/// `allot store repair`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot store repair --data-dir ./platform
  allot store repair --data-dir ./platform --yes

Without --yes, shows what a repair would keep and lose, changes nothing and exits with 1. A repair saves the \
damaged files as `damaged-*` in the store directory.")]
pub(crate) struct StoreRepair {
    /// Data directory to repair [default: the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Advance the revision even if the store is intact. Use this after restoring a backup
    #[arg(long)]
    pub(crate) restored: bool,
    /// Apply the repair instead of only showing the plan
    #[arg(long)]
    pub(crate) yes: bool,
}
