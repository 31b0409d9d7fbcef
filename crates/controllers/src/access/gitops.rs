//! The keys and labels that Argo CD and Flux read from an AccessRequest's Secret.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::SECRET_LABELS;
use allotment_api::requests::{AccessRequest, SecretFormat};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use serde_json::json;

use crate::contract::Endpoint;

/// The label by which Argo CD finds its clusters.
const ARGO_CD_LABEL: (&str, &str) = ("argocd.argoproj.io/secret-type", "cluster");
/// The key that Flux reads unless `secretRef.key` names another.
const FLUX_KEY: &str = "value";

/// Adds the entries for the request's `spec.secretFormat`.
pub(super) fn add_format(
    secret: &mut Secret,
    request: &AccessRequest,
    endpoint: &Endpoint,
    token: &str,
    kubeconfig: &str,
) {
    let mut entries = scope(request);
    match request.spec.secret_format {
        Some(SecretFormat::ArgoCd) => {
            let mut tls = json!({"caData": STANDARD.encode(&endpoint.certificate_authority)});
            if let Some(name) = &endpoint.tls_server_name {
                tls["serverName"] = json!(name);
            }
            let config = json!({"bearerToken": token, "tlsClientConfig": tls}).to_string();
            entries.extend([("name", request.name_any()), ("server", endpoint.server.clone()), ("config", config)]);
            secret.labels_mut().insert(ARGO_CD_LABEL.0.to_owned(), ARGO_CD_LABEL.1.to_owned());
        }
        Some(SecretFormat::Flux) => entries.push((FLUX_KEY, kubeconfig.to_owned())),
        None => {}
    }
    let entries = entries.into_iter().map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())));
    secret.data.get_or_insert_default().extend(entries);
}

/// Adds the labels by which the tool selects the Secret, and records them.
pub(super) fn add_labels(secret: &mut Secret, labels: BTreeMap<String, String>) {
    if labels.is_empty() {
        return;
    }
    secret.annotations_mut().insert(SECRET_LABELS.to_owned(), json!(labels).to_string());
    secret.labels_mut().extend(labels);
}

/// Returns the labels that [`add_labels`] has added. The Secret's other labels may be a user's.
pub(crate) fn recorded_labels(secret: &ObjectMeta) -> BTreeMap<String, String> {
    let record = secret.annotations.as_ref().and_then(|annotations| annotations.get(SECRET_LABELS));
    record.and_then(|record| serde_json::from_str(record).ok()).unwrap_or_default()
}

/// Returns `existing` without the recorded labels that `desired` lacks.
pub(super) fn without_stale_labels(existing: &Secret, desired: &Secret) -> Secret {
    let mut secret = existing.clone();
    for key in recorded_labels(&existing.metadata).keys() {
        if !desired.labels().contains_key(key) {
            secret.labels_mut().remove(key);
        }
    }
    secret
}

/// Returns the entries that depend on the permissions. If `namespaces` is empty, Argo CD watches the whole cluster.
pub(super) fn scope(request: &AccessRequest) -> Vec<(&'static str, String)> {
    if request.spec.secret_format != Some(SecretFormat::ArgoCd) {
        return Vec::new();
    }
    let mut namespaces: BTreeSet<_> = request.spec.permissions.iter().map(|it| it.namespace.as_deref()).collect();
    namespaces.extend(request.spec.role_refs.iter().map(|role| role.namespace.as_deref()));
    let is_cluster_wide = namespaces.remove(&None);
    let namespaces: Vec<&str> = namespaces.into_iter().flatten().collect();
    vec![("namespaces", namespaces.join(",")), ("clusterResources", is_cluster_wide.to_string())]
}
