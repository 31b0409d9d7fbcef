//! Writes of private profiles that were admitted but may not be in the cache yet.
//!
//! A CloudProfile change is validated against its cached children. The cache lags by milliseconds, but listing all
//! children would exceed the admission timeout. Tracking pending writes limits the refresh to those profiles.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_core::catalog::{Catalog, ProfileKey};
use allotment_core::write::ObjectKey;
use allotment_machinery::sync::IgnorePoison;
use allotment_store::Entry;
use kube::api::ObjectMeta;
use tokio::time::Instant;

/// Time after which a write that never reached the cache is assumed to have failed.
const PENDING_TIMEOUT: Duration = Duration::from_secs(30);

/// Admitted writes, oldest first.
#[derive(Debug, Default)]
pub(crate) struct PendingWrites(Mutex<VecDeque<PendingWrite>>);

#[derive(Debug)]
struct PendingWrite {
    key: ObjectKey,
    /// The resourceVersion that the write replaces; `None` for a create.
    replaces: Option<String>,
    at: Instant,
}

impl PendingWrites {
    /// Records an admitted write.
    pub(crate) fn record(&self, key: ObjectKey, replaces: Option<String>) {
        let mut writes = self.0.lock().ignore_poison();
        writes.push_back(PendingWrite { key, replaces, at: Instant::now() });
    }

    /// Drops the oldest writes that have expired or reached the cache.
    pub(crate) fn prune(&self, cached: Option<&Catalog>) {
        let now = Instant::now();
        let mut writes = self.0.lock().ignore_poison();
        while writes
            .front()
            .is_some_and(|first| now - first.at > PENDING_TIMEOUT || cached.is_some_and(|catalog| first.is_in(catalog)))
        {
            writes.pop_front();
        }
    }

    /// Returns the private profiles that may be stale in the cache.
    pub(crate) fn stale_keys(&self, cached: &Catalog) -> BTreeSet<ObjectKey> {
        let now = Instant::now();
        let writes = self.0.lock().ignore_poison();
        let stale = writes.iter().filter(|write| now - write.at <= PENDING_TIMEOUT && !write.is_in(cached));
        stale.map(|write| write.key.clone()).collect()
    }
}

impl PendingWrite {
    /// Returns whether the cache has this write or a later one.
    fn is_in(&self, catalog: &Catalog) -> bool {
        // An updated profile that is missing was either deleted or just created. A create has its own entry.
        let Some(cached) = metadata(catalog, &self.key) else { return self.replaces.is_some() };
        let number = |text: &str| text.parse::<u64>().ok();
        match (&self.replaces, cached.resource_version.as_deref()) {
            // A terminating object is an earlier one with the same name.
            (None, _) => cached.deletion_timestamp.is_none(),
            (Some(replaces), Some(cached)) => match (number(replaces), number(cached)) {
                (Some(replaces), Some(cached)) => cached > replaces,
                _ => cached != replaces,
            },
            (Some(_), None) => false,
        }
    }
}

/// Returns the stored private profiles that the cache lacks, or has in an older version.
pub(crate) fn newer_than_cache(stored: &[Arc<Entry>], catalog: &Catalog) -> BTreeSet<ObjectKey> {
    let newer = |entry: &Arc<Entry>| {
        let key = ObjectKey::new(&*entry.namespace, &*entry.name);
        let cached = metadata(catalog, &key).and_then(|cached| cached.resource_version.as_deref()?.parse::<u64>().ok());
        (cached < Some(entry.revision.0)).then_some(key)
    };
    stored.iter().filter_map(newer).collect()
}

fn metadata<'a>(catalog: &'a Catalog, key: &ObjectKey) -> Option<&'a ObjectMeta> {
    let decoded = catalog.private(key).map(|profile| &profile.metadata);
    decoded.or_else(|| catalog.undecodable(&ProfileKey::Private(key.clone())).map(|profile| &profile.metadata))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn key() -> ObjectKey {
        ObjectKey::new("team", "mine")
    }

    fn cached(metadata: Value) -> Catalog {
        let mut catalog = Catalog::default();
        let profile = json!({"metadata": metadata, "spec": {"parent": "central"}});
        catalog.set_private(&key(), Some(Arc::new(serde_json::from_value(profile).expect("a profile"))));
        catalog
    }

    #[track_caller]
    fn check(replaces: Option<&str>, cached: &Catalog, is_stale: bool) {
        let pending = PendingWrites::default();
        pending.record(key(), replaces.map(str::to_owned));
        assert_eq!(pending.stale_keys(cached).contains(&key()), is_stale, "replaces {replaces:?}: {cached:?}");
        pending.prune(None);
        assert_eq!(pending.0.lock().expect("not poisoned").len(), 1);
        pending.prune(Some(cached));
        assert_eq!(pending.0.lock().expect("not poisoned").len(), usize::from(is_stale));
    }

    #[test]
    fn write_is_pending_until_cached() {
        let version = |version: &str| cached(json!({"resourceVersion": version}));
        check(None, &Catalog::default(), true);
        check(Some("9"), &Catalog::default(), false);
        check(Some("9"), &version("9"), true);
        check(Some("9"), &version("8"), true);
        check(Some("9"), &version("10"), false);
        check(Some("b"), &version("b"), true);
        check(Some("b"), &version("a"), false);
        check(None, &version("10"), false);
        check(None, &cached(json!({"resourceVersion": "9", "deletionTimestamp": "2026-01-01T00:00:00Z"})), true);
    }

    #[tokio::test(start_paused = true)]
    async fn pending_writes_expire() {
        let pending = PendingWrites::default();
        pending.record(key(), None);
        tokio::time::advance(PENDING_TIMEOUT).await;
        assert_eq!(pending.stale_keys(&Catalog::default()).len(), 1);
        tokio::time::advance(Duration::from_millis(1)).await;
        assert_eq!(pending.stale_keys(&Catalog::default()).len(), 0);
        pending.prune(None);
        assert_eq!(pending.0.lock().expect("not poisoned").len(), 0);
    }
}
