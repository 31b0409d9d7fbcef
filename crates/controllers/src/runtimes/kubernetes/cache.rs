//! The runtime's cache. It holds only objects that have the labels of a control plane.

use std::collections::BTreeMap;
use std::convert::identity;
use std::sync::Arc;

use allotment_api::controlplanes::names::{CONTROL_PLANE_NAME_LABEL, CONTROL_PLANE_UID_LABEL};
use allotment_framework::{Change, ObjectCache, ObjectKey, WatchOptions};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::{Resource, ResourceExt as _};

use crate::area::{Cache, CacheState, Cached, Registry};
use crate::controlplanes::Notifier;

#[derive(Debug, Default)]
pub(super) struct State {
    stateful_sets: ObjectCache<StatefulSet>,
    services: ObjectCache<Service>,
    budgets: ObjectCache<PodDisruptionBudget>,
    config_maps: ObjectCache<ConfigMap>,
    claims: ObjectCache<PersistentVolumeClaim>,
    pods: ObjectCache<Pod>,
    /// The fingerprint of each object's last apply, by UID. Without one, the runtime applies the object again.
    pub(super) applied: BTreeMap<String, u64>,
    notifier: Notifier,
}

impl CacheState for State {
    type Queues = ();
}

macro_rules! cached {
    ($($field:ident: $kind:ty),*) => {$(
        impl Cached<State> for $kind {
            fn objects(state: &mut State) -> &mut ObjectCache<Self> {
                &mut state.$field
            }

            fn index(state: &mut State, change: &Change<Self>) {
                if change.after.is_none() && let Some(uid) = change.before.as_ref().and_then(|old| old.uid()) {
                    state.applied.remove(&uid);
                }
            }

            fn enqueue(state: &State, (): &(), change: &Change<Self>) {
                let versions = change.before.iter().chain(&change.after);
                for name in versions.filter_map(|object| object.labels().get(CONTROL_PLANE_NAME_LABEL)) {
                    state.notifier.notify(&ObjectKey::new(&change.key.namespace, name));
                }
            }
        }
    )*};
}

cached!(
    stateful_sets: StatefulSet, services: Service, budgets: PodDisruptionBudget,
    config_maps: ConfigMap, claims: PersistentVolumeClaim, pods: Pod
);

/// Registers the cache and its watches.
pub(super) fn register(registry: &mut Registry, notifier: Notifier) -> Arc<Cache<State>> {
    let cache = registry.add_cache(State { notifier, ..State::default() });
    // A workerless Shoot serves neither of these two kinds.
    registry.watch_optional_with(&cache, labelled::<StatefulSet>());
    registry.watch_optional_with(&cache, labelled::<PodDisruptionBudget>());
    registry.watch_with(&cache, labelled(), identity::<Service>);
    registry.watch_with(&cache, labelled(), identity::<ConfigMap>);
    registry.watch_with(&cache, labelled(), identity::<PersistentVolumeClaim>);
    registry.watch_with(&cache, labelled(), |pod: Pod| Pod { spec: None, ..pod });
    cache
}

fn labelled<K: Resource<DynamicType = ()>>() -> WatchOptions<K> {
    WatchOptions::default().labels(CONTROL_PLANE_UID_LABEL)
}
