//! TLS for the shared listener: serving certificate selection and client certificates.
//!
//! One listener serves all tenants, and the request path selects the tenant after the handshake. The handshake
//! therefore requests an optional client certificate and checks only that the client holds its private key.
//! [`crate::auth`] verifies the chain against the tenant's CA on each request.

mod addresses;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock, RwLock};

use allotment_machinery::sync::IgnorePoison;
use allotment_pki::CertificatePair;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert, ServerSessionMemoryCache};
use rustls::sign::CertifiedKey;
use rustls::{DigitallySignedStruct, DistinguishedName, ServerConfig, SignatureScheme};

use crate::auth::PeerCertificates;

pub use addresses::server_config_with_addresses;

/// The SNI suffix that, appended to a tenant's ID, selects the tenant's serving certificate.
pub const TENANT_DOMAIN: &str = ".clusters.allotment.internal";

/// Maximum resumable sessions. The oldest are evicted. Each takes about 2 KiB.
const MAX_SESSIONS: usize = 1024;
/// Maximum length of a client certificate chain, including the leaf.
const MAX_CHAIN: usize = 8;

/// An error in the TLS configuration.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TlsError {
    /// rustls rejected the certificate or its key.
    #[error("the serving certificate of {whose} cannot be used")]
    Certificate {
        /// `the platform`, or the tenant's id.
        whose: String,
        /// The underlying error.
        #[source]
        source: rustls::Error,
    },
    /// The required protocol versions are not available.
    #[error("failed to configure TLS")]
    Configuration(#[source] rustls::Error),
}

/// The serving certificates: the platform's by default, and a tenant's if SNI selects it. A replaced certificate takes
/// effect at the next handshake.
pub struct ServingCertificates {
    provider: Arc<CryptoProvider>,
    platform: RwLock<Arc<CertifiedKey>>,
    tenants: RwLock<BTreeMap<String, Arc<CertifiedKey>>>,
    address_issuer: OnceLock<addresses::AddressIssuer>,
}

impl fmt::Debug for ServingCertificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServingCertificates").finish_non_exhaustive()
    }
}

impl ServingCertificates {
    /// Creates the set with only the platform's certificate.
    pub fn new(platform: &CertificatePair) -> Result<Self, TlsError> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let key = certified(&provider, platform, "the platform")?;
        Ok(ServingCertificates {
            provider,
            platform: RwLock::new(key),
            tenants: RwLock::default(),
            address_issuer: OnceLock::new(),
        })
    }

    /// Replaces the platform's certificate.
    pub fn set_platform(&self, pair: &CertificatePair) -> Result<(), TlsError> {
        let key = certified(&self.provider, pair, "the platform")?;
        *self.platform.write().ignore_poison() = key;
        Ok(())
    }

    /// Serves `pair` to clients whose SNI selects the tenant `id`.
    pub fn set_tenant(&self, id: &str, pair: &CertificatePair) -> Result<(), TlsError> {
        let key = certified(&self.provider, pair, id)?;
        self.tenants.write().ignore_poison().insert(id.to_ascii_lowercase(), key);
        Ok(())
    }

    /// Removes a tenant's certificate.
    pub fn remove_tenant(&self, id: &str) {
        self.tenants.write().ignore_poison().remove(&id.to_ascii_lowercase());
    }

    fn select(&self, server_name: Option<&str>) -> Arc<CertifiedKey> {
        let tenant_key = server_name
            .and_then(tenant_of_server_name)
            .and_then(|id| self.tenants.read().ignore_poison().get(&id).cloned());
        tenant_key.unwrap_or_else(|| Arc::clone(&self.platform.read().ignore_poison()))
    }
}

impl ResolvesServerCert for ServingCertificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.select(hello.server_name()))
    }
}

fn certified(provider: &CryptoProvider, pair: &CertificatePair, owner: &str) -> Result<Arc<CertifiedKey>, TlsError> {
    let chain = pair.chain().iter().map(|certificate| CertificateDer::from(certificate.der().to_vec())).collect();
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(pair.key().pkcs8().to_vec()));
    let result = CertifiedKey::from_der(chain, key, provider);
    result.map(Arc::new).map_err(|source| TlsError::Certificate { whose: owner.to_owned(), source })
}

/// Returns the lowercase ID of the tenant that a server name selects, if any.
pub(crate) fn tenant_of_server_name(server_name: &str) -> Option<String> {
    let name = server_name.to_ascii_lowercase();
    let id = name.strip_suffix(TENANT_DOMAIN)?;
    (!id.is_empty() && !id.contains('.')).then(|| id.to_owned())
}

/// Builds a server configuration for TLS 1.2 and 1.3, with ALPN for HTTP/2 and HTTP/1.1.
pub fn server_config(certificates: Arc<ServingCertificates>) -> Result<Arc<ServerConfig>, TlsError> {
    let provider = Arc::clone(&certificates.provider);
    let verifier = Arc::new(PossessionVerifier { algorithms: provider.signature_verification_algorithms });
    let builder = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Configuration)?;
    let mut config = builder.with_client_cert_verifier(verifier).with_cert_resolver(certificates);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config.session_storage = ServerSessionMemoryCache::new(MAX_SESSIONS);
    // API clients reuse their connections, so one resumption ticket is enough.
    config.send_tls13_tickets = 1;
    Ok(Arc::new(config))
}

/// The client's attributes from the TLS handshake.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    /// The client's certificate chain, if it presented one.
    pub certificates: Option<PeerCertificates>,
    /// The tenant that SNI selected. The connection can then reach only this tenant.
    pub tenant: Option<String>,
}

impl Peer {
    /// Reads the attributes from a connection that has completed its handshake.
    pub(crate) fn from_connection(connection: &rustls::ServerConnection) -> Self {
        let chain = connection.peer_certificates().filter(|chain| !chain.is_empty());
        Peer {
            certificates: chain.map(PeerCertificates::new),
            tenant: connection.server_name().and_then(tenant_of_server_name),
        }
    }
}

/// A verifier that accepts any certificate whose private key the client holds.
#[derive(Debug)]
struct PossessionVerifier {
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientCertVerifier for PossessionVerifier {
    fn offer_client_auth(&self) -> bool {
        true
    }

    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        if intermediates.len() >= MAX_CHAIN {
            return Err(rustls::Error::General("the client sent too many certificates".to_owned()));
        }
        ParsedCertificate::try_from(end_entity)?;
        Ok(ClientCertVerified::assertion())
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
mod tests;
