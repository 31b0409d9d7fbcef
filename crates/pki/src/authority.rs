//! Creates and loads certificate authorities (CAs), and issues leaf certificates.

use std::net::IpAddr;
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyUsagePurpose, SanType, SerialNumber, SubjectPublicKeyInfo,
};
use rustls_pki_types::CertificateDer;

use crate::issuer::with_exact_issuer;
use crate::{CaBundle, Certificate, CertificatePair, PkiError, PrivateKey, PublicKey};

/// Number of seconds by which `notBefore` is backdated, to tolerate clock skew.
pub const BACKDATE_SECS: i64 = 300;

/// The latest Unix time that X.509 can represent: the end of the year 9999.
const MAX_UNIX_TIME: u64 = 253_402_300_799;

/// A subject alternative name (SAN).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubjectName {
    /// A DNS name.
    Dns(String),
    /// An IP address.
    Ip(IpAddr),
}

impl From<&str> for SubjectName {
    /// Parses `text` as an IP address, falling back to a DNS name.
    fn from(text: &str) -> Self {
        text.parse().map_or_else(|_| SubjectName::Dns(text.to_owned()), SubjectName::Ip)
    }
}

/// The extended key usage of a leaf certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeafUsage {
    /// TLS server authentication.
    Server,
    /// TLS client authentication.
    Client,
    /// Both server and client authentication, as etcd peers require.
    Peer,
}

/// The parameters of a leaf certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// The common name, which Kubernetes uses as a client's user name.
    pub common_name: String,
    /// The organization, which Kubernetes uses as a client's group.
    pub organization: Option<String>,
    pub usage: LeafUsage,
    /// The subject alternative names. Usually empty for clients.
    pub names: Vec<SubjectName>,
    /// The validity period, capped at the CA's expiry.
    pub lifetime_secs: i64,
}

/// A CA certificate and its private key.
#[derive(Clone, Debug)]
pub struct CertificateAuthority {
    pair: CertificatePair,
}

impl CertificateAuthority {
    /// Creates a self-signed CA that expires `lifetime_secs` after `now` (Unix seconds).
    pub fn new(common_name: &str, key: PrivateKey, now: i64, lifetime_secs: i64) -> Result<Self, PkiError> {
        let mut params = CertificateParams::default();
        params.distinguished_name = distinguished_name(common_name, None);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages =
            vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        set_validity(&mut params, now - BACKDATE_SECS, now.saturating_add(lifetime_secs))?;
        params.serial_number = Some(serial(&params, key.public_key(), &[], common_name));
        let signed = params.self_signed(&key).map_err(crypto_error("signing a CA certificate"))?;
        let pair = CertificatePair::new(vec![Certificate::from_der(signed.der())?], key)?;
        Ok(CertificateAuthority { pair })
    }

    /// Wraps an existing CA certificate and key.
    ///
    /// # Errors
    /// Fails if the certificate is not a CA.
    pub fn from_pair(pair: CertificatePair) -> Result<Self, PkiError> {
        if !pair.certificate().is_ca() {
            return Err(PkiError::NotAnAuthority { subject: pair.certificate().common_name().to_owned() });
        }
        Ok(CertificateAuthority { pair })
    }

    /// Loads a CA from the contents of `tls.crt` and `tls.key`.
    pub fn from_pem(certificate: &str, key: &str) -> Result<Self, PkiError> {
        CertificateAuthority::from_pair(CertificatePair::from_pem(certificate, key)?)
    }

    /// Returns the CA's certificate and private key.
    pub fn pair(&self) -> &CertificatePair {
        &self.pair
    }

    /// Returns the CA certificate.
    pub fn certificate(&self) -> &Certificate {
        self.pair.certificate()
    }

    /// Returns a bundle that trusts only this CA.
    pub fn bundle(&self) -> CaBundle {
        CaBundle::new(vec![self.certificate().clone()])
    }

    /// Issues a leaf certificate for `key` at `now` (Unix seconds).
    pub fn issue(&self, leaf: &Leaf, key: PrivateKey, now: i64) -> Result<CertificatePair, PkiError> {
        CertificatePair::new(vec![self.certify(leaf, key.public_key(), now)?], key)
    }

    /// Like [`Self::issue`], for a subject that keeps its private key.
    pub fn certify(&self, leaf: &Leaf, key: &PublicKey, now: i64) -> Result<Certificate, PkiError> {
        let subject = SubjectPublicKeyInfo::from_der(key.der()).map_err(|_| PkiError::UnsupportedKey)?;
        let ca = self.certificate();
        let mut params = CertificateParams::default();
        params.distinguished_name = distinguished_name(&leaf.common_name, leaf.organization.as_deref());
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        params.extended_key_usages = match leaf.usage {
            LeafUsage::Server => vec![ExtendedKeyUsagePurpose::ServerAuth],
            LeafUsage::Client => vec![ExtendedKeyUsagePurpose::ClientAuth],
            LeafUsage::Peer => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
        };
        params.subject_alt_names = leaf.names.iter().map(alternative_name).collect::<Result<_, _>>()?;
        params.use_authority_key_identifier_extension = true;
        let not_before = (now - BACKDATE_SECS).max(ca.not_before());
        let not_after = now.saturating_add(leaf.lifetime_secs).min(ca.not_after());
        set_validity(&mut params, not_before, not_after)?;
        params.serial_number = Some(serial(&params, key, ca.public_key().der(), &format!("{leaf:?}")));
        let issuer_der = CertificateDer::from(ca.der());
        let issuer = Issuer::from_ca_cert_der(&issuer_der, self.pair.key())
            .map_err(crypto_error("reading the CA certificate"))?;
        let signed = params.signed_by(&subject, &issuer).map_err(crypto_error("signing a certificate"))?;
        let der =
            with_exact_issuer(signed.der(), &self.pair).ok_or(PkiError::Crypto { operation: "encoding the issuer" })?;
        Certificate::from_der(&der)
    }
}

fn crypto_error(operation: &'static str) -> impl Fn(rcgen::Error) -> PkiError {
    move |_| PkiError::Crypto { operation }
}

fn distinguished_name(common_name: &str, organization: Option<&str>) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    if let Some(organization) = organization {
        name.push(DnType::OrganizationName, organization);
    }
    name.push(DnType::CommonName, common_name);
    name
}

fn alternative_name(name: &SubjectName) -> Result<SanType, PkiError> {
    match name {
        SubjectName::Ip(address) => Ok(SanType::IpAddress(*address)),
        SubjectName::Dns(text) => {
            let bad = || PkiError::BadSubjectName { name: text.clone() };
            let valid = rustls_pki_types::DnsName::try_from(text.trim_start_matches("*.")).is_ok();
            let encoded = text.as_str().try_into().map_err(|_| bad())?;
            if valid { Ok(SanType::DnsName(encoded)) } else { Err(bad()) }
        }
    }
}

fn set_validity(params: &mut CertificateParams, not_before: i64, not_after: i64) -> Result<(), PkiError> {
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let since_epoch = |seconds: i64| match u64::try_from(seconds) {
        Ok(seconds) if seconds <= MAX_UNIX_TIME => Ok(Duration::from_secs(seconds)),
        _ => Err(PkiError::TimeOutOfRange),
    };
    params.not_before = epoch + since_epoch(not_before)?;
    params.not_after = epoch + since_epoch(not_after)?;
    Ok(())
}

/// Derives a 160-bit serial number from a hash of the issuer, key, validity and content. This needs no random source,
/// and only identical requests get the same serial number.
fn serial(params: &CertificateParams, key: &PublicKey, issuer: &[u8], content: &str) -> SerialNumber {
    let mut context = Context::new(&SHA256);
    let validity = format!("{}-{}", params.not_before.unix_timestamp(), params.not_after.unix_timestamp());
    for part in [issuer, key.der(), validity.as_bytes(), content.as_bytes()] {
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part);
    }
    let mut bytes = context.finish().as_ref()[..20].to_vec();
    // Make the number positive and 20 bytes long (RFC 5280, section 4.1.2.2).
    bytes[0] = (bytes[0] & 0x7f) | 0x40;
    SerialNumber::from(bytes)
}
