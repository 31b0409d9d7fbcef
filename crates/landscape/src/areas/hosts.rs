//! The kind of the provider `virtual`.

use allotment_api::hosts::GROUP;

use super::permissions::{ANY, RequiredRule};
use super::{Area, Ownership, Roles};
use crate::admission::Chain;
use crate::admission::hosts::HostAdmission;
use crate::admission::owner_hosts::OwnerHosts;
use crate::error::LandscapeError;

pub(crate) const AREA: Area = Area {
    name: "hosts",
    // `ExternalLandscape::with_virtual_clusters` adds the area if the API server allows it.
    is_enabled: |_| false,
    crds: allotment_core::crds::HOSTS,
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[],
    // A ProviderConfig can name any of the platform's credentials, so only administrators get this kind.
    roles: Roles::default,
    defaults: None,
    permissions: &[RequiredRule {
        purpose: "Manage the ProviderConfigs of the provider builtin:virtual.",
        groups: &[GROUP],
        resources: ANY,
        verbs: ANY,
    }],
    admission: |context| {
        Box::new(Chain::new(vec![Box::new(HostAdmission(context.clone())), Box::new(OwnerHosts(context))]))
    },
    extra_webhooks: |_| Vec::new(),
};
