//! The arguments of `allot load`.

use std::path::PathBuf;
use std::time::Duration;

use allotment_system::duration;
use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum Load {
    /// Load images into the current and future local nodes of a cluster, or of its host
    Image(LoadImage),
}

/// `allot load image`
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  allot load image web.tar db.tar
  allot load image web:1 --cluster dev
  allot load image web.tar.gz --cluster dev --name web:2")]
pub(crate) struct LoadImage {
    /// An OCI archive or the output of `docker save`, uncompressed or with gzip; - for standard input; or the name of an
    /// image in Docker or Podman
    #[arg(value_name = "IMAGE", required = true)]
    pub(crate) images: Vec<PathBuf>,
    /// Name of the cluster, host or NestedControlPlane [default: the cluster of kubectl's context, or the host `local`]
    #[arg(long, value_name = "NAME", value_parser = super::object_name)]
    pub(crate) cluster: Option<String>,
    /// Namespace of the cluster [default: the context's namespace]
    #[arg(short, long, value_parser = super::namespace)]
    pub(crate) namespace: Option<String>,
    /// Name for the archive's only image [default: the names in the archive]
    #[arg(long, value_name = "NAME:TAG")]
    pub(crate) name: Option<String>,
    /// Data directory of the server [default: the one with the platform's kubeconfig, or the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Maximum time to wait for the nodes
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
}
