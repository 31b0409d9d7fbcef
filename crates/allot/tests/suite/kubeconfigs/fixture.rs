//! A stand-in for an API server that records its callers, and proxies in front of it.

use std::convert::Infallible;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use kube::client::Body;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, SignatureScheme};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// A certificate with its key.
pub(super) struct Identity {
    pub(super) der: Vec<u8>,
    key: KeyPair,
    params: CertificateParams,
}

impl Identity {
    /// Issues a certificate for `127.0.0.1` and `api.test`. Without an issuer, it is a self-signed CA.
    pub(super) fn new(name: &str, issuer: Option<&Identity>) -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(["127.0.0.1".to_owned(), "api.test".to_owned()]).expect("names");
        params.distinguished_name.push(DnType::CommonName, name);
        let certificate = match issuer {
            Some(issuer) => params.signed_by(&key, &Issuer::from_params(&issuer.params, &issuer.key)),
            None => {
                params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
                params.self_signed(&key)
            }
        };
        Identity { der: certificate.expect("a certificate").der().to_vec(), key, params }
    }

    /// Removes the version and the extensions. The signature becomes invalid, which the stand-in does not check.
    pub(super) fn into_version_1(self) -> Self {
        let outer = sequence_items(&self.der);
        let fields: Vec<&[u8]> = sequence_items(outer[0]).into_iter().filter(|field| field[0] < 0xa0).collect();
        Identity { der: sequence(&[&sequence(&fields), outer[1], outer[2]]), ..self }
    }

    pub(super) fn pem(&self) -> String {
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", wrap(&STANDARD.encode(&self.der)))
    }

    pub(super) fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }

    /// Returns a kubeconfig user with this certificate.
    pub(super) fn user(&self) -> Value {
        json!({"client-certificate-data": encode(&self.pem()), "client-key-data": encode(&self.key_pem())})
    }
}

/// Splits a DER sequence into its encoded items.
fn sequence_items(der: &[u8]) -> Vec<&[u8]> {
    let lengths = |der: &[u8]| match der[1] {
        0x81 => (3, usize::from(der[2])),
        0x82 => (4, usize::from(u16::from_be_bytes([der[2], der[3]]))),
        short => (2, usize::from(short)),
    };
    let (mut rest, mut items) = (&der[lengths(der).0..], Vec::new());
    while !rest.is_empty() {
        let (header, content) = lengths(rest);
        items.push(&rest[..header + content]);
        rest = &rest[header + content..];
    }
    items
}

/// Encodes a DER sequence of at least 128 bytes.
fn sequence(items: &[&[u8]]) -> Vec<u8> {
    let content = items.concat();
    let header = match u16::try_from(content.len()).expect("a small certificate").to_be_bytes() {
        [0, low] => vec![0x30, 0x81, low],
        [high, low] => vec![0x30, 0x82, high, low],
    };
    [header, content].concat()
}

pub(super) fn encode(text: &str) -> String {
    STANDARD.encode(text)
}

/// Breaks ASCII text into lines of 64 characters.
pub(super) fn wrap(text: &str) -> String {
    text.as_bytes().chunks(64).map(String::from_utf8_lossy).collect::<Vec<_>>().join("\n")
}

/// A request as the stand-in received it.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) path: String,
    pub(super) headers: http::HeaderMap,
    pub(super) certificate: Option<Vec<u8>>,
    pub(super) server_name: Option<String>,
}

/// A server that stops when it is dropped.
pub(super) struct StandIn {
    pub(super) port: u16,
    calls: Arc<Mutex<Vec<Call>>>,
    _task: JoinSet<()>,
}

impl StandIn {
    /// Serves HTTPS, and accepts any client certificate.
    pub(super) async fn start<H, F>(identity: &Identity, handler: H) -> Self
    where
        H: Fn(Request<Incoming>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Response<Body>> + Send + 'static,
    {
        let key = PrivatePkcs8KeyDer::from(identity.key.serialize_der());
        let config = allotment_testkit::tls::server_builder()
            .with_client_cert_verifier(Arc::new(AnyClient))
            .with_single_cert(vec![identity.der.clone().into()], key.into());
        let tls = tokio_rustls::TlsAcceptor::from(Arc::new(config.expect("a TLS configuration")));
        let calls = Arc::new(Mutex::new(Vec::new()));
        let log = calls.clone();
        let (port, task) = listen(move |stream| {
            let (tls, log, handler) = (tls.clone(), log.clone(), handler.clone());
            async move {
                let stream = tls.accept(stream).await?;
                let certificate = stream.get_ref().1.peer_certificates().map(|chain| chain[0].to_vec());
                let server_name = stream.get_ref().1.server_name().map(str::to_owned);
                let service = hyper::service::service_fn(move |request: Request<Incoming>| {
                    log.lock().expect("the lock").push(Call {
                        path: request.uri().path().to_owned(),
                        headers: request.headers().clone(),
                        certificate: certificate.clone(),
                        server_name: server_name.clone(),
                    });
                    futures::FutureExt::map(handler(request), Ok::<_, Infallible>)
                });
                let _ =
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
                Ok(())
            }
        })
        .await;
        StandIn { port, calls, _task: task }
    }

    pub(super) fn url(&self) -> String {
        format!("https://127.0.0.1:{}", self.port)
    }

    /// Returns the requests since the previous call.
    pub(super) fn take_calls(&self) -> Vec<Call> {
        std::mem::take(&mut self.calls.lock().expect("the lock"))
    }
}

pub(super) fn respond(status: u16, body: &str) -> Response<Body> {
    let response = Response::builder().status(status).header("content-type", "application/json");
    response.body(Body::from(body.as_bytes().to_vec())).expect("a response")
}

/// An HTTP and SOCKS5 proxy that connects only to ports on loopback.
pub(super) struct Proxy {
    pub(super) port: u16,
    last_use: Arc<Mutex<Option<String>>>,
    _task: JoinSet<()>,
}

impl Proxy {
    pub(super) async fn start() -> Self {
        let last_use = Arc::new(Mutex::new(None));
        let log = last_use.clone();
        let (port, task) = listen(move |stream| {
            let log = log.clone();
            async move {
                let mut client = BufReader::new(stream);
                let is_socks = client.fill_buf().await?.starts_with(&[5]);
                let (port, usage) =
                    if is_socks { accept_socks(&mut client).await? } else { accept_connect(&mut client).await? };
                *log.lock().expect("the lock") = Some(usage);
                let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
            }
        })
        .await;
        Proxy { port, last_use, _task: task }
    }

    /// Returns the protocol and credential of the last connection since the previous call.
    pub(super) fn take_use(&self) -> Option<String> {
        self.last_use.lock().expect("the lock").take()
    }
}

async fn accept_connect(client: &mut BufReader<TcpStream>) -> std::io::Result<(u16, String)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await? > 0 {}
    let port = head.split(' ').nth(1).and_then(|target| target.rsplit(':').next()?.parse().ok());
    let credential = head.lines().find_map(|line| line.strip_prefix("Proxy-Authorization: Basic "));
    let credential = STANDARD.decode(credential.unwrap_or_default()).expect("base64");
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    let port = port.ok_or(std::io::ErrorKind::InvalidData)?;
    Ok((port, format!("CONNECT({})", String::from_utf8_lossy(&credential))))
}

/// Accepts an unauthenticated request for an IPv4 address (RFC 1928).
async fn accept_socks(client: &mut BufReader<TcpStream>) -> std::io::Result<(u16, String)> {
    let [_, methods] = client.read_u16().await?.to_be_bytes();
    client.read_exact(&mut vec![0; methods.into()]).await?;
    client.write_all(&[5, 0]).await?;
    client.read_u64().await?;
    let port = client.read_u16().await?;
    client.write_all(&[5, 0, 0, 1, 127, 0, 0, 1, 0, 0]).await?;
    Ok((port, "SOCKS5".to_owned()))
}

async fn listen<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> (u16, JoinSet<()>)
where
    F: Future<Output = std::io::Result<()>> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (port, mut task) = (listener.local_addr().expect("an address").port(), JoinSet::new());
    task.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            let _ = stream.set_nodelay(true);
            connections.spawn(serve(stream));
        }
    });
    (port, task)
}

/// Returns a kubeconfig with one context.
pub(super) fn kubeconfig(server: &str, authority: &Identity, user: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": server, "certificate-authority-data": encode(&authority.pem())}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        "users": [{"name": "c", "user": user}]})
}

/// Writes an executable script.
pub(super) fn write_script(path: &Path, body: &str) {
    // A child process writes it. Another thread's fork could inherit an open file, and block its execution.
    let write = Command::new("sh").args(["-c", r#"printf '#!/bin/sh\n%s\n' "$1" > "$0""#]).arg(path).arg(body).status();
    assert!(write.expect("sh runs").success());
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
}

/// Runs a command without blocking the stand-in.
pub(super) async fn output(command: Command) -> Output {
    let mut command = tokio::process::Command::from(command);
    command.stdin(std::process::Stdio::null()).kill_on_drop(true).output().await.expect("the command runs")
}

#[derive(Debug)]
struct AnyClient;

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ECDSA_NISTP256_SHA256, SignatureScheme::ECDSA_NISTP384_SHA384]
    }
}
