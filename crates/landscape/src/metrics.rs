//! Connects the metrics of the controllers, which restart, to the API server that serves them.

use std::sync::{Arc, Mutex, MutexGuard};

use allotment_controllers::Controllers;
use allotment_machinery::sync::IgnorePoison;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;

/// The controllers that this process started last.
#[derive(Debug, Default)]
pub(crate) struct ControllerMetrics(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The controllers, and the token that is cancelled when they stop.
    latest: Option<(Arc<Controllers>, CancellationToken)>,
    starts: u64,
}

impl ControllerMetrics {
    pub(crate) fn started(&self, controllers: Arc<Controllers>, stopped: CancellationToken) {
        let mut state = self.lock();
        state.latest = Some((controllers, stopped));
        state.starts += 1;
    }

    /// Renders the controllers' metrics while they run. Only the leader reports them, so sums count each object once.
    pub(crate) fn render(&self) -> String {
        self.running().map(|controllers| controllers.render_metrics()).unwrap_or_default()
    }

    /// Renders the leadership metrics of embedded mode, under the names that `allot controllers` uses.
    pub(crate) fn render_leadership(&self) -> String {
        let (mut registry, mut text) = (Registry::with_prefix("allot_controllers"), String::new());
        let leads = ConstGauge::new(i64::from(self.running().is_some()));
        registry.register("leads", "Whether this replica is the leader", leads);
        let terms = ConstCounter::new(self.lock().starts);
        registry.register("terms", "Number of times that this replica became the leader", terms);
        // Writing into a string cannot fail.
        let _ = prometheus_text::encode(&mut text, &registry);
        text
    }

    fn running(&self) -> Option<Arc<Controllers>> {
        let (controllers, stopped) = self.lock().latest.clone()?;
        (!stopped.is_cancelled()).then_some(controllers)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().ignore_poison()
    }
}
