//! Clusters and snapshots that take the data of their volumes to another host.

use std::path::Path;
use std::process::{Command, Stdio};

use k8s_openapi::api::core::v1::{Event, Namespace, PersistentVolumeClaim, Pod};
use kube::api::DeleteParams;
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use super::host::{Host, config, cordon};
use super::{admin, cluster_of, pod_spec, request, run_database, run_pod, until, values, wait_for_phase};
use crate::garden::{User, Verb};
use crate::harness::{allot, client_from, create, kube_apiserver_in_soak, signal};
use crate::teams::Fixture;

const CLAIM: &str = "data-db-0";
/// A stream stalls after this many bytes of a file that is much larger.
const STALL_BYTES: usize = 64 << 10;

/// The team's cluster `dev`, whose database has written to its volume on the host `old`.
struct Setup {
    admin: User,
    old: Host,
    new: Host,
    dev: Client,
}

impl Setup {
    async fn new(fixture: &Fixture) -> Self {
        let old = Host::with_volumes(fixture, "old").await;
        let dev = fixture.member("jane", "--team shop").cluster("dev --pods").await;
        run_database(&dev).await;
        old.volume(&dev, CLAIM).await.write("rows", "first");
        Setup { admin: admin(fixture).await, old, new: Host::with_volumes(fixture, "new").await, dev }
    }

    async fn host(&self) -> Value {
        cluster_of(&self.admin, "dev").await["spec"]["clusterProviderRef"]["profile"].take()
    }

    async fn rows_on(&self, host: &Host) -> String {
        host.volume(&self.dev, CLAIM).await.read("rows").unwrap_or_default()
    }

    /// Waits until the database has started `starts` times on the old host, and the new one has nothing of it.
    async fn wait_for_return(&self, starts: usize) {
        until("the database runs again", async || self.old.count_starts("db").await >= starts).await;
        wait_for_phase(&self.dev, "db-0", "Running").await;
        until("the new host has no namespace of a cluster", async || count_namespaces(&self.new).await == 0).await;
        assert_eq!(self.old.count_starts("db").await, starts);
        assert_eq!(self.host().await, "old");
    }
}

/// Counts a host's namespaces with the claims of clusters and snapshots.
async fn count_namespaces(host: &Host) -> usize {
    let names = values::<Namespace>(&host.client, "/metadata/name").await;
    let is_hosts_own =
        |name: &str| ["probe", "holder", "trial"].iter().any(|it| name.starts_with(&format!("allot-v-{it}-")));
    let is_wanted = |name: &&str| name.starts_with("allot-v-") && !is_hosts_own(name);
    names.iter().filter_map(Value::as_str).filter(is_wanted).count()
}

async fn create_claim(cluster: &Client, name: &str) {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let claims = Api::<PersistentVolumeClaim>::default_namespaced(cluster.clone());
    create(&claims, json!({"metadata": {"name": name}, "spec": spec})).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the transfer image"]
async fn tenant_moves_a_cluster_with_its_data_and_back() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let setup = Setup::new(&fixture).await;
    let Setup { admin, old, new, dev } = &setup;
    let jane = fixture.person("jane");
    let database = wait_for_phase(dev, "db-0", "Running").await;

    jane.sees("move cluster dev", "it can move to:").await;
    jane.cannot("move cluster dev --to other", "host other does not exist; the cluster can move to new");
    jane.can("create cluster api", "Created");
    admin.cannot(Verb::Merge(json!({"spec": {"moveTo": {"host": "new"}}})), &request("api"), &["only a virtual"]).await;
    run_pod(dev, "work", pod_spec("work", "Never"), "Running").await;
    jane.cannot("move cluster dev --to new", "Pod default/work has not finished");
    assert!(old.pods().await.contains(&json!("db")) && old.count_starts("db").await == 1);

    jane.can("move cluster dev --to new --interrupt-jobs", "Moved cluster dev to host new");
    assert_eq!(setup.rows_on(new).await, "first");
    assert_eq!(wait_for_phase(dev, "db-0", "Running").await.uid(), database.uid());
    assert_eq!(values::<PersistentVolumeClaim>(dev, "/spec/storageClassName").await, ["new"]);
    let kept = old.volumes().await;
    assert_eq!(kept.len(), 1);

    new.volume(dev, CLAIM).await.write("rows", "second");
    fixture.operate_until("host drain new", 1, "to copy its data, pass --with-volumes").await;
    let contradiction = json!({"spec": {"drain": {"withVolumes": true, "hostIsLost": true}}});
    admin.cannot(Verb::Merge(contradiction), &config("new"), &["the volumes of a lost host cannot be copied"]).await;
    fixture.operate("host drain new --with-volumes", "Moved cluster garden-shop/dev to host old");
    assert_eq!(setup.rows_on(old).await, "second");
    assert_ne!(old.volumes().await, kept);
    wait_for_phase(dev, "db-0", "Running").await;
    let reasons = values::<Event>(dev, "/reason").await;
    assert!(!reasons.contains(&json!("VolumeChanged")) && !reasons.contains(&json!("OlderVolume")), "{reasons:?}");

    // The request still names the host `new`.
    fixture.operate("host uncordon new", "");
    fixture.wipe_status("ClusterRequest").await;
    let rebuilt = admin.wait_for(&request("dev"), |it| it["status"]["status"] == "Granted").await;
    assert!(!rebuilt["status"]["conditions"].to_string().contains("Moving"), "{rebuilt}");
    assert_eq!(setup.host().await, "old");

    // A copy on another host gets the data too, and that host's default class.
    jane.can("create snapshot golden --cluster dev --with-volumes", "");
    cordon(&fixture, "old").await;
    let copy = jane.cluster("copy --from golden").await;
    assert_eq!(new.volume(&copy, CLAIM).await.read("rows").as_deref(), Some("second"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn failed_and_cancelled_moves_leave_the_source_and_a_crash_delays_the_next() {
    let mut fixture = Fixture::new().await;
    let setup = Setup::new(&fixture).await;
    let Setup { admin, old, new, dev } = &setup;
    let large = "x".repeat(4 << 20);
    old.volume(dev, CLAIM).await.write("large", &large);

    new.storage().set_full(true);
    fixture.person("jane").cannot("move cluster dev --to new", "failed, so the cluster stays on its host");
    setup.wait_for_return(2).await;
    fixture.operate("host uncordon old", "");
    fixture.operate_until("host drain old --with-volumes", 1, "to try again, repeat the drain").await;
    setup.wait_for_return(3).await;
    fixture.operate("host uncordon old", "");
    new.storage().set_full(false);

    let stall = new.storage().stall_after(STALL_BYTES);
    let mut command = allot(&fixture.env);
    command.env("KUBECONFIG", fixture.env.kubeconfig()).args("move cluster dev -n garden-shop --to new".split(' '));
    let child = command.stderr(Stdio::piped()).spawn().expect("the command starts");
    stall.reached().await;
    admin.wait_for(&request("dev"), |it| it["status"]["conditions"].to_string().contains("B of 4 MiB")).await;
    signal(child.id(), "INT");
    let output = child.wait_with_output().expect("the command ends");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(130) && text.contains("-n garden-shop --cancel"), "{text}");
    fixture.person("jane").can("move cluster dev --cancel", "It is on host old");
    drop(stall);
    setup.wait_for_return(4).await;

    old.volume(dev, CLAIM).await.write("rows", "second");
    create_claim(dev, "deleted").await;
    old.volume(dev, "deleted").await;
    let stall = new.storage().stall_after(STALL_BYTES);
    fixture.person("jane").can("move cluster dev --to new --no-wait", "Submitted");
    stall.reached().await;
    let claims = Api::<PersistentVolumeClaim>::default_namespaced(dev.clone());
    claims.delete("deleted", &DeleteParams::default()).await.expect("a deletion");
    create_claim(dev, "created").await;
    old.volume(dev, "created").await;
    assert_eq!(values::<Pod>(dev, "/status/phase").await.iter().filter(|phase| *phase == "Running").count(), 0);
    fixture = fixture.crash().await;
    drop(stall);
    fixture.operate_until("move cluster dev -n garden-shop --to new", 0, "host new").await;
    assert_eq!(setup.rows_on(new).await, "second");
    assert!(new.volume(dev, CLAIM).await.read("large") == Some(large));
    new.volume(dev, "created").await;
    until("the deleted claim has no copy", async || new.volumes().await.len() == 2).await;
    assert!(!values::<Event>(dev, "/reason").await.contains(&json!("VolumeChanged")));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn drain_moves_the_data_of_a_snapshot_within_its_teams_rules() {
    let fixture = Fixture::new().await;
    let setup = Setup::new(&fixture).await;
    let Setup { admin, old, new, .. } = &setup;
    let jane = fixture.person("jane");
    jane.can("create snapshot golden --cluster dev --with-volumes", "golden");
    jane.can("delete cluster dev --now", "");
    fixture.operate_until("host drain old", 0, "these snapshots: garden-shop/golden. To move it").await;

    let provider = json!({"apiVersion": allotment_api::names::API_VERSION, "kind": "ClusterProvider",
        "metadata": {"name": admin.can(Verb::Get, &config("new")).await["spec"]["providerRef"]}});
    let restriction = json!({"profiles": ["new"], "allowedNamespaces": {"matchLabels": {"team": "other"}}});
    admin.can(Verb::Merge(json!({"spec": {"restrictions": [restriction]}})), &provider).await;
    fixture.operate_until("host drain old --with-volumes", 1, "garden-shop/golden: host new is excluded").await;
    new.storage().set_full(true);
    admin.can(Verb::Merge(json!({"spec": {"restrictions": null}})), &provider).await;
    fixture.operate_until("host drain old --with-volumes", 1, "To try again, repeat the drain").await;
    until("the unfinished data is gone", async || count_namespaces(new).await == 0).await;

    new.storage().set_full(false);
    fixture.operate("host drain old --with-volumes", "Moved snapshot garden-shop/golden to host new");
    until("the old host has no data", async || count_namespaces(old).await == 0).await;
    let copy = jane.cluster("copy --from golden").await;
    assert_eq!(new.volume(&copy, CLAIM).await.read("rows").as_deref(), Some("first"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, the transfer image and kubectl"]
async fn guides_move_a_cluster_and_drain_its_host() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let _old = Host::with_volumes(&fixture, "old").await;
    let dev = client_from(&fixture.operate("create cluster dev --pods --write-kubeconfig -", "")).await;
    fixture.operate("create cluster shop --pods --write-kubeconfig -", "");
    run_database(&dev).await;
    let _new = Host::with_volumes(&fixture, "new").await;
    fixture.operate_until("move cluster dev", 0, "it can move to").await;
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut command = Command::new("python3");
    command.arg(root.join("tests/clients/documents.py")).arg(root).arg("moves").current_dir(fixture.env.path());
    command.env("ALLOT", env!("CARGO_BIN_EXE_allot")).env("KUBECONFIG", fixture.env.kubeconfig());
    let output = command.output().expect("Python starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
