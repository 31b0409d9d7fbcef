//! Builds and checks what a release consists of: the crates, binary archives, a container image and the Helm chart.

pub(crate) mod archive;
mod chart;
mod checksums;
pub(crate) mod contents;
pub(crate) mod dist;
pub(crate) mod image;
pub(crate) mod layout;
mod licenses;
pub(crate) mod lints;
mod notes;
pub(crate) mod package;
pub(crate) mod pgo;
mod tag;

use std::path::PathBuf;

use anyhow::{Context as _, Result};

/// The version that all crates of the workspace share.
const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(clap::Subcommand)]
pub(crate) enum Task {
    /// Build an OCI image of `allot` without Docker
    Image(image::Options),
    /// Build an archive with the stripped binary and shell completions, and its checksum
    Dist(dist::Options),
    /// Build `allot` with profile-guided optimization, as `dist` does
    Pgo {
        /// Run only this stage
        stage: Option<pgo::Stage>,
    },
    /// Package the Helm chart
    Chart {
        /// The image that the chart uses by default, without a tag
        #[arg(long, value_name = "NAME", default_value = "allot")]
        image_repository: String,
        /// Directory for the package [default: target/dist]
        #[arg(long, value_name = "DIR")]
        output: Option<PathBuf>,
    },
    /// Write one SHA256SUMS for the archives, the images and the chart
    Checksums {
        /// Directory with the files [default: target/dist]
        dir: Option<PathBuf>,
    },
    /// Check that a git tag matches the versions in Cargo.toml, the chart, the manifests and the changelog
    CheckTag {
        /// A tag such as v1.2.3
        tag: String,
    },
    /// Print the first section of the changelog
    ReleaseNotes {
        /// The URL of the repository's files, for relative links
        #[arg(long, value_name = "URL", default_value = ".")]
        base_url: String,
    },
    /// Package the crates, install `allot` from the packages and run its demo
    Package {
        /// Also let Cargo verify each package separately, and install from a git URL
        #[arg(long)]
        thorough: bool,
    },
    /// Check the licenses and sources of the dependencies with cargo-deny
    Deny,
    /// Lint the GitHub workflows
    Actionlint,
}

impl Task {
    pub(crate) fn run(self) -> Result<()> {
        match self {
            Task::Image(options) => image::build(options),
            Task::Dist(options) => dist::build(options),
            Task::Pgo { stage } => pgo::run_task(stage),
            Task::Chart { image_repository, output } => {
                chart::build(&output.unwrap_or_else(dist::default_dir), &image_repository)
            }
            Task::Checksums { dir } => checksums::write(&dir.unwrap_or_else(dist::default_dir)),
            Task::CheckTag { tag } => tag::check(&tag),
            Task::ReleaseNotes { base_url } => notes::print(&base_url),
            Task::Package { thorough } => package::check(thorough),
            Task::Deny => lints::deny(),
            Task::Actionlint => lints::actionlint(),
        }
    }
}

/// Reads a file of the repository.
fn read(file: &str) -> Result<String> {
    std::fs::read_to_string(crate::run::root().join(file)).with_context(|| format!("cannot read {file}"))
}
