//! Stands in for the gardenlet of the Seed `lab`. Each Shoot gets a real kube-apiserver of its version, and no nodes.
//!
//! It follows `pkg/gardenlet/controller/shoot` of Gardener: a new generation starts an operation, and a failed Shoot
//! stays as it is until its generation rises.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use allotment_fields::Fields as _;
use allotment_testkit::kubernetes::{Kubernetes, Options};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use kube::api::{DynamicObject, ListParams, Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use super::garden::{CORE, PROJECT, SelfSigned, api, ensure, programs};
use crate::harness::client;

const SEED: &str = "lab";
const FINALIZER: &str = "gardener";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// Gardener turns these APIs off in a Shoot without workers.
const WORKERLESS_FLAG: &str = "--runtime-config=apps/v1=false,autoscaling/v2=false,batch/v1=false,policy/v1=false,storage.k8s.io/v1/csinodes=false";
/// The group of the admin kubeconfigs that a project's members get.
const PROJECT_ADMINS: &str = "gardener.cloud:project:admins";

/// The way in which operations end.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Behavior {
    #[default]
    Serve,
    /// They succeed, but start no programs.
    Pretend,
    /// They fail for good, as for an exceeded quota. The failure is dated back, so that a test need not wait for a retry.
    Fail { minutes_ago: i64 },
    /// gardenlet is down.
    Silent,
}

pub(super) struct Gardenlet {
    garden: Client,
    dir: PathBuf,
    behavior: Arc<Mutex<Behavior>>,
    control_planes: BTreeMap<String, ControlPlane>,
    next_heartbeat: Instant,
}

struct ControlPlane {
    kubernetes: Kubernetes,
    version: String,
}

impl Gardenlet {
    pub(super) fn new(garden: Client, dir: &Path, behavior: Arc<Mutex<Behavior>>) -> Self {
        Gardenlet {
            garden,
            dir: dir.to_owned(),
            behavior,
            control_planes: BTreeMap::new(),
            next_heartbeat: Instant::now(),
        }
    }

    #[expect(clippy::print_stderr, reason = "the output explains a test that times out")]
    pub(super) async fn run(mut self) {
        loop {
            let behavior = *self.behavior.lock().expect("the test does not panic");
            // Errors are expected while the garden is down, and after a concurrent write.
            if behavior != Behavior::Silent
                && let Err(error) = self.poll(behavior).await
            {
                eprintln!("gardenlet: {error}");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn poll(&mut self, behavior: Behavior) -> kube::Result<()> {
        if self.next_heartbeat <= Instant::now() {
            send_heartbeat(&self.garden, SEED).await?;
            self.next_heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
        }
        let own = ListParams::default().fields(&format!("spec.seedName={SEED}"));
        for shoot in self.shoots().list(&own).await? {
            self.reconcile(&json!(shoot), behavior).await?;
        }
        Ok(())
    }

    async fn reconcile(&mut self, shoot: &Value, behavior: Behavior) -> kube::Result<()> {
        let is_deleted = shoot["metadata"]["deletionTimestamp"].is_string();
        let mut finalizers = shoot.list("metadata.finalizers").to_vec();
        if !is_deleted && !finalizers.contains(&json!(FINALIZER)) {
            finalizers.push(json!(FINALIZER));
            return self.set_finalizers(shoot, finalizers).await;
        }

        let last = &shoot["status"]["lastOperation"];
        let is_created = last["state"] == "Succeeded" || last["type"] == "Reconcile";
        let kind = match (is_deleted, is_created) {
            (true, _) => "Delete",
            (false, true) => "Reconcile",
            (false, false) => "Create",
        };
        let generation = &shoot["metadata"]["generation"];
        if shoot["status"]["observedGeneration"] != *generation {
            let started = operation(kind, "Processing", "The operation has started.", Timestamp::now());
            return self
                .report(shoot, json!({"observedGeneration": generation, "seedName": SEED, "lastOperation": started}))
                .await;
        }
        // Gardener lets the finalizer go only after the status has reported the deletion.
        if last["type"] == "Delete" && last["state"] == "Succeeded" {
            finalizers.retain(|finalizer| finalizer != FINALIZER);
            return self.set_finalizers(shoot, finalizers).await;
        }
        if last["state"] != "Processing" {
            return Ok(());
        }

        if let Behavior::Fail { minutes_ago } = behavior {
            let cause = format!("the quota of shoot--dev--{} is exceeded", shoot.text("metadata.name"));
            let failed_at = Timestamp::now() - jiff::SignedDuration::from_mins(minutes_ago);
            return self.report(shoot, json!({"lastOperation": operation(kind, "Failed", &cause, failed_at)})).await;
        }
        self.finish(shoot, kind, behavior).await
    }

    async fn finish(&mut self, shoot: &Value, kind: &str, behavior: Behavior) -> kube::Result<()> {
        let name = shoot.text("metadata.name");
        let is_hibernated = shoot["spec"]["hibernation"]["enabled"] == true;
        let mut status = json!({"lastOperation": operation(kind, "Succeeded", "The operation has ended.", Timestamp::now()),
            "hibernated": is_hibernated, "conditions": [condition("APIServerAvailable", "True")]});

        if kind == "Delete" {
            self.control_planes.remove(name);
        } else if behavior == Behavior::Serve {
            let url = format!("https://{}", self.serve(shoot).await.target().address);
            status["advertisedAddresses"] = json!([{"name": "external", "url": url}]);
        }
        self.report(shoot, status).await
    }

    /// Starts a Shoot's control plane, or restarts its API server for another version.
    async fn serve(&mut self, shoot: &Value) -> &Kubernetes {
        let name = shoot.text("metadata.name");
        let version = shoot.text("spec.kubernetes.version");
        let links = link_programs(&self.dir.join(format!("{name}-programs")), version);
        if !self.control_planes.contains_key(name) {
            let kubernetes = self.start(shoot, links).await;
            self.control_planes.insert(name.to_owned(), ControlPlane { kubernetes, version: version.to_owned() });
        }

        let plane = self.control_planes.get_mut(name).expect("a control plane");
        if plane.version != version {
            plane.kubernetes.kill_apiserver();
            plane.kubernetes.restart_apiserver().await.expect("the new version starts");
            version.clone_into(&mut plane.version);
        }
        &plane.kubernetes
    }

    /// Starts a control plane, and publishes what Gardener's API server needs to issue its admin kubeconfigs.
    async fn start(&self, shoot: &Value, programs: PathBuf) -> Kubernetes {
        let name = shoot.text("metadata.name");
        let mut flags = vec!["--api-audiences=kubernetes,gardener".to_owned()];
        flags.extend(shoot.list("spec.provider.workers").is_empty().then(|| WORKERLESS_FLAG.to_owned()));
        let options =
            Options { programs, dir: self.dir.join(name), controllers: true, quotas: false, durable: false, flags };
        let kubernetes = Kubernetes::start(&options).await.expect("the Shoot starts");

        // kube-apiserver reloads the file with the CAs of its clients.
        let bundle = kubernetes.dir().join("ca.crt");
        let server_ca = std::fs::read_to_string(&bundle).expect("a CA");
        let clients = SelfSigned::new(&self.dir, name);
        let [certificate, key] = [clients.certificate, clients.key].map(|path| std::fs::read(path).expect("a file"));
        let mut bundle = std::fs::OpenOptions::new().append(true).open(bundle).expect("a file");
        bundle.write_all(&certificate).expect("a write");

        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "metadata": {"name": PROJECT_ADMINS}, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "Group", "name": PROJECT_ADMINS}]});
        ensure(&client(&kubernetes.kubeconfig()).await, &binding).await;

        let metadata = |suffix: &str| json!({"name": format!("{name}.{suffix}"), "namespace": PROJECT});
        let server = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata("ca-cluster"),
            "data": {"ca.crt": server_ca}});
        let clients = json!({"apiVersion": CORE, "kind": "InternalSecret", "metadata": metadata("ca-client"),
            "data": {"ca.crt": ByteString(certificate), "ca.key": ByteString(key)}});
        for object in [server, clients] {
            ensure(&self.garden, &object).await;
        }
        kubernetes
    }

    async fn report(&self, shoot: &Value, status: Value) -> kube::Result<()> {
        let patch = Patch::Merge(json!({"status": status}));
        self.shoots().patch_status(shoot.text("metadata.name"), &PatchParams::default(), &patch).await.map(drop)
    }

    async fn set_finalizers(&self, shoot: &Value, finalizers: Vec<Value>) -> kube::Result<()> {
        let metadata = json!({"resourceVersion": shoot["metadata"]["resourceVersion"], "finalizers": finalizers});
        let patch = Patch::Merge(json!({"metadata": metadata}));
        self.shoots().patch(shoot.text("metadata.name"), &PatchParams::default(), &patch).await.map(drop)
    }

    fn shoots(&self) -> Api<DynamicObject> {
        api(&self.garden, CORE, "Shoot", Some(PROJECT))
    }
}

/// Reports that a Seed is ready.
pub(super) async fn send_heartbeat(garden: &Client, seed: &str) -> kube::Result<()> {
    let spec = json!({"holderIdentity": seed, "renewTime": format!("{:.6}", Timestamp::now())});
    let lease =
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": seed}, "spec": spec});
    let leases = api(garden, "coordination.k8s.io/v1", "Lease", Some("gardener-system-seed-lease"));
    leases.patch(seed, &PatchParams::apply("gardenlet").force(), &Patch::Apply(lease)).await?;

    let status = json!({"lastOperation": operation("Reconcile", "Succeeded", "", Timestamp::now()),
            "conditions": [condition("GardenletReady", "True")]});
    let seeds = api(garden, CORE, "Seed", None);
    seeds.patch_status(seed, &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await.map(drop)
}

/// Makes `dir` hold etcd and the programs of a version of Kubernetes, and returns it.
fn link_programs(dir: &Path, version: &str) -> PathBuf {
    let packaged = std::env::var_os("ALLOTMENT_PACKAGED_KUBERNETES").expect("ALLOTMENT_PACKAGED_KUBERNETES is set");
    let release = Path::new(&packaged).join(version).join("bin");
    let _ = std::fs::remove_dir_all(dir);
    std::fs::create_dir(dir).expect("a directory");

    for (name, source) in [("etcd", &programs()), ("kube-apiserver", &release), ("kube-controller-manager", &release)] {
        std::os::unix::fs::symlink(source.join(name), dir.join(name)).expect("a link");
    }
    dir.to_owned()
}

fn operation(kind: &str, state: &str, description: &str, time: Timestamp) -> Value {
    let progress = if state == "Succeeded" { 100 } else { 50 };
    json!({"type": kind, "state": state, "description": description, "progress": progress, "lastUpdateTime": format!("{time:.0}")})
}

pub(super) fn condition(kind: &str, status: &str) -> Value {
    let now = format!("{:.0}", Timestamp::now());
    json!({"type": kind, "status": status, "reason": "Checked", "message": format!("{kind} is {status}."),
        "lastUpdateTime": now, "lastTransitionTime": now})
}
