//! Re-creates an AccessRequest under the caller's name. `kubectl replace --force` would delete it, and then fail on the
//! platform's annotations.

use std::collections::BTreeMap;

use allotment_api::names::{GRANTED_AT, OWN_CLUSTERS_ONLY, PLATFORM_PREFIX};
use allotment_api::requests::{AccessRequest, AccessSubject};
use allotment_core::lifetimes;
use allotment_framework::is_conflict;
use anyhow::{Context as _, ensure};
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::PostParams;

use crate::access::{revocation, sharing};
use crate::calls::scope::{Scope, post_params};

/// AccessRequest annotation: the removed user or group whose request this one has replaced.
pub(super) const REPLACED_FOR: &str = "allotment.dev/replaced-for";

/// Ends the tokens of an AccessRequest, and requests the same access again until the same time.
pub async fn replace_access(scope: &Scope, name: &str) -> anyhow::Result<()> {
    let stored = scope.get::<AccessRequest>(name).await?;
    let stored = stored.with_context(|| format!("AccessRequest {}/{name} does not exist", scope.namespace))?;
    recreate(scope, &stored, render_successor(&stored, Timestamp::now())?).await?;
    revocation::confirm(scope, &stored).await
}

/// Replaces a request of a removed subject. The caller must confirm the revocation.
pub(super) async fn replace_for(scope: &Scope, stored: &AccessRequest, subject: &AccessSubject) -> anyhow::Result<()> {
    let mut successor = render_successor(stored, Timestamp::now())?;
    successor.annotations_mut().insert(REPLACED_FOR.to_owned(), subject.to_string());
    recreate(scope, stored, successor).await
}

async fn recreate(scope: &Scope, stored: &AccessRequest, desired: AccessRequest) -> anyhow::Result<()> {
    let name = &stored.name_any();
    let api = scope.api::<AccessRequest>();
    // The access must not be lost if the caller cannot request it. Admission comes before the conflict.
    match api.create(&PostParams { dry_run: true, ..post_params() }, &desired).await {
        Err(error) if !is_conflict(&error) => return Err(scope.error::<AccessRequest>(name, &error)),
        _ => {}
    }
    sharing::delete(scope, stored).await?;
    scope.ensure(&desired).await.map(drop)
}

fn render_successor(stored: &AccessRequest, now: Timestamp) -> anyhow::Result<AccessRequest> {
    let of_users = |all: &BTreeMap<String, String>| {
        let mut own = all.clone();
        own.retain(|key, _| !key.starts_with(PLATFORM_PREFIX) && key != OWN_CLUSTERS_ONLY);
        Some(own)
    };
    let mut successor = AccessRequest::new(&stored.name_any(), stored.spec.clone());
    successor.metadata.labels = of_users(stored.labels());
    successor.metadata.annotations = of_users(stored.annotations());
    successor.metadata.owner_references.clone_from(&stored.metadata.owner_references);
    successor.spec.requested_by = None;
    let ttl = stored.spec.ttl.as_deref().and_then(lifetimes::parse);
    let granted_at = stored.annotations().get(GRANTED_AT).and_then(|time| time.parse::<Timestamp>().ok());
    if let (Some(ttl), Some(granted_at)) = (ttl, granted_at) {
        let remaining = ttl.as_secs().saturating_sub(now.duration_since(granted_at).unsigned_abs().as_secs());
        ensure!(remaining > 0, "AccessRequest {} has expired; delete it, or request new access", stored.name_any());
        successor.spec.ttl = Some(format!("{remaining}s"));
    }
    Ok(successor)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn successor_keeps_the_deadline_and_the_users_metadata() {
        let annotations = json!({GRANTED_AT: "2030-01-01T00:00:00Z", "example.com/job": "build"});
        let stored = json!({"metadata": {"name": "job", "annotations": annotations}, "spec": {"ttl": "2h"}});
        let stored = serde_json::from_value(stored).unwrap();
        let successor = render_successor(&stored, "2030-01-01T01:30:00Z".parse().unwrap()).unwrap();
        assert_eq!(successor.spec.ttl.as_deref(), Some("1800s"));
        assert_eq!(json!(successor.annotations()), json!({"example.com/job": "build"}));
        assert!(render_successor(&stored, "2030-01-01T02:00:00Z".parse().unwrap()).is_err());
    }
}
