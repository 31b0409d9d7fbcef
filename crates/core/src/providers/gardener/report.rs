//! What the provider tells a Cluster's users about its Shoot. They need not have access to the garden or the Cluster.

use allotment_api::reasons::{ClusterConditionReason as Reason, ConditionType};
use allotment_api::requests::Cluster;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::SeedRequirements;
use crate::conditions;

const STATUS_KEY: &str = "shoot";

/// The entry `shoot` of a Cluster's `status.providerStatus`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShootReport {
    /// The Shoot's name, also before it exists.
    pub name: String,
    /// Why a change has no effect, although the cluster may work.
    pub problem: Option<String>,
    /// The Cluster's `spec.kubernetes.version`, if it has not reached the Shoot because of the problem.
    pub rejected_version: Option<String>,
    /// The Shoot's `seedSelector`, if the provider has put the requester's SeedBindings there.
    pub seed_requirements: Option<SeedRequirements>,
}

/// The reason why a Cluster with a Shoot is not usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShootFault<'a> {
    pub message: &'a str,
    /// Whether it lasts until someone removes its cause, unlike an outage.
    pub is_lasting: bool,
}

impl ShootReport {
    /// Returns the report of a Cluster, if it has a Shoot.
    pub fn of(cluster: &Cluster) -> Option<Self> {
        Self::deserialize(cluster.status.as_ref()?.provider_status.as_ref()?.get(STATUS_KEY)?).ok()
    }

    /// Returns the merge patch of a Cluster's status that stores the report, unless the Cluster has it.
    pub fn patch_for(&self, cluster: &Cluster) -> Option<String> {
        if Self::of(cluster).as_ref() == Some(self) {
            return None;
        }
        let status = json!({"providerStatus": {STATUS_KEY: self}});
        Some(json!({"metadata": {"uid": cluster.metadata.uid}, "status": status}).to_string())
    }

    /// Returns why the version that a Cluster should get has not reached its Shoot. That upgrade can be withdrawn.
    pub(crate) fn find_rejection(cluster: &Cluster) -> Option<String> {
        let report = Self::of(cluster)?;
        let rejected = report.rejected_version?;
        if cluster.spec.kubernetes.version.as_ref() != Some(&rejected) {
            return None;
        }
        report.problem
    }
}

impl<'a> ShootFault<'a> {
    /// Returns the fault of a Cluster that has a Shoot. Other providers write their messages for administrators.
    pub fn of(cluster: &'a Cluster) -> Option<Self> {
        let status = cluster.status.as_ref()?;
        status.provider_status.as_ref()?.get(STATUS_KEY)?;

        let health = conditions::find(&status.conditions, ConditionType::ClusterHealthy)?;
        let is_lasting = match Reason::from_text(&health.reason)? {
            Reason::AllGood | Reason::NotReported => return None,
            Reason::Failed | Reason::ConfigNotUsable | Reason::VersionNotOffered => true,
            _ => false,
        };
        Some(ShootFault { message: &health.message, is_lasting })
    }
}
