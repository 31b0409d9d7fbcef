//! Random user actions for the requests scenario, and API helpers for all scenarios.
//!
//! Failed requests are not retried. The invariant checker sees whether they took effect.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use allotment_api::names::API_VERSION;
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, Purpose};
use allotment_core::write::ObjectKey;
use allotment_testutil::rng::Rng;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::core::{ClusterResourceScope, NamespaceResourceScope};
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::invariants::FORGED;
use crate::model::Model;
use crate::platform::{SimulatedPlatform, TOKEN_LIFETIME};

const NAMESPACES: [&str; 3] = ["team-a", "team-b", "team-c"];
const NAMES: usize = 4;
/// Timeout for each request, because a crashed process never responds.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// A wait that outlasts every `idleGrace` in the workload.
pub(crate) const GRACE_WAIT: Duration = Duration::from_secs(150);
/// The `ttl` of some AccessRequests.
pub(crate) const ACCESS_TTL: Duration = Duration::from_secs(180);
/// Maximum number of store steps before a scheduled crash.
const MAX_CRASH_STEPS: usize = 60;

/// Creates the namespaces and tightens the Purposes so that requests compete.
pub(crate) async fn prepare(platform: &SimulatedPlatform) {
    let client = platform.admin();
    for name in NAMESPACES {
        create::<Namespace>(Api::all(client.clone()), json!({ "metadata": { "name": name } })).await;
    }
    for (purpose, spec) in [
        ("workload", json!({ "maxTenants": 2, "idleGrace": "2m" })),
        ("mcp", json!({ "idleGrace": "90s" })),
        ("onboarding", json!({ "idleGrace": "1m" })),
        ("platform", json!({ "idleGrace": "1m" })),
    ] {
        patch::<Purpose>(Api::all(client.clone()), purpose, json!({ "spec": spec })).await;
    }
}

/// Performs one random action, then waits for a random time.
pub(crate) async fn step(platform: &mut SimulatedPlatform, rng: &mut Rng) {
    act(platform, rng).await;
    let wait = match rng.below(10) {
        0..4 => 0,
        4..7 => rng.below(40),
        7..9 => rng.below(1_000),
        _ => rng.below(12_000),
    };
    tokio::time::sleep(Duration::from_millis(wait as u64)).await;
    platform.ensure_running().await;
}

async fn act(platform: &mut SimulatedPlatform, rng: &mut Rng) {
    let client = platform.admin();
    let target = ObjectKey::new(*rng.pick(&NAMESPACES), format!("r{}", rng.below(NAMES)));
    match rng.below(100) {
        0..30 => request(&client, rng, &target).await,
        30..40 => {
            let key = pick_key(platform, rng, |model| keys(&model.requests));
            delete::<ClusterRequest>(&client, &key).await;
        }
        40..56 => access(platform, rng, &client).await,
        56..62 => {
            let key = pick_key(platform, rng, |model| keys(&model.access));
            delete::<AccessRequest>(&client, &key).await;
        }
        62..66 => {
            let key = pick_key(platform, rng, |model| keys(&model.access));
            let spec = json!({ "spec": { "permissions": permissions(rng) } });
            patch::<AccessRequest>(api(&client, &key), &key.name, spec).await;
        }
        66..72 => edit_purpose(&client, rng).await,
        72..74 => toggle_purpose(platform, rng, &client).await,
        74..80 => wipe(platform, rng, &client).await,
        80..83 => forge(platform, rng, &client).await,
        83..85 => {
            let key = pick_key(platform, rng, |model| keys(&model.requests));
            let spec = json!({ "spec": { "prefix": prefix(rng), "purposes": purposes(rng) } });
            patch::<ClusterRequest>(api(&client, &key), &key.name, spec).await;
        }
        85..87 => {
            let name = *rng.pick(&NAMESPACES);
            let namespaces = Api::<Namespace>::all(client.clone());
            best_effort(namespaces.delete(name, &DeleteParams::default())).await;
        }
        87..89 => {
            let key = pick_key(platform, rng, |model| keys(&model.clusters));
            delete::<Cluster>(&client, &key).await;
        }
        89..94 => {
            let steps = rng.below(MAX_CRASH_STEPS) as u64;
            let index = rng.below(2);
            platform.kill_controllers_after(steps, index);
        }
        94..97 => platform.kill_after(rng.below(MAX_CRASH_STEPS) as u64),
        97..99 => tokio::time::sleep(GRACE_WAIT).await,
        _ => tokio::time::sleep(TOKEN_LIFETIME * 9 / 10).await,
    }
    // Recreate deleted namespaces, so that the workload can keep creating requests.
    let name = *rng.pick(&NAMESPACES);
    let exists = platform.checker.report().model.namespaces.contains_key(&ObjectKey::cluster_wide(name));
    if !exists {
        create::<Namespace>(Api::all(client), json!({ "metadata": { "name": name } })).await;
    }
}

/// Deletes all requests and forged Grants, and turns off spares.
pub(crate) async fn clean_up(platform: &SimulatedPlatform) {
    let client = platform.admin();
    let (requests, access, forged) = {
        let report = platform.checker.report();
        let model = &report.model;
        let is_forged =
            |grant: &&ClusterRequestGrant| grant.metadata.uid.as_ref().is_some_and(|uid| model.forged.contains(uid));
        let forged: Vec<ObjectKey> =
            model.grants.values().filter(is_forged).map(|grant| ObjectKey::of(&grant.metadata)).collect();
        (keys(&model.requests), keys(&model.access), forged)
    };
    for purpose in ["mcp", "workload"] {
        patch::<Purpose>(Api::all(client.clone()), purpose, json!({ "spec": { "warm": null } })).await;
    }
    for key in &forged {
        delete::<ClusterRequestGrant>(&client, key).await;
    }
    for key in &requests {
        delete::<ClusterRequest>(&client, key).await;
    }
    for key in &access {
        delete::<AccessRequest>(&client, key).await;
    }
}

/// Clears the status of all requests, Grants and Clusters.
pub(crate) async fn wipe_all(platform: &SimulatedPlatform) {
    let client = platform.admin();
    let (requests, grants, access, clusters) = {
        let report = platform.checker.report();
        let model = &report.model;
        (keys(&model.requests), keys(&model.grants), keys(&model.access), keys(&model.clusters))
    };
    for key in &requests {
        wipe_one::<ClusterRequest>(&client, key).await;
    }
    for key in &grants {
        wipe_one::<ClusterRequestGrant>(&client, key).await;
    }
    for key in &access {
        wipe_one::<AccessRequest>(&client, key).await;
    }
    for key in &clusters {
        wipe_one::<Cluster>(&client, key).await;
    }
}

fn purposes(rng: &mut Rng) -> Value {
    let others = [json!(["onboarding"]), json!(["platform", "onboarding"]), json!(["nowhere"])];
    match rng.below(10) {
        0..6 => json!(["workload"]),
        6..8 => json!(["mcp"]),
        _ => rng.pick(&others).clone(),
    }
}

fn prefix(rng: &mut Rng) -> Value {
    rng.pick(&[json!(null), json!("foo-"), json!("foo-"), json!("bar-"), json!("ab-")]).clone()
}

async fn request(client: &Client, rng: &mut Rng, key: &ObjectKey) {
    let mut spec = json!({ "purposes": purposes(rng), "prefix": prefix(rng) });
    if rng.per_mille(200) {
        spec["kubernetes"] = json!({ "version": rng.pick(&["1.33", "1.3", "1.30", "9.9"]) });
    }
    if rng.per_mille(100) {
        spec["dedicated"] = json!(rng.per_mille(500));
    }
    let object = json!({
        "apiVersion": API_VERSION, "kind": "ClusterRequest",
        "metadata": { "name": key.name, "namespace": key.namespace }, "spec": spec,
    });
    create::<ClusterRequest>(api(client, key), object).await;
}

fn permissions(rng: &mut Rng) -> Value {
    let rules = [
        json!([{ "apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list"] }]),
        json!([{ "apiGroups": [""], "resources": ["pods", "configmaps"], "verbs": ["get", "list", "create"] }]),
        json!([{ "apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["get"] }]),
    ];
    let namespaces = ["foo-app", "bar-app", "default", "elsewhere"];
    let namespaced = json!({ "namespace": rng.pick(&namespaces), "rules": rng.pick(&rules) });
    let cluster_wide = json!([{ "apiGroups": [""], "resources": ["namespaces"], "verbs": ["get", "list"] }]);
    if rng.per_mille(400) { json!([namespaced, { "rules": cluster_wide }]) } else { json!([namespaced]) }
}

async fn access(platform: &SimulatedPlatform, rng: &mut Rng, client: &Client) {
    let (field, target) = if rng.per_mille(850) {
        ("requestRef", pick_key(platform, rng, |model| keys(&model.requests)))
    } else {
        ("clusterRef", pick_key(platform, rng, |model| keys(&model.clusters)))
    };
    if target.name.is_empty() {
        return;
    }
    let key = ObjectKey::new(target.namespace.clone(), format!("a{}", rng.below(NAMES)));
    let mut spec = json!({ field: { "name": target.name }, "permissions": permissions(rng) });
    if rng.per_mille(150) {
        spec["ttl"] = json!(format!("{}m", ACCESS_TTL.as_secs() / 60));
    }
    let object = json!({
        "apiVersion": API_VERSION, "kind": "AccessRequest",
        "metadata": { "name": key.name, "namespace": key.namespace }, "spec": spec,
    });
    create::<AccessRequest>(api(client, &key), object).await;
}

async fn edit_purpose(client: &Client, rng: &mut Rng) {
    if rng.per_mille(250) {
        let purpose = *rng.pick(&["mcp", "workload"]);
        let warm = rng.below(3);
        patch::<Purpose>(Api::all(client.clone()), purpose, json!({ "spec": { "warm": warm } })).await;
        return;
    }
    let spec = match rng.below(3) {
        0 => json!({ "maxTenants": 1 + rng.below(3) }),
        1 => json!({ "maxClusters": rng.below(4) }),
        _ => json!({ "maxClusters": null }),
    };
    patch::<Purpose>(Api::all(client.clone()), "workload", json!({ "spec": spec })).await;
}

async fn toggle_purpose(platform: &SimulatedPlatform, rng: &mut Rng, client: &Client) {
    let name = *rng.pick(&["workload", "onboarding"]);
    let exists = platform.checker.report().model.purposes.contains_key(&ObjectKey::cluster_wide(name));
    let purposes = Api::<Purpose>::all(client.clone());
    if exists && rng.per_mille(400) {
        best_effort(purposes.delete(name, &DeleteParams::default())).await;
    } else {
        let spec = json!({ "dedicated": false, "maxTenants": 2, "idleGrace": "2m" });
        let object = json!({
            "apiVersion": API_VERSION, "kind": "Purpose", "metadata": { "name": name }, "spec": spec,
        });
        create::<Purpose>(purposes, object).await;
    }
}

async fn wipe(platform: &SimulatedPlatform, rng: &mut Rng, client: &Client) {
    match rng.below(4) {
        0 => wipe_one::<ClusterRequest>(client, &pick_key(platform, rng, |model| keys(&model.requests))).await,
        1 => wipe_one::<ClusterRequestGrant>(client, &pick_key(platform, rng, |model| keys(&model.grants))).await,
        2 => wipe_one::<AccessRequest>(client, &pick_key(platform, rng, |model| keys(&model.access))).await,
        _ => wipe_one::<Cluster>(client, &pick_key(platform, rng, |model| keys(&model.clusters))).await,
    }
}

async fn wipe_one<K>(client: &Client, key: &ObjectKey)
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned,
{
    if !key.name.is_empty() {
        wipe_status::<K>(api(client, key), &key.name).await;
    }
}

/// Clears an object's status.
pub(crate) async fn wipe_status<K>(api: Api<K>, name: &str)
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let clear = Patch::Merge(json!({ "status": null }));
    best_effort(api.patch_status(name, &PatchParams::default(), &clear)).await;
}

/// Forges a Grant that binds a request without one to an arbitrary Cluster.
async fn forge(platform: &SimulatedPlatform, rng: &mut Rng, client: &Client) {
    let request = pick_key(platform, rng, |model| {
        let ungranted = model.requests.keys().filter(|key| !model.grants.contains_key(*key));
        ungranted.cloned().collect()
    });
    let cluster = pick_key(platform, rng, |model| keys(&model.clusters));
    let uids = {
        let report = platform.checker.report();
        let model = &report.model;
        let request_uid = model.requests.get(&request).and_then(|request| request.metadata.uid.clone());
        request_uid.zip(model.clusters.get(&cluster).and_then(|cluster| cluster.metadata.uid.clone()))
    };
    let Some((request_uid, cluster_uid)) = uids else { return };
    let object = json!({
        "apiVersion": API_VERSION, "kind": "ClusterRequestGrant",
        "metadata": { "name": request.name, "namespace": request.namespace, "annotations": { FORGED: "true" } },
        "spec": {
            "clusterRef": { "name": cluster.name, "namespace": cluster.namespace, "uid": cluster_uid },
            "prefix": "evil-", "requestUID": request_uid,
            "resolved": { "purposes": ["workload"], "dedicated": false },
        },
    });
    create::<ClusterRequestGrant>(api(client, &request), object).await;
}

fn keys<T>(objects: &BTreeMap<ObjectKey, T>) -> Vec<ObjectKey> {
    objects.keys().cloned().collect()
}

/// Picks one of the candidates, or returns an empty key if there are none.
fn pick_key(
    platform: &SimulatedPlatform,
    rng: &mut Rng,
    candidates: impl FnOnce(&Model) -> Vec<ObjectKey>,
) -> ObjectKey {
    let found = candidates(&platform.checker.report().model);
    if found.is_empty() { ObjectKey::default() } else { rng.pick(&found).clone() }
}

pub(crate) fn api<K>(client: &Client, key: &ObjectKey) -> Api<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    Api::namespaced(client.clone(), &key.namespace)
}

pub(crate) async fn create<K>(api: Api<K>, object: Value)
where
    K: Clone + Debug + DeserializeOwned + Serialize,
{
    let object: K = serde_json::from_value(object).expect("the workload's objects are valid");
    best_effort(api.create(&PostParams::default(), &object)).await;
}

pub(crate) async fn patch<K>(api: Api<K>, name: &str, change: Value)
where
    K: Clone + Debug + DeserializeOwned,
{
    if !name.is_empty() {
        best_effort(api.patch(name, &PatchParams::default(), &Patch::Merge(change))).await;
    }
}

/// Returns the metadata of a Shoot that can be deleted.
pub(crate) fn shoot_metadata(name: &str) -> Value {
    json!({"name": name, "annotations": {allotment_api::catalog::DELETION_CONFIRMATION: "true"}})
}

/// Deletes a namespaced object.
pub(crate) async fn delete<K>(client: &Client, key: &ObjectKey)
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned,
{
    if !key.name.is_empty() {
        best_effort(api::<K>(client, key).delete(&key.name, &DeleteParams::default())).await;
    }
}

pub(crate) async fn delete_cluster_scoped<K>(client: &Client, name: &str)
where
    K: Resource<DynamicType = (), Scope = ClusterResourceScope> + Clone + Debug + DeserializeOwned,
{
    best_effort(Api::<K>::all(client.clone()).delete(name, &DeleteParams::default())).await;
}

/// Sends a request and ignores errors and timeouts.
pub(crate) async fn best_effort<T>(call: impl Future<Output = Result<T, kube::Error>>) {
    let _ = tokio::time::timeout(REQUEST_TIMEOUT, call).await;
}
