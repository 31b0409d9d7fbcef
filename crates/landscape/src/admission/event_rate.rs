//! Limits the rate at which each external provider writes Events. RBAC cannot, and Events fill the platform's store.

use std::collections::BTreeMap;
use std::sync::Mutex;

use allotment_apiserver::status::ApiError;
use allotment_machinery::sync::IgnorePoison;

/// The API groups that serve Events.
pub(crate) const EVENT_GROUPS: [&str; 2] = ["", "events.k8s.io"];
/// Events that a provider can write at once. After that, it can write one per second.
const MAX_BURST: i64 = 300;
/// A larger Event counts as several.
const BYTES_PER_EVENT: usize = 4096;

/// For each provider, the Unix time at which its whole burst is available again.
#[derive(Debug, Default)]
pub(super) struct EventRate(Mutex<BTreeMap<String, i64>>);

impl EventRate {
    /// Counts the write of an Event of this size, or rejects it with 429.
    pub(super) fn admit(&self, provider: &str, bytes: usize, now: i64) -> Result<(), ApiError> {
        let cost = i64::try_from(bytes.div_ceil(BYTES_PER_EVENT)).unwrap_or(MAX_BURST);
        let mut restored_at = self.0.lock().ignore_poison();
        restored_at.retain(|_, at| *at > now);
        let used = restored_at.get(provider).map_or(0, |at| at - now) + cost;
        if used > MAX_BURST {
            let message = format!(
                "ClusterProvider {provider:?} exceeded its limit of one Event per second, with bursts of {MAX_BURST}"
            );
            return Err(ApiError::new(429, "TooManyRequests", message));
        }
        restored_at.insert(provider.to_owned(), now + used);
        Ok(())
    }
}
