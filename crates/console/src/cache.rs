//! The watch cache. A watch starts when a view first reads its kind, and all views share it.

mod reflector;
pub(crate) mod store;

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_core::write::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use kube::Resource;
use kube::core::{ApiResource, NamespaceResourceScope};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use self::store::{Items, Store};
use crate::problem::Problem;
use crate::share::{Charge, Share};

/// Maximum number of namespaces to watch for a kind that the user cannot list in all namespaces.
pub(crate) const MAX_NAMESPACES: usize = 32;
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// A form in which objects are cached: a complete object, or a summary of a kind with many objects.
pub(crate) trait Cached: Send + Sync + Sized + 'static {
    type Object: Resource<DynamicType = ()> + DeserializeOwned + Send + 'static;

    fn from_object(object: Self::Object) -> Self;
}

impl<K: Resource<DynamicType = ()> + DeserializeOwned + Send + Sync + 'static> Cached for K {
    type Object = K;

    fn from_object(object: K) -> K {
        object
    }
}

/// A snapshot of the cached objects of one kind, sorted by namespace and name. It is cheap to take.
pub(crate) struct Objects<T> {
    parts: Vec<Arc<Items>>,
    namespace: Option<String>,
    /// Whether the user can read all requested objects, and not only those in some namespaces.
    pub(crate) is_complete: bool,
    form: PhantomData<T>,
}

impl<T: Cached> Objects<T> {
    pub(crate) fn new(parts: Vec<Arc<Items>>, namespace: Option<&str>, is_complete: bool) -> Self {
        Objects { parts, namespace: namespace.map(str::to_owned), is_complete, form: PhantomData }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.entries().map(|(_, object)| object)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (&ObjectKey, &T)> {
        let all = self.parts.iter().flat_map(|part| &part.objects);
        all.filter(|(key, _)| self.namespace.as_ref().is_none_or(|namespace| key.namespace == *namespace))
            .filter_map(|(key, item)| Some((key, item.object.downcast_ref::<T>()?)))
    }

    /// Returns one object. `namespace` is empty for a cluster-scoped kind.
    pub(crate) fn get(&self, namespace: &str, name: &str) -> Option<Arc<T>> {
        let key = ObjectKey::new(namespace, name);
        self.parts.iter().find_map(|part| part.objects.get(&key))?.object.clone().downcast().ok()
    }
}

/// A cached object of any form.
pub(crate) type Erased = Arc<dyn Any + Send + Sync>;

/// A description of a [`Cached`] type, so that the watch code is not compiled for each kind.
#[derive(Clone)]
pub(crate) struct Kind {
    form: TypeId,
    pub(crate) resource: ApiResource,
    pub(crate) is_namespaced: bool,
    pub(crate) is_metadata_only: bool,
    /// Decodes from `&str` like the controllers, so that both share one decoder for each kind.
    pub(crate) decode: fn(&str) -> Option<Erased>,
}

impl Kind {
    pub(crate) fn of<T: Cached>() -> Self {
        Kind {
            form: TypeId::of::<T>(),
            resource: ApiResource::erase::<T::Object>(&()),
            is_namespaced: TypeId::of::<<T::Object as Resource>::Scope>() == TypeId::of::<NamespaceResourceScope>(),
            is_metadata_only: T::Object::metadata_api(),
            decode: |json| Some(Arc::new(T::from_object(serde_json::from_str(json).ok()?)) as Erased),
        }
    }
}

/// The limits of one user's caches.
#[derive(Clone)]
pub(crate) struct CacheShares {
    pub(crate) watches: Arc<Share>,
    /// The size of the cached objects as JSON.
    pub(crate) bytes: Arc<Share>,
}

impl CacheShares {
    pub(crate) fn unlimited() -> Self {
        CacheShares { watches: Share::unlimited(), bytes: Share::unlimited() }
    }
}

/// The running watches, by form and namespace.
pub(crate) struct Cache {
    client: kube::Client,
    shares: CacheShares,
    watches: Mutex<HashMap<(TypeId, Option<String>), Watch>>,
    namespaces: Mutex<Vec<String>>,
}

struct Watch {
    store: Arc<Store>,
    last_read: Instant,
    task: AbortOnDropHandle<()>,
    _charge: Charge,
}

impl Cache {
    /// Creates an empty cache. It tries `namespaces` for kinds that the user cannot list in all namespaces.
    pub(crate) fn new(client: kube::Client, namespaces: &[String], shares: CacheShares) -> Self {
        let cache = Cache { client, shares, watches: Mutex::default(), namespaces: Mutex::default() };
        namespaces.iter().for_each(|namespace| cache.remember_namespace(namespace));
        cache
    }

    /// Returns the store of a kind in one namespace or all, and starts its watch if necessary.
    pub(crate) fn store(&self, kind: &Kind, namespace: Option<&str>) -> Result<Arc<Store>, Problem> {
        if kind.resource.plural == "secrets" {
            return Err(Problem::Failed("the console does not cache Secrets".to_owned()));
        }
        let mut watches = self.watches.lock().ignore_poison();
        let watch = match watches.entry((kind.form, namespace.map(str::to_owned))) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(self.start_watch(kind, namespace)?),
        };
        watch.last_read = Instant::now();
        Ok(watch.store.clone())
    }

    fn start_watch(&self, kind: &Kind, namespace: Option<&str>) -> Result<Watch, Problem> {
        let exhausted =
            "You have used your share of the console's watches. Close other windows, and wait a few minutes.";
        let charge = self.shares.watches.charge(1).ok_or_else(|| Problem::Failed(exhausted.to_owned()))?;
        let store = Arc::new(Store::default());
        let task =
            reflector::spawn(self.client.clone(), kind.clone(), namespace, store.clone(), self.shares.bytes.clone());
        Ok(Watch { store, last_read: Instant::now(), task: AbortOnDropHandle::new(task), _charge: charge })
    }

    /// Regularly stops the watches that no view has read for `idle_timeout`, and frees their objects.
    pub(crate) async fn stop_idle_watches(&self, idle_timeout: Duration) -> Infallible {
        // A view may be waiting for the first list.
        let is_needed = |watch: &Watch| watch.last_read.elapsed() < idle_timeout || watch.store.is_loading();
        loop {
            sleep(SWEEP_INTERVAL).await;
            self.watches.lock().ignore_poison().retain(|_, watch| is_needed(watch) && !watch.task.is_finished());
        }
    }

    /// Stops all watches.
    pub(crate) fn clear(&self) {
        self.watches.lock().ignore_poison().clear();
    }

    pub(crate) fn known_namespaces(&self) -> Vec<String> {
        self.namespaces.lock().ignore_poison().clone()
    }

    pub(crate) fn forget_namespace(&self, namespace: &str) {
        self.namespaces.lock().ignore_poison().retain(|known| known != namespace);
    }

    /// Adds a namespace in which the user has permissions. Kubernetes has no API that lists these.
    /// At the limit, it replaces the latest one.
    pub(crate) fn remember_namespace(&self, namespace: &str) {
        let mut namespaces = self.namespaces.lock().ignore_poison();
        if !namespaces.iter().any(|known| known == namespace) {
            namespaces.truncate(MAX_NAMESPACES - 1);
            namespaces.push(namespace.to_owned());
        }
    }
}
