//! Claims an existing cluster for one Cluster, and removes the platform's objects when it is released.
//!
//! # Guarantees
//! Release deletes only objects with the platform's labels, and ClusterRoleBindings with a tenant's prefix. Those
//! bindings would be unrestricted without the name prefix policy. Namespaces created for AccessRequests are kept,
//! because they hold the tenants' data.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::{ACCESS_NAMESPACE, CLUSTER_UID};
use allotment_core::access::removal_of_leftovers;
use allotment_core::providers::Claim;
use allotment_core::requests::owns;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, Resource, ResourceExt};

use crate::framework::{is_conflict, is_not_found};
use crate::providers::ClusterContext;
use crate::remote;
use crate::remote::rbac;

const MANAGER: &str = "allot-existing";
/// The ConfigMap in `allot-access` that names the owning Cluster.
const CLAIM: &str = "allot-cluster";
const UID: &str = "clusterUID";
const CLUSTER: &str = "cluster";

/// Reads the cluster's claim.
pub(super) async fn read_claim(cluster: &Client, context: &ClusterContext) -> Result<Claim, kube::Error> {
    let maps = Api::<ConfigMap>::namespaced(cluster.clone(), ACCESS_NAMESPACE);
    let Some(map) = maps.get_opt(CLAIM).await? else { return Ok(Claim::Free) };
    let value = |key: &str| map.data.as_ref().and_then(|data| data.get(key)).cloned().unwrap_or_default();
    if value(UID) == context.uid {
        return Ok(Claim::Ours);
    }
    Ok(Claim::Others { whose: format!("Cluster {} (UID {})", value(CLUSTER), value(UID)) })
}

/// Claims the cluster, unless it already has a claim.
pub(super) async fn write_claim(cluster: &Client, context: &ClusterContext) -> Result<(), kube::Error> {
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    let labels = Some(BTreeMap::from([(CLUSTER_UID.to_owned(), context.uid.clone())]));
    let namespace = Namespace {
        metadata: ObjectMeta {
            name: Some(ACCESS_NAMESPACE.to_owned()),
            labels: labels.clone(),
            ..ObjectMeta::default()
        },
        ..Namespace::default()
    };
    ignore_conflict(Api::<Namespace>::all(cluster.clone()).create(&params, &namespace).await)?;
    let data = [(UID, context.uid.clone()), (CLUSTER, format!("{}/{}", context.namespace, context.name))];
    let map = ConfigMap {
        metadata: ObjectMeta { name: Some(CLAIM.to_owned()), labels, ..ObjectMeta::default() },
        data: Some(data.map(|(key, text)| (key.to_owned(), text)).into()),
        ..ConfigMap::default()
    };
    ignore_conflict(Api::<ConfigMap>::namespaced(cluster.clone(), ACCESS_NAMESPACE).create(&params, &map).await)
}

/// The tenant objects found when a cluster is released.
#[derive(Debug, Default)]
pub(super) struct TenantObjects {
    /// ClusterRoleBindings, which were deleted.
    pub(super) bindings: BTreeSet<String>,
    /// Namespaces, which were kept.
    pub(super) namespaces: BTreeSet<String>,
}

/// Removes the platform's objects, unless another Cluster has claimed the cluster. `prefixes` are the tenants'
/// prefixes.
pub(super) async fn release(
    cluster: &Client,
    context: &ClusterContext,
    prefixes: &BTreeSet<String>,
) -> Result<TenantObjects, kube::Error> {
    match read_claim(cluster, context).await? {
        Claim::Others { .. } => Ok(TenantObjects::default()),
        Claim::NotRead | Claim::Free | Claim::Ours => remove_platform_objects(cluster, context, prefixes).await,
    }
}

/// Removes identities, permissions and the prefix policy, and finally the claim and its namespace.
async fn remove_platform_objects(
    cluster: &Client,
    context: &ClusterContext,
    prefixes: &BTreeSet<String>,
) -> Result<TenantObjects, kube::Error> {
    let objects = rbac::read_all(cluster).await?;
    rbac::change(cluster, &removal_of_leftovers(objects, &BTreeSet::new())).await?;
    // Unbind while the policy is still enforced. A tenant that recreates bindings then loses the permission to do so.
    let bindings = unbind(cluster, prefixes).await?;
    let namespaces = names_with_prefix::<Namespace>(cluster, prefixes).await?;
    remote::remove_prefix_policy(cluster).await?;
    let maps = Api::<ConfigMap>::namespaced(cluster.clone(), ACCESS_NAMESPACE);
    let ours = |labels: &BTreeMap<String, String>| labels.get(CLUSTER_UID) == Some(&context.uid);
    if let Some(map) = maps.get_opt(CLAIM).await?.filter(|map| ours(map.labels())) {
        ignore_not_found(maps.delete(CLAIM, &with_uid(map.uid())).await)?;
    }
    let all = Api::<Namespace>::all(cluster.clone());
    if let Some(namespace) = all.get_opt(ACCESS_NAMESPACE).await?.filter(|found| ours(found.labels())) {
        ignore_not_found(all.delete(ACCESS_NAMESPACE, &with_uid(namespace.uid())).await)?;
    }
    Ok(TenantObjects { bindings, namespaces })
}

/// Deletes all ClusterRoleBindings with these prefixes. Without the policy, tenants may keep only namespaced
/// permissions.
async fn unbind(cluster: &Client, prefixes: &BTreeSet<String>) -> Result<BTreeSet<String>, kube::Error> {
    let all = Api::<ClusterRoleBinding>::all(cluster.clone());
    let mut unbound = BTreeSet::new();
    loop {
        let found = names_with_prefix::<ClusterRoleBinding>(cluster, prefixes).await?;
        // Repeat until none is left: a binding held by a finalizer still grants permissions.
        if found.is_empty() {
            return Ok(unbound);
        }
        for name in found {
            let remove_finalizers = Patch::Merge(serde_json::json!({"metadata": {"finalizers": null}}));
            ignore_not_found(all.patch(&name, &PatchParams::default(), &remove_finalizers).await.map(drop))?;
            ignore_not_found(all.delete(&name, &DeleteParams::default()).await)?;
            unbound.insert(name);
        }
    }
}

/// Lists the names of the objects of kind `K` that start with one of the prefixes.
async fn names_with_prefix<K>(cluster: &Client, prefixes: &BTreeSet<String>) -> Result<BTreeSet<String>, kube::Error>
where
    K: Resource<DynamicType = ()> + Clone + std::fmt::Debug + serde::de::DeserializeOwned,
{
    if prefixes.is_empty() {
        return Ok(BTreeSet::new());
    }
    let all = Api::<K>::all(cluster.clone()).list_metadata(&ListParams::default()).await?;
    let names = all.into_iter().map(|object| object.name_any());
    Ok(names.filter(|name| prefixes.iter().any(|prefix| owns(prefix, name))).collect())
}

fn with_uid(uid: Option<String>) -> DeleteParams {
    DeleteParams::default().preconditions(Preconditions { uid, resource_version: None })
}

fn ignore_conflict<T>(result: Result<T, kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(error) if !is_conflict(&error) => Err(error),
        _ => Ok(()),
    }
}

fn ignore_not_found<T>(result: Result<T, kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(error) if !is_not_found(&error) => Err(error),
        _ => Ok(()),
    }
}
