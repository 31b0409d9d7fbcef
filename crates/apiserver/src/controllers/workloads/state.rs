//! The state that the workers share. None of it is needed for correctness, and an idle tenant has none.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use allotment_store::Tenant;
use allotment_workloads::{CONTROLLERS, Controller, Failure};
use tokio::time::Instant;

use super::inputs::ParseCache;
use super::recorder::Recorder;
use crate::shares::{Permit, TokenBucket};

/// The writes that a tenant's controllers may make at once, and the interval at which they regain one. The limit slows
/// down endless loops, such as one between a controller and a webhook that undoes its writes.
const WRITE_BURST: u32 = 10_000;
const WRITE_INTERVAL: Duration = Duration::from_millis(20);

/// A work item of the runner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    /// An index into [`CONTROLLERS`].
    pub(super) controller: usize,
    /// Empty for all namespaces, and for a cluster-scoped kind.
    pub(super) namespace: Arc<str>,
    /// `None` enqueues all of the controller's objects in the namespace.
    pub(super) name: Option<Arc<str>>,
}

#[derive(Debug, Default)]
pub(super) struct Shared {
    pub(super) cache: ParseCache,
    pub(super) recorder: Recorder,
    tenants: Mutex<BTreeMap<Tenant, Arc<Activity>>>,
}

/// The state of a tenant with recent reconciles.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// Held while a worker reads and decides, so that a tenant has one set of inputs in memory and parses it once.
    pub(super) deciding: tokio::sync::Mutex<()>,
    writes: Mutex<TokenBucket>,
    rejections: Mutex<BTreeMap<Target, Arc<Rejection>>>,
}

/// The last rejected write of an object.
#[derive(Debug)]
pub(super) struct Rejection {
    pub(super) failure: Failure,
    /// A hash of the object's UID and spec. A change ends the backoff, because it may be the fix.
    pub(super) spec: u64,
    pub(super) retries: u32,
    pub(super) retry_at: Instant,
    pub(super) _memory: Permit,
}

impl Target {
    pub(super) fn controller(&self) -> &'static Controller {
        &CONTROLLERS[self.controller]
    }
}

impl Shared {
    pub(super) fn activity(&self, tenant: &Tenant) -> Arc<Activity> {
        Arc::clone(self.tenants.lock().ignore_poison().entry(tenant.clone()).or_default())
    }

    pub(super) fn retain_tenants(&self, keep: impl Fn(&Tenant) -> bool) {
        self.tenants.lock().ignore_poison().retain(|tenant, _| keep(tenant));
    }

    pub(super) fn release_idle(&self) {
        self.cache.evict_unused();
        self.tenants.lock().ignore_poison().retain(|_, activity| {
            Arc::strong_count(activity) > 1
                || !activity.writes.lock().ignore_poison().debt().is_zero()
                || !activity.rejections.lock().ignore_poison().is_empty()
        });
    }
}

impl Activity {
    /// Waits until the tenant's controllers may make another write.
    pub(super) async fn throttle(&self) {
        let delay = self.writes.lock().ignore_poison().take(WRITE_BURST, WRITE_INTERVAL);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
    }

    pub(super) fn rejection(&self, target: &Target) -> Option<Arc<Rejection>> {
        self.rejections.lock().ignore_poison().get(target).cloned()
    }

    pub(super) fn set_rejection(&self, target: &Target, rejection: Option<Arc<Rejection>>) {
        let mut rejections = self.rejections.lock().ignore_poison();
        match rejection {
            Some(rejection) => rejections.insert(target.clone(), rejection),
            None => rejections.remove(target),
        };
    }
}
