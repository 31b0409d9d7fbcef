//! The identity that a certificate request asks for.

use std::net::IpAddr;

use x509_parser::prelude::{FromDer as _, GeneralName, ParsedExtension, X509CertificationRequest};

/// The names in a certificate request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestedNames {
    pub common_name: String,
    pub dns_names: Vec<String>,
    pub ip_addresses: Vec<IpAddr>,
}

impl RequestedNames {
    /// Parses a request without verifying its signature.
    ///
    /// Returns `None` for anything in which a signer could find other names, such as two common names or a URI.
    pub fn from_pem(text: &[u8]) -> Option<Self> {
        if str::from_utf8(text).ok()?.matches("-----BEGIN").count() != 1 {
            return None;
        }
        let block = pem::parse(text).ok()?;
        let (_, request) = X509CertificationRequest::from_der(block.contents()).ok()?;
        let info = &request.certification_request_info;
        let [common_name] = info.subject.iter_common_name().collect::<Vec<_>>()[..] else { return None };
        let common_name = common_name.as_str().ok()?.to_owned();
        let mut names = RequestedNames { common_name, dns_names: Vec::new(), ip_addresses: Vec::new() };
        let extensions = match info.attributes() {
            [] => return Some(names),
            [_] => request.requested_extensions()?,
            _ => return None,
        };
        for extension in extensions {
            let ParsedExtension::SubjectAlternativeName(alternatives) = extension else { return None };
            for name in &alternatives.general_names {
                match *name {
                    GeneralName::DNSName(name) => names.dns_names.push(name.to_owned()),
                    GeneralName::IPAddress(&[a, b, c, d]) => names.ip_addresses.push([a, b, c, d].into()),
                    GeneralName::IPAddress(bytes) => names.ip_addresses.push(<[u8; 16]>::try_from(bytes).ok()?.into()),
                    _ => return None,
                }
            }
        }
        Some(names)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};

    use super::*;

    fn request(edit: impl FnOnce(&mut CertificateParams)) -> String {
        let mut params = CertificateParams::new(["a".to_owned(), "192.0.2.7".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, "system:node:a");
        edit(&mut params);
        params.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap()
    }

    #[test]
    fn reads_the_subject_and_the_alternative_names() {
        let names = RequestedNames::from_pem(request(|_| {}).as_bytes()).unwrap();
        assert_eq!(names.common_name, "system:node:a");
        assert_eq!(names.dns_names, ["a"]);
        assert_eq!(names.ip_addresses, [IpAddr::from([192, 0, 2, 7])]);
    }

    #[test]
    fn rejects_ambiguous_requests() {
        let second_name = request(|it| it.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 3]), "other"));
        let uri = request(|it| it.subject_alt_names.push(SanType::URI("spiffe://a".try_into().unwrap())));
        for text in [second_name, uri, request(|_| {}).repeat(2)] {
            assert_eq!(RequestedNames::from_pem(text.as_bytes()), None);
        }
    }
}
