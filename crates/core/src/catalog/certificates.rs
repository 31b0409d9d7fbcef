//! Parses and merges PEM certificate bundles.
//!
//! Only the structure is checked (RFC 7468 and the outline in RFC 5280, section 4.1). Verifying a certificate is up to
//! the clients that trust it.

use std::collections::BTreeSet;

/// A DER-encoded certificate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Certificate {
    der: Vec<u8>,
}

/// An invalid bundle. Messages never include its contents, which could be a private key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BundleError {
    #[error(
        "the bundle contains no certificate: add one or more blocks from -----BEGIN CERTIFICATE----- to -----END \
         CERTIFICATE-----"
    )]
    Empty,
    #[error("the bundle is not PEM: each block needs a BEGIN line, base64 data and an END line")]
    NotPem,
    #[error("block {number} contains a {tag}, but only CERTIFICATE blocks are allowed: remove it")]
    Tag {
        /// Position of the block, starting at 1.
        number: usize,
        /// The label on its BEGIN line.
        tag: String,
    },
    #[error("block {number} is not an X.509 certificate: copy it from the certificate file again")]
    NotCertificate {
        /// Position of the block, starting at 1.
        number: usize,
    },
}

/// Parses the certificates of a bundle in order, ignoring text outside the PEM blocks.
pub(super) fn parse(bundle: &str) -> Result<Vec<Certificate>, BundleError> {
    let begin_lines = bundle.matches("-----BEGIN ").count();
    let blocks = pem::parse_many(bundle).map_err(|_| BundleError::NotPem)?;
    if blocks.len() != begin_lines {
        return Err(BundleError::NotPem);
    }
    if blocks.is_empty() {
        return Err(BundleError::Empty);
    }
    let certificate = |(index, block): (usize, pem::Pem)| {
        let number = index + 1;
        if block.tag() != "CERTIFICATE" {
            return Err(BundleError::Tag { number, tag: block.tag().chars().take(64).collect() });
        }
        match is_certificate(block.contents()) {
            true => Ok(Certificate { der: block.into_contents() }),
            false => Err(BundleError::NotCertificate { number }),
        }
    };
    blocks.into_iter().enumerate().map(certificate).collect()
}

/// Appends the certificates in `added` to the parent's bundle, skipping duplicates. Returns `None` if none is new.
pub(super) fn merge(parent: Option<(&str, &[Certificate])>, added: &[Certificate]) -> Option<String> {
    let mut seen: BTreeSet<&Certificate> = parent.iter().flat_map(|(_, certificates)| certificates.iter()).collect();
    let new: Vec<String> = added.iter().filter(|certificate| seen.insert(certificate)).map(to_pem).collect();
    if new.is_empty() {
        return None;
    }
    let mut blocks: Vec<&str> =
        parent.iter().map(|(text, _)| text.trim_end()).filter(|text| !text.is_empty()).collect();
    blocks.extend(new.iter().map(|block| block.trim_end()));
    Some(blocks.join("\n") + "\n")
}

fn to_pem(certificate: &Certificate) -> String {
    let block = pem::Pem::new("CERTIFICATE", certificate.der.as_slice());
    pem::encode_config(&block, pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF))
}

const SEQUENCE: u8 = 0x30;
const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const VERSION: u8 = 0xa0;

/// Checks the outline of an X.509 certificate: TBSCertificate, algorithm and signature. TBSCertificate must contain an
/// optional version, a serial number, an algorithm, an issuer, a validity, a subject and a key.
fn is_certificate(der: &[u8]) -> bool {
    let outline = || {
        let (body, rest) = element(der, SEQUENCE)?;
        let (signed, after) = element(body, SEQUENCE)?;
        let (_, after) = element(after, SEQUENCE)?;
        let (_, after) = element(after, BIT_STRING)?;
        let mut fields = element(signed, VERSION).map_or(signed, |(_, after)| after);
        for tag in [INTEGER, SEQUENCE, SEQUENCE, SEQUENCE, SEQUENCE, SEQUENCE] {
            (_, fields) = element(fields, tag)?;
        }
        (rest.is_empty() && after.is_empty()).then_some(())
    };
    outline().is_some()
}

/// Splits `der` into the content of its first element and the remaining bytes. The element must have the given tag.
fn element(der: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (found, rest) = der.split_first()?;
    let (first, rest) = rest.split_first()?;
    if *found != tag {
        return None;
    }
    let (length, rest) = match first {
        0..=0x7f => (usize::from(*first), rest),
        0x81..=0x84 => {
            let (bytes, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            (bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)), rest)
        }
        _ => return None,
    };
    rest.split_at_checked(length)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    fn tlv(tag: u8, content: &[u8]) -> Vec<u8> {
        let mut out = vec![tag, 0x82, (content.len() >> 8) as u8, content.len() as u8];
        out.extend_from_slice(content);
        out
    }

    /// Returns a structurally valid certificate with the given serial number.
    pub(in crate::catalog) fn certificate(serial: u8) -> String {
        let empty = tlv(SEQUENCE, &[]);
        let mut signed = tlv(VERSION, &tlv(INTEGER, &[2]));
        signed.extend(tlv(INTEGER, &[serial]));
        (0..5).for_each(|_| signed.extend(&empty));
        let body = [tlv(SEQUENCE, &signed), empty, tlv(BIT_STRING, &[0, 1])].concat();
        to_pem(&Certificate { der: tlv(SEQUENCE, &body) })
    }

    #[track_caller]
    fn check(bundle: &str, expect: Result<usize, &str>) {
        let result = parse(bundle).map(|certificates| certificates.len()).map_err(|error| error.to_string());
        match (&result, expect) {
            (Ok(count), Ok(expect)) => assert_eq!(*count, expect),
            (Err(text), Err(part)) => assert!(text.contains(part), "{text}"),
            _ => panic!("{result:?}"),
        }
    }

    #[test]
    fn accepts_only_certificates() {
        let (one, two) = (certificate(1), certificate(2));
        check(&one, Ok(1));
        check(&format!("# the first\n{one}\n# the second\n{two}"), Ok(2));
        check("", Err("contains no certificate"));
        check("nothing", Err("contains no certificate"));
        check(&one.replace("CERTIFICATE", "PRIVATE KEY"), Err("block 1 contains a PRIVATE KEY"));
        check(&format!("{one}-----BEGIN CERTIFICATE-----\nAAAA\n"), Err("not PEM"));
        check("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", Err("block 1 is not an X.509"));
        check(&format!("{one}-----BEGIN CERTIFICATE-----\n!!\n-----END CERTIFICATE-----\n"), Err("not PEM"));
    }

    #[test]
    fn deduplicates_by_der_bytes() {
        let (one, two) = (certificate(1), certificate(2));
        let windows = two.replace('\n', "\r\n");
        let parent = parse(&one).expect("a bundle");
        let added = parse(&format!("{windows}{one}{two}")).expect("a bundle");
        assert_eq!(merge(Some((&one, &parent)), &added), Some(format!("{one}{two}")));
        assert_eq!(merge(Some((&one, &parent)), &parent), None);
        assert_eq!(merge(None, &added), Some(format!("{two}{one}")));
    }
}
