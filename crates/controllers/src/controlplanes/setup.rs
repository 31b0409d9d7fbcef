//! Registers the watches, controllers and runtimes of the control plane area.

use std::sync::Arc;

use allotment_api::controlplanes::{NestedAPIServer, NestedControlPlane, NestedControllerManager, NestedEtcd, names};
use allotment_api::nodes::{NestedScheduler, NodePool};
use allotment_framework::WatchOptions;
use allotment_pki::KeySource;
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;

use super::cache::State;
use super::controller::ControlPlaneController;
use super::orphans::OrphanController;
use super::writes::Writes;
use super::{ControlPlaneOptions, Notifier};
use crate::admission_check::Trust;
use crate::area::{Controllers, Executor, Registry};
use crate::dependents::DeletionGuard;
use crate::runtimes::kubernetes::KubernetesRuntime;

const FIELD_MANAGER: &str = "allot-control-planes";

pub(crate) fn register(registry: &mut Registry, options: &ControlPlaneOptions, keys: Arc<dyn KeySource>, trust: Trust) {
    // Admission does not use this cache, so a standby replica needs no watches.
    let Some(env) = registry.env.clone() else { return };
    let cache = registry.add_cache(State::default());
    cache.write().trust = trust;
    registry.watch::<NestedControlPlane, _>(&cache);
    registry.watch::<NestedEtcd, _>(&cache);
    registry.watch::<NestedAPIServer, _>(&cache);
    registry.watch::<NestedControllerManager, _>(&cache);
    if options.nodes.is_some() {
        registry.watch::<NestedScheduler, _>(&cache);
        registry.watch::<NodePool, _>(&cache);
    }
    let named = names::CLUSTER_NAME_LABEL;
    let owned = names::CONTROL_PLANE_UID_LABEL;
    registry.watch_with(&cache, WatchOptions::default().labels(named), |secret: Secret| secret);
    registry.watch_with(&cache, WatchOptions::default().labels(owned), |service: Service| service);
    registry.watch_with(&cache, WatchOptions::default().labels(owned), |slice: EndpointSlice| slice);

    let notifier = Notifier(cache.queues.control_planes.clone());
    let mut options = options.clone();
    let kubernetes = KubernetesRuntime::register(registry, notifier.clone(), &options);
    options.runtimes.push(kubernetes);
    for runtime in &options.runtimes {
        let runtime = runtime.clone();
        let notifier = notifier.clone();
        registry.task(async move { runtime.run(notifier).await });
    }

    crate::nodes::register(registry, &cache, &options);
    let client = registry.client.clone();
    let writes = || Writes(Executor::new(client.clone(), FIELD_MANAGER, cache.clone()));
    let disabled = options.disabled.clone();
    let orphans = OrphanController { cache: cache.clone(), writes: writes(), disabled, env: env.clone() };
    registry.controller(&cache, &cache.queues.orphans, orphans);
    let writes = writes();
    let name_lock = tokio::sync::Mutex::default();
    let guard = DeletionGuard::new(registry);
    let controller =
        ControlPlaneController { cache: cache.clone(), client, writes, options, keys, env, guard, name_lock };
    registry.controller(&cache, &cache.queues.control_planes, controller);
}

impl Controllers {
    /// Returns whether any NestedControlPlane exists.
    pub fn has_control_planes(&self) -> bool {
        self.cache::<State>().is_some_and(|cache| cache.read().control_planes.iter().next().is_some())
    }
}
