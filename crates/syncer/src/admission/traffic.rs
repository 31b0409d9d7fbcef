//! Warns about the inactive parts of Ingresses and routes, and rejects a write that would lose a protection.

use allotment_api::requests::Cluster;
use allotment_apiserver::server::AdmissionRequest;
use allotment_apiserver::status::ApiError;
use allotment_controllers::framework::ObjectKey;
use allotment_machinery::field::FieldError;
use allotment_workloads::{Kind, Object};

use super::addresses::needs_address;
use super::{host_unavailable, invalid, store_error};
use crate::connections::within_timeout;
use crate::names::{Source, VirtualCluster};
use crate::policy::protection;
use crate::replica::{self, VirtualClusters, request_of};
use crate::settings::Settings;
use crate::translate::services;
use crate::translate::traffic::{Publication, Publisher, dropped_annotations, route};
use crate::views::{Metadata, Service};

impl VirtualClusters {
    /// Returns the reasons why the host does not publish an object, or a part of it.
    pub(super) async fn publication_notes(
        &self,
        kind: Kind,
        request: &AdmissionRequest<'_>,
        cluster: &VirtualCluster,
        settings: &Settings,
    ) -> Result<Vec<String>, ApiError> {
        let platform = self.directory.platform().ok_or_else(host_unavailable)?;
        let key = &cluster.key;
        // The permitted host names depend on the cluster's request, which its Cluster names.
        let stored = within_timeout(kube::Api::<Cluster>::namespaced(platform, &key.namespace).get(&key.name)).await;
        // The syncer's Events report the same, so an outage of the platform's API server need not block the write.
        let Ok(stored) = stored else { return Ok(Vec::new()) };
        let object = Object::new(request.object.clone());
        let Publication { mut notes, used, copy, .. } =
            self.publish(kind, &object, cluster, settings, request_of(&stored)).await?;
        for source in used.iter().filter(|source| source.kind == Kind::Service) {
            let service = self.sources.get(request.tenant, source).await.map_err(store_error)?;
            if service.is_some_and(|service| Service(&service).is_external_name()) {
                let name = &source.name;
                notes.push(format!("spec.rules: Service {name} gets no requests, because it has the type ExternalName and the host reaches only Pods"));
            }
        }
        notes.dedup();
        if copy.is_some() {
            notes.extend(dropped_annotations(settings, &object));
        }
        Ok(notes)
    }

    /// Rejects a write that adds or changes a protection that the host would not see, or adds a route behind one.
    pub(super) async fn check_protection(&self, kind: Kind, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let object = &*request.object;
        let old = request.old;
        let is_changed = |key: &&str| Metadata(object).annotation(key) != Metadata(old).annotation(key);
        let backend_keys: Vec<&str> = protection::backend_keys(object).into_iter().filter(is_changed).collect();
        if kind == Kind::Service && !Service(object).is_load_balancer() && backend_keys.is_empty() {
            return Ok(());
        }
        let (cluster, host) = self.locate(request.tenant).await.ok_or_else(host_unavailable)?;
        let is_for_host = async |object: &Object| {
            if kind == Kind::Service {
                return Ok(services::is_active(&host.settings, object));
            }
            self.publish(kind, object, &cluster, &host.settings, None).await.map(|it| it.is_for_host)
        };
        let is_public = is_for_host(&Object::new(object.clone())).await?;
        // A Service from a snapshot is published when it gets its address.
        let adds_route = is_public
            && (needs_address(request)
                || route::is_route(kind)
                || !protection::routes(object).is_subset(&protection::routes(old))
                || !is_for_host(&Object::new(old.clone())).await?);

        // An object that is already published without its protection can still be edited. It must only gain no route
        // and no further protection that the host would not see.
        let mut keys = protection::keys(kind, object, &host.settings);
        keys.retain(|key| adds_route || (is_public && is_changed(key)));
        // Some controllers read the protection of an Ingress from the Service behind it.
        if kind == Kind::Service
            && keys.is_empty()
            && !backend_keys.is_empty()
            && self.is_backend(request, &cluster, &host.settings).await?
        {
            keys = backend_keys;
        }
        let mut errors: Vec<FieldError> = keys.into_iter().map(|key| protection::error(key, None)).collect();
        if adds_route {
            for name in protection::backends(object) {
                let source = Source::new(Kind::Service, request.namespace, name);
                let service = self.sources.get(request.tenant, &source).await.map_err(store_error)?;
                let Some(service) = service else { continue };
                if let Some(key) = protection::backend_keys(&service).first() {
                    errors.push(protection::error(key, Some(name)));
                }
            }
        }
        if errors.is_empty() { Ok(()) } else { Err(invalid(request, &errors)) }
    }

    /// Returns whether an Ingress for the host leads to the Service of a request.
    async fn is_backend(
        &self,
        request: &AdmissionRequest<'_>,
        cluster: &VirtualCluster,
        settings: &Settings,
    ) -> Result<bool, ApiError> {
        let entries = self.sources.entries(request.tenant, Kind::Ingress, Some(request.namespace)).await;
        for ingress in entries.map_err(store_error)?.into_iter().filter_map(|entry| replica::parse(&entry.body())) {
            if protection::backends(&ingress).contains(request.name)
                && self.publish(Kind::Ingress, &ingress, cluster, settings, None).await?.is_for_host
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn publish(
        &self,
        kind: Kind,
        object: &Object,
        cluster: &VirtualCluster,
        settings: &Settings,
        request: Option<ObjectKey>,
    ) -> Result<Publication, ApiError> {
        let own = self.sources.own_parents(&cluster.tenant, kind, object).await.map_err(store_error)?;
        Ok(Publisher { tenant_parents: own, ..Publisher::new(cluster, settings, request) }.publish(kind, object))
    }
}
