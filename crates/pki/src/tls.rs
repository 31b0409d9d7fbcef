//! Verifies a TLS server against a CA bundle and loads client certificates, for all of the workspace's clients.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WantsClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, RootCertStore, SignatureScheme};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// Starts a client configuration that verifies servers with `verifier`.
pub fn client_builder(verifier: Arc<dyn ServerCertVerifier>) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .expect("aws-lc-rs supports the default versions")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
}

/// An unusable client certificate or key. The message completes a sentence such as "the file has".
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// There is no certificate.
    #[error("a client certificate that is not PEM")]
    Certificate,
    /// There is no supported key.
    #[error("a client key that is not an unencrypted ECDSA, Ed25519 or RSA key of at least 2048 bits")]
    Key,
    /// The certificate is for another key.
    #[error("a client key that does not belong to its client certificate")]
    Mismatch,
}

/// Pairs a client certificate with its key, both as PEM. Like Go, and unlike rustls, it accepts X.509 version 1.
///
/// # Errors
/// Fails if either is malformed, or if they do not match.
pub fn client_identity(certificate: &[u8], key: &[u8]) -> Result<Arc<SingleCertAndKey>, IdentityError> {
    let chain: Vec<_> = CertificateDer::pem_slice_iter(certificate).map_while(Result::ok).collect();
    let leaf = chain.first().ok_or(IdentityError::Certificate)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| IdentityError::Key)?;
    let key = default_provider().key_provider.load_private_key(key).map_err(|_| IdentityError::Key)?;
    // Only the server has to understand the certificate.
    let certified = X509Certificate::from_der(leaf).ok().map(|(_, parsed)| parsed.public_key().raw.to_vec());
    if certified.zip(key.public_key()).is_some_and(|(certified, own)| certified != *own) {
        return Err(IdentityError::Mismatch);
    }
    Ok(Arc::new(CertifiedKey::new(chain, key).into()))
}

/// A verifier that, like Go's, also accepts a serving certificate that is itself in the bundle. `openssl req -x509`
/// creates such certificates, which WebPKI rejects because they are CAs.
#[derive(Debug)]
pub struct ServerVerifier {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    is_insecure: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerVerifier {
    /// Trusts `certificates`, except for malformed ones. Returns `None` if that leaves none.
    pub fn new(certificates: Vec<CertificateDer<'static>>) -> Option<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        (!roots.is_empty()).then(|| ServerVerifier { certificates, roots, ..ServerVerifier::reject_all() })
    }

    /// Trusts the certificates in a PEM file. Returns `None` if it has no usable one.
    pub fn from_pem(pem: &[u8]) -> Option<Self> {
        ServerVerifier::new(CertificateDer::pem_slice_iter(pem).map_while(Result::ok).collect())
    }

    /// Trusts no server, for a client that uses only plain HTTP.
    pub fn reject_all() -> Self {
        ServerVerifier {
            certificates: Vec::new(),
            roots: RootCertStore::empty(),
            is_insecure: false,
            algorithms: default_provider().signature_verification_algorithms,
        }
    }

    /// Trusts every server, like `insecure-skip-tls-verify`.
    pub fn insecure() -> Self {
        ServerVerifier { is_insecure: true, ..ServerVerifier::reject_all() }
    }

    /// Returns the certificates of the bundle.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }
}

/// Checks a certificate that is itself trusted. It needs no issuer, but its dates and extended key usage still apply.
fn check_trusted_leaf(leaf: &[u8], now: UnixTime) -> Result<(), CertificateError> {
    let (_, leaf) = X509Certificate::from_der(leaf).map_err(|_| CertificateError::BadEncoding)?;
    let usage = leaf.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
        now if now < leaf.validity().not_before.timestamp() => Err(CertificateError::NotValidYet),
        now if now > leaf.validity().not_after.timestamp() => Err(CertificateError::Expired),
        _ if usage.is_none_or(|usage| usage.value.any || usage.value.server_auth) => Ok(()),
        _ => Err(CertificateError::InvalidPurpose),
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.is_insecure {
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(leaf)?;
        if self.certificates.iter().any(|trusted| trusted[..] == leaf[..]) {
            check_trusted_leaf(leaf, now)?;
        } else {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all)?;
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Certificate, CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys};

    const NOW: i64 = 1_800_000_000;

    /// Returns a new CA and its certificate for `api`.
    fn issue(usage: LeafUsage) -> (Certificate, Certificate) {
        let authority = CertificateAuthority::new("ca", RandomKeys.generate().unwrap(), NOW, 86_400).unwrap();
        let names = vec!["api".into()];
        let leaf = Leaf { common_name: "api".to_owned(), organization: None, usage, names, lifetime_secs: 3600 };
        let pair = authority.issue(&leaf, RandomKeys.generate().unwrap(), NOW).unwrap();
        (authority.certificate().clone(), pair.certificate().clone())
    }

    fn trusting(certificate: &Certificate) -> ServerVerifier {
        ServerVerifier::from_pem(certificate.to_pem().as_bytes()).unwrap()
    }

    fn accepts(verifier: &ServerVerifier, leaf: &Certificate, name: &'static str, now: i64) -> bool {
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now.unsigned_abs()));
        let (leaf, name) = (CertificateDer::from(leaf.der()), ServerName::try_from(name).unwrap());
        verifier.verify_server_cert(&leaf, &[], &name, &[], now).is_ok()
    }

    #[test]
    fn a_leaf_needs_the_right_name_and_date_even_if_it_is_trusted() {
        let ((authority, leaf), (_, other)) = (issue(LeafUsage::Peer), issue(LeafUsage::Peer));
        for verifier in [trusting(&authority), trusting(&leaf)] {
            assert!(accepts(&verifier, &leaf, "api", NOW));
            assert!(!accepts(&verifier, &other, "api", NOW));
            assert!(!accepts(&verifier, &leaf, "other", NOW));
            assert!(!accepts(&verifier, &leaf, "api", NOW + 7200));
            assert!(!accepts(&verifier, &leaf, "api", NOW - 86_400));
        }
    }

    #[test]
    fn a_client_certificate_cannot_serve() {
        let (authority, leaf) = issue(LeafUsage::Client);
        assert!(!accepts(&trusting(&authority), &leaf, "api", NOW));
        let now = UnixTime::since_unix_epoch(Duration::from_secs(NOW.unsigned_abs()));
        assert_eq!(check_trusted_leaf(leaf.der(), now), Err(CertificateError::InvalidPurpose));
    }

    #[test]
    fn only_the_insecure_verifier_needs_no_bundle() {
        let (_, leaf) = issue(LeafUsage::Peer);
        assert!(ServerVerifier::from_pem(b"not PEM").is_none());
        assert!(!accepts(&ServerVerifier::reject_all(), &leaf, "api", NOW));
        assert!(accepts(&ServerVerifier::insecure(), &leaf, "other", NOW));
    }
}
