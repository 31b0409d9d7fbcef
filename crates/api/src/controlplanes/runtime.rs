//! The names of the runtimes that can run a control plane.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The runtime that runs a control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RuntimeKind {
    /// A logical cluster in Allotment's API server.
    Logical,
    /// Supervised processes on the machine that runs the controllers.
    Process,
    /// StatefulSets in the cluster that stores the control plane.
    Kubernetes,
}

impl RuntimeKind {
    /// All runtimes.
    pub const ALL: [RuntimeKind; 3] = [Self::Logical, Self::Process, Self::Kubernetes];

    /// Returns the name used in annotations and flags.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Logical => "logical",
            Self::Process => "process",
            Self::Kubernetes => "kubernetes",
        }
    }
}

impl FromStr for RuntimeKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == text).ok_or("must be logical, process or kubernetes")
    }
}

impl fmt::Display for RuntimeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
