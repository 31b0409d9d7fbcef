//! Ensures the default ServiceAccount and the root CA ConfigMap in every namespace. The `default` namespace also gets
//! the [`kubernetes_service`].

use std::sync::Arc;

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_mut;
use allotment_store::Resource;

use super::client::{Client, ReconcileError};
use super::graph::ObjectKey;
use super::index::may_be_deleting;
use super::kubernetes_service;
use crate::server::Component;

/// The name of the ServiceAccount in every namespace.
pub(super) const DEFAULT_ACCOUNT: &str = "default";
/// The name of the ConfigMap that holds the API server's CA bundle.
pub(super) const ROOT_CA_CONFIG_MAP: &str = "kube-root-ca.crt";

const DESCRIPTION: &str = "Contains a CA bundle that can be used to verify the kube-apiserver when using internal endpoints \
    such as the internal service IP or kubernetes.default.svc. No other usage is guaranteed across distributions of \
    Kubernetes clusters.";

/// Creates or repairs a namespace's default objects, unless it is terminating.
pub(super) async fn ensure(client: &Client, namespace: &Arc<str>) -> Result<(), ReconcileError> {
    let key = |resource: &str, namespace: &str, name: &str| ObjectKey {
        resource: Resource::new(resource, ""),
        namespace: Arc::from(namespace),
        name: Arc::from(name),
    };
    let Some(entry) = client.entry(&key("namespaces", "", namespace)).await? else { return Ok(()) };
    if may_be_deleting(&entry) && client.read(&entry).await?.is_none_or(|found| found.is_deleting()) {
        return Ok(());
    }
    if **namespace == *kubernetes_service::NAMESPACE {
        kubernetes_service::ensure(client).await?;
    }
    if !client.context().server.options().is_enabled(Component::ControllerManager) {
        return Ok(());
    }
    let account = key("serviceaccounts", namespace, DEFAULT_ACCOUNT);
    if client.entry(&account).await?.is_none() {
        client.create(&account, object(json!({"metadata": {}}))).await?;
    }
    let certificates = key("configmaps", namespace, ROOT_CA_CONFIG_MAP);
    let pem = &*client.tenant().current_root_ca();
    let data = json!({"ca.crt": pem});
    match client.get(&certificates).await? {
        None => {
            let annotations = json!({"kubernetes.io/description": DESCRIPTION});
            let content = json!({"metadata": {"annotations": annotations}, "data": data});
            client.create(&certificates, object(content)).await
        }
        Some(found) if found.content.get("data") == Some(&data) || found.is_deleting() => Ok(()),
        Some(found) => {
            let mut content = found.content.clone();
            content.insert("data", data);
            if let Some(annotations) =
                metadata_mut(&mut content).and_then(|metadata| metadata.object_mut("annotations"))
            {
                annotations.insert("kubernetes.io/description", DESCRIPTION);
            }
            client.update(&found, content).await
        }
    }
}

fn object(value: Value) -> Map {
    match value {
        Value::Object(map) => map,
        _ => Map::new(),
    }
}
