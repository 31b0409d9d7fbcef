//! Lets the server's owner suspend the credentials of all tenants, without ending them.
//!
//! A suspension spares the platform's administrator certificates, the tokens that Pods present, and the tokens of
//! ServiceAccounts that are newer than the suspension.

use std::sync::atomic::{AtomicBool, Ordering};

use allotment_pki::KubernetesClaims;
use async_trait::async_trait;
use jiff::Timestamp;

use super::authenticate::TokenChannel;
use super::stored_object::StoredObject;
use crate::server::ApiServer;
use crate::status::ApiError;

/// The owner's record of a suspension.
#[async_trait]
pub trait Suspension: Send + Sync + 'static {
    /// Returns the start of the suspension.
    fn since(&self) -> Timestamp;

    /// Succeeds once the suspension has ended, which is final.
    ///
    /// # Errors
    /// Returns the response for a suspended credential.
    async fn check_ended(&self) -> Result<(), ApiError>;
}

/// A suspension that the server enforces until it has ended.
pub(crate) struct EnforcedSuspension {
    record: Box<dyn Suspension>,
    has_ended: AtomicBool,
}

impl EnforcedSuspension {
    pub(crate) fn new(record: impl Suspension) -> Self {
        EnforcedSuspension { record: Box::new(record), has_ended: AtomicBool::new(false) }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// Returns whether the suspension spares a valid token of `account`.
    pub(super) fn spares(&self, bound: &KubernetesClaims, account: &StoredObject, channel: TokenChannel) -> bool {
        // A person can have copied the token of a Pod, so it counts only where Pods present it.
        let is_used_by_pod = match channel {
            TokenChannel::PodListener => bound.pod.is_some() || bound.secret.is_some(),
            TokenChannel::Review => bound.pod.is_some(),
            TokenChannel::Listener => false,
        };
        if is_used_by_pod {
            return true;
        }

        // The token's own time proves nothing, because another server with the same keys can have issued it.
        let created = account.text(&["metadata", "creationTimestamp"]);
        let created = created.and_then(|time| time.parse::<Timestamp>().ok());
        created.is_some_and(|created| created > self.record.since())
    }
}

impl ApiServer {
    /// Fails while credentials are suspended.
    ///
    /// # Errors
    /// Returns the response for a suspended credential.
    pub async fn check_suspension(&self) -> Result<(), ApiError> {
        let Some(suspension) = self.suspension() else { return Ok(()) };
        suspension.record.check_ended().await?;

        suspension.has_ended.store(true, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use allotment_pki::BoundObject;

    use super::TokenChannel::{Listener, PodListener, Review};
    use super::*;

    struct Endless;

    #[async_trait]
    impl Suspension for Endless {
        fn since(&self) -> Timestamp {
            Timestamp::constant(60, 0)
        }

        async fn check_ended(&self) -> Result<(), ApiError> {
            Err(ApiError::unauthorized())
        }
    }

    #[test]
    fn spares_pods_and_new_accounts() {
        let suspension = EnforcedSuspension::new(Endless);
        let object = || BoundObject { name: "a".to_owned(), uid: "u".to_owned() };

        for (bound_to, channel, created_at, expected) in [
            ("pod", PodListener, 0, true),
            ("secret", PodListener, 0, true),
            ("nothing", PodListener, 0, false),
            ("pod", Review, 0, true),
            ("secret", Review, 0, false),
            ("pod", Listener, 0, false),
            ("nothing", Listener, 60, false),
            ("nothing", Listener, 61, true),
        ] {
            let bound = KubernetesClaims {
                namespace: "default".to_owned(),
                node: None,
                pod: (bound_to == "pod").then(object),
                secret: (bound_to == "secret").then(object),
                serviceaccount: object(),
            };
            let created = Timestamp::constant(created_at, 0);
            let account = format!(r#"{{"metadata":{{"creationTimestamp":"{created}","uid":"u"}}}}"#);
            let account = StoredObject::new(account.into()).unwrap();

            assert_eq!(suspension.spares(&bound, &account, channel), expected, "{bound_to} {channel:?} {created_at}");
        }
    }
}
