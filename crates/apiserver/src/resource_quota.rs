//! Enforces ResourceQuotas and keeps their status current.
//!
//! A write that a quota covers holds its namespace's lock from the check until the status is updated, so concurrent
//! writes never exceed a limit. The check measures the stored objects. A new quota or a deletion thus takes effect
//! before the controller has seen it.
//!
//! Without the controller, the status is the only record of limits and usage, as in kube-apiserver.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::{Encoded, metadata_str};
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Entry, Expect, ListQuery, LockGuard, Page, Resource, Revision, Scope, StoreError, Write};
use tokio::sync::OwnedMutexGuard;

use crate::builtin::limits::{Change, Consumption, ResourceQuota, Totals, is_counted_only};
use crate::endpoints::{MAX_OBJECT_BYTES, api_error};
use crate::registry::RegisteredResource;
use crate::server::{Component, Context};
use crate::shares::{RequestShare, json_cost};
use crate::status::{ApiError, ErrorSubject};

/// The name of the stored resource.
pub(crate) const QUOTAS: &str = "resourcequotas";

/// The work of parsing and evaluating one byte of an object.
const STEPS_PER_BYTE: usize = 2;
/// Maximum resources of an object whose consumption stays in the ledger. A Pod can name thousands.
const MAX_CACHED_RESOURCES: usize = 32;

/// The reason that a namespace's quotas were not evaluated.
#[derive(Debug, thiserror::Error)]
pub(crate) enum QuotaError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "exceeded share: the namespace's ResourceQuotas need more memory than this cluster has left; retry, or delete \
         the ResourceQuotas and Pods that name many resources"
    )]
    ExceededShare,
}

/// The ledgers of a tenant's namespaces that have quotas.
#[derive(Debug, Default)]
pub(crate) struct Ledgers(Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<Ledger>>>>);

/// The consumption of a namespace's objects by resource, name and revision, so that each version is parsed once.
#[derive(Debug, Default)]
struct Ledger(BTreeMap<String, BTreeMap<(Arc<str>, Revision), Consumption>>);

/// An admitted write's use of quotas. It holds the namespace's lock until it is recorded or dropped.
#[derive(Default)]
#[must_use]
pub(crate) struct Charge {
    quotas: Vec<StoredQuota>,
    _locks: Option<(OwnedMutexGuard<Ledger>, LockGuard)>,
}

struct StoredQuota {
    entry: Arc<Entry>,
    object: Map,
    quota: ResourceQuota,
}

/// Checks a create or update against the namespace's quotas. `old` is the object that an update replaces.
///
/// In-process users and the writes that a plugin exempts are never denied, so that the platform can always grant and
/// revoke access. Their objects still count.
pub(crate) async fn admit(
    cx: &Context,
    resource: &RegisteredResource,
    object: &Map,
    old: Option<&Map>,
    dry_run: bool,
) -> Result<Charge, ApiError> {
    let kind = &resource.kind;
    if !kind.namespaced
        || !matches!(cx.info.subresource.as_str(), "" | "resize")
        || cx.user.is_in_process()
        || !cx.server.options().is_enabled(Component::ResourceQuota)
    {
        return Ok(Charge::default());
    }
    let stored = kind.resource();
    let stored = stored.as_str();
    if old.is_some() && is_counted_only(stored) {
        return Ok(Charge::default());
    }
    let namespace = metadata_str(object, "namespace").unwrap_or_default();
    let name = metadata_str(object, "name").unwrap_or_default();
    if cx.server.admission().iter().any(|plugin| plugin.exempts(&cx.user, &kind.group, &kind.plural, namespace, name)) {
        return Ok(Charge::default());
    }
    let failed = |error: QuotaError| match error {
        QuotaError::Store(error) => api_error(&error),
        QuotaError::ExceededShare => ApiError::too_many_requests(&error.to_string()),
    };
    if covering(cx, namespace, stored).await.map_err(failed)?.is_empty() {
        return Ok(Charge::default());
    }
    let new = Consumption::of(stored, object);
    let old = old.map(|old| Consumption::of(stored, old));
    if old.as_ref() == Some(&new) {
        return Ok(Charge::default());
    }
    let mut ledger = cx.tenant.quota_ledgers.lock(namespace).await;
    let lock = cx.server.lock_replicas(&cx.tenant.tenant, QUOTAS, namespace).await?;
    // The quotas may have changed during the wait.
    let mut quotas = covering(cx, namespace, stored).await.map_err(failed)?;
    if has_controller(cx) {
        let totals = BTreeMap::from([(
            stored.to_owned(),
            ledger.totals(cx, &cx.share, namespace, stored).await.map_err(failed)?,
        )]);
        quotas.iter_mut().for_each(|stored| stored.quota.set_usage(&totals));
    }
    let change = Change { resource: stored, object, new, old, now: cx.server.clock().now() };
    let subject = ErrorSubject { group: &kind.group, resource: &kind.plural, name };
    for stored in &mut quotas {
        stored.quota.charge(&change).map_err(|reason| ApiError::forbidden(subject, &reason))?;
    }
    Ok(if dry_run { Charge::default() } else { Charge { quotas, _locks: Some((ledger, lock)) } })
}

impl Charge {
    /// Updates the quotas' status. Call it once the write is stored.
    pub(crate) async fn record(self, cx: &Context) {
        for stored in self.quotas {
            // The client's write has succeeded, and its event makes the controller repair the status.
            if let Err(error) = stored.write_status(cx).await {
                tracing::debug!(%error, "failed to update the status of a ResourceQuota");
            }
        }
    }
}

/// Recomputes the status of a namespace's quotas.
pub(crate) async fn reconcile(cx: &Context, share: &RequestShare, namespace: &str) -> Result<(), QuotaError> {
    let mut ledger = cx.tenant.quota_ledgers.lock(namespace).await;
    let quotas = load(cx, share, namespace, ResourceQuota::from_spec).await?;
    if quotas.is_empty() {
        drop(ledger);
        cx.tenant.quota_ledgers.remove(namespace);
        return Ok(());
    }
    let resources: BTreeSet<&str> = quotas.iter().flat_map(|stored| stored.quota.resources()).collect();
    ledger.0.retain(|resource, _| resources.contains(resource.as_str()));
    let mut totals = BTreeMap::new();
    for resource in resources {
        totals.insert(resource.to_owned(), ledger.totals(cx, share, namespace, resource).await?);
    }
    for mut stored in quotas {
        cx.meter.spend(stored.entry.body_len()).await;
        stored.quota.set_usage(&totals);
        stored.write_status(cx).await?;
    }
    Ok(())
}

fn has_controller(cx: &Context) -> bool {
    cx.server.options().is_enabled(Component::ResourceQuotaController)
        && !cx.server.has_paused_controllers(&cx.tenant.tenant)
}

/// Returns the quotas that limit `resource`.
async fn covering(cx: &Context, namespace: &str, resource: &str) -> Result<Vec<StoredQuota>, QuotaError> {
    let parse = |quota: &Map| {
        if has_controller(cx) { ResourceQuota::from_spec(quota) } else { ResourceQuota::from_status(quota) }
    };
    let mut quotas = load(cx, &cx.share, namespace, parse).await?;
    quotas.retain(|stored| stored.quota.covers(resource));
    Ok(quotas)
}

async fn load(
    cx: &Context,
    share: &RequestShare,
    namespace: &str,
    parse: impl Fn(&Map) -> ResourceQuota,
) -> Result<Vec<StoredQuota>, QuotaError> {
    let mut quotas = Vec::new();
    for entry in list(cx, namespace, QUOTAS, 0).await?.entries {
        cx.meter.spend(entry.body_len() * STEPS_PER_BYTE).await;
        keep(share, &entry)?;
        quotas.extend(decode(&entry).map(|object| StoredQuota { quota: parse(&object), entry, object }));
    }
    Ok(quotas)
}

async fn list(cx: &Context, namespace: &str, resource: &str, limit: usize) -> Result<Page, StoreError> {
    let tenant = cx.tenant.tenant.clone();
    let scope = Scope { tenant, resource: Resource::new(resource, ""), namespace: Some(namespace.into()) };
    cx.server.store().list(ListQuery { scope, at: None, after: None, limit }).await
}

/// Charges an object that stays in memory until the request or the reconcile ends.
fn keep(share: &RequestShare, entry: &Entry) -> Result<(), QuotaError> {
    share.grow(json_cost(&entry.body())).map_err(|_| QuotaError::ExceededShare)
}

fn decode(entry: &Entry) -> Option<Map> {
    match json::parse(&entry.body()) {
        Ok(Value::Object(object)) => Some(object),
        _ => None,
    }
}

impl StoredQuota {
    async fn write_status(mut self, cx: &Context) -> Result<(), StoreError> {
        if !self.quota.update_status(&mut self.object) {
            return Ok(());
        }
        // A quota with no room for its status is enforced without one.
        let Some(body) = Encoded::of(&self.object).filter(|body| body.bytes.len() <= MAX_OBJECT_BYTES) else {
            return Ok(());
        };
        let key = self.entry.key(&cx.tenant.tenant);
        let expect = Expect::Revision(self.entry.revision);
        cx.server.store().commit(Write::Put { key, expect, body }).await.map(drop)
    }
}

impl Ledgers {
    async fn lock(&self, namespace: &str) -> OwnedMutexGuard<Ledger> {
        let ledger = Arc::clone(self.all().entry(namespace.to_owned()).or_default());
        ledger.lock_owned().await
    }

    /// Frees a namespace's ledger unless a write holds it or waits for it.
    fn remove(&self, namespace: &str) {
        let mut all = self.all();
        if all.get(namespace).is_some_and(|ledger| Arc::strong_count(ledger) == 1) {
            all.remove(namespace);
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Arc<tokio::sync::Mutex<Ledger>>>> {
        self.0.lock().ignore_poison()
    }
}

impl Ledger {
    /// Measures the stored objects of a resource.
    async fn totals(
        &mut self,
        cx: &Context,
        share: &RequestShare,
        namespace: &str,
        resource: &str,
    ) -> Result<Totals, QuotaError> {
        if is_counted_only(resource) {
            let page = list(cx, namespace, resource, 1).await?;
            return Ok(Totals::of_count(resource, page.entries.len() + page.remaining));
        }
        let entries = list(cx, namespace, resource, 0).await?.entries;
        let known = self.0.entry(resource.to_owned()).or_default();
        let mut previous = std::mem::take(known);
        let mut totals = Totals::default();
        let now = cx.server.clock().now();
        for entry in entries {
            let key = (Arc::clone(&entry.name), entry.revision);
            cx.meter.spend(if previous.contains_key(&key) { 100 } else { entry.body_len() * STEPS_PER_BYTE }).await;
            let evaluate = || Consumption::of(resource, &decode(&entry).unwrap_or_default());
            let consumption = previous.remove(&key).unwrap_or_else(evaluate);
            totals.add(&consumption, now);
            if consumption.resources() <= MAX_CACHED_RESOURCES {
                known.insert(key, consumption);
            } else {
                keep(share, &entry)?;
            }
        }
        Ok(totals)
    }
}
