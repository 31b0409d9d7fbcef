//! The quotas of teams and of virtual clusters.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::catalog::Amount;

/// Amounts of what virtual clusters use. An unset amount has no limit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Quota {
    /// Pods that have not finished, except for CoreDNS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<Amount>,
    /// CPU that those Pods request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Amount>,
    /// Memory that those Pods request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Amount>,
    /// Storage that PersistentVolumeClaims request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<Amount>,
}

/// Amounts of what a team uses.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TeamQuota {
    /// ClusterRequests in the team's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clusters: Option<Amount>,
    /// The sums over the team's virtual clusters.
    #[serde(flatten)]
    pub resources: Quota,
}

impl Quota {
    /// Returns the name and the amount of each field.
    pub fn entries(&self) -> [(&'static str, Option<&Amount>); 4] {
        let Quota { pods, cpu, memory, storage } = self;
        [("pods", pods), ("cpu", cpu), ("memory", memory), ("storage", storage)].map(|(name, it)| (name, it.as_ref()))
    }
}

impl From<[Option<Amount>; 4]> for Quota {
    /// Takes the amounts in the order of [`Quota::entries`].
    fn from([pods, cpu, memory, storage]: [Option<Amount>; 4]) -> Self {
        Quota { pods, cpu, memory, storage }
    }
}

impl TeamQuota {
    /// Creates the amounts of a team.
    pub fn new(clusters: Option<Amount>, resources: Quota) -> Self {
        TeamQuota { clusters, resources }
    }

    /// Returns the name and the amount of each field.
    pub fn entries(&self) -> [(&'static str, Option<&Amount>); 5] {
        let [pods, cpu, memory, storage] = self.resources.entries();
        [("clusters", self.clusters.as_ref()), pods, cpu, memory, storage]
    }
}
