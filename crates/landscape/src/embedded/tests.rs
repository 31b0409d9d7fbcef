//! Tests the restart of the embedded controllers.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use allotment_apiserver::ReadinessCheck as _;
use allotment_controllers::providers::kind::NoPrograms;
use allotment_machinery::env::{Clock, Entropy};
use allotment_pki::RandomKeys;
use allotment_store::{HistoryLimits, Memory};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use kube::api::{ObjectMeta, PostParams};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::*;

pub(super) const PURPOSES: &str = "/apis/cluster.openmcp.cloud/v1alpha1/purposes";
pub(super) const REQUESTS: &str = "/apis/cluster.openmcp.cloud/v1alpha1/namespaces/default/clusterrequests";
pub(super) const ACCESS: &str = "/apis/cluster.openmcp.cloud/v1alpha1/namespaces/default/accessrequests";
const NOW: i64 = 1_767_225_600;

#[derive(Debug, Default)]
struct FakeEnv(AtomicU64);

impl Clock for FakeEnv {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::from_second(NOW).expect("a time")
    }
}

impl Entropy for FakeEnv {
    fn fill(&self, buffer: &mut [u8]) {
        let next = self.0.fetch_add(1, Ordering::Relaxed).to_le_bytes();
        buffer.iter_mut().zip(next.iter().cycle()).for_each(|(byte, next)| *byte = *next);
    }
}

/// Returns a function that configures replicas of one landscape on `store`.
pub(crate) fn replicas_on(store: Memory) -> impl Fn() -> Config {
    let env = Arc::<FakeEnv>::default();
    let key = || RandomKeys.generate().expect("a key");
    let authority = CertificateAuthority::new("test", key(), NOW, 10 * 365 * 24 * 3600).expect("an authority");
    let service_account_key = key();
    move || Config {
        store: Arc::new(store.clone()),
        seams: Env { clock: env.clone(), entropy: env.clone() },
        keys: Arc::new(RandomKeys),
        authority: authority.clone(),
        service_account_key: service_account_key.clone(),
        created: env.now(),
        url: "https://127.0.0.1:1".to_owned(),
        programs: Arc::new(NoPrograms),
    }
}

async fn landscape() -> Landscape {
    let config = replicas_on(Memory::new(0, HistoryLimits::default()))();
    let landscape = Landscape::serve(config).await.expect("a landscape");
    landscape.ensure().await.expect("installation succeeds");
    landscape
}

pub(super) fn settings() -> Settings {
    Settings {
        access_token_lifetime: Duration::from_secs(3600),
        provisioning_deadline: Duration::from_secs(3600),
        without_catalog: false,
    }
}

#[tokio::test(start_paused = true)]
async fn panic_restarts_controllers_while_api_stays_available() {
    let landscape = landscape().await;
    let (readiness, client, server) =
        (landscape.readiness.clone(), landscape.client().clone(), landscape.server().clone());
    let (tasks, task_sets) = (Tasks::default(), Arc::<Mutex<Vec<Tasks>>>::default());
    let started = task_sets.clone();
    landscape
        .supervise_with(&tasks, settings(), move |set| started.lock().expect("not poisoned").push(set.clone()))
        .await;
    assert_eq!(readiness.check().await, Ok(()));

    let failed_at = Instant::now();
    task_sets.lock().expect("not poisoned")[0].spawn(async { panic!("injected") });
    while readiness.check().await.is_ok() {
        tokio::task::yield_now().await;
    }
    assert_eq!(readiness.check().await, Err("controllers are not running".to_owned()));
    let name = ObjectMeta { name: Some("meanwhile".to_owned()), ..ObjectMeta::default() };
    let namespace = Namespace { metadata: name, ..Namespace::default() };
    Api::all(client).create(&PostParams::default(), &namespace).await.expect("the API is served");
    assert!(
        readiness.check().await.is_err() && task_sets.lock().expect("not poisoned").len() == 1,
        "the restart is delayed"
    );

    while readiness.check().await.is_err() {
        sleep(Duration::from_millis(10)).await;
    }
    assert!(failed_at.elapsed() >= Duration::from_secs(1), "{:?}", failed_at.elapsed());
    assert_eq!((task_sets.lock().expect("not poisoned").len(), tasks.failure_signal().reason()), (2, None));
    tasks.stop().await;
    server.stop().await;
}

/// Returns a client for a member of `group`.
fn member(landscape: &Landscape, tenant: &Tenant, group: &str) -> Client {
    let user = UserInfo { name: "user".to_owned(), groups: vec![group.to_owned()], ..UserInfo::default() };
    crate::client_of(landscape.server(), tenant, user)
}

pub(super) fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

async fn post(client: &Client, path: &str, object: Value) -> Result<(), String> {
    let request = http::Request::post(path).header("content-type", "application/json");
    let response = client.request_text(request.body(object.to_string().into_bytes()).expect("a request")).await;
    response.map(drop).map_err(|error| error.to_string())
}

/// Starts controllers whose lists never return.
fn start_unsynced(landscape: &Landscape, tasks: &Tasks) {
    let stalled = tower::service_fn(|_: http::Request<kube::client::Body>| {
        std::future::pending::<Result<http::Response<kube::client::Body>, tower::BoxError>>()
    });
    landscape.start_controllers(tasks, &Client::new(stalled, "default"), &settings());
}

#[tokio::test(start_paused = true)]
async fn administrators_access_cannot_be_borrowed_without_a_snapshot() {
    let (landscape, tasks) = (landscape().await, Tasks::default());
    let [admin, user] = ["system:masters", "team"].map(|group| member(&landscape, &Tenant::platform(), group));
    let binding = json!({"metadata": {"name": "team"}, "subjects": [{"kind": "Group", "name": "team"}],
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}});
    post(&admin, "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings", binding).await.unwrap();
    let rules = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
    let spec = json!({"requestRef": {"name": "target"}, "permissions": [{"rules": rules}]});
    post(&admin, ACCESS, object("AccessRequest", "admin", &spec)).await.unwrap();

    let request = |name: &str| object("ClusterRequest", name, &json!({"purposes": ["onboarding"]}));
    for phase in ["stopped", "syncing"] {
        if phase == "syncing" {
            start_unsynced(&landscape, &tasks);
        }
        let error = post(&user, REQUESTS, request("target")).await.expect_err(phase);
        assert!(error.contains("AccessRequest default/admin refers to"), "{phase}: {error}");
        post(&user, REQUESTS, request(phase)).await.expect("other names are admitted");
    }
    post(&admin, REQUESTS, request("target")).await.unwrap();
    tasks.stop().await;
    landscape.server().stop().await;
}

#[tokio::test(start_paused = true)]
async fn tenants_keep_their_quotas_while_the_controllers_restart() {
    let (landscape, first, second) = (landscape().await, Tasks::default(), Tasks::default());
    let admin = member(&landscape, &Tenant::platform(), "system:masters");
    let purpose = json!({"dedicated": false, "tenantMaxObjects": 1});
    post(&admin, PURPOSES, object("Purpose", "tiny", &purpose)).await.unwrap();
    let request = json!({"purposes": ["tiny"], "prefix": "shop-"});
    post(&admin, REQUESTS, object("ClusterRequest", "shop", &request)).await.unwrap();
    landscape.start_controllers(&first, landscape.client(), &settings());
    // The paused clock advances only when the controllers are idle.
    sleep(Duration::from_secs(10)).await;
    first.stop().await;
    start_unsynced(&landscape, &second);

    let cluster = landscape.server().tenants().into_iter().find(|state| !state.tenant.is_platform());
    let client = member(&landscape, &cluster.expect("a logical cluster").tenant, "system:masters");
    let create = async |name: &str| post(&client, "/api/v1/namespaces", json!({"metadata": {"name": name}})).await;
    create("shop-a").await.unwrap();
    let error = create("shop-b").await.unwrap_err();
    assert!(error.contains("the tenant with the prefix") && error.contains("limit of 1 objects"), "{error}");
    second.stop().await;
    landscape.server().stop().await;
}

#[tokio::test(start_paused = true)]
async fn delayed_apply_does_not_replace_the_crd_of_a_newer_version() {
    use kube::api::{Patch, PatchParams};

    use crate::install::manifests::Installer;

    const NAME: &str = "purposes.cluster.openmcp.cloud";
    let installed_by = |version: &str| json!({"cluster.openmcp.cloud/installed-by": version});
    for is_missing in [true, false] {
        let landscape =
            Landscape::serve(replicas_on(Memory::new(0, HistoryLimits::default()))()).await.expect("a server");
        let direct = landscape.client().clone();
        let crds = Api::<CustomResourceDefinition>::all(direct.clone());
        let install = {
            let crds = crds.clone();
            move |version: &str| {
                let named = |crd: &CustomResourceDefinition| crd.metadata.name.as_deref() == Some(NAME);
                let (crds, mut crd) = (crds.clone(), json!(allotment_api::crds().into_iter().find(named)));
                crd["metadata"]["annotations"] = installed_by(version);
                async move { crds.patch(NAME, &PatchParams::apply("other").force(), &Patch::Apply(crd)).await.map(drop) }
            }
        };
        if !is_missing {
            install("0.0.1").await.expect("an older CRD");
        }
        let delayed = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let is_apply = request.method() == http::Method::PATCH && request.uri().path().ends_with(NAME);
            let (direct, newer) = (direct.clone(), is_apply.then(|| install("999.0.0")));
            async move {
                if let Some(newer) = newer {
                    newer.await?;
                }
                direct.send(request).await
            }
        });
        Installer::new(kube::Client::new(delayed, "default"), "former", crate::areas::ALL).crds().await.expect("CRDs");
        assert_eq!(json!(crds.get(NAME).await.expect("the CRD").metadata.annotations), installed_by("999.0.0"));
    }
}

#[tokio::test(start_paused = true)]
async fn recreates_a_deleted_crd() {
    const NAME: &str = "traitequivalences.cluster.openmcp.cloud";
    let (landscape, tasks) = (landscape().await, Tasks::default());
    let (crds, server) = (Api::<CustomResourceDefinition>::all(landscape.client().clone()), landscape.server().clone());
    landscape.supervise_controllers(&tasks, settings()).await;
    // The paused clock advances only when the controllers are idle. The first check is over by then.
    sleep(Duration::from_secs(10)).await;
    let before = crds.get(NAME).await.unwrap().metadata.uid;
    crds.delete(NAME, &Default::default()).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    assert_ne!(crds.get(NAME).await.unwrap().metadata.uid, before);
    tasks.stop().await;
    server.stop().await;
}

#[tokio::test(start_paused = true)]
async fn crd_that_changes_during_startup_is_repaired() {
    let landscape = landscape().await;
    let (crds, name) =
        (Api::<CustomResourceDefinition>::all(landscape.client().clone()), "purposes.cluster.openmcp.cloud");
    let mut crd = crds.get(name).await.expect("the CRD");
    crd.spec.versions[0].served = false;
    crds.replace(name, &PostParams::default(), &crd).await.expect("the update succeeds");
    let repairs = repair::repair_crds(landscape.client().clone(), landscape.clusters().env().clone(), true);
    tokio::time::timeout(Duration::from_secs(10), repairs).await.expect_err("the repairs never end");
    assert!(crds.get(name).await.expect("the CRD").spec.versions[0].served);
}
