//! Arguments of `allot bootstrap`.

use std::path::PathBuf;
use std::time::Duration;

use allotment_system::duration;
use clap::Args;

use super::{ExplainFormat, ReadFlags};

/// `allot bootstrap`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot bootstrap -f landscape.yaml
  allot bootstrap -f secrets.yaml -f landscape.yaml --data-dir ./bootstrap --image registry.example/allot:0.6.0

Starts a temporary server, applies the files and moves the objects to the cluster that the ClusterRequest with the \
purpose `platform` gets. Run the command again to resume it, or to apply changed files and a new version.")]
pub(crate) struct Bootstrap {
    /// File or directory with the landscape's manifests, or `-` for stdin. Repeatable
    #[arg(short, long = "filename", value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) read: ReadFlags,
    /// Directory of the temporary server. It cannot run a platform after the move [default: `allot-bootstrap` in the
    /// user's data directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Image with which the controllers run on the platform Cluster. Without it, the command prints how to start them
    #[arg(long, value_name = "IMAGE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) image: Option<String>,
    /// Directory to search first for etcd, kube-apiserver and kube-controller-manager
    #[arg(long, value_name = "DIR")]
    pub(crate) assets: Option<PathBuf>,
    /// Time to wait for the platform Cluster
    #[arg(long, value_name = "DURATION", default_value = "30m", value_parser = duration::parse, allow_hyphen_values = true)]
    pub(crate) timeout: Duration,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: ExplainFormat,
    /// For tests: kill the process after the write with this number, or the first whose path ends with this text
    #[arg(long, hide = true, value_name = "WRITE")]
    pub(crate) kill_after: Option<String>,
    /// For tests: fail such a write
    #[arg(long, hide = true, value_name = "WRITE")]
    pub(crate) fail_at: Option<String>,
}
