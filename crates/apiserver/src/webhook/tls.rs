//! The TLS configuration for calls to a webhook.

use std::sync::{Arc, LazyLock};

use allotment_pki::Certificate;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

/// The host's CAs, which apply to webhooks without a `caBundle`.
static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> =
    LazyLock::new(|| root_store(&rustls_native_certs::load_native_certs().certs));

/// Builds the configuration that trusts the PEM certificates in `ca_bundle`, or the host's CAs if it is blank.
pub(crate) fn client_config(ca_bundle: &[u8]) -> Result<Arc<ClientConfig>, &'static str> {
    let bundle: Vec<_> = CertificateDer::pem_slice_iter(ca_bundle).map_while(Result::ok).collect();
    let (roots, no_roots) = if ca_bundle.trim_ascii().is_empty() {
        (Arc::clone(&SYSTEM_ROOTS), "clientConfig has no caBundle, and the API server's host has no root certificates")
    } else {
        (root_store(&bundle), "unable to load root certificates: unable to parse bytes as PEM block")
    };
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let chains = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build();
    let verifier = Arc::new(Verifier { bundle, chains: chains.map_err(|_| no_roots)? });
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|_| "failed to configure TLS")?.dangerous();
    Ok(Arc::new(builder.with_custom_certificate_verifier(verifier).with_no_client_auth()))
}

fn root_store(certificates: &[CertificateDer<'static>]) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.iter().cloned());
    Arc::new(roots)
}

/// A verifier that, like Go's, also accepts a serving certificate that is itself in the bundle. `openssl req -x509`
/// creates such certificates, which WebPKI rejects because they are CAs.
#[derive(Debug)]
struct Verifier {
    bundle: Vec<CertificateDer<'static>>,
    chains: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let is_valid =
            |leaf: Certificate| leaf.is_valid_at(now.as_secs().cast_signed()) && leaf.is_valid_for_host(&name.to_str());
        if self.bundle.iter().any(|trusted| trusted[..] == leaf[..]) && Certificate::from_der(leaf).is_ok_and(is_valid)
        {
            return Ok(ServerCertVerified::assertion());
        }
        self.chains.verify_server_cert(leaf, intermediates, name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
