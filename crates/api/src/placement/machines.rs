//! The field `spec.machines` of a Seed. The released [`SeedSpec`] preserves it among its unknown fields.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::SeedSpec;
use crate::nodes::{MachineSource, PoolAddOns, PoolNetwork, PoolTemplate, SourceKind};

/// The complete spec of a Seed.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "core.gardener.cloud", version = "v1beta1", kind = "Seed")]
#[kube(root = "ExtendedSeed", attr = "non_exhaustive", doc = "A Seed with its complete spec.")]
#[non_exhaustive]
pub struct ExtendedSeedSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: SeedSpec,
    /// The machines for the worker pools of the Seed's Shoots. Without them, the Shoots have no nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<SeedMachines>,
}

/// The machines of a Seed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SeedMachines {
    /// Where the machines come from. Set exactly one field. While the Seed hosts Shoots, only the machine and
    /// bootstrap templates, `machineFields` and `images` can change.
    pub source: MachineSource,
    /// The network of each Shoot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<PoolNetwork>,
    /// The add-ons of each Shoot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub add_ons: Option<PoolAddOns>,
}

impl SeedMachines {
    /// Returns the settings that all NodePools on the Seed share.
    pub fn template(&self) -> PoolTemplate {
        let SeedMachines { source, network, add_ons } = self.clone();
        PoolTemplate { source, network, add_ons, ..PoolTemplate::default() }
    }
}

impl SeedSpec {
    /// Returns `spec.machines`. A malformed value counts as unset.
    pub fn machines(&self) -> Option<SeedMachines> {
        SeedMachines::deserialize(self.other.get("machines")?).ok()
    }

    /// Returns the kind of `spec.machines.source`.
    pub fn machine_source(&self) -> Option<SourceKind> {
        self.machines()?.source.kind()
    }
}
