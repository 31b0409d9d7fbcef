//! The interface for running local programs. The binary implements it, and simulations run no programs.

use std::fmt::Debug;
use std::time::Duration;

use allotment_macros::async_impl;
use async_trait::async_trait;

/// The output of a finished program.
#[derive(Clone, PartialEq, Eq)]
pub struct ProgramOutput {
    /// Whether the exit code was 0.
    pub success: bool,
    /// Standard output, truncated to [`MAX_OUTPUT_BYTES`].
    pub stdout: String,
    /// Standard error, truncated to [`MAX_OUTPUT_BYTES`].
    pub stderr: String,
}

/// Maximum captured size of each output stream.
pub const MAX_OUTPUT_BYTES: usize = 1024 * 1024;

impl Debug for ProgramOutput {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The output can contain a kubeconfig.
        formatter.debug_struct("ProgramOutput").field("success", &self.success).finish_non_exhaustive()
    }
}

/// The reason why a program did not run to completion.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProgramError {
    /// The program was not found.
    #[error("{program} is not in the PATH of the server")]
    NotFound {
        /// The program's name.
        program: String,
    },
    /// The program could not be started, or its output could not be read.
    #[error("failed to run {program}: {why}")]
    NotRun {
        /// The program's name.
        program: String,
        /// The operating system's error.
        why: String,
    },
    /// The program timed out and was killed.
    #[error("{program} timed out after {limit_secs} s")]
    TooSlow {
        /// The program's name.
        program: String,
        /// The timeout in seconds.
        limit_secs: u64,
    },
}

/// A launcher for local programs.
#[async_trait]
pub trait Programs: Debug + Send + Sync + 'static {
    /// Runs a program from the `PATH` in a private temporary directory, with `input` as its standard input. The program
    /// is killed after `timeout` or when the future is dropped.
    async fn run(
        &self,
        program: &str,
        arguments: &[String],
        input: &str,
        timeout: Duration,
    ) -> Result<ProgramOutput, ProgramError>;
}

/// A launcher that finds no programs.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoPrograms;

#[async_impl]
impl Programs for NoPrograms {
    async fn run(&self, program: &str, _: &[String], _: &str, _: Duration) -> Result<ProgramOutput, ProgramError> {
        Err(ProgramError::NotFound { program: program.to_owned() })
    }
}
