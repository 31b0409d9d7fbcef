//! Gives a simulated host the address and the certificate that the recorded platform knows.
//!
//! The gateway of a simulated node gets a new port and a new CA at each start. Replacing the platform's credentials
//! would change the data under test, and a move fails if its host is unavailable in between.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use allotment_fields::Fields as _;
use allotment_testkit::tls;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// A self-signed certificate for loopback and its key, in PEM.
pub(super) struct Identity {
    pub(super) certificate: String,
    pub(super) key: String,
}

/// A task that passes each connection on to a gateway, until it is dropped.
pub(super) struct Relay {
    /// The gateway's kubeconfig, with the address and the certificate of the relay.
    pub(super) kubeconfig: Value,
    task: JoinHandle<()>,
}

#[derive(Clone)]
struct Route {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    gateway: SocketAddr,
}

impl Relay {
    /// Listens on a loopback port. `kubeconfig` leads to the gateway.
    pub(super) async fn start(port: u16, identity: &Identity, mut kubeconfig: Value) -> Self {
        let cluster = &mut kubeconfig["clusters"][0]["cluster"];
        let route = Route {
            acceptor: build_acceptor(identity),
            connector: build_connector(cluster.text("certificate-authority-data")),
            gateway: cluster.text("server").trim_start_matches("https://").parse().expect("the gateway's address"),
        };
        *cluster = json!({"server": format!("https://127.0.0.1:{port}"),
            "certificate-authority-data": BASE64_STANDARD.encode(&identity.certificate)});

        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.expect("the recorded port is free");
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(route.clone().forward(stream));
            }
        });
        Relay { kubeconfig, task }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Route {
    async fn forward(self, incoming: TcpStream) -> io::Result<()> {
        let outgoing = TcpStream::connect(self.gateway).await?;
        incoming.set_nodelay(true)?;
        outgoing.set_nodelay(true)?;

        let mut incoming = self.acceptor.accept(incoming).await?;
        let mut outgoing = self.connector.connect(ServerName::from(self.gateway.ip()), outgoing).await?;
        tokio::io::copy_bidirectional(&mut incoming, &mut outgoing).await.map(drop)
    }
}

fn build_acceptor(identity: &Identity) -> TlsAcceptor {
    let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes()).expect("a certificate");
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).expect("a key");
    let config = tls::server_builder().with_no_client_auth().with_single_cert(vec![certificate], key);
    TlsAcceptor::from(Arc::new(config.expect("the key belongs to the certificate")))
}

/// Trusts the CA of a kubeconfig, which is PEM in base64.
fn build_connector(authority: &str) -> TlsConnector {
    let pem = BASE64_STANDARD.decode(authority).expect("base64");
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(&pem).expect("a certificate")).expect("a CA");
    TlsConnector::from(Arc::new(tls::anonymous_client(roots)))
}
