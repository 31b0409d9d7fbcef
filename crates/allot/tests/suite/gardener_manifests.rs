//! Objects that were exported from Gardener are accepted, and checked by its current fields.

use allotment_api::catalog::{CloudProfile, Shoot};
use allotment_api::placement::Seed;
use allotment_api::tenancy::Project;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::ApiResource;
use kube::{Api, Client, Resource};
use serde_json::{Value, json};

use crate::harness::{Server, TestEnv, client, create_namespace, kube_apiserver_in_soak};

/// Applies an object with strict field validation, as kubectl does.
async fn apply<K: Resource<DynamicType = ()>>(admin: &Client, mut object: Value) -> Result<Value, kube::Error> {
    let resource = ApiResource::erase::<K>(&());
    (object["apiVersion"], object["kind"]) = (json!(resource.api_version), json!(resource.kind));
    let api: Api<DynamicObject> = match object["metadata"]["namespace"].as_str() {
        Some(namespace) => Api::namespaced_with(admin.clone(), namespace, &resource),
        None => Api::all_with(admin.clone(), &resource),
    };
    let (name, params) = (object["metadata"]["name"].as_str().expect("a name"), PatchParams::apply("test"));
    Ok(api.patch(name, &params.validation_strict(), &Patch::Apply(&object)).await?.data)
}

#[tokio::test]
async fn exported_objects_are_accepted_without_their_status() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let time = "2026-01-01T00:00:00Z";
    let conditions = json!([{"type": "EveryNodeReady", "status": "Progressing", "reason": "Waiting", "message": "",
        "lastTransitionTime": time, "lastUpdateTime": time, "codes": ["ERR_INFRA_QUOTA_EXCEEDED"]}]);

    let profile = json!({"metadata": {"name": "central"},
        "spec": {"type": "t", "limits": {"maxNodesTotal": 10}, "regions": [{"name": "north"}],
            "machineCapabilities": [{"name": "architecture", "values": ["amd64", "arm64"]}],
            "kubernetes": {"versions": [{"version": "1.36.2"}, {"version": "1.35.4",
                "lifecycle": [{"classification": "supported"}, {"classification": "expired", "startTime": time}]}]},
            "machineImages": [{"name": "os", "versions": [{"version": "12.1.0", "capabilityFlavors": [{"architecture": ["arm64"]}]}]}],
            "machineTypes": [{"name": "arm", "cpu": "2", "memory": "8Gi", "capabilities": {"architecture": ["arm64"]}}]},
        "status": {"kubernetes": {"versions": [{"version": "1.36.2", "classification": "supported"}]}}});
    let stored = apply::<CloudProfile>(&admin, profile).await.expect("the CloudProfile is accepted");
    assert_eq!(stored["status"]["kubernetes"], Value::Null);

    let shoot = |name: &str, version: &str, minimum: u32| {
        json!({"metadata": {"name": name, "namespace": "team"},
            "spec": {"cloudProfileName": "central", "region": "north", "kubernetes": {"version": version},
                "provider": {"type": "t", "workers": [{"name": "pool", "minimum": minimum, "maximum": 100,
                    "cri": {"name": "containerd"}, "machine": {"type": "arm", "image": {"name": "os", "version": "12"}}}]}},
            "status": {"hibernated": false, "seedName": "north-1", "conditions": conditions, "gardener": {"id": "g"},
                "advertisedAddresses": [{"name": "external", "url": "https://api.example", "application": "a"}]}})
    };
    let stored = apply::<Shoot>(&admin, shoot("exported", "1.36.2", 1)).await.expect("the Shoot is accepted");
    assert_eq!(stored["status"], Value::Null);
    for (object, cause) in
        [(shoot("old", "1.35.4", 1), "expired on"), (shoot("big", "1.36.2", 50), "limits.maxNodesTotal")]
    {
        let error = apply::<Shoot>(&admin, object).await.expect_err(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }

    let project = json!({"metadata": {"name": "dev"}, "spec": {},
        "status": {"phase": "Ready", "lastActivityTimestamp": time, "conditions": conditions}});
    let stored = apply::<Project>(&admin, project).await.expect("the Project is accepted");
    assert_eq!(stored["status"], Value::Null);
    let seed = json!({"metadata": {"name": "north-1"}, "spec": {"provider": {"type": "t", "region": "north"}},
        "status": {"clusterIdentity": "north-1", "conditions": conditions, "gardener": {"id": "g"}}});
    let stored = apply::<Seed>(&admin, seed).await.expect("the Seed is accepted");
    assert_eq!(stored["status"], Value::Null);
}
