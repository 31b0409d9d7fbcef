//! The field `spec.machines` of a Seed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::SeedSpec;
use crate::nodes::{MachineSource, PoolAddOns, PoolNetwork, PoolTemplate, SourceKind};

/// The machines of a Seed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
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
        self.machines.as_ref()?.valid().cloned()
    }

    /// Returns the kind of `spec.machines.source`.
    pub fn machine_source(&self) -> Option<SourceKind> {
        self.machines()?.source.kind()
    }
}
