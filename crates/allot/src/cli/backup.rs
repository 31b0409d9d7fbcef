//! The arguments of `allot controlplane backup` and `allot controlplane restore`.

use std::path::PathBuf;
use std::time::Duration;

use allotment_system::duration;
use clap::Args;

use super::{ExportKeyFlags, ImportKeyFlag};

/// `allot controlplane backup`
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  allot controlplane backup demo ./before-upgrade -n team-a

On an encrypted platform, pass --encryption-key-file or --unencrypted.")]
pub(crate) struct CpBackup {
    /// Name of the NestedControlPlane, or of a cluster that has one
    #[arg(value_parser = super::object_name)]
    pub(crate) name: String,
    /// Directory to create for the backup; it will hold private keys
    pub(crate) dir: PathBuf,
    /// Namespace of the NestedControlPlane or the cluster [default: the context's namespace]
    #[arg(short, long, value_parser = super::namespace)]
    pub(crate) namespace: Option<String>,
    /// URL of an etcd member [default: its Pods, or the addresses in the NestedEtcd's status]
    #[arg(long, value_name = "URL")]
    pub(crate) etcd_endpoint: Option<String>,
    #[command(flatten)]
    pub(crate) key: ExportKeyFlags,
}

/// `allot controlplane restore`
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  allot controlplane restore ./before-upgrade")]
pub(crate) struct CpRestore {
    /// Directory that `allot controlplane backup` created
    pub(crate) dir: PathBuf,
    #[command(flatten)]
    pub(crate) key: ImportKeyFlag,
    /// Replace the data of a control plane that has not lost it
    #[arg(long)]
    pub(crate) force: bool,
    /// Data directory of the server, for the process runtime [default: the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Directory with etcd and etcdutl, for the process runtime [default: the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) assets: Option<PathBuf>,
    /// Maximum time to wait for the control plane
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
}
