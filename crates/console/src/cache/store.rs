//! The objects of one watch, which a reflector writes and views read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_core::write::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use tokio::sync::Notify;

use super::Erased;
use crate::problem::Problem;
use crate::share::Charge;

/// A cached object. It counts toward the user's share until the last snapshot that has it is dropped.
#[derive(Clone)]
pub(crate) struct Item {
    pub(crate) object: Erased,
    pub(crate) _charge: Arc<Charge>,
}

/// The objects of one kind, in one namespace or all.
#[derive(Clone, Default)]
pub(crate) struct Items {
    pub(crate) objects: BTreeMap<ObjectKey, Item>,
    pub(crate) undecodable: BTreeSet<ObjectKey>,
    /// The error that interrupted the watch.
    pub(crate) stale: Option<String>,
}

impl Items {
    /// Adds or replaces an object. `None` means that it cannot be decoded.
    pub(crate) fn insert(&mut self, key: ObjectKey, object: Option<Item>) {
        self.remove(&key);
        match object {
            Some(object) => _ = self.objects.insert(key, object),
            None => _ = self.undecodable.insert(key),
        }
    }

    pub(crate) fn remove(&mut self, key: &ObjectKey) {
        self.objects.remove(key);
        self.undecodable.remove(key);
    }
}

/// The latest result of a watch. Readers get a snapshot, which a later write copies if it is still in use.
#[derive(Default)]
pub(crate) struct Store {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    version: u64,
    /// `None` until the first list ends.
    result: Option<Result<Arc<Items>, Problem>>,
}

impl Store {
    /// Returns the current version and result. Waits for the first list.
    pub(crate) async fn read(&self) -> (u64, Result<Arc<Items>, Problem>) {
        self.wait_for(|state| Some((state.version, state.result.clone()?))).await
    }

    pub(crate) async fn changed_since(&self, version: u64) {
        self.wait_for(|state| (state.version != version).then_some(())).await;
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.lock().result.is_none()
    }

    /// Drops the objects, and records why.
    pub(crate) fn discard(&self, problem: Problem) {
        self.write(|result| *result = Some(Err(problem)));
    }

    pub(crate) fn replace(&self, items: Items) {
        self.write(|result| *result = Some(Ok(Arc::new(items))));
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut Items)) {
        self.write(|result| {
            if let Some(Ok(items)) = result {
                change(Arc::make_mut(items));
            }
        });
    }

    /// Records an error. The objects remain if the API server failed, and are dropped if it refused to return them.
    pub(crate) fn fail(&self, problem: Problem) {
        self.write(|result| match (result, problem) {
            (Some(Ok(items)), Problem::Failed(cause)) => Arc::make_mut(items).stale = Some(cause),
            (result, problem) => *result = Some(Err(problem)),
        });
    }

    fn write(&self, change: impl FnOnce(&mut Option<Result<Arc<Items>, Problem>>)) {
        let mut state = self.lock();
        change(&mut state.result);
        state.version += 1;
        self.changed.notify_waiters();
    }

    async fn wait_for<T>(&self, check: impl Fn(&State) -> Option<T>) -> T {
        loop {
            // The future receives notifications from its creation on, so none is lost after the check.
            let changed = self.changed.notified();
            if let Some(value) = check(&self.lock()) {
                return value;
            }
            changed.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::share::Share;

    #[tokio::test]
    async fn keeps_objects_during_an_outage_but_not_after_a_refusal() {
        let store = Store::default();
        store.replace(Items::default());
        let item = Item { object: Arc::new(()), _charge: Arc::new(Share::unlimited().charge(1).unwrap()) };
        store.update(|items| items.insert(ObjectKey::new("n", "a"), Some(item)));
        let (version, _) = store.read().await;

        store.fail(Problem::Failed("down".to_owned()));
        store.changed_since(version).await;
        let items = store.read().await.1.expect("the objects remain");
        assert_eq!((items.objects.len(), items.stale.as_deref()), (1, Some("down")));

        for refusal in [Problem::Forbidden, Problem::Unauthorized] {
            store.replace(Items::default());
            store.fail(refusal("no".to_owned()));
            assert_eq!(store.read().await.1.err(), Some(refusal("no".to_owned())));
        }
    }
}
