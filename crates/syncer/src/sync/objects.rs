//! Copies Services and Ingresses to the host.

use std::time::Duration;

use allotment_controllers::framework::{Next, ReconcileError, is_conflict};
use allotment_machinery::json::Value;
use allotment_workloads::{Fields as _, Kind, Object, heap_size};

use super::{Result, Scope};
use crate::names::{SOURCE_UID, Source};
use crate::translate::namespace::API_SERVICE;
use crate::translate::{objects, services};

/// The time in which the source of a host Service that admission has created must be stored.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(60);
/// The limit for the endpoints of all Services without a selector, each of which is an object on the host.
const MAX_ENDPOINTS: usize = 500;

impl Scope<'_> {
    pub(super) async fn sync_service(&self, source: &Source) -> Result<Next> {
        self.recheck_unprotected();
        if (source.namespace.as_str(), source.name.as_str()) == ("default", API_SERVICE) {
            return Ok(Next::Change);
        }
        let service = self.read(source).await?;
        if let Some(service) = service.as_ref().filter(|service| services::lacks_address(service)) {
            if let Some(retry) = self.withhold(source, service, service).await? {
                return Ok(retry);
            }
            return match self.with_backoff(source, service, self.assign_address(service)).await {
                // The update causes the next reconcile.
                Ok(_) => Ok(Next::Change),
                Err(error) => {
                    let message = self.rejection(error, &source.namespace, std::slice::from_ref(source))?;
                    self.state.memory().waiting.insert(source.clone());
                    Ok(self.report_rejection(source, service, &message).await)
                }
            };
        }
        let exposure = service.as_ref().and_then(|service| services::exposure(self.cluster, service));
        if let Some(policy) = self.host.cached(Kind::NetworkPolicy, &source.host_name()).filter(|_| exposure.is_none())
        {
            self.host.delete(Kind::NetworkPolicy, &policy).await?;
        }
        if let Some(service) = &service
            && let Some(desired) = services::service(self.cluster, service)
        {
            // The watch may not have delivered the copy that admission has just created.
            if self.host.cached(Kind::Service, &source.host_name()).is_none() {
                self.prepare().await?;
                self.host.fetch(Kind::Service, &source.host_name()).await?;
            }
            let copy = match self.copy(source, service, desired, &[]).await? {
                Ok(copy) => copy,
                Err(retry) => return Ok(retry),
            };
            if let Some(policy) = exposure {
                self.host.ensure(Kind::NetworkPolicy, policy).await?;
            }
            if service.text("spec.type") == "LoadBalancer" {
                self.tenant.set_status(Kind::Service, service, copy.field("status").clone()).await?;
            }
            return Ok(Next::Change);
        }
        let Some(copy) = self.host.cached(Kind::Service, &source.host_name()) else { return Ok(Next::Change) };
        let created = copy.time("metadata.creationTimestamp").filter(|_| copy.annotation(SOURCE_UID).is_none());
        match created.map(|created| self.syncer.leader.env.until(created + ALLOCATION_TIMEOUT)) {
            Some(remaining) if !remaining.is_zero() => Ok(Next::After(remaining)),
            _ => Ok(self.host.delete(Kind::Service, &copy).await.map(|()| Next::Change)?),
        }
    }

    /// Returns the Services of a namespace. Those from a snapshot get their addresses first, unless the host rejects
    /// them, because a Pod's environment cannot change later.
    pub(super) async fn addressed_services(&self, namespace: &str) -> Result<Vec<Object>> {
        let mut all = self.list(Kind::Service, Some(namespace)).await?;
        for service in all.iter_mut().filter(|service| services::lacks_address(service)) {
            let source = Source::of(Kind::Service, service);
            let result = self.with_backoff(&source, service, self.assign_address(service)).await;
            match result {
                Ok(updated) => *service = updated,
                // The Service's own reconcile reports a rejection.
                Err(error) => drop(self.rejection(error, namespace, &[])?),
            }
        }
        Ok(all)
    }

    /// Writes a Service unchanged, so that admission gets its cluster IP and its node ports from the host.
    async fn assign_address(&self, service: &Object) -> Result<Object> {
        self.prepare().await?;
        match self.tenant.update(Kind::Service, "", service.to_value()).await {
            // Any other update has had the same effect.
            Err(error) if is_conflict(&error) => {
                Ok(self.read(&Source::of(Kind::Service, service)).await?.unwrap_or_else(|| service.clone()))
            }
            result => Ok(result?),
        }
    }

    /// Gives the Services without a selector those of their endpoints that are Pods of the cluster.
    pub(super) async fn sync_endpoints(&self) -> Result<()> {
        let manual =
            self.map_copies(Kind::Service, |it| Source::of_copy(it).filter(|_| !services::has_selector(it))).await;
        self.state.memory().has_manual_endpoints = !manual.is_empty();
        let mut desired = Vec::new();
        if !manual.is_empty() {
            let slices = self.list(Kind::EndpointSlice, None).await?;
            let pods = self.map_copies(Kind::Pod, services::backend).await;
            // Each Pod gets its own copy of a slice's ports.
            let bytes =
                |slice: &Object| heap_size(slice.field("ports")) * slice.list("endpoints").len().min(pods.len());
            self.turn.keep(slices.iter().map(bytes).sum::<usize>() as u64).map_err(ReconcileError::other)?;
            desired = services::endpoints(self.cluster, &manual, &slices, &pods);
        }
        if desired.len() > MAX_ENDPOINTS {
            desired.truncate(MAX_ENDPOINTS);
            let message =
                format!("only {MAX_ENDPOINTS} endpoints of Services without a selector get traffic; use selectors");
            for source in &manual {
                let Some(service) = self.read(source).await? else { continue };
                self.warn(Kind::Service, &service, "FailedSync", &message).await;
            }
        }
        for slice in &self.map_copies(Kind::EndpointSlice, |slice| Source::of_copy(slice).map(|_| slice.clone())).await
        {
            if desired.iter().all(|wanted| wanted.text("metadata.name") != slice.name()) {
                self.host.delete(Kind::EndpointSlice, slice).await?;
            }
        }
        for slice in desired {
            self.host.ensure(Kind::EndpointSlice, slice).await?;
        }
        Ok(())
    }

    pub(super) async fn sync_ingress(&self, source: &Source) -> Result<Next> {
        self.recheck_unprotected();
        let ingress = self.read(source).await?;
        let violations = ingress.as_ref().and_then(|ingress| self.violations(Kind::Ingress, ingress));
        let class = self.settings.ingress.as_ref().and_then(|settings| settings.classes.first());
        if let (Some(ingress), Some(class), None) = (&ingress, class, &violations) {
            let (desired, used) = objects::ingress(self.cluster, ingress, class);
            self.release_data();
            return match self.copy(source, ingress, desired, &used).await? {
                Ok(copy) => {
                    self.tenant.set_status(Kind::Ingress, ingress, copy.field("status").clone()).await?;
                    Ok(Next::Change)
                }
                Err(retry) => Ok(retry),
            };
        }
        // An Ingress that the host no longer permits stops serving.
        self.release_data();
        if let Some(copy) = self.host.cached(Kind::Ingress, &source.host_name()) {
            self.host.delete(Kind::Ingress, &copy).await?;
        }
        if let Some((ingress, violations)) = ingress.zip(violations) {
            self.tenant.set_status(Kind::Ingress, &ingress, allotment_machinery::json!({"loadBalancer": {}})).await?;
            self.report_rejection(source, &ingress, &violations).await;
        }
        Ok(Next::Change)
    }

    /// Returns the copy. If it is withheld or rejected, tells the tenant and returns the time of the next attempt.
    async fn copy(
        &self,
        source: &Source,
        object: &Object,
        desired: Value,
        used: &[Source],
    ) -> Result<std::result::Result<Object, Next>> {
        if let Some(retry) = self.withhold(source, object, &desired).await? {
            return Ok(Err(retry));
        }
        let attempt = async {
            self.prepare().await?;
            self.ensure_data(used).await?;
            Ok(self.host.ensure(source.kind, desired).await?)
        };
        match self.with_backoff(source, object, attempt).await {
            Ok(copy) => Ok(Ok(copy)),
            Err(error) => {
                let message =
                    self.rejection(error, &source.namespace, &[std::slice::from_ref(source), used].concat())?;
                self.state.memory().waiting.insert(source.clone());
                Ok(Err(self.report_rejection(source, object, &message).await))
            }
        }
    }
}
