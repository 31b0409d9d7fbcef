//! Arguments of `allot catalog render`, `lint`, `diff` and `expiring`.

use std::path::PathBuf;
use std::time::Duration;

use allotment_core::catalog::corrected_date;
use allotment_machinery::time;
use allotment_system::duration;
use clap::{Args, Subcommand, ValueEnum};
use jiff::Timestamp;

use super::{ExplainFormat, ReadFlags, namespace};

/// `allot catalog`
#[derive(Debug, Subcommand)]
pub(crate) enum Catalog {
    /// Merge private cloud profiles with their parents and print the result
    Render(CatalogRender),
    /// Check cloud profile files for errors
    Lint(CatalogLint),
    /// Show how private cloud profiles differ from their parents
    Diff(CatalogDiff),
    /// List expired and soon-to-expire versions, and the Shoots that use them
    Expiring(CatalogExpiring),
}

/// `allot catalog render`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot catalog render central.yaml team.yaml
  allot catalog render --at 2027-01-01T00:00:00Z -o json central.yaml team.yaml

Parents can be in any of the files. Use `-` to read stdin. If any profile is invalid, prints only the errors and \
exits with 1.

Unquoted versions and dates with a missing digit are corrected with a warning. A NamespacedCloudProfile is merged by \
Gardener's rules, without its providerConfig and without entries whose date has passed.")]
pub(crate) struct CatalogRender {
    /// Files or directories with CloudProfiles and private profiles
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) read: ReadFlags,
    /// Evaluate the profiles as if they were created at this RFC 3339 time [default: now]
    #[arg(long, value_name = "TIME", value_parser = timestamp)]
    pub(crate) at: Option<Timestamp>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "yaml")]
    pub(crate) output: DocumentFormat,
}

/// `allot catalog lint`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot catalog lint central.yaml team.yaml
  allot catalog lint --strict --at 2027-01-01T00:00:00Z central.yaml team.yaml
  allot catalog lint --server team.yaml

An error is anything that the API server would reject, including the formatting errors that `render` corrects.

Exits with 0 if there are no errors and 1 if there are. Exits with 2 if the check cannot run: a file is \
unreadable, there are no profiles, the server is unreachable, or the arguments are invalid.")]
pub(crate) struct CatalogLint {
    /// Files or directories with CloudProfiles and private profiles
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) read: ReadFlags,
    /// Evaluate the profiles as if they were created at this RFC 3339 time [default: now]
    #[arg(long, value_name = "TIME", value_parser = timestamp)]
    pub(crate) at: Option<Timestamp>,
    /// Treat warnings as errors, including misspelled fields and skipped profiles
    #[arg(long)]
    pub(crate) strict: bool,
    /// Fetch parents that are not in the files from the server
    #[arg(long)]
    pub(crate) server: bool,
}

/// `allot catalog diff`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot catalog diff central.yaml team.yaml
  allot catalog diff own -n team-a
  allot catalog diff namespacedcloudprofile/own -n team-a -o json

Prints one line per difference: `+` is added, `~` is changed, and `!` is a conflicting or invalid entry for which \
the parent takes precedence.

Reads profiles from the server with -n, and from files otherwise. A name selects the PrivateCloudProfile or, if there \
is none, the NamespacedCloudProfile. To choose one, use KIND/NAME.")]
pub(crate) struct CatalogDiff {
    /// Files or directories with CloudProfiles and private profiles or, with -n, names of private profiles
    #[arg(required = true, value_name = "FILE|NAME")]
    pub(crate) inputs: Vec<String>,
    #[command(flatten)]
    pub(crate) read: ReadFlags,
    /// Read the private profiles from this namespace on the server
    #[arg(short, long, value_name = "NAMESPACE", value_parser = namespace)]
    pub(crate) namespace: Option<String>,
    /// Evaluate the profiles as if they were created at this RFC 3339 time [default: now]
    #[arg(long, value_name = "TIME", value_parser = timestamp, conflicts_with = "namespace")]
    pub(crate) at: Option<Timestamp>,
    /// Exit with 1 if there are differences, 0 if there are none, and 2 on errors
    #[arg(long)]
    pub(crate) exit_code: bool,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: ExplainFormat,
}

/// `allot catalog expiring`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot catalog expiring --within 30d
  allot catalog expiring -n team-a -o json
  allot catalog expiring --at 2027-01-01T00:00:00Z central.yaml team.yaml shoots.yaml

If a private profile extends a version, the later date gets its own row. A private profile is listed if it \
specifies the version or one of its Shoots uses it.

Without files, reads from the server. Pass -n if you cannot list all namespaces. Objects that you cannot list are \
reported on stderr, and in `unseen` with -o json.")]
pub(crate) struct CatalogExpiring {
    /// Files or directories with CloudProfiles, private profiles and Shoots [default: read from the server]
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) read: ReadFlags,
    /// Include versions that expire within this period
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = duration::parse, allow_hyphen_values = true)]
    pub(crate) within: Duration,
    /// Start of the period, as an RFC 3339 time [default: now]
    #[arg(long, value_name = "TIME", value_parser = timestamp)]
    pub(crate) at: Option<Timestamp>,
    /// Include only the private profiles and Shoots in this namespace on the server
    #[arg(short, long, value_name = "NAMESPACE", value_parser = namespace, conflicts_with = "files")]
    pub(crate) namespace: Option<String>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value = "text")]
    pub(crate) output: ExplainFormat,
}

/// The output format for manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DocumentFormat {
    /// YAML, one document per profile
    Yaml,
    /// JSON, as a List if there are several profiles
    Json,
}

/// Parses an RFC 3339 timestamp, and suggests a correction for near misses.
fn timestamp(text: &str) -> Result<Timestamp, String> {
    time::parse(text).map_err(|_| match corrected_date(text) {
        Some(corrected) => format!("did you mean {corrected}?"),
        None => "expected an RFC 3339 time, such as 2006-01-02T15:04:05Z".to_owned(),
    })
}
