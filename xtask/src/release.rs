//! Builds what a release consists of: the crates, a binary archive and a container image.

pub(crate) mod archive;
pub(crate) mod contents;
pub(crate) mod dist;
pub(crate) mod image;
pub(crate) mod layout;
pub(crate) mod package;

/// The version that all crates of the workspace share.
const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(clap::Subcommand)]
pub(crate) enum Task {
    /// Build an OCI image of `allot` without Docker
    Image(image::Options),
    /// Build an archive with the stripped binary and shell completions, and its checksum
    Dist(dist::Options),
    /// Package the crates, install `allot` from the packages and run its demo
    Package {
        /// Also let Cargo verify each package separately, and install from a git URL
        #[arg(long)]
        soak: bool,
    },
}

impl Task {
    pub(crate) fn run(self) -> anyhow::Result<()> {
        match self {
            Task::Image(options) => image::build(options),
            Task::Dist(options) => dist::build(options),
            Task::Package { soak } => package::check(soak),
        }
    }
}
