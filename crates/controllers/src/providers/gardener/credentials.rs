//! Caches a Shoot's admin credential, so that a revocation reaches the Shoot while its garden is down.

use std::sync::Mutex;
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison as _;
use tokio::time::Instant;

use super::garden::CREDENTIAL_LIFETIME;
use crate::providers::ProviderError;

/// Time after which a credential is requested again, so that a rotated CA is noticed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// Time that the garden has to replace a valid credential. It leaves the caller time to use the earlier one.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay after a failed refresh.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The last credential that the garden has issued for a Shoot.
pub(super) struct CachedCredential<T>(Mutex<Option<Entry<T>>>);

#[derive(Clone)]
struct Entry<T> {
    credential: T,
    expires_at: Instant,
    refresh_at: Instant,
}

impl<T: Clone> CachedCredential<T> {
    pub(super) fn new() -> Self {
        CachedCredential(Mutex::default())
    }

    /// Returns a recent credential, or else the result of `request`. If that fails, returns one that is still valid.
    pub(super) async fn get(
        &self,
        request: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let now = Instant::now();
        let cached = self.0.lock().ignore_poison().clone();
        let Some(cached) = cached.filter(|cached| now < cached.expires_at) else {
            return Ok(self.store(request.await?, now));
        };
        if now < cached.refresh_at {
            return Ok(cached.credential);
        }

        match tokio::time::timeout(REFRESH_TIMEOUT, request).await {
            Ok(Ok(credential)) => Ok(self.store(credential, now)),
            Ok(Err(error @ ProviderError::Absent { .. })) => Err(error),
            Ok(Err(_)) | Err(_) => {
                if let Some(entry) = self.0.lock().ignore_poison().as_mut() {
                    entry.refresh_at = Instant::now() + RETRY_INTERVAL;
                }
                Ok(cached.credential)
            }
        }
    }

    fn store(&self, credential: T, requested_at: Instant) -> T {
        *self.0.lock().ignore_poison() = Some(Entry {
            credential: credential.clone(),
            expires_at: requested_at + CREDENTIAL_LIFETIME,
            refresh_at: requested_at + REFRESH_INTERVAL,
        });
        credential
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::time::advance;

    use super::*;

    async fn outage() -> Result<u8, ProviderError> {
        Err(ProviderError::Unreachable("the garden is down".to_owned()))
    }

    #[tokio::test(start_paused = true)]
    async fn credential_outlasts_an_outage_of_the_garden_until_it_expires() {
        let cache = CachedCredential::new();
        assert_eq!(cache.get(ready(Ok(1))).await.ok(), Some(1));
        assert_eq!(cache.get(ready(Ok(2))).await.ok(), Some(1));

        advance(REFRESH_INTERVAL).await;
        assert_eq!(cache.get(outage()).await.ok(), Some(1));
        advance(RETRY_INTERVAL).await;
        assert_eq!(cache.get(pending()).await.ok(), Some(1));
        advance(RETRY_INTERVAL).await;
        assert_eq!(cache.get(ready(Ok(2))).await.ok(), Some(2));

        advance(CREDENTIAL_LIFETIME).await;
        assert_eq!(cache.get(outage()).await.ok(), None);
    }
}
