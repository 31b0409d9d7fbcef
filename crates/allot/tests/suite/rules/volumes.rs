//! The hosts and the snapshots for the ways in which a cluster gets data, and the steps that only those ways have.

use allotment_fields::Fields as _;
use allotment_testkit::simulated_node::{SimulatedNode, Volume};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::Rule;
use super::platform::{BLOG, LEDGER, ON_VAULT, RuleFixture, object};
use crate::garden::Verb::{Get, Merge};
use crate::harness::{client, create, eventually};
use crate::lifecycle::host::{config, run_binder};

/// The hosts. The first has the data of the snapshots.
pub(super) const HOSTS: [&str; 2] = ["north", "south"];
/// The snapshot with volumes in the namespace `default`, and the one that `ledger` has made of its file.
pub(super) const SEEDED: &str = "seeded";
pub(super) const IMPORTED: &str = "imported";
const CLUSTER_UID: &str = "virtual.allotment.dev/cluster-uid";
const FILE: &str = "rows";
const CONTENT: &str = "seeded rows";

/// Two hosts that run transfer Pods. Only the first is on the Seed `vault` at the start.
pub(super) struct VolumeHosts {
    hosts: Vec<Host>,
    binders: JoinSet<()>,
}

struct Host {
    name: &'static str,
    client: Client,
    node: SimulatedNode,
}

impl VolumeHosts {
    /// Adds the hosts, takes the snapshot [`SEEDED`], and exports it. No rule may be established yet.
    pub(super) async fn start(platform: &RuleFixture) -> Self {
        let mut hosts = VolumeHosts { hosts: Vec::new(), binders: JoinSet::new() };
        hosts.add(platform, HOSTS[0]).await;
        platform.check("create cluster base --pods --write-kubeconfig base", "Created");
        let claim = json!({"metadata": {"name": "data"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
        let base = client(&platform.path("base")).await;
        create(&Api::<PersistentVolumeClaim>::default_namespaced(base), claim).await;
        let request = platform.garden.admin.can(Get, &object("ClusterRequest", "default/base", json!({}))).await;
        hosts.volume(platform, &request).await.write(FILE, CONTENT);
        platform.check(&format!("create snapshot {SEEDED} --cluster base --with-volumes"), "Created");
        platform.check(&format!("export snapshot {SEEDED} {SEEDED}.snapshot"), "Wrote");
        hosts.add(platform, HOSTS[1]).await;
        place_on_vault(platform, HOSTS[0]).await;
        hosts
    }

    /// Imports the file for `ledger`. A rule about places must keep `blog` from putting the data on a host.
    pub(super) fn import(platform: &RuleFixture, rule: Rule) {
        let file = platform.path(&format!("{SEEDED}.snapshot"));
        let line = format!("create snapshot {IMPORTED} --from-file {}", file.display());
        platform.check_as_member(&line, "Created");
        if rule.concerns_places() {
            platform.log_in_member(BLOG);
            platform.check_as(BLOG, &line, 2, "can get none now");
        }
    }

    /// Moves a request's cluster to the other host, which a lock first refuses.
    pub(super) async fn move_cluster(platform: &RuleFixture, rule: Rule, request: &Value) {
        let from = cluster_of(platform, request).await["spec"]["clusterProviderRef"]["profile"].take();
        let to = if from == HOSTS[0] { HOSTS[1] } else { HOSTS[0] };
        let user = platform.garden.user(LEDGER).await;
        let order = || Merge(json!({"spec": {"moveTo": {"host": to}}}));
        if rule == Rule::Lock {
            user.cannot(order(), request, &["host south is excluded by a SeedBinding"]).await;
            place_on_vault(platform, to).await;
        }
        // Admission learns of the host's new place a moment later.
        eventually(async || user.send(&order(), request).await).await;
        let cluster = cluster_of(platform, request).await;
        platform.garden.admin.wait_for(&cluster, |it| it["spec"]["clusterProviderRef"]["profile"] == to).await;
    }

    /// Waits until a request's cluster has the snapshot's data on its present host.
    pub(super) async fn check_data(&self, platform: &RuleFixture, request: &Value) {
        let volume = self.volume(platform, request).await;
        eventually(async || match volume.read(FILE) {
            Some(content) if content == CONTENT => Ok(()),
            other => Err(format!("the volume of {} has {other:?}", request["metadata"]["name"])),
        })
        .await;
    }

    async fn add(&mut self, platform: &RuleFixture, name: &'static str) {
        platform.check(&format!("create cluster {name} --static --write-kubeconfig {name}"), "Created");
        let node = SimulatedNode::with_volumes(&platform.path(name), &platform.path(&format!("{name}-node"))).await;
        let client = client(&platform.path(name)).await;
        let class = json!({"metadata": {"name": "disk"}, "provisioner": "example.com/disk"});
        create(&Api::<StorageClass>::all(client.clone()), class).await;
        self.binders.spawn(run_binder(client.clone()));
        let [port] = allotment_testkit::ports::unused().expect("a port");
        // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
        let flags = format!("--host-kubeconfig {name} --platform-address 192.0.2.1:{port} --storage-class disk");
        platform.check(&format!("create host {name} {flags}"), "is ready");
        self.hosts.push(Host { name, client, node });
    }

    /// Waits until the one claim of a request's cluster has a volume on the cluster's present host.
    async fn volume(&self, platform: &RuleFixture, request: &Value) -> Volume {
        let cluster = cluster_of(platform, request).await;
        let host = self.hosts.iter().find(|host| host.name == cluster.text("spec.clusterProviderRef.profile"));
        let host = host.expect("the cluster is on one of the hosts");
        let uid = cluster.text("metadata.uid");
        let claims = Api::<PersistentVolumeClaim>::all(host.client.clone());
        eventually(async || {
            let all = claims.list(&ListParams::default()).await.map_err(|error| error.to_string())?;
            let own = all.into_iter().find(|claim| claim.annotations().get(CLUSTER_UID).is_some_and(|it| it == uid));
            let name = own.and_then(|claim| claim.spec?.volume_name);
            name.map(|name| host.node.storage().volume(&name)).ok_or(format!("host {} has no volume", host.name))
        })
        .await
    }
}

pub(super) async fn place_on_vault(platform: &RuleFixture, host: &str) {
    platform.garden.admin.can(Merge(json!({"metadata": {"labels": {ON_VAULT: "true"}}})), &config(host)).await;
}

async fn cluster_of(platform: &RuleFixture, request: &Value) -> Value {
    let mut cluster = object("Cluster", "", json!({}));
    cluster["metadata"] = request["status"]["clusterRef"].clone();
    platform.garden.admin.can(Get, &cluster).await
}
