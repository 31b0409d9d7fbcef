//! Lets a project with SeedBindings use another garden, whose scheduler enforces them as a Shoot's `seedSelector`.
//!
//! Only a new dedicated Shoot gets a selector. Other Shoots may be bound already, or serve other projects.

use allotment_api::gardener::PACKAGE;
use allotment_api::requests::Cluster;

use super::{ProfileEntry, RequestIndex, is_provisioned};
use crate::providers::gardener::{SeedRequirements, ShootReport};

impl RequestIndex {
    /// Returns what the new Shoot of a Cluster in another garden must require of its Seed.
    ///
    /// # Errors
    /// Returns the cause and the fix if neither a selector nor the profile's labels keep the Shoot where it must be.
    pub fn seed_requirements_of_new_shoot(&self, cluster: &Cluster) -> Result<Option<SeedRequirements>, String> {
        let Some(namespace) = requester(cluster).or_else(|| self.creating_project(cluster)) else { return Ok(None) };
        let Some(profile) = self.profile_of(cluster) else {
            return self.check_profile_labels(cluster).map(|()| None);
        };
        if let Some(requirements) = self.seed_requirements(profile, namespace) {
            return Ok(Some(requirements));
        }

        self.check_profile_labels(cluster)?;
        Ok(SeedRequirements::of_some_bindings(&self.placement().sources(namespace), &profile.profile.seed_labels))
    }

    /// Admission has checked a Cluster that was created manually.
    fn check_profile_labels(&self, cluster: &Cluster) -> Result<(), String> {
        let Some(namespace) = requester(cluster) else { return Ok(()) };
        let reference = &cluster.spec.cluster_provider_ref;
        self.check_location(&reference.name, &reference.profile, namespace)
    }

    /// Returns what a new dedicated Shoot of the profile would require for the namespace.
    pub(super) fn seed_requirements(&self, profile: &ProfileEntry, namespace: &str) -> Option<SeedRequirements> {
        // An external provider could publish labels, and enforce nothing.
        if self.provider(&profile.provider)?.spec.package != PACKAGE {
            return None;
        }
        SeedRequirements::of_bindings(&self.placement().sources(namespace), &profile.profile.seed_labels)
    }

    /// Returns whether the selector of a Cluster's Shoot keeps it where the namespace may be, or `None` if that is unknown.
    pub(super) fn selector_verdict(&self, cluster: &Cluster, namespace: &str) -> Option<bool> {
        if let Some(imposed) = ShootReport::of(cluster).and_then(|report| report.seed_requirements) {
            return imposed.suit(&self.placement().sources(namespace));
        }

        // The provider has yet to create the Shoot, or to report it.
        if is_provisioned(cluster) || requester(cluster) != Some(namespace) {
            return None;
        }
        self.seed_requirements(self.profile_of(cluster)?, namespace).map(|_| true)
    }
}

/// Returns the namespace of a dedicated Cluster's request. A released one counts, because it can be undeleted.
fn requester(cluster: &Cluster) -> Option<&str> {
    if cluster.spec.dedicated != Some(true) {
        return None;
    }
    cluster.spec.tenants.first().map(|tenant| tenant.namespace.as_str())
}
