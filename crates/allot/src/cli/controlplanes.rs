//! The arguments of `allot cp`.

use clap::Subcommand;

/// `allot cp`
#[derive(Debug, Subcommand)]
pub(crate) enum CpCommand {
    /// List the templates with their versions and channels
    Templates(super::CpTemplates),
    /// Save a control plane's etcd snapshot, objects and CAs to a directory
    Backup(super::CpBackup),
    /// Restore a control plane of the process runtime from a backup
    Restore(super::CpRestore),
}
