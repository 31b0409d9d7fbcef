//! Scans a shared Cluster for foreign objects with a tenant's prefix, before the tenant's first access.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::time::Duration;

use allotment_api::reasons::{AccessReason, EventReason};
use allotment_core::access::{PrefixScan, TargetCluster, enforced_prefixes};
use allotment_framework::{ReconcileError, emit_warning, error_chain};
use allotment_machinery::sync::IgnorePoison as _;
use jiff::Timestamp;
use tracing::debug;

use super::{AccessController, Observation, status_message};
use crate::remote::{PrefixConflict, find_prefix_conflict};

/// Timeout for a prefix scan, which needs one request per 500 cluster-scoped objects.
const PREFIX_SCAN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a prefix conflict or a failed scan is cached.
const OBSTACLE_TTL: Duration = Duration::from_secs(30);

/// The subject of a prefix scan.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ScanKey {
    cluster_uid: String,
    prefix: String,
}

#[derive(Clone)]
pub(super) struct CachedObstacle {
    obstacle: Obstacle,
    expires: Timestamp,
}

/// The reason why the first access under a prefix cannot be granted.
#[derive(Clone)]
enum Obstacle {
    /// An object of this kind already uses the prefix.
    InUse(String),
    /// The scan failed for this reason.
    ScanFailed(String),
}

impl AccessController {
    /// Checks whether existing objects use a tenant's prefix.
    pub(super) async fn check_prefix(
        &self,
        observation: Observation,
        target: &TargetCluster,
        prefix: &str,
        tenant: &str,
    ) -> Result<Observation, ReconcileError> {
        let Observation::Read(mut state) = observation else { return Ok(Observation::NotRead) };
        state.prefix = match self.find_obstacle(target, prefix, tenant).await? {
            None => PrefixScan::Free,
            Some(Obstacle::InUse(kind)) => PrefixScan::Borne(kind),
            Some(Obstacle::ScanFailed(message)) => {
                return Ok(Observation::NotEnforced(AccessReason::PrefixNotKnown, message));
            }
        };
        Ok(Observation::Read(state))
    }

    /// Returns a recent obstacle, or else scans the cluster.
    async fn find_obstacle(
        &self,
        target: &TargetCluster,
        prefix: &str,
        tenant: &str,
    ) -> Result<Option<Obstacle>, ReconcileError> {
        let key = ScanKey { cluster_uid: target.uid.clone(), prefix: prefix.to_owned() };
        let cached = self.obstacles().get(&key).cloned();
        if let Some(cached) = cached
            && self.env.now() < cached.expires
        {
            return Ok(Some(cached.obstacle));
        }
        let Some(obstacle) = self.scan_prefix(target, prefix, tenant).await? else { return Ok(None) };
        let expires = self.env.now().saturating_add(OBSTACLE_TTL).unwrap_or(Timestamp::MAX);
        let mut obstacles = self.obstacles();
        obstacles.retain(|_, cached| self.env.now() < cached.expires);
        obstacles.insert(key, CachedObstacle { obstacle: obstacle.clone(), expires });
        Ok(Some(obstacle))
    }

    async fn scan_prefix(
        &self,
        target: &TargetCluster,
        prefix: &str,
        tenant: &str,
    ) -> Result<Option<Obstacle>, ReconcileError> {
        let cluster = self.cache.read().clusters.get(&target.key).cloned();
        let others = cluster.as_deref().map(enforced_prefixes).unwrap_or_default();
        let attempt = async {
            let Some(admin) = self.admin(target).await? else { return Ok(None) };
            Ok::<_, ReconcileError>(find_prefix_conflict(&admin.client, prefix, tenant, &others).await?)
        };
        match tokio::time::timeout(PREFIX_SCAN_TIMEOUT, attempt).await {
            Ok(Ok(None)) => Ok(None),
            Ok(Ok(Some(PrefixConflict { kind, name }))) => {
                // The name may belong to another customer, so report it only in an Event on the Cluster.
                if let Some(cluster) = cluster {
                    let message =
                        format!("{kind} {name} uses tenant prefix {prefix:?} but does not belong to that tenant");
                    emit_warning(&self.client, &self.env, cluster.as_ref(), EventReason::PrefixTaken, &message).await?;
                }
                Ok(Some(Obstacle::InUse(kind)))
            }
            Ok(Err(error)) => {
                debug!(cluster = %target.key, error = %error_chain(&error), "prefix scan failed");
                Ok(Some(Obstacle::ScanFailed(format!(
                    "failed to list cluster-scoped objects: {}",
                    status_message(&error)
                ))))
            }
            Err(_) => {
                let limit = PREFIX_SCAN_TIMEOUT.as_secs();
                Ok(Some(Obstacle::ScanFailed(format!("timed out listing cluster-scoped objects after {limit} s"))))
            }
        }
    }

    fn obstacles(&self) -> MutexGuard<'_, BTreeMap<ScanKey, CachedObstacle>> {
        self.obstacles.lock().ignore_poison()
    }
}
