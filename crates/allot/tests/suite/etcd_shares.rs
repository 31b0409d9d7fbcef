//! The allowances of space in etcd, and a platform whose etcd is full anyway.

use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterSnapshot};
use allotment_testutil::rng::Rng;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::future::join_all;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::access::{request_access, setup_access};
use crate::etcd::EtcdCluster;
use crate::harness::{
    Server, TestEnv, client, client_without_retries, code, create, create_namespace, embedded_only, eventually, run,
    wait_for, wait_for_deletion,
};
use crate::permissions::restricted_kubeconfig;

const SMALL_QUOTA: u64 = 64 << 20;
/// etcd's default.
const DEFAULT_QUOTA: u64 = 2 << 30;
const LARGE_OBJECT_BYTES: usize = 700_000;

/// A platform on an etcd of its own. The fields are dropped in this order.
struct Platform {
    admin: Client,
    _server: Server,
    env: TestEnv,
    etcd: EtcdCluster,
}

/// A namespace with one cluster, and a member who can only use ConfigMaps in it.
struct Team {
    access: Api<AccessRequest>,
    maps: Api<ConfigMap>,
}

/// The response that ended a series of writes.
#[derive(Debug)]
struct Rejection {
    code: u16,
    message: String,
}

impl Platform {
    async fn start(quota: u64, flags: &[&str]) -> Self {
        let etcd = EtcdCluster::start_with(1, &[&format!("--quota-backend-bytes={quota}"), "--unsafe-no-fsync"]).await;
        let env = TestEnv::new();
        let etcd_flags = etcd.flags();
        let flags: Vec<&str> = etcd_flags.iter().map(String::as_str).chain(flags.iter().copied()).collect();
        let server = Server::start_with(&env, &flags).await;
        Platform { admin: client(&env.kubeconfig()).await, _server: server, env, etcd }
    }

    async fn add_team(&self, name: &str) -> Team {
        let (access, kubeconfig) = setup_access(&self.admin, name).await;
        Team { access, maps: Api::namespaced(client_without_retries(&kubeconfig).await, "default") }
    }

    /// Deletes a team's request and its Cluster.
    async fn delete_cluster(&self, team: &str) {
        let requests = Api::<ClusterRequest>::namespaced(self.admin.clone(), team);
        requests.delete("r", &DeleteParams::default()).await.expect("delete succeeds");
        let clusters = Api::<Cluster>::namespaced(self.admin.clone(), team);
        clusters.delete_collection(&DeleteParams::default(), &ListParams::default()).await.expect("delete succeeds");
        eventually(async || {
            let left = clusters.list(&ListParams::default()).await.expect("list succeeds").items;
            left.is_empty().then_some(()).ok_or("the Cluster still exists")
        })
        .await;
    }

    /// Waits until `allot top shares` lists an owner's use of a resource.
    async fn wait_for_share(&self, resource: &str, owner: &str) {
        eventually(async || {
            let output = run(&self.env, &["top", "shares", "--limit", "0", "-o", "json"]);
            let top: Value = serde_json::from_slice(&output.stdout).expect("JSON");
            let rows = top["shares"]["items"].as_array().cloned().unwrap_or_default();
            rows.iter().any(|row| row["resource"] == resource && row["name"] == owner).then_some(()).ok_or(top)
        })
        .await;
    }
}

impl Team {
    async fn check_revocation(&self) {
        self.access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
        wait_for_deletion(&self.access, "a").await;
        assert_eq!(code(self.maps.list(&ListParams::default()).await), 401);
    }
}

impl From<kube::Error> for Rejection {
    fn from(error: kube::Error) -> Self {
        let kube::Error::Api(status) = error else { panic!("{error}") };
        Rejection { code: status.code, message: status.message }
    }
}

/// Returns a ConfigMap that the store cannot compress.
fn large_map(name: &str) -> ConfigMap {
    let mut noise = vec![0; LARGE_OBJECT_BYTES];
    Rng::from_seed(1).fill(&mut noise);
    let object = json!({"metadata": {"name": name}, "binaryData": {"noise": BASE64_STANDARD.encode(noise)}});
    serde_json::from_value(object).expect("a ConfigMap")
}

async fn relabel(maps: &Api<ConfigMap>, round: u64) -> Result<(), Rejection> {
    let patch = Patch::Merge(json!({"metadata": {"labels": {"round": format!("r{round:06}")}}}));
    maps.patch_metadata("hot", &PatchParams::default(), &patch).await?;
    Ok(())
}

/// Creates a large object, and updates it until the server refuses.
async fn flood(maps: &Api<ConfigMap>) -> Rejection {
    maps.create(&PostParams::default(), &large_map("hot")).await.expect("create succeeds");
    let mut round = 0;
    loop {
        if let Err(rejection) = relabel(maps, round).await {
            return rejection;
        }
        round += 1;
    }
}

async fn add_small_map(maps: &Api<ConfigMap>) {
    create(maps, json!({"metadata": {"generateName": "small-"}})).await;
}

/// With `ALLOTMENT_SOAK`, etcd has its default quota.
#[tokio::test]
#[ignore = "needs etcd"]
async fn ten_tenants_that_update_a_large_object_stop_nobody_else() {
    let quota = if std::env::var_os("ALLOTMENT_SOAK").is_some() { DEFAULT_QUOTA } else { SMALL_QUOTA };
    // Without compactions, nothing but the allowances keeps etcd from filling up.
    let platform = Platform::start(quota, &["--etcd-compaction-interval=0s"]).await;
    let neighbor = platform.add_team("neighbor").await;
    let mut careless = Vec::new();
    for number in 0..10 {
        careless.push(platform.add_team(&format!("careless-{number}")).await);
    }

    let rejection = flood(&careless[0].maps).await;
    assert_eq!(rejection.code, 429, "{rejection:?}");
    assert!(rejection.message.starts_with("exceeded share: this cluster has written "), "{rejection:?}");
    assert!(rejection.message.contains("of its allowance of"), "{rejection:?}");
    add_small_map(&neighbor.maps).await;
    platform.wait_for_share("etcd_written_bytes", "namespace careless-0").await;

    // The tenant at its limit can still shrink and delete its own objects.
    let shrink = Patch::Merge(json!({"binaryData": null, "metadata": {"finalizers": ["example.com/keep"]}}));
    careless[0].maps.patch("hot", &PatchParams::default(), &shrink).await.expect("the object shrinks");
    careless[0].maps.delete("hot", &DeleteParams::default()).await.expect("the deletion starts");

    for rejection in join_all(careless[1..].iter().map(|team| flood(&team.maps))).await {
        assert_eq!(rejection.code, 429, "{rejection:?}");
    }
    neighbor.maps.create(&PostParams::default(), &large_map("large")).await.expect("create succeeds");
    neighbor.maps.delete("large", &DeleteParams::default()).await.expect("delete succeeds");
    neighbor.check_revocation().await;
    careless[1].check_revocation().await;
    platform.delete_cluster("careless-1").await;
    add_small_map(&platform.add_team("newcomer").await.maps).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_tenant_writes_again_after_an_early_compaction() {
    embedded_only!("the logical clusters are stored in the same way in both modes");
    let platform = Platform::start(SMALL_QUOTA, &["--etcd-compaction-interval=1h"]).await;
    let team = platform.add_team("careless").await;

    assert_eq!(flood(&team.maps).await.code, 429);
    eventually(async || relabel(&team.maps, 0).await.map_err(|rejection| rejection.message)).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn new_clusters_and_snapshots_give_a_team_no_more_writes() {
    embedded_only!("the logical clusters are stored in the same way in both modes");
    let platform = Platform::start(SMALL_QUOTA, &["--etcd-compaction-interval=0s"]).await;
    let mut team = platform.add_team("careless").await;

    let mut rejection = flood(&team.maps).await;
    while rejection.message.contains("this cluster") {
        team.check_revocation().await;
        platform.delete_cluster("careless").await;
        let kubeconfig = request_access(&platform.admin, "careless").await;
        team.maps = Api::namespaced(client_without_retries(&kubeconfig).await, "default");
        rejection = flood(&team.maps).await;
    }
    assert!(rejection.message.starts_with("exceeded share: namespace careless has written "), "{rejection:?}");

    let snapshots = Api::<ClusterSnapshot>::namespaced(platform.admin.clone(), "careless");
    create(&snapshots, json!({"metadata": {"name": "s"}, "spec": {"clusterRequestRef": {"name": "r"}}})).await;
    wait_for(&snapshots, "s", |snapshot| json!(snapshot.status).to_string().contains("its allowance of writes")).await;

    platform.etcd.compact();
    wait_for(&snapshots, "s", |snapshot| json!(snapshot.status).to_string().contains("\"Taken\"")).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_tenant_cannot_store_more_than_its_allowance_in_etcd() {
    embedded_only!("the logical clusters are stored in the same way in both modes");
    let platform = Platform::start(SMALL_QUOTA / 2, &["--etcd-compaction-interval=1s"]).await;
    let (careless, neighbor) = (platform.add_team("careless").await, platform.add_team("neighbor").await);

    let mut created = 0;
    let rejection = loop {
        let object = large_map(&format!("m{created}"));
        let result = eventually(async || match careless.maps.create(&PostParams::default(), &object).await {
            Err(kube::Error::Api(status)) if status.code == 429 => Err(status.message),
            result => Ok(result),
        });
        match result.await {
            Ok(_) => created += 1,
            Err(error) => break Rejection::from(error),
        }
    };
    assert_eq!(rejection.code, 403, "{rejection:?}");
    assert!(
        rejection.message.contains("this cluster stores") && rejection.message.contains("in etcd"),
        "{rejection:?}"
    );

    neighbor.maps.create(&PostParams::default(), &large_map("large")).await.expect("create succeeds");
    platform.wait_for_share("etcd_stored_bytes", "namespace careless").await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_user_of_the_platform_api_cannot_fill_etcd() {
    embedded_only!("an external API server stores the platform's objects");
    let platform = Platform::start(SMALL_QUOTA, &["--etcd-compaction-interval=0s"]).await;
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]);
    let mut users = Vec::new();
    for namespace in ["careless", "neighbor"] {
        create_namespace(&platform.admin, namespace).await;
        let path = restricted_kubeconfig(&platform.env, &platform.admin, namespace, rules.clone()).await;
        let kubeconfig = std::fs::read_to_string(path).expect("a kubeconfig");
        users.push(Api::<ConfigMap>::namespaced(client_without_retries(&kubeconfig).await, namespace));
    }

    let rejection = flood(&users[0]).await;
    assert_eq!(rejection.code, 429, "{rejection:?}");
    assert!(rejection.message.contains("namespace careless has written"), "{rejection:?}");
    users[1].create(&PostParams::default(), &large_map("large")).await.expect("create succeeds");
    add_small_map(&Api::namespaced(platform.admin.clone(), "careless")).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn large_requests_do_not_make_the_controllers_fill_etcd() {
    embedded_only!("an external API server stores the platform's objects");
    let platform = Platform::start(SMALL_QUOTA, &["--etcd-compaction-interval=0s"]).await;
    let (careless, neighbor) = (platform.add_team("careless").await, platform.add_team("neighbor").await);

    // The controller would write each of these about five times, which is more than the quota.
    let mut noise = vec![0; 180_000];
    Rng::from_seed(1).fill(&mut noise);
    let mut request = careless.access.get("a").await.expect("get succeeds");
    for number in 0..70 {
        let metadata = json!({"name": format!("large-{number}"), "annotations": {"a": BASE64_STANDARD.encode(&noise)}});
        request.metadata = serde_json::from_value(metadata).expect("metadata");
        careless.access.create(&PostParams::default(), &request).await.expect("create succeeds");
    }
    eventually(async || {
        let request = http::Request::get("/metrics").body(Vec::new()).expect("a request");
        let metrics = platform.admin.request_text(request).await.expect("the metrics");
        let rejections = metrics.lines().find(|line| line.contains("reject") && line.contains("etcd_written_bytes"));
        rejections.filter(|line| !line.ends_with(" 0")).map(drop).ok_or("the controllers still write")
    })
    .await;

    neighbor.maps.create(&PostParams::default(), &large_map("large")).await.expect("create succeeds");
    neighbor.check_revocation().await;
    careless.check_revocation().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_platform_on_a_full_etcd_stays_ready_and_recovers() {
    embedded_only!("only `allot up` reports the store in its own /readyz");
    let platform = Platform::start(SMALL_QUOTA / 4, &[]).await;
    let team = platform.add_team("team").await;
    let small: ConfigMap = serde_json::from_value(json!({"metadata": {"generateName": "m-"}})).expect("a ConfigMap");

    // Another program stores so much that no compaction helps.
    let mut keys = 0;
    while platform.etcd.put(&format!("/other/{keys}"), &"x".repeat(200_000)) {
        keys += 1;
    }
    let rejection = Rejection::from(team.maps.create(&PostParams::default(), &small).await.expect_err("etcd is full"));
    assert!(rejection.message.contains("raise etcd's --quota-backend-bytes"), "{rejection:?}");

    let maps = Api::<ConfigMap>::namespaced(platform.admin.clone(), "default");
    let rejection = Rejection::from(maps.create(&PostParams::default(), &small).await.expect_err("etcd is full"));
    assert!(rejection.code == 507 && rejection.message.contains("`etcdctl alarm disarm`"), "{rejection:?}");
    assert_eq!(code(team.maps.create(&PostParams::default(), &small).await), 507);
    let doctor = run(&platform.env, &["doctor"]);
    assert!(String::from_utf8_lossy(&doctor.stdout).contains("`etcdctl alarm disarm`"), "{doctor:?}");
    let readiness = http::Request::get("/readyz").body(Vec::new()).expect("a request");
    assert_eq!(platform.admin.request_text(readiness).await.expect("the replica is ready"), "ok");

    platform.etcd.delete_prefix("/other/");
    eventually(async || team.maps.create(&PostParams::default(), &small).await).await;
    team.check_revocation().await;
}
