//! Requested and idle sleep.

use std::time::Duration;

use allotment_api::names::ACTIVE_AT;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Service};
use kube::api::{DeleteParams, LogParams, PostParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::host::Host;
use super::{add_purpose, admin, cluster_of, pod_spec, request, run_database, run_pod, until, values, wait_for_phase};
use crate::garden::Verb;
use crate::harness::{create, kube_apiserver_in_soak};
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn requested_sleep_keeps_objects_and_volumes_across_crashes() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let (host, admin) = (Host::add(&fixture, "lab").await, admin(&fixture).await);
    let dev = fixture.member("jane", "--team shop").cluster("dev --pods").await;
    let database = run_database(&dev).await;
    run_pod(&dev, "done", pod_spec("finishes", "Never"), "Succeeded").await;
    run_pod(&dev, "busy", pod_spec("once", "Never"), "Running").await;
    let service = json!({"metadata": {"name": "db"}, "spec": {"selector": {"app": "db"}, "ports": [{"port": 80}]}});
    create(&Api::<Service>::default_namespaced(dev.clone()), service).await;
    let kept = async || {
        [values::<Service>(&dev, "/spec").await, values::<StatefulSet>(&dev, "/spec").await, host.volumes().await]
    };
    let before = kept().await;
    assert_eq!(before[2].len(), 1);

    let paused = host.pause().await;
    fixture.person("jane").can("sleep cluster dev --interrupt-jobs --no-wait", "Submitted");
    admin.wait_for_reason(&request("dev"), "Sleeping", "StoppingPods").await;
    fixture = fixture.crash().await;
    drop(paused);
    fixture.person("jane").can("sleep cluster dev", "not the data in emptyDir");
    assert!(host.pods().await.is_empty());

    fixture.wipe_status("ClusterRequest").await;
    fixture = fixture.crash().await;
    admin.wait_for_reason(&request("dev"), "Sleeping", "SleepRequested").await;
    fixture.person("jane").sees("get clusters", "Sleeping").await;
    assert_eq!(kept().await, before);
    let pods = Api::<Pod>::default_namespaced(dev.clone());
    let error = pods.logs("db-0", &LogParams::default()).await.expect_err("no Pod runs").to_string();
    assert!(error.contains("allot wake cluster dev -n garden-shop"), "{error}");
    run_pod(&dev, "later", pod_spec("later", "Never"), "Pending").await;
    until("the Pod sleeps", async || json!(pods.get("later").await.expect("a Pod").status)["reason"] == "Sleeping")
        .await;
    assert!(host.pods().await.is_empty(), "a write does not end a requested sleep");

    let paused = host.pause().await;
    fixture.person("jane").can("wake cluster dev --no-wait", "Submitted");
    admin.wait_for_reason(&request("dev"), "Sleeping", "Waking").await;
    fixture = fixture.crash().await;
    drop(paused);
    fixture.person("jane").can("wake cluster dev", "is awake");
    assert_eq!(wait_for_phase(&dev, "db-0", "Running").await.uid(), database.uid());
    for (name, phase) in [("later", "Running"), ("done", "Succeeded"), ("busy", "Failed")] {
        wait_for_phase(&dev, name, phase).await;
    }
    assert_eq!([host.count_starts("finishes").await, host.count_starts("once").await], [1, 1]);
    assert_eq!(kept().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_cluster_waits_for_jobs_and_wakes_only_for_a_write() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let (host, admin) = (Host::add(&fixture, "lab").await, admin(&fixture).await);
    fixture.operate("create host lab --node-ports 1", "is ready");
    let purpose = json!({"apiVersion": allotment_api::names::API_VERSION, "kind": "Purpose", "metadata": {"name": "preview"},
        "spec": {"dedicated": true}});
    admin.can(Verb::Create, &purpose).await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods --purpose preview").await;
    run_database(&dev).await;
    let (jobs, cron_jobs) =
        (Api::<Job>::default_namespaced(dev.clone()), Api::<CronJob>::default_namespaced(dev.clone()));
    let job = json!({"template": {"spec": pod_spec("import", "Never")}});
    create(&jobs, json!({"metadata": {"name": "import"}, "spec": job})).await;
    let spec = json!({"schedule": "0 0 29 2 *", "jobTemplate": {"spec": job}});
    create(&cron_jobs, json!({"metadata": {"name": "report"}, "spec": spec})).await;

    let services = Api::<Service>::default_namespaced(dev.clone());
    let spec = json!({"type": "NodePort", "selector": {"app": "db"}, "ports": [{"port": 80}]});
    create(&services, json!({"metadata": {"name": "db"}, "spec": spec})).await;

    let invalid = admin.send(&Verb::Merge(json!({"spec": {"sleepAfterIdle": "soon"}})), &purpose).await;
    assert!(invalid.expect_err("a rejection").to_string().contains("spec.sleepAfterIdle"));
    admin.can(Verb::Merge(json!({"spec": {"sleepAfterIdle": "1s"}})), &purpose).await;
    jane.sees("explain cluster dev", "Service default/db is published").await;
    services.delete("db", &DeleteParams::default()).await.expect("a deletion");
    jane.sees("explain cluster dev", "CronJob default/report is active").await;
    jane.can("sleep cluster dev --after-idle 1s", "HTTP traffic neither keeps it awake nor wakes it");
    jane.sees("explain cluster dev", "Job default/import has not finished").await;
    jobs.delete("import", &DeleteParams::background()).await.expect("a deletion");
    admin.wait_for_reason(&request("dev"), "Sleeping", "Idle").await;
    assert!(host.pods().await.is_empty());

    let activity = async || cluster_of(&admin, "dev").await["metadata"]["annotations"][ACTIVE_AT].take();
    let (before, maps) = (activity().await, Api::<ConfigMap>::default_namespaced(dev.clone()));
    let map = serde_json::from_value(json!({"metadata": {"name": "note"}})).expect("a ConfigMap");
    values::<Pod>(&dev, "").await;
    maps.create(&PostParams { dry_run: true, ..PostParams::default() }, &map).await.expect("a dry run");
    assert_eq!(activity().await, before, "a read is not activity");

    jane.can("sleep cluster dev --after-idle 1h", "sleeps after 1h");
    assert!(host.pods().await.is_empty());
    maps.create(&PostParams::default(), &map).await.expect("a write");
    wait_for_phase(&dev, "db-0", "Running").await;
    assert_eq!(host.count_starts("db").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn member_creates_a_cluster_asleep_and_commands_keep_its_settings() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    let jane = fixture.member("jane", "--team shop");
    let settings = async || admin.can(Verb::Get, &request("dev")).await["spec"]["sleep"].take();
    jane.can("create cluster dev --asleep", "Created");
    admin.wait_for_reason(&request("dev"), "Sleeping", "Idle").await;
    assert!(host.pods().await.is_empty());
    jane.can("create cluster dev --pods", "Sleeping: the Pods are stopped");
    jane.can("create cluster dev --asleep --wake-on-visit", "--wake-on-visit applies only to a new cluster");
    assert_eq!(settings().await, json!({"startAsleep": true}));

    jane.can("sleep cluster dev --wake-on-visit --after-idle 1h", "sleeps after two idle times of 1h without a visit");
    jane.can("get clusters", "WAKES-ON");
    jane.can("explain cluster dev", "a visit to one of its URLs");
    jane.can("sleep cluster dev", "sleeps");
    let printed = jane.can("create cluster dev --wake-on-visit", "the Pods are stopped");
    assert!(!printed.contains("applies only to a new cluster"), "{printed}");
    jane.can("wake cluster dev", "is awake");
    assert_eq!(settings().await["onVisit"], true);
    jane.can("sleep cluster dev --wake-on-visit=false", "neither keeps it awake nor wakes it.");
    let changed = settings().await;
    assert_eq!(changed["onVisit"], false);
    assert_eq!(changed["startAsleep"], true);

    add_purpose(&admin, "preview", json!({"wakeOnVisit": true})).await;
    jane.can("create cluster inherits --pods --purpose preview", "Created");
    jane.can("get clusters inherits", "WAKES-ON");
    jane.can("explain cluster inherits", "a visit to one of its URLs");
    jane.can("sleep cluster inherits --wake-on-visit=false", "");
    let printed = jane.can("get clusters inherits", "inherits");
    assert!(!printed.contains("WAKES-ON"), "{printed}");

    jane.can("create cluster awake --pods", "Created");
    jane.can("create cluster awake --pods --asleep", "--asleep applies only to a new cluster");
    jane.can("sleep cluster awake --wake-on-visit --after-idle never", "no visit wakes the cluster");
    let late = admin.send(&Verb::Merge(json!({"spec": {"sleep": {"startAsleep": true}}})), &request("awake")).await;
    assert!(late.expect_err("a rejection").to_string().contains("only a new request can set this field"));
    jane.can("create cluster plain", "Created");
    jane.cannot("sleep cluster plain --wake-on-visit", "only a virtual cluster can sleep");
}

#[tokio::test(flavor = "multi_thread")]
async fn sleeping_cluster_frees_its_quota_and_can_be_copied_upgraded_and_deleted() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    fixture.operate("quota team shop --cpu 1", "cpu=1");
    let jane = fixture.member("jane", "--team shop");
    let (dev, other) = (jane.cluster("dev --pods --version 1.35").await, jane.cluster("other --pods").await);
    let mut spec = pod_spec("large", "Always");
    spec["containers"][0]["resources"] = json!({"requests": {"cpu": "600m"}});
    run_pod(&dev, "web", spec.clone(), "Running").await;
    jane.can("sleep cluster dev", "sleeps");
    run_pod(&other, "web", spec, "Running").await;

    jane.can("upgrade cluster dev --version 1.36", "runs Kubernetes 1.36");
    jane.can("create cluster dev --pods", "Sleeping: the Pods are stopped");
    jane.can("create snapshot golden --cluster dev", "");
    jane.can("wake cluster dev --no-wait", "Submitted");
    jane.sees("explain cluster dev", "Pod default/web cannot start: exceeded quota: team shop").await;
    assert_eq!(host.count_starts("large").await, 2);
    jane.can("sleep cluster other", "sleeps");
    wait_for_phase(&dev, "web", "Running").await;

    jane.can("sleep cluster dev", "sleeps");
    wait_for_phase(&jane.cluster("copy --from golden").await, "web", "Running").await;
    for name in ["dev", "other", "copy"] {
        jane.can(&format!("delete cluster {name} --now"), "");
    }
    let namespaces = async || values::<k8s_openapi::api::core::v1::Namespace>(&host.client, "/metadata/name").await;
    until("the host is empty", async || !json!(namespaces().await).to_string().contains("allot-v-mcp")).await;

    jane.can("create cluster plain", "Created");
    jane.cannot("sleep cluster plain", "only a virtual cluster can sleep");
}

/// Kills the platform at growing delays after each command, which reaches the states between two writes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): restarts the platform many times"]
async fn upgrade_sleep_and_move_finish_after_a_crash_at_any_moment() {
    let mut fixture = Fixture::new().await;
    let old = Host::add(&fixture, "a").await;
    let dev = fixture.member("jane", "--team shop").cluster("dev --pods --version 1.33").await;
    let (database, hosts) = (run_database(&dev).await, [old, Host::add(&fixture, "b").await]);
    let (admin, volumes) = (admin(&fixture).await, hosts[0].volumes().await);
    let rounds = std::env::var("CRASH_ROUNDS").map_or(2, |rounds| rounds.parse().expect("a number"));
    for round in 0..rounds {
        let (from, to) = if round % 2 == 0 { ("a", "b") } else { ("b", "a") };
        let version = format!("1.{}", 36.min(34 + round));
        let host = super::host::config(from);
        for (object, spec, line) in [
            (request("dev"), json!({"sleep": {"requested": true}}), "sleep cluster dev -n garden-shop".to_owned()),
            (
                request("dev"),
                json!({"kubernetes": {"version": version}}),
                format!("upgrade cluster dev -n garden-shop --version {version}"),
            ),
            (request("dev"), json!({"sleep": null}), "wake cluster dev -n garden-shop".to_owned()),
            (
                host,
                json!({"drain": {"acceptEmptyVolumes": true, "acceptOlderVolumes": true}}),
                format!("host drain {from} --accept-empty-volumes --accept-older-volumes"),
            ),
        ] {
            admin.can(Verb::Merge(json!({"spec": spec})), &object).await;
            tokio::time::sleep(Duration::from_millis((20 + round * 37) % 400)).await;
            fixture = fixture.crash().await;
            fixture.operate_until(&line, 0, "").await;
        }
        assert_eq!(wait_for_phase(&dev, "db-0", "Running").await.uid(), database.uid());
        assert!(hosts[usize::from(to == "a")].pods().await.is_empty());
        assert_eq!(hosts[0].volumes().await, volumes);
        fixture.operate(&format!("host uncordon {from}"), "");
    }
}
