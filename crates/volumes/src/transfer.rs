//! The description of a transfer, and what its caller learns about it.

use std::collections::BTreeMap;
use std::fmt;

use allotment_machinery::json::Value;
use allotment_machinery::printable::format_bytes;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;
use crate::groups::{Claim, Group};

/// A namespace on a host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    /// The name of the host's ProviderConfig.
    pub host: String,
    pub namespace: String,
}

/// The copying of claims from one place to another. A claim has the same name in both.
#[derive(Clone, Debug, PartialEq)]
pub struct Transfer {
    /// The identity of the source's content and of the target. A claim that was filled under this ID is not filled
    /// again, so the ID must change whenever a Pod may have written to the source.
    pub id: String,
    /// The team whose share the transfer takes.
    pub team: String,
    pub source: Place,
    /// Its namespace must exist, with the platform's permissions and the ServiceAccount of Pods.
    pub target: Place,
    pub groups: Vec<Group>,
    /// The desired target claim for each [`Claim::name`].
    pub targets: BTreeMap<String, Value>,
    /// Whether others can read the source at the same time, as with a snapshot. Its Pods then end by themselves.
    /// Otherwise the source is a held cluster, whose [turn](crate::Turns) is the transfer's share.
    pub is_source_shared: bool,
    /// Whether a target claim with other data is deleted first, as in a move back. Otherwise it counts as filled.
    pub replaces_targets: bool,
}

/// The state of a transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// No data flows yet. The text completes "waiting for".
    Waiting(String),
    Running(Progress),
    /// Every target claim is verified and on disk.
    Done(Sizes),
    /// The transfer has ended, and its Pods are deleted.
    Failed(Failure),
}

/// The bytes of the files in each claim, by [`Claim::name`].
pub type Sizes = BTreeMap<String, u64>;

/// The bytes that have arrived. It prints as `120 MiB of 500 MiB`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub done: u64,
    pub total: u64,
}

impl Transfer {
    pub fn claims(&self) -> impl Iterator<Item = &Claim> {
        self.groups.iter().flat_map(|group| &group.claims)
    }

    /// Returns whether two transfers have the same result. Their groups can differ, because Pods come and go.
    pub fn has_same_claims(&self, other: &Transfer) -> bool {
        self.source == other.source && self.target == other.target && self.targets == other.targets
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} of {}", format_bytes(self.done), format_bytes(self.total))
    }
}
