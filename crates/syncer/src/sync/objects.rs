//! Copies Services to the host.

use std::time::Duration;

use allotment_api::hosts::{Freedom, Need};
use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError, is_conflict};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object, heap_size};

use super::{Result, Scope};
use crate::names::{SOURCE_UID, Source};
use crate::translate::namespace::API_SERVICE;
use crate::translate::node_ports;
use crate::translate::services::{self, Inactive};
use crate::views::{Metadata, Service};

/// The time in which the source of a host Service that admission has created must be stored.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(60);
/// The write that gets a Service's addresses usually causes a reconcile. It does not if it changes nothing, because the
/// replica that admits it has not seen the host's new quota yet.
const ALLOCATION_DELAY: Duration = Duration::from_secs(1);
/// The limit for the endpoints of all Services without a selector, each of which is an object on the host.
const MAX_ENDPOINTS: usize = 500;

impl Scope<'_> {
    pub(super) async fn sync_service(&self, source: &Source) -> Result<Next> {
        if (source.namespace.as_str(), source.name.as_str()) == ("default", API_SERVICE) {
            return Ok(Next::Change);
        }
        let service = self.read(source).await?;
        self.report_inactive(source, service.as_ref()).await;
        self.recheck_backend(source, service.as_deref());
        self.report_visit_change();
        let mut next = Next::Change;
        let mut is_active =
            service.as_ref().is_some_and(|it| services::is_active(self.settings, it) && !self.is_unclaimed());
        if let Some(service) = &service
            && let Some(retry) = self.withhold(source, service).await?
        {
            if Service(service).lacks_address() {
                return Ok(retry);
            }
            next = retry;
            is_active = false;
        }
        // The node ports of a Service that was inactive do not come from the host.
        let is_activated = is_active
            && self.host.cached(Kind::Service, &source.copy_name()).is_some_and(|it| services::is_inactive_copy(&it));
        if let Some(service) = service.as_ref().filter(|service| is_activated || Service(service).lacks_address()) {
            let Some(retry) = self.allocate(source, service).await? else { return Ok(Next::After(ALLOCATION_DELAY)) };
            if Service(service).lacks_address() {
                return Ok(retry);
            }
            (next, is_active) = (retry, false);
        }
        if let Some(service) = &service
            && let Some(desired) = services::service(self.cluster, self.settings, service, is_active)
        {
            // The watch may not have delivered the copy that admission has just created.
            let mut before = self.host.cached(Kind::Service, &source.copy_name());
            if before.is_none() {
                self.prepare().await?;
                before = self.host.fetch(Kind::Service, &source.copy_name()).await?;
            }
            let is_balanced = |it: &Value| Service(it).is_load_balancer();
            // Without a load balancer on the host, the status belongs to the cluster's own controller.
            if is_balanced(service) && !is_active && before.is_some_and(|copy| is_balanced(&copy)) {
                self.tenant.set_status(Kind::Service, service, json!({"loadBalancer": {}})).await?;
            }
            let copy = match self.copy(source, service, desired, &[]).await? {
                Ok(copy) => copy,
                Err(retry) => return Ok(retry),
            };
            if is_balanced(&copy) {
                self.tenant.set_status(Kind::Service, service, copy.field("status").clone()).await?;
            }
            return Ok(next);
        }
        let Some(copy) = self.host.cached(Kind::Service, &source.copy_name()) else { return Ok(Next::Change) };
        let awaits_source = copy.annotation(SOURCE_UID).is_none();
        let created = if awaits_source { copy.time("metadata.creationTimestamp") } else { None };
        match created.map(|created| self.syncer.leader.env.until(created + ALLOCATION_TIMEOUT)) {
            Some(remaining) if !remaining.is_zero() => Ok(Next::After(remaining)),
            _ => Ok(self.host.delete(Kind::Service, &copy).await.map(|()| Next::Change)?),
        }
    }

    /// Tells the tenant and the host's administrator if a Service would need more quota or a freedom to be public.
    async fn report_inactive(&self, source: &Source, service: Option<&Object>) {
        let inactive = service.and_then(|service| Inactive::of(self.settings, service));
        if let Some((service, inactive)) = service.zip(inactive) {
            self.warn(
                Kind::Service,
                service,
                "Inactive",
                &inactive.describe(&self.cluster.host, self.settings.audience()),
            )
            .await;
        }
        let mut needs = Vec::new();
        if let Some(Inactive::Quota(entry)) = inactive {
            needs.push(Need::Quota(entry.into()));
        }
        if let Some(service) = service
            && let Some(message) = node_ports::withdrawal(self.settings, service)
        {
            self.warn(Kind::Service, service, "Inactive", message).await;
            needs.push(Need::Freedom(Freedom::NodePorts));
        }
        self.record_needs(source, needs);
    }

    /// Gets a Service's addresses from the host. If it is rejected, tells the tenant and returns the time of the next
    /// attempt.
    async fn allocate(&self, source: &Source, service: &Object) -> Result<Option<Next>> {
        let Err(error) = self.with_backoff(source, service, self.assign_address(service)).await else {
            // Admission has changed the copy, and the next reconcile must not see its previous state.
            return Ok(self.host.fetch(Kind::Service, &source.copy_name()).await.map(|_| None)?);
        };
        let message = self.rejection(error, &source.namespace, std::slice::from_ref(source))?;
        self.state.memory().waiting.insert(source.clone());
        Ok(Some(self.report_rejection(source, service, &message).await))
    }

    /// Returns the Services of a namespace. Those from a snapshot get their addresses first, unless the host rejects
    /// them, because a Pod's environment cannot change later.
    pub(super) async fn addressed_services(&self, namespace: &str) -> Result<Vec<Object>> {
        let mut all = self.list(Kind::Service, Some(namespace)).await?;
        for service in all.iter_mut().filter(|service| Service(service).lacks_address()) {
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
        let source_if_manual = |copy: &Object| if Service(copy).has_selector() { None } else { Source::of_copy(copy) };
        let manual = self.map_copies(Kind::Service, source_if_manual).await;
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
            if desired.iter().all(|wanted| Metadata(wanted).name() != slice.name()) {
                self.host.delete(Kind::EndpointSlice, slice).await?;
            }
        }
        for slice in desired {
            self.host.ensure(Kind::EndpointSlice, slice).await?;
        }
        Ok(())
    }

    /// Returns the copy. If it is withheld or rejected, tells the tenant and returns the time of the next attempt.
    pub(super) async fn copy(
        &self,
        source: &Source,
        object: &Object,
        desired: Value,
        used: &[Source],
    ) -> Result<std::result::Result<Object, Next>> {
        if source.kind == Kind::Ingress
            && let Some(retry) = self.withhold(source, object).await?
        {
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
