//! Lists the CRDs of a shared cluster, and deletes those of an API group's owner unless other tenants have objects.

use std::pin::pin;

use allotment_api::names::TENANT;
use allotment_core::api_groups::{CRD_GROUP, CRD_RESOURCE, DELETE_CRD, ObservedCrd, deletion_refusal};
use allotment_framework::redacted_error;
use futures::TryStreamExt as _;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, Preconditions};
use kube::core::GroupVersionKind;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use super::prefix_scan::pages;
use super::released::skip_stale;

/// The annotation that says why the platform has not deleted a CRD.
const DELETION_BLOCKED: &str = "allotment.dev/deletion-blocked";

/// Lists all CRDs, or only those whose label asks for their deletion.
pub(crate) async fn list(cluster: &Client, only_labeled: bool) -> Result<Vec<ObservedCrd>, kube::Error> {
    let params =
        ListParams { label_selector: only_labeled.then(|| format!("{DELETE_CRD}=true")), ..ListParams::default() };
    let crds = crds(cluster).list_metadata(&params).await?;
    let observed = crds.items.iter().map(|crd| ObservedCrd {
        name: crd.name_any(),
        tenant: crd.labels().get(TENANT).cloned(),
        asks_for_deletion: crd.labels().get(DELETE_CRD).is_some_and(|value| value == "true"),
    });
    Ok(observed.collect())
}

/// Deletes a CRD of the owner with this prefix, or annotates it with the obstacle. Returns whether it deleted the CRD.
pub(crate) async fn delete_unless_used(cluster: &Client, name: &str, prefix: &str) -> Result<bool, kube::Error> {
    let api = crds(cluster);
    let Some(crd) = api.get_opt(name).await?.filter(|crd| crd.metadata.deletion_timestamp.is_none()) else {
        return Ok(false);
    };
    let refusal = find_obstacle(cluster, &crd.data["spec"], prefix).await.unwrap_or_else(|error| {
        Some(format!("cannot check for objects of other tenants: {}; the platform retries", redacted_error(&error)))
    });
    let Some(message) = refusal else {
        let preconditions = Preconditions { uid: crd.uid(), resource_version: crd.resource_version() };
        return skip_stale(api.delete(name, &DeleteParams::background().preconditions(preconditions)).await)
            .map(|()| true);
    };
    if crd.annotations().get(DELETION_BLOCKED) != Some(&message) {
        let patch = Patch::Merge(json!({"metadata": {"uid": crd.uid(), "annotations": {DELETION_BLOCKED: message}}}));
        skip_stale(api.patch(name, &PatchParams::default(), &patch).await)?;
    }
    Ok(false)
}

/// Returns why the CRD must stay. Objects that cannot be listed count, because the owner controls what is served.
async fn find_obstacle(cluster: &Client, spec: &Value, prefix: &str) -> Result<Option<String>, kube::Error> {
    let served = spec["versions"].as_array().into_iter().flatten().filter(|version| version["served"] == true);
    // The storage version is the least likely to need the owner's conversion webhook.
    let Some(version) = served.max_by_key(|version| version["storage"] == true) else {
        return Ok(Some("cannot check for objects of other tenants; set served: true in spec.versions".to_owned()));
    };
    let [group, version, kind, plural] =
        [&spec["group"], &version["name"], &spec["names"]["kind"], &spec["names"]["plural"]]
            .map(|field| field.as_str().unwrap_or_default());
    let objects = api(cluster, &GroupVersionKind::gvk(group, version, kind), plural);
    let mut pages = pin!(pages(&objects));
    let mut keys = Vec::new();
    while let Some(page) = pages.try_next().await? {
        keys.extend(page.iter().map(|object| (object.namespace().unwrap_or_default(), object.name_any())));
    }
    Ok(deletion_refusal(prefix, &mut keys.iter().map(|(namespace, name)| (namespace.as_str(), name.as_str()))))
}

fn crds(cluster: &Client) -> Api<DynamicObject> {
    api(cluster, &GroupVersionKind::gvk(CRD_GROUP, "v1", "CustomResourceDefinition"), CRD_RESOURCE)
}

fn api(cluster: &Client, kind: &GroupVersionKind, plural: &str) -> Api<DynamicObject> {
    Api::all_with(cluster.clone(), &ApiResource::from_gvk_with_plural(kind, plural))
}
