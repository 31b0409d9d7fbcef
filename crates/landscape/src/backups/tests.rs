//! Tests of the copies that a restore renders, and of the deadline of a backup.

use allotment_admission::signed_texts::message_of;
use allotment_api::names::ADMISSION_SIGNATURE;
use allotment_api::requests::{AccessRequest, ClusterSnapshot};
use allotment_api::restored::{CREATED, ID};
use allotment_pki::mac::MacKey;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::age::deadline_of;
use super::render::{record, render_copy, render_status};
use super::signatures::Keys;
use crate::admission::signatures::{is_signed, was_admitted};
use crate::admission_key::AdmissionKey;
use crate::copies::Uids;

const EARLIER: &str = "2026-01-01T00:00:00Z";

fn object(kind: &str, uid: &str, annotations: &Value, rest: &Value) -> DynamicObject {
    let metadata = json!({"name": "a", "namespace": "team", "uid": uid, "generation": 3, "creationTimestamp": EARLIER,
        "annotations": annotations});
    let mut object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": kind, "metadata": metadata});
    object.as_object_mut().unwrap().extend(rest.as_object().unwrap().clone());
    serde_json::from_value(object).unwrap()
}

fn key(bytes: &[u8]) -> AdmissionKey {
    AdmissionKey { mac: MacKey::new(bytes), unsigned_until: 0, is_complete: true, covers_local_nodes: true }
}

#[test]
fn references_change_and_ids_stay() {
    let none = json!({});
    let annotations = json!({"deleted": r#"{"project":"p-1"}"#, ClusterSnapshot::COPY_OF_UID: "s-1"});
    let cluster = object("Cluster", "c-1", &annotations, &json!({"spec": {"owner": "p-1"}}));
    let mut uids = Uids::default();
    record(&mut uids, &object("Project", "p-1", &none, &none), "p-2".to_owned());
    record(&mut uids, &object("ClusterSnapshot", "s-1", &none, &none), "s-2".to_owned());
    record(&mut uids, &cluster, "c-2".to_owned());

    let mut copy = render_copy(&cluster, &uids);
    assert_eq!(copy.data["spec"]["owner"], "p-2");
    let expected =
        json!({"deleted": r#"{"project":"p-2"}"#, ClusterSnapshot::COPY_OF_UID: "s-1", ID: "c-1", CREATED: EARLIER});
    assert_eq!(json!(copy.annotations()), expected);

    // A second restore keeps the first ID.
    copy.metadata.uid = Some("c-2".to_owned());
    let mut uids = Uids::default();
    record(&mut uids, &copy, "c-3".to_owned());
    assert_eq!(json!(render_copy(&copy, &uids).annotations()), expected);
}

#[test]
fn snapshot_keeps_its_data() {
    let content = json!({"version": "1.36.0", "virtual": false, "revision": "1", "objects": 1, "secrets": 0, "bytes": 1, "clusterProviderRef": {"name": "l", "profile": "p"}});
    let rest = json!({"spec": {"clusterRequestRef": {"name": "dev"}}, "status": {"content": content}});
    let original = object("ClusterSnapshot", "s-1", &json!({}), &rest);

    let mut copy = render_copy(&original, &Uids::default());
    copy.metadata.uid = Some("s-2".to_owned());
    copy.data["status"] = render_status(&original, 1, &Uids::default()).unwrap();
    let copy: ClusterSnapshot = copy.try_parse().unwrap();
    assert_eq!([copy.data_id(), &copy.desired_data_id()], ["s-1", "s-1"]);
}

#[test]
fn only_admitted_objects_are_signed_again() {
    let keys = Keys { original: Some(key(b"old")), current: key(b"new") };
    let access =
        json!({"spec": {"requestRef": {"name": "r"}, "permissions": [], "requestedBy": {"username": "alice"}}});
    let project = json!({"spec": {"members": [{"kind": "User", "name": "alice", "role": "admin"}]}});

    for (resource, kind, rest) in [("accessrequests", "AccessRequest", access), ("projects", "Project", project)] {
        let is_trusted = |copy: &DynamicObject| match copy.clone().try_parse::<AccessRequest>() {
            Ok(request) if kind == "AccessRequest" => was_admitted(&keys.current, &request),
            _ => is_signed(&keys.current, resource, &json!(copy)),
        };
        for signer in [&b"old"[..], b"forged"] {
            let mut original = object(kind, "o-1", &json!({}), &rest);
            let signature = key(signer).mac.sign(&message_of(resource, "team", &json!(original)).unwrap());
            original.annotations_mut().insert(ADMISSION_SIGNATURE.to_owned(), signature);

            let mut copy = render_copy(&original, &Uids::default());
            keys.sign(resource, &original, &mut copy);
            assert_eq!(is_trusted(&copy), signer == b"old", "{kind}");

            copy.annotations_mut().insert(ID.to_owned(), "another".to_owned());
            assert!(!is_trusted(&copy), "{kind}");
        }
    }
}

#[test]
fn invalid_record_makes_the_backup_stale() {
    let deadline = |data: Value| {
        let record = json!({"metadata": {"creationTimestamp": "1970-01-01T00:00:10Z"}, "data": data});
        deadline_of(&serde_json::from_value(record).unwrap())
    };
    assert_eq!(deadline(json!({})), 10 + 26 * 3600);
    assert_eq!(deadline(json!({"maxAge": "1h", "lastSuccess": "1970-01-01T00:01:00Z"})), 3660);
    assert_eq!(deadline(json!({"maxAge": "daily"})), 10);
    assert_eq!(deadline(json!({"maxAge": "1s", "lastSuccess": "yesterday"})), 2);
}
