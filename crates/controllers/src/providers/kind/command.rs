//! A wrapper around the `kind` command, with a timeout for each operation.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use allotment_core::providers::{
    create_arguments, delete_arguments, error_summary, kind_cluster_config, kubeconfig_arguments, list_arguments,
    parse_cluster_names,
};

use super::programs::{ProgramError, ProgramOutput, Programs};
use super::record::Record;

const KIND: &str = "kind";
/// Timeout for queries of the container runtime.
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for creating a cluster. It covers pulling a 1 GB image and waiting five minutes for the nodes.
const CREATE_TIMEOUT: Duration = Duration::from_secs(15 * 60);
const DELETE_TIMEOUT: Duration = Duration::from_secs(3 * 60);

/// A failure of the `kind` command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum CommandError {
    /// The command could not be run or timed out.
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// The command exited with an error.
    #[error("kind {subcommand} failed: {message}")]
    Failed {
        /// The subcommand, such as `create cluster`.
        subcommand: String,
        /// The error from its standard error output.
        message: String,
    },
    /// The command reported success, but the cluster still exists.
    #[error("kind still lists the cluster after deleting it")]
    StillExists,
}

/// The local `kind` command.
#[derive(Clone, Debug)]
pub(super) struct Command {
    programs: Arc<dyn Programs>,
}

impl Command {
    pub(super) fn new(programs: Arc<dyn Programs>) -> Self {
        Command { programs }
    }

    /// Lists the existing clusters.
    pub(super) async fn list(&self) -> Result<BTreeSet<String>, CommandError> {
        let output = self.run(&list_arguments(), "", QUERY_TIMEOUT).await?;
        Ok(parse_cluster_names(&output.stdout))
    }

    /// Creates a cluster and returns its kubeconfig. Deletes the remains of an earlier attempt first.
    pub(super) async fn create(&self, record: &Record) -> Result<String, CommandError> {
        let name = &record.name;
        if self.list().await?.contains(name) {
            self.run(&delete_arguments(name), "", DELETE_TIMEOUT).await?;
        }
        let config = kind_cluster_config(record.workers);
        self.run(&create_arguments(name, &record.image), &config, CREATE_TIMEOUT).await?;
        Ok(self.run(&kubeconfig_arguments(name), "", QUERY_TIMEOUT).await?.stdout)
    }

    /// Deletes a cluster and verifies that it no longer exists.
    pub(super) async fn delete(&self, name: &str) -> Result<(), CommandError> {
        self.run(&delete_arguments(name), "", DELETE_TIMEOUT).await?;
        if self.list().await?.contains(name) { Err(CommandError::StillExists) } else { Ok(()) }
    }

    async fn run(&self, arguments: &[String], input: &str, timeout: Duration) -> Result<ProgramOutput, CommandError> {
        let output = self.programs.run(KIND, arguments, input, timeout).await?;
        if output.success {
            return Ok(output);
        }
        let subcommand = arguments.iter().take(2).map(String::as_str).collect::<Vec<_>>().join(" ");
        Err(CommandError::Failed { subcommand, message: error_summary(&output.stderr) })
    }
}
