//! Ends a watch or another stream when its client loses its identity or permission.
//!
//! The guard repeats authentication and authorization only after a dependency has changed or a credential has expired.
//! The cache sync task reports changes in revision order. A watch holds back each batch until that task has reached it,
//! so an event cannot overtake an earlier revocation.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use allotment_store::Revision;
use http::request::Parts;
use jiff::Timestamp;
use tokio::time::{Instant, Sleep, sleep};

use super::authenticate::{bound_objects, next_expiry, token_claims};
use super::watchers::{Dependency, Subscription};
use super::{Origin, PeerCertificates, UserInfo, origin};
use crate::audit::Audit;
use crate::request::RequestInfo;
use crate::server::{ApiServer, Context, TenantState};
use crate::service::{FromPod, authenticate_and_authorize};
use crate::status::ApiError;

/// Maximum delay of the expiry timer, which does not follow changes of the wall clock.
const MAX_TIMER_DELAY: Duration = Duration::from_secs(10 * 60);

/// The access check of one open watch.
pub(crate) struct WatchGuard {
    server: ApiServer,
    tenant: Arc<TenantState>,
    info: RequestInfo,
    /// A second permission that the client must keep.
    also: Option<Box<RequestInfo>>,
    credentials: Parts,
    /// The name of the credential's origin.
    origin: Option<String>,
    subscription: Arc<Subscription>,
    /// The time at which the last check stops being valid.
    expires: Timestamp,
    timer: Pin<Box<Sleep>>,
}

impl WatchGuard {
    /// Creates the guard for a request. In-process users cannot be revoked and need none.
    pub(crate) fn new(cx: &Context, parts: &Parts) -> Option<Self> {
        if cx.user.is_in_process() {
            return None;
        }
        let claims = token_claims(&cx.server, &cx.tenant, parts);
        let managed = cx.server.managed_accounts(&cx.tenant);
        let origin = origin::of_user(&cx.user);
        // The credential also ends with the managed account from which it descends.
        let account = managed
            .zip(origin.as_ref())
            .map(|(managed, origin)| ("serviceaccounts", managed.namespace, Origin::parse(&origin.name).account));
        let objects = claims.iter().flat_map(bound_objects).chain(account).map(|(resource, namespace, name)| {
            Dependency::Object { resource, namespace: namespace.into(), name: name.into() }
        });
        Some(WatchGuard {
            server: cx.server.clone(),
            tenant: Arc::clone(&cx.tenant),
            info: cx.info.clone(),
            also: None,
            credentials: credentials(parts),
            origin: origin.as_ref().map(|origin| origin.name.clone()),
            subscription: cx.tenant.access.watchers.subscribe(objects),
            expires: Timestamp::MAX,
            timer: Box::pin(sleep(MAX_TIMER_DELAY)),
        })
    }

    /// Makes the guard check a second permission.
    pub(crate) fn also_requiring(mut self, info: Option<RequestInfo>) -> Self {
        self.also = info.map(Box::new);
        self
    }

    /// Waits until an idle watch must call [`WatchGuard::check`]. This method is cancel-safe.
    pub(crate) async fn due(&mut self) {
        tokio::select! {
            biased;
            () = self.subscription.stale() => {}
            () = self.timer.as_mut() => self.expires = Timestamp::MIN,
        }
    }

    /// Checks that the client may receive everything read so far. `revision` is that of the last event.
    pub(crate) async fn check(&mut self, revision: Revision) -> Result<(), ApiError> {
        loop {
            let synced = tokio::select! {
                biased;
                () = self.server.synced_to(revision) => true,
                // The sync task may never see the events of a removed tenant.
                () = self.subscription.stale() => false,
            };
            if self.subscription.take_stale() || self.expires <= self.server.clock().now() {
                // Boxed, so that the rare check does not enlarge every open watch.
                Box::pin(self.reauthorize()).await?;
            }
            if synced {
                return Ok(());
            }
        }
    }

    /// Returns whether a credential has reached the end of its lifetime.
    pub(crate) async fn has_expired(&self) -> bool {
        self.expiry_after(Timestamp::MIN).await.is_ok_and(|expiry| expiry <= self.server.clock().now())
    }

    /// Returns the first time after `after` at which a credential ends without a write.
    async fn expiry_after(&self, after: Timestamp) -> Result<Timestamp, ApiError> {
        let expires = next_expiry(&self.server, &self.tenant, &self.credentials, after).await?;
        let Some(origin) = &self.origin else { return Ok(expires) };
        // A personal token outlasts the suspension of its origin.
        let ends = origin::expiry(&self.server, &self.tenant, origin).await?.filter(|ends| *ends > after);
        Ok(ends.map_or(expires, |ends| ends.min(expires)))
    }

    async fn reauthorize(&mut self) -> Result<(), ApiError> {
        let WatchGuard { server, tenant, credentials, info, also, .. } = &*self;
        // Read the clock first, so that an expiry during the check causes another one.
        let now = server.clock().now();
        let check = async {
            for info in std::iter::once(info).chain(also.as_deref()) {
                authenticate_and_authorize(server, tenant, credentials, info, &mut Audit::default()).await?;
            }
            self.expiry_after(now).await
        };
        let removed = || ApiError::unavailable("the cluster is no longer served");
        self.expires = tenant.run_until_removed(check).await.ok_or_else(removed)??;
        let delay = self.expires.duration_since(now).unsigned_abs();
        self.timer.as_mut().reset(Instant::now() + delay.min(MAX_TIMER_DELAY));
        Ok(())
    }
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        self.tenant.access.watchers.unsubscribe(&self.subscription);
    }
}

/// Copies the parts of a request that identify its user. Other extensions hold permits that a watch must not keep.
fn credentials(parts: &Parts) -> Parts {
    let (mut copy, ()) = http::Request::new(()).into_parts();
    for (name, value) in &parts.headers {
        if name == http::header::AUTHORIZATION || name.as_str().starts_with("impersonate-") {
            copy.headers.append(name, value.clone());
        }
    }
    if let Some(certificates) = parts.extensions.get::<PeerCertificates>() {
        copy.extensions.insert(certificates.clone());
    }
    if let Some(from_pod) = parts.extensions.get::<FromPod>() {
        copy.extensions.insert(*from_pod);
    }
    if let Some(user) = parts.extensions.get::<UserInfo>() {
        copy.extensions.insert(user.clone());
    }
    copy
}
