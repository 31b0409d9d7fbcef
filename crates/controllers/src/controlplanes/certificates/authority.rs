//! The roots of trust: three CAs and the service account keys. All four rotate in the same phases.
//!
//! | Phase | `tls.crt` | `tls.key` | `next.key` |
//! |---|---|---|---|
//! | Steady | old | old | |
//! | Trusting | old, new | old | new |
//! | Switched | new, old | new | |
//!
//! Each step is one write, and the Secret's content tells the phase.

use allotment_api::controlplanes::names;
use allotment_core::controlplanes::SecretKind;
use allotment_pki::{CaBundle, Certificate, CertificateAuthority, CertificatePair, PkiError, PrivateKey, PublicKey};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::Planner;
use super::secret::{CERTIFICATE, KEY, NEXT_KEY, render_secret};
use crate::contract::records::entry;

pub(super) const AUTHORITIES: [SecretKind; 4] =
    [SecretKind::Ca, SecretKind::ProxyCa, SecretKind::EtcdCa, SecretKind::ServiceAccount];

const CA_LIFETIME_SECS: i64 = 10 * 365 * 24 * 3600;
/// Minimum length of a phase of a CA rotation, in which clients can read the new kubeconfig.
const MIN_PHASE_SECS: i64 = 10;
/// Time for which a replaced service account key still verifies tokens. It is the longest lifetime of an access token.
const TOKEN_GRACE_SECS: i64 = 24 * 3600;

/// The validated content of a CA or service account Secret.
pub(super) struct Authority<'a> {
    kind: SecretKind,
    secret: &'a Secret,
    /// The trusted public keys. The first one signs.
    public_keys: Vec<PublicKey>,
    /// The trusted certificates. It is empty for service account keys.
    pub(super) bundle: CaBundle,
    /// The signing CA, unless it was supplied without its key.
    pub(super) signer: Option<CertificateAuthority>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Steady,
    Trusting,
    Switched,
}

impl<'a> Authority<'a> {
    /// Validates a Secret. The error describes the fault without quoting the content.
    pub(super) fn load(kind: SecretKind, secret: &'a Secret, now: i64) -> Result<Self, Box<dyn std::error::Error>> {
        let authority = Authority::parse(kind, secret, now)?;
        // The next phase overwrites the only copy of the signing key with this one.
        if let Some(next_key) = entry(secret, NEXT_KEY)
            && !PrivateKey::from_pem(next_key).is_ok_and(|key| authority.public_keys.last() == Some(key.public_key()))
        {
            return Err(
                "next.key does not match the last entry of tls.crt (remove next.key to cancel the rotation)".into()
            );
        }
        Ok(authority)
    }

    fn parse(kind: SecretKind, secret: &'a Secret, now: i64) -> Result<Self, Box<dyn std::error::Error>> {
        let public = entry(secret, CERTIFICATE).ok_or("tls.crt is missing")?;
        let key = entry(secret, KEY).filter(|key| !key.is_empty()).map(PrivateKey::from_pem).transpose()?;
        if kind == SecretKind::ServiceAccount {
            let mut public_keys = PublicKey::all_from_pem(public)?;
            let key = key.ok_or("tls.key is missing")?;
            let signing = public_keys.iter().position(|public| public == key.public_key());
            public_keys.swap(0, signing.ok_or("tls.crt lacks the public key of tls.key")?);
            return Ok(Authority { kind, secret, public_keys, bundle: CaBundle::default(), signer: None });
        }
        let bundle = CaBundle::from_pem(public)?;
        let first =
            bundle.authorities().first().filter(|first| first.is_ca()).ok_or("tls.crt is not a CA certificate")?;
        if !first.allows_certificate_signing() {
            return Err("the key usage of tls.crt lacks keyCertSign".into());
        }
        if !first.is_valid_at(now) {
            return Err("tls.crt has expired or is not yet valid".into());
        }
        let signer = key.map(|key| CertificateAuthority::from_pair(CertificatePair::new(vec![first.clone()], key)?));
        let public_keys = bundle.authorities().iter().map(|ca| ca.public_key().clone()).collect();
        Ok(Authority { kind, secret, public_keys, bundle, signer: signer.transpose()? })
    }

    /// Returns whether the bundle is a chain. Servers trust each entry, and so every client of the parent CA.
    pub(super) fn includes_parent(&self) -> bool {
        let all = self.bundle.authorities();
        let mut intermediates = all.iter().filter(|ca| !ca.is_self_issued());
        intermediates.any(|ca| all.iter().skip(1).any(|parent| ca.names_as_issuer(parent)))
    }

    /// Returns the hashes of the trusted keys, beginning with the one that signs.
    pub(super) fn key_ids(&self) -> Vec<String> {
        self.public_keys.iter().map(PublicKey::key_id).collect()
    }

    /// Returns whether a rotation is under way. A replaced service account key can remain after it.
    pub(super) fn is_rotating(&self) -> bool {
        self.phase() == Phase::Trusting || (self.phase() == Phase::Switched && self.kind != SecretKind::ServiceAccount)
    }

    /// Returns the Unix time of the next step that needs no request.
    pub(super) fn next_step_at(&self) -> Option<i64> {
        let since = self.secret.annotations().get(names::PHASE_STARTED).and_then(|text| text.parse().ok());
        let since = since.map_or(0, Timestamp::as_second);
        match (self.phase(), self.kind) {
            (Phase::Steady, _) => Some(self.bundle.authorities().first()?.not_after() - CA_LIFETIME_SECS / 3),
            (Phase::Trusting, SecretKind::ServiceAccount) => Some(since),
            (Phase::Switched, SecretKind::ServiceAccount) => Some(since + TOKEN_GRACE_SECS),
            _ => Some(since + MIN_PHASE_SECS),
        }
    }

    /// Returns the Secret in its next phase. With a `request`, a new rotation begins.
    pub(super) fn advance(&self, planner: &Planner<'_>, request: Option<&str>) -> Result<Secret, PkiError> {
        let mut trusted: Vec<String> = match self.kind {
            SecretKind::ServiceAccount => self.public_keys.iter().map(PublicKey::to_pem).collect(),
            _ => self.bundle.authorities().iter().map(Certificate::to_pem).collect(),
        };
        let [key, next_key] = [KEY, NEXT_KEY].map(|name| entry(self.secret, name).unwrap_or_default());
        let render = |data: &[(&str, &str)]| render_secret(planner.input, self.kind, data, request);
        let mut secret = match self.phase() {
            Phase::Trusting => {
                trusted.reverse();
                render(&[(CERTIFICATE, &trusted.concat()), (KEY, next_key)])
            }
            Phase::Switched if request.is_none() => render(&[(CERTIFICATE, &trusted[0]), (KEY, key)]),
            Phase::Steady | Phase::Switched => {
                let (new, new_key) = generate(planner, self.kind)?;
                render(&[
                    (CERTIFICATE, &(trusted.swap_remove(0) + &new)),
                    (KEY, key),
                    (NEXT_KEY, new_key.to_pem().as_str()),
                ])
            }
        };
        let now = Timestamp::from_second(planner.now).map_err(|_| PkiError::TimeOutOfRange)?;
        secret.annotations_mut().insert(names::PHASE_STARTED.to_owned(), now.to_string());
        Ok(secret)
    }

    fn phase(&self) -> Phase {
        match (self.public_keys.len(), entry(self.secret, NEXT_KEY)) {
            (1, _) => Phase::Steady,
            (_, Some(_)) => Phase::Trusting,
            (_, None) => Phase::Switched,
        }
    }
}

/// Returns the Secret of a new authority.
pub(super) fn create_authority(planner: &Planner<'_>, kind: SecretKind) -> Result<Secret, PkiError> {
    let (public, key) = generate(planner, kind)?;
    Ok(render_secret(planner.input, kind, &[(CERTIFICATE, &public), (KEY, key.to_pem().as_str())], None))
}

/// Returns a new key, and its certificate or public key as PEM.
fn generate(planner: &Planner<'_>, kind: SecretKind) -> Result<(String, PrivateKey), PkiError> {
    let key = planner.keys.generate()?;
    if kind == SecretKind::ServiceAccount {
        return Ok((key.public_key().to_pem(), key));
    }
    // The time gives the two CAs of a rotation different subjects.
    let name = format!("{}@{}", planner.input.plane.secret_name(kind), planner.now);
    Ok((CertificateAuthority::new(&name, key.clone(), planner.now, CA_LIFETIME_SECS)?.certificate().to_pem(), key))
}
