//! TLS settings that accept the certificates that kubectl accepts.
//!
//! rustls is stricter than Go in two common cases. It rejects X.509 version 1 client certificates, which MicroK8s
//! issues, and a server whose own certificate is given as the CA.

use std::sync::Arc;

use allotment_pki::{Certificate, Zeroizing};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::config::{ClientConfig, is_https};
use super::error::{ConfigError, invalid};

/// The number of bytes that fill one line of a PEM file.
const PEM_LINE_BYTES: usize = 48;

type Pem = Zeroizing<Vec<u8>>;

/// The PEM data that a TLS configuration is built from.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Material {
    pub(super) authority: Option<Pem>,
    /// The client certificate and its key.
    pub(super) identity: Option<(Pem, Pem)>,
}

pub(super) fn configure(config: &ClientConfig, material: &Material) -> Result<rustls::ClientConfig, ConfigError> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let algorithms = provider.signature_verification_algorithms;
    let uses_tls = is_https(&config.server) || config.proxy.as_ref().is_some_and(|proxy| is_https(proxy.0.uri()));
    let verifier: Arc<dyn ServerCertVerifier> = match &material.authority {
        _ if config.is_insecure => Arc::new(Verifier { bundle: None, algorithms }),
        _ if !uses_tls => Arc::new(Verifier { bundle: Some(Bundle::new(Vec::new())), algorithms }),
        Some(pem) => Arc::new(Verifier { bundle: Some(Bundle::new(authorities(pem)?)), algorithms }),
        None => Arc::new(rustls_platform_verifier::Verifier::new(provider.clone()).map_err(|error| {
            invalid(format!("has no certificate-authority-data, and the system's CAs are unusable: {error}"))
        })?),
    };
    let builder = rustls::ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|error| invalid(format!("cannot be used with TLS: {error}")))?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    Ok(match &material.identity {
        Some((certificate, key)) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity(certificate, key, &provider)?)))
        }
        None => builder.with_no_client_auth(),
    })
}

/// Returns the certificates of a CA bundle as PEM. The bundle's file may also hold a private key.
pub(super) fn certificates_only(pem: &[u8]) -> Result<String, ConfigError> {
    let encode = |der: &CertificateDer<'_>| {
        let lines: Vec<String> = der.chunks(PEM_LINE_BYTES).map(|chunk| STANDARD.encode(chunk)).collect();
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
    };
    Ok(authorities(pem)?.iter().map(encode).collect())
}

fn authorities(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem).map_while(Result::ok).collect();
    if RootCertStore::empty().add_parsable_certificates(certificates.iter().cloned()).0 == 0 {
        return Err(invalid("has no certificate in clusters[].cluster.certificate-authority-data or its file"));
    }
    Ok(certificates)
}

/// Pairs a client certificate with its key. Only the server has to understand the certificate.
fn identity(certificate: &[u8], key: &[u8], provider: &CryptoProvider) -> Result<CertifiedKey, ConfigError> {
    let chain: Vec<_> = CertificateDer::pem_slice_iter(certificate).map_while(Result::ok).collect();
    let leaf = chain.first().ok_or_else(|| invalid("has a client certificate that is not PEM"))?;
    let key = PrivateKeyDer::from_pem_slice(key).ok().and_then(|key| provider.key_provider.load_private_key(key).ok());
    let key = key.ok_or_else(|| {
        invalid("has a client key that is not an unencrypted ECDSA, Ed25519 or RSA key of at least 2048 bits")
    })?;
    let certified_key = match ParsedCertificate::try_from(leaf) {
        Ok(parsed) => Some(parsed.subject_public_key_info().to_vec()),
        Err(_) => Certificate::from_der(leaf).ok().map(|parsed| parsed.public_key().der().to_vec()),
    };
    if certified_key.zip(key.public_key()).is_some_and(|(certified, own)| certified != *own) {
        return Err(invalid("has a client key that does not belong to its client certificate"));
    }
    Ok(CertifiedKey::new(chain, key))
}

#[derive(Debug)]
struct Bundle {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
}

impl Bundle {
    fn new(certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        Bundle { certificates, roots }
    }
}

#[derive(Debug)]
struct Verifier {
    /// The trusted certificates, or `None` for `insecure-skip-tls-verify`.
    bundle: Option<Bundle>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(bundle) = &self.bundle else { return Ok(ServerCertVerified::assertion()) };
        let parsed = ParsedCertificate::try_from(leaf)?;
        let is_listed = bundle.certificates.iter().any(|trusted| trusted.as_ref() == leaf.as_ref());
        match is_listed.then(|| Certificate::from_der(leaf).ok()).flatten() {
            // A certificate that is itself trusted needs no issuer, but its dates and names still apply.
            Some(trusted) => match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
                now if now < trusted.not_before() => return Err(CertificateError::NotValidYet.into()),
                now if now > trusted.not_after() => return Err(CertificateError::Expired.into()),
                _ => {}
            },
            None => {
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    &bundle.roots,
                    intermediates,
                    now,
                    self.algorithms.all,
                )?;
            }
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

    use allotment_pki::{CertificateAuthority, CertificatePair, KeySource as _, Leaf, LeafUsage, RandomKeys};

    use super::*;

    const NOW: i64 = 1_800_000_000;

    fn issue() -> CertificatePair {
        let authority = CertificateAuthority::new("ca", RandomKeys.generate().unwrap(), NOW, 86_400).unwrap();
        let leaf = Leaf {
            common_name: "api".to_owned(),
            organization: None,
            usage: LeafUsage::Peer,
            names: vec!["api".into()],
            lifetime_secs: 3600,
        };
        authority.issue(&leaf, RandomKeys.generate().unwrap(), NOW).unwrap()
    }

    #[test]
    fn a_trusted_leaf_needs_the_right_name_and_date() {
        let (trusted, other) = (issue(), issue());
        let bundle = Bundle::new(authorities(trusted.certificate_pem().as_bytes()).unwrap());
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        let verifier = Verifier { bundle: Some(bundle), algorithms };
        let accepts = |pair: &CertificatePair, name: &'static str, now: i64| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs(now.unsigned_abs()));
            let leaf = CertificateDer::from(pair.certificate().der());
            verifier.verify_server_cert(&leaf, &[], &ServerName::try_from(name).unwrap(), &[], now).is_ok()
        };
        assert!(accepts(&trusted, "api", NOW));
        assert!(!accepts(&other, "api", NOW));
        assert!(!accepts(&trusted, "other", NOW));
        assert!(!accepts(&trusted, "api", NOW + 7200));
        assert!(!accepts(&trusted, "api", NOW - 86_400));
    }

    #[test]
    fn a_bundle_is_shared_without_its_key() {
        let pair = issue();
        let file = format!("{}{}", *pair.key_pem(), pair.certificate_pem());
        assert_eq!(certificates_only(file.as_bytes()).unwrap(), pair.certificate_pem());
    }
}
