//! Finds the versions of a Shoot that its next maintenance replaces whatever `autoUpdate` says.

use allotment_api::catalog::{CloudProfileSpec, Lifecycle, ShootSpec};
use k8s_openapi::jiff::Timestamp;

use super::expiration::expires;
use super::images::{Pool, PoolImage};
use super::{Automation, kubernetes};
use crate::catalog::usage::workers;

/// Describes each version of a Shoot that has expired in `profile`, if its updates are turned on.
pub fn forced_updates(
    spec: &ShootSpec,
    profile: &CloudProfileSpec,
    automation: Automation,
    now: Timestamp,
) -> Vec<String> {
    let has_expired = |lifecycle: Lifecycle<'_>| expires(lifecycle).is_some_and(|end| end <= now);
    let version = spec.kubernetes.as_ref().and_then(|it| it.version.as_deref()).unwrap_or_default();
    let mut expired = Vec::new();
    let current = kubernetes::current(profile, version);
    if automation.kubernetes && current.is_some_and(|entry| has_expired(entry.lifecycle())) {
        expired.push(format!("Kubernetes {version}"));
    }
    if !automation.images {
        return expired;
    }
    for (index, worker) in workers(spec).iter().enumerate() {
        let Some(pool) = Pool::of(index, worker) else { continue };
        let Some(found) = PoolImage::find(&pool, version, profile, now) else { continue };
        if has_expired(found.current.lifecycle()) {
            expired
                .push(format!("machine image {} {} of worker pool {}", pool.image, found.current.version, pool.name));
        }
    }
    expired
}
