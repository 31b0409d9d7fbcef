//! Parsed PKCS #10 certificate requests, and the format check for issued certificates.

use aws_lc_rs::signature::{ECDSA_P521_SHA512_ASN1, UnparsedPublicKey};
use x509_parser::error::X509Error;
use x509_parser::prelude::{FromDer as _, X509Certificate, X509CertificationRequest};

use crate::PkiError;

/// A certificate request whose signature is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateRequest {
    organizations: Vec<String>,
}

impl CertificateRequest {
    /// Parses the first block of a PEM file, and verifies that the requested key signed it.
    ///
    /// # Errors
    /// The block is missing, has another type or is malformed, or the signature is invalid.
    pub fn from_pem(text: &[u8]) -> Result<Self, PkiError> {
        const TAG: &str = "CERTIFICATE REQUEST";
        let malformed = |reason: &dyn std::fmt::Display| PkiError::malformed("certificate request", reason);
        let block = pem::parse(text).ok().filter(|block| block.tag() == TAG);
        let block = block.ok_or(PkiError::NoPemBlock { wanted: TAG })?;
        let (rest, request) =
            X509CertificationRequest::from_der(block.contents()).map_err(|error| malformed(&error))?;
        if !rest.is_empty() {
            return Err(malformed(&"trailing bytes"));
        }
        match request.verify_signature() {
            Ok(()) => {}
            Err(X509Error::SignatureUnsupportedAlgorithm) if is_signed_with_p521(&request) => {}
            Err(error) => return Err(malformed(&error)),
        }
        let organizations = request.certification_request_info.subject.iter_organization();
        let organizations: Result<_, _> = organizations.map(|name| name.as_str().map(str::to_owned)).collect();
        Ok(CertificateRequest { organizations: organizations.map_err(|error| malformed(&error))? })
    }

    /// Returns the subject's organizations (a client's groups).
    pub fn organizations(&self) -> &[String] {
        &self.organizations
    }
}

/// Verifies a signature on the curve P-521, which Go supports and `x509-parser` does not.
fn is_signed_with_p521(request: &X509CertificationRequest<'_>) -> bool {
    let info = &request.certification_request_info;
    let key = UnparsedPublicKey::new(&ECDSA_P521_SHA512_ASN1, &info.subject_pki.subject_public_key.data);
    key.verify(info.raw, &request.signature_value.data).is_ok()
}

/// Checks that a PEM file contains only certificates, and at least one. Unlike [`crate::Certificate`], it accepts any
/// key type.
///
/// # Errors
/// The file has no block, or a block has another type, has headers or is malformed.
pub fn check_certificate_pem(text: &[u8]) -> Result<(), PkiError> {
    let malformed = |reason: &dyn std::fmt::Display| PkiError::malformed("certificate", reason);
    let blocks = pem::parse_many(text).map_err(|_| malformed(&"not PEM"))?;
    if blocks.is_empty() {
        return Err(PkiError::NoPemBlock { wanted: "CERTIFICATE" });
    }
    for block in &blocks {
        if block.tag() != "CERTIFICATE" || block.headers().iter().next().is_some() {
            return Err(malformed(&"only CERTIFICATE blocks without headers are allowed"));
        }
        X509Certificate::from_der(block.contents()).map_err(|error| malformed(&error))?;
    }
    Ok(())
}
