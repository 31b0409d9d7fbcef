//! The parsed forms of a base's objects, which all of its copies share.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Entry, Origin, Revision, Store, Tenant};

/// The parsed objects by revision, which is unique within a base.
type Parsed = Mutex<BTreeMap<Revision, Arc<dyn Any + Send + Sync>>>;

/// The parsed objects of all bases. They outlast the copies, so that a copy starts quickly even if it is the only one.
#[derive(Debug, Default)]
pub(super) struct Bases(Mutex<BTreeMap<Tenant, Arc<Parsed>>>);

/// One tenant's view of its base: the revision of the last object, and the parsed objects. Empty unless it is a copy.
#[derive(Debug, Default)]
pub(crate) struct Inherited(Option<(Revision, Arc<Parsed>)>);

impl Bases {
    pub(super) fn of_tenant(&self, store: &dyn Store, tenant: &Tenant) -> Inherited {
        let Some(Origin::Base(base, revision)) = store.origin(tenant) else { return Inherited::default() };
        self.of_base(store, base, revision)
    }

    pub(super) fn of_base(&self, store: &dyn Store, base: Tenant, revision: Revision) -> Inherited {
        // Another replica may have dropped bases.
        self.prune(store);
        Inherited(Some((revision, Arc::clone(self.0.lock().ignore_poison().entry(base).or_default()))))
    }

    /// Forgets the bases that were dropped.
    pub(super) fn prune(&self, store: &dyn Store) {
        let stored = store.bases();
        self.0.lock().ignore_poison().retain(|base, _| stored.binary_search(base).is_ok());
    }
}

impl Inherited {
    pub(super) fn is_copy(&self) -> bool {
        self.0.is_some()
    }

    /// Returns whether an object of the tenant is unchanged from its base.
    pub(super) fn contains(&self, entry: &Entry) -> bool {
        self.parsed(entry).is_some()
    }

    /// Returns the parsed form of an object, if a copy has shared it.
    pub(crate) fn get<T: Any + Send + Sync>(&self, entry: &Entry) -> Option<Arc<T>> {
        Arc::clone(self.parsed(entry)?.lock().ignore_poison().get(&entry.revision)?).downcast().ok()
    }

    /// Offers the parsed form of an object to the other copies. Returns the first one that was offered.
    pub(crate) fn share<T: Any + Send + Sync>(&self, entry: &Entry, value: Arc<T>) -> Arc<T> {
        if let Some(parsed) = self.parsed(entry) {
            parsed.lock().ignore_poison().entry(entry.revision).or_insert(value.clone());
        }
        self.get(entry).unwrap_or(value)
    }

    pub(crate) fn get_or_parse<T: Any + Send + Sync>(&self, entry: &Entry, parse: impl FnOnce() -> T) -> Arc<T> {
        self.get(entry).unwrap_or_else(|| self.share(entry, Arc::new(parse())))
    }

    fn parsed(&self, entry: &Entry) -> Option<&Parsed> {
        self.0.as_ref().filter(|(last, _)| entry.revision <= *last).map(|(_, parsed)| &**parsed)
    }
}
