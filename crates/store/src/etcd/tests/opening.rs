//! Errors at startup, the first revision, and encryption.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use super::fixture::{Server, call, create, read};
use crate::conformance::{create_tenant, key};
use crate::etcd::client::CallError;
use crate::etcd::proto::{CompactionRequest, KeyValue, RangeRequest, RequestOp, TxnRequest};
use crate::{Etcd, EtcdError, EtcdOptions, Key, Keyring, Resource, Revision, Store};

#[tokio::test]
#[ignore = "needs etcd"]
async fn explains_wrong_options() {
    let server = Server::start(&[]).await;
    let error = async |change: &dyn Fn(&mut EtcdOptions)| {
        let mut options = server.options();
        change(&mut options);
        Etcd::open(options).await.unwrap_err().to_string()
    };
    call(&server.open().await, TxnRequest::new(Vec::new(), vec![RequestOp::put("/registry/pods".into(), "x")])).await;
    let without_certificate = |options: &mut EtcdOptions| {
        (options.cert_file, options.key_file, options.open_timeout) = (None, None, Duration::ZERO);
    };
    for (error, expected) in [
        (error(&|options| options.ca_file = Some(server.file("other-ca.crt"))).await, "UnknownIssuer"),
        (error(&|options| options.ca_file = Some(server.file("leaf.key"))).await, "contains no certificate"),
        (error(&|options| options.cert_file = Some(server.file("leaf.key"))).await, "--etcd-certfile: "),
        (error(&|options| options.cert_file = Some(server.file("ca.crt"))).await, "key that does not belong"),
        (error(&|options| options.key_file = Some(server.file("missing"))).await, "--etcd-keyfile: cannot read"),
        (error(&|options| options.endpoints[0] = options.endpoints[0].replace("https", "http")).await, "must be https"),
        (error(&|options| options.prefix = "/registry/".to_owned()).await, "data of another program"),
        (error(&without_certificate).await, "accepts the client certificate"),
    ] {
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn accepts_a_self_signed_server_and_a_version_1_client() {
    const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, pem: String| {
        std::fs::write(dir.path().join(name), pem).unwrap();
        dir.path().join(name).display().to_string()
    };
    let (pair, mut params) = (KeyPair::generate().unwrap(), CertificateParams::new(["127.0.0.1".to_owned()]).unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let (serving, key) =
        (write("serving", params.self_signed(&pair).unwrap().pem()), write("key", pair.serialize_pem()));
    // The edit breaks the signature, which etcd does not check for a certificate in its CA file.
    let mut der = CertificateParams::default().self_signed(&pair).unwrap().der().to_vec();
    let start = der.windows(VERSION_3.len()).position(|bytes| bytes == VERSION_3).unwrap();
    der[start + VERSION_3.len() - 1] = 0;
    let pem = format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", BASE64_STANDARD.encode(der));
    let client = write("client", pem);

    let flags = ["--cert-file", &serving, "--key-file", &key, "--trusted-ca-file", &client];
    let server = Server::start(&flags).await;
    let mut options = server.options();
    [options.ca_file, options.cert_file, options.key_file] = [serving, client, key].map(|path| Some(path.into()));
    assert!(create_tenant(&Etcd::open(options).await.unwrap(), "t").await > Revision(0));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_role_for_the_prefix_allows_all_but_compaction() {
    let server = Server::start(&[]).await;
    server.limit_access_to_the_prefix().await;

    let store = server.open().await;
    create_tenant(&store, "t").await;
    let compaction = store.engine.link().await.unwrap().client.call(CompactionRequest::up_to(1)).await;
    assert!(matches!(compaction, Err(CallError::Denied)), "{compaction:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn starts_above_a_given_revision() {
    let server = Server::start(&[]).await;
    let open_after = async |revision| {
        let mut options = server.options();
        options.start_after = Revision(revision);
        Etcd::open(options).await.unwrap()
    };
    assert_eq!(create_tenant(&open_after(5000).await, "t").await, Revision(5001));
    assert_eq!(server.open().await.revision().await.unwrap(), Revision(5001));
    assert!(create_tenant(&open_after(9000).await, "u").await > Revision(9000));
}

async fn stored(store: &Etcd) -> Vec<KeyValue> {
    let (key, range_end) = store.engine.layout.all();
    call(store, RangeRequest { range_end, ..RangeRequest::get(key) }).await.kvs
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn encrypts_secrets_and_rotates_the_key() {
    let server = Server::start(&[]).await;
    let (old, new) = (Keyring::generate_line(), Keyring::generate_line());
    let open = async |lines: &[&str]| {
        let mut options = server.options();
        options.keyring = Keyring::parse(&lines.concat()).ok();
        Etcd::open(options).await
    };
    let secret = |name| Key { resource: Resource::new("secrets", ""), ..key("t", "a", name) };
    let plain = open(&[]).await.unwrap();
    create_tenant(&plain, "t").await;
    create(&plain, &secret("before"), "hunter2").await;
    plain.close().await;

    let store = open(&[&old]).await.unwrap();
    create(&store, &secret("after"), "hunter2").await;
    assert!(stored(&store).await.iter().all(|kv| !String::from_utf8_lossy(&kv.value).contains("hunter2")));
    let revision = store.revision().await.unwrap();
    for lines in [&[][..], &[new.as_str()]] {
        assert!(matches!(open(lines).await, Err(EtcdError::Decrypt { .. })));
    }
    assert_eq!(store.revision().await.unwrap(), revision, "a wrong key changes nothing");
    store.close().await;

    let running = open(&[&old, &new]).await.unwrap();
    open(&[&new, &old]).await.unwrap();
    for store in [running, open(&[&new]).await.unwrap()] {
        for name in ["before", "after"] {
            assert_eq!(read(&store, &secret(name)).await.unwrap().0, "hunter2");
        }
    }
}
