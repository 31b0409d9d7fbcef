//! A new tenant's initial objects: the shared bootstrap RBAC policy and ServiceCIDR, and its own system namespaces.

use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::object::{Encoded, metadata_mut};
use allotment_store::{Entry, Expect, Key, Resource, StoreError, Template, TemplateEntry, Write};
use futures::future::try_join_all;
use jiff::Timestamp;

use super::{ApiServer, ServerOptions, ServiceRange, TenantState};
use crate::auth::bootstrap_policy;
use crate::endpoints::metadata::format_time;

/// The namespaces that every cluster has.
const NAMESPACES: [&str; 4] = ["default", "kube-node-lease", "kube-public", "kube-system"];

/// Maximum attempts to create a namespace after conflicts or lost responses.
const MAX_ATTEMPTS: usize = 5;

/// Returns the template for new tenants. The result, including UIDs, depends only on `created`, so all tenants can
/// share it.
pub fn bootstrap_template(created: Timestamp) -> Template {
    ServerOptions::default().bootstrap_template(created)
}

impl ServerOptions {
    /// Like [`bootstrap_template`], for a server with these options. A store must always be used with the same range.
    pub fn bootstrap_template(&self, created: Timestamp) -> Template {
        let mut entries = bootstrap_policy(created);
        entries.extend(service_cidr(self.service_range, created));
        entries.extend(super::versions::marker());
        // The store keeps templates by ID, so other entries need another prefix.
        Template { id: format!("versioned-{}", created.as_second()), entries }
    }
}

/// Returns the ServiceCIDR that reports the range of cluster IPs.
fn service_cidr(range: ServiceRange, created: Timestamp) -> Option<TemplateEntry> {
    const NAME: &str = "kubernetes";
    const UID: &str = "5c1d6f0e-7b0a-8c55-9d3e-0a0000001600";
    let created = format_time(created);
    let cidrs: Vec<Value> = range.networks().map(|network| network.to_string().into()).collect();
    let object = json!({
        "metadata": {"name": NAME, "uid": UID, "creationTimestamp": (created.as_str())},
        "spec": {"cidrs": cidrs},
        "status": {"conditions": [{
            "type": "Ready", "status": "True", "lastTransitionTime": (created.as_str()), "reason": "",
            "message": "Kubernetes default Service CIDR is ready"
        }]}
    });
    let resource = Resource::new("servicecidrs", "networking.k8s.io");
    Some(TemplateEntry { resource, namespace: "".into(), name: NAME.into(), body: Encoded::of(object.as_object()?)? })
}

/// Creates any missing system namespaces. They are not in the template, because tools identify a cluster by the UID of
/// `kube-system`. For the same reason, that namespace gets a new UID in a copy.
pub(super) async fn ensure_namespaces(server: &ApiServer, tenant: &TenantState) -> Result<(), StoreError> {
    try_join_all(NAMESPACES.map(|name| ensure_namespace(server, tenant, name))).await.map(drop)
}

async fn ensure_namespace(server: &ApiServer, tenant: &TenantState, name: &str) -> Result<(), StoreError> {
    let resource = Resource::new("namespaces", "");
    let key = Key { tenant: tenant.tenant.clone(), resource, namespace: "".into(), name: name.into() };
    for _ in 0..MAX_ATTEMPTS {
        let (expect, body) = match server.store().get(&key).await? {
            None => (Expect::Absent, namespace(name, server.entropy().uid(), server.clock().now())),
            Some(entry) if name == "kube-system" && tenant.inherited.contains(&entry) => {
                (Expect::Revision(entry.revision), with_uid(&entry, server.entropy().uid()))
            }
            Some(_) => return Ok(()),
        };
        let Some(body) = body else { return Ok(()) };
        match server.store().commit(Write::Put { key: key.clone(), expect, body }).await {
            Ok(_) => return Ok(()),
            // A concurrent write created it, or the response was lost. Read it again.
            Err(StoreError::Conflict { .. } | StoreError::Unknown { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Err(StoreError::Unavailable { reason: format!("failed to create namespace {name}").into() })
}

fn with_uid(entry: &Entry, uid: String) -> Option<Encoded> {
    let Ok(Value::Object(mut object)) = json::parse(&entry.body()) else { return None };
    metadata_mut(&mut object)?.insert("uid", uid);
    Encoded::of(&object)
}

fn namespace(name: &str, uid: String, created: Timestamp) -> Option<Encoded> {
    let object = json!({
        "metadata": {
            "name": name, "uid": uid, "creationTimestamp": (format_time(created)),
            "labels": {"kubernetes.io/metadata.name": name}
        },
        "spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}
    });
    let Value::Object(object) = object else { return None };
    Encoded::of(&object)
}
