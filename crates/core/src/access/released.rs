//! Plans the revocation of the ServiceAccounts that former tenants left in a Cluster.
//!
//! Deleting a ServiceAccount invalidates its tokens. That is not enough, because a finalizer can delay the deletion and
//! Kubernetes recreates `default`. The accounts are therefore also removed from role bindings.
//!
//! A dedicated Cluster is handled once, so that an administrator can use it afterwards. Its bindings look like
//! those of the system, so they stay, and the accounts lose their finalizers instead.

mod heirs;

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::{ACCESS_NAMESPACE, POD_TOKENS_ACCOUNT, TENANT_REVOKED};
use allotment_api::requests::{Cluster, DeletionPolicy};
use allotment_api::restored::id_of;
use allotment_fields::Fields as _;
use serde_json::Value;

use super::names::enforced_prefixes;
use super::remote_objects::object_name;
use crate::metadata::{annotate, annotation};
use crate::requests::{RequestIndex, owns, quarantined};
use crate::write::{Kind, Write};
pub use heirs::{Handover, decide_handover};

/// Groups that include the ServiceAccounts of every namespace.
const BROAD_GROUPS: [&str; 2] = ["system:authenticated", "system:serviceaccounts"];

/// The changes that revoke former tenants' ServiceAccounts.
#[derive(Debug, Default)]
pub struct Revocation<'a> {
    /// The ServiceAccounts to delete.
    pub accounts: Vec<&'a Value>,
    /// The bindings to update afterwards, each with its remaining subjects.
    pub bindings: Vec<(&'a Value, Vec<&'a Value>)>,
    /// Whether these changes complete the revocation.
    pub is_last: bool,
}

/// Returns the prefixes of former tenants. An unverified prefix is excluded: its namespaces may not be the tenant's.
pub fn released_prefixes(cluster: &Cluster) -> BTreeSet<String> {
    &quarantined(cluster) & &enforced_prefixes(cluster)
}

/// Plans the revocation for `prefixes`, or returns `None` if it is complete.
///
/// `pending` is the subset whose revocation has not completed before. Their `default` accounts are deleted last, when
/// no other account can request a token for the replacements.
pub fn decide_revocation<'a>(
    prefixes: &BTreeSet<String>,
    pending: &BTreeSet<String>,
    accounts: &'a [Value],
    bindings: &'a [Value],
) -> Option<Revocation<'a>> {
    let is_released = |namespace: &str| prefixes.iter().any(|prefix| owns(prefix, namespace));
    let mut plan = Revocation::default();
    for binding in bindings {
        let subjects = binding.list("subjects").iter();
        let (revoked, remaining): (Vec<_>, Vec<_>) =
            subjects.partition(|subject| account_namespace(subject, binding).is_some_and(is_released));
        if !revoked.is_empty() {
            plan.bindings.push((binding, remaining));
        }
    }
    for account in accounts {
        if namespace_of(account).is_some_and(is_released) && !account.has("metadata.deletionTimestamp") {
            plan.accounts.push(account);
        }
    }
    let has_others = plan.accounts.iter().any(|account| account.text("metadata.name") != "default");
    if has_others || !plan.bindings.is_empty() {
        return Some(plan);
    }
    // `default` always comes back, so deleting it in every pass would never end.
    let is_pending = |namespace: &str| pending.iter().any(|prefix| owns(prefix, namespace));
    plan.accounts.retain(|account| namespace_of(account).is_some_and(is_pending));
    plan.is_last = true;
    (!plan.accounts.is_empty()).then_some(plan)
}

/// Returns the write that records the revocation of a dedicated Cluster's former tenant, or `None` if none is due.
///
/// A retained Cluster keeps all of its objects.
pub fn mark_tenant_revoked(cluster: &Cluster) -> Option<Write> {
    let [tenant] = &cluster.spec.tenants[..] else { return None };
    let is_due = cluster.spec.dedicated == Some(true)
        && cluster.spec.deletion_policy == Some(DeletionPolicy::WhenIdle)
        && tenant.released
        && annotation(&cluster.metadata, TENANT_REVOKED) != Some(tenant.request_uid.as_str());
    let mark = || BTreeMap::from([(TENANT_REVOKED, Some(tenant.request_uid.clone()))]);
    is_due.then(|| annotate(Kind::Cluster, &cluster.metadata, &mark()))
}

/// Returns the write that records the return of an undeleted Cluster's ServiceAccounts, or `None` if none is due.
pub fn mark_accounts_restored(cluster: &Cluster) -> Option<Write> {
    let [tenant] = &cluster.spec.tenants[..] else { return None };
    let is_due = !tenant.released && annotation(&cluster.metadata, TENANT_REVOKED).is_some();
    is_due.then(|| annotate(Kind::Cluster, &cluster.metadata, &BTreeMap::from([(TENANT_REVOKED, None)])))
}

/// Plans the deletion of every ServiceAccount in a dedicated Cluster, except those of active AccessRequests.
pub fn decide_dedicated_revocation<'a>(
    index: &RequestIndex,
    cluster_uid: &str,
    accounts: &'a [Value],
) -> Revocation<'a> {
    let active = index.access_keys.live.get(cluster_uid).into_iter().flatten();
    let kept: Vec<String> =
        active.filter_map(|key| Some(id_of(&index.access.get(key)?.metadata))).map(object_name).collect();
    let is_platform_account = |account: &Value, name: &str| {
        account.text("metadata.namespace") == ACCESS_NAMESPACE && account.text("metadata.name") == name
    };
    let is_kept = |account: &Value| kept.iter().any(|name| is_platform_account(account, name));
    let accounts: Vec<&Value> = accounts.iter().filter(|account| !is_kept(account)).collect();
    // These accounts always come back, so a pass that finds nothing else is the last.
    let comes_back = |account: &Value| {
        account.text("metadata.name") == "default" || is_platform_account(account, POD_TOKENS_ACCOUNT)
    };
    let is_last = accounts.iter().all(|account| comes_back(account) && !account.has("metadata.finalizers"));
    Revocation { accounts, bindings: Vec::new(), is_last }
}

/// Returns the namespace whose ServiceAccounts a subject names. A broad group counts for the binding's own namespace.
pub fn account_namespace<'a>(subject: &'a Value, binding: &'a Value) -> Option<&'a str> {
    let name = subject.field("name").as_str()?;
    match subject.text("kind") {
        "ServiceAccount" => match subject.text("namespace") {
            // RBAC reads a missing namespace as that of the binding.
            "" => namespace_of(binding),
            namespace => Some(namespace),
        },
        "User" => {
            let (namespace, _) = name.strip_prefix("system:serviceaccount:")?.split_once(':')?;
            Some(namespace)
        }
        "Group" if BROAD_GROUPS.contains(&name) => namespace_of(binding),
        "Group" => name.strip_prefix("system:serviceaccounts:"),
        _ => None,
    }
}

fn namespace_of(object: &Value) -> Option<&str> {
    object.field("metadata.namespace").as_str()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn prefixes() -> BTreeSet<String> {
        BTreeSet::from(["old-".to_owned()])
    }

    #[test]
    fn removes_only_subjects_under_the_prefix() {
        for (namespace, subject, revoked) in [
            (None, json!({"kind": "ServiceAccount", "name": "ci", "namespace": "old-a"}), true),
            (None, json!({"kind": "Group", "name": "system:serviceaccounts:old-a"}), true),
            (None, json!({"kind": "Group", "name": "system:authenticated"}), false),
            (Some("new-a"), json!({"kind": "User", "name": "system:serviceaccount:old-a:ci"}), true),
            (Some("new-a"), json!({"kind": "ServiceAccount", "name": "old-a"}), false),
            (Some("old-a"), json!({"kind": "ServiceAccount", "name": "ci"}), true),
            (Some("old-a"), json!({"kind": "Group", "name": "system:authenticated"}), true),
            (Some("old-a"), json!({"kind": "ServiceAccount", "name": "a", "namespace": "allot-access"}), false),
        ] {
            let other = json!({"kind": "User", "name": "operator"});
            let bindings = [json!({"metadata": {"namespace": namespace}, "subjects": [subject, other]})];
            let remaining =
                decide_revocation(&prefixes(), &BTreeSet::new(), &[], &bindings).map(|plan| plan.bindings[0].1.clone());
            assert_eq!(remaining, revoked.then(|| vec![&other]), "{subject} in {namespace:?}");
        }
    }

    #[test]
    fn recreated_default_account_is_a_steady_state() {
        let accounts = [("old-a", "ci"), ("old-a", "default"), ("new-a", "ci")]
            .map(|(namespace, name)| json!({"metadata": {"namespace": namespace, "name": name}}));
        let plan = decide_revocation(&prefixes(), &BTreeSet::new(), &accounts, &[]).expect("a plan");
        assert_eq!(plan.accounts, [&accounts[0], &accounts[1]]);
        assert!(decide_revocation(&prefixes(), &BTreeSet::new(), &accounts[1..], &[]).is_none());
    }

    #[test]
    fn recreated_pod_account_does_not_prolong_a_dedicated_revocation() {
        for (namespace, is_last) in [(ACCESS_NAMESPACE, true), ("default", false)] {
            let accounts = [json!({"metadata": {"namespace": namespace, "name": POD_TOKENS_ACCOUNT}})];
            let plan = decide_dedicated_revocation(&RequestIndex::new(), "uid", &accounts);
            assert_eq!((plan.accounts.len(), plan.is_last), (1, is_last));
        }
    }

    #[test]
    fn active_and_unverified_prefixes_are_not_revoked() {
        let tenants =
            [("old-", true, false), ("new-", false, false), ("cert-", true, true)].map(|(prefix, released, unseen)| {
                allotment_api::requests::Tenant { prefix: prefix.to_owned(), released, unseen, ..Default::default() }
            });
        let mut cluster = Cluster::new("c", Default::default());
        (cluster.spec.dedicated, cluster.spec.tenants) = (Some(false), tenants.to_vec());
        assert_eq!(released_prefixes(&cluster), prefixes());
    }
}
