//! Gets a Service's cluster IP and node ports from the host.
//!
//! The Pods run on the host, so only the host's addresses work for them. A Service has the same ones in both clusters.

use allotment_api::hosts::Freedom;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest};
use allotment_apiserver::shares::Priority;
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::{host_unavailable, is_api_service, store_error, subject};
use crate::api::rejection;
use crate::connections::{Connection, within_timeout};
use crate::host_namespace::HostNamespace;
use crate::names::{SOURCE_UID, Source, VirtualCluster};
use crate::replica::{VirtualClusters, is_virtual};
use crate::translate::node_ports::take_fixed;
use crate::translate::remove_annotation;
use crate::translate::services::{self, is_active, new_node_ports, replace_node_ports};
use crate::views::{Metadata, Service};

/// A host Service that has got its addresses.
struct Allocation {
    copy: Object,
    /// The node ports of the source that those of the copy replace.
    node_ports: Vec<i64>,
}

impl VirtualClusters {
    /// Rejects or fixes the chosen node ports, before the API server allocates the others. The node
    /// ports of an inactive Service never reach the host.
    pub(super) async fn reject_chosen_addresses(&self, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        let node_ports = added_node_ports(request);
        if node_ports.is_empty() {
            return Ok(());
        }
        let (cluster, host) = self.locate(request.tenant).await.ok_or_else(host_unavailable)?;
        if is_active(&host.settings, request.object) {
            self.fix_node_ports(request, &cluster, &host, &node_ports).await?;
        }
        Ok(())
    }

    /// Replaces the cluster IP and the node ports that the API server has allocated with those of the host. The syncer writes
    /// a Service unchanged to get them, after a copy from a snapshot and when the Service becomes active.
    pub(super) async fn use_host_addresses(&self, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        let fixed = if is_synced_service(request) { take_fixed(request.object) } else { Vec::new() };
        let is_new = needs_address(request);
        // A write that changes the finalizers or the owners is not the syncer's unchanged one.
        let may_activate = is_synced_service(request)
            && request.user.is_in_process()
            && Service(request.object).is_exposed()
            && request.object.field("metadata.finalizers") == request.old.field("metadata.finalizers")
            && request.object.field("metadata.ownerReferences") == request.old.field("metadata.ownerReferences");
        let is_needed = is_new || may_activate || !added_node_ports(request).is_empty();
        if !is_needed || request.dry_run || Service(request.object).is_headless() {
            return Ok(());
        }
        let service = Object::new(request.object.clone());
        let source = Source::of(Kind::Service, &service);
        // The create would fail anyway, but only after it had changed the copy of the existing Service.
        if request.old.is_null() && self.sources.get(request.tenant, &source).await.map_err(store_error)?.is_some() {
            return Err(ApiError::already_exists(ErrorSubject { name: service.name(), ..subject(request) }));
        }
        let (cluster, connection) = self.locate(request.tenant).await.ok_or_else(host_unavailable)?;
        if !is_new && !is_active(&connection.settings, &service) {
            return Ok(());
        }
        // A tenant's write causes requests to the host, so it counts against the cluster's share.
        if let Some(share) = self.share(request.tenant)
            && !request.user.is_in_process()
        {
            share.reserve(0, Priority::Ordinary)?;
            share.admit_relayed()?;
        }
        let is_activation = may_activate && !is_new;
        let attempts = async {
            let allocate = |fixed| allocate(&cluster, &connection, &service, is_new, fixed);
            // A client can write the mark itself.
            if !connection.settings.allows(Freedom::NodePorts) {
                return allocate(Vec::new()).await;
            }
            if !is_activation {
                return allocate(fixed).await;
            }
            // A Service that becomes active, as after `allot undelete`, keeps its ports unless they are taken.
            match allocate(Service(&service).node_ports()).await {
                Err(error) if rejection(&error).is_some() => allocate(Vec::new()).await,
                result => result,
            }
        };
        let allocation = match within_timeout(Box::pin(attempts)).await {
            Ok(allocation) => allocation.ok_or_else(host_unavailable)?,
            Err(error) => {
                let message = rejection(&error).ok_or_else(host_unavailable)?;
                let message = cluster.restore_names(message, request.namespace, std::slice::from_ref(&source));
                let detail = format!("the host rejected the Service: {message}");
                return Err(ApiError::forbidden(subject(request), &detail));
            }
        };
        let Allocation { copy, node_ports } = allocation;
        replace_node_ports(request.object, &node_ports, &copy);
        request.object.set("spec.clusterIPs", vec![copy.field("spec.clusterIP").clone()]);
        request.object.set("spec.clusterIP", copy.field("spec.clusterIP").clone());
        Ok(())
    }
}

/// Creates or updates the host Service, without the new node ports that are not `fixed` and, if `is_new`, without its
/// cluster IP. Returns it with those ports, or `None` if the leader has not prepared the host. A new copy has no source UID
/// until the syncer has seen the source, so the syncer deletes it if the write fails.
async fn allocate(
    cluster: &VirtualCluster,
    connection: &Connection,
    service: &Object,
    is_new: bool,
    fixed: Vec<i64>,
) -> kube::Result<Option<Allocation>> {
    let host = HostNamespace { api: &connection.api, cache: None, cluster };
    let settings = &connection.settings;
    let desired = services::service(cluster, settings, service, is_active(settings, service));
    let Some(mut desired) = desired else { return Ok(None) };
    let Some(wiring) = connection.wiring() else { return Ok(None) };
    let current = if is_new { None } else { host.fetch(Kind::Service, Metadata(&desired).name()).await? };
    let mut node_ports = new_node_ports(&desired, current.as_deref().unwrap_or(&Value::Null));
    node_ports.retain(|port| !fixed.contains(port));
    replace_node_ports(&mut desired, &node_ports, &Value::Null);
    if !is_new {
        let copy = host.apply(Kind::Service, current, desired).await?;
        return Ok(Some(Allocation { copy, node_ports }));
    }
    desired.take_field("spec.clusterIP");
    remove_annotation(&mut desired, SOURCE_UID);
    let created = host.admit_service(settings, &wiring, desired).await?;
    Ok(Some(Allocation { copy: created, node_ports }))
}

/// Returns whether the write gives a Service in a virtual cluster its first cluster IP, or makes it headless.
pub(super) fn needs_address(request: &AdmissionRequest<'_>) -> bool {
    is_synced_service(request)
        && !Service(request.object).is_external_name()
        && Service(request.old).cluster_ip().is_empty()
}

fn added_node_ports(request: &AdmissionRequest<'_>) -> Vec<i64> {
    if is_synced_service(request) { new_node_ports(request.object, request.old) } else { Vec::new() }
}

pub(super) fn is_synced_service(request: &AdmissionRequest<'_>) -> bool {
    (request.group, request.resource, request.subresource) == ("", "services", "")
        && request.operation != AdmissionOperation::Delete
        && is_virtual(request.tenant)
        && !is_api_service(request)
}
