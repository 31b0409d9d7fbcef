//! Arguments of `allot release` and `allot create manifests`.

use std::path::PathBuf;

use allotment_core::releases::{ClusterProfile, FeatureSet};
use clap::{Args, Subcommand};

use super::{DocumentFormat, ExplainFormat, ReleaseApply, ReleaseRun, ReleaseStatus};

/// `allot release`
#[derive(Debug, Subcommand)]
pub(crate) enum Release {
    /// Check a payload for mistakes in its profiles
    Lint(ReleaseLint),
    /// Show for each manifest whether it is included, or why not
    Explain(ReleaseExplain),
    /// List the included manifests, or the payload's profiles
    List(ReleaseList),
    /// Compare two payloads or two profiles
    Diff(ReleaseDiff),
    /// Print the included manifests
    Render(ReleaseRender),
    /// Install or update a cluster's release
    Apply(ReleaseApply),
    /// Show a cluster's release, profile and progress
    Status(ReleaseStatus),
    /// Run the updater, which keeps a cluster at its desired release
    Run(ReleaseRun),
}

/// The payload that a command reads.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct PayloadArg {
    /// Directory, tar file, OCI layout (`oci:PATH:TAG` to choose an image) or image (`HOST/REPOSITORY:TAG`)
    #[arg(value_name = "PAYLOAD")]
    reference: Option<String>,
    /// The payload, as an alternative to the argument
    #[arg(long, value_name = "PAYLOAD")]
    payload: Option<String>,
}

impl PayloadArg {
    pub(crate) fn reference(&self) -> &str {
        self.payload.as_deref().or(self.reference.as_deref()).unwrap_or_default()
    }
}

/// The flags that select a payload's manifests.
#[derive(Clone, Debug, Default, PartialEq, Args)]
pub(crate) struct SelectorArgs {
    /// Release profile [default: $CLUSTER_PROFILE, or self-managed-high-availability]
    #[arg(long, value_name = "ID")]
    pub(crate) profile: Option<String>,
    /// Feature set: Default, TechPreviewNoUpgrade, DevPreviewNoUpgrade, CustomNoUpgrade or OKD [default: as recorded, or Default]
    #[arg(long, value_name = "NAME")]
    pub(crate) feature_set: Option<FeatureSet>,
    /// Enabled feature gates, separated by commas. `NAME=true` and `NAME=false` also work [default: as recorded]
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = feature_gate)]
    pub(crate) feature_gates: Vec<(String, bool)>,
    /// Enabled capabilities or sets of them, such as `None` or `v4.14,Ingress` [default: as recorded, or all]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) capabilities: Option<Vec<String>>,
    /// Exclude the manifests annotated with `exclude.release.openshift.io/ID` [default: $EXCLUDE_MANIFESTS, or as recorded]
    #[arg(long, value_name = "ID")]
    pub(crate) exclude_manifests: Option<String>,
}

/// `allot release lint`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot release lint ./payload
  allot release lint ./payload --profile single-node-developer --strict

Without a profile, checks every profile that the payload uses. Exits with 0 if there are at most warnings, 1 if \
there are errors, and 2 if the payload cannot be loaded.")]
pub(crate) struct ReleaseLint {
    #[command(flatten)]
    pub(crate) payload: PayloadArg,
    #[command(flatten)]
    pub(crate) selector: SelectorArgs,
    /// Treat warnings as errors
    #[arg(long)]
    pub(crate) strict: bool,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: ExplainFormat,
}

/// `allot release explain`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot release explain ./payload --profile ibm-cloud-managed --excluded
  allot release explain ./payload --capabilities None -o json")]
pub(crate) struct ReleaseExplain {
    #[command(flatten)]
    pub(crate) payload: PayloadArg,
    #[command(flatten)]
    pub(crate) selector: SelectorArgs,
    /// Show only the excluded manifests
    #[arg(long)]
    pub(crate) excluded: bool,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: ExplainFormat,
}

/// `allot release list`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot release list ./payload --profiles
  allot release list oci:release.tar:1.2.0 --profile hypershift")]
pub(crate) struct ReleaseList {
    #[command(flatten)]
    pub(crate) payload: PayloadArg,
    #[command(flatten)]
    pub(crate) selector: SelectorArgs,
    /// List the profiles, with the number of manifests that each one includes
    #[arg(long, conflicts_with = "profile")]
    pub(crate) profiles: bool,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: ExplainFormat,
}

/// `allot release diff`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot release diff ./old ./new --profile single-node-developer
  allot release diff ./payload --to-profile ibm-cloud-managed

Values in Secrets are redacted. Exits with 0 if the objects are equal, 1 if they differ, and 2 if a payload cannot \
be loaded.")]
pub(crate) struct ReleaseDiff {
    /// First payload
    pub(crate) from: String,
    /// Second payload [default with --to-profile: the first]
    #[arg(required_unless_present = "to_profile")]
    pub(crate) to: Option<String>,
    #[command(flatten)]
    pub(crate) selector: SelectorArgs,
    /// Profile for the second payload [default: the same as for the first]
    #[arg(long, value_name = "ID")]
    pub(crate) to_profile: Option<ClusterProfile>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: ExplainFormat,
}

/// `allot release render`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot release render ./payload --profile single-node-developer

Bootstrap manifests come first. JSON output is always a List.")]
pub(crate) struct ReleaseRender {
    #[command(flatten)]
    pub(crate) payload: PayloadArg,
    #[command(flatten)]
    pub(crate) selector: SelectorArgs,
    /// Output format: yaml or json
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "yaml", hide_possible_values = true)]
    pub(crate) output: DocumentFormat,
}

/// `allot create manifests`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot create manifests --payload ./payload --profile single-node-developer --dir ./install

Each file keeps its path in the payload. Without --profile, the command first reads \
$OPENSHIFT_INSTALL_EXPERIMENTAL_CLUSTER_PROFILE.")]
pub(crate) struct CreateManifests {
    #[command(flatten)]
    pub(crate) payload: PayloadArg,
    #[command(flatten)]
    pub(crate) selector: SelectorArgs,
    /// Directory to write to. It must not contain other manifests
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: ExplainFormat,
}

/// Parses a gate in the syntax of the annotation or of Kubernetes components, and returns whether it is enabled.
fn feature_gate(text: &str) -> Result<(String, bool), String> {
    let text = text.trim();
    let (name, enabled) = match text.split_once('=') {
        Some((name, value)) => (name, value.parse().map_err(|_| "expected NAME, NAME=true or NAME=false")?),
        None => text.strip_prefix('-').map_or((text, true), |name| (name, false)),
    };
    Ok((name.to_owned(), enabled))
}
