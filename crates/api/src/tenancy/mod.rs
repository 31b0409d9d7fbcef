//! Projects, ProjectGroups and SeedBindings, in the API group `core.gardener.cloud`.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

mod invitation;
#[expect(missing_docs, reason = "no CRD describes these types")]
pub mod login;
mod member;
pub mod names;
mod project;
mod project_group;
mod quota;
mod seed_binding;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

use crate::crds::{accepting_exported_status, crd, without_defaults};

pub use invitation::{Invitation, InvitationState};
pub use member::{Member, Role, Subject};
pub use project::{Project, ProjectSpec, ProjectStatus, ProjectTolerations, Toleration};
pub use project_group::{GroupProject, Membership, ProjectGroup, ProjectGroupSpec, ProjectGroupStatus};
pub use quota::{Quota, TeamQuota};
pub use seed_binding::{CopiedFrom, NameList, SeedBinding, SeedBindingSpec, SeedBindingStatus};

/// Returns the CRDs of these kinds, in installation order.
pub fn crds() -> Vec<CustomResourceDefinition> {
    [accepting_exported_status(crd::<Project>()), crd::<ProjectGroup>(), seed_binding::definition()]
        .map(without_defaults)
        .into()
}
