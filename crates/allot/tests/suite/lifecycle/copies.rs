//! Copies whose claims are filled from a snapshot, on hosts whose transfer Pods run real commands.

use std::process::Stdio;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::DeleteParams;
use kube::{Api, Client};
use serde_json::json;

use super::host::Host;
use super::{add_purpose, admin, request, run_database, values, wait_for_event, wait_for_phase};
use crate::garden::Verb;
use crate::harness::{allot, client, create, kube_apiserver_in_soak, signal, until};
use crate::teams::Fixture;

const CLAIM: &str = "data-db-0";
/// A stream stalls after this many bytes of a file that is much larger.
const STALL_BYTES: usize = 64 << 10;

/// Takes the snapshot `golden` of a database, whose volume has another content afterwards.
async fn take_snapshot(fixture: &Fixture, host: &Host) {
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    run_database(&dev).await;
    let volume = host.volume(&dev, CLAIM).await;
    volume.write("rows", "seeded");
    volume.write("large", vec![7; 1 << 20]);
    jane.can("create snapshot golden --cluster dev --with-volumes", "");
    wait_for_phase(&dev, "db-0", "Running").await;
    volume.write("rows", "later");
}

async fn assert_seeded(host: &Host, copy: &Client) {
    wait_for_phase(copy, "db-0", "Running").await;
    assert_eq!(host.volume(copy, CLAIM).await.read("rows").as_deref(), Some("seeded"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the transfer image"]
async fn copy_is_filled_once_and_before_its_pods_start() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let host = Host::with_volumes(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    take_snapshot(&fixture, &host).await;

    let jane = fixture.person("jane");
    let stall = host.storage().stall_after(STALL_BYTES);
    let mut command = allot(&fixture.env);
    command
        .env("KUBECONFIG", fixture.env.kubeconfig())
        .args("create cluster copy --from golden -n garden-shop".split(' '));
    let file = fixture.env.path().join("copy");
    let waiting = command.arg("--write-kubeconfig").arg(&file).stderr(Stdio::piped()).spawn().expect("allot starts");
    stall.reached().await;
    jane.sees("explain cluster copy", " of 1 MiB").await;
    until("the command has written the kubeconfig", async || file.exists()).await;
    signal(waiting.id(), "INT");
    let stderr = String::from_utf8(waiting.wait_with_output().expect("allot ends").stderr).expect("text");
    assert!(
        stderr.contains("continues to copy the volumes") && stderr.contains("allot delete cluster copy"),
        "{stderr}"
    );
    jane.can("get clusters", "Filling");

    fixture.wipe_status("ClusterRequest").await;
    fixture = fixture.crash().await;
    admin.wait_for_reason(&request("copy"), "VolumesFilled", "CopyingVolumes").await;
    let copy = client(&file).await;
    assert_eq!(values::<PersistentVolumeClaim>(&copy, "/status/phase").await, ["Pending"]);
    assert_eq!(host.count_starts("db").await, 2, "the copy's Pod has started");
    drop(stall);
    fixture.operate("create cluster copy --from golden -n garden-shop", "");
    assert_seeded(&host, &copy).await;

    let claims = Api::<PersistentVolumeClaim>::default_namespaced(copy.clone());
    let old = host.volume(&copy, CLAIM).await;
    let sets = Api::<StatefulSet>::default_namespaced(copy.clone());
    sets.delete("db", &DeleteParams::default()).await.expect("the StatefulSet is deleted");
    let pods = Api::<Pod>::default_namespaced(copy.clone());
    until("the Pod is gone", async || matches!(pods.get_opt("db-0").await, Ok(None))).await;
    claims.delete(CLAIM, &DeleteParams::default()).await.expect("the claim is deleted");
    until("the claim is gone", async || matches!(claims.get_opt(CLAIM).await, Ok(None))).await;
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    create(&claims, json!({"metadata": {"name": CLAIM}, "spec": spec})).await;
    let new = host.volume(&copy, CLAIM).await;
    assert!(new.path() != old.path() && new.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn copies_wait_for_room_report_failures_and_serve_as_spares() {
    let fixture = Fixture::new().await;
    let host = Host::with_volumes(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    take_snapshot(&fixture, &host).await;
    let jane = fixture.person("jane");
    jane.can("create snapshot bare --cluster dev --without-volumes", "");
    jane.can("create cluster empty --from bare", "take the snapshot with --with-volumes");
    jane.can("delete cluster empty --now", "Released");

    host.storage().set_full(true);
    let file = fixture.env.path().join("failed");
    let line = format!("create cluster failed --from golden --static --write-kubeconfig {}", file.display());
    jane.cannot(&line, "claim default/data-db-0: ");
    let failed = client(&file).await;
    wait_for_event(&failed, "volumes were not copied").await;
    jane.sees("create snapshot next --cluster failed --with-volumes", "lacks the volumes of its own snapshot").await;
    host.storage().set_full(false);
    assert_seeded(&host, &failed).await;

    let snapshot = json!({"namespace": "garden-shop", "name": "golden"});
    add_purpose(&admin, "seeded", json!({"snapshotRef": snapshot, "warm": 1})).await;
    let purpose = json!({"apiVersion": request("")["apiVersion"], "kind": "Purpose", "metadata": {"name": "seeded"}});
    admin.wait_for(&purpose, |it| it["status"]["spares"] == 1).await;
    fixture.operate("quota team shop --storage 3Gi", "storage=3Gi");
    jane.sees("top teams", "3Gi/3Gi").await;
    // On a busy machine, the first attempt can time out before it waits for the volumes.
    let line = "create cluster late --purpose seeded --timeout 3s";
    jane.sees(line, "room in the quota for claim default/data-db-0").await;
    jane.cannot(line, "room in the quota for claim default/data-db-0");
    jane.can("delete cluster late --now", "Released");
    fixture.operate("quota team shop --storage 99Gi", "storage=99Gi");
    let stall = host.storage().stall_after(STALL_BYTES);
    assert_seeded(&host, &jane.cluster("warm --purpose seeded").await).await;
    admin.can(Verb::Delete, &request("warm")).await;

    let names: Vec<String> = (1..=8).map(|number| format!("pr-{number}")).collect();
    for name in &names {
        let mut copy = request(name);
        copy["spec"] = json!({"purposes": ["seeded"]});
        admin.can(Verb::Create, &copy).await;
    }
    stall.reached().await;
    drop(stall);
    for name in &names {
        assert_seeded(&host, &jane.connect(name).await).await;
    }
}
