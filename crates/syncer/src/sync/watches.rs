//! Watches the host and the store, and maps their changes to work.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::names::{ACCESS_NAMESPACE, POD_TOKENS_ACCOUNT};
use allotment_api::reasons::HostCondition;
use allotment_apiserver::shares::Priority;
use allotment_fields::Fields as _;
use allotment_framework::{LogThrottle, log_failure, run_controller, watch_json};
use allotment_machinery::backoff::exponential;
use allotment_machinery::json::Value;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::{Entry, EventKind, StoreError, WatchScope};
use allotment_workloads::{Kind, Object};
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use kube::runtime::watcher::{Config, Event};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::dispatcher::Dispatcher;
use super::state::ClusterState;
use super::traffic::{ROUTE_KINDS, affects_routes};
use super::{Syncer, Work};
use crate::cache::Collection;
use crate::names::{HOST, PLATFORM, Source};
use crate::replica::is_virtual;
use crate::settings::{Settings, quantity};
use crate::translate::environment::SERVICE_VARIABLES;
use crate::translate::registry::announcement_source;
use crate::translate::traffic::has_rules;
use crate::translate::{dns, entries, mirror};
use crate::views::Service;
use crate::volumes::sweep_pods;

/// The kinds of which the syncer watches its own objects. It cannot watch ConfigMaps and Secrets, because RBAC would
/// then let it read all of the host's.
pub(crate) const OWNED_KINDS: [Kind; 10] = [
    Kind::EndpointSlice,
    Kind::Ingress,
    Kind::LimitRange,
    Kind::Namespace,
    Kind::NetworkPolicy,
    Kind::PersistentVolumeClaim,
    Kind::Pod,
    Kind::ResourceQuota,
    Kind::RoleBinding,
    Kind::Service,
];
/// The kinds of which the syncer watches all objects.
pub(crate) const SHARED_KINDS: [Kind; 4] = [Kind::Event, Kind::IngressClass, Kind::Node, Kind::StorageClass];

/// The owned kinds of which the syncer also watches the host's own objects, because its Pods must obey them.
const RULE_KINDS: [Kind; 2] = [Kind::LimitRange, Kind::ResourceQuota];

/// Returns the further kinds of which the syncer watches its own objects, because the host has their features.
pub(crate) fn optional_kinds(settings: &Settings) -> Vec<Kind> {
    let kinds = [
        (HostCondition::DisruptionBudgets, Kind::PodDisruptionBudget),
        (HostCondition::Routes, Kind::HTTPRoute),
        (HostCondition::GrpcRoutes, Kind::GRPCRoute),
    ];
    kinds.into_iter().filter(|(feature, _)| settings.offers(*feature)).map(|(_, kind)| kind).collect()
}

/// A page is parsed as a whole, and tenants decide how large its objects are.
const PAGE_SIZE: u32 = 100;
/// The memory of a cluster's Events that wait to be copied. Further ones are dropped.
const MAX_EVENT_BYTES: usize = 2 << 20;
/// The backlog that a cluster can have even if its share of the memory is full.
const MIN_BACKLOG: usize = 256;
/// The delay before a resync finds the changes for which the backlog had no room.
const OVERFLOW_DELAY: Duration = Duration::from_secs(10);
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// The time for which changes of a cluster's quota usage are collected before they are reported.
const USAGE_DELAY: Duration = Duration::from_secs(2);

impl Syncer {
    /// Returns the syncer's tasks, which run until they are dropped.
    pub(crate) fn tasks(self: &Arc<Self>) -> Vec<BoxFuture<'static, ()>> {
        let throttle = LogThrottle::default();
        let mut tasks = Vec::new();
        let mut lists = Vec::new();
        for kind in OWNED_KINDS.into_iter().chain(SHARED_KINDS).chain(optional_kinds(&self.connection.settings)) {
            let listed = CancellationToken::new();
            tasks.push(self.clone().watch_host(kind, listed.clone(), throttle.clone()).boxed());
            // Nothing depends on Events, and a host can have very many.
            lists.extend((kind != Kind::Event).then_some(listed));
        }
        tasks.push(self.clone().watch_store(throttle).boxed());
        let syncer = self.clone();
        tasks.push(Box::pin(async move { sweep_pods(&syncer.leader.transfers, &syncer.connection).await }));
        let syncer = self.clone();
        tasks.push(Box::pin(async move {
            futures::future::join_all(lists.iter().map(CancellationToken::cancelled)).await;
            syncer.is_listed.store(true, std::sync::atomic::Ordering::Relaxed);
            // The dispatcher limits the concurrency.
            run_controller(Arc::new(Dispatcher::new(syncer.clone())), syncer.queue.clone(), usize::MAX).await;
        }));
        tasks
    }

    async fn watch_host(self: Arc<Self>, kind: Kind, listed: CancellationToken, throttle: LogThrottle) {
        let mut config = Config::default().page_size(PAGE_SIZE);
        if !SHARED_KINDS.contains(&kind) && !RULE_KINDS.contains(&kind) {
            let mut selector = format!("{PLATFORM}={},{HOST}={}", self.leader.replica.platform, self.name);
            if kind == Kind::EndpointSlice {
                // The host's own EndpointSlices inherit the labels of the Services, and change with every Pod.
                selector += ",endpointslice.kubernetes.io/managed-by!=endpointslice-controller.k8s.io";
            }
            config = config.labels(&selector);
        }
        let mut events = watch_json(self.connection.api.client.clone(), &kind.path("", ""), config);
        let mut relisted = Collection::default();
        let mut failures = 0;
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => {
                    relisted = Collection::default();
                    continue;
                }
                // The cache has only the Events that wait to be copied, so a list adds to them.
                Ok(Event::InitApply(event) | Event::Apply(event)) if kind == Kind::Event => self.observe_event(event),
                Ok(Event::InitDone) if kind == Kind::Event => {}
                Ok(Event::InitApply(object)) => drop(relisted.observe(&self.project(kind, object), false)),
                Ok(Event::InitDone) => {
                    let changed = self.cache.replace(kind, std::mem::take(&mut relisted));
                    changed.for_each(|object| self.on_host_change(kind, None, &object));
                    listed.cancel();
                }
                Ok(Event::Apply(object)) => self.observe(kind, object, false),
                Ok(Event::Delete(object)) => self.observe(kind, object, true),
                Err(error) => {
                    log_failure(&throttle, &format!("watch on host {} failed, retrying", self.name), &error);
                    tokio::time::sleep(exponential(INITIAL_BACKOFF, MAX_BACKOFF, failures)).await;
                    failures = failures.saturating_add(1);
                    continue;
                }
            }
            failures = 0;
        }
    }

    /// Returns the part of a host object that the cache keeps.
    fn project(&self, kind: Kind, object: Value) -> Object {
        let object = Object::new(object);
        if kind == Kind::Node {
            self.observe_node(object.name(), Some(&object));
        }
        // Without a resource version, a Node is the same after a heartbeat.
        if kind == Kind::Node { Object::new(mirror::node(&object, &self.connection.settings)) } else { object }
    }

    fn observe(&self, kind: Kind, object: Value, is_deleted: bool) {
        let started = Instant::now();
        let object = self.project(kind, object);
        let before = self.cache.observe(kind, &object, is_deleted);
        let is_same = if is_deleted { before.is_none() } else { before.as_ref() == Some(&object) };
        if !(is_same && SHARED_KINDS.contains(&kind)) {
            let replaced = if is_deleted { None } else { before.as_ref() };
            self.on_host_change(kind, replaced, &object);
        }
        if let Some(share) = self.state(object.namespace()).and_then(|state| self.account(&state)) {
            share.charge_cpu(started);
        }
    }

    /// Keeps an Event until it is copied, if its cluster has room. Events cannot take the room of Pods.
    fn observe_event(&self, event: Value) {
        if let Some(state) = self.state(event.text("metadata.namespace"))
            && self.cache.bytes(Some(Kind::Event), &state.cluster.namespace) < MAX_EVENT_BYTES
            && self.has_room(&state)
        {
            self.observe(Kind::Event, event, false);
        }
    }

    /// Returns whether the cluster has memory for work that can be dropped.
    fn has_room(&self, state: &ClusterState) -> bool {
        self.account(state).is_some_and(|share| share.reserve(0, Priority::Watch).is_ok())
    }

    /// Enqueues the work for a host object. `before` is its previous state, if it was updated.
    fn on_host_change(&self, kind: Kind, before: Option<&Object>, object: &Object) {
        if ROUTE_KINDS.contains(&kind) {
            self.observe_host_names(kind, object);
        }
        if kind == Kind::Pod {
            self.observe_stop(object);
        }
        if kind == Kind::Node && self.cache.text(kind, "", object.name()).is_none() {
            self.observe_node(object.name(), None);
        }
        let namespace = match kind {
            Kind::Node => return [Work::Nodes, Work::Drains].iter().for_each(|work| self.enqueue_all(work)),
            Kind::StorageClass | Kind::IngressClass => return self.enqueue_all(&Work::Classes),
            Kind::Namespace => object.name(),
            _ => object.namespace(),
        };
        let Some(state) = self.state(namespace) else {
            // A host that returns can report a Pod of a cluster that has left it. A claim can hold a snapshot's data.
            return if matches!(kind, Kind::Namespace | Kind::Pod | Kind::PersistentVolumeClaim) {
                self.queue.add(Work::Namespace.key(namespace))
            };
        };
        if kind == Kind::Service && (Service(object).is_exposed() || before.is_none_or(|it| Service(it).is_exposed())) {
            self.enqueue(&state, &Work::NetworkPolicies);
        }
        if ROUTE_KINDS.contains(&kind) && self.local_controller().is_some() {
            self.enqueue(&state, &Work::Dns);
        }
        match (kind, Source::of_copy(object)) {
            (Kind::NetworkPolicy, _) => self.enqueue(&state, &Work::NetworkPolicies),
            (Kind::Event, _) => self.enqueue(&state, &Work::Object(Source::new(kind, "", object.name()))),
            (Kind::ResourceQuota, _) => {
                self.queue.add_after(Work::Usage.key(namespace), USAGE_DELAY);
                if before.is_none_or(|before| has_more_room(before, object)) {
                    self.wake(&state);
                }
                if before.is_none_or(|before| before.field("spec") != object.field("spec")) {
                    self.enqueue(&state, &Work::Namespace);
                }
            }
            // The host's EndpointSlices inherit the labels of the Services.
            (Kind::EndpointSlice, _) if object.controller().is_some() => {}
            (Kind::EndpointSlice, Some(_)) => self.enqueue(&state, &Work::Endpoints),
            (_, Some(source)) => {
                let is_manual = kind == Kind::Service && !Service(object).has_selector();
                if is_manual || (matches!(kind, Kind::Pod | Kind::Service) && state.memory().has_manual_endpoints) {
                    self.enqueue(&state, &Work::Endpoints);
                }
                let is_deletion = object.is_terminating() || self.cache.text(kind, namespace, object.name()).is_none();
                self.enqueue_as(&state, &Work::Object(source), is_deletion);
                if kind == Kind::PersistentVolumeClaim {
                    self.wake(&state);
                }
            }
            // This is the claim of a mount.
            (Kind::PersistentVolumeClaim, None) => self.wake(&state),
            (_, None) => self.enqueue(&state, &Work::Namespace),
        }
    }

    pub(super) fn wake(&self, state: &ClusterState) {
        let mut memory = state.memory();
        memory.wakes += 1;
        let waiting = std::mem::take(&mut memory.waiting);
        drop(memory);
        waiting.into_iter().for_each(|source| self.enqueue(state, &Work::Object(source)));
    }

    async fn watch_store(self: Arc<Self>, throttle: LogThrottle) {
        loop {
            let Err(error) = self.follow_store().await;
            log_failure(&throttle, "the syncer's watch on the store failed, retrying", &error);
            tokio::time::sleep(MAX_BACKOFF / 5).await;
        }
    }

    async fn follow_store(&self) -> Result<std::convert::Infallible, StoreError> {
        let store = &self.leader.replica.sources.0;
        let mut watch = store.watch(WatchScope::All, store.revision().await?).await?;
        let announcement = announcement_source();
        self.enqueue_all(&Work::Resync);
        loop {
            let event = watch.next().await?;
            if !is_virtual(&event.tenant) {
                continue;
            }
            let entry = &event.entry;
            let state = self.clusters.lock().ignore_poison().by_tenant.get(&event.tenant).cloned();
            let Some(state) = state else { continue };
            if affects_routes(entry.resource.as_str()) {
                self.enqueue(&state, &Work::Routes);
            }
            let Some(kind) = Kind::of_resource(entry.resource.as_str()) else { continue };
            // The tenant's own class may have had the name of an offered one.
            if matches!(kind, Kind::IngressClass | Kind::StorageClass) && event.kind == EventKind::Deleted {
                self.enqueue(&state, &Work::Classes);
            }
            let source = Source::new(kind, &entry.namespace, &entry.name);
            if source.namespace == dns::NAMESPACE && source.name == dns::DEPLOYMENT {
                self.enqueue(&state, &Work::Dns);
            }
            if matches!(kind, Kind::NetworkPolicy | Kind::Namespace) {
                self.enqueue(&state, &Work::NetworkPolicies);
            }
            if self.concerns_offer(&source) {
                self.enqueue(&state, &Work::Offers);
            }
            if source == announcement {
                self.enqueue(&state, &Work::Announcement);
            }
            if kind == Kind::EndpointSlice && state.memory().has_manual_endpoints {
                self.enqueue(&state, &Work::Endpoints);
            }
            let derived = match kind {
                Kind::Service => Some(Source::new(Kind::ConfigMap, &entry.namespace, SERVICE_VARIABLES)),
                Kind::Secret => Some(source.certificate()),
                _ => None,
            };
            if let Some(derived) = derived.filter(|it| state.memory().copies.get_mut(it).map(std::mem::take).is_some())
            {
                self.enqueue(&state, &Work::Object(derived));
            }
            // The tokens of all Pods have a new epoch.
            if (kind, &*entry.namespace, &*entry.name) == (Kind::ServiceAccount, ACCESS_NAMESPACE, POD_TOKENS_ACCOUNT)
                && event.kind != EventKind::Added
            {
                self.enqueue(&state, &Work::Resync);
            }
            let is_deletion = || event.kind == EventKind::Deleted || is_terminating(entry);
            if kind == Kind::Pod && is_deletion() {
                self.enqueue_held_claims(&state, &entry.namespace);
            }
            let is_synced = match kind {
                Kind::Pod | Kind::Service | Kind::PersistentVolumeClaim | Kind::PodDisruptionBudget => {
                    self.admit_change(&state, &source, is_deletion())
                }
                _ if has_rules(kind) => self.admit_change(&state, &source, is_deletion()),
                Kind::ConfigMap | Kind::Secret => state.memory().copies.get_mut(&source).map(std::mem::take).is_some(),
                _ => false,
            };
            if is_synced {
                self.enqueue_as(&state, &Work::Object(source), is_deletion());
            }
        }
    }

    /// Returns whether a change of a source fits the backlog, and otherwise schedules a resync. A tenant can create and
    /// delete objects faster than its share lets the syncer follow.
    fn admit_change(&self, state: &ClusterState, source: &Source, is_deletion: bool) -> bool {
        let namespace = &state.cluster.namespace;
        let fits = state.lanes.backlog() < MIN_BACKLOG
            || (is_deletion && self.cache.text(source.kind, namespace, &source.copy_name()).is_some())
            || self.has_room(state);
        if !fits {
            self.queue.add_after(Work::Resync.key(namespace), OVERFLOW_DELAY);
        }
        fits
    }
}

/// Returns whether an object may be terminating, without parsing it. A tenant that fakes this uses up its own reserve.
fn is_terminating(entry: &Entry) -> bool {
    let body = entry.body();
    String::from_utf8_lossy(body.get(..entry.splice()).unwrap_or(&body)).contains("\"deletionTimestamp\":")
}

/// Returns whether a quota may now admit an object that it rejected. Secrets and ConfigMaps do not count, because the
/// syncer deletes those of a rejected Pod, which would cause the next attempt at once.
fn has_more_room(before: &Object, after: &Object) -> bool {
    let nanos = |amount: Option<&str>| Some(quantity(amount?)?.nanos());
    let mut used =
        entries(before, "status.used").filter(|(name, _)| !name.ends_with("secrets") && !name.ends_with("configmaps"));
    before.field("status.hard") != after.field("status.hard")
        || used.any(|(name, used)| nanos(after.entry("status.used", name)) < nanos(used.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn rejected_pod_does_not_wake_itself() {
        let quota = |hard: &str, used: &str| {
            object(Kind::ResourceQuota, &format!("status: {{hard: {{pods: '{hard}'}}, used: {{{used}}}}}"))
        };
        let before = quota("2", "requests.cpu: '1', secrets: '3'");
        assert!(!has_more_room(&before, &quota("2", "requests.cpu: '1', secrets: '2'")));
        assert!(!has_more_room(&before, &quota("2", "requests.cpu: 1500m, secrets: '3'")));
        assert!(has_more_room(&before, &quota("2", "requests.cpu: 500m, secrets: '3'")));
        assert!(has_more_room(&before, &quota("3", "requests.cpu: '1', secrets: '3'")));
    }
}
