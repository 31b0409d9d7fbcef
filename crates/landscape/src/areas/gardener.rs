//! The kinds of the provider `gardener`. An external provider can use the same API group.

use allotment_api::gardener::GROUP;

use super::permissions::{ANY, RequiredRule};
use super::{Area, Ownership, Roles};
use crate::admission::gardener::GardenerAdmission;
use crate::error::LandscapeError;

pub(crate) const AREA: Area = Area {
    name: "gardener",
    // `ExternalLandscape::with_gardener` adds the area if the API server allows it.
    is_enabled: |_| false,
    crds: allotment_core::crds::GARDENER,
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[],
    // The provider writes Shoots with its own permissions, so only administrators get these kinds.
    roles: Roles::default,
    defaults: None,
    permissions: &[RequiredRule {
        purpose: "Manage the provider's ProviderConfigs and ClusterConfigs.",
        groups: &[GROUP],
        resources: ANY,
        verbs: ANY,
    }],
    admission: |context| Box::new(GardenerAdmission::new(context)),
    extra_webhooks: |_| Vec::new(),
};
