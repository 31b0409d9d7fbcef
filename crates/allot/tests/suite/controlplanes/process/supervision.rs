//! Crashes, hangs, backoff, adoption and shutdown.

use std::hash::{BuildHasher as _, RandomState};

use allotment_api::controlplanes::CommonStatus;
use allotment_api::controlplanes::ComponentKind::{self, ApiServer, ControllerManager, Etcd};
use futures::{StreamExt as _, TryStreamExt as _};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, WatchEvent, WatchParams};
use serde_json::{Value, json};

use super::fixture::{Plane, Writer, assets, has_reason, patched, scripted_assets, start};
use crate::harness::{
    TIMEOUT, TestEnv, control_plane_pids, embedded_only, kube_apiserver_in_soak, run, signal, wait_for_deletion,
};

fn restarts(status: &CommonStatus) -> i32 {
    status.members.iter().map(|member| member.restart_count).sum()
}

#[tokio::test]
#[ignore = "soak(slow): restarts a control plane many times"]
async fn kills_and_shutdown_lose_no_write() {
    embedded_only!("`allot down` stops `allot up`");
    let env = TestEnv::new();
    let _server = start(&env, &assets()).await;
    let plane = Plane::create(&env, "a", |_| json!({})).await;
    let writer = Writer::start(plane.ready().await).await;

    let (mut victims, random) = (ComponentKind::REFERENCED, RandomState::new());
    victims.sort_by_key(|kind| random.hash_one(kind.suffix()));
    for kind in victims {
        let version = plane.api().get("a").await.unwrap().resource_version().unwrap();
        let mut events = plane.api().watch(&WatchParams::default(), &version).await.unwrap().boxed();
        let before = restarts(&plane.component(kind, CommonStatus::is_ready).await.common);
        signal(plane.pid(kind, 0), "KILL");
        let not_ready = async {
            while !matches!(events.try_next().await.unwrap().unwrap(), WatchEvent::Modified(ncp) if !ncp.is_ready()) {}
        };
        tokio::time::timeout(TIMEOUT, not_ready).await.expect("readiness is reset");
        let status = plane.component(kind, |status| status.is_ready() && restarts(status) > before).await;
        assert_eq!(status.common.members[0].last_exit.as_ref().unwrap().code, 137, "{victims:?}");
        plane.ready().await;
        writer.assert_nothing_lost().await;
    }

    for kind in [Etcd, ApiServer] {
        let pid = plane.pid(kind, 0);
        plane.update(kind, patched("a", kind, json!({"args": ["--mistyped=1"]}))).await;
        let status = plane.component(kind, |status| has_reason(status, "PatchInvalid")).await;
        assert!(status.common.conditions.iter().any(|it| it.message.contains("-mistyped")), "{status:?}");
        plane.update(kind, json!({"patches": null})).await;
        plane.component(kind, CommonStatus::is_ready).await;
        assert_eq!(plane.pid(kind, 0), pid, "a bad flag leaves the process alone");
    }

    for (kind, flag, cause) in [
        (Etcd, "--election-timeout=100", "--election-timeout"),
        (ApiServer, "--enable-admission-plugins=NodeRestrictionn", "NodeRestrictionn"),
    ] {
        plane.update(kind, patched("a", kind, json!({"args": [flag]}))).await;
        let status = plane.component(kind, |status| has_reason(status, "PatchInvalid")).await;
        let errors = status.common.errors.concat();
        assert!(errors.starts_with("spec.patches: ") && errors.contains(cause), "{errors}");
        writer.assert_nothing_lost().await;
    }

    let down = run(&env, &["down", "--data-dir", env.data().to_str().unwrap()]);
    assert!(down.status.success(), "{down:?}");
    assert!(control_plane_pids(&env).is_empty());
    let _server = start(&env, &assets()).await;
    writer.assert_nothing_lost().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn restarted_server_adopts_and_supervises_its_processes() {
    kube_apiserver_in_soak!();
    // A strict probe shortens the test, but would restart a healthy etcd on a busy machine.
    check_adoption(2, json!({"livenessProbe": {"periodSeconds": 1, "failureThreshold": 3}})).await;
}

#[tokio::test]
#[ignore = "soak(scale): runs 100 etcd processes"]
async fn restarted_server_adopts_100_control_planes() {
    check_adoption(100, json!({"args": ["--log-level=warn"]})).await;
}

/// Restarts a server with `count` control planes, and then disturbs one. `etcd` patches each etcd container.
async fn check_adoption(count: usize, etcd: Value) {
    let env = TestEnv::new();
    let assets = scripted_assets(&env, "exec sleep 3600");
    let server = start(&env, &assets).await;
    let mut planes = Vec::new();
    for name in (0..count).map(|index| format!("p{index}")) {
        let probes = |kind| match kind {
            Etcd => etcd.clone(),
            _ => json!({"startupProbe": null, "readinessProbe": null, "livenessProbe": null}),
        };
        let plane = Plane::create(&env, &name, |kind| patched(&name, kind, probes(kind))).await;
        plane.ready().await;
        planes.push(plane);
    }
    let pids = control_plane_pids(&env);
    assert_eq!(pids.len(), 3 * count);

    server.kill();
    let _server = start(&env, &assets).await;
    for plane in &planes {
        // The new condition proves that this server has reconciled the control plane.
        plane.update(ApiServer, json!({"replicas": 2})).await;
        plane.component(ApiServer, |status| status.is_ready() && has_reason(status, "UnsupportedByRuntime")).await;
    }
    assert_eq!(control_plane_pids(&env), pids, "no process restarts");

    let plane = &planes[0];
    for (kind, name) in [(Etcd, "STOP"), (ControllerManager, "KILL")] {
        signal(plane.pid(kind, 0), name);
        plane.component(kind, |status| status.is_ready() && restarts(status) == 1).await;
    }
    assert!(pids.contains(&plane.pid(ApiServer, 0)), "an etcd outage does not restart the API server");

    plane.update(Etcd, json!({"replicas": 0})).await;
    plane.component(Etcd, |status| has_reason(status, "Sleeping") && status.members.is_empty()).await;
    assert_eq!(control_plane_pids(&env).len(), 3 * count - 1);
    plane.update(Etcd, json!({"replicas": 1})).await;
    plane.component(Etcd, CommonStatus::is_ready).await;

    plane.api().delete("p0", &DeleteParams::default()).await.expect("p0 is deleted");
    wait_for_deletion(&plane.api(), "p0").await;
    assert!(!plane.dir.exists());
    assert_eq!(control_plane_pids(&env).len(), 3 * (count - 1));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn failing_process_restarts_with_backoff() {
    embedded_only!("supervision does not depend on the platform's API server");
    let env = TestEnv::new();
    let _server = start(&env, &scripted_assets(&env, "date +%s; exit 3")).await;
    let plane = Plane::create(&env, "a", |_| json!({})).await;
    let status = plane.component(ApiServer, |status| restarts(status) >= 3 && has_reason(status, "ProbeFailed")).await;
    assert_eq!(status.common.members[0].last_exit.as_ref().unwrap().code, 3);
    assert!(status.common.conditions.iter().any(|it| it.message.contains("apiserver-0.log")), "{status:?}");
    let log = std::fs::read_to_string(plane.dir.join("apiserver-0.log")).unwrap();
    let starts: Vec<u64> = log.lines().map(|line| line.parse().unwrap()).collect();
    assert!(starts[1] > starts[0] && starts[2] >= starts[1] + 2, "{starts:?}");
}
