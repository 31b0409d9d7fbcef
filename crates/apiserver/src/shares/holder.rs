//! Finds the holder of an authenticated request.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_machinery::rbac::ResourceRequest;
use allotment_machinery::sync::IgnorePoison;
use allotment_store::Tenant;
use tokio::time::Instant;

use super::{Holder, Party, ShareLimits, SharePolicy};
use crate::auth::{self, Action, ActionTarget, Decision, GROUP_MASTERS, UserInfo};
use crate::server::{ApiServer, TenantState};

/// How long a connection reuses its holder. A user's tenant rarely changes.
const HOLDER_LIFETIME: Duration = Duration::from_secs(5);

/// The holder of a connection's last request, and its expiry.
#[derive(Debug, Default)]
pub(crate) struct CachedHolder(Mutex<Option<(Arc<Holder>, Instant)>>);

impl CachedHolder {
    pub(super) fn get(&self, cluster: &Tenant, user: &str) -> Option<Arc<Holder>> {
        let cached = self.0.lock().ignore_poison();
        let (holder, expiry) = cached.as_ref()?;
        (Instant::now() < *expiry && holder.is(cluster, user)).then(|| Arc::clone(holder))
    }
}

impl ApiServer {
    /// Sets the limits from which shares are derived. Only the first call has an effect.
    pub fn set_share_limits(&self, limits: ShareLimits) {
        self.ledger().limits.get_or_init(|| limits);
    }

    /// Returns the limits from which shares are derived.
    pub fn share_limits(&self) -> ShareLimits {
        self.ledger().limits()
    }

    /// Sets the source of tenants and owners. Only the first call has an effect.
    pub fn set_share_policy(&self, policy: Arc<dyn SharePolicy>) {
        self.storage().policy.get_or_init(|| policy);
    }

    /// Derives the shares of connections from a listener's limit. Even with the reserve for deletions, holders leave a
    /// sixteenth of the slots to administrators, probes and new connections.
    pub(crate) fn set_connection_limit(&self, slots: usize) {
        self.ledger().connections.get_or_init(|| (slots as u64 * 3 / 4).max(2));
    }

    /// Returns the holder of `user`, who must not be an impersonated identity. In-process users and the platform's
    /// administrators have none.
    pub(crate) async fn holder(
        &self,
        state: &TenantState,
        user: &UserInfo,
        cache: Option<&CachedHolder>,
    ) -> Option<Arc<Holder>> {
        let cluster = &state.tenant;
        if user.is_in_process() || (cluster.is_platform() && user.is_in(GROUP_MASTERS)) {
            return None;
        }
        if let Some(holder) = cache.and_then(|cache| cache.get(cluster, user.account())) {
            return Some(holder);
        }
        if cluster.is_platform() && Box::pin(self.has_all_permissions(state, user)).await {
            return None;
        }
        Some(self.find_holder(cluster, user.account(), cache))
    }

    pub(crate) fn find_holder(&self, cluster: &Tenant, user: &str, cache: Option<&CachedHolder>) -> Arc<Holder> {
        // A health check does not wait for the caches, and its connection must not keep an incomplete party.
        let is_complete = self.unsynced_caches().is_none();
        let party = self.storage().policy.get().map_or_else(Party::default, |policy| policy.party(cluster, user));
        let holder = self.ledger().holder(cluster, user, party);
        if is_complete && let Some(cache) = cache {
            *cache.0.lock().ignore_poison() = Some((Arc::clone(&holder), Instant::now() + HOLDER_LIFETIME));
        }
        holder
    }

    async fn has_all_permissions(&self, state: &TenantState, user: &UserInfo) -> bool {
        let everything = ResourceRequest { verb: "*", api_group: "*", resource: "*", subresource: "", name: "" };
        let action = Action { namespace: "", target: ActionTarget::Resource(everything) };
        matches!(auth::decide(self, state, user, &action).await, Decision::Allow { .. })
    }
}
