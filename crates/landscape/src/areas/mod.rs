//! The platform's feature areas. Each is described once, for both run modes.
//!
//! Installation, admission, webhook rules, startup checks and the published RBAC rules all derive from the areas. See
//! docs/dev/adding-a-kind.md.

pub(crate) mod catalog;
pub(crate) mod controlplanes;
mod descriptor;
pub(crate) mod gardener;
#[cfg(test)]
mod generate;
pub(crate) mod hosts;
pub(crate) mod nodes;
mod on_call;
mod permissions;
mod rbac;
pub(crate) mod releases;
pub(crate) mod requests;
pub(crate) mod tenancy;

use std::sync::Arc;

use allotment_controllers::Settings;
use k8s_openapi::api::rbac::v1::ClusterRole;

use crate::admission::{BundledRoles, Chain, Context, Deletions, DependentsAdmission, RestoredMetadata};
pub(crate) use descriptor::{Area, Defaults, Manifest, Ownership, Roles, write_rule};
pub(crate) use permissions::{CLUSTER_RULES, RequiredRule, SYSTEM_NAMESPACE_RULES};

/// All areas, in the order in which their admission plugins run.
pub(crate) const ALL: &[Area] = &[
    requests::AREA,
    catalog::AREA,
    tenancy::AREA,
    controlplanes::AREA,
    nodes::AREA,
    gardener::AREA,
    hosts::AREA,
    releases::AREA,
];

/// Returns the areas that `settings` enable.
pub(crate) fn enabled(settings: &Settings) -> Vec<Area> {
    ALL.iter().copied().filter(|area| (area.is_enabled)(settings)).collect()
}

/// Builds the admission chain of `areas`.
pub(crate) fn admission_chain(areas: &[Area], context: &Arc<Context>) -> Chain {
    Chain::new(areas.iter().map(|area| (area.admission)(context.clone())).collect())
        .with_first(Deletions(context.clone()))
        .with_first(DependentsAdmission(context.clone()))
        .with_first(BundledRoles::new(context.clone(), cluster_roles(areas)))
        .with_first(RestoredMetadata(context.clone()))
}

/// Returns the ClusterRoles that `areas` install.
pub(crate) fn cluster_roles(areas: &[Area]) -> Vec<ClusterRole> {
    areas.iter().flat_map(|area| (area.roles)().cluster_roles).collect()
}
