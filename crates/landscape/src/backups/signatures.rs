//! Signs the restored objects that had passed admission. One that had bypassed it stays held.

use allotment_admission::signed_texts::{
    ACCESS_REQUESTS, SNAPSHOTS, local_nodes_message, message_of, mounts_message_of, role_refs_message_of,
};
use allotment_api::names::ADMISSION_SIGNATURE;
use allotment_api::nodes::names::MAY_USE_LOCAL_NODES;
use allotment_api::requests::{AccessRequest, ClusterRequest, ClusterSnapshot, Purpose};
use allotment_core::requests::named_snapshot;
use allotment_core::snapshots::signatures::{copy_message, offer_message, take_message, use_message};
use allotment_fields::Fields as _;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::admission::signatures::{MOUNTS_SIGNATURE, ROLE_REFS_SIGNATURE, is_enforced, is_signed, was_admitted};
use crate::admission_key::AdmissionKey;

/// The admission keys of the backup and of the API server that gets its objects.
pub(super) struct Keys {
    /// Without a key, the backup's platform trusted every object.
    pub(super) original: Option<AdmissionKey>,
    pub(super) current: AdmissionKey,
}

impl Keys {
    /// Gives `copy` the signatures that were valid for `original`.
    pub(super) fn sign(&self, resource: &str, original: &DynamicObject, copy: &mut DynamicObject) {
        let original = json!(original);
        let copied = json!(copy);
        let annotations = copy.annotations_mut();

        let is_admitted = self.was_admitted(resource, &original);
        for (annotation, text) in admission_texts(resource, &copied) {
            if is_admitted {
                annotations.insert(annotation.to_owned(), self.current.mac.sign(&text));
            } else {
                annotations.remove(annotation);
            }
        }

        if let Some(text) = snapshot_text(resource, &copied)
            && self.had_snapshot_right(resource, &original)
        {
            annotations.insert(ClusterSnapshot::SIGNATURE.to_owned(), self.current.mac.sign(&text));
        }
    }

    fn was_admitted(&self, resource: &str, object: &Value) -> bool {
        let Some(key) = &self.original else { return true };
        if resource == ACCESS_REQUESTS {
            return AccessRequest::deserialize(object).is_ok_and(|request| was_admitted(key, &request));
        }
        !is_enforced(key, resource) || is_signed(key, resource, object)
    }

    fn had_snapshot_right(&self, resource: &str, object: &Value) -> bool {
        let Some(key) = &self.original else { return true };
        let signature = object.entry("metadata.annotations", ClusterSnapshot::SIGNATURE).unwrap_or_default();
        snapshot_text(resource, object).is_some_and(|text| key.mac.verify(&text, signature))
    }
}

/// Returns the texts that prove that an object has passed admission, each with the annotation of its signature.
fn admission_texts(resource: &str, object: &Value) -> Vec<(&'static str, String)> {
    let namespace = object.text("metadata.namespace");
    let mut texts = vec![
        (ADMISSION_SIGNATURE, message_of(resource, namespace, object)),
        (ROLE_REFS_SIGNATURE, role_refs_message_of(resource, namespace, object)),
        (MOUNTS_SIGNATURE, mounts_message_of(resource, namespace, object)),
    ];
    if resource == ACCESS_REQUESTS
        && object.entry("metadata.annotations", MAY_USE_LOCAL_NODES).is_some()
        && let Ok(request) = AccessRequest::deserialize(object)
    {
        texts.push((MAY_USE_LOCAL_NODES, local_nodes_message(namespace, &request.spec)));
    }
    texts.into_iter().filter_map(|(annotation, text)| Some((annotation, text?))).collect()
}

/// Returns the text that proves that an object's author may take or use a snapshot.
fn snapshot_text(resource: &str, object: &Value) -> Option<String> {
    let namespace = object.text("metadata.namespace");
    let annotation = |key| object.entry("metadata.annotations", key);
    match resource {
        SNAPSHOTS => Some(take_message(namespace, annotation(ClusterSnapshot::SOURCE_UID)?)),
        "clusters" => Some(copy_message(namespace, annotation(ClusterSnapshot::COPY_OF_UID)?)),
        "clusterrequests" => Some(use_message(namespace, &named_snapshot(&ClusterRequest::deserialize(object).ok()?)?)),
        "purposes" if object.has("spec.snapshotRef") => Some(offer_message(&Purpose::deserialize(object).ok()?)),
        _ => None,
    }
}
