//! In-memory tests of certificate selection, client certificates and batched writes.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use allotment_pki::{CertificateAuthority, CertificatePair, KeySource as _, Leaf, LeafUsage, RandomKeys};
use http_body_util::BodyExt as _;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{Peer, ServingCertificates, server_config, server_config_with_addresses, tenant_of_server_name};
use crate::listener::BatchedWrites;

/// Returns the real time, because the rustls client checks certificates against the system clock.
#[expect(clippy::disallowed_methods, reason = "the client under test has no other clock")]
fn now() -> i64 {
    jiff::Timestamp::now().as_second()
}

const YEARS: i64 = 10 * 365 * 86_400;

fn new_ca(name: &str) -> CertificateAuthority {
    CertificateAuthority::new(name, RandomKeys.generate().expect("a key"), now(), YEARS).expect("a CA")
}

fn issue(ca: &CertificateAuthority, common_name: &str, usage: LeafUsage, names: &[&str]) -> CertificatePair {
    let leaf = Leaf {
        common_name: common_name.to_owned(),
        organization: None,
        usage,
        names: names.iter().map(|name| (*name).into()).collect(),
        lifetime_secs: YEARS,
    };
    ca.issue(&leaf, RandomKeys.generate().expect("a key"), now()).expect("a leaf")
}

fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

fn der(pair: &CertificatePair) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
    let chain = pair.chain().iter().map(|certificate| CertificateDer::from(certificate.der().to_vec())).collect();
    (chain, PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(pair.key().pkcs8().to_vec())))
}

#[derive(Clone, Copy)]
enum Versions {
    Tls12,
    Tls13,
}

/// Builds a client that trusts `trusted` and presents `certificate` on request.
fn client(trusted: &CertificateAuthority, certificate: Option<&CertificatePair>, versions: Versions) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from(trusted.certificate().der())).expect("a root");
    let versions: &[&rustls::SupportedProtocolVersion] = match versions {
        Versions::Tls12 => &[&rustls::version::TLS12],
        Versions::Tls13 => &[&rustls::version::TLS13],
    };
    let builder = ClientConfig::builder_with_provider(provider()).with_protocol_versions(versions).expect("versions");
    let builder = builder.with_root_certificates(roots);
    match certificate {
        Some(pair) => {
            let (chain, key) = der(pair);
            builder.with_client_auth_cert(chain, key).expect("a client certificate")
        }
        None => builder.with_no_client_auth(),
    }
}

/// Completes a handshake and echoes one byte. Returns the server's view of the peer and the serving certificate's
/// common name.
async fn handshake(
    server: Arc<ServerConfig>,
    client: ClientConfig,
    name: &'static str,
) -> std::io::Result<(Peer, String)> {
    let (client_io, server_io) = tokio::io::duplex(64 << 10);
    let serving = async move {
        let mut stream = TlsAcceptor::from(server).accept(server_io).await?;
        let peer = Peer::from_connection(stream.get_ref().1);
        let byte = stream.read_u8().await?;
        stream.write_u8(byte).await?;
        stream.flush().await?;
        Ok::<_, std::io::Error>(peer)
    };
    let connecting = async move {
        let connector = TlsConnector::from(Arc::new(client));
        let mut stream = connector.connect(ServerName::try_from(name).expect("a name"), client_io).await?;
        stream.write_u8(7).await?;
        stream.flush().await?;
        assert_eq!(stream.read_u8().await?, 7);
        let chain = stream.get_ref().1.peer_certificates().expect("the server's chain");
        Ok::<_, std::io::Error>(allotment_pki::Certificate::from_der(&chain[0]).expect("read").common_name().to_owned())
    };
    let (peer, served) = tokio::join!(serving, connecting);
    Ok((peer?, served?))
}

fn serving(ca: &CertificateAuthority) -> Arc<ServingCertificates> {
    let platform = issue(ca, "platform", LeafUsage::Server, &["localhost", "one.clusters.allotment.internal"]);
    Arc::new(ServingCertificates::new(&platform).expect("a valid certificate"))
}

#[tokio::test]
async fn client_certificate_is_optional_and_passed_through() {
    let (ca, other_ca) = (new_ca("platform"), new_ca("stranger"));
    let config = server_config(serving(&ca)).expect("a configuration");
    for versions in [Versions::Tls12, Versions::Tls13] {
        let (peer, _) = handshake(Arc::clone(&config), client(&ca, None, versions), "localhost")
            .await
            .expect("the handshake succeeds");
        assert!(peer.certificates.is_none());
        assert_eq!(peer.tenant, None);
        let alice = issue(&other_ca, "alice", LeafUsage::Client, &[]);
        let presented = client(&ca, Some(&alice), versions);
        let (peer, _) = handshake(Arc::clone(&config), presented, "localhost").await.expect("the handshake succeeds");
        let presented = peer.certificates.expect("a certificate");
        let chain = presented.chain();
        assert_eq!(&*chain[0], alice.certificate().der(), "the handshake does not check the issuer");
        assert!(other_ca.bundle().verify_client(chain, now()).is_ok());
        assert!(ca.bundle().verify_client(chain, now()).is_err());
    }
}

/// A resolver that presents a certificate but signs with another key.
#[derive(Debug)]
struct MismatchedKey(Arc<rustls::sign::CertifiedKey>);

impl ResolvesClientCert for MismatchedKey {
    fn resolve(&self, _: &[&[u8]], _: &[rustls::SignatureScheme]) -> Option<Arc<rustls::sign::CertifiedKey>> {
        Some(Arc::clone(&self.0))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn rejects_certificate_without_its_private_key() {
    let ca = new_ca("platform");
    let config = server_config(serving(&ca)).expect("a configuration");
    for versions in [Versions::Tls12, Versions::Tls13] {
        let (chain, _) = der(&issue(&ca, "victim", LeafUsage::Client, &[]));
        let (_, key) = der(&issue(&ca, "thief", LeafUsage::Client, &[]));
        let signing = provider().key_provider.load_private_key(key).expect("a key");
        let mut thief = client(&ca, None, versions);
        thief.client_auth_cert_resolver =
            Arc::new(MismatchedKey(Arc::new(rustls::sign::CertifiedKey::new(chain, signing))));
        let error = handshake(Arc::clone(&config), thief, "localhost").await.expect_err("no possession");
        assert!(error.to_string().contains("ignature") || error.to_string().contains("DecryptError"), "{error}");
    }
}

#[tokio::test]
async fn sni_selects_the_tenant_and_its_certificate() {
    let (ca, tenant_ca) = (new_ca("platform"), new_ca("tenant"));
    let certificates = serving(&ca);
    let name = "one.clusters.allotment.internal";
    let own = issue(&tenant_ca, "kube-apiserver", LeafUsage::Server, &[name]);
    certificates.set_tenant("one", &own).expect("a valid certificate");
    let config = server_config(Arc::clone(&certificates)).expect("a configuration");
    let connect = |trusted: &CertificateAuthority, name| {
        handshake(Arc::clone(&config), client(trusted, None, Versions::Tls13), name)
    };
    let (peer, served) = connect(&tenant_ca, name).await.expect("the handshake succeeds");
    assert_eq!((peer.tenant.as_deref(), served.as_str()), (Some("one"), "kube-apiserver"));
    let (peer, served) = connect(&ca, "localhost").await.expect("the handshake succeeds");
    assert_eq!((peer.tenant, served.as_str()), (None, "platform"));
    certificates.remove_tenant("one");
    let (peer, served) = connect(&ca, name).await.expect("the handshake succeeds");
    assert_eq!((peer.tenant.as_deref(), served.as_str()), (Some("one"), "platform"), "SNI still binds the tenant");
}

#[tokio::test]
async fn replaced_certificate_applies_to_the_next_handshake() {
    let (old, new) = (new_ca("old"), new_ca("new"));
    let certificates = serving(&old);
    let config = server_config(Arc::clone(&certificates)).expect("a configuration");
    let connect = |trusted: &CertificateAuthority| {
        handshake(Arc::clone(&config), client(trusted, None, Versions::Tls13), "localhost")
    };
    assert_eq!(connect(&old).await.expect("the handshake succeeds").1, "platform");
    let renewed = issue(&new, "renewed", LeafUsage::Server, &["localhost"]);
    certificates.set_platform(&renewed).expect("a valid certificate");
    assert_eq!(connect(&new).await.expect("the handshake succeeds").1, "renewed");
    assert!(connect(&old).await.is_err());
}

#[tokio::test]
async fn certificate_follows_the_addresses_and_the_renewals() {
    let (ca, addresses) = (new_ca("platform"), Arc::new(Mutex::new(BTreeSet::from([IpAddr::from([10, 96, 0, 7])]))));
    let (certificates, signer, count) = (serving(&ca), ca.clone(), AtomicUsize::new(0));
    certificates.set_address_issuer(move |addresses| {
        let names: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        Some(issue(&signer, &count.fetch_add(1, Ordering::Relaxed).to_string(), LeafUsage::Server, &names))
    });
    let current = Arc::clone(&addresses);
    let config = server_config_with_addresses(Arc::clone(&certificates), move || current.lock().unwrap().clone())
        .expect("a configuration");
    let served = async |name: &'static str| {
        handshake(Arc::clone(&config), client(&ca, None, Versions::Tls13), name).await.ok().map(|(_, served)| served)
    };
    assert_eq!(served("localhost").await.as_deref(), Some("platform"));
    assert_eq!(served("10.96.0.8").await, None);
    assert_eq!(served("10.96.0.7").await.as_deref(), Some("0"), "the certificate is reused");
    addresses.lock().unwrap().insert([10, 96, 0, 8].into());
    assert_eq!(served("10.96.0.8").await.as_deref(), Some("1"));
    certificates.set_platform(&issue(&ca, "renewed", LeafUsage::Server, &["localhost"])).expect("a valid certificate");
    assert_eq!(served("10.96.0.7").await.as_deref(), Some("2"));
}

#[test]
fn parses_tenant_from_server_name() {
    for (name, expect) in [
        ("3f0c.clusters.allotment.internal", Some("3f0c")),
        ("3F0C.Clusters.Allotment.Internal", Some("3f0c")),
        ("clusters.allotment.internal", None),
        (".clusters.allotment.internal", None),
        ("a.b.clusters.allotment.internal", None),
        ("3f0c.clusters.allotment.internal.example.com", None),
        ("localhost", None),
    ] {
        assert_eq!(tenant_of_server_name(name).as_deref(), expect, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn batched_writes_deliver_a_response_that_ends_with_a_full_frame() {
    let ca = new_ca("platform");
    let mut config = client(&ca, None, Versions::Tls13);
    config.alpn_protocols = vec![b"h2".to_vec()];
    // The pipe is smaller than a frame, so the writes also block.
    let (client_io, server_io) = tokio::io::duplex(10_000);
    let (accepted, connected) = tokio::join!(
        TlsAcceptor::from(server_config(serving(&ca)).unwrap()).accept(server_io),
        TlsConnector::from(Arc::new(config)).connect(ServerName::try_from("localhost").unwrap(), client_io),
    );
    let echo = hyper::service::service_fn(|request: http::Request<hyper::body::Incoming>| async {
        let body = request.into_body().collect().await;
        body.map(|body| http::Response::new(http_body_util::Full::new(body.to_bytes())))
    });
    let mut tasks = tokio::task::JoinSet::new();
    let stream = TokioIo::new(BatchedWrites::new(accepted.unwrap()));
    tasks.spawn(hyper::server::conn::http2::Builder::new(TokioExecutor::new()).serve_connection(stream, echo));
    let stream = TokioIo::new(connected.unwrap());
    let (mut sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tasks.spawn(connection);
    for len in [1, 16 << 10, 64 << 10, 160 << 10, 200_000] {
        let sent: String = ('a'..='z').cycle().take(len).collect();
        let request = http::Request::post("https://localhost/").body(sent.clone()).unwrap();
        let exchange = async { sender.send_request(request).await.unwrap().into_body().collect().await.unwrap() };
        let received = tokio::time::timeout(std::time::Duration::from_secs(1), exchange).await.expect("no stall");
        assert!(received.to_bytes() == sent, "{len} bytes");
    }
}
