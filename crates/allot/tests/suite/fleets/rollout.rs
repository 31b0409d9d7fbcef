//! A fleet from its first release through waves, a restart and a failure.

use std::time::Duration;

use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest};
use allotment_testkit::payload;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Event;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use super::fixture::{FleetFixture, TEAM};
use crate::harness::{
    Server, TIMEOUT, TestEnv, client, create, create_namespace, is_external, kube_apiserver_in_soak, wait_for,
};

const FLEET: &str = "fleet";

/// Writes release `MAJOR.0.0` with one Job. If `held` is true, the Job does not complete until the test allows it.
fn release(env: &TestEnv, major: u32, namespace: &str, held: bool) -> Value {
    let job = json!({"apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": format!("migrate-{major}"), "namespace": namespace,
            "labels": {"allotment.dev/simulated": (!held).to_string()},
            "annotations": {"include.release.openshift.io/self-managed-high-availability": "true"}},
        "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": "none"}]}}}});
    let directory = env.path().join(format!("payload-{major}"));
    let files = [("release-manifests/0000_50_migrate_00.json", &*job.to_string())];
    payload::write(&directory, &format!("{major}.0.0"), &files).expect("a payload");
    json!({"payload": directory})
}

/// Waits until at least `count` clusters have the Job, and returns all that do.
async fn clusters_with_job(clusters: &[Client], name: &str, count: usize) -> Vec<Api<Job>> {
    let started = tokio::time::Instant::now();
    loop {
        let mut found = Vec::new();
        for jobs in clusters.iter().map(|cluster| Api::<Job>::namespaced(cluster.clone(), "default")) {
            found.extend(jobs.get(name).await.ok().map(|_| jobs));
        }
        if found.len() >= count {
            return found;
        }
        assert!(started.elapsed() < TIMEOUT, "only {} clusters have the Job {name}", found.len());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn complete(jobs: &Api<Job>, name: &str) {
    let patch = Patch::Merge(json!({"metadata": {"labels": {"allotment.dev/simulated": "true"}}}));
    jobs.patch(name, &PatchParams::default(), &patch).await.expect("the write succeeds");
    wait_for(jobs, name, |job| job.status.as_ref().is_some_and(|status| status.completion_time.is_some())).await;
}

async fn wipe_statuses(platform: &FleetFixture<'_>) {
    let owner = if is_external() { platform.env.controller_kubeconfig() } else { platform.env.kubeconfig() };
    let clusters = Api::<Cluster>::namespaced(client(&owner).await, TEAM);
    for cluster in clusters.list(&ListParams::default()).await.expect("a list") {
        let patch = Patch::Merge(json!({"status": null}));
        clusters.patch_status(&cluster.name_any(), &PatchParams::default(), &patch).await.expect("the write succeeds");
    }
}

async fn request_says_what_it_waits_for(platform: &FleetFixture<'_>) {
    platform.create_fleet(FLEET, json!({"payload": platform.env.path().join("missing"), "maxUnavailable": 2}), 0).await;
    platform.run("request a -p fleet", "");
    let requests = Api::<ClusterRequest>::default_namespaced(platform.requester.clone());
    let says = async |text: &str| {
        wait_for(&requests, "a", |request| request.status.as_ref().is_some_and(|status| status.message.contains(text)))
            .await;
    };
    says("must correct spec.release of ProviderConfig fleet").await;
    let explained = platform.run("explain cluster a", "the payload cannot be loaded");
    assert!(!explained.contains("/missing"), "requesters do not see host paths: {explained}");
    platform.set_release(FLEET, release(platform.env, 1, "default", true)).await;
    says("installing release 1.0.0: 0 of 1 done").await;
    platform.run("explain cluster a", "Ready=False (WaitingForRelease)");

    let access = Api::<AccessRequest>::default_namespaced(platform.requester.clone());
    let rules = json!([{"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}]);
    create(
        &access,
        json!({"metadata": {"name": "early"}, "spec": {"requestRef": {"name": "a"}, "permissions": rules}}),
    )
    .await;
    wait_for(&access, "early", |access| {
        access.status.as_ref().is_some_and(|status| status.message.contains("waiting for its release"))
    })
    .await;

    platform.set_release(FLEET, json!({"timeout": "1s"})).await;
    says("release 1.0.0 failed").await;
    platform.set_release(FLEET, json!({"timeout": null})).await;
    platform.set_release(FLEET, release(platform.env, 2, "default", false)).await;
    wait_for(&access, "early", crate::access::is_granted).await;
}

async fn waves_survive_a_restart(platform: &FleetFixture<'_>, server: Server, clusters: &[Client]) -> Server {
    platform.set_release(FLEET, release(platform.env, 3, "default", true)).await;
    let wave = clusters_with_job(clusters, "migrate-3", 2).await;
    complete(&wave[0], "migrate-3").await;
    let halfway = ["UpToDate 3.0.0", "Updating 2.0.0", "WaitingForWave 2.0.0"];
    platform.wait_for_states(FLEET, &halfway).await;

    server.kill();
    let server = Server::start(platform.env).await;
    wipe_statuses(platform).await;
    platform.wait_for_states(FLEET, &halfway).await;
    assert_eq!(clusters_with_job(clusters, "migrate-3", 2).await.len(), 2);
    // The resumed update must be waiting for the Job, or it would restore the Job's label.
    let started = tokio::time::Instant::now();
    while !platform.run("release status --all", "").contains("waiting on") {
        assert!(started.elapsed() < TIMEOUT, "the update did not resume");
    }
    complete(&wave[1], "migrate-3").await;
    for jobs in clusters_with_job(clusters, "migrate-3", 3).await {
        complete(&jobs, "migrate-3").await;
    }
    platform.wait_for_states(FLEET, &["UpToDate 3.0.0"; 3]).await;
    server
}

async fn failure_stops_the_rollout_but_not_the_tenants(platform: &FleetFixture<'_>, clusters: &[Client]) {
    platform.set_release(FLEET, release(platform.env, 4, "missing", false)).await;
    let stopped = ["ReleaseFailed 3.0.0", "ReleaseFailed 3.0.0", "RolloutStopped 3.0.0"];
    platform.wait_for_states(FLEET, &stopped).await;
    wipe_statuses(platform).await;
    platform.wait_for_states(FLEET, &stopped).await;
    platform.run("release status --all -o json", r#""state": "Stopped""#);
    let events = Api::<Event>::default_namespaced(platform.requester.clone()).list(&ListParams::default()).await;
    assert!(events.expect("a list").iter().any(|event| event.reason.as_deref() == Some("ReleaseFailed")));

    for name in ["a", "b", "c"] {
        platform.create_cluster(name, FLEET).await;
    }
    // The tenants repair their clusters with the credentials that they had before.
    for cluster in clusters {
        create_namespace(cluster, "missing").await;
    }
    platform.wait_for_states(FLEET, &["UpToDate 4.0.0"; 3]).await;
}

#[tokio::test]
async fn rolls_out_in_waves_and_stops_at_a_failure() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let platform = FleetFixture::connect(&env).await;
    request_says_what_it_waits_for(&platform).await;
    let mut clusters = Vec::new();
    for name in ["a", "b", "c"] {
        clusters.push(platform.create_cluster(name, FLEET).await);
    }
    let _server = waves_survive_a_restart(&platform, server, &clusters).await;
    failure_stops_the_rollout_but_not_the_tenants(&platform, &clusters).await;

    platform.set_release(FLEET, release(&env, 2, "default", false)).await;
    platform.wait_for_states(FLEET, &["UpToDate 2.0.0"; 3]).await;
    platform.set_release(FLEET, Value::Null).await;
    platform.wait_for_states(FLEET, &[]).await;
}
