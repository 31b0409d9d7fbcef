//! Tests of the decisions, on a small landscape with one shared Cluster, and of the frozen server.

use allotment_api::names::ACCESS_REQUEST;
use allotment_api::names::{API_VERSION, CLUSTER_UID, EXPIRED, LIVE_IN};
use allotment_client::connection;
use allotment_controllers::MOVED_FROM;
use allotment_landscape::copies::Key;
use allotment_server::bootstrap::{Record, State};
use allotment_server::embedded::bootstrap::BootstrapServer;
use allotment_server::embedded::{Options, PlatformServer};
use allotment_system::exit::Code;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, DynamicObject};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use crate::copies::{Difference, compare, render_copy, render_ownership, render_status, uids_of};
use crate::manifests::{self, Landscape};
use crate::plan::{Hosting, Obstacle, Placement, Plan, decide_placement};

const PLANES: &str = "controlplane.cluster.x-k8s.io/v1alpha4";
const RUNTIME: &str = "controlplane.allotment.dev/runtime";

/// Returns an object in the namespace `team`, at generation 3, whose UID is its name.
fn object(api_version: &str, kind: &str, name: &str, mut fields: Value) -> DynamicObject {
    (fields["apiVersion"], fields["kind"]) = (json!(api_version), json!(kind));
    let metadata = &mut fields["metadata"];
    (metadata["name"], metadata["uid"], metadata["generation"]) = (json!(name), json!(format!("{name}-uid")), json!(3));
    if kind != "Namespace" && metadata["namespace"].is_null() {
        metadata["namespace"] = json!("team");
    }
    serde_json::from_value(fields).unwrap()
}

fn landscape() -> Vec<DynamicObject> {
    let owner = |uid: &str| json!({"apiVersion": API_VERSION, "kind": "ClusterRequest", "name": "web", "uid": uid});
    let grant = json!({
        "metadata": {"ownerReferences": [owner("web-uid"), owner("unmoved-uid")], "managedFields": [{"manager": "a",
            "fieldsV1": {"f:metadata": {"f:ownerReferences": {r#"k:{"uid":"web-uid"}"#: {}}}}}]},
        "spec": {"requestUID": "web-uid", "clusterRef": {"uid": "shared-uid"}, "prefix": "web-"}});
    let cluster = json!({
        "metadata": {"finalizers": ["existing.cluster.openmcp.cloud/cluster"]},
        "spec": {"tenants": [{"requestUID": "web-uid", "prefix": "web-"}, {"requestUID": "gone-uid", "released": true}]},
        "status": {"observedGeneration": 3, "conditions": [{"type": "Provisioned", "observedGeneration": 1}]}});
    let access = json!({"metadata": {"annotations": {LIVE_IN: "shared-uid"}}, "status": {"status": "Granted"}});
    let marker = json!({"metadata": {"namespace": "allot-system"}});
    vec![
        object(API_VERSION, "AccessRequest", "deploy", access),
        object(API_VERSION, "ClusterRequestGrant", "grant", grant),
        object(API_VERSION, "Cluster", "shared", cluster),
        object(API_VERSION, "ClusterRequest", "web", json!({"spec": {"purposes": ["platform"]}})),
        object("v1", "Secret", "record", json!({"metadata": {"labels": {CLUSTER_UID: "shared-uid"}}})),
        object("v1", "Secret", "deploy-kubeconfig", json!({"metadata": {"labels": {ACCESS_REQUEST: "deploy-uid"}}})),
        object("v1", "Secret", "token", json!({"type": "kubernetes.io/service-account-token"})),
        object("v1", "ConfigMap", "landscape-made", marker.clone()),
        object("v1", "ConfigMap", "landscape", marker),
        object("v1", "Namespace", "team", json!({})),
        object("v1", "Namespace", "empty", json!({})),
    ]
}

/// Copies the objects as an API server would. Each copy's UID is `new-NAME`.
fn copy(originals: &[DynamicObject]) -> Vec<DynamicObject> {
    let mut uids = uids_of(&[]);
    let create = |original: &DynamicObject| {
        let mut copy = render_copy(original, &uids);
        copy.metadata.uid = Some(format!("new-{}", copy.name_any()));
        uids.insert(original.uid().unwrap(), copy.uid().unwrap());
        copy
    };
    originals.iter().map(create).collect()
}

fn index(objects: &[DynamicObject], name: &str) -> usize {
    objects.iter().position(|object| object.name_any() == name).unwrap()
}

#[test]
fn plan_orders_objects_by_their_references_and_leaves_credentials() {
    let plan = Plan::of(landscape());
    let names = |objects: &[DynamicObject]| objects.iter().map(ResourceExt::name_any).collect::<Vec<_>>();
    assert_eq!(names(&plan.objects), ["record", "landscape-made", "web", "shared", "grant", "deploy"]);
    assert_eq!(names(&plan.namespaces), ["team"]);
    assert_eq!(plan.obstacles, []);
    let request =
        |purpose: &str| object(API_VERSION, "ClusterRequest", "web", json!({"spec": {"purposes": [purpose]}}));
    assert!(plan.has_applied(&request("platform")) && !plan.has_applied(&request("mcp")));
    let moves = |kind: &str, name: &str| plan.moves(&object("v1", kind, name, json!({})));
    assert!(moves("Namespace", "team") && moves("Secret", "record"));
    assert!(!moves("Namespace", "empty") && !moves("Secret", "token"));
}

#[test]
fn plan_moves_hosts_but_not_virtual_clusters() {
    let mut objects = vec![
        object("virtual.cluster.openmcp.cloud/v1alpha1", "ProviderConfig", "lab", json!({})),
        object(API_VERSION, "ClusterProvider", "hosts", json!({"spec": {"package": "builtin:virtual"}})),
        object("v1", "Secret", "virtual-host-lab", json!({"metadata": {"namespace": "allot-planes"}})),
    ];
    let plan = Plan::of(objects.clone());
    assert_eq!((plan.objects.len(), plan.obstacles), (3, Vec::new()));
    let cluster = object(API_VERSION, "Cluster", "dev", json!({"spec": {"clusterProviderRef": {"name": "hosts"}}}));
    objects.push(cluster.clone());
    assert_eq!(Plan::of(objects).obstacles, [Obstacle::Virtual(Key::of(&cluster))]);
}

#[test]
fn plan_reports_objects_that_cannot_move() {
    let check = |api_version, kind, metadata: Value, expected: fn(Key) -> Option<Obstacle>| {
        let object = object(api_version, kind, "x", json!({"metadata": metadata}));
        assert_eq!(Plan::of(vec![object.clone()]).obstacles.pop(), expected(Key::of(&object)), "{object:?}");
    };
    let logical = |key: Key| Some(Obstacle::Logical(key.to_string()));
    check(API_VERSION, "Cluster", json!({"finalizers": ["local.cluster.openmcp.cloud/plane"]}), logical);
    check(PLANES, "NestedControlPlane", json!({"annotations": {RUNTIME: "logical"}}), logical);
    let served = json!({"annotations": {RUNTIME: "logical", "cluster.openmcp.cloud/cluster": "a/b"}});
    check(PLANES, "NestedControlPlane", served, |_| Some(Obstacle::Logical("Cluster a/b".to_owned())));
    check(PLANES, "NestedControlPlane", json!({"annotations": {RUNTIME: "process"}}), |_| None);
    let external = json!({"finalizers": ["provider.cluster.openmcp.cloud/planes"]});
    check(API_VERSION, "Cluster", external, |key| Some(Obstacle::ExternalProvider(key)));
    check("core.gardener.cloud/v1beta1", "Shoot", json!({}), |key| Some(Obstacle::Kind(key)));
    let terminating = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
    check(API_VERSION, "ClusterRequest", terminating, |key| Some(Obstacle::Terminating(key)));
}

#[test]
fn copies_refer_to_each_other_and_keep_the_cluster_id() {
    let originals = Plan::of(landscape()).objects;
    let copies = copy(&originals);
    let (uids, at) = (uids_of(&copies), |name| index(&copies, name));
    let (cluster, grant) = (&copies[at("shared")], &copies[at("grant")].data["spec"]);
    assert_eq!((&grant["requestUID"], &grant["clusterRef"]["uid"]), (&json!("new-web"), &json!("new-shared")));
    let tenants = json!([{"requestUID": "new-web", "prefix": "web-"}, {"requestUID": "gone-uid", "released": true}]);
    assert_eq!(cluster.data, json!({"spec": {"tenants": tenants}}));
    assert_eq!(cluster.finalizers(), originals[at("shared")].finalizers());
    assert_eq!(cluster.annotations()[MOVED_FROM], "shared-uid");
    assert_eq!(copies[at("record")].labels()[CLUSTER_UID], "shared-uid");
    assert_eq!(copies[at("deploy")].annotations()[LIVE_IN], "new-shared");

    let metadata = &render_ownership(&originals[at("grant")], &uids)["metadata"];
    let owner = json!({"apiVersion": API_VERSION, "kind": "ClusterRequest", "name": "web", "uid": "new-web"});
    assert_eq!(metadata["ownerReferences"], json!([owner]));
    let owned = &metadata["managedFields"][0]["fieldsV1"]["f:metadata"]["f:ownerReferences"];
    assert_eq!(owned, &json!({r#"k:{"uid":"new-web"}"#: {}}));

    assert_eq!(render_status(&originals[at("deploy")], &originals, &uids), None);
    let status = json!({"observedGeneration": 1, "conditions": [{"type": "Provisioned", "observedGeneration": 0}],
        "leftovers": [{"accessRequest": "team/deploy", "uid": "deploy-uid"}]});
    assert_eq!(render_status(&originals[at("shared")], &originals, &uids), Some(status));
}

#[test]
fn expiry_follows_the_generation() {
    for (expired, expected) in [("3", Some("1")), ("1", None)] {
        let access =
            object(API_VERSION, "AccessRequest", "a", json!({"metadata": {"annotations": {EXPIRED: expired}}}));
        let copy = render_copy(&access, &uids_of(&[]));
        assert_eq!(copy.annotations().get(EXPIRED).map(String::as_str), expected);
    }
}

#[test]
fn comparison_finds_missing_extra_modified_and_rebound_objects() {
    let originals = Plan::of(landscape()).objects;
    let (at, key) = (|name| index(&originals, name), |name| Key::of(&originals[index(&originals, name)]));
    let check = |change: &dyn Fn(&mut Vec<DynamicObject>), expected: &[Difference]| {
        let mut copies = copy(&originals);
        change(&mut copies);
        assert_eq!(compare(&originals, &copies), expected);
    };
    check(&|_| {}, &[]);
    let rebound = || Difference::Binding(key("web"));
    check(&|copies| drop(copies.remove(at("grant"))), &[Difference::Missing(key("grant")), rebound()]);
    let prefix =
        |copies: &mut Vec<DynamicObject>| copies[at("shared")].data["spec"]["tenants"][0]["prefix"] = json!("a-");
    check(&prefix, &[Difference::Modified(key("shared")), rebound()]);
    check(&|copies| copies[at("shared")].metadata.finalizers = None, &[Difference::Modified(key("shared"))]);
    check(&|copies| copies[at("record")].metadata.annotations = None, &[Difference::Missing(key("record"))]);
    let extra = object(API_VERSION, "AccessRequest", "forged", json!({}));
    check(&|copies| copies.push(extra.clone()), &[Difference::Extra(Key::of(&extra))]);
}

#[test]
fn controllers_run_in_the_cluster_only_if_they_can() {
    let able = Hosting { image: Some("allot:1"), has_nodes: true, ..Hosting::default() };
    assert_eq!(decide_placement(able), Placement::Deployment { image: Some("allot:1") });
    let rerun = Hosting { image: None, has_deployment: true, ..able };
    assert_eq!(decide_placement(rerun), Placement::Deployment { image: None });
    let local = Hosting { has_local_control_planes: true, has_deployment: true, ..able };
    for hosting in [Hosting { image: None, ..able }, Hosting { has_nodes: false, ..able }, local] {
        assert!(matches!(decide_placement(hosting), Placement::Process { .. }), "{hosting:?}");
    }
    let deployment = json!(manifests::deployment("example/allot:1").unwrap()).to_string();
    assert!(deployment.contains(r#""image":"example/allot:1""#), "{deployment}");
}

#[test]
fn files_need_exactly_one_platform_request() {
    let request =
        |name, purpose: &str| object(API_VERSION, "ClusterRequest", name, json!({"spec": {"purposes": [purpose]}}));
    let read = |objects| Landscape::of(objects).map(|it| it.request.name).map_err(|error| error.to_string());
    assert_eq!(read(vec![request("a", "mcp"), request("b", "platform")]).as_deref(), Ok("b"));
    assert!(read(vec![request("a", "mcp")]).unwrap_err().contains("no ClusterRequest"));
    assert!(read(vec![request("a", "platform"), request("b", "platform")]).unwrap_err().contains("keep one"));
}

#[tokio::test]
async fn frozen_server_rejects_users_and_never_starts_as_a_platform() {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let temp = tempfile::tempdir().unwrap();
    let options = || Options::on_loopback(temp.path().join("data"), |_| Ok(()));
    let server = BootstrapServer::start(options(), Default::default()).await.unwrap();
    server.freeze().await;
    let record = Record { state: State::Frozen, cluster: "a/b".to_owned(), server: "https://c".to_owned() };
    record.write(server.client()).await.unwrap();
    let admin = connection::from_text(&std::fs::read_to_string(server.kubeconfig()).unwrap()).unwrap();
    let maps = Api::<ConfigMap>::namespaced(admin.clone(), "allot-system");
    let error = maps.delete("landscape", &DeleteParams::default()).await.unwrap_err().to_string();
    assert!(error.contains("the landscape is frozen"), "{error}");
    assert_eq!(Record::read(&admin).await.unwrap(), Some(record));
    server.stop().await;

    let Err(failure) = PlatformServer::start(options(), Default::default()).await else {
        panic!("the platform started")
    };
    assert_eq!(failure.code, Code::DataDirForeign);
    assert!(failure.error.to_string().contains("Cluster a/b at https://c"), "{failure:?}");
}
