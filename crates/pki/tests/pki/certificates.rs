//! Tests for issuing and verifying certificates.

use std::io::Write as _;
use std::process::Command;

use allotment_pki::{
    CaBundle, Certificate, CertificateAuthority, CertificatePair, ChainError, Leaf, LeafUsage, PkiError, PrivateKey,
    SubjectName,
};
use rustls_pki_types::CertificateDer;

use crate::{DAY, NOW, key, new_ca};

fn leaf(usage: LeafUsage, lifetime_secs: i64) -> Leaf {
    Leaf {
        common_name: "alice".to_owned(),
        organization: Some("system:masters".to_owned()),
        usage,
        names: Vec::new(),
        lifetime_secs,
    }
}

fn chain(pair: &CertificatePair) -> Vec<CertificateDer<'_>> {
    pair.chain().iter().map(|certificate| CertificateDer::from(certificate.der())).collect()
}

fn verify(bundle: &CaBundle, pair: &CertificatePair, now: i64) -> Result<(), ChainError> {
    bundle.verify_client(&chain(pair), now)
}

#[test]
fn client_certificate_is_trusted_only_by_its_ca() {
    let (issuer, other_ca) = (new_ca("issuer"), new_ca("other"));
    let pair = issuer.issue(&leaf(LeafUsage::Client, DAY), key(), NOW).expect("a leaf");
    assert_eq!(pair.certificate().common_name(), "alice");
    assert_eq!(pair.certificate().organizations(), ["system:masters"]);
    assert_eq!(verify(&issuer.bundle(), &pair, NOW), Ok(()));
    assert_eq!(verify(&other_ca.bundle(), &pair, NOW), Err(ChainError::UnknownIssuer));
    let both = CaBundle::new(vec![other_ca.certificate().clone(), issuer.certificate().clone()]);
    assert_eq!(verify(&both, &pair, NOW), Ok(()), "both CAs are trusted during rotation");
}

#[test]
fn rejects_ca_with_same_name_and_different_key() {
    let (real, forged) = (new_ca("cluster-ca"), new_ca("cluster-ca"));
    let pair = forged.issue(&leaf(LeafUsage::Client, DAY), key(), NOW).expect("a leaf");
    assert!(verify(&real.bundle(), &pair, NOW).is_err());
}

#[test]
fn validity_is_enforced_and_capped_by_the_ca() {
    let ca = CertificateAuthority::new("short", key(), NOW, DAY).expect("a CA");
    let pair = ca.issue(&leaf(LeafUsage::Client, 10 * DAY), key(), NOW).expect("a leaf");
    assert_eq!(pair.certificate().not_after(), NOW + DAY);
    let brief = ca.issue(&leaf(LeafUsage::Client, 60), key(), NOW).expect("a leaf");
    for (now, expect) in [
        (NOW, Ok(())),
        (NOW + 60, Ok(())),
        (NOW + 61, Err(ChainError::OutsideValidity)),
        (NOW - 301, Err(ChainError::NoAuthority)),
        (NOW + DAY + 1, Err(ChainError::NoAuthority)),
    ] {
        assert_eq!(verify(&ca.bundle(), &brief, now), expect, "{}", now - NOW);
    }
}

#[test]
fn enforces_extended_key_usage() {
    let ca = new_ca("ca");
    let server = ca.issue(&leaf(LeafUsage::Server, DAY), key(), NOW).expect("a leaf");
    assert_eq!(verify(&ca.bundle(), &server, NOW), Err(ChainError::WrongUsage));
    assert_eq!(ca.bundle().verify_server(&chain(&server), NOW), Ok(()));
    let peer = ca.issue(&leaf(LeafUsage::Peer, DAY), key(), NOW).expect("a leaf");
    assert_eq!(verify(&ca.bundle(), &peer, NOW), Ok(()));
    assert_eq!(ca.bundle().verify_server(&chain(&peer), NOW), Ok(()));
}

#[test]
fn leaf_cannot_act_as_ca() {
    let ca = new_ca("ca");
    let leaf_pair = ca.issue(&leaf(LeafUsage::Client, DAY), key(), NOW).expect("a leaf");
    let error = CertificateAuthority::from_pair(leaf_pair.clone()).expect_err("a leaf is not a CA");
    assert!(matches!(error, PkiError::NotAnAuthority { .. }));
    let bundle = CaBundle::new(vec![leaf_pair.certificate().clone()]);
    assert_eq!(verify(&bundle, &leaf_pair, NOW), Err(ChainError::NoAuthority));
}

#[test]
fn rejects_missing_ca_or_certificate() {
    let ca = new_ca("ca");
    let pair = ca.issue(&leaf(LeafUsage::Client, DAY), key(), NOW).expect("a leaf");
    assert_eq!(verify(&CaBundle::default(), &pair, NOW), Err(ChainError::NoAuthority));
    assert_eq!(ca.bundle().verify_client(&[], NOW), Err(ChainError::NoCertificate));
    let garbage = [CertificateDer::from(b"no certificate".as_slice())];
    assert!(matches!(ca.bundle().verify_client(&garbage, NOW), Err(ChainError::Invalid { .. })));
}

#[test]
fn pem_round_trips() {
    let ca = new_ca("ca");
    let parsed = CertificateAuthority::from_pem(&ca.pair().certificate_pem(), &ca.pair().key_pem()).expect("reads");
    assert_eq!(parsed.certificate(), ca.certificate());
    let pair = parsed.issue(&leaf(LeafUsage::Client, DAY), key(), NOW).expect("a leaf");
    assert_eq!(verify(&ca.bundle(), &pair, NOW), Ok(()));
    let bundle = CaBundle::from_pem(&ca.bundle().to_pem()).expect("reads");
    assert_eq!(bundle, ca.bundle());
    let wrong = CertificatePair::from_pem(&ca.pair().certificate_pem(), &key().to_pem());
    assert_eq!(wrong.expect_err("another key"), PkiError::KeyMismatch);
}

#[test]
fn keeps_valid_sans_and_rejects_invalid_ones() {
    let ca = new_ca("ca");
    let names = ["localhost", "127.0.0.1", "::1", "kubernetes.default.svc", "*.example.com"];
    let server = Leaf { names: names.map(SubjectName::from).to_vec(), ..leaf(LeafUsage::Server, DAY) };
    let pair = ca.issue(&server, key(), NOW).expect("a leaf");
    assert_eq!(pair.certificate().dns_names(), ["localhost", "kubernetes.default.svc", "*.example.com"]);
    let addresses: Vec<String> = pair.certificate().ip_addresses().iter().map(ToString::to_string).collect();
    assert_eq!(addresses, ["127.0.0.1", "::1"]);
    for bad in ["", "two words", "ümlaut", "a..b", "*", "x_\n"] {
        let server = Leaf { names: vec![SubjectName::Dns(bad.to_owned())], ..server.clone() };
        let error = ca.issue(&server, key(), NOW).expect_err(bad);
        assert!(matches!(error, PkiError::BadSubjectName { .. }), "{bad:?}: {error}");
    }
}

#[test]
fn serial_numbers_are_deterministic_and_unique() {
    let ca = new_ca("ca");
    let (first_key, other) = (key(), key());
    let serial = |key: &PrivateKey, now, lifetime| {
        let pair = ca.issue(&leaf(LeafUsage::Client, lifetime), key.clone(), now).expect("a leaf");
        pair.certificate().serial().to_vec()
    };
    let first = serial(&first_key, NOW, DAY);
    assert_eq!(first, serial(&first_key, NOW, DAY));
    assert_eq!(first.len(), 20);
    for differs in [serial(&other, NOW, DAY), serial(&first_key, NOW + 1, DAY), serial(&first_key, NOW, DAY + 1)] {
        assert_ne!(first, differs);
    }
}

#[test]
fn rejects_out_of_range_validity() {
    let far = CertificateAuthority::new("far", key(), NOW, i64::MAX).expect_err("beyond the year 9999");
    assert_eq!(far, PkiError::TimeOutOfRange);
    let past = CertificateAuthority::new("past", key(), 0, DAY).expect_err("before 1970");
    assert_eq!(past, PkiError::TimeOutOfRange);
}

#[test]
fn debug_output_omits_private_keys() {
    let pair = new_ca("ca").pair().clone();
    let pem = pair.key_pem();
    let secret: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    let debug = format!("{pair:?} {:?}", pair.key());
    assert!(!debug.contains(&secret[..40]), "{debug}");
    assert!(!debug.contains(&format!("{:?}", &pair.key().pkcs8()[..8]).replace(['[', ']'], "")), "{debug}");
}

/// Runs openssl in a temporary directory that contains `files`.
fn openssl(args: &[&str], files: &[(&str, &str)]) -> (bool, String) {
    let dir = tempfile::tempdir().expect("creates a directory");
    for (name, content) in files {
        let mut file = std::fs::File::create(dir.path().join(name)).expect("a file");
        file.write_all(content.as_bytes()).expect("written");
    }
    let output = Command::new("openssl").args(args).current_dir(&dir).output().expect("openssl runs");
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

#[test]
#[ignore = "needs openssl"]
fn openssl_verifies_issued_certificates() {
    let (ca, other) = (new_ca("ca"), new_ca("other"));
    let server = Leaf { names: vec!["localhost".into(), "127.0.0.1".into()], ..leaf(LeafUsage::Server, 3650 * DAY) };
    let pair = ca.issue(&server, key(), NOW).expect("a leaf");
    let (ca_pem, other_pem, pem) =
        (ca.certificate().to_pem(), other.certificate().to_pem(), pair.certificate().to_pem());
    let files = [("ca.pem", ca_pem.as_str()), ("other.pem", other_pem.as_str()), ("leaf.pem", pem.as_str())];
    let at = NOW.to_string();
    let verify = |ca| {
        openssl(&["verify", "-attime", &at, "-x509_strict", "-purpose", "sslserver", "-CAfile", ca, "leaf.pem"], &files)
    };
    let (verified, text) = verify("ca.pem");
    assert!(verified, "{text}");
    let (verified, text) = verify("other.pem");
    assert!(!verified, "{text}");
    let (_, text) = openssl(&["x509", "-in", "leaf.pem", "-noout", "-text"], &files);
    for expect in [
        "prime256v1",
        "CA:FALSE",
        "TLS Web Server Authentication",
        "DNS:localhost, IP Address:127.0.0.1",
        "X509v3 Authority Key Identifier",
    ] {
        assert!(text.contains(expect), "no {expect} in {text}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn imports_openssl_keys() {
    for args in [
        &["ecparam", "-name", "prime256v1", "-genkey"][..],
        &["ecparam", "-name", "prime256v1", "-genkey", "-noout"],
        &["genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-384"],
        &["genrsa", "2048"],
        &["genrsa", "-traditional", "2048"],
    ] {
        let (success, text) = openssl(args, &[]);
        assert!(success, "{args:?}: {text}");
        let key_pem = &text[text.find("-----BEGIN").expect("PEM")..];
        let supplied = PrivateKey::from_pem(key_pem).expect("read");
        let parsed = PrivateKey::from_pem(&supplied.to_pem()).expect("read again");
        assert_eq!(parsed.public_key(), supplied.public_key());
        let ca = CertificateAuthority::new("supplied", supplied, NOW, DAY).expect("a CA");
        let pair = ca.issue(&leaf(LeafUsage::Client, 60), key(), NOW).expect("a leaf");
        assert_eq!(verify(&ca.bundle(), &pair, NOW), Ok(()), "{args:?}");
    }
    let (_, weak) = openssl(&["genrsa", "1024"], &[]);
    let weak = &weak[weak.find("-----BEGIN").expect("PEM")..];
    assert_eq!(PrivateKey::from_pem(weak).expect_err("too short"), PkiError::UnsupportedKey);
}

#[test]
fn parse_errors_do_not_quote_input() {
    for text in ["", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n", "secret"] {
        let error = PrivateKey::from_pem(text).expect_err(text).to_string();
        assert!(!error.contains("secret") && !error.contains("AAAA"), "{error}");
        assert!(Certificate::from_pem(text).is_err(), "{text}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn ca_with_repeated_subject_attributes_issues_valid_certificates() {
    let key_pem = key().to_pem();
    let args = ["req", "-x509", "-key", "ca.key", "-subj", "/DC=com/DC=example/OU=a/OU=b/CN=ca"];
    let (success, pem) = openssl(&args, &[("ca.key", key_pem.as_str())]);
    assert!(success, "{pem}");
    let ca = CertificateAuthority::from_pem(&pem, &key_pem).expect("a CA");
    let now = ca.certificate().not_before();
    let pair = ca.issue(&leaf(LeafUsage::Client, 60), key(), now).expect("a leaf");
    assert_eq!(verify(&ca.bundle(), &pair, now), Ok(()));
}
