//! Claims an existing cluster for one Cluster, and removes the platform's objects when it is released.
//!
//! # Guarantees
//! The claim is stored in a ConfigMap and in a ClusterRole without rules, and either one keeps other Clusters out. The
//! ClusterRole survives the deletion of the namespace, and the role `edit` cannot delete it.
//!
//! Release deletes only objects with this Cluster's label, and ClusterRoleBindings with a tenant's prefix. Those
//! bindings would be unrestricted without the name prefix policy. Namespaces created for AccessRequests are kept,
//! because they hold the tenants' data.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::{ACCESS_NAMESPACE, ACCESS_REQUEST, CLUSTER_UID};
use allotment_api::requests::Cluster;
use allotment_core::access::prefix_policy::POLICY_NAME;
use allotment_core::access::{enforced_prefixes, removal_of_leftovers};
use allotment_core::providers::{Claim, one_line};
use allotment_core::requests::owns;
use allotment_framework::{is_conflict, is_not_found};
use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicy;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, Resource, ResourceExt};

use crate::contract::records;
use crate::providers::ClusterContext;
use crate::remote;
use crate::remote::rbac;

const MANAGER: &str = "allot-existing";
/// The ConfigMap in `allot-access`, and the ClusterRole, that name the owning Cluster.
const CLAIM: &str = "allot-cluster";
const UID: &str = "clusterUID";
const CLUSTER: &str = "cluster";
/// Maximum length of a name from the cluster in a message.
const MAX_NAME_BYTES: usize = 100;

/// Reads the cluster's claim. It is this Cluster's if at least `min_copies` of the two objects exist.
pub(super) async fn read_claim(
    cluster: &Client,
    context: &ClusterContext,
    min_copies: usize,
) -> Result<Claim, kube::Error> {
    let maps = Api::<ConfigMap>::namespaced(cluster.clone(), ACCESS_NAMESPACE);
    let roles = Api::<ClusterRole>::all(cluster.clone());
    let (map, role) = futures::future::try_join(maps.get_opt(CLAIM), roles.get_opt(CLAIM)).await?;
    let value = |fields: &BTreeMap<String, String>, key: &str| fields.get(key).cloned().unwrap_or_default();
    let in_map = map.map(|map| map.data.unwrap_or_default()).map(|data| (value(&data, CLUSTER), value(&data, UID)));
    let in_role = role.map(|role| (value(role.annotations(), records::CLUSTER), value(role.labels(), CLUSTER_UID)));
    let owners: Vec<_> = in_role.into_iter().chain(in_map).collect();
    Ok(match owners.iter().find(|(_, uid)| *uid != context.uid) {
        Some((name, uid)) => Claim::Others { whose: format!("Cluster {name} (UID {uid})") },
        None if owners.len() >= min_copies => Claim::Ours,
        None => Claim::Free,
    })
}

/// Returns why the cluster cannot be imported, if it is shared and another platform grants access to it. The name
/// prefix policy of either platform would lock out the other's identities.
pub(super) async fn check_identities(
    cluster: &Client,
    context: &ClusterContext,
    object: Option<&Cluster>,
) -> Result<Option<String>, kube::Error> {
    let policies = Api::<ValidatingAdmissionPolicy>::all(cluster.clone());
    if !is_shared(object) && policies.get_metadata_opt(POLICY_NAME).await?.is_none() {
        return Ok(None);
    }
    let (_, foreign) = rbac::read_all(cluster, &context.uid, &BTreeSet::new()).await?;
    Ok(foreign.first().map(|object| {
        let text = |value: &serde_json::Value| one_line(value.as_str().unwrap_or_default(), MAX_NAME_BYTES);
        format!(
            "another platform grants access to this cluster, for example through {} {}, and a shared cluster can have \
             only one; import another cluster or, if that platform no longer exists, delete the ServiceAccounts, roles \
             and bindings with the label {ACCESS_REQUEST}",
            text(&object["kind"]),
            text(&object["metadata"]["name"]),
        )
    }))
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
    let owner = format!("{}/{}", context.namespace, context.name);
    let metadata = ObjectMeta { name: Some(CLAIM.to_owned()), labels, ..ObjectMeta::default() };
    let data = [(UID.to_owned(), context.uid.clone()), (CLUSTER.to_owned(), owner.clone())];
    let map = ConfigMap { metadata: metadata.clone(), data: Some(data.into()), ..ConfigMap::default() };
    ignore_conflict(Api::<ConfigMap>::namespaced(cluster.clone(), ACCESS_NAMESPACE).create(&params, &map).await)?;
    // The ConfigMap decides a race, because earlier releases know only that object.
    if read_claim(cluster, context, 1).await? != Claim::Ours {
        return Ok(());
    }
    let metadata = ObjectMeta { annotations: Some([(records::CLUSTER.to_owned(), owner)].into()), ..metadata };
    let role = ClusterRole { metadata, ..ClusterRole::default() };
    ignore_conflict(Api::<ClusterRole>::all(cluster.clone()).create(&params, &role).await)
}

/// The tenant objects found when a cluster is released.
#[derive(Debug, Default)]
pub(super) struct TenantObjects {
    /// ClusterRoleBindings, which were deleted.
    pub(super) bindings: BTreeSet<String>,
    /// Namespaces, which were kept.
    pub(super) namespaces: BTreeSet<String>,
}

/// Removes the platform's objects, unless another Cluster has claimed the cluster. Removes this Cluster's claim last.
pub(super) async fn release(
    cluster: &Client,
    context: &ClusterContext,
    object: Option<&Cluster>,
) -> Result<TenantObjects, kube::Error> {
    let removed = match read_claim(cluster, context, 1).await? {
        Claim::Others { .. } => TenantObjects::default(),
        Claim::NotRead | Claim::Free | Claim::Ours => remove_platform_objects(cluster, context, object).await?,
    };
    delete_own(Api::<ConfigMap>::namespaced(cluster.clone(), ACCESS_NAMESPACE), CLAIM, context).await?;
    delete_own(Api::<ClusterRole>::all(cluster.clone()), CLAIM, context).await?;
    Ok(removed)
}

/// Removes identities, permissions, the prefix policy and the namespace of the identities.
async fn remove_platform_objects(
    cluster: &Client,
    context: &ClusterContext,
    object: Option<&Cluster>,
) -> Result<TenantObjects, kube::Error> {
    let prefixes = &object.map(enforced_prefixes).unwrap_or_default();
    let (own, foreign) =
        rbac::read_all(cluster, &context.uid, &object.map(rbac::leftovers).unwrap_or_default()).await?;
    rbac::change(cluster, &removal_of_leftovers(own, &BTreeSet::new())).await?;
    // Unbind while the policy is still enforced. A tenant that recreates bindings then loses the permission to do so.
    let bindings = unbind(cluster, prefixes).await?;
    let namespaces = names_with_prefix::<Namespace>(cluster, prefixes).await?;
    if is_shared(object) || foreign.is_empty() {
        remote::remove_prefix_policy(cluster).await?;
    }
    if is_shared(object) {
        remote::flow_control::replace(cluster, &[]).await?;
    }
    if foreign.iter().all(|object| object["metadata"]["namespace"] != ACCESS_NAMESPACE) {
        delete_own(Api::<Namespace>::all(cluster.clone()), ACCESS_NAMESPACE, context).await?;
    }
    Ok(TenantObjects { bindings, namespaces })
}

/// Deletes an object if it has this Cluster's label.
async fn delete_own<K>(api: Api<K>, name: &str, context: &ClusterContext) -> Result<(), kube::Error>
where
    K: Resource + Clone + std::fmt::Debug + serde::de::DeserializeOwned,
{
    match api.get_opt(name).await?.filter(|found| found.labels().get(CLUSTER_UID) == Some(&context.uid)) {
        Some(found) => ignore_not_found(api.delete(name, &with_uid(found.uid())).await),
        None => Ok(()),
    }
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

fn is_shared(object: Option<&Cluster>) -> bool {
    object.is_some_and(|object| object.spec.dedicated == Some(false))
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
