//! Parsed X.509 certificates. Parsing does not establish trust: use [`crate::CaBundle`] to verify a chain.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use rustls_pki_types::{CertificateDer, ServerName};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate};
use zeroize::Zeroizing;

use crate::key::encode_pem;
use crate::{PkiError, PrivateKey, PublicKey};

/// A parsed certificate. Cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    der: Arc<[u8]>,
    fields: Arc<Fields>,
}

#[derive(PartialEq, Eq)]
struct Fields {
    common_name: String,
    organizations: Vec<String>,
    serial: Vec<u8>,
    not_before: i64,
    not_after: i64,
    is_ca: bool,
    allows_certificate_signing: bool,
    dns_names: Vec<String>,
    ip_addresses: Vec<IpAddr>,
    public_key: PublicKey,
    subject: Vec<u8>,
    issuer: Vec<u8>,
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificate")
            .field("common_name", &self.fields.common_name)
            .field("organizations", &self.fields.organizations)
            .field("not_after", &self.fields.not_after)
            .finish_non_exhaustive()
    }
}

impl Certificate {
    /// Parses a DER certificate.
    pub fn from_der(der: &[u8]) -> Result<Self, PkiError> {
        let malformed = |reason: &dyn fmt::Display| PkiError::malformed("certificate", reason);
        let (rest, parsed) = X509Certificate::from_der(der).map_err(|error| malformed(&error))?;
        if !rest.is_empty() {
            return Err(malformed(&"trailing bytes"));
        }
        let subject = parsed.subject();
        let text = |attribute: &x509_parser::x509::AttributeTypeAndValue<'_>| attribute.as_str().map(str::to_owned);
        // The last common name wins, as in Go's crypto/x509.
        let common_name = subject.iter_common_name().last().map(text).transpose();
        let organizations = subject.iter_organization().map(text).collect::<Result<Vec<_>, _>>();
        let mut dns_names = Vec::new();
        let mut ip_addresses = Vec::new();
        let san = parsed.subject_alternative_name().map_err(|error| malformed(&error))?;
        for name in san.iter().flat_map(|extension| &extension.value.general_names) {
            match name {
                GeneralName::DNSName(name) => dns_names.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => ip_addresses.extend(address(bytes)),
                _ => {}
            }
        }
        let constraints = parsed.basic_constraints().map_err(|error| malformed(&error))?;
        let may_sign = parsed.key_usage().is_ok_and(|usage| usage.is_none_or(|it| it.value.key_cert_sign()));
        let fields = Fields {
            common_name: common_name.map_err(|error| malformed(&error))?.unwrap_or_default(),
            organizations: organizations.map_err(|error| malformed(&error))?,
            serial: parsed.tbs_certificate.raw_serial().to_vec(),
            not_before: parsed.validity().not_before.timestamp(),
            not_after: parsed.validity().not_after.timestamp(),
            is_ca: constraints.is_some_and(|extension| extension.value.ca),
            allows_certificate_signing: may_sign,
            dns_names,
            ip_addresses,
            public_key: PublicKey::from_der(parsed.public_key().raw)?,
            subject: subject.as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
        };
        Ok(Certificate { der: Arc::from(der), fields: Arc::new(fields) })
    }

    /// Parses the first certificate in a PEM file.
    pub fn from_pem(text: &str) -> Result<Self, PkiError> {
        let all = Certificate::all_from_pem(text)?;
        all.into_iter().next().ok_or(PkiError::NoPemBlock { wanted: "CERTIFICATE" })
    }

    /// Parses every certificate in a PEM file.
    pub fn all_from_pem(text: &str) -> Result<Vec<Self>, PkiError> {
        let blocks = pem::parse_many(text).map_err(|_| PkiError::malformed("certificate", "not PEM"))?;
        let certificates = blocks.iter().filter(|block| block.tag() == "CERTIFICATE");
        certificates.map(|block| Certificate::from_der(block.contents())).collect()
    }

    /// Encodes the certificate as PEM.
    pub fn to_pem(&self) -> String {
        encode_pem(&pem::Pem::new("CERTIFICATE", self.der.to_vec()))
    }

    /// Returns the DER encoding.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Returns the subject's common name (a client's user name), or an empty string.
    pub fn common_name(&self) -> &str {
        &self.fields.common_name
    }

    /// Returns the subject's organizations (a client's groups).
    pub fn organizations(&self) -> &[String] {
        &self.fields.organizations
    }

    /// Returns the big-endian serial number.
    pub fn serial(&self) -> &[u8] {
        &self.fields.serial
    }

    /// Returns the start of the validity period, in Unix seconds.
    pub fn not_before(&self) -> i64 {
        self.fields.not_before
    }

    /// Returns the inclusive end of the validity period, in Unix seconds.
    pub fn not_after(&self) -> i64 {
        self.fields.not_after
    }

    /// Returns whether `now` (Unix seconds) is within the validity period.
    pub fn is_valid_at(&self, now: i64) -> bool {
        (self.fields.not_before..=self.fields.not_after).contains(&now)
    }

    /// Returns whether the basic constraints mark the certificate as a CA.
    pub fn is_ca(&self) -> bool {
        self.fields.is_ca
    }

    /// Returns whether the key usage is unrestricted or includes `keyCertSign`.
    pub fn allows_certificate_signing(&self) -> bool {
        self.fields.allows_certificate_signing
    }

    /// Returns whether a subject alternative name, which may be a wildcard, matches a DNS name or IP address.
    pub fn is_valid_for_host(&self, host: &str) -> bool {
        let der = CertificateDer::from(self.der());
        let name = ServerName::try_from(host);
        let certificate = webpki::EndEntityCert::try_from(&der);
        name.is_ok_and(|name| certificate.is_ok_and(|it| it.verify_is_valid_for_subject_name(&name).is_ok()))
    }

    /// Returns whether the subject equals the issuer, as in a root certificate.
    pub fn is_self_issued(&self) -> bool {
        self.names_as_issuer(self)
    }

    /// Returns whether the issuer equals the subject of `other`. Does not verify the signature.
    pub fn names_as_issuer(&self, other: &Certificate) -> bool {
        self.fields.issuer == other.fields.subject
    }

    /// Returns the DNS subject alternative names.
    pub fn dns_names(&self) -> &[String] {
        &self.fields.dns_names
    }

    /// Returns the IP subject alternative names.
    pub fn ip_addresses(&self) -> &[IpAddr] {
        &self.fields.ip_addresses
    }

    /// Returns the subject's public key.
    pub fn public_key(&self) -> &PublicKey {
        &self.fields.public_key
    }

    /// Returns the SHA-256 digest of the DER encoding, in lowercase hex.
    pub fn fingerprint(&self) -> String {
        crate::hex(digest(&SHA256, &self.der).as_ref())
    }
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from),
        16 => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
        _ => None,
    }
}

/// A certificate chain and its private key, as stored in a `kubernetes.io/tls` Secret.
#[derive(Clone, Debug)]
pub struct CertificatePair {
    chain: Vec<Certificate>,
    key: PrivateKey,
}

impl CertificatePair {
    /// Pairs a chain, leaf first, with the leaf's private key.
    ///
    /// # Errors
    /// Fails if the chain is empty or the key does not match the leaf.
    pub fn new(chain: Vec<Certificate>, key: PrivateKey) -> Result<Self, PkiError> {
        let leaf = chain.first().ok_or(PkiError::NoPemBlock { wanted: "CERTIFICATE" })?;
        if leaf.public_key() != key.public_key() {
            return Err(PkiError::KeyMismatch);
        }
        Ok(CertificatePair { chain, key })
    }

    /// Parses the contents of `tls.crt` and `tls.key`.
    pub fn from_pem(certificates: &str, key: &str) -> Result<Self, PkiError> {
        CertificatePair::new(Certificate::all_from_pem(certificates)?, PrivateKey::from_pem(key)?)
    }

    /// Returns the leaf certificate.
    pub fn certificate(&self) -> &Certificate {
        &self.chain[0]
    }

    /// Returns the leaf followed by any intermediate certificates.
    pub fn chain(&self) -> &[Certificate] {
        &self.chain
    }

    /// Returns the leaf's private key.
    pub fn key(&self) -> &PrivateKey {
        &self.key
    }

    /// Encodes the chain for `tls.crt`.
    pub fn certificate_pem(&self) -> String {
        self.chain.iter().map(Certificate::to_pem).collect()
    }

    /// Encodes the private key for `tls.key`.
    pub fn key_pem(&self) -> Zeroizing<String> {
        self.key.to_pem()
    }
}
