//! Points a cluster's routes at the listener for visits while the record of its sleep says so (docs/adr/visits.md).

use std::collections::BTreeSet;

use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError};
use allotment_lifecycle::Record;
use allotment_workloads::Kind;
use jiff::Timestamp;
use tracing::debug;

use super::backends::PROTECTED_BACKEND;
use super::traffic::ROUTE_KINDS;
use super::{REJECTION_RETRY_INTERVAL, Result, Scope, Syncer, Work};
use crate::api::rejection;
use crate::cache;
use crate::names::{Source, VirtualCluster};
use crate::translate::services::SERVICE_NAME;
use crate::translate::traffic::Entrance;
use crate::translate::traffic::visits::{
    VISIT_SERVICE, leads_to_listener, leads_to_pods, listener_endpoints, listener_objects,
};

/// The part of a cluster's sleep that decides where its routes lead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum VisitMode {
    #[default]
    Off,
    /// The routes lead to the Pods. The listener's Service exists already, because the host's proxies learn of it late.
    Prepared,
    Listening,
}

/// The copy of an Ingress or a route, as far as a sleep depends on it.
pub(crate) struct PublishedRoute {
    pub(crate) source: Source,
    pub(crate) entrances: Vec<Entrance>,
    pub(crate) leads_to_pods: bool,
    pub(crate) leads_to_listener: bool,
    /// Whether an annotation of a backend Service may protect it. The listener's Service has none.
    pub(crate) has_protected_backend: bool,
}

impl Syncer {
    /// Returns the time at which this syncer got a cluster. It knows nothing of earlier visits.
    pub(crate) fn synced_since(&self, cluster: &VirtualCluster) -> Option<Timestamp> {
        Some(self.state(&cluster.namespace)?.added_at)
    }

    /// Returns whether this syncer has reconciled each route that the cluster had at the start.
    pub(crate) fn has_copied_routes(&self, cluster: &VirtualCluster) -> bool {
        self.state(&cluster.namespace).is_some_and(|state| state.first_pass.has_ended())
    }

    /// Returns whether the host has rejected the Service that leads to the listener.
    pub(crate) fn lacks_visit_service(&self, cluster: &VirtualCluster) -> bool {
        self.state(&cluster.namespace).is_some_and(|state| state.memory().is_visit_service_rejected)
    }

    /// Offers the host the listener's Endpoints again, because the platform's role there may have changed.
    pub(crate) fn recheck_visits(&self) {
        self.enqueue_all(&Work::Visits);
    }

    pub(crate) fn published_routes(&self, cluster: &VirtualCluster) -> Vec<PublishedRoute> {
        let mut routes = Vec::new();
        for kind in ROUTE_KINDS {
            for text in self.cache.texts(kind, &cluster.namespace, usize::MAX) {
                let Some(copy) = cache::parse(&text).filter(|copy| cluster.owns(copy)) else { continue };
                let Some(source) = Source::of_copy(&copy) else { continue };
                let has_protected_backend = copy.annotation(PROTECTED_BACKEND).is_some();
                routes.push(PublishedRoute {
                    source,
                    entrances: Entrance::of_copy(kind, &copy),
                    leads_to_pods: leads_to_pods(kind, &copy),
                    leads_to_listener: leads_to_listener(kind, &copy),
                    has_protected_backend,
                });
            }
        }
        routes
    }

    /// Returns the copies of Services for which the host's own EndpointSlices list no ready Pod.
    pub(crate) async fn services_without_endpoints(&self, cluster: &VirtualCluster) -> BTreeSet<String> {
        // Without an answer, the Pods' own readiness decides.
        let slices = super::sweep::list(&self.connection.api, Kind::EndpointSlice, &cluster.namespace).await;
        let mut all = BTreeSet::new();
        let mut ready = BTreeSet::new();
        for slice in slices.unwrap_or_default() {
            let Some(service) = slice.label(SERVICE_NAME) else { continue };
            all.insert(service.to_owned());
            if slice.list("endpoints").iter().any(|endpoint| endpoint.flag("conditions.ready")) {
                ready.insert(service.to_owned());
            }
        }
        &all - &ready
    }
}

impl Scope<'_> {
    /// Returns the mode, and enqueues its work if it has changed. Every reader calls this, so no route keeps a mode
    /// that has lasted only a moment.
    pub(super) fn follow_visits(&self) -> VisitMode {
        let Some(mode) = self.observe_visit_mode() else { return self.state.memory().visit_mode };
        let previous = std::mem::replace(&mut self.state.memory().visit_mode, mode);
        if previous != mode {
            // The host may accept the other form of a route that it has rejected.
            self.state.memory().rejections.retain(|source, _| !ROUTE_KINDS.contains(&source.kind));
            self.enqueue(&Work::Visits);
            self.enqueue(&Work::Routes);
        }
        mode
    }

    /// Lets the provider check whether the listener can still answer for the cluster's routes.
    pub(super) fn report_visit_change(&self) {
        if self.follow_visits() != VisitMode::Off {
            self.reconcile_cluster_soon();
        }
    }

    /// Gives the cluster the listener's Service, or removes it.
    pub(super) async fn sync_visits(&self) -> Result<Next> {
        if self.follow_visits() == VisitMode::Off {
            self.delete_listener_endpoints().await?;
            for kind in [Kind::Service, Kind::EndpointSlice] {
                if let Some(object) = self.host.cached(kind, VISIT_SERVICE) {
                    self.host.delete(kind, &object).await?;
                }
            }
            return Ok(Next::Change);
        }
        // A cluster without a namespace publishes nothing, and a new namespace enqueues this work.
        if self.namespace().is_none() {
            return Ok(Next::Change);
        }
        let Some(address) = self.syncer.wiring.visits else { return Ok(Next::Change) };
        if !self.ensure_listener_service().await? {
            return Ok(Next::After(REJECTION_RETRY_INTERVAL));
        }

        // These come after the Service, because the host's controller deletes Endpoints that have none.
        match self.host.ensure(Kind::Endpoints, listener_endpoints(self.cluster, address)).await {
            // The role of release 0.5 does not cover them. The host's probe finds out whether a controller needs them.
            Err(error) if rejection(&error).is_some() => {
                debug!(cluster = %self.cluster.key, %error, "the host rejects the Endpoints for visits");
            }
            result => drop(result?),
        }
        Ok(Next::Change)
    }

    async fn delete_listener_endpoints(&self) -> Result<()> {
        // Endpoints are not cached, so their Service saves the other clusters a read.
        if self.host.cached(Kind::Service, VISIT_SERVICE).is_none() {
            return Ok(());
        }

        match self.host.fetch(Kind::Endpoints, VISIT_SERVICE).await {
            Ok(Some(endpoints)) => Ok(self.host.delete(Kind::Endpoints, &endpoints).await?),
            Err(error) if rejection(&error).is_none() => Err(ReconcileError::from(error)),
            Ok(None) | Err(_) => Ok(()),
        }
    }

    /// Returns whether the cluster has the listener's Service. If its routes cannot use it, the provider wakes it.
    pub(super) async fn ensure_listener_service(&self) -> Result<bool> {
        let Some(address) = self.syncer.wiring.visits else {
            return Ok(self.host.cached(Kind::Service, VISIT_SERVICE).is_some());
        };
        self.prepare().await?;
        // The reconcile of each route gets here, and the host's quota would count each of their creates.
        let _copying = self.state.copying.lock().await;
        let mut is_rejected = false;
        for (kind, object) in listener_objects(self.cluster, address) {
            let Err(error) = self.host.ensure(kind, object).await else { continue };
            if rejection(&error).is_none() {
                return Err(ReconcileError::from(error));
            }
            debug!(cluster = %self.cluster.key, %error, "the host rejects the Service for visits");
            is_rejected = true;
            // The Service comes last, so that it shows that its EndpointSlice exists.
            break;
        }
        let was_rejected = std::mem::replace(&mut self.state.memory().is_visit_service_rejected, is_rejected);
        if was_rejected != is_rejected {
            self.reconcile_cluster_soon();
            self.enqueue(&Work::Routes);
        }
        Ok(!is_rejected)
    }

    /// Deletes a copy that still leads to the listener, because the host rejects what the tenant has changed during the
    /// sleep. Its visitors would be redirected without end.
    pub(super) async fn unpublish_if_stranded(&self, source: &Source) -> Result<()> {
        let Some(copy) = self.host.cached(source.kind, &source.copy_name()) else { return Ok(()) };
        if leads_to_listener(source.kind, &copy) {
            self.host.delete(source.kind, &copy).await?;
        }
        Ok(())
    }

    fn observe_visit_mode(&self) -> Option<VisitMode> {
        let cluster = self.cached_cluster()?;
        if Record::of(&cluster).ok()?.listening_since().is_some() {
            return Some(VisitMode::Listening);
        }
        // While the policy is unknown, the routes must still return to the Pods.
        let on_visit = match self.syncer.leader.replica.sleep_policy(&cluster) {
            Some(policy) => policy.on_visit,
            None => self.host.cached(Kind::Service, VISIT_SERVICE).is_some(),
        };
        Some(if on_visit { VisitMode::Prepared } else { VisitMode::Off })
    }
}
