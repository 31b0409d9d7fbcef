//! Connects the metrics of the controllers, which restart, to the API server that serves them.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_api::catalog::Amount;
use allotment_api::tenancy::TeamQuota;
use allotment_controllers::Controllers;
use allotment_core::requests::RequestIndex;
use allotment_machinery::sync::IgnorePoison;
use kube::ResourceExt as _;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;

use crate::controllers::CurrentControllers;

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
        let mut registry = Registry::with_prefix("allot_controllers");
        let mut text = String::new();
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

/// Renders the quota and the usage of each team that has one.
pub(crate) fn render_teams(controllers: &CurrentControllers) -> String {
    let [quotas, usages] = [(); 2].map(|()| Family::<[(&str, String); 2], Gauge<f64, AtomicU64>>::default());
    let read = |index: &RequestIndex| {
        for team in index.teams() {
            let usage = team.project.status.as_ref().and_then(|status| status.usage.clone());
            for (family, amounts) in [(&quotas, &team.project.spec.quota), (&usages, &usage)] {
                for (resource, amount) in amounts.iter().flat_map(TeamQuota::entries) {
                    let Some(quantity) = amount.and_then(Amount::quantity) else { continue };
                    let labels = [("team", team.project.name_any()), ("resource", resource.to_owned())];
                    family.get_or_create(&labels).set(quantity.nanos() as f64 / 1e9);
                }
            }
        }
    };
    controllers.get().and_then(|controllers| controllers.try_with_index(read));
    let mut registry = Registry::with_prefix("allot_team");
    let mut text = String::new();
    registry.register("quota", "The limit of a team, in objects, cores or bytes", quotas);
    registry.register("usage", "What counts against the quota of a team, in objects, cores or bytes", usages);
    // Writing into a string cannot fail.
    let _ = prometheus_text::encode(&mut text, &registry);
    text
}
