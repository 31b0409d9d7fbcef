//! Tests for address validation and for failover after a controller panic.
//!
//! The end-to-end suite covers the other replica behavior, and `landscape` tests leadership terms.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use allotment_api::reasons::ConditionType;
use allotment_api::requests::{ClusterProvider, ClusterRequest};
use allotment_testkit::kubernetes::{Kubernetes, Options};
use allotment_testkit::ports::unused;
use http_body_util::BodyExt as _;
use kube::api::{Patch, PatchParams, PostParams};
use kube::client::Body;
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::json;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn rejects_wildcard_addresses() {
    let check = |address: &str, expect: Result<(), Code>| {
        let address = address.parse().expect("an address");
        let result = check_reachable("--listen", address, "--url").map_err(|failure| failure.code);
        assert_eq!(result, expect, "{address}");
    };
    check("127.0.0.1:9443", Ok(()));
    check("[::1]:0", Ok(()));
    check("0.0.0.0:9443", Err(Code::Usage));
    check("[::]:0", Err(Code::Usage));
}

/// An in-process replica with an injectable controller panic.
struct TestReplica {
    armed: Arc<AtomicBool>,
    roles: UnboundedReceiver<Role>,
    stop: CancellationToken,
    running: JoinHandle<Result<(), Failure>>,
}

impl TestReplica {
    async fn start(kubernetes: &Kubernetes, data_dir: &Path, listen: SocketAddr) -> TestReplica {
        let (armed, stop) = (Arc::<AtomicBool>::default(), CancellationToken::new());
        let options = ReplicaOptions {
            rejections: rejections::CredentialRejections::default(),
            client: panicking_client(admin(kubernetes).await, armed.clone()),
            data_dir: data_dir.to_owned(),
            keyring: None,
            listen: Some(listen),
            control_planes: ControlPlaneSettings::new(|_| Ok(())),
            url: None,
            webhook_listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            webhook_address: None,
            etcd: Default::default(),
            lease_duration: Duration::from_secs(3),
            environment: "test".to_owned(),
            audit_log: None,
            tenant_limits: Default::default(),
            share_limits: Default::default(),
            login: Default::default(),
            openmcp: None,
            simulate_rollouts: false,
            webhook_allowed_addresses: Vec::new(),
            leaf_lifetime: Duration::from_secs(3600),
            settings: Settings {
                access_token_lifetime: Duration::from_secs(3600),
                provisioning_deadline: Duration::from_secs(3600),
                without_catalog: false,
            },
        };
        let replica =
            Replica::start(options, stop.clone()).await.map_err(|failure| failure.error).expect("startup succeeds");
        let (sender, roles) = unbounded_channel();
        let running = tokio::spawn(replica.run(Box::new(move |role| _ = sender.send(role))));
        TestReplica { armed, roles, stop, running }
    }

    async fn wait_for_role(&mut self, role: Role) {
        let wait_for_role = async { while self.roles.recv().await.expect("the replica is running") != role {} };
        timeout(TIMEOUT, wait_for_role).await.unwrap_or_else(|_| panic!("the replica did not become {role:?}"));
    }

    /// Causes a panic in the task that receives the next ClusterProvider watch event.
    async fn inject_panic(&self, providers: &Api<ClusterProvider>) {
        self.armed.store(true, Ordering::SeqCst);
        let armed = self.armed.clone();
        let triggered = async {
            for count in 0_u32.. {
                let patch = json!({"metadata": {"annotations": {"noted": count.to_string()}}});
                providers
                    .patch("local", &PatchParams::default(), &Patch::Merge(patch))
                    .await
                    .expect("the write succeeds");
                tokio::time::sleep(Duration::from_millis(50)).await;
                if !armed.load(Ordering::SeqCst) {
                    return;
                }
            }
        };
        timeout(TIMEOUT, triggered).await.expect("the panic is triggered");
    }
}

async fn admin(kubernetes: &Kubernetes) -> Client {
    let kubeconfig = Kubeconfig::read_from(kubernetes.kubeconfig()).expect("a kubeconfig");
    let config = kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
    Client::try_from(config.expect("a valid kubeconfig")).expect("a client")
}

/// Wraps a client so that the next ClusterProvider watch event panics once `armed` is set.
fn panicking_client(client: Client, armed: Arc<AtomicBool>) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let (client, armed) = (client.clone(), armed.clone());
        async move {
            let query = request.uri().query().unwrap_or_default();
            let is_watch = request.uri().path().ends_with("/clusterproviders") && query.contains("watch=");
            let response = client.send(request).await?;
            Ok::<_, kube::Error>(response.map(|body| {
                body.map_frame(move |frame| {
                    assert!(!is_watch || !armed.swap(false, Ordering::SeqCst), "injected failure");
                    frame
                })
            }))
        }
    });
    Client::new(service, namespace)
}

/// Asserts that the cluster listener accepts connections and that a new request is granted.
async fn assert_serving(client: &Client, listen: SocketAddr, name: &str) {
    TcpStream::connect(listen).await.expect("clusters are served");
    let requests = Api::<ClusterRequest>::namespaced(client.clone(), "default");
    let request = json!({"metadata": {"name": name}, "spec": {"purposes": ["mcp"]}});
    let request: ClusterRequest = serde_json::from_value(request).expect("a request");
    requests.create(&PostParams::default(), &request).await.expect("create succeeds");
    let granted = async {
        let is_granted = |request: ClusterRequest| {
            request.status.is_some_and(|status| ConditionType::Ready.is_true(&status.conditions))
        };
        while !is_granted(requests.get(name).await.expect("the object exists")) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, granted).await.expect("the request is granted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver"]
async fn recovers_or_fails_over_after_controller_panic() {
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    let programs = std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set");
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    let options = Options {
        programs: programs.into(),
        dir: dir.join("kubernetes"),
        controllers: true,
        quotas: false,
        durable: false,
        flags: Vec::new(),
    };
    let kubernetes = Kubernetes::start(&options).await.expect("Kubernetes starts");
    let [port] = unused().expect("a port");
    let (data, listen) = (dir.join("data"), SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let client = admin(&kubernetes).await;
    let providers = Api::<ClusterProvider>::all(client.clone());

    let mut first = TestReplica::start(&kubernetes, &data, listen).await;
    first.wait_for_role(Role::Leader).await;
    assert_serving(&client, listen, "r0").await;
    first.inject_panic(&providers).await;
    TcpStream::connect(listen).await.expect("clusters are served during the backoff");
    first.wait_for_role(Role::Leader).await;
    assert_serving(&client, listen, "r1").await;

    let mut second = TestReplica::start(&kubernetes, &data, listen).await;
    second.wait_for_role(Role::Standby).await;
    first.inject_panic(&providers).await;
    second.wait_for_role(Role::Leader).await;
    first.wait_for_role(Role::Standby).await;
    assert_serving(&client, listen, "r2").await;
    // Both replicas now back off, so either can become the next leader.
    let (mut leader, mut standby) = (&mut second, &mut first);
    for name in ["r3", "r4", "r5"] {
        leader.inject_panic(&providers).await;
        let failed_over = tokio::select! {
            biased;
            () = standby.wait_for_role(Role::Leader) => true,
            () = leader.wait_for_role(Role::Leader) => false,
        };
        if failed_over {
            std::mem::swap(&mut leader, &mut standby);
        }
        assert_serving(&client, listen, name).await;
    }
    for replica in [first, second] {
        replica.stop.cancel();
        let result = timeout(TIMEOUT, replica.running).await.expect("the replica stops").expect("no panic");
        assert!(result.map_err(|failure| failure.error).is_ok());
    }
}
