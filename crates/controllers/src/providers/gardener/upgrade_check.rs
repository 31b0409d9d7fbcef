//! Asks a garden whether it would upgrade a Shoot. It needs no running provider, so any replica can answer a dry run.

use std::time::Duration;

use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::requests::Cluster;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use serde_json::json;

use super::fault::{Fault, unusable};
use super::record::{Record, record_name};
use crate::contract::records;
use crate::moved::cluster_id;

/// Leaves time to respond before an API server gives up on the webhook.
const CHECK_TIMEOUT: Duration = Duration::from_secs(4);

/// The reason why a Shoot is not known to accept a version.
#[derive(Debug, thiserror::Error)]
pub enum ShootUpgradeError {
    /// The garden rejects the version, for this reason.
    #[error("{0}")]
    Rejected(String),
    /// The garden has not answered.
    #[error("the cluster's garden cannot check the version now; retry later")]
    Unchecked,
}

/// Checks a new version for the Shoot of a Cluster. A Cluster without a Shoot passes.
///
/// # Errors
/// Fails unless the garden accepts the version in a dry run.
pub async fn check_shoot_upgrade(platform: &Client, cluster: &Cluster, version: &str) -> Result<(), ShootUpgradeError> {
    match tokio::time::timeout(CHECK_TIMEOUT, ask_garden(platform, cluster, version)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(fault)) => match fault.into_rejection() {
            Ok((_, message)) => Err(ShootUpgradeError::Rejected(message)),
            Err(_) => Err(ShootUpgradeError::Unchecked),
        },
        Err(_) => Err(ShootUpgradeError::Unchecked),
    }
}

async fn ask_garden(platform: &Client, cluster: &Cluster, version: &str) -> Result<(), Fault> {
    let uid = cluster_id(cluster);
    let secrets = Api::<Secret>::namespaced(platform.clone(), PLANES_NAMESPACE);
    let secret = secrets.get_opt(&record_name(&uid)).await?;
    let Some(record) = secret.as_ref().and_then(records::decode::<Record>) else { return Ok(()) };

    let garden = record.garden.open(platform, None).await?.map_err(unusable)?;
    let shoot = garden.get(&records::shoot_name_of(&uid)).await.map_err(|error| garden.fault(&error))?;
    let Some(shoot) = shoot else { return Ok(()) };

    let patch = json!({"spec": {"kubernetes": {"version": version}}});
    garden.check_patch(&shoot, patch).await.map_err(|error| garden.fault(&error))
}
