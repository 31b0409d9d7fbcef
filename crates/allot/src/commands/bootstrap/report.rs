//! The result of the command, and the next steps for the user.

use std::path::{Path, PathBuf};

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_server::bootstrap::Record;
use allotment_system::exit::Outcome;
use allotment_system::net::is_loopback;
use allotment_system::shell::quote_path;
use serde::Serialize;

use super::destination::CONTROLLERS;
use crate::cli::ExplainFormat;
use crate::output::{self, note};

/// The output of `-o json`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    #[serde(flatten)]
    pub(super) record: Record,
    /// The admin kubeconfig of the platform Cluster.
    pub(super) kubeconfig: PathBuf,
    pub(super) controllers: Controllers,
    /// The objects of the files that were not applied, because no controller has started yet.
    pub(super) pending: Vec<String>,
}

/// The way in which the controllers run.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(super) enum Controllers {
    Deployment { deployment: String },
    Process { reason: &'static str, command: Vec<String> },
}

impl Controllers {
    pub(super) fn deployment() -> Self {
        Controllers::Deployment { deployment: format!("{SYSTEM_NAMESPACE}/{CONTROLLERS}") }
    }
}

impl Report {
    pub(super) fn print(&self, format: ExplainFormat) -> Outcome {
        output::report(format, self, || self.text())?;
        if !self.pending.is_empty() {
            let objects = self.pending.join(", ");
            note(&format!("warning: not applied yet: {objects}; run this command again once the controllers run"));
        }
        Ok(())
    }

    fn text(&self) -> String {
        let is_local = self.record.server.parse::<http::Uri>().is_ok_and(|url| is_loopback(&url));
        let mut lines = vec![format!("The landscape is on {}.\n", output::sanitize(&self.record.destination()))];
        lines.push(format!("To use it, run:\n\n  export KUBECONFIG={}\n", quote_path(&self.kubeconfig)));
        match &self.controllers {
            Controllers::Deployment { .. } => {
                let wait = format!("kubectl -n {SYSTEM_NAMESPACE} rollout status deployment/{CONTROLLERS}");
                lines.push(format!("To wait for the controllers, run:\n\n  {wait}"));
                if is_local {
                    lines.push("\nTheir Pod cannot manage Clusters at a loopback address, such as this one.".into());
                }
            }
            Controllers::Process { reason, command } => {
                let words: Vec<String> = command.iter().map(|word| quote_path(Path::new(word))).collect();
                lines.push(format!("The controllers are not deployed, because {reason}."));
                lines.push(format!("Unless they run already, start them:\n\n  {}\n", words.join(" ")));
                lines.push("If the API server cannot reach 127.0.0.1, add --webhook-listen and --webhook-url.".into());
            }
        }
        lines.join("\n")
    }
}
