//! Clusters that upgrade, sleep, move and come back from a deletion.

mod alerts;
mod copies;
mod damaged_state;
mod deleted_claims;
mod deletions;
mod failing_disks;
mod files;
pub(crate) mod host;
mod images;
mod locations;
mod losses;
mod maintenance;
mod moves;
mod offers;
mod quotas;
mod simulated_volumes;
mod sleep;
mod snapshots;
mod upgrades;
mod visits;
mod volume_moves;

use std::fmt::Debug;

use allotment_api::requests::ClusterRequest;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Pod};
use kube::api::{ListParams, PostParams};
use kube::{Api, Client};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::garden::{User, Verb};
use crate::harness::{client, create, eventually, until, wait_for};
use crate::teams::Fixture;

/// Returns a manifest that identifies a request of the team.
fn request(name: &str) -> Value {
    json!({"apiVersion": allotment_api::names::API_VERSION, "kind": "ClusterRequest",
        "metadata": {"name": name, "namespace": "garden-shop"}})
}

pub(crate) async fn admin(fixture: &Fixture) -> User {
    User(client(&fixture.env.kubeconfig()).await)
}

/// Creates a Purpose whose requests get a dedicated cluster.
pub(crate) async fn add_purpose(admin: &User, name: &str, mut spec: Value) {
    spec["dedicated"] = json!(true);
    let purpose = json!({"apiVersion": allotment_api::names::API_VERSION, "kind": "Purpose",
        "metadata": {"name": name}, "spec": spec});
    admin.can(Verb::Create, &purpose).await;
}

/// Sets the team's quota of clusters to zero, and waits until admission has that in its cache.
async fn forbid_clusters(fixture: &Fixture) {
    fixture.operate("quota team shop --clusters 0", "clusters=0");

    let requests = Api::<ClusterRequest>::namespaced(admin(fixture).await.0, "garden-shop");
    let mut probe = request("probe");
    probe["spec"] = json!({"purposes": ["mcp"]});
    let probe: ClusterRequest = serde_json::from_value(probe).expect("a request");
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    until("the quota applies", async || {
        requests.create(&dry_run, &probe).await.is_err_and(|error| error.to_string().contains("clusters=0"))
    })
    .await;
}

/// Returns the Cluster of a request of the team.
async fn cluster_of(admin: &User, name: &str) -> Value {
    let reference = admin.can(Verb::Get, &request(name)).await["status"]["clusterRef"].take();
    let cluster = json!({"apiVersion": allotment_api::names::API_VERSION, "kind": "Cluster", "metadata": reference});
    admin.can(Verb::Get, &cluster).await
}

/// Returns the spec of a Pod. One with the image `finishes` succeeds at once.
fn pod_spec(image: &str, restart_policy: &str) -> Value {
    json!({"restartPolicy": restart_policy, "containers": [{"name": "main", "image": image}]})
}

/// Creates the StatefulSet `db`, whose Pod has a volume, and waits until that is ready.
async fn run_database(cluster: &Client) -> Pod {
    let claim = json!({"metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    let labels = json!({"app": "db"});
    let spec = json!({"serviceName": "db", "selector": {"matchLabels": labels}, "volumeClaimTemplates": [claim],
        "template": {"metadata": {"labels": labels}, "spec": pod_spec("db", "Always")}});
    let sets = Api::<StatefulSet>::default_namespaced(cluster.clone());
    create(&sets, json!({"metadata": {"name": "db"}, "spec": spec})).await;

    // The syncer reports the claim's volume and the Pod's phase in separate writes.
    let claims = Api::<PersistentVolumeClaim>::default_namespaced(cluster.clone());
    wait_for(&claims, "data-db-0", |claim| json!(claim.status)["phase"] == "Bound").await;
    wait_for_phase(cluster, "db-0", "Running").await
}

async fn run_pod(cluster: &Client, name: &str, spec: Value, phase: &str) -> Pod {
    create(&Api::<Pod>::default_namespaced(cluster.clone()), json!({"metadata": {"name": name}, "spec": spec})).await;
    wait_for_phase(cluster, name, phase).await
}

async fn wait_for_phase(cluster: &Client, name: &str, phase: &str) -> Pod {
    let pods = Api::<Pod>::default_namespaced(cluster.clone());
    eventually(async || {
        let pod = pods.get(name).await.map_err(|error| error.to_string())?;
        if json!(pod.status)["phase"] == phase { Ok(pod) } else { Err(format!("{name}: {}", json!(pod.status))) }
    })
    .await
}

/// Returns the values at a JSON pointer in all objects of a kind. It retries while the platform starts.
async fn values<K>(cluster: &Client, pointer: &str) -> Vec<Value>
where
    K: kube::Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned,
{
    let all = eventually(async || Api::<K>::all(cluster.clone()).list(&ListParams::default()).await).await;
    all.iter().filter_map(|object| json!(object).pointer(pointer).cloned()).collect()
}

/// Waits until a cluster has an Event with this text.
async fn wait_for_event(cluster: &Client, text: &str) {
    eventually(async || {
        let messages = json!(values::<Event>(cluster, "/message").await).to_string();
        if messages.contains(text) { Ok(()) } else { Err(messages) }
    })
    .await;
}
