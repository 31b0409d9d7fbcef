//! Signatures that prove to the controllers that an object passed admission.
//!
//! An external API server stores objects without admission while the webhook configurations are missing. A stored
//! object does not show whether its author had a custom verb, or is the user in `spec.requestedBy`. Admission therefore
//! signs the fields that depend on the author.

use allotment_admission::signed_texts::{
    access_message, local_nodes_message, message_of, mounts_message_of, role_refs_message, role_refs_message_of,
    with_id,
};
use allotment_api::names::{ADMISSION_SIGNATURE, API_VERSION};
use allotment_api::nodes::names::MAY_USE_LOCAL_NODES;
use allotment_api::requests::AccessRequest;
use allotment_api::restored::recorded_id;
use allotment_api::{catalog, controlplanes};
use allotment_fields::Fields as _;
use jiff::Timestamp;
use kube::ResourceExt;
use serde_json::Value;

use crate::admission_key::AdmissionKey;

/// Annotation with the signature of an AccessRequest's `spec.roleRefs`. It is separate from the request's own
/// signature, whose text must not change.
pub(crate) const ROLE_REFS_SIGNATURE: &str = "allotment.dev/role-refs-signature";
/// Annotation with the signature of a ClusterRequest's `spec.mounts`, which is separate for the same reason.
pub(crate) const MOUNTS_SIGNATURE: &str = "allotment.dev/mounts-signature";
/// The signed kinds in Gardener's API group.
pub(crate) const SIGNED_KINDS: [SignedKind; 6] = [
    (catalog::API_VERSION, "projects", "Project", "the owner, members, invitations, quota or toleration whitelist"),
    (catalog::API_VERSION, "projectgroups", "ProjectGroup", "the owner, members or projects"),
    (catalog::API_VERSION, "seedbindings", "SeedBinding", "taintSeed, seedSelector or the lock"),
    (catalog::API_VERSION, "shoots", "Shoot", "the spec"),
    (catalog::API_VERSION, "privatecloudprofiles", "PrivateCloudProfile", "spec.kubernetes or spec.machineImages"),
    (
        catalog::API_VERSION,
        "namespacedcloudprofiles",
        "NamespacedCloudProfile",
        "spec.kubernetes, spec.machineImages or spec.limits",
    ),
];
/// The kinds whose objects are signed if they can lead to local nodes. Release 0.3 did not sign them.
pub(crate) const LOCAL_NODE_KINDS: [SignedKind; 5] = [
    (API_VERSION, "clusterrequests", "ClusterRequest", "the spec, the quota or the permission for local nodes"),
    (API_VERSION, "purposes", "Purpose", "the spec or the permission for local nodes"),
    (API_VERSION, "clusters", "Cluster", "the profile or the permission for local nodes"),
    (controlplanes::names::API_VERSION, "nodepools", "NodePool", "the spec"),
    (catalog::API_VERSION, "seeds", "Seed", "the machines or the cluster"),
];

/// The kind whose objects only a restore signs.
pub(crate) const RESTORED_KIND: SignedKind = (API_VERSION, "clustersnapshots", "ClusterSnapshot", "the ID");

/// The API version, the resource, the kind, and the signed fields for messages.
type SignedKind = (&'static str, &'static str, &'static str, &'static str);

pub(crate) fn is_local_node_resource(resource: &str) -> bool {
    LOCAL_NODE_KINDS.iter().any(|(_, plural, ..)| *plural == resource)
}

/// Returns whether the leader has signed the existing objects of a resource, so that all of them need a signature.
pub(crate) fn is_enforced(key: &AdmissionKey, resource: &str) -> bool {
    key.is_complete && (key.covers_local_nodes || !is_local_node_resource(resource))
}

/// Returns whether a named object has a valid signature, or needs none.
pub(crate) fn is_signed(key: &AdmissionKey, resource: &str, object: &Value) -> bool {
    let signature = object.entry("metadata.annotations", ADMISSION_SIGNATURE).unwrap_or_default();
    let namespace = object.text("metadata.namespace");
    if let Some(text) = role_refs_message_of(resource, namespace, object) {
        let signature = object.entry("metadata.annotations", ROLE_REFS_SIGNATURE).unwrap_or_default();
        if !key.mac.verify(&text, signature) {
            return false;
        }
    }
    let prefix = object.text("metadata.generateName");
    let mounts_signature = object.entry("metadata.annotations", MOUNTS_SIGNATURE).unwrap_or_default();
    let verify = |object: &Value| {
        message_of(resource, namespace, object).is_none_or(|text| key.mac.verify(&text, signature))
            && mounts_message_of(resource, namespace, object).is_none_or(|text| key.mac.verify(&text, mounts_signature))
    };
    if verify(object) {
        return true;
    }
    // Any change of the spec replaces a signature that names only the prefix.
    let is_generated = !prefix.is_empty() && object.text("metadata.name").starts_with(prefix);
    if !is_generated || object.int("metadata.generation") != Some(1) {
        return false;
    }
    let mut unnamed = object.clone();
    *unnamed.field_mut("metadata.name") = Value::Null;
    verify(&unnamed)
}

/// Returns whether a request has a valid signature, or is too old to have one.
pub(crate) fn was_admitted(key: &AdmissionKey, request: &AccessRequest) -> bool {
    if request.metadata.creation_timestamp.as_ref().is_some_and(|created| predates(key, created.0)) {
        return true;
    }
    let namespace = request.metadata.namespace.as_deref().unwrap_or_default();
    let annotations = request.annotations();
    let verify = |text: Option<String>, signature: &str| text.is_some_and(|text| key.mac.verify(&text, signature));
    if let Some(text) = role_refs_message(namespace, &request.spec)
        && !annotations.get(ROLE_REFS_SIGNATURE).is_some_and(|signature| key.mac.verify(&text, signature))
    {
        return false;
    }
    let text = access_message(namespace, &request.spec).map(|text| with_id(text, recorded_id(&request.metadata)));
    annotations.get(ADMISSION_SIGNATURE).is_some_and(|it| verify(text, it))
        && annotations
            .get(MAY_USE_LOCAL_NODES)
            .is_none_or(|it| verify(local_nodes_message(namespace, &request.spec), it))
}

pub(super) fn predates(key: &AdmissionKey, created: Timestamp) -> bool {
    created.as_second() <= key.unsigned_until
}

#[cfg(test)]
mod tests {
    use allotment_admission::signed_texts::message;
    use allotment_api::nodes::names::{HAS_LOCAL_NODES, REQUESTED_NODES};
    use allotment_pki::mac::MacKey;
    use serde_json::json;

    use super::*;

    fn key() -> AdmissionKey {
        AdmissionKey { mac: MacKey::new(b"key"), unsigned_until: 100, is_complete: true, covers_local_nodes: true }
    }

    fn request(created: i64, namespace: &str, group: &str, signature: &str) -> AccessRequest {
        let metadata = json!({"name": "a", "namespace": namespace, "annotations": {ADMISSION_SIGNATURE: signature},
            "creationTimestamp": Timestamp::from_second(created).unwrap().to_string()});
        let rules = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]);
        let spec = json!({"requestRef": {"name": "r"}, "permissions": [{"rules": rules}], "ttl": "1h",
            "requestedBy": {"username": "alice", "groups": [group]}});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    #[test]
    fn trusts_only_signed_requests_and_those_older_than_the_key() {
        let key = key();
        let signature = key.mac.sign(&message("team", &request(0, "team", "dev", "").spec).unwrap());
        assert!(was_admitted(&key, &request(101, "team", "dev", &signature)));
        assert!(was_admitted(&key, &request(100, "team", "dev", "")));
        assert!(!was_admitted(&key, &request(101, "team", "dev", "")));
        assert!(!was_admitted(&key, &request(101, "team", "admins", &signature)));
        assert!(!was_admitted(&key, &request(101, "other", "dev", &signature)));

        let mut formatted = request(101, "team", "dev", &signature);
        formatted.spec.secret_format = Some(allotment_api::requests::SecretFormat::ArgoCd);
        assert!(!was_admitted(&key, &formatted));

        let mut marked = request(101, "team", "dev", &signature);
        let valid = key.mac.sign(&local_nodes_message("team", &marked.spec).unwrap());
        for (mark, expected) in [(valid, true), (signature, false), ("true".to_owned(), false)] {
            marked.annotations_mut().insert(MAY_USE_LOCAL_NODES.to_owned(), mark);
            assert_eq!(was_admitted(&key, &marked), expected);
        }
    }

    #[test]
    fn role_refs_need_their_own_signature() {
        let key = key();
        let signature = key.mac.sign(&message("team", &request(0, "team", "dev", "").spec).unwrap());
        let bound = |name: &str| serde_json::from_value(json!([{"kind": "ClusterRole", "name": name}])).unwrap();
        let mut access = request(101, "team", "dev", &signature);
        access.spec.role_refs = bound("reader");
        assert!(!was_admitted(&key, &access));

        let text = role_refs_message("team", &access.spec).unwrap();
        access.annotations_mut().insert(ROLE_REFS_SIGNATURE.to_owned(), key.mac.sign(&text));
        assert!(was_admitted(&key, &access));
        access.spec.role_refs = bound("cluster-admin");
        assert!(!was_admitted(&key, &access));
    }

    #[test]
    fn signature_covers_the_name_and_the_decoded_spec() {
        let key = key();
        for (signed_name, patch, expected) in [
            ("s-1", json!({"metadata": {"generation": 2, "labels": {"a": "b"}}, "spec": {"tolerations": []}}), true),
            ("s-1", json!({"spec": {"kubernetes": {"version": "1.0.0"}}}), false),
            ("s-1", json!({"spec": {"seedName": "vault"}}), false),
            ("s-1", json!({"spec": {"seedName": null}}), false),
            ("s-1", json!({"metadata": {"namespace": "other"}}), false),
            ("s-2", json!({}), false),
            ("", json!({}), true),
            ("", json!({"metadata": {"generation": 2}}), false),
        ] {
            let metadata = json!({"name": signed_name, "generateName": "s-", "namespace": "team", "generation": 1});
            let mut shoot = json!({"metadata": metadata, "spec": {"seedName": "common"}});
            let signature = key.mac.sign(&message_of("shoots", "team", &shoot).unwrap());
            shoot["metadata"]["annotations"][ADMISSION_SIGNATURE] = signature.into();
            shoot["metadata"]["name"] = json!("s-1");
            allotment_core::write::merge_apply(&mut shoot, &patch);
            assert_eq!(is_signed(&key, "shoots", &shoot), expected, "{signed_name} {patch}");
        }
    }

    #[test]
    fn signature_covers_what_leads_to_local_nodes() {
        let key = key();
        let annotation = |key: &str| json!({"metadata": {"annotations": {key: "2"}}});
        let request = ("clusterrequests", json!({"purposes": ["p"]}));
        let cluster = ("clusters", json!({"clusterProviderRef": {"name": "nested", "profile": "p"}, "kubernetes": {}}));
        let pool = ("nodepools", json!({"controlPlane": "c", "source": {"local": {}}}));
        let seed = ("seeds", json!({"clusterRef": {"name": "c"}, "machines": {"source": {"local": {}}}}));
        let bare_seed = ("seeds", json!({"clusterRef": {"name": "c"}}));
        for ((resource, spec), patch, expected) in [
            (&seed, json!({"spec": {"taints": [{"key": "a"}]}}), true),
            (&seed, json!({"spec": {"clusterRef": {"name": "d"}}}), false),
            (&bare_seed, json!({"spec": {"clusterRef": {"name": "d"}}}), true),
            (&bare_seed, json!({"spec": {"machines": {"source": {"local": {}}}}}), false),
            (&request, json!({"spec": {"lifetime": "1h"}}), true),
            (&request, json!({"spec": {"nodes": 2}}), false),
            (&request, json!({"spec": {"purposes": ["q"]}}), false),
            (&request, json!({"spec": {"mounts": [{"directory": "/home", "path": "/src"}]}}), false),
            (&request, annotation(REQUESTED_NODES), false),
            (&request, json!({"spec": {"quota": {"pods": 500}}}), false),
            (&("purposes", json!({"dedicated": true})), json!({"spec": {"warm": 2}}), false),
            (&cluster, json!({"spec": {"idleGrace": "1h"}}), true),
            (&cluster, json!({"spec": {"clusterProviderRef": {"profile": "q"}}}), false),
            (&cluster, annotation(HAS_LOCAL_NODES), false),
            (&pool, json!({"spec": {"replicas": 2}}), true),
            (&pool, json!({"spec": {"controlPlane": "d"}}), false),
            (&pool, json!({"spec": {"addOns": {"images": {"kube-proxy": "other"}}}}), false),
        ] {
            let metadata = json!({"name": "a", "annotations": {MAY_USE_LOCAL_NODES: "true"}});
            let mut object = json!({"metadata": metadata, "spec": spec});
            let signature = key.mac.sign(&message_of(resource, "", &object).unwrap_or_default());
            object["metadata"]["annotations"][ADMISSION_SIGNATURE] = signature.into();
            allotment_core::write::merge_apply(&mut object, &patch);
            assert_eq!(is_signed(&key, resource, &object), expected, "{resource} {patch}");
        }
    }

    /// A change of this text would revoke the access of all stored requests.
    #[test]
    fn signed_text_is_stable() {
        let expected = concat!(
            r#"accessrequests/team/{"permissions":[{"rules":[{"apiGroups":[""],"resources":["pods"],"verbs":["get"]}]}],"#,
            r#""requestRef":{"name":"r"},"requestedBy":{"groups":["dev"],"username":"alice"},"ttl":"1h"}"#
        );
        assert_eq!(message("team", &request(0, "team", "dev", "").spec).unwrap(), expected);
    }
}
