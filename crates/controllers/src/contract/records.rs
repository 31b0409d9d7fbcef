//! Helpers for cluster records: Secrets in `allot-planes` that hold a provider's state for one Cluster.

use std::collections::BTreeMap;

use allotment_api::names::{CLUSTER_UID, PLANES_NAMESPACE};
use allotment_framework::{ObjectKey, is_not_found};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, ObjectMeta, Preconditions};
use kube::{Api, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::ClusterContext;
use crate::error::ProviderError;

/// Annotation with the `namespace/name` of the Cluster.
pub(crate) const CLUSTER: &str = "cluster.openmcp.cloud/cluster";
/// Annotation with the `namespace/name` of the Shoot, on its record and its objects on the Seed.
pub(crate) const SHOOT_ANNOTATION: &str = "agent.allotment.dev/shoot";
const JSON_KEY: &str = "record";

/// Returns the first 16 hexadecimal digits of the SHA-256 of a Cluster's UID.
pub(crate) fn uid_hash(cluster_uid: &str) -> String {
    let hash = allotment_pki::sha256(cluster_uid.as_bytes());
    let first_bytes: [u8; 8] = std::array::from_fn(|index| hash[index]);
    format!("{:016x}", u64::from_be_bytes(first_bytes))
}

/// Returns the name of the Shoot that the provider `gardener` creates for a Cluster.
pub fn shoot_name_of(cluster_uid: &str) -> String {
    allotment_core::providers::gardener::shoot_name(&uid_hash(cluster_uid))
}

/// Returns the metadata for a Cluster's record.
pub(crate) fn metadata(name: String, context: &ClusterContext) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: Some(PLANES_NAMESPACE.to_owned()),
        labels: Some([(CLUSTER_UID.to_owned(), context.uid.clone())].into()),
        annotations: Some([(CLUSTER.to_owned(), format!("{}/{}", context.namespace, context.name))].into()),
        ..ObjectMeta::default()
    }
}

/// Returns the error for an invalid record.
pub(crate) fn invalid(secret: &Secret, what: &'static str) -> ProviderError {
    ProviderError::Record { namespace: PLANES_NAMESPACE.to_owned(), name: secret.name_any(), what }
}

/// Checks that the record belongs to the Cluster.
pub(crate) fn check(secret: &Secret, context: &ClusterContext) -> Result<(), ProviderError> {
    match secret.labels().get(CLUSTER_UID) {
        Some(uid) if *uid == context.uid => Ok(()),
        _ => Err(invalid(secret, "not the record of this Cluster")),
    }
}

/// Returns the value of `key`, or `None` if it is missing or not UTF-8.
pub(crate) fn entry<'a>(secret: &'a Secret, key: &str) -> Option<&'a str> {
    std::str::from_utf8(&secret.data.as_ref()?.get(key)?.0).ok()
}

/// Returns the data of a Secret that holds `record` as JSON.
pub(crate) fn encode(record: &impl Serialize) -> BTreeMap<String, ByteString> {
    [(JSON_KEY.to_owned(), ByteString(serde_json::json!(record).to_string().into_bytes()))].into()
}

/// Reads what [`encode`] wrote.
pub(crate) fn decode<T: DeserializeOwned>(secret: &Secret) -> Option<T> {
    serde_json::from_str(entry(secret, JSON_KEY)?).ok()
}

/// Deletes the record with a UID precondition. Succeeds if it no longer exists.
pub(crate) async fn delete(secrets: &Api<Secret>, secret: &Secret) -> Result<(), ProviderError> {
    let preconditions = Preconditions { uid: secret.uid(), resource_version: None };
    match secrets.delete(&secret.name_any(), &DeleteParams::default().preconditions(preconditions)).await {
        Err(error) if !is_not_found(&error) => Err(error.into()),
        _ => Ok(()),
    }
}

/// Returns the Shoot that an object belongs to.
pub(crate) fn shoot_of(metadata: &ObjectMeta) -> Option<ObjectKey> {
    ObjectKey::parse(metadata.annotations.as_ref()?.get(SHOOT_ANNOTATION)?)
}
