//! Decides whether a platform is personal: whether no other person than the machine's owner has access
//! (docs/adr/virtual-clusters.md#the-owners-host).
//!
//! The *owner* is every user with the verb `use-local-nodes`, because that verb gives root on the machine anyway. A
//! token that the owner requests for a program is the owner's too.

use std::fmt;

use allotment_api::names;
use allotment_api::reasons::{AccessReason, Verdict};
use allotment_api::requests::{AccessRequest, ObjectRef};

use super::authorize::{Refused, annotation, bound_cluster};
use super::holders::is_own;
use super::shared_files::is_shared_file;
use crate::metadata;
use crate::requests::{RequestIndex, may_use_local_nodes};
use crate::write::ObjectKey;

const ADMINISTRATORS: &str = "system:masters";
const SERVICE_ACCOUNT_PREFIX: &str = "system:serviceaccount:";

/// A way in which another person than the owner has access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OtherAccess {
    /// People can sign in at an OIDC issuer.
    Issuer,
    /// A team has this user or group, beside its creator.
    Member { team: String, member: String },
    /// An AccessPolicy admits another namespace.
    Policy(ObjectKey),
    /// An AccessRequest is for another person, or from one.
    Access(ObjectKey),
    /// A tenant's ClusterRequest has a cluster on the host.
    Cluster(ObjectKey),
}

impl fmt::Display for OtherAccess {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OtherAccess::Issuer => write!(formatter, "the platform lets people sign in at an OIDC issuer"),
            OtherAccess::Member { team, member } => write!(formatter, "{team} has the member {member:?}"),
            OtherAccess::Policy(key) => write!(formatter, "AccessPolicy {key} admits other namespaces"),
            OtherAccess::Access(key) => write!(formatter, "AccessRequest {key} gives another person access"),
            OtherAccess::Cluster(key) => write!(formatter, "ClusterRequest {key} of another user has a cluster there"),
        }
    }
}

impl RequestIndex {
    /// Returns whether no other person than the machine's owner has access to the platform.
    pub fn is_personal(&self) -> bool {
        // No host has this name, so only the causes count that would open every host.
        self.find_other_access("").is_none()
    }

    /// Returns why a host cannot serve only its owner, or `None` on a personal platform. The host need not exist.
    pub fn find_other_access(&self, host: &str) -> Option<OtherAccess> {
        if self.trusts_issuer() {
            return Some(OtherAccess::Issuer);
        }
        if let Some((team, member)) = self.other_members().next() {
            return Some(OtherAccess::Member { team: team.clone(), member: member.clone() });
        }
        if let Some(key) = self.policies.keys().next() {
            return Some(OtherAccess::Policy(key.clone()));
        }
        for (key, access) in &self.access {
            if !has_ended(access) && self.is_for_other_person(access, host) {
                return Some(OtherAccess::Access(key.clone()));
            }
        }
        for key in self.clusters_of_host(host) {
            let Some(request) = self.cluster(key).and_then(|cluster| self.request_of(cluster)) else { continue };
            let is_from_tenant = metadata::annotation(&request.metadata, names::REQUESTED_BY_TENANT).is_some();
            if is_from_tenant && !may_use_local_nodes(&request.metadata) {
                return Some(OtherAccess::Cluster(ObjectKey::of(&request.metadata)));
            }
        }
        None
    }

    /// Returns whether an AccessRequest keeps a host from serving only its owner.
    pub fn is_for_other_person(&self, access: &AccessRequest, host: &str) -> bool {
        if let Some(subject) = &access.spec.subject {
            return !is_own(access, subject) || !is_from_owner(access);
        }
        if is_from_owner(access) {
            return is_shared_file(access);
        }
        // A ServiceAccount is a program that the owner has set up. It matters only if it would get the host's freedoms.
        let author = access.spec.requested_by.as_ref();
        if author.is_some_and(|author| author.username.starts_with(SERVICE_ACCOUNT_PREFIX)) {
            let is_on_host = |target: ObjectKey| self.clusters_of_host(host).any(|key| *key == target);
            return is_shared_file(access) || self.target_of(access).is_some_and(is_on_host);
        }
        true
    }

    fn target_of(&self, access: &AccessRequest) -> Option<ObjectKey> {
        let key = |reference: &ObjectRef| {
            let namespace = reference.namespace.as_ref().or(access.metadata.namespace.as_ref());
            ObjectKey::new(namespace.cloned().unwrap_or_default(), reference.name.clone())
        };
        if let Some(cluster) = &access.spec.cluster_ref {
            return Some(key(cluster));
        }
        let (cluster, ..) = bound_cluster(self, &key(access.spec.request_ref.as_ref()?)).ok()?;
        Some(cluster)
    }
}

/// Keeps another person out of a cluster that may still have freedoms which the owner has not kept for them.
pub(super) fn check_withdrawal(
    index: &RequestIndex,
    access: &AccessRequest,
    cluster: &ObjectKey,
) -> Result<(), Refused> {
    for host in index.hosts_closed_to_others() {
        if index.clusters_of_host(host).any(|key| key == cluster) && index.is_for_other_person(access, host) {
            let message = format!(
                "host {host} is withdrawing its owner's freedoms from Cluster {cluster}; if that lasts, an \
                 administrator can check `allot get hosts`"
            );
            return Err(Refused::new(AccessReason::ClusterNotReady, message));
        }
    }
    Ok(())
}

fn is_from_owner(access: &AccessRequest) -> bool {
    // The AccessRequests of releases without local nodes have no mark.
    let mut groups = access.spec.requested_by.iter().flat_map(|author| &author.groups);
    may_use_local_nodes(&access.metadata) || groups.any(|group| group == ADMINISTRATORS)
}

/// Returns whether the access does not work, and will not until its inputs change.
fn has_ended(access: &AccessRequest) -> bool {
    if annotation(access, names::LIVE_IN).is_some() {
        return false;
    }
    let generation = access.metadata.generation;
    // Unlike the status, this annotation cannot be wiped.
    let expired = annotation(access, names::EXPIRED).and_then(|text| text.parse::<i64>().ok());
    let has_expired = expired.is_some() && expired == generation;
    let status = access.status.as_ref();
    let is_denied = status.is_some_and(|it| it.status == Some(Verdict::Denied) && it.observed_generation == generation);
    access.metadata.deletion_timestamp.is_some() || has_expired || is_denied
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use allotment_api::hosts::HostConfig;
    use allotment_api::nodes::names::MAY_USE_LOCAL_NODES;
    use allotment_api::requests::AccessRequest;
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::requests::Object;

    const OWNER: &str = "admin";
    /// The name of the access that has the mark of a shared file.
    const SHARE: &str = "dev.bob";
    const PROGRAM: &str = "system:serviceaccount:default:ci";

    fn access(name: &str, author: &str, mut spec: Value) -> AccessRequest {
        spec["requestedBy"] = json!({"username": author});
        let mut metadata = json!({"name": name, "namespace": "default", "generation": 1});
        if author == OWNER {
            metadata["annotations"] = json!({MAY_USE_LOCAL_NODES: "true"});
        }
        if name == SHARE {
            metadata["annotations"][names::SHARED_FILE] = json!("true");
        }
        from_value::<AccessRequest>(json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    /// Returns an index with the Cluster `default/on-host`, whose host has these settings and this condition.
    fn index(owner: &Value, reason: &str, observed: i64) -> RequestIndex {
        let condition = json!({"type": "Freedoms", "status": "True", "reason": reason, "message": "",
            "observedGeneration": observed, "lastTransitionTime": "2027-01-01T00:00:00Z"});
        let host = json!({"metadata": {"name": "local", "generation": 2}, "status": {"conditions": [condition]},
            "spec": {"providerRef": "virtual", "host": {}, "owner": owner}});
        let host: HostConfig = from_value(host).unwrap();
        let cluster = json!({"metadata": {"name": "on-host", "namespace": "default", "uid": "1"},
            "spec": {"clusterProviderRef": {"name": "virtual", "profile": "local"}}});
        let mut index = RequestIndex::new();
        index.set_host_state("local", Some(&host));
        index.link_host("local", Some(&host.spec));
        index.apply(Object::Cluster(Arc::new(from_value(cluster).unwrap())));
        index
    }

    #[test]
    fn only_access_for_or_from_another_person_opens_the_host() {
        let dev = json!({"requestRef": {"name": "dev"}});
        let personal = |name: &str| json!({"requestRef": {"name": "dev"}, "subject": {"kind": "User", "name": name}});
        for (name, author, spec, opens) in [
            ("dev", OWNER, dev.clone(), false),
            ("dev-ci", OWNER, dev.clone(), false),
            ("dev.ci", OWNER, dev.clone(), false),
            ("dev.admin.x0123abcd-token", OWNER, dev.clone(), false),
            ("dev.admin.x0123abcd", OWNER, personal(OWNER), false),
            ("dev.flux", OWNER, json!({"requestRef": {"name": "dev"}, "secretFormat": "Flux"}), false),
            ("job", PROGRAM, json!({"clusterRef": {"name": "elsewhere"}}), false),
            ("job", PROGRAM, json!({"clusterRef": {"name": "on-host"}}), true),
            (SHARE, OWNER, dev.clone(), true),
            ("any", OWNER, personal("bob"), true),
            ("any", "bob", personal("bob"), true),
            ("dev", "bob", dev.clone(), true),
        ] {
            let mut index = index(&json!({}), "OwnerOnly", 2);
            index.apply(Object::Access(Arc::new(access(name, author, spec))));
            assert_eq!(index.find_other_access("local").is_some(), opens, "{name} from {author}");
        }
    }

    #[test]
    fn expired_share_no_longer_counts() {
        let mut share = access(SHARE, OWNER, json!({"requestRef": {"name": "dev"}}));
        share.metadata.annotations.get_or_insert_default().insert(names::EXPIRED.to_owned(), "1".to_owned());
        let mut index = RequestIndex::new();
        index.apply(Object::Access(Arc::new(share)));
        assert_eq!(index.find_other_access("local"), None);
        assert!(index.is_personal());

        index.trust_issuer();
        assert_eq!(index.find_other_access("local"), Some(OtherAccess::Issuer));
        assert!(!index.is_personal());
    }

    #[test]
    fn another_person_waits_until_the_current_spec_has_taken_effect() {
        let on_host = ObjectKey::new("default", "on-host");
        let share = access(SHARE, OWNER, json!({"requestRef": {"name": "dev"}}));
        let own = access("dev", OWNER, json!({"requestRef": {"name": "dev"}}));
        let opened = json!({"servesTenants": true});
        for (owner, reason, observed, waits) in [
            (&json!({}), "OwnerOnly", 2, true),
            (&opened, "Withdrawing", 2, true),
            (&opened, "ServesTenants", 1, true),
            (&opened, "ServesTenants", 2, false),
            // The condition stays until the removal of `spec.owner` has taken effect.
            (&Value::Null, "Withdrawing", 2, true),
        ] {
            let index = index(owner, reason, observed);
            assert_eq!(check_withdrawal(&index, &share, &on_host).is_err(), waits, "{owner} {reason} {observed}");
            assert_eq!(check_withdrawal(&index, &share, &ObjectKey::new("default", "elsewhere")), Ok(()));
            assert_eq!(check_withdrawal(&index, &own, &on_host), Ok(()));
        }
    }
}
