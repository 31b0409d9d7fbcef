//! The arguments of `allot load image`, `allot get images` and `allot delete images`.

use std::path::PathBuf;
use std::time::Duration;

use allotment_system::duration;
use clap::{Args, Subcommand};

use super::Format;

#[derive(Debug, Subcommand)]
pub(crate) enum Load {
    /// Load images for a cluster that runs on local nodes, or for all clusters of a host
    Image(LoadImage),
}

/// `allot load image`
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  allot load image web.tar db.tar
  allot load image web:1 --cluster dev
  allot load image web.tar.gz --cluster dev --name web:2

A virtual cluster and its copies keep the image, even if another cluster loads the same tag later. Running Pods \
do not change.")]
pub(crate) struct LoadImage {
    /// An OCI archive or the output of `docker save`, uncompressed or with gzip; - for standard input; or the name of an
    /// image in Docker or Podman
    #[arg(value_name = "IMAGE", required = true)]
    pub(crate) images: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) nodes: NodeSelection,
    /// Name for the archive's only image [default: the names in the archive]
    #[arg(long, value_name = "NAME:TAG")]
    pub(crate) name: Option<String>,
    /// Maximum time to wait for the nodes
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
}

/// `allot get images`
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  allot get images
  allot get images --cluster dev -o wide

Lists all images that were loaded into the nodes on which the cluster runs, also those of other clusters.")]
pub(crate) struct GetImages {
    #[command(flatten)]
    pub(crate) nodes: NodeSelection,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum)]
    pub(crate) output: Option<Format>,
}

/// `allot delete images`
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  allot delete images --unused
  allot delete images web:1 web:2
  allot delete images web:1 --cluster dev

An image stays while a Pod, a snapshot or a virtual cluster needs it, even a sleeping or restorable one. With \
--cluster, that cluster first gives up the named images.")]
pub(crate) struct DeleteImages {
    /// Names of the images
    #[arg(value_name = "IMAGE", required_unless_present = "unused")]
    pub(crate) images: Vec<String>,
    /// Delete all images that nothing uses
    #[arg(long, conflicts_with = "images")]
    pub(crate) unused: bool,
    #[command(flatten)]
    pub(crate) nodes: NodeSelection,
    /// Maximum time to wait for running loads and for the nodes
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
}

/// The flags that select local nodes.
#[derive(Debug, Args)]
pub(crate) struct NodeSelection {
    /// Name of the cluster, host or NestedControlPlane [default: the cluster of kubectl's context, or the host `local`]
    #[arg(long, value_name = "NAME", value_parser = super::object_name)]
    pub(crate) cluster: Option<String>,
    /// Namespace of the cluster [default: the context's namespace]
    #[arg(short, long, value_parser = super::namespace)]
    pub(crate) namespace: Option<String>,
    /// Data directory of the server [default: the one with the platform's kubeconfig, or the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
}
