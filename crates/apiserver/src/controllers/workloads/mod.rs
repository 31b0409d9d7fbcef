//! Runs the workload controllers for the tenants that run Pods (docs/adr/virtual-clusters.md#workload-controllers).
//!
//! The runner shares the built-in controllers' watch. It has its own queue and workers, because its writes wait for
//! tenants' webhooks. It keeps no index: a change names its object and that object's controller, and otherwise the
//! store lists the objects to reconcile. After a change of a Pod, their selectors narrow that list.

mod autoscalers;
mod changes;
mod inputs;
mod reconcile;
mod recorder;
mod state;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_store::{Entry, Event, EventKind, Tenant};
use allotment_workloads::{CONTROLLERS, Kind, Related};
use futures::FutureExt as _;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::client::ReconcileError;
use super::index::{head, may_be_deleting};
use super::queue::{Item, Queue, Workers};
use crate::server::{ApiServer, Component};
use autoscalers::Autoscalers;
use changes::Changes;
use reconcile::Outcome;
use state::{Shared, Target};

/// Every tenant can get a worker, so their number limits the total. The CPU meter limits those that compute.
const WORKERS: Workers = Workers { per_tenant: 8, shared: 64, max: usize::MAX };
/// Maximum queued items of a tenant that remember the labels of changed Pods. The others reconcile all their objects.
const MAX_CHANGES: usize = 64;

/// The queue and the workers of the workload controllers.
pub(super) struct Runner {
    server: ApiServer,
    shared: Arc<Shared>,
    queue: Queue<Target>,
    /// The changes that each queued item without a name stands for.
    changes: BTreeMap<Item<Target>, Changes>,
    workers: JoinSet<(Item<Target>, Result<Outcome, ReconcileError>)>,
    autoscalers: Autoscalers,
    /// The tenants that were last seen asleep until a visit.
    awaiting_visit: BTreeSet<Tenant>,
}

impl Runner {
    pub(super) fn new(server: ApiServer) -> Self {
        let (shared, changes, workers) = Default::default();
        Runner {
            server,
            shared,
            queue: Queue::new(WORKERS),
            changes,
            workers,
            autoscalers: Autoscalers::new(),
            awaiting_visit: BTreeSet::new(),
        }
    }

    /// Enqueues an object from the initial list.
    pub(super) fn add_existing(&mut self, tenant: &Tenant, entry: &Entry) {
        match self.kind(tenant, entry) {
            Some(Kind::HorizontalPodAutoscaler) => self.autoscalers.add(tenant, entry),
            Some(kind) => self.add_object(tenant, kind, entry),
            None => {}
        }
    }

    /// Enqueues the changed object, and the objects whose controllers read it.
    pub(super) fn on_event(&mut self, event: &Event) {
        let tenant = &event.tenant;
        let entry = &event.entry;
        let Some(kind) = self.kind(tenant, entry) else { return };
        if kind == Kind::HorizontalPodAutoscaler {
            return self.autoscalers.on_event(event);
        }
        if matches!(kind, Kind::Pod | Kind::Deployment) {
            self.follow_sleep(tenant);
        }
        self.add_object(tenant, kind, entry);
        let mut owners: Option<Vec<Option<Value>>> = None;
        let changes = match kind {
            Kind::Pod => Changes::of_pod(event.previous.iter().chain([entry]).map(|entry| &**entry)),
            _ => Changes::Unknown,
        };
        for (index, controller) in CONTROLLERS.iter().enumerate() {
            let mut add = |name: Option<&str>| {
                let namespace = if controller.kind.is_namespaced() { entry.namespace.clone() } else { "".into() };
                let work = Target { controller: index, namespace, name: name.map(Arc::from) };
                let item = Item { tenant: tenant.clone(), work };
                if name.is_none() {
                    self.record_changes(&item, &changes);
                }
                self.queue.add(item);
            };
            match controller.related.iter().find(|related| related.kind() == kind) {
                Some(Related::Any(_) | Related::SelectedPods) => add(None),
                Some(Related::Owned(_)) => {
                    let read = || event.previous.iter().chain([entry]).map(|entry| controller_of(entry)).collect();
                    let owners = owners.get_or_insert_with(read);
                    if owners.last().is_some_and(Option::is_none) {
                        add(None);
                    }
                    let owners = owners.iter().flatten().filter(|owner| owner.text("kind") == controller.kind.name());
                    owners.for_each(|owner| add(Some(owner.text("name"))));
                }
                Some(Related::SameName(_)) => add(Some(&entry.name)),
                Some(Related::Released(_, names)) if event.kind == EventKind::Deleted || may_be_deleting(entry) => {
                    names(&inputs::parse(entry)).iter().for_each(|name| add(Some(name)));
                }
                Some(Related::Released(..) | Related::Read(_) | Related::ReadIf(..)) | None => {}
            }
        }
    }

    /// Enqueues a tenant's Deployments and StatefulSets if it has begun or ceased to await a visit. Their decisions
    /// depend on that, and none of their inputs needs to change with it.
    pub(super) fn follow_sleep(&mut self, tenant: &Tenant) {
        let has_changed = match self.server.awaits_visit(tenant) {
            true => self.awaiting_visit.insert(tenant.clone()),
            false => self.awaiting_visit.remove(tenant),
        };
        if !has_changed || !self.server.options().is_enabled(Component::ControllerManager) {
            return;
        }
        for (index, controller) in CONTROLLERS.iter().enumerate() {
            if matches!(controller.kind, Kind::Deployment | Kind::StatefulSet) {
                let work = Target { controller: index, namespace: "".into(), name: None };
                self.queue.add(Item { tenant: tenant.clone(), work });
            }
        }
    }

    /// Starts a worker for each item that may run.
    pub(super) fn start_ready(&mut self) {
        self.autoscalers.start_ready(&self.server, &self.shared);
        while let Some(item) = self.queue.take(Instant::now()) {
            let server = self.server.clone();
            let shared = Arc::clone(&self.shared);
            let changes = self.changes.remove(&item).unwrap_or_default();
            self.workers.spawn(async move {
                let result = AssertUnwindSafe(reconcile::run(&server, &shared, &item, &changes)).catch_unwind().await;
                (item, result.unwrap_or(Err(ReconcileError::Panicked)))
            });
        }
    }

    /// Waits for a worker to finish, and records its result. It is cancel-safe.
    pub(super) async fn finish_next(&mut self) {
        let joined = tokio::select! {
            biased;
            () = self.autoscalers.finish_next() => return,
            Some(joined) = self.workers.join_next() => joined,
        };
        // A task is cancelled only at shutdown.
        let Ok((item, result)) = joined else { return };
        match result {
            Ok(outcome) => {
                self.queue.succeeded(&item);
                match outcome {
                    Outcome::Done => {}
                    Outcome::RequeueAt(deadline) => self.queue.add_at(item, deadline),
                    Outcome::Listed(targets) => {
                        targets.into_iter().for_each(|work| self.queue.add(Item { tenant: item.tenant.clone(), work }));
                    }
                }
            }
            Err(error) => {
                if error.should_log() {
                    let tenant = item.tenant.as_str();
                    let controller = item.work.controller().name;
                    tracing::warn!(tenant, controller, work = ?item.work, %error, "reconcile failed, retrying");
                }
                if item.work.name.is_none() {
                    self.changes.insert(item.clone(), Changes::Unknown);
                }
                self.queue.failed(item, Instant::now());
            }
        }
    }

    pub(super) fn next_retry(&self) -> Option<Instant> {
        self.queue.next_retry().into_iter().chain(self.autoscalers.next_retry()).min()
    }

    /// Ends the delays of these tenants' items.
    pub(super) fn retry_now(&mut self, tenants: &BTreeSet<Tenant>) {
        self.queue.retry_now(tenants);
        self.autoscalers.retry_now(tenants);
    }

    /// Forgets the tenants that `keep` rejects.
    pub(super) fn retain_tenants(&mut self, keep: impl Fn(&Tenant) -> bool) {
        self.queue.retain(|item| keep(&item.tenant));
        self.changes.retain(|item, _| keep(&item.tenant));
        self.awaiting_visit.retain(&keep);
        self.autoscalers.retain_tenants(&keep);
        self.shared.retain_tenants(keep);
    }

    /// Frees the memory that was not used since the previous call.
    pub(super) fn release_idle(&self) {
        self.shared.release_idle();
    }

    pub(super) async fn shutdown(mut self) {
        self.workers.shutdown().await;
        self.autoscalers.shutdown().await;
    }

    /// Returns the entry's kind if the workload controllers run for its tenant.
    fn kind(&self, tenant: &Tenant, entry: &Entry) -> Option<Kind> {
        self.server.pod_host(tenant).filter(|_| self.server.options().is_enabled(Component::ControllerManager))?;
        Kind::of_resource(entry.resource.as_str())
    }

    fn record_changes(&mut self, item: &Item<Target>, changes: &Changes) {
        if let Some(known) = self.changes.get_mut(item) {
            return known.merge(changes);
        }
        let first =
            Item { tenant: item.tenant.clone(), work: Target { controller: 0, namespace: "".into(), name: None } };
        let is_full = self.changes.range(first..).nth(MAX_CHANGES - 1).is_some_and(|(it, _)| it.tenant == item.tenant);
        self.changes.insert(item.clone(), if is_full { Changes::Unknown } else { changes.clone() });
    }

    fn add_object(&mut self, tenant: &Tenant, kind: Kind, entry: &Entry) {
        for (controller, _) in CONTROLLERS.iter().enumerate().filter(|(_, controller)| controller.kind == kind) {
            let work = Target { controller, namespace: entry.namespace.clone(), name: Some(entry.name.clone()) };
            self.queue.add(Item { tenant: tenant.clone(), work });
        }
    }
}

/// Returns the reference to an object's controller without parsing the rest of the object.
fn controller_of(entry: &Entry) -> Option<Value> {
    const FIELD: &[u8] = b"\"ownerReferences\":";
    let body = entry.body();
    let head = head(entry, &body);
    // Fields are sorted, so this one follows the labels and annotations that could have the same name.
    let start = memchr::memmem::rfind(head, FIELD)? + FIELD.len();
    let (references, _) = json::parse_first(std::str::from_utf8(&head[start..]).ok()?).ok()?;
    references.value.list("").iter().find(|reference| reference.flag("controller")).cloned()
}
