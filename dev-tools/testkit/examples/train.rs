//! Runs the workload of a profile-guided build. `cargo xtask pgo train` builds and starts this program.

use std::path::{PathBuf, absolute};

use allotment_testkit::training;
use anyhow::Result;
use clap::Parser;

#[derive(Parser)]
struct Cli {
    /// The instrumented binary
    allot: PathBuf,
    /// An empty directory for the platform's data and log
    dir: PathBuf,
    /// Number of repetitions of the workload
    #[arg(long, env = "ALLOT_TRAINING_ROUNDS", default_value_t = 40)]
    rounds: usize,
}

#[tokio::main]
async fn main() -> Result<()> {
    let cli = Cli::parse();
    training::run(&absolute(cli.allot)?, &absolute(cli.dir)?, cli.rounds).await
}
