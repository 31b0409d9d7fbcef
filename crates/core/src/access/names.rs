//! Determines which cluster-scoped names a user of a target cluster can write.
//!
//! On a shared Cluster, a tenant's identities are restricted to names with its prefix. These identities are the
//! ServiceAccounts of its AccessRequests and all ServiceAccounts in namespaces with the prefix. Access by `clusterRef`
//! belongs to no tenant and has no prefix.

use std::collections::BTreeSet;

use allotment_api::names;
use allotment_api::requests::{AccessRequest, Cluster, Tenant};
use allotment_api::restored::id_of;

use super::remote_objects::object_name;
use crate::requests::{RequestIndex, is_well_formed, owns};
use crate::write::ObjectKey;

/// The cluster-scoped names that a user can write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamesAllowed {
    /// Any name. The user does not belong to a tenant.
    Any,
    /// Only names with the tenant's prefix.
    Prefix {
        /// The prefix.
        prefix: String,
        /// The ClusterRequest that owns the prefix.
        request: ObjectKey,
    },
    /// The user may belong to a tenant, but the tenant is unknown.
    Unknown,
}

/// Returns the names that a user can write in the given Cluster.
pub fn names_allowed(index: &RequestIndex, key: &ObjectKey, cluster_uid: &str, username: &str) -> NamesAllowed {
    let Some(account) = service_account(username) else { return NamesAllowed::Any };
    let cluster = index.cluster(key).filter(|cluster| cluster.metadata.uid.as_deref() == Some(cluster_uid));
    let Some(cluster) = cluster else { return NamesAllowed::Unknown };
    if cluster.spec.dedicated != Some(false) {
        return NamesAllowed::Any;
    }
    if account.namespace == names::ACCESS_NAMESPACE {
        return names_for_account(index, cluster, cluster_uid, &account.name);
    }
    // Include released tenants, because their namespaces still exist.
    let owns_namespace = |tenant: &&Tenant| is_enforced(tenant) && owns(&tenant.prefix, &account.namespace);
    cluster.spec.tenants.iter().find(owns_namespace).map_or(NamesAllowed::Any, prefix_of)
}

fn names_for_account(index: &RequestIndex, cluster: &Cluster, cluster_uid: &str, account: &str) -> NamesAllowed {
    let active = index.access_keys.live.get(cluster_uid).into_iter().flatten();
    let found =
        active.filter_map(|key| index.access.get(key)).find(|access| object_name(id_of(&access.metadata)) == account);
    found.map_or(NamesAllowed::Unknown, |access| names_for_access_request(index, cluster, access))
}

/// Returns the names that an active AccessRequest's identity can write.
pub(super) fn names_for_access_request(
    index: &RequestIndex,
    cluster: &Cluster,
    access: &AccessRequest,
) -> NamesAllowed {
    let Some(request) = request_of(access) else { return NamesAllowed::Any };
    let uid = index.request(&request).and_then(|request| request.metadata.uid.as_deref());
    let tenant = uid.and_then(|uid| cluster.spec.tenants.iter().find(|tenant| tenant.request_uid == uid));
    tenant.filter(|tenant| is_enforced(tenant)).map_or(NamesAllowed::Unknown, prefix_of)
}

/// Returns the prefixes that are enforced in the Cluster, including those of released tenants.
pub fn enforced_prefixes(cluster: &Cluster) -> BTreeSet<String> {
    if cluster.spec.dedicated != Some(false) {
        return BTreeSet::new();
    }
    let tenants = cluster.spec.tenants.iter().filter(|tenant| is_enforced(tenant));
    tenants.map(|tenant| tenant.prefix.clone()).collect()
}

/// Returns whether the tenant's prefix is enforced. An unverified prefix is not, because it could restrict the
/// ServiceAccounts of a namespace that existed before the tenant.
pub(super) fn is_enforced(tenant: &Tenant) -> bool {
    is_well_formed(&tenant.prefix) && owns(&tenant.prefix, &tenant.prefix) && !tenant.unseen
}

fn request_of(access: &AccessRequest) -> Option<ObjectKey> {
    let reference = access.spec.request_ref.as_ref()?;
    let own_namespace = access.metadata.namespace.clone().unwrap_or_default();
    Some(ObjectKey::new(reference.namespace.clone().unwrap_or(own_namespace), reference.name.clone()))
}

fn prefix_of(tenant: &Tenant) -> NamesAllowed {
    NamesAllowed::Prefix {
        prefix: tenant.prefix.clone(),
        request: ObjectKey::new(tenant.namespace.clone(), tenant.name.clone()),
    }
}

fn service_account(username: &str) -> Option<ObjectKey> {
    let (namespace, name) = username.strip_prefix("system:serviceaccount:")?.split_once(':')?;
    Some(ObjectKey::new(namespace, name))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::requests::Object;
    use serde_json::{Value, json};

    fn read<T: serde::de::DeserializeOwned>(object: Value) -> Arc<T> {
        Arc::new(serde_json::from_value(object).expect("a valid object"))
    }

    fn index(dedicated: Value) -> RequestIndex {
        let mut index = RequestIndex::new();
        let tenant = |name: &str, prefix: &str, released: bool| json!({"requestUID": format!("u-{name}"), "namespace": "team", "name": name, "prefix": prefix, "released": released});
        index.apply(Object::Cluster(read(json!({"apiVersion": names::API_VERSION, "kind": "Cluster",
            "metadata": {"name": "c", "namespace": "n", "uid": "here"},
            "spec": {"clusterProviderRef": {"name": "p", "profile": "p"}, "kubernetes": {}, "purposes": [], "dedicated": dedicated,
                "tenants": [tenant("a", "foo-", false), tenant("b", "bar-", true),
                    {"requestUID": "u-c", "namespace": "team", "name": "c", "prefix": "cert-", "unseen": true}]}}))));
        index.apply(Object::Request(read(json!({"apiVersion": names::API_VERSION, "kind": "ClusterRequest",
            "metadata": {"name": "a", "namespace": "team", "uid": "u-a"}, "spec": {"purposes": ["w"]}}))));
        for (name, reference, cluster_uid) in [
            ("mine", json!({"requestRef": {"name": "a"}}), "here"),
            ("lost", json!({"requestRef": {"name": "gone"}}), "here"),
            ("direct", json!({"clusterRef": {"name": "c", "namespace": "n"}}), "here"),
            ("away", json!({"requestRef": {"name": "a"}}), "there"),
        ] {
            let mut spec = json!({"permissions": []});
            spec.as_object_mut().expect("an object").extend(reference.as_object().expect("an object").clone());
            index.apply(Object::Access(read(json!({"apiVersion": names::API_VERSION, "kind": "AccessRequest",
                "metadata": {"name": name, "namespace": "team", "uid": format!("u-{name}"),
                    "annotations": {names::LIVE_IN: cluster_uid, names::LIVE_IN_NAME: "n/c"}},
                "spec": spec}))));
        }
        index
    }

    #[test]
    fn restricts_tenant_identities_on_shared_clusters() {
        let shared = index(json!(false));
        for (user, expect) in [
            ("system:serviceaccount:allot-access:access-u-mine", "foo-"),
            ("system:serviceaccount:foo-app:default", "foo-"),
            ("system:serviceaccount:foo-:x", "foo-"),
            ("system:serviceaccount:bar-app:default", "bar-"),
            ("system:serviceaccount:allot-access:access-u-direct", "any"),
            ("system:serviceaccount:allot-access:access-u-lost", "unknown"),
            ("system:serviceaccount:allot-access:access-u-away", "unknown"),
            ("system:serviceaccount:allot-access:default", "unknown"),
            ("system:serviceaccount:foo:default", "any"),
            ("system:serviceaccount:cert-manager:default", "any"),
            ("system:serviceaccount:kube-system:x", "any"),
            ("system:admin", "any"),
            ("system:serviceaccount:", "any"),
        ] {
            let summary = |allowed| match allowed {
                NamesAllowed::Any => "any".to_owned(),
                NamesAllowed::Prefix { prefix, .. } => prefix,
                NamesAllowed::Unknown => "unknown".to_owned(),
            };
            let key = ObjectKey::new("n", "c");
            assert_eq!(summary(names_allowed(&shared, &key, "here", user)), expect, "{user}");
            for dedicated in [json!(true), Value::Null] {
                let unshared = index(dedicated);
                assert_eq!(
                    names_allowed(&unshared, &key, "here", user),
                    NamesAllowed::Any,
                    "{user} on a Cluster that is not shared"
                );
            }
            let account = service_account(user).is_some();
            let unknown = if account { NamesAllowed::Unknown } else { NamesAllowed::Any };
            assert_eq!(names_allowed(&shared, &key, "another", user), unknown, "{user} on an unknown Cluster");
        }
    }
}
