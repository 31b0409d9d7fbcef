//! The arguments of `allot cp`.

use clap::Subcommand;

/// `allot cp`
#[derive(Debug, Subcommand)]
pub(crate) enum CpCommand {
    /// List the templates with their versions and channels
    Templates(super::CpTemplates),
}
