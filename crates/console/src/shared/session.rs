//! The lifetime of one session: it renews the ID token until the session ends, and then revokes the refresh token.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use allotment_client::connection::ForwardedToken;
use allotment_client::login::{IdToken, Issuer, IssuerError};
use allotment_system::env;
use oauth2::RefreshToken;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tracing::{info, warn};

use super::namespaces::Discovery;
use crate::state::Console;

/// The time after which an unread watch stops. It is short, because each holds a connection to the API server.
const WATCH_IDLE_TIMEOUT: Duration = Duration::from_secs(2 * 60);
/// The shortest delay before a renewal, also after a failed one.
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// A signed-in browser.
pub(super) struct Session {
    pub(super) console: Rc<Console>,
    pub(super) token: Arc<ForwardedToken>,
    pub(super) issuer: Rc<Issuer>,
    pub(super) discovery: Discovery,
    pub(super) lifetime: Duration,
}

impl Session {
    /// Maintains the session until it ends.
    pub(super) async fn run(mut self, id: IdToken, mut refresh: Option<RefreshToken>) {
        let mut discovery = std::mem::take(&mut self.discovery);
        let user = self.console.user.as_deref();
        info!(user, "session started");
        let cause = tokio::select! {
            biased;
            () = self.console.ended.cancelled() => "a sign-out, a newer session, or the console's shutdown",
            () = sleep(self.lifetime) => "it reached --session-lifetime",
            cause = self.renew(&id, &mut refresh) => cause,
            never = discovery.run(&self.console) => match never {},
            never = self.console.cache.stop_idle_watches(WATCH_IDLE_TIMEOUT) => match never {},
        };
        info!(user, cause, "session ended");
        let (issuer, owns_grant) = (self.issuer.clone(), self.console.grant.borrow().is_some());
        drop(self);
        revoke(&issuer, refresh.filter(|_| owns_grant)).await;
    }

    /// Renews the ID token whenever half of its remaining time has passed. Returns why there is no valid one anymore.
    async fn renew(&self, id: &IdToken, refresh: &mut Option<RefreshToken>) -> &'static str {
        let mut deadline = expiry(id);
        let Some(refresh) = refresh else {
            sleep_until(deadline).await;
            return "the ID token expired, and the issuer gave no refresh token";
        };
        loop {
            let renewal = async {
                sleep(((deadline - Instant::now()) / 2).max(MIN_RENEWAL_INTERVAL)).await;
                let renewed = self.issuer.renew(refresh, &id.subject).await?;
                self.token.replace(&renewed.text).map_err(IssuerError::Failed)?;
                Ok::<_, IssuerError>(expiry(&renewed))
            };
            let result = timeout_at(deadline, renewal).await;
            match result {
                Ok(Ok(later)) => deadline = later,
                Ok(Err(IssuerError::Rejected)) => return "the issuer rejected the refresh token",
                Ok(Err(error)) => warn!(user = self.console.user.as_deref(), %error, "failed to renew, retrying"),
                Err(_) => return "the ID token expired before it could be renewed",
            }
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.console.ended.cancel();
        // A client that does not read its stream keeps the console alive, but not the token or the watches.
        self.token.discard();
        self.console.cache.clear();
        self.console.personal.clear();
    }
}

/// Makes a refresh token invalid at the issuer. A failure is only logged, because the console has no other copy.
pub(super) async fn revoke(issuer: &Issuer, refresh: Option<RefreshToken>) {
    if let Some(refresh) = refresh
        && let Err(error) = issuer.revoke(refresh).await
    {
        warn!(%error, "failed to revoke a refresh token");
    }
}

fn expiry(token: &IdToken) -> Instant {
    Instant::now() + Duration::try_from(token.expires.duration_since(env::now())).unwrap_or_default()
}
