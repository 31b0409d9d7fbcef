//! An idle platform writes nothing and renews its certificates.

use std::sync::Arc;
use std::time::Duration;

use allotment_pki::Certificate;
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::config::Kubeconfig;
use kube::{Api, Client};
use serde_json::json;

use crate::access::setup_access;
use crate::harness::{Server, TIMEOUT, TestEnv, client, create, embedded_only};

/// The required time without writes. It is longer than the frequent polling intervals.
const QUIET_PERIOD: Duration = Duration::from_secs(15);

/// Returns the store's revision, which every write in any storage tenant advances.
async fn revision(admin: &Client) -> String {
    let list = Api::<ConfigMap>::all(admin.clone()).list(&ListParams::default()).await.expect("list succeeds");
    list.metadata.resource_version.expect("a revision")
}

#[tokio::test]
async fn idle_platform_writes_nothing() {
    embedded_only!("kube-apiserver and the Lease write continuously");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "team").await;
    // Confirm that a write to another resource changes the list's revision.
    let before = revision(&admin).await;
    create(&Api::<Secret>::namespaced(admin.clone(), "default"), json!({"metadata": {"name": "s"}})).await;
    assert_ne!(revision(&admin).await, before);
    wait_until_writes_end(&admin).await;
}

/// Waits until an embedded platform has written nothing for [`QUIET_PERIOD`].
pub(crate) async fn wait_until_writes_end(admin: &Client) {
    let started = tokio::time::Instant::now();
    let mut last = revision(admin).await;
    let mut since = tokio::time::Instant::now();
    while since.elapsed() < QUIET_PERIOD {
        assert!(started.elapsed() < TIMEOUT, "the platform keeps writing: revision {last}");
        tokio::time::sleep(Duration::from_millis(500)).await;
        let now = revision(admin).await;
        if now != last {
            (last, since) = (now, tokio::time::Instant::now());
        }
    }
}

/// Returns the serving certificate that a new connection receives.
async fn serving_certificate(kubeconfig: &Kubeconfig) -> Certificate {
    let cluster = kubeconfig.clusters[0].cluster.as_ref().expect("a cluster");
    let ca: k8s_openapi::ByteString =
        serde_json::from_value(json!(cluster.certificate_authority_data)).expect("base64");
    let ca = Certificate::from_pem(std::str::from_utf8(&ca.0).expect("PEM")).expect("a certificate");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(ca.der().to_vec().into()).expect("a CA");
    let config = allotment_testkit::tls::anonymous_client(roots);
    let server = cluster.server.as_deref().and_then(|url| url.strip_prefix("https://")).expect("a server");
    let stream = tokio::net::TcpStream::connect(server).await.expect("the server accepts connections");
    let name = rustls::pki_types::ServerName::try_from("127.0.0.1").expect("a name");
    let connected =
        tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, stream).await.expect("the handshake succeeds");
    let chain = connected.get_ref().1.peer_certificates().expect("certificates");
    Certificate::from_der(&chain[0]).expect("a certificate")
}

/// Returns the kubeconfig's client certificate.
fn admin_certificate(kubeconfig: &Kubeconfig) -> Certificate {
    let user = kubeconfig.auth_infos[0].auth_info.as_ref().expect("a user");
    let data: k8s_openapi::ByteString = serde_json::from_value(json!(user.client_certificate_data)).expect("base64");
    Certificate::from_pem(std::str::from_utf8(&data.0).expect("PEM")).expect("a certificate")
}

#[tokio::test]
async fn certificate_renewal_keeps_connections_open() {
    embedded_only!("only `allot up` issues an admin certificate");
    let env = TestEnv::new();
    let rejected = crate::harness::run(&env, &["up", "--leaf-lifetime", "59s"]);
    assert_eq!(rejected.status.code(), Some(64), "{rejected:?}");
    let _server = Server::start_with(&env, &["--leaf-lifetime", "60s"]).await;
    let read = || Kubeconfig::read_from(env.kubeconfig()).expect("a kubeconfig");
    let first = read();
    let (served_first, admin_first) = (serving_certificate(&first).await, admin_certificate(&first));
    for certificate in [&served_first, &admin_first] {
        let lifetime = certificate.not_after() - certificate.not_before() - allotment_pki::BACKDATE_SECS;
        assert!((60..=61).contains(&lifetime), "{lifetime}");
    }
    let admin = client(&env.kubeconfig()).await;
    let maps = Api::<ConfigMap>::namespaced(admin, "default");
    // Open a watch before the renewal.
    let mut watch = maps.watch(&WatchParams::default().timeout(290), "0").await.expect("a watch").boxed();

    let started = tokio::time::Instant::now();
    while admin_certificate(&read()).fingerprint() == admin_first.fingerprint() {
        assert!(started.elapsed() < TIMEOUT, "the kubeconfig was not rewritten");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let second = read();
    assert!(admin_certificate(&second).not_after() > admin_first.not_after());
    let served_second = serving_certificate(&second).await;
    assert_ne!(served_second.fingerprint(), served_first.fingerprint());
    let newer = Api::<ConfigMap>::namespaced(client(&env.kubeconfig()).await, "default");
    create(&newer, json!({"metadata": {"name": "after"}})).await;
    let received = async {
        while let Some(event) = watch.try_next().await.expect("the watch stays open") {
            if matches!(&event, WatchEvent::Added(map) if map.metadata.name.as_deref() == Some("after")) {
                return true;
            }
        }
        false
    };
    assert!(tokio::time::timeout(TIMEOUT, received).await.expect("the event arrives"), "the watch ended");
    assert_eq!(
        crate::harness::code(maps.get("after").await),
        200,
        "the old certificate must stay valid until it expires"
    );
}
