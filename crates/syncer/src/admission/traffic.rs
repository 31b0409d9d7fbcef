//! Warns about the inactive parts of Ingresses and routes, and rejects a write that would lose a protection.

use std::collections::BTreeSet;

use allotment_api::requests::Cluster;
use allotment_apiserver::server::AdmissionRequest;
use allotment_apiserver::status::ApiError;
use allotment_framework::ObjectKey;
use allotment_machinery::field::FieldError;
use allotment_workloads::{Kind, Object};

use super::addresses::needs_address;
use super::host_names::taken_warnings;
use super::{changes_annotations, host_unavailable, invalid, store_error};
use crate::connections::within_timeout;
use crate::names::{Source, VirtualCluster};
use crate::policy::{backends, protection};
use crate::replica::{self, VirtualClusters, request_of};
use crate::settings::{Audience, Settings};
use crate::translate::mirror::is_host_class;
use crate::translate::services;
use crate::translate::traffic::{
    Controllers, Publication, Publisher, classes_of, ignored_annotations, offered_classes, route,
};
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
        let clusters = kube::Api::<Cluster>::namespaced(platform.clone(), &key.namespace);
        let stored = within_timeout(clusters.get(&key.name)).await;
        // The syncer's Events report the same, so an outage of the platform's API server need not block the write.
        let Ok(stored) = stored else { return Ok(Vec::new()) };
        let object = Object::new(request.object.clone());
        let Publication { mut notes, used, copy, .. } =
            self.publish(kind, &object, cluster, settings, request_of(&stored)).await?;
        let backends: BTreeSet<&Source> = used.iter().filter(|source| source.kind == Kind::Service).collect();
        let offered = self.ingress_controllers(cluster, &offered_classes(settings)).await?;
        for source in backends {
            let Some(service) = self.sources.get(request.tenant, source).await.map_err(store_error)? else { continue };
            let name = &source.name;
            for ignored in backends::ignored(&service, settings, &offered) {
                notes.push(format!("spec.rules: Service {name}: {}", ignored.warning));
            }
            if Service(&service).is_external_name() {
                notes.push(format!("spec.rules: Service {name} gets no requests, because it has the type ExternalName and the host reaches only Pods"));
            }
        }
        if let Some(copy) = &copy
            && settings.audience() == Audience::Owner
        {
            notes.extend(taken_warnings(platform, cluster, kind, copy).await);
        }
        notes.dedup();
        if let Some(copy) = &copy {
            let controllers = self.ingress_controllers(cluster, &classes_of(kind, copy)).await?;
            notes.extend(ignored_annotations(settings, &controllers, kind, &object));
        }
        Ok(notes)
    }

    /// Returns the warnings about a Service's new annotations that have no effect on the host's controllers.
    pub(super) async fn backend_warnings(
        &self,
        request: &AdmissionRequest<'_>,
        cluster: &VirtualCluster,
        settings: &Settings,
    ) -> Result<Vec<String>, ApiError> {
        let service = &*request.object;
        // The policy has reported those of a load balancer.
        let is_balanced = Service(service).is_load_balancer() && services::is_active(settings, service);
        if is_balanced || settings.ingress.is_none() || !changes_annotations(request) {
            return Ok(Vec::new());
        }
        let offered = self.ingress_controllers(cluster, &offered_classes(settings)).await?;
        let mut ignored = backends::ignored(service, settings, &offered);
        ignored.retain(|it| Metadata(service).annotation(it.key) != Metadata(request.old).annotation(it.key));
        // A Service often precedes its Ingress, so a controller's annotations always count.
        let kinds = [Kind::Ingress, Kind::HTTPRoute, Kind::GRPCRoute];
        if !ignored.iter().all(|it| it.is_for_controller())
            && !self.is_backend(&kinds, request, cluster, settings).await?
        {
            ignored.retain(|it| it.is_for_controller());
        }
        Ok(ignored.into_iter().map(|it| it.warning).collect())
    }

    /// Rejects a write that adds or changes a protection that the host would not see, or adds a route behind one.
    pub(super) async fn check_protection(&self, kind: Kind, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let object = &*request.object;
        let old = request.old;
        let is_changed = |key: &&str| Metadata(object).annotation(key) != Metadata(old).annotation(key);
        let changes_restriction = protection::backend_restrictions(object).any(|(key, _)| is_changed(&key));
        if kind == Kind::Service && !Service(object).is_load_balancer() && !changes_restriction {
            return Ok(());
        }
        let (cluster, host) = self.locate(request.tenant).await.ok_or_else(host_unavailable)?;
        let mut backend_keys = protection::backend_keys(object, &host.settings);
        backend_keys.retain(is_changed);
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
            && self.is_backend(&[Kind::Ingress], request, &cluster, &host.settings).await?
        {
            keys = backend_keys;
        }
        let mut errors: Vec<FieldError> = keys.into_iter().map(|key| protection::error(key, None)).collect();
        if adds_route {
            for name in protection::backends(object) {
                let source = Source::new(Kind::Service, request.namespace, name);
                let service = self.sources.get(request.tenant, &source).await.map_err(store_error)?;
                let Some(service) = service else { continue };
                if let Some(key) = protection::backend_keys(&service, &host.settings).first() {
                    errors.push(protection::error(key, Some(name)));
                }
            }
        }
        if errors.is_empty() { Ok(()) } else { Err(invalid(request, &errors)) }
    }

    /// Returns the controllers of some of the host's IngressClasses.
    async fn ingress_controllers(&self, cluster: &VirtualCluster, names: &[&str]) -> Result<Controllers, ApiError> {
        let mut classes = Vec::new();
        for name in names {
            let source = Source::new(Kind::IngressClass, "", name);
            match self.sources.get(&cluster.tenant, &source).await.map_err(store_error)? {
                Some(copy) if is_host_class(&copy) => classes.push(Some(copy)),
                // A new cluster may not have the copy yet.
                _ => classes.push(self.read_host_class(cluster, name).await),
            }
        }
        Ok(Controllers::of_classes(classes))
    }

    /// Reads an IngressClass from the host. The syncer's Events make up for a failure, so it does not block the write.
    async fn read_host_class(&self, cluster: &VirtualCluster, name: &str) -> Option<Object> {
        let (_, host) = self.locate(&cluster.tenant).await?;
        if !host.is_ready() {
            return None;
        }
        // The platform's role on a host permits only lists and watches of this kind.
        let classes = within_timeout(host.api.list(Kind::IngressClass, "")).await.ok()?;
        classes.into_iter().find(|class| class.name() == name)
    }

    /// Returns whether an object for the host, of one of these kinds, leads to the Service of a request.
    async fn is_backend(
        &self,
        kinds: &[Kind],
        request: &AdmissionRequest<'_>,
        cluster: &VirtualCluster,
        settings: &Settings,
    ) -> Result<bool, ApiError> {
        let service = Source::new(Kind::Service, request.namespace, request.name);
        for &kind in kinds {
            // Only a route can lead to another namespace.
            let namespace = (kind == Kind::Ingress).then_some(request.namespace);
            let entries = self.sources.entries(request.tenant, kind, namespace).await.map_err(store_error)?;
            for object in entries.into_iter().filter_map(|entry| replica::parse(&entry.body())) {
                let leads_to_service = match kind {
                    Kind::Ingress => protection::backends(&object).contains(request.name),
                    _ => route::backends(&object).any(|backend| backend == service),
                };
                if leads_to_service && self.publish(kind, &object, cluster, settings, None).await?.is_for_host {
                    return Ok(true);
                }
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
