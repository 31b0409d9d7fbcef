//! The CA that signs the webhook certificates. All replicas share it through a Secret, which the leader creates and
//! renews. Its key can impersonate admission, so it is stored with the other admin credentials.
//!
//! # Rotation
//! A new CA is trusted before it is used. It joins the bundle as `next` and becomes current after an overlap period.
//! The replaced CA stays in the bundle as `previous` until it expires.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::names::PLANES_NAMESPACE;
use allotment_framework::{Env, is_conflict};
use allotment_pki::{
    BACKDATE_SECS, Certificate, CertificateAuthority, CertificatePair, KeySource, Leaf, LeafUsage, PkiError,
    SubjectName,
};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client};

use crate::error::{LandscapeError, call_failed};

/// Name of the webhook CA's Secret in namespace `allot-planes`.
pub(crate) const WEBHOOK_AUTHORITY: &str = "webhook-authority";

const CURRENT: &str = "ca";
const NEXT: &str = "next";
const PREVIOUS: &str = "previous";
/// Lifetime of a CA.
const LIFETIME_SECS: i64 = 365 * 24 * 3600;
/// Lifetime of a replica's serving certificate.
const LEAF_LIFETIME_SECS: i64 = 30 * 24 * 3600;
/// Time that the next CA is trusted before it is used. Replicas and API servers refresh much more often.
const OVERLAP_SECS: i64 = 3600;

/// The CA that currently signs webhook serving certificates.
#[derive(Clone)]
pub struct WebhookCa {
    current: CertificateAuthority,
}

impl std::fmt::Debug for WebhookCa {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("WebhookCa").field("certificate", &self.fingerprint()).finish_non_exhaustive()
    }
}

impl WebhookCa {
    /// Returns the fingerprint of the CA certificate.
    pub fn fingerprint(&self) -> String {
        self.current.certificate().fingerprint()
    }

    /// Issues a serving certificate for `names`.
    ///
    /// # Errors
    /// Fails if key generation or signing fails.
    pub fn issue(&self, names: &[SubjectName], keys: &dyn KeySource, now: i64) -> Result<CertificatePair, PkiError> {
        let leaf = Leaf {
            common_name: "allotment-webhooks".to_owned(),
            organization: None,
            usage: LeafUsage::Server,
            names: names.to_vec(),
            lifetime_secs: LEAF_LIFETIME_SECS,
        };
        self.current.issue(&leaf, keys.generate()?, now)
    }
}

/// Returns whether two thirds of a certificate's lifetime have passed at `now`, in Unix seconds.
pub fn needs_renewal(certificate: &Certificate, now: i64) -> bool {
    let lifetime = certificate.not_after() - certificate.not_before();
    now >= certificate.not_before() + lifetime / 3 * 2
}

/// Access to the webhook CA's Secret.
#[derive(Clone)]
pub(crate) struct CaStore {
    secrets: Api<Secret>,
    keys: Arc<dyn KeySource>,
    env: Env,
    manager: &'static str,
}

/// The contents of the Secret.
struct CaState {
    current: CertificateAuthority,
    next: Option<CertificateAuthority>,
    previous: Option<Certificate>,
}

impl CaStore {
    pub(crate) fn new(client: Client, keys: Arc<dyn KeySource>, env: Env, manager: &'static str) -> Self {
        CaStore { secrets: Api::namespaced(client, PLANES_NAMESPACE), keys, env, manager }
    }

    /// Returns the current CA, if one exists.
    pub(crate) async fn read(&self) -> Result<Option<WebhookCa>, LandscapeError> {
        let state = self.get().await?.and_then(|secret| read(&secret));
        Ok(state.map(|state| WebhookCa { current: state.current }))
    }

    /// Creates the CA or advances its rotation. Returns the PEM bundle to trust.
    pub(crate) async fn ensure(&self) -> Result<String, LandscapeError> {
        let existing = self.get().await?;
        let now = self.env.now().as_second();
        let (state, changed) = match existing.as_ref().and_then(read) {
            // Replacing an undecodable CA is safe, because only the webhook certificates depend on it.
            None => (CaState { current: self.new_ca(now)?, next: None, previous: None }, true),
            Some(state) => self.renew(state, now)?,
        };
        if changed {
            self.write(existing, &state).await?;
        }
        Ok(state.bundle(now))
    }

    fn new_ca(&self, now: i64) -> Result<CertificateAuthority, PkiError> {
        CertificateAuthority::new("allotment-webhooks", self.keys.generate()?, now, LIFETIME_SECS)
    }

    /// Performs the next rotation step if one is due. Also returns whether the state changed.
    fn renew(&self, state: CaState, now: i64) -> Result<(CaState, bool), PkiError> {
        let CaState { current, next, previous } = state;
        let expired = |ca: &CertificateAuthority| now >= ca.certificate().not_after();
        if expired(&current) {
            // An expired CA is no longer trusted, so an overlap would not help.
            let next = next.filter(|next| !expired(next)).map_or_else(|| self.new_ca(now), Ok)?;
            return Ok((CaState { current: next, next: None, previous: None }, true));
        }
        match next {
            Some(next) if now >= next.certificate().not_before() + BACKDATE_SECS + OVERLAP_SECS => {
                let previous = Some(current.certificate().clone());
                Ok((CaState { current: next, next: None, previous }, true))
            }
            None if needs_renewal(current.certificate(), now) => {
                let next = Some(self.new_ca(now)?);
                Ok((CaState { current, next, previous }, true))
            }
            next => Ok((CaState { current, next, previous }, false)),
        }
    }

    async fn get(&self) -> Result<Option<Secret>, LandscapeError> {
        let secret = self.secrets.get_opt(WEBHOOK_AUTHORITY).await;
        secret.map_err(|error| call_failed(format!("read Secret {PLANES_NAMESPACE}/{WEBHOOK_AUTHORITY}"), error))
    }

    async fn write(&self, existing: Option<Secret>, state: &CaState) -> Result<(), LandscapeError> {
        let params = PostParams { field_manager: Some(self.manager.to_owned()), ..PostParams::default() };
        let written = match existing {
            None => self.secrets.create(&params, &state.secret(ObjectMeta::default())).await,
            // The resourceVersion ensures that only one of two concurrent renewals succeeds.
            Some(existing) => self.secrets.replace(WEBHOOK_AUTHORITY, &params, &state.secret(existing.metadata)).await,
        };
        match written {
            Err(error) if is_conflict(&error) => Err(call_failed(
                format!("renew Secret {PLANES_NAMESPACE}/{WEBHOOK_AUTHORITY}, which was modified concurrently"),
                error,
            )),
            written => written
                .map(drop)
                .map_err(|error| call_failed(format!("write Secret {PLANES_NAMESPACE}/{WEBHOOK_AUTHORITY}"), error)),
        }
    }
}

impl CaState {
    fn bundle(&self, now: i64) -> String {
        let others = [self.next.as_ref().map(CertificateAuthority::certificate), self.previous.as_ref()];
        let valid = others.into_iter().flatten().filter(|certificate| now < certificate.not_after());
        let mut bundle = self.current.certificate().to_pem();
        valid.for_each(|certificate| bundle.push_str(&certificate.to_pem()));
        bundle
    }

    fn secret(&self, metadata: ObjectMeta) -> Secret {
        let mut data = BTreeMap::new();
        let mut put = |name: String, text: &str| data.insert(name, ByteString(text.as_bytes().to_vec()));
        for (name, ca) in [(CURRENT, Some(&self.current)), (NEXT, self.next.as_ref())] {
            if let Some(ca) = ca {
                put(format!("{name}.crt"), &ca.pair().certificate_pem());
                put(format!("{name}.key"), &ca.pair().key_pem());
            }
        }
        if let Some(previous) = &self.previous {
            put(format!("{PREVIOUS}.crt"), &previous.to_pem());
        }
        let metadata = ObjectMeta { name: Some(WEBHOOK_AUTHORITY.to_owned()), managed_fields: None, ..metadata };
        Secret { metadata, data: Some(data), type_: Some("Opaque".to_owned()), ..Secret::default() }
    }
}

/// Decodes the Secret. Returns `None` if its current CA is invalid.
fn read(secret: &Secret) -> Option<CaState> {
    let text = |name: String| {
        let bytes = secret.data.as_ref()?.get(&name)?;
        std::str::from_utf8(&bytes.0).ok()
    };
    let ca =
        |name: &str| CertificateAuthority::from_pem(text(format!("{name}.crt"))?, text(format!("{name}.key"))?).ok();
    let previous = text(format!("{PREVIOUS}.crt")).and_then(|pem| Certificate::from_pem(pem).ok());
    Some(CaState { current: ca(CURRENT)?, next: ca(NEXT), previous })
}

#[cfg(test)]
mod tests {
    use super::*;
    use allotment_machinery::env::{Clock, Entropy};
    use allotment_pki::RandomKeys;
    use jiff::Timestamp;

    #[derive(Debug)]
    struct FixedClock(i64);

    impl Clock for FixedClock {
        fn now(&self) -> Timestamp {
            Timestamp::from_second(self.0).expect("a time")
        }
    }

    #[derive(Debug)]
    struct Zeros;

    impl Entropy for Zeros {
        fn fill(&self, out: &mut [u8]) {
            out.fill(0);
        }
    }

    fn store() -> CaStore {
        let unused = tower::service_fn(|_: http::Request<kube::client::Body>| async {
            Err::<http::Response<kube::client::Body>, _>(std::io::Error::other("unexpected request"))
        });
        let env = Env { clock: Arc::new(FixedClock(0)), entropy: Arc::new(Zeros) };
        CaStore::new(Client::new(unused, "default"), Arc::new(RandomKeys), env, "test")
    }

    #[tokio::test]
    async fn replaces_expired_ca_immediately() {
        let store = store();
        let begin = 1_800_000_000;
        let first = store.new_ca(begin).expect("a CA");
        let late = begin + LIFETIME_SECS + 1;
        let check = |next: Option<CertificateAuthority>, promotes_next: bool| {
            let state = CaState { current: first.clone(), next: next.clone(), previous: None };
            let (state, changed) = store.renew(state, late).expect("a step");
            let current = state.current.certificate();
            assert!(changed && current != first.certificate() && late < current.not_after());
            assert_eq!(next.is_some_and(|next| next.certificate() == current), promotes_next);
            assert_eq!(state.bundle(late), current.to_pem(), "no other CA is trusted");
        };
        check(None, false);
        check(Some(store.new_ca(late - 60).expect("a CA")), true);
        check(Some(store.new_ca(begin - 3600).expect("a CA")), false);
    }

    #[tokio::test]
    async fn rotation_trusts_ca_before_and_after_use() {
        let store = store();
        let begin = 1_800_000_000;
        let first = store.new_ca(begin).expect("a CA");
        let state = CaState { current: first.clone(), next: None, previous: None };
        let (state, changed) = store.renew(state, begin + LIFETIME_SECS / 3).expect("no step");
        assert!(!changed);
        let due = begin + LIFETIME_SECS * 2 / 3 + 1;
        let (state, changed) = store.renew(state, due).expect("a step");
        assert!(changed && state.current.certificate() == first.certificate(), "the old CA is still in use");
        let next = state.next.clone().expect("the next CA exists");
        assert!(state.bundle(due).contains(&next.certificate().to_pem()), "the next CA is trusted");
        let (state, changed) = store.renew(state, due + OVERLAP_SECS - 1).expect("no step");
        assert!(!changed, "the overlap has not ended");
        let (state, changed) = store.renew(state, due + OVERLAP_SECS).expect("a step");
        assert!(changed && state.current.certificate() == next.certificate() && state.next.is_none());
        assert!(state.bundle(due).contains(&first.certificate().to_pem()), "the previous CA is trusted");
        assert!(!state.bundle(begin + LIFETIME_SECS + 1).contains(&first.certificate().to_pem()));

        let again = read(&state.secret(ObjectMeta::default())).expect("the Secret decodes");
        assert_eq!(again.bundle(due), state.bundle(due));
    }
}
