//! Verification of certificate chains against a CA bundle.

use std::time::Duration;

use rustls_pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

use crate::Certificate;

/// A chain verification failure.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    /// The peer presented no certificate.
    #[error("no certificate")]
    NoCertificate,
    /// The bundle contains no currently valid CA.
    #[error("no valid CA is available to verify the certificate")]
    NoAuthority,
    /// The certificate has expired or is not yet valid.
    #[error("the certificate has expired or is not yet valid")]
    OutsideValidity,
    /// The chain does not lead to a CA in the bundle.
    #[error("the certificate is not signed by a trusted CA")]
    UnknownIssuer,
    /// The certificate lacks the required extended key usage.
    #[error("the certificate lacks the required extended key usage")]
    WrongUsage,
    /// Verification failed for another reason.
    #[error("the certificate cannot be verified: {reason}")]
    Invalid { reason: String },
}

/// A set of trusted CAs. It contains more than one during CA rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaBundle {
    authorities: Vec<Certificate>,
}

impl CaBundle {
    /// Creates a bundle that trusts `authorities`.
    pub fn new(authorities: Vec<Certificate>) -> Self {
        CaBundle { authorities }
    }

    /// Parses a PEM file of CA certificates.
    pub fn from_pem(text: &str) -> Result<Self, crate::PkiError> {
        Ok(CaBundle { authorities: Certificate::all_from_pem(text)? })
    }

    /// Returns the CA certificates.
    pub fn authorities(&self) -> &[Certificate] {
        &self.authorities
    }

    /// Encodes the bundle as PEM.
    pub fn to_pem(&self) -> String {
        self.authorities.iter().map(Certificate::to_pem).collect()
    }

    /// Verifies a client's chain, leaf first, at `now` (Unix seconds).
    pub fn verify_client(&self, chain: &[CertificateDer<'_>], now: i64) -> Result<(), ChainError> {
        self.verify(chain, now, KeyUsage::client_auth())
    }

    /// Verifies a server's chain, leaf first, at `now` (Unix seconds). Does not verify the host name.
    pub fn verify_server(&self, chain: &[CertificateDer<'_>], now: i64) -> Result<(), ChainError> {
        self.verify(chain, now, KeyUsage::server_auth())
    }

    fn verify(&self, chain: &[CertificateDer<'_>], now: i64, usage: KeyUsage) -> Result<(), ChainError> {
        let (leaf, intermediates) = chain.split_first().ok_or(ChainError::NoCertificate)?;
        let roots: Vec<CertificateDer<'_>> = self.authorities.iter().map(|ca| CertificateDer::from(ca.der())).collect();
        // Exclude expired CAs, because webpki does not check the validity period of trust anchors.
        let valid = self.authorities.iter().zip(&roots).filter(|(ca, _)| ca.is_valid_at(now));
        let anchors = valid
            .filter(|(ca, _)| ca.is_ca())
            .filter_map(|(_, root)| webpki::anchor_from_trusted_cert(root).ok())
            .collect::<Vec<_>>();
        if anchors.is_empty() {
            return Err(ChainError::NoAuthority);
        }
        let end_entity = EndEntityCert::try_from(leaf).map_err(to_chain_error)?;
        let at = UnixTime::since_unix_epoch(Duration::from_secs(u64::try_from(now).unwrap_or(0)));
        let checked =
            end_entity.verify_for_usage(webpki::ALL_VERIFICATION_ALGS, &anchors, intermediates, at, usage, None, None);
        checked.map(|_| ()).map_err(to_chain_error)
    }
}

fn to_chain_error(error: webpki::Error) -> ChainError {
    match error {
        webpki::Error::CertExpired { .. }
        | webpki::Error::CertNotValidYet { .. }
        | webpki::Error::InvalidCertValidity => ChainError::OutsideValidity,
        webpki::Error::UnknownIssuer => ChainError::UnknownIssuer,
        webpki::Error::RequiredEkuNotFoundContext(_) => ChainError::WrongUsage,
        other => ChainError::Invalid { reason: other.to_string() },
    }
}
