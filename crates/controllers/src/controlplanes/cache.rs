//! The area's cache, and the rules that map each change to the control planes that it affects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::{
    Component, ComponentKind, NestedAPIServer, NestedControlPlane, NestedControllerManager, NestedEtcd,
};
use allotment_api::nodes::{NestedScheduler, NodePool};
use allotment_core::controlplanes::orphaning::{Orphaning, decide_orphaning};
use allotment_core::controlplanes::ownership::owning_control_plane;
use allotment_core::controlplanes::{ControlPlane, SecretKind, cluster_name};
use allotment_framework::{Change, ObjectCache, ObjectKey, Queue};
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Resource;

use crate::admission_check::Trust;
use crate::area::{CacheState, Cached};
use crate::nodes::Confirmations;
use crate::runtimes::logical::nested_orphans;

/// Delay before a component is reported as unowned. Its control plane is usually created right after it.
const ADOPTION_DELAY: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) trust: Trust,
    pub(crate) control_planes: ObjectCache<NestedControlPlane>,
    etcds: ObjectCache<NestedEtcd>,
    apiservers: ObjectCache<NestedAPIServer>,
    controller_managers: ObjectCache<NestedControllerManager>,
    pub(super) schedulers: ObjectCache<NestedScheduler>,
    pub(crate) pools: ObjectCache<NodePool>,
    /// The Secrets with a cluster name label. A supplied Secret may have none.
    pub(crate) secrets: ObjectCache<Secret>,
    pub(super) services: ObjectCache<Service>,
    pub(super) endpoint_slices: ObjectCache<EndpointSlice>,
    /// Control planes by namespace and cluster name.
    by_cluster_name: Index<ObjectKey, ObjectKey>,
    /// Control planes by the components that they refer to.
    by_reference: Index<(ComponentKind, ObjectKey), ObjectKey>,
    /// Components by the UID of their control plane.
    by_owner: Index<String, (ComponentKind, ObjectKey)>,
    /// Schedulers and pools by the control plane that they name.
    schedulers_by_plane: Index<ObjectKey, ObjectKey>,
    pools_by_plane: Index<ObjectKey, ObjectKey>,
    /// The records of orphaned data, by their former control plane.
    records_by_plane: Index<ObjectKey, ObjectKey>,
}

#[derive(Debug, Default)]
pub(crate) struct Queues {
    pub(super) control_planes: Arc<Queue<ObjectKey>>,
    /// The control planes whose NodePools need a reconcile.
    pub(crate) pools: Arc<Queue<ObjectKey>>,
    pub(crate) confirmed_pools: Confirmations,
    /// Components of any kind that may have no control plane.
    pub(super) orphans: Arc<Queue<ObjectKey>>,
}

impl CacheState for State {
    type Queues = Queues;
}

impl State {
    pub(crate) fn component(&self, role: ComponentKind, key: &ObjectKey) -> Option<Component> {
        Some(match role {
            ComponentKind::Etcd => self.etcds.get(key)?.as_ref().clone().into(),
            ComponentKind::ApiServer => self.apiservers.get(key)?.as_ref().clone().into(),
            ComponentKind::ControllerManager => self.controller_managers.get(key)?.as_ref().clone().into(),
            ComponentKind::Scheduler => self.schedulers.get(key)?.as_ref().clone().into(),
        })
    }

    /// Returns the components that the control plane owns, in start order.
    pub(super) fn owned_by(&self, plane: &ControlPlane) -> Vec<Component> {
        let owned = self.by_owner.get(&plane.uid).filter(|(_, key)| key.namespace == plane.namespace);
        owned.filter_map(|(kind, key)| self.component(*kind, key)).collect()
    }

    pub(super) fn schedulers_of(&self, plane: &ControlPlane) -> Vec<Arc<NestedScheduler>> {
        self.schedulers_by_plane.get(&plane.key()).filter_map(|key| self.schedulers.get(key).cloned()).collect()
    }

    /// Returns the pools of the control plane with this key, oldest first.
    pub(crate) fn pools_of(&self, plane: &ObjectKey) -> Vec<Arc<NodePool>> {
        let mut pools: Vec<_> = self.pools_by_plane.get(plane).filter_map(|key| self.pools.get(key).cloned()).collect();
        pools.sort_by_key(|pool| pool.metadata.creation_timestamp.clone());
        pools
    }

    /// Returns the state of a deletion that orphans the components.
    pub(crate) fn orphaning(&self, ncp: &NestedControlPlane) -> Option<Orphaning> {
        let namespace = ncp.metadata.namespace.as_deref().unwrap_or_default();
        decide_orphaning(ncp, |kind, name| self.component(kind, &ObjectKey::new(namespace, name)))
    }

    /// Returns whether a control plane is terminating, and its workloads and nodes must stop.
    pub(crate) fn is_stopping(&self, ncp: &NestedControlPlane) -> bool {
        ncp.metadata.deletion_timestamp.is_some() && self.orphaning(ncp).is_none()
    }

    pub(super) fn orphan_records_of(&self, plane: &ObjectKey) -> Vec<Arc<Secret>> {
        self.records_by_plane.get(plane).filter_map(|key| self.secrets.get(key).cloned()).collect()
    }

    /// Returns the control planes with the same namespace and cluster name.
    pub(super) fn namesakes(&self, plane: &ControlPlane) -> impl Iterator<Item = &NestedControlPlane> {
        let keys = self.by_cluster_name.get(&ObjectKey::new(&plane.namespace, &plane.cluster_name));
        keys.filter_map(|key| self.control_planes.get(key)).map(Arc::as_ref)
    }

    /// Returns whether an existing control plane owns the object.
    pub(super) fn has_owner(&self, metadata: &kube::api::ObjectMeta) -> bool {
        owning_control_plane(metadata).is_some_and(|owner| {
            let key = ObjectKey::new(metadata.namespace.as_deref().unwrap_or_default(), &owner.name);
            self.control_planes.get(&key).is_some_and(|ncp| ncp.metadata.uid.as_ref() == Some(&owner.uid))
        })
    }

    fn enqueue_cluster(&self, queues: &Queues, namespace: &str, cluster_name: &str) {
        for key in self.by_cluster_name.get(&ObjectKey::new(namespace, cluster_name)) {
            queues.control_planes.add(key.clone());
            self.enqueue_pools(queues, key);
        }
    }

    fn enqueue_pools(&self, queues: &Queues, plane: &ObjectKey) {
        if self.pools_by_plane.get(plane).next().is_some() {
            queues.pools.add(plane.clone());
        }
    }
}

impl Cached<State> for NestedControlPlane {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.control_planes
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let local = |name: &str| ObjectKey::new(&change.key.namespace, name);
        state.by_cluster_name.update(change, change.key.clone(), |ncp| Some(local(cluster_name(ncp))));
        for kind in ComponentKind::REFERENCED {
            let reference = |ncp: &Self| Some((kind, local(ncp.spec.component_name(kind)?)));
            state.by_reference.update(change, change.key.clone(), reference);
        }
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.control_planes)
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        state.enqueue_pools(queues, &change.key);
        let Some(before) = &change.before else { return };
        state.enqueue_cluster(queues, &change.key.namespace, cluster_name(before));
        if let Some(uid) = before.metadata.uid.as_ref().filter(|_| change.after.is_none()) {
            state.by_owner.get(uid).for_each(|(_, key)| queues.orphans.add(key.clone()));
        }
    }
}

macro_rules! cached_component {
    ($type:ty, $kind:expr, $field:ident) => {
        impl Cached<State> for $type {
            fn objects(state: &mut State) -> &mut ObjectCache<Self> {
                &mut state.$field
            }

            fn index(state: &mut State, change: &Change<Self>) {
                let owner = |component: &Self| Some(owning_control_plane(&component.metadata)?.uid.clone());
                state.by_owner.update(change, ($kind.into(), change.key.clone()), owner);
            }

            fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
                enqueue_owner(queues, change);
                for key in state.by_reference.get(&($kind, change.key.clone())) {
                    queues.control_planes.add(key.clone());
                }
                if change.after.as_ref().is_some_and(|component| !state.has_owner(&component.metadata)) {
                    queues.orphans.add_after(change.key.clone(), ADOPTION_DELAY);
                }
            }
        }
    };
}

cached_component!(NestedEtcd, ComponentKind::Etcd, etcds);
cached_component!(NestedAPIServer, ComponentKind::ApiServer, apiservers);
cached_component!(NestedControllerManager, ComponentKind::ControllerManager, controller_managers);

impl Cached<State> for NestedScheduler {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.schedulers
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let owner = |scheduler: &Self| Some(owning_control_plane(&scheduler.metadata)?.uid.clone());
        state.by_owner.update(change, (ComponentKind::Scheduler, change.key.clone()), owner);
        let plane = |scheduler: &Self| Some(ObjectKey::new(&change.key.namespace, &scheduler.spec.control_plane));
        state.schedulers_by_plane.update(change, change.key.clone(), plane);
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        for scheduler in change.before.iter().chain(&change.after) {
            queues.control_planes.add(ObjectKey::new(&change.key.namespace, &scheduler.spec.control_plane));
        }
        if change.after.as_ref().is_some_and(|scheduler| !state.has_owner(&scheduler.metadata)) {
            queues.orphans.add_after(change.key.clone(), ADOPTION_DELAY);
        }
    }
}

impl Cached<State> for NodePool {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.pools
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let plane = |pool: &Self| Some(ObjectKey::new(&change.key.namespace, &pool.spec.control_plane));
        state.pools_by_plane.update(change, change.key.clone(), plane);
    }

    fn enqueue(_: &State, queues: &Queues, change: &Change<Self>) {
        for pool in change.before.iter().chain(&change.after) {
            let plane = ObjectKey::new(&change.key.namespace, &pool.spec.control_plane);
            queues.control_planes.add(plane.clone());
            queues.pools.add(plane);
        }
    }
}

impl Cached<State> for Secret {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.secrets
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.records_by_plane.update(change, change.key.clone(), nested_orphans::owner);
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        if let Some(plane) = change.after.as_deref().and_then(nested_orphans::owner) {
            queues.control_planes.add(plane);
        }
        let cluster_name = |kind: SecretKind| change.key.name.strip_suffix(kind.suffix())?.strip_suffix('-');
        for name in SecretKind::all().filter_map(cluster_name) {
            state.enqueue_cluster(queues, &change.key.namespace, name);
        }
    }
}

impl Cached<State> for Service {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.services
    }

    fn enqueue(_: &State, queues: &Queues, change: &Change<Self>) {
        enqueue_owner(queues, change);
    }
}

impl Cached<State> for EndpointSlice {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.endpoint_slices
    }

    fn enqueue(_: &State, queues: &Queues, change: &Change<Self>) {
        enqueue_owner(queues, change);
    }
}

fn enqueue_owner<K: Resource>(queues: &Queues, change: &Change<K>) {
    for owner in change.before.iter().chain(&change.after).filter_map(|object| owning_control_plane(object.meta())) {
        queues.control_planes.add(ObjectKey::new(&change.key.namespace, &owner.name));
    }
}

/// A map from a key to a sorted set of values.
#[derive(Debug)]
struct Index<K, V>(BTreeMap<K, BTreeSet<V>>);

impl<K, V> Default for Index<K, V> {
    fn default() -> Self {
        Index(BTreeMap::new())
    }
}

impl<K: Ord, V: Ord> Index<K, V> {
    fn get<'a>(&'a self, key: &K) -> impl Iterator<Item = &'a V> + use<'a, K, V> {
        self.0.get(key).into_iter().flatten()
    }

    /// Moves `value` from the key of the old object to the key of the new one.
    fn update<T>(&mut self, change: &Change<T>, value: V, key_of: impl Fn(&T) -> Option<K>) {
        if let Some(key) = change.before.as_deref().and_then(&key_of)
            && let Some(values) = self.0.get_mut(&key)
            && values.remove(&value)
            && values.is_empty()
        {
            self.0.remove(&key);
        }
        if let Some(key) = change.after.as_deref().and_then(&key_of) {
            self.0.entry(key).or_default().insert(value);
        }
    }
}
