//! Postpones the expiry of a cluster.

use std::time::Duration;

use allotment_api::requests::{ClusterRequest, Purpose};
use allotment_core::lifetimes::{self, Limits};
use allotment_framework::{is_conflict, is_not_found};
use allotment_system::duration;
use anyhow::{bail, ensure};
use jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;

use crate::calls::scope::Scope;
use crate::clusters::requests;

/// The longest accepted flag value: ten years, which is far below the range of a Go duration.
const MAX_LIFETIME: Duration = Duration::from_secs(3650 * 24 * 3600);

/// A later deadline.
#[derive(Clone, Copy, Debug)]
pub enum Extension {
    /// This long after the current deadline, or from now if that has passed.
    By(Duration),
    /// At least this long from now.
    FromNow(Duration),
    /// At least this long after the request's creation.
    FromCreation(Duration),
}

impl Extension {
    /// Returns the `spec.lifetime` that gives this deadline to a request of this age.
    fn lifetime(self, current: Duration, age: Duration) -> Duration {
        match self {
            Extension::By(length) => current.max(age).saturating_add(length),
            Extension::FromNow(length) => age.saturating_add(length),
            Extension::FromCreation(length) => length,
        }
    }
}

/// Parses a lifetime or an extension that a user typed: a Go duration, or one with whole days.
pub fn parse(text: &str) -> Result<Duration, String> {
    let length = duration::parse(text).or_else(|error| lifetimes::parse(text).ok_or(error))?;
    let is_valid = (Duration::from_secs(1)..=MAX_LIFETIME).contains(&length) && length.subsec_nanos() == 0;
    is_valid.then_some(length).ok_or_else(|| "must be whole seconds from 1s to 3650d, such as 30m or 2h".to_owned())
}

/// Raises the lifetime of a cluster, and describes the result. After a success, the previous deadline has no effect.
pub async fn extend(scope: &Scope, name: &str, extension: Extension) -> anyhow::Result<String> {
    loop {
        let Some(mut request) = scope.get::<ClusterRequest>(name).await? else {
            let expiry = scope.describe_expiry(name).await.unwrap_or_default();
            bail!("cluster {name} does not exist in namespace {}; it may have expired{expiry}", scope.namespace);
        };
        ensure!(
            request.metadata.deletion_timestamp.is_none() && !lifetimes::has_expired(&request.metadata),
            "cannot extend cluster {name}, because it is already being deleted; create a new one"
        );
        let age = Duration::from_secs(lifetimes::age(&request, Timestamp::now()).as_secs());
        let Some(current) = request.spec.lifetime.as_deref().and_then(lifetimes::parse) else {
            bail!(describe_missing_lifetime(scope, name, extension.lifetime(Duration::ZERO, age)));
        };
        let desired = extension.lifetime(current, age);
        let report = |request: &ClusterRequest, adverb: &str| {
            let deadline = allotment_views::lifetimes::describe(request, Timestamp::now());
            format!("Cluster {name} {adverb} expires {}.", deadline.unwrap_or_default())
        };
        if desired <= current {
            return Ok(report(&request, "still"));
        }
        let lifetime = lifetimes::format(desired);
        match requests::update(scope, &request.metadata, &requests::SpecChange::Lifetime(lifetime.clone())).await {
            Ok(()) => {
                request.spec.lifetime = Some(lifetime);
                return Ok(report(&request, "now"));
            }
            Err(error) if (is_conflict(&error) || is_not_found(&error)) && !scope.remaining().is_zero() => {}
            Err(error) => return Err(scope.error::<ClusterRequest>(name, &error)),
        }
    }
}

/// Returns the error message for a cluster that does not expire. An extension must not set its first deadline, because
/// that would schedule the deletion of its data.
fn describe_missing_lifetime(scope: &Scope, name: &str, lifetime: Duration) -> String {
    let patch = json!({"spec": {"lifetime": lifetimes::format(lifetime)}});
    format!(
        "cannot extend cluster {name}, because it has no lifetime and stays until it is deleted\n\
         hint: to let it expire with its data, run `kubectl patch clusterrequest {name} -n {} --type merge -p '{patch}'` \
         with the platform's kubeconfig",
        scope.namespace
    )
}

/// Returns the limits of the named Purposes, as far as the user can read them.
pub async fn limits(scope: &Scope, purposes: &[String]) -> Limits {
    let listed = Api::<Purpose>::all(scope.platform.client.clone()).list(&ListParams::default()).await;
    let mut limits = Limits::default();
    for purpose in listed.into_iter().flatten().filter(|purpose| purposes.contains(&purpose.name_any())) {
        limits.add(&purpose.name_any(), &purpose.spec);
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_go_durations_and_days() {
        for (text, seconds) in [("1.5h", Some(5400)), ("1d", Some(86_400)), ("-1.5h", None), ("0.5s", None)] {
            assert_eq!(parse(text).ok(), seconds.map(Duration::from_secs), "{text}");
        }
    }
}
