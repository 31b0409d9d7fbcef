//! Snapshots with volumes, on a host whose transfer Pods run real commands.

use std::process::Stdio;

use allotment_api::names::API_VERSION;
use allotment_core::snapshots::volumes::DATA_INDEX;
use k8s_openapi::api::admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod};
use kube::api::DeleteParams;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::host::Host;
use super::{admin, pod_spec, request, run_database, run_pod, values, wait_for_phase};
use crate::garden::{User, Verb, binding};
use crate::harness::{allot, client, create, kube_apiserver_in_soak, signal, until};
use crate::teams::Fixture;

const TAKE: &str = "create snapshot golden --cluster dev --with-volumes";
/// A stream stalls after this many bytes of a file that is much larger.
const STALL_BYTES: usize = 64 << 10;

fn snapshot(name: &str) -> Value {
    json!({"apiVersion": API_VERSION, "kind": "ClusterSnapshot", "metadata": {"name": name, "namespace": "garden-shop"}})
}

/// Returns the host's namespaces that have the data of a snapshot.
async fn data_namespaces(host: &Host) -> Vec<String> {
    let names = values::<Namespace>(&host.client, "/metadata/name").await;
    let names = names.iter().filter_map(Value::as_str);
    names.filter(|name| name.starts_with("allot-v-snapshot-")).map(str::to_owned).collect()
}

async fn wait_for_versions(host: &Host, count: usize) {
    until("the host has only the needed data", async || data_namespaces(host).await.len() == count).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the transfer image"]
async fn data_survives_a_crash_and_outlives_its_source() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let host = Host::with_volumes(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    fixture.operate("quota team shop --storage 1Gi", "storage=1Gi");
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    let database = run_database(&dev).await;
    let volume = host.volume(&dev, "data-db-0").await;
    volume.write("rows", "seeded");
    volume.write("large", vec![7; 1 << 20]);
    run_pod(&dev, "done", pod_spec("finishes", "Never"), "Succeeded").await;
    let mut with_claim = pod_spec("once", "Never");
    with_claim["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}]);
    run_pod(&dev, "busy", with_claim, "Running").await;
    run_pod(&dev, "bystander", pod_spec("bystander", "Never"), "Running").await;

    jane.can("create cluster plain", "Created");
    jane.cannot("create snapshot golden --cluster plain --with-volumes", "is a logical cluster");
    jane.sees(TAKE, "Pod default/busy is running").await;
    jane.sees(&format!("{TAKE} --interrupt-jobs"), "exceeded quota: team shop, requested: storage=1Gi").await;
    assert_eq!(host.count_starts("db").await, 1, "a refusal has stopped the Pods");
    wait_for_phase(&dev, "busy", "Running").await;

    fixture.operate("quota team shop --storage 2Gi", "storage=2Gi");
    jane.sees("top teams", "1Gi/2Gi").await;
    let stall = host.storage().stall_after(STALL_BYTES);
    jane.cannot(&format!("{TAKE} --interrupt-jobs --timeout 2s"), "To cancel it, run `allot delete snapshot golden`");
    stall.reached().await;
    admin.wait_for_reason(&request("dev"), "Sleeping", "HeldForTransfer").await;
    jane.sees("explain snapshot golden", "TakingVolumes: copying the volumes: ").await;
    // The Pods keep their room, even in a quota that has been lowered.
    fixture.operate("quota team shop --pods 0", "pods=0");
    fixture.wipe_status("ClusterSnapshot").await;
    fixture = fixture.crash().await;
    drop(stall);
    let taken = admin.wait_for_reason(&snapshot("golden"), "Ready", "Taken").await;
    let content = &taken["status"]["content"];
    assert_eq!(content["claims"], 1);
    let volumes = json!({"host": "lab", "claims": 1, "bytes": (1 << 20) + 6, "reservedBytes": 1 << 30});
    assert_eq!(content["volumes"], volumes);
    assert_eq!(wait_for_phase(&dev, "db-0", "Running").await.uid(), database.uid());
    wait_for_phase(&dev, "busy", "Failed").await;
    wait_for_phase(&dev, "bystander", "Running").await;
    Api::<Pod>::default_namespaced(dev.clone())
        .delete("bystander", &DeleteParams::default())
        .await
        .expect("a deletion");

    fixture.operate("quota team shop --pods 9", "pods=9");
    let jane = fixture.person("jane");
    jane.sees("top teams", "2Gi/2Gi").await;
    jane.can("get snapshots", "1Mi on lab");
    let tenant = User(client(&jane.kubeconfig()).await);
    let forge = Verb::Merge(json!({"metadata": {"annotations": {DATA_INDEX: "{}"}}}));
    tenant.cannot(forge, &snapshot("golden"), &["immutable"]).await;

    volume.write("rows", "later");
    jane.can("delete cluster dev --now", "cluster dev");
    until("the host has only the snapshot's volume", async || host.volumes().await.len() == 1).await;
    let copy = jane.cluster("copy --from golden").await;
    wait_for_phase(&copy, "db-0", "Running").await;
    assert_eq!(host.volume(&copy, "data-db-0").await.read("rows").as_deref(), Some("seeded"));
    assert_eq!(host.count_starts("finishes").await, 1);

    jane.can("delete cluster copy --now", "cluster copy");
    fixture.operate_until("delete host lab", 1, "allot delete snapshot golden -n garden-shop").await;
    jane.can("delete snapshot golden", "This deletes the volume data of snapshot golden");
    wait_for_versions(&host, 0).await;
    fixture.operate_until("delete host lab", 0, "Removed host lab").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the transfer image"]
async fn host_that_runs_no_transfer_pod_refuses_before_a_pod_stops() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::with_volumes(&fixture, "lab").await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    run_database(&dev).await;
    let _other = Host::with_volumes(&fixture, "other").await;

    fixture.operate("create host other --transfer-image debian:missing", "is ready");
    jane.sees("move cluster dev --to other", "host other cannot pull the image debian:missing").await;

    // OpenShift's default has the same effect.
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let expression = "object.spec.containers.all(c, c.?securityContext.?runAsUser.orValue(1) != 0)";
    let spec = json!({"matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": expression, "message": "runAsUser must not be 0"}]});
    let policies = Api::<ValidatingAdmissionPolicy>::all(host.client.clone());
    create(&policies, json!({"metadata": {"name": "no-root"}, "spec": spec})).await;
    let bindings = Api::<ValidatingAdmissionPolicyBinding>::all(host.client.clone());
    let spec = json!({"policyName": "no-root", "validationActions": ["Deny"]});
    create(&bindings, json!({"metadata": {"name": "no-root"}, "spec": spec})).await;
    jane.is_denied(TAKE, "runAsUser must not be 0");
    assert_eq!(host.count_starts("db").await, 1, "a refusal has stopped the Pod");
    assert!(host.pods().await.contains(&json!("db")));

    bindings.delete("no-root", &DeleteParams::default()).await.expect("a deletion");
    let stall = host.storage().stall_after(STALL_BYTES);
    host.volume(&dev, "data-db-0").await.write("large", vec![7; 1 << 20]);
    jane.cannot(&format!("{TAKE} --timeout 1s"), "To cancel it");
    stall.reached().await;
    let annotations = values::<Pod>(&host.client, "/metadata/annotations").await;
    let is_protected = |it: &&Value| {
        it["cluster-autoscaler.kubernetes.io/safe-to-evict"] == "false" && it["karpenter.sh/do-not-disrupt"] == "true"
    };
    assert!(annotations.iter().filter(is_protected).count() >= 2, "{annotations:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the transfer image"]
async fn cancelled_or_failed_version_lets_the_pods_return_and_keeps_the_earlier_data() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::with_volumes(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    jane.can(TAKE, "so the snapshot holds no data");
    jane.can("delete snapshot golden", "Deleted");
    run_database(&dev).await;
    let volume = host.volume(&dev, "data-db-0").await;
    volume.write("rows", "first");
    volume.write("large", vec![7; 1 << 20]);

    let stall = host.storage().stall_after(STALL_BYTES);
    let mut command = allot(&fixture.env);
    command.env("KUBECONFIG", fixture.env.kubeconfig()).args(TAKE.split(' ')).args(["-n", "garden-shop"]);
    let taking = command.stderr(Stdio::piped()).spawn().expect("the command starts");
    stall.reached().await;
    signal(taking.id(), "INT");
    let output = taking.wait_with_output().expect("the command ends");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(130), "{printed}");
    assert!(printed.starts_with("The Pods of cluster dev stop") && printed.contains("To cancel it"), "{printed}");
    let error = Api::<Pod>::default_namespaced(dev.clone()).logs("db-0", &Default::default()).await;
    assert!(error.expect_err("nothing wakes it").to_string().contains("until snapshot golden has copied"));
    jane.cannot("wake cluster dev --timeout 2s", "the change stays requested");
    jane.can("delete snapshot golden --yes", "This cancels snapshot golden");
    wait_for_phase(&dev, "db-0", "Running").await;
    drop(stall);
    wait_for_versions(&host, 0).await;

    jane.can(TAKE, "Its volumes have 1Mi from 1 claim");
    jane.cannot("create snapshot golden --cluster dev --replace", "pass --with-volumes");
    jane.can("create cluster empty --pods", "Created");
    jane.cannot("create snapshot golden --cluster empty --replace --with-volumes", "would delete the snapshot's data");
    jane.can("delete cluster empty --now", "cluster empty");
    volume.write("rows", "second");
    host.storage().set_full(true);
    jane.sees(&format!("{TAKE} --replace"), "was not replaced: claim default/data-db-0").await;
    host.storage().set_full(false);
    wait_for_phase(&dev, "db-0", "Running").await;
    wait_for_versions(&host, 1).await;
    let earlier = jane.cluster("earlier --from golden").await;
    assert_eq!(host.volume(&earlier, "data-db-0").await.read("rows").as_deref(), Some("first"));

    jane.can("sleep cluster dev", "sleeps");
    jane.can(&format!("{TAKE} --replace"), "Created snapshot golden");
    admin.wait_for_reason(&request("dev"), "Sleeping", "SleepRequested").await;
    wait_for_versions(&host, 1).await;
    let later = jane.cluster("later --from golden").await;
    assert_eq!(host.volume(&later, "data-db-0").await.read("rows").as_deref(), Some("second"));

    admin.can(Verb::Create, &binding("garden-shop/eu", false, json!({"example.com/location": "eu"}))).await;
    let namespace = data_namespaces(&host).await.remove(0);
    let claims = Api::<PersistentVolumeClaim>::namespaced(host.client.clone(), &namespace);
    claims.delete_collection(&DeleteParams::default(), &Default::default()).await.expect("a deletion");
    jane.sees("explain snapshot golden", "DataLost: host lab no longer has the data of claim default/data-db-0").await;
    admin.wait_for_reason(&snapshot("golden"), "OutOfPolicy", "LocationUnknown").await;
}
