//! An index from stored objects to the open watches whose access depends on them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Event, EventKind};
use tokio::sync::Notify;

/// The resources that a service account token can be bound to.
const BOUND_RESOURCES: [&str; 4] = ["serviceaccounts", "secrets", "pods", "nodes"];

/// Stored state that a client's access depends on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dependency {
    /// The tenant's roles and bindings. Every watch depends on them.
    Policy,
    /// An object that a token is bound to.
    Object { resource: &'static str, namespace: Arc<str>, name: Arc<str> },
}

impl Dependency {
    /// Returns the dependency through which an event could revoke access. Creating an object never does.
    pub(crate) fn changed_by(event: &Event) -> Option<Self> {
        let entry = &event.entry;
        if event.kind == EventKind::Added {
            return None;
        }
        if entry.resource.as_str().ends_with(".rbac.authorization.k8s.io") {
            return Some(Dependency::Policy);
        }
        let resource = BOUND_RESOURCES.into_iter().find(|bound| *bound == entry.resource.as_str())?;
        Some(Dependency::Object { resource, namespace: Arc::clone(&entry.namespace), name: Arc::clone(&entry.name) })
    }
}

/// The flag that tells one watch to check its access again.
#[derive(Debug)]
pub(super) struct Subscription {
    id: u64,
    dependencies: Vec<Dependency>,
    stale: AtomicBool,
    wake: Notify,
}

impl Subscription {
    /// Returns whether a dependency has changed since the previous call. The first call returns true.
    pub(super) fn take_stale(&self) -> bool {
        self.stale.swap(false, Ordering::AcqRel)
    }

    /// Waits until [`Subscription::take_stale`] would return true.
    pub(super) async fn stale(&self) {
        while !self.stale.load(Ordering::Acquire) {
            self.wake.notified().await;
        }
    }
}

type Index = BTreeMap<(Dependency, u64), Arc<Subscription>>;

/// The subscriptions of one tenant. Its watch limit bounds their number.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    next_id: AtomicU64,
    index: Mutex<Index>,
}

impl Watchers {
    /// Marks the watches that depend on `dependency` as stale.
    pub(crate) fn notify(&self, dependency: &Dependency) {
        for (_, subscription) in self.index().range((dependency.clone(), 0)..=(dependency.clone(), u64::MAX)) {
            subscription.stale.store(true, Ordering::Release);
            subscription.wake.notify_one();
        }
    }

    /// Marks all watches as stale.
    pub(crate) fn notify_all(&self) {
        self.notify(&Dependency::Policy);
    }

    /// Subscribes to the policy and to `objects`.
    pub(super) fn subscribe(&self, objects: impl Iterator<Item = Dependency>) -> Arc<Subscription> {
        let subscription = Arc::new(Subscription {
            id: self.next_id.fetch_add(1, Ordering::Relaxed),
            dependencies: objects.chain([Dependency::Policy]).collect(),
            // Access may have been revoked since the request was authorized.
            stale: AtomicBool::new(true),
            wake: Notify::new(),
        });
        for dependency in &subscription.dependencies {
            self.index().insert((dependency.clone(), subscription.id), Arc::clone(&subscription));
        }
        subscription
    }

    pub(super) fn unsubscribe(&self, subscription: &Subscription) {
        for dependency in &subscription.dependencies {
            self.index().remove(&(dependency.clone(), subscription.id));
        }
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().ignore_poison()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_dependencies_cause_a_check() {
        let secret = |name: &str| Dependency::Object { resource: "secrets", namespace: "n".into(), name: name.into() };
        let watchers = Watchers::default();
        let subscription = watchers.subscribe([secret("bound")].into_iter());
        assert!(subscription.take_stale());
        for (changed, stale) in [(secret("other"), false), (secret("bound"), true), (Dependency::Policy, true)] {
            watchers.notify(&changed);
            assert_eq!(subscription.take_stale(), stale, "{changed:?}");
        }
        watchers.unsubscribe(&subscription);
        assert!(watchers.index().is_empty());
    }
}
