//! TLS settings that accept the certificates that kubectl accepts.
//!
//! rustls is stricter than Go in two common cases. It rejects X.509 version 1 client certificates, which MicroK8s
//! issues, and a server whose own certificate is given as the CA.

use std::sync::Arc;

use allotment_http::is_https;
use allotment_pki::Zeroizing;
use allotment_pki::tls::{ServerVerifier, client_builder, client_identity};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::CertificateDer;

use super::config::ClientConfig;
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
    let uses_tls = is_https(&config.server) || config.proxy.as_ref().is_some_and(|proxy| is_https(proxy.url()));
    let verifier: Arc<dyn ServerCertVerifier> = match &material.authority {
        _ if config.is_insecure => Arc::new(ServerVerifier::insecure()),
        _ if !uses_tls => Arc::new(ServerVerifier::reject_all()),
        Some(pem) => Arc::new(bundle(pem)?),
        None => Arc::new(rustls_platform_verifier::Verifier::new(provider).map_err(|error| {
            invalid(format!("has no certificate-authority-data, and the system's CAs are unusable: {error}"))
        })?),
    };
    let builder = client_builder(verifier);
    Ok(match &material.identity {
        Some((certificate, key)) => {
            let identity = client_identity(certificate, key).map_err(|error| invalid(format!("has {error}")))?;
            builder.with_client_cert_resolver(identity)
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
    Ok(bundle(pem)?.certificates().iter().map(encode).collect())
}

fn bundle(pem: &[u8]) -> Result<ServerVerifier, ConfigError> {
    ServerVerifier::from_pem(pem)
        .ok_or_else(|| invalid("has no certificate in clusters[].cluster.certificate-authority-data or its file"))
}

#[cfg(test)]
mod tests {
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
    fn a_bundle_is_shared_without_its_key() {
        let pair = issue();
        let file = format!("{}{}", *pair.key_pem(), pair.certificate_pem());
        assert_eq!(certificates_only(file.as_bytes()).unwrap(), pair.certificate_pem());
    }
}
