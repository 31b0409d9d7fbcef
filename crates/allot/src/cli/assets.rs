//! The arguments of the commands for control plane programs and templates.

use std::path::PathBuf;

use allotment_machinery::version::VersionRequest;
use clap::{Args, Subcommand};

use super::Format;

/// `allot assets`
#[derive(Debug, Subcommand)]
pub(crate) enum AssetsCommand {
    /// Install etcd, Kubernetes and the programs for nodes
    Install(AssetsInstall),
    /// List the programs that control planes and nodes can use
    List(AssetsList),
}

/// `allot assets install`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot assets install
  allot assets install --version 1.35
  allot assets install --mirror https://mirror.example.com
  allot assets install --from ./bin
  allot assets install --build

Downloads the upstream releases and verifies their checksums. If they are unreachable and Go is installed, builds \
the programs instead. Tools that the system already has, such as containerd, are not installed again. A missing program \
for nodes is only a warning. A running platform needs no restart.")]
pub(crate) struct AssetsInstall {
    /// Kubernetes version, such as 1.35 or 1.35.4 [default: the newest with a template, or the newest in --from]
    #[arg(long, value_name = "VERSION")]
    pub(crate) version: Option<VersionRequest>,
    /// Etcd version, such as 3.5 or 3.5.21 [default: the newest with a template, or the newest in --from]
    #[arg(long, value_name = "VERSION")]
    pub(crate) etcd_version: Option<VersionRequest>,
    /// Download from this server, which must serve the same paths as dl.k8s.io and github.com [default: $ALLOT_ASSETS_MIRROR]
    #[arg(long, value_name = "URL", group = "source", value_parser = mirror)]
    pub(crate) mirror: Option<String>,
    /// Copy the programs from this directory or its subdirectories
    #[arg(long, value_name = "DIR", group = "source")]
    pub(crate) from: Option<PathBuf>,
    /// Build the programs from Go modules
    #[arg(long, group = "source")]
    pub(crate) build: bool,
    /// Directory to install to [default: `allot-assets` in the user's data directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) assets: Option<PathBuf>,
}

/// `allot assets list`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot assets list
  allot assets list -o json")]
pub(crate) struct AssetsList {
    /// Directory to search before $KUBEBUILDER_ASSETS and $PATH [default: `allot-assets` in the user's data directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) assets: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum)]
    pub(crate) output: Option<Format>,
}

/// `allot channels`
#[derive(Debug, Subcommand)]
pub(crate) enum ChannelsCommand {
    /// Write the built-in channels and templates to a directory
    Export(ChannelsExport),
}

/// `allot channels export`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot channels export ./channels

To use the edited files, start the platform with --channels.")]
pub(crate) struct ChannelsExport {
    /// New or empty directory
    pub(crate) dir: PathBuf,
}

/// `allot controlplane templates`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot controlplane templates
  allot controlplane templates --channels ./channels -o json")]
pub(crate) struct CpTemplates {
    /// Validate and list this directory instead of the built-in one
    #[arg(long, value_name = "DIR")]
    pub(crate) channels: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum)]
    pub(crate) output: Option<Format>,
}

pub(crate) fn mirror(text: &str) -> Result<String, String> {
    let is_http = text.parse::<http::Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
    if !is_http || text.contains(['@', '?', '#']) {
        return Err("expected http(s)://HOST[:PORT][/PATH], without credentials or a query".to_owned());
    }
    Ok(text.trim_end_matches('/').to_owned())
}
