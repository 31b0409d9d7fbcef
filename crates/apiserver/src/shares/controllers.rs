//! Charges the objects that the built-in controllers parse to their cluster (docs/adr/shares.md#memory-of-controllers).

use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::Tenant;

use super::ledger::Level;
use super::{Holder, Permit, Priority, RequestShare, Resource};
use crate::server::ApiServer;
use crate::status::ApiError;

/// The identity under which a cluster's controllers hold memory.
const USER: &str = "system:allot:controllers";
/// The memory of an ordinary reconcile, which is not counted and so never waits. Reservations grow in such steps.
const FREE_BYTES: u64 = 256 << 10;
/// How long a reconcile keeps its worker while it waits for memory.
const WAIT_TIMEOUT: Duration = Duration::from_secs(2);

/// One reconcile's part of its cluster's share of parsed objects.
#[derive(Debug)]
pub(crate) struct ControllerShare {
    server: ApiServer,
    tenant: Tenant,
    holder: OnceLock<Arc<Holder>>,
    reserved: Mutex<Option<Permit>>,
    /// The permit for which the reconcile has waited.
    awaited: Mutex<Weak<Permit>>,
}

impl ControllerShare {
    pub(crate) fn new(server: ApiServer, tenant: Tenant) -> Self {
        let (holder, reserved, awaited) = Default::default();
        ControllerShare { server, tenant, holder, reserved, awaited }
    }

    /// Returns the most that the cluster's reconciles can reserve together, in bytes.
    pub(crate) fn limit(&self) -> u64 {
        self.server.ledger().share(Resource::Parsing, Level::Identity)
    }

    /// Grows the reconcile's reservation to at least `bytes`. Returns whether they fit.
    pub(crate) fn reserve(&self, bytes: usize) -> bool {
        let mut reserved = self.reserved.lock().ignore_poison();
        let missing = (bytes as u64).saturating_sub(FREE_BYTES + reserved.as_ref().map_or(0, Permit::amount));
        if missing > 0 {
            let Some(more) = self.take(missing.max(FREE_BYTES)) else { return false };
            match &mut *reserved {
                Some(permit) => permit.merge(more),
                None => *reserved = Some(more),
            }
        }
        true
    }

    /// Like [`ControllerShare::reserve`], but also releases everything above `bytes`.
    pub(crate) fn resize(&self, bytes: usize) -> bool {
        self.reserved.lock().ignore_poison().iter_mut().for_each(|permit| permit.shrink_to(bytes as u64));
        self.reserve(bytes)
    }

    /// Takes memory that can outlast the reconcile, if it fits.
    pub(crate) fn take(&self, bytes: u64) -> Option<Permit> {
        self.holder().take_within_share(Resource::Parsing, bytes).ok()
    }

    /// Takes the `cost` of one object, as a request to delete it would. Any two objects fit an idle server, so an owner
    /// and its dependent can always be deleted.
    ///
    /// # Errors
    /// 429 with the limit.
    pub(crate) async fn take_for_object(&self, cost: u64) -> Result<Option<Arc<Permit>>, ApiError> {
        if cost <= FREE_BYTES {
            return Ok(None);
        }
        let holder = self.holder();
        let cost = cost.min(holder.max_amount(Resource::Parsing) / 2);
        // Two reconciles must not wait for each other's memory.
        if self.awaited.lock().ignore_poison().strong_count() > 0 {
            return Ok(Some(Arc::new(holder.take_more(cost, Priority::Deletion)?)));
        }
        let permit = holder.wait_for_parsing(cost, Priority::Deletion, WAIT_TIMEOUT).await?.map(Arc::new);
        Ok(permit.inspect(|permit| *self.awaited.lock().ignore_poison() = Arc::downgrade(permit)))
    }

    /// Returns the share for code that requests run too.
    pub(crate) fn as_request(&self) -> RequestShare {
        RequestShare::background(Arc::clone(self.holder()), Priority::Watch)
    }

    fn holder(&self) -> &Arc<Holder> {
        self.holder.get_or_init(|| self.server.find_holder(&self.tenant, USER, None))
    }
}
