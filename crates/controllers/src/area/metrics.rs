//! The metrics of reconciles and work queues. Their labels hold controller names, and never object names.

use std::sync::Arc;

use allotment_framework::{ConcurrencyKey, Next, ObjectKey, Reconcile, ReconcileError};
use allotment_macros::async_impl;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use tokio::time::Instant;

use super::registry::AnyQueue;

/// In seconds. A reconcile that writes nothing takes microseconds, and a call to another cluster can take seconds.
const DURATION_BUCKETS: [f64; 8] = [0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10.0, 60.0];

pub(crate) type Labels<const N: usize> = [(&'static str, &'static str); N];

/// The metrics of a set of controllers.
#[derive(Debug)]
pub(super) struct ReconcileMetrics {
    results: Family<Labels<2>, Counter>,
    durations: Family<Labels<1>, Histogram>,
    queues: Vec<(&'static str, Arc<dyn AnyQueue>)>,
    /// The syncers start and stop with their hosts, so they are not among the measured controllers.
    pub(super) sync_errors: Counter,
}

impl Default for ReconcileMetrics {
    fn default() -> Self {
        ReconcileMetrics {
            results: Family::default(),
            durations: Family::<Labels<1>, Histogram>::new_with_constructor(|| Histogram::new(DURATION_BUCKETS)),
            queues: Vec::new(),
            sync_errors: Counter::default(),
        }
    }
}

impl ReconcileMetrics {
    /// Returns `controller` with its reconciles measured. Its series exist from now on.
    pub(super) fn measure<C: Reconcile>(&mut self, controller: C, queue: Arc<dyn AnyQueue>) -> Measured<C> {
        let label = ("controller", controller.name());
        self.queues.push((controller.name(), queue));
        let [successes, conflicts, errors] = ["success", "conflict", "error"]
            .map(|result| self.results.get_or_create_owned(&[label, ("result", result)]));
        Measured { controller, successes, conflicts, errors, duration: self.durations.get_or_create_owned(&[label]) }
    }

    /// Adds the current values to `registry`.
    pub(super) fn observe(&self, registry: &mut Registry) {
        let depths = Family::<Labels<1>, Gauge>::default();
        let panics = Family::<Labels<1>, Counter>::default();
        for (name, queue) in &self.queues {
            let labels = [("controller", *name)];
            depths.get_or_create(&labels).inc_by(i64::try_from(queue.depth()).unwrap_or_default());
            panics.get_or_create(&labels).inc_by(queue.panics());
        }
        registry.register("reconcile", "Reconciles, by controller and result", self.results.clone());
        registry.register("reconcile_duration_seconds", "Duration of reconciles", self.durations.clone());
        registry.register("reconcile_panics", "Reconciles that panicked", panics);
        registry.register("sync_errors", "Failed attempts to sync an object with a host", self.sync_errors.clone());
        registry.register("workqueue_depth", "Objects that wait for a reconcile or are being reconciled", depths);
    }
}

/// A controller whose reconciles are counted and timed.
pub(super) struct Measured<C> {
    controller: C,
    successes: Counter,
    /// Lost races with concurrent writes, which are part of normal operation.
    conflicts: Counter,
    errors: Counter,
    duration: Histogram,
}

#[async_impl]
impl<C: Reconcile> Reconcile for Measured<C> {
    fn name(&self) -> &'static str {
        self.controller.name()
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        self.controller.lane(key)
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let started = Instant::now();
        let result = self.controller.reconcile(key).await;
        self.duration.observe(started.elapsed().as_secs_f64());
        let counter = match &result {
            Ok(_) => &self.successes,
            Err(error) if error.is_race() => &self.conflicts,
            Err(_) => &self.errors,
        };
        counter.inc();
        result
    }
}
