//! Names what a command would lose of a virtual cluster, for the admission of the platform's own objects.

use std::sync::Arc;

use allotment_api::hosts::Freedom;
use allotment_api::nodes::Mount;
use allotment_store::{Store, StoreError, Tenant};
use allotment_workloads::{Kind, Object, is_finished};

use crate::policy::registry::registry_image;
use crate::replica::{Sources, parse};
use crate::translate::claim_deletion::has_data;
use crate::translate::mounts::{Place, claim_name};
use crate::translate::stop::{describe_running_work, is_stopped};
use crate::views::Pod;

/// A Pod that stops if its host withdraws a freedom.
#[derive(Debug)]
pub struct StoppedPod {
    /// `NAMESPACE/NAME` in the virtual cluster.
    pub name: String,
    pub freedom: Freedom,
}

/// Returns `NAMESPACE/NAME` for each claim that has a volume.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn claims_with_data(store: Arc<dyn Store>, tenant: &Tenant) -> Result<Vec<String>, StoreError> {
    let entries = Sources(store).entries(tenant, Kind::PersistentVolumeClaim, None).await?;
    let claims = entries.iter().filter_map(|entry| parse(&entry.body())).filter(has_data);
    Ok(claims.map(|claim| format!("{}/{}", claim.namespace(), claim.name())).collect())
}

/// Names a Job or a Pod that would fail if all Pods stopped, such as `Job shop/seed`.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn find_running_work(store: Arc<dyn Store>, tenant: &Tenant) -> Result<Option<String>, StoreError> {
    Sources(store).find_map(tenant, Kind::Pod, describe_running_work).await
}

/// Returns the Pods that would stop if the cluster lost these freedoms.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn pods_stopped_by(
    store: Arc<dyn Store>,
    tenant: &Tenant,
    withdrawn: &[Freedom],
) -> Result<Vec<StoppedPod>, StoreError> {
    let entries = Sources(store).entries(tenant, Kind::Pod, None).await?;

    let mut stopped = Vec::new();
    for pod in entries.iter().filter_map(|entry| parse(&entry.body())) {
        if let Some(&freedom) = withdrawn.iter().find(|freedom| stops_without(&pod, **freedom)) {
            stopped.push(StoppedPod { name: format!("{}/{}", pod.namespace(), pod.name()), freedom });
        }
    }
    Ok(stopped)
}

/// Returns `NAMESPACE/NAME` for each Pod that is deleted if the cluster's mounts change from `before` to `after`.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn pods_losing_mounts(
    store: Arc<dyn Store>,
    tenant: &Tenant,
    before: &[Mount],
    after: &[Mount],
) -> Result<Vec<String>, StoreError> {
    let entries = Sources(store).entries(tenant, Kind::Pod, None).await?;
    let pods = entries.iter().filter_map(|entry| parse(&entry.body())).filter(|pod| loses_mount(pod, before, after));
    Ok(pods.map(|pod| format!("{}/{}", pod.namespace(), pod.name())).collect())
}

fn loses_mount(pod: &Object, before: &[Mount], after: &[Mount]) -> bool {
    // The Pod's copy names the claim, which stays if only the mount's path changes.
    let is_withdrawn = |used: &Mount| after.iter().all(|kept| claim_name(kept) != claim_name(used));
    let mut places = Pod(pod).volumes().filter_map(|volume| Place::of(volume, before));
    is_active(pod) && places.any(|place| is_withdrawn(place.mount))
}

fn is_active(pod: &Object) -> bool {
    !is_finished(pod) && !is_stopped(pod) && !pod.is_terminating()
}

fn stops_without(pod: &Object, freedom: Freedom) -> bool {
    if !is_active(pod) {
        return false;
    }

    match freedom {
        Freedom::Mounts => Pod(pod).volumes().any(|volume| volume.host_path().is_some()),
        Freedom::Registry => registry_image(Pod(pod)).is_some(),
        Freedom::HostNames | Freedom::NodePorts | Freedom::Machine | Freedom::NoQuota | Freedom::PublishedNames => {
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn pod_is_deleted_only_if_its_own_directory_is_withdrawn() {
        let mount = |directory: &str, path: &str, read_only| Mount {
            directory: directory.to_owned(),
            path: path.to_owned(),
            read_only,
        };
        let before = [mount("/home/src", "/src", false), mount("/home/data", "/data", false)];
        let pod = object(Kind::Pod, "spec: {volumes: [{name: src, hostPath: {path: /src/web}}]}");
        for (after, expected) in [
            (mount("/home/src", "/src", false), false),
            (mount("/home/src", "/moved", false), false),
            (mount("/home/src", "/src", true), true),
            (mount("/home/other", "/src", false), true),
            (mount("/home/data", "/data", false), true),
        ] {
            assert_eq!(loses_mount(&pod, &before, std::slice::from_ref(&after)), expected, "{after:?}");
        }
    }

    #[test]
    fn only_an_active_pod_stops_without_the_freedom_that_it_uses() {
        let mounted = "spec: {volumes: [{name: src, hostPath: {path: /src}}]}";
        for (pod, expected) in [
            ("spec: {containers: [{name: main, image: web}]}", None),
            ("spec: {initContainers: [{name: main, image: 'localhost:5001/web'}]}", Some(Freedom::Registry)),
            (mounted, Some(Freedom::Mounts)),
            (&format!("{mounted}, status: {{phase: Succeeded}}"), None),
            (&format!("{mounted}, status: {{phase: Pending, reason: Sleeping}}"), None),
        ] {
            let parsed = object(Kind::Pod, pod);
            let found = Freedom::ALL.iter().copied().find(|freedom| stops_without(&parsed, *freedom));
            assert_eq!(found, expected, "{pod}");
        }
    }
}
