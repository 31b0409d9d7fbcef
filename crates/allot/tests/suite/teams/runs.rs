//! What a CI job needs: evidence of a failure, room in the quota, and a snapshot that it can replace.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use serde_json::json;

use super::Fixture;
use crate::harness::{create, kube_apiserver_in_soak};

#[tokio::test]
async fn failed_run_leaves_evidence_and_the_next_waits_for_room() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let ci = fixture.member("ci", "--team shop");
    let source = ci.cluster("source").await;
    create(&Api::<ConfigMap>::default_namespaced(source.clone()), json!({"metadata": {"name": "visible"}})).await;
    create(&Api::<Secret>::default_namespaced(source), json!({"metadata": {"name": "hidden"}})).await;
    ci.can("create snapshot golden --cluster source", "Created");
    fixture.operate("quota team shop --clusters 2", "clusters=2");
    ci.can("run --keep-on-failure --export-on-failure unused -- true", "");
    assert!(!ci.home.join("unused").exists());
    ci.cannot("run --from golden --keep-on-failure --export-on-failure out -- false", "Kept cluster run-");
    let exported = std::fs::read_to_string(ci.home.join("out/objects/configmaps.yaml")).expect("an export");
    assert!(exported.contains("visible") && !ci.home.join("out/objects/secrets.yaml").exists(), "{exported}");

    ci.cannot("run -- true", "to wait, pass --wait-for-room");
    let mut waiting = ci.command().args(["run", "--wait-for-room", "--", "true"]).stderr(Stdio::piped()).spawn();
    let waiting = waiting.as_mut().expect("the command starts");
    let mut lines = BufReader::new(waiting.stderr.take().expect("a pipe")).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.starts_with("Waiting for room")));
    ci.can("delete cluster source", "");
    assert!(waiting.wait().expect("an exit status").success(), "{:?}", lines.collect::<Vec<_>>());
}

#[tokio::test]
async fn snapshot_is_replaced_in_one_step() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let ci = fixture.member("ci", "--team shop");
    let source = Api::<ConfigMap>::default_namespaced(ci.cluster("source").await);
    ci.can("create snapshot golden --cluster source --replace", "");
    let old = Api::<ConfigMap>::default_namespaced(ci.cluster("old --from golden").await);
    create(&source, json!({"metadata": {"name": "added"}})).await;
    ci.can("create snapshot golden --cluster source --replace", "");
    fixture.wipe_status("ClusterSnapshot").await;
    ci.sees("get snapshots", "Ready").await;
    let new = Api::<ConfigMap>::default_namespaced(ci.cluster("new --from golden").await);
    assert!(new.get_opt("added").await.expect("a response").is_some());
    assert!(old.get_opt("added").await.expect("a response").is_none());
    assert!(old.get_opt("kube-root-ca.crt").await.expect("a response").is_some(), "a copy keeps its content");
}

/// Kills the platform at growing delays after each command has started.
#[tokio::test]
async fn replacement_and_personal_access_finish_after_a_crash() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let source = Api::<ConfigMap>::default_namespaced(fixture.member("ci", "--team shop").cluster("source").await);
    fixture.person("ci").can("create snapshot golden --cluster source", "");
    for round in 1..=3 {
        let (name, guest) = (format!("round-{round}"), format!("guest{round}"));
        fixture.member(&guest, "--team shop --role viewer");
        create(&source, json!({"metadata": {"name": name}})).await;
        let lines = [
            "create snapshot golden --cluster source --replace".to_owned(),
            format!("share cluster source --user {guest}"),
        ];
        let spawn = |line: &String| fixture.person("ci").command().args(line.split(' ')).stderr(Stdio::null()).spawn();
        let commands = lines.each_ref().map(|line| spawn(line).expect("the command starts"));
        tokio::time::sleep(std::time::Duration::from_millis(80 * round)).await;
        fixture = fixture.crash().await;
        for mut command in commands {
            command.wait().expect("the command ends");
        }
        let ci = fixture.person("ci");
        ci.cluster(&format!("before-{round} --from golden")).await;
        lines.iter().for_each(|line| drop(ci.can(line, "")));
        let copy = Api::<ConfigMap>::default_namespaced(ci.cluster(&format!("after-{round} --from golden")).await);
        copy.get(&name).await.expect("the snapshot is the new one");
        let shared = crate::harness::client_from(&fixture.person(&guest).can("get kubeconfig source", "")).await;
        assert_eq!(super::read(&shared).await, 200);
    }
}
