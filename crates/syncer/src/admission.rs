//! Admission in virtual clusters: applies the policy, protects the copies of host objects, and gets a Service's address
//! and node ports from the host.

use allotment_apiserver::server::{AdmissionGuard, AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::shares::Priority;
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use allotment_store::{LockMode, StoreError};
use allotment_workloads::{Fields as _, Kind, Object};

use crate::api::{code, rejection};
use crate::connections::{Connection, within_timeout};
use crate::host_namespace::HostNamespace;
use crate::names::{SOURCE_UID, Source, VirtualCluster};
use crate::policy::{Findings, Policy, protection};
use crate::replica::{self, HOST_UNAVAILABLE, VirtualClusters, is_virtual};
use crate::settings::Settings;
use crate::translate::dns;
use crate::translate::namespace::API_SERVICE;
use crate::translate::objects;
use crate::translate::services::{self, HEADLESS, new_node_ports, replace_node_ports};

/// The kinds of which a tenant sees copies.
const MIRRORED: [Kind; 4] = [Kind::Node, Kind::PersistentVolume, Kind::StorageClass, Kind::IngressClass];
/// The kinds that are copied one to one, with their entries in the quota.
const COUNTED: [(Kind, &str); 4] = [
    (Kind::Pod, "count/pods"),
    (Kind::Service, "services"),
    (Kind::PersistentVolumeClaim, "persistentvolumeclaims"),
    (Kind::Ingress, "count/ingresses.networking.k8s.io"),
];
/// The Pods that CoreDNS can have beyond `count/pods`: one that is terminating, and its replacement.
const MAX_EXTRA_DNS_PODS: usize = 2;

#[async_impl]
impl InProcessAdmission for VirtualClusters {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        matches!(group, "" | "apps" | "batch" | "networking.k8s.io" | "storage.k8s.io")
            && Kind::of(group, resource).is_some_and(|kind| Policy::covers(kind) || MIRRORED.contains(&kind))
    }

    /// Rejects a chosen cluster IP or node port, before the API server reports that it is outside of its own range.
    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let chosen = request.object.list("spec.clusterIPs").first().unwrap_or(request.object.field("spec.clusterIP"));
        if needs_address(request) && !matches!(chosen.text(""), "" | HEADLESS) {
            let detail = "the host allocates cluster IPs; remove the field, or set None";
            return Err(invalid(request, &[FieldError::forbidden(&Path::new("spec").child("clusterIP"), detail)]));
        }
        if let Some(port) = added_node_ports(request).first() {
            let detail = format!("the host allocates node ports; remove the node port {port}");
            return Err(invalid(request, &[FieldError::forbidden(&Path::new("spec").child("ports"), detail)]));
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let Some(kind) = Kind::of(request.group, request.resource).filter(|_| is_virtual(request.tenant)) else {
            return Ok(Vec::new());
        };
        let is_platform = request.user.is_in_process();
        if MIRRORED.contains(&kind) {
            let detail = "a virtual cluster has read-only copies of the host's objects of this kind";
            return if is_platform { Ok(Vec::new()) } else { Err(ApiError::forbidden(subject(request), detail)) };
        }
        // A deletion, or a change to the type ExternalName, releases the address.
        let is_dns = (kind, request.namespace, request.name) == (Kind::Service, dns::NAMESPACE, dns::SERVICE);
        if is_dns
            && !request.old.is_null()
            && request.object.field("spec.clusterIP") != request.old.field("spec.clusterIP")
        {
            return Err(ApiError::forbidden(subject(request), "the Pods of this cluster use its address for DNS"));
        }
        if request.operation == AdmissionOperation::Delete {
            return Ok(Vec::new());
        }
        // The rules must not block a deletion, or the writes of the syncer itself.
        let is_unchanged = |path: &&str| request.object.field(path) == request.old.field(path);
        // A write of the status can change annotations too.
        if matches!(kind, Kind::Ingress | Kind::Service) && !["spec", "metadata.annotations"].iter().all(is_unchanged) {
            self.check_protection(kind, request).await?;
        }
        let checked: &[&str] = if kind == Kind::Ingress { &["spec", "metadata.annotations"] } else { &["spec"] };
        if !matches!(request.subresource, "" | "ephemeralcontainers" | "resize")
            || checked.iter().all(is_unchanged)
            || (kind == Kind::PersistentVolumeClaim && is_platform && !request.old.is_null())
            || (kind == Kind::Service && is_api_service(request))
        {
            return Ok(Vec::new());
        }
        let findings = self.check(kind, request).await?;
        if findings.errors.is_empty() { Ok(findings.warnings) } else { Err(invalid(request, &findings.errors)) }
    }

    /// Replaces the cluster IP and the node ports that the API server has allocated with those of the host.
    async fn complete(&self, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        let (is_new, node_ports) = (needs_address(request), added_node_ports(request));
        if (!is_new && node_ports.is_empty()) || request.dry_run || request.object.text("spec.clusterIP") == HEADLESS {
            return Ok(());
        }
        let service = Object::new(request.object.clone());
        let source = Source::of(Kind::Service, &service);
        if request.old.is_null() && self.sources.get(request.tenant, &source).await.map_err(store_error)?.is_some() {
            return Err(ApiError::already_exists(ErrorSubject { name: service.name(), ..subject(request) }));
        }
        let (cluster, connection) = self.locate(request.tenant).await.ok_or_else(host_unavailable)?;
        if let Some(share) = self.share(request.tenant).filter(|_| !request.user.is_in_process()) {
            share.reserve(0, Priority::Ordinary)?;
            share.admit_relayed()?;
        }
        let copy =
            within_timeout(allocate(&cluster, &connection, &service, is_new, &node_ports)).await.map_err(|error| {
                rejection(&error).map_or_else(host_unavailable, |message| {
                    let message = cluster.restore_names(message, request.namespace, std::slice::from_ref(&source));
                    ApiError::forbidden(subject(request), &format!("the host rejected the Service: {message}"))
                })
            })?;
        let copy = copy.ok_or_else(host_unavailable)?;
        replace_node_ports(request.object, &node_ports, &copy);
        request.object.set("spec.clusterIPs", vec![copy.field("spec.clusterIP").clone()]);
        request.object.set("spec.clusterIP", copy.field("spec.clusterIP").clone());
        Ok(())
    }

    /// Repeats the count under a lock, because concurrent creates have all seen the same free place.
    async fn reserve(&self, request: &AdmissionRequest<'_>) -> Result<Option<AdmissionGuard>, ApiError> {
        let kind = Kind::of(request.group, request.resource).filter(|kind| COUNTED.iter().any(|(it, _)| it == kind));
        let is_exempt = request.dry_run || (kind == Some(Kind::Service) && is_api_service(request));
        let Some(kind) = kind.filter(|_| is_virtual(request.tenant) && !is_exempt) else { return Ok(None) };
        let (_, connection) = self.locate(request.tenant).await.ok_or_else(host_unavailable)?;
        let name = format!("count/{}/{}", request.tenant.as_str(), request.resource);
        let guard = self.sources.0.lock(&name, LockMode::Exclusive).await.map_err(store_error)?;
        self.check_count(kind, request, &connection.settings).await?;
        Ok(Some(Box::new(guard)))
    }
}

impl VirtualClusters {
    /// Rejects a write that adds or changes a protection that the host would not see, or adds a route behind one.
    async fn check_protection(&self, kind: Kind, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let (object, old) = (&*request.object, request.old);
        // A Service from a snapshot is published when it gets its address.
        let adds_route = needs_address(request) || !protection::routes(object).is_subset(&protection::routes(old));
        let is_changed =
            |key: &&str| object.entry("metadata.annotations", key) != old.entry("metadata.annotations", key);
        let host = match kind {
            Kind::Ingress => Some(self.locate(request.tenant).await.ok_or_else(host_unavailable)?.1),
            _ => None,
        };
        let mut keys = protection::keys(kind, object, host.as_ref().map(|host| &host.settings));
        keys.retain(|key| adds_route || is_changed(key));
        if kind == Kind::Service && keys.is_empty() {
            let added: Vec<&str> = protection::backend_keys(object).into_iter().filter(is_changed).collect();
            if !added.is_empty() && self.is_backend(request).await? {
                keys = added;
            }
        }
        let mut errors: Vec<FieldError> = keys.into_iter().map(|key| protection::error(key, None)).collect();
        for name in if adds_route { protection::backends(object) } else { Default::default() } {
            let source = Source::new(Kind::Service, request.namespace, name);
            let Some(service) = self.sources.get(request.tenant, &source).await.map_err(store_error)? else { continue };
            errors.extend(protection::backend_keys(&service).first().map(|key| protection::error(key, Some(name))));
        }
        if errors.is_empty() { Ok(()) } else { Err(invalid(request, &errors)) }
    }

    /// Returns whether an Ingress leads to the Service of a request.
    async fn is_backend(&self, request: &AdmissionRequest<'_>) -> Result<bool, ApiError> {
        let entries = self.sources.entries(request.tenant, Kind::Ingress, Some(request.namespace)).await;
        let mut ingresses = entries.map_err(store_error)?.into_iter().filter_map(|entry| replica::parse(&entry.body()));
        Ok(ingresses.any(|ingress| protection::backends(&ingress).contains(request.name)))
    }

    /// Rejects an object that the host's quota would never admit. This also bounds the syncer's work for one cluster.
    async fn check_count(
        &self,
        kind: Kind,
        request: &AdmissionRequest<'_>,
        settings: &Settings,
    ) -> Result<(), ApiError> {
        let Some((_, entry)) = COUNTED.iter().find(|(counted, _)| *counted == kind) else { return Ok(()) };
        let Some(limit) = settings.limit(entry) else { return Ok(()) };
        let count = self.sources.count(request.tenant, kind).await.map_err(store_error)?;
        if count < limit.saturating_add(extra_count(kind, request.namespace, request.object)) {
            return Ok(());
        }
        let detail =
            format!("exceeded quota: the cluster can have {entry}={limit}; delete some, or ask an operator for more");
        Err(ApiError::forbidden(subject(request), &detail))
    }

    /// Returns the findings that the write introduces.
    async fn check(&self, kind: Kind, request: &AdmissionRequest<'_>) -> Result<Findings, ApiError> {
        let (cluster, connection) = self.locate(request.tenant).await.ok_or_else(host_unavailable)?;
        if request.old.is_null() {
            self.check_count(kind, request, &connection.settings).await?;
        }
        let mut classes = connection.settings.storage_classes.clone();
        if classes.is_empty() {
            let copies = self.sources.keys(request.tenant, Kind::StorageClass).await.map_err(store_error)?;
            classes.extend(copies.into_iter().map(|class| class.name));
        }
        // A new cluster may not have the copy of the host's default class yet. The syncer then checks the claim.
        let storage_classes = Some(classes.as_slice()).filter(|classes| !classes.is_empty());
        let policy = Policy { cluster: &cluster, settings: &connection.settings, storage_classes };
        let mut findings = policy.check(kind, request.object);
        if !request.old.is_null() {
            let before = policy.check(kind, request.old);
            findings.errors.retain(|error| !before.errors.contains(error));
            findings.warnings.retain(|warning| !before.warnings.contains(warning));
        }
        if kind == Kind::Ingress {
            let (_, used) = objects::ingress(&cluster, &Object::new(request.object.clone()), "");
            for source in used.iter().filter(|source| source.kind == Kind::Service) {
                let service = self.sources.get(request.tenant, source).await.map_err(store_error)?;
                if service.is_some_and(|service| service.text("spec.type") == "ExternalName") {
                    let detail =
                        format!("Service {} has the type ExternalName; an Ingress reaches only Pods", source.name);
                    findings.errors.push(FieldError::forbidden(&Path::new("spec").child("rules"), detail));
                }
            }
        }
        if kind == Kind::PersistentVolumeClaim && storage_classes.is_none() && request.old.is_null() {
            findings.warnings.push("the claim stays pending until the host offers a StorageClass".to_owned());
        }
        if !connection.is_ready() {
            findings.warnings.push(HOST_UNAVAILABLE.to_owned());
        }
        Ok(findings)
    }
}

/// Creates or updates the host Service, without `node_ports` and, if `is_new`, without its cluster IP. A new copy has
/// no source UID until the syncer has seen the source, so the syncer deletes it if the write fails. Returns `None` if the
/// leader has not prepared the host.
async fn allocate(
    cluster: &VirtualCluster,
    connection: &Connection,
    service: &Object,
    is_new: bool,
    node_ports: &[i64],
) -> kube::Result<Option<Object>> {
    let host = HostNamespace { api: &connection.api, cache: None, cluster };
    let Some((mut desired, wiring)) = services::service(cluster, service).zip(connection.wiring()) else {
        return Ok(None);
    };
    replace_node_ports(&mut desired, node_ports, &Value::Null);
    if !is_new {
        return host.ensure(Kind::Service, desired).await.map(Some);
    }
    desired.take("spec.clusterIP");
    desired.field_mut("metadata.annotations").as_object_mut().and_then(|annotations| annotations.remove(SOURCE_UID));
    let created = match host.create(Kind::Service, desired.clone()).await {
        Err(error) if code(&error) == Some(409) => {
            match host.fetch(Kind::Service, desired.text("metadata.name")).await? {
                // The copy of a deleted Service with this name keeps its address.
                Some(existing) if existing.text("spec.clusterIP") != HEADLESS => {
                    host.apply(Kind::Service, Some(existing), desired).await?
                }
                Some(headless) => {
                    host.delete(Kind::Service, &headless).await?;
                    host.create(Kind::Service, desired).await?
                }
                None => host.create(Kind::Service, desired).await?,
            }
        }
        Err(error)
            if matches!(code(&error), Some(403 | 404))
                && !matches!(host.fetch(Kind::Service, API_SERVICE).await, Ok(Some(_))) =>
        {
            host.ensure_all(&connection.settings, &wiring, None).await?;
            host.create(Kind::Service, desired).await?
        }
        result => result?,
    };
    Ok(Some(created))
}

/// Returns the number of objects by which a new one may exceed the count of its kind. The host's quota still applies.
fn extra_count(kind: Kind, namespace: &str, object: &Value) -> usize {
    let is_dns = kind == Kind::Pod && dns::is_pod(namespace, object.text("metadata.generateName"));
    if is_dns { MAX_EXTRA_DNS_PODS } else { 0 }
}

/// Returns whether the write gives a Service in a virtual cluster its first cluster IP, or makes it headless.
fn needs_address(request: &AdmissionRequest<'_>) -> bool {
    is_synced_service(request)
        && request.object.text("spec.type") != "ExternalName"
        && request.old.text("spec.clusterIP").is_empty()
}

fn added_node_ports(request: &AdmissionRequest<'_>) -> Vec<i64> {
    if is_synced_service(request) { new_node_ports(request.object, request.old) } else { Vec::new() }
}

fn is_synced_service(request: &AdmissionRequest<'_>) -> bool {
    (request.group, request.resource, request.subresource) == ("", "services", "")
        && request.operation != AdmissionOperation::Delete
        && is_virtual(request.tenant)
        && !is_api_service(request)
}

/// Returns whether the Service is `default/kubernetes`, which the API server maintains.
fn is_api_service(request: &AdmissionRequest<'_>) -> bool {
    (request.namespace, request.name) == ("default", API_SERVICE)
}

fn subject<'a>(request: &AdmissionRequest<'a>) -> ErrorSubject<'a> {
    ErrorSubject { group: request.group, resource: request.resource, name: request.name }
}

fn invalid(request: &AdmissionRequest<'_>, errors: &[FieldError]) -> ApiError {
    ApiError::invalid(request.group, request.kind, request.object.text("metadata.name"), errors)
}

fn host_unavailable() -> ApiError {
    ApiError::unavailable(HOST_UNAVAILABLE)
}

fn store_error(error: StoreError) -> ApiError {
    ApiError::unavailable(error.to_string())
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn only_pods_of_coredns_can_exceed_their_count() {
        for (kind, namespace, prefix, expected) in [
            (Kind::Pod, "kube-system", "coredns-5d78c9869d-", MAX_EXTRA_DNS_PODS),
            (Kind::Pod, "default", "coredns-5d78c9869d-", 0),
            (Kind::Pod, "kube-system", "coredns2-", 0),
            (Kind::Service, "kube-system", "coredns-", 0),
        ] {
            let object = json!({"metadata": {"generateName": prefix}});
            assert_eq!(extra_count(kind, namespace, &object), expected, "{namespace}/{prefix}");
        }
    }
}
