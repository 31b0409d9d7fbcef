//! The arguments of `allot cp backup` and `allot cp restore`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

/// `allot cp backup`
#[derive(Debug, Args)]
pub(crate) struct CpBackup {
    /// Name of the NestedControlPlane
    pub(crate) name: String,
    /// Directory to create for the backup; it will hold private keys
    pub(crate) dir: PathBuf,
    /// Namespace of the NestedControlPlane [default: the context's namespace]
    #[arg(short, long)]
    pub(crate) namespace: Option<String>,
    /// URL of an etcd member, such as a forwarded port [default: the addresses in the NestedEtcd's status]
    #[arg(long, value_name = "URL")]
    pub(crate) etcd_endpoint: Option<String>,
}

/// `allot cp restore`
#[derive(Debug, Args)]
pub(crate) struct CpRestore {
    /// Directory that `allot cp backup` created
    pub(crate) dir: PathBuf,
    /// Replace the data of a control plane that has not lost it
    #[arg(long)]
    pub(crate) force: bool,
    /// Data directory of the server [default: the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Directory with etcd and etcdutl [default: the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) assets: Option<PathBuf>,
    /// Maximum time to wait for the control plane
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = crate::duration::parse)]
    pub(crate) timeout: Duration,
}
