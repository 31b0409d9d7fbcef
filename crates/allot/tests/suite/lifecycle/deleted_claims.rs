//! Claims that are deleted while a Pod uses them. Their data must outlast every stop that the platform makes.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod};
use kube::api::{DeleteParams, ListParams, LogParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use super::host::Host;
use super::{admin, pod_spec, request, run_database, run_pod, values, wait_for_event, wait_for_phase};
use crate::harness::{
    client_without_retries, create, create_namespace, eventually, kube_apiserver_in_soak, until, wait_for,
    wait_for_deletion,
};
use crate::teams::Fixture;

const CLAIM: &str = "data-db-0";

fn claims(cluster: &Client) -> Api<PersistentVolumeClaim> {
    Api::default_namespaced(cluster.clone())
}

fn claim_spec() -> Value {
    json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})
}

/// Returns the spec of a Pod that mounts a claim.
fn spec_with_claim(image: &str, restart_policy: &str, claim: &str) -> Value {
    let mut spec = pod_spec(image, restart_policy);
    spec["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]);
    spec
}

/// Starts the deletion of a claim, once it has a volume.
async fn delete_claim(claims: &Api<PersistentVolumeClaim>, name: &str) {
    wait_for(claims, name, |claim| json!(claim.status)["phase"] == "Bound").await;
    claims.delete(name, &DeleteParams::default()).await.expect("a deletion");
}

async fn delete_pod(cluster: &Client, name: &str) {
    Api::<Pod>::default_namespaced(cluster.clone()).delete(name, &DeleteParams::default()).await.expect("a deletion");
}

async fn wait_for_volumes(host: &Host, count: usize) {
    until(&format!("the host has {count} volumes"), async || host.volumes().await.len() == count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_claims_outlast_sleeps_and_crashes_but_not_their_pods() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    let dev = fixture.member("jane", "--team shop").cluster("dev --pods").await;
    let claims = claims(&dev);

    let database = run_database(&dev).await;
    create(&claims, json!({"metadata": {"name": "report"}, "spec": claim_spec()})).await;
    run_pod(&dev, "done", spec_with_claim("finishes", "Never", "report"), "Succeeded").await;
    let mut spec = pod_spec("cache", "Always");
    spec["volumes"] = json!([{"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": claim_spec()}}}]);
    run_pod(&dev, "cache", spec, "Running").await;

    create_namespace(&dev, "trial").await;
    let trial_claims = Api::<PersistentVolumeClaim>::namespaced(dev.clone(), "trial");
    let trial_pods = Api::<Pod>::namespaced(dev.clone(), "trial");
    create(&trial_claims, json!({"metadata": {"name": "files"}, "spec": claim_spec()})).await;
    create(&trial_pods, json!({"metadata": {"name": "app"}, "spec": spec_with_claim("app", "Always", "files")})).await;
    wait_for(&trial_pods, "app", |pod| json!(pod.status)["phase"] == "Running").await;
    let volumes = host.volumes().await;
    assert_eq!(volumes.len(), 4);

    // Two claims are deleted while their Pods are on the host, and two while the cluster sleeps.
    delete_claim(&claims, CLAIM).await;
    delete_claim(&claims, "report").await;
    fixture.person("jane").can("sleep cluster dev", "It keeps its API and its volumes");
    assert_eq!(host.volumes().await, volumes);
    delete_claim(&claims, "cache-data").await;
    delete_claim(&trial_claims, "files").await;
    wait_for_event(&dev, "keeps its data until Pod app is deleted").await;

    fixture = fixture.crash().await;
    let jane = fixture.person("jane");
    jane.can("wake cluster dev", "is awake");
    assert_eq!(wait_for_phase(&dev, "db-0", "Running").await.uid(), database.uid());
    wait_for_phase(&dev, "cache", "Running").await;
    assert_eq!(host.volumes().await, volumes);

    // As in Kubernetes, a Pod from after the deletion neither gets the claim nor keeps it.
    run_pod(&dev, "late", spec_with_claim("late", "Always", "report"), "Pending").await;
    wait_for_event(&dev, r#"\"report\" is being deleted"#).await;

    jane.can("sleep cluster dev --after-idle 1s", "");
    admin.wait_for_reason(&request("dev"), "Sleeping", "Idle").await;
    assert_eq!(host.volumes().await, volumes);

    // No write wakes a cluster that sleeps on command.
    jane.can("sleep cluster dev", "sleeps");
    delete_pod(&dev, "done").await;
    wait_for_deletion(&claims, "report").await;
    delete_pod(&dev, "cache").await;
    wait_for_deletion(&claims, "cache-data").await;
    let namespaces = Api::<Namespace>::all(dev.clone());
    namespaces.delete("trial", &DeleteParams::default()).await.expect("a deletion");
    wait_for_deletion(&namespaces, "trial").await;
    wait_for_volumes(&host, 1).await;

    let sets = Api::<StatefulSet>::default_namespaced(dev.clone());
    sets.delete("db", &DeleteParams::foreground()).await.expect("a deletion");
    wait_for_deletion(&claims, CLAIM).await;
    wait_for_volumes(&host, 0).await;
    assert_eq!(host.count_starts("late").await, 0);
    admin.wait_for_reason(&request("dev"), "Sleeping", "SleepRequested").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the transfer image"]
async fn snapshot_move_and_drain_copy_a_deleted_claim() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let old = Host::with_volumes(&fixture, "old").await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    let database = run_database(&dev).await;
    old.volume(&dev, CLAIM).await.write("rows", "precious");
    delete_claim(&claims(&dev), CLAIM).await;

    let assert_intact = async |cluster: &Client, host: &Host| {
        assert_eq!(host.volume(cluster, CLAIM).await.read("rows").as_deref(), Some("precious"));
        assert_eq!(wait_for_phase(cluster, "db-0", "Running").await.uid(), database.uid());
    };
    let count_deleted =
        async |cluster: &Client| values::<PersistentVolumeClaim>(cluster, "/metadata/deletionTimestamp").await.len();

    jane.can("create snapshot rescue --cluster dev --with-volumes", "from 1 claim");
    assert_intact(&dev, &old).await;
    let copy = jane.cluster("copy --from rescue").await;
    assert_intact(&copy, &old).await;
    assert_eq!(count_deleted(&copy).await, 0);
    jane.can("delete cluster copy --now", "");

    let new = Host::with_volumes(&fixture, "new").await;
    jane.sees("move cluster dev", "it can move to:").await;
    jane.can("move cluster dev --to new", "Moved cluster dev to host new");
    assert_intact(&dev, &new).await;
    fixture.operate("host drain new --with-volumes", "Moved cluster garden-shop/dev to host old");
    assert_intact(&dev, &old).await;
    assert_eq!(count_deleted(&dev).await, 1);

    // The StatefulSet then gets a new claim.
    let volume = json!(claims(&dev).get(CLAIM).await.expect("a claim").spec)["volumeName"].take();
    delete_pod(&dev, "db-0").await;
    until("the volume is gone", async || !old.volumes().await.contains(&volume)).await;
    wait_for(&claims(&dev), CLAIM, |claim| claim.metadata.deletion_timestamp.is_none()).await;
    assert!(old.volume(&dev, CLAIM).await.is_empty());
}

/// A stop fails the Job, whose time to live then deletes the Pod that holds the claim.
#[tokio::test(flavor = "multi_thread")]
async fn no_stop_fails_a_job_that_holds_a_deleted_claim() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;

    let claims = claims(&dev);
    create(&claims, json!({"metadata": {"name": "rows"}, "spec": claim_spec()})).await;
    let template = json!({"spec": spec_with_claim("import", "Never", "rows")});
    let job = json!({"backoffLimit": 0, "ttlSecondsAfterFinished": 0, "template": template});
    create(&Api::<Job>::default_namespaced(dev.clone()), json!({"metadata": {"name": "import"}, "spec": job})).await;
    eventually(async || {
        let pods = Api::<Pod>::default_namespaced(dev.clone()).list(&ListParams::default()).await.expect("a list");
        pods.iter().any(|pod| json!(pod.status)["phase"] == "Running").then_some(()).ok_or(json!(pods.items))
    })
    .await;
    delete_claim(&claims, "rows").await;
    let volumes = host.volumes().await;

    let loss = "claim default/rows is deleted, and loses its data if the Job of Pod default/import-";
    jane.is_denied("create snapshot rescue --cluster dev --with-volumes --interrupt-jobs", loss);
    jane.can("sleep cluster dev --interrupt-jobs --no-wait", "Submitted");
    admin(&fixture).await.wait_for(&request("dev"), |it| it["status"]["conditions"].to_string().contains(loss)).await;
    jane.cannot("sleep cluster dev --interrupt-jobs --timeout 5s", loss);
    assert_eq!(host.volumes().await, volumes);

    // After the advice, the cluster sleeps. Its Job ends, and its data stays.
    let patch = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    claims.patch("rows", &PatchParams::default(), &patch).await.expect("a patch");
    wait_for_event(&dev, "the host has a volume for this claim").await;
    jane.can("sleep cluster dev --interrupt-jobs", "sleeps");
    assert_eq!(host.volumes().await, volumes);
}

/// Release 0.5 deletes the host's claim at once, and leaves its data to the protection of the host's Pod.
#[tokio::test(flavor = "multi_thread")]
async fn no_pod_stops_while_only_it_keeps_the_host_from_erasing_a_volume() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let old = Host::add(&fixture, "old").await;
    let admin = admin(&fixture).await;
    let dev = fixture.member("jane", "--team shop").cluster("dev --pods").await;
    run_database(&dev).await;
    run_pod(&dev, "web", pod_spec("web", "Always"), "Running").await;
    let _new = Host::add(&fixture, "new").await;

    // The simulated host protects no claim by itself.
    let copies = Api::<PersistentVolumeClaim>::all(old.client.clone()).list(&ListParams::default()).await;
    let copy = copies.expect("a list").items.remove(0);
    let copies = Api::<PersistentVolumeClaim>::namespaced(old.client.clone(), &copy.namespace().unwrap_or_default());
    let set_finalizers = async |names: Value| {
        let patch = Patch::Merge(json!({"metadata": {"finalizers": names}}));
        copies.patch(&copy.name_any(), &PatchParams::default(), &patch).await.expect("a patch");
    };
    set_finalizers(json!(["kubernetes.io/pvc-protection"])).await;
    delete_claim(&copies, &copy.name_any()).await;
    delete_claim(&claims(&dev), CLAIM).await;

    let loss =
        "claim default/data-db-0 is already being deleted on the host, which erases its data when Pod default/db-0";
    let jane = fixture.person("jane");
    jane.is_denied("create snapshot rescue --cluster dev --with-volumes", loss);
    jane.sees("move cluster dev", "it can move to:").await;
    jane.cannot("move cluster dev --to new", loss);
    fixture.operate_until("host drain old --accept-empty-volumes", 1, loss).await;
    fixture.operate("host uncordon old", "");

    jane.can("sleep cluster dev --after-idle 1s", "");
    jane.sees("explain cluster dev", &format!("the cluster is idle, but {loss}")).await;
    jane.can("sleep cluster dev --no-wait", "Submitted");
    jane.sees("explain cluster dev", &format!("the cluster stays awake, because {loss}")).await;
    jane.cannot("sleep cluster dev --timeout 5s", loss);
    assert!(old.pods().await.contains(&json!("web")));
    assert_eq!(old.count_starts("web").await, 1);

    // The advice needs a way into the Pod. The simulated host itself serves no logs.
    let impatient = client_without_retries(&jane.can("create cluster dev --pods --write-kubeconfig -", "")).await;
    let logs = Api::<Pod>::default_namespaced(impatient).logs("db-0", &LogParams::default()).await;
    assert!(!format!("{logs:?}").contains("runs no Pod"), "{logs:?}");

    // A deleted cluster stops its other Pods, and can come back with the data.
    jane.can("delete cluster dev", "");
    until("the other Pod has stopped", async || !old.pods().await.contains(&json!("web"))).await;
    fixture = fixture.crash().await;
    let jane = fixture.person("jane");
    jane.can("undelete cluster dev", "Undeleted");
    jane.can("wake cluster dev", "is awake");
    assert_eq!(old.count_starts("db").await, 1);

    let dev = jane.cluster("dev --pods").await;
    jane.can("sleep cluster dev --no-wait", "Submitted");
    delete_pod(&dev, "db-0").await;
    set_finalizers(json!([])).await;
    admin.wait_for_reason(&request("dev"), "Sleeping", "SleepRequested").await;
}
