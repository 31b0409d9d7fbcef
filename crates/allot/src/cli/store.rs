//! Arguments of `allot store`, `allot backup`, `allot restore` and `allot confirm-access`.

use std::path::PathBuf;
use std::time::Duration;

use allotment_system::duration;
use clap::{Args, Subcommand, ValueEnum};

use super::{EncryptionFlags, EtcdFlags, Format};

/// `allot store`
#[derive(Debug, Subcommand)]
pub(crate) enum Store {
    /// Verify the store and report the location of any damage
    Check(StoreCheck),
    /// Recover the intact data from a damaged store
    Repair(StoreRepair),
    /// Move the platform from its data directory to etcd, or back
    Migrate(StoreMigrate),
    /// Create an encryption key file, or add a key to one
    NewKey(StoreNewKey),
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
    #[command(flatten)]
    pub(crate) encryption: EncryptionFlags,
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
    #[arg(long, value_name = "DIR", conflicts_with = "etcd_servers")]
    pub(crate) data_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) encryption: EncryptionFlags,
    /// Mark a copy of the directory or an etcd snapshot as restored. This also advances a directory's revision
    #[arg(long)]
    pub(crate) restored: bool,
    /// Confirm the restored access beforehand, also what was revoked after the copy was made
    #[arg(long, requires = "restored")]
    pub(crate) keep_access: bool,
    /// Apply the repair instead of only showing the plan
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) etcd: EtcdFlags,
}

/// `allot store migrate`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot store migrate --to etcd --data-dir ./platform --etcd-servers https://etcd.example.com:2379
  allot store migrate --to embedded --data-dir ./platform --etcd-servers https://etcd.example.com:2379

Stop all servers first. Afterwards, the source cannot be served. If the command is interrupted, run it again.")]
pub(crate) struct StoreMigrate {
    /// Storage engine to move to
    #[arg(long, value_name = "ENGINE", value_enum, requires = "etcd_servers")]
    pub(crate) to: Engine,
    /// Data directory to move from or to [default: the same as for `allot up`]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) etcd: EtcdFlags,
    #[command(flatten)]
    pub(crate) encryption: EncryptionFlags,
}

/// A storage engine.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Engine {
    Etcd,
    Embedded,
}

/// `allot store new-key`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot store new-key ./allot.keys

The first key in the file encrypts, and all keys decrypt.")]
pub(crate) struct StoreNewKey {
    /// Key file, outside the data directory
    pub(crate) file: PathBuf,
    /// Add the key as the last one, so that all replicas know it before one encrypts with it
    #[arg(long)]
    pub(crate) last: bool,
}

/// `allot backup`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot backup platform.backup
  allot backup /srv/backups --keep 7
  allot backup platform.backup --data-dir ./clusters

By default, asks the running platform for the backup, which needs the cluster-admin role. With --data-dir or --etcd-servers, \
reads the store directly, whether or not a server is running.")]
pub(crate) struct Backup {
    /// File to create, or `-` for standard output
    pub(crate) file: PathBuf,
    /// Treat FILE as a directory: add a dated file to it, and then delete all but this many of the newest
    #[arg(long, value_name = "COUNT")]
    pub(crate) keep: Option<std::num::NonZeroUsize>,
    /// Read this data directory instead of asking the server
    #[arg(long, value_name = "DIR", conflicts_with = "etcd_servers")]
    pub(crate) data_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) etcd: EtcdFlags,
    #[command(flatten)]
    pub(crate) encryption: EncryptionFlags,
}

/// `allot restore`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot restore platform.backup --data-dir ./restored --dry-run
  allot restore platform.backup --data-dir ./restored --invalidate-access
  allot restore platform.backup --chart --take-over

A backup cannot know what was revoked after it was made. The restored platform therefore suspends all access until you \
run `allot confirm-access`. Only its admin kubeconfig and the Pods of its clusters keep working.")]
pub(crate) struct Restore {
    /// File that `allot backup` wrote, or `-` for standard input
    pub(crate) file: PathBuf,
    /// Empty data directory to restore to [default: the same as for `allot up`]
    #[arg(long, value_name = "DIR", conflicts_with = "etcd_servers")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Restore to the platform that the Helm chart runs in the kubeconfig's cluster
    #[arg(long, conflicts_with_all = ["data_dir", "etcd_servers", "encryption_key_file", "dry_run"])]
    pub(crate) chart: bool,
    /// Marks the command that --chart runs in a Pod
    #[arg(long, hide = true)]
    pub(crate) in_chart: bool,
    /// Discard the clusters that the target has now
    #[arg(long)]
    pub(crate) replace: bool,
    /// Maximum time for a restore with --chart
    #[arg(long, value_name = "DURATION", default_value = "30m", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
    /// Confirm the restored access beforehand, also what was revoked after the backup
    #[arg(long)]
    pub(crate) keep_access: bool,
    /// Make all earlier ServiceAccount tokens and shared kubeconfigs fail
    #[arg(long)]
    pub(crate) invalidate_access: bool,
    /// Replace the original platform at the first start, as `allot take-over` does
    #[arg(long)]
    pub(crate) take_over: bool,
    /// Only verify the backup and list its access
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) etcd: EtcdFlags,
    #[command(flatten)]
    pub(crate) encryption: EncryptionFlags,
}

/// `allot confirm-access`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot confirm-access --dry-run
  allot confirm-access --strike AccessRequest/default/dev.alice --strike Member/shop/oidc:jane

Before you confirm, also repeat each `allot block` and each change of a role that came after the backup.")]
pub(crate) struct ConfirmAccess {
    /// End this entry of the list first; repeatable
    #[arg(long, value_name = "KIND/NAME")]
    pub(crate) strike: Vec<String>,
    /// Only list the access that would work again
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Time to wait until the struck entries have ended
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
}
