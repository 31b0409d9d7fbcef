//! Undecodable catalog objects that bypassed admission are reported and skipped, without affecting other objects.

use allotment_api::catalog::{CachedProfile, CloudProfile, PrivateCloudProfile, Shoot, Stored};
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, Resource};
use serde_json::{Value, json};

use crate::harness::{
    Server, TIMEOUT, TestEnv, allot, client, create, create_namespace, impersonate, is_external,
    kube_apiserver_in_soak, retry_forbidden, wait_for, wait_for_deletion,
};

/// Returns a client for the controllers' identity, which is exempt from catalog admission.
async fn exempt_client(env: &TestEnv, admin: &Client) -> Client {
    let (user, exempt) = match is_external() {
        true => ("system:serviceaccount:allot-system:allot-controllers", client(&env.controller_kubeconfig()).await),
        false => {
            let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
            let user = "system:allotment:controllers";
            (user, impersonate(&kubeconfig, user).await)
        }
    };
    let group = "rbac.authorization.k8s.io";
    let binding = json!({"metadata": {"name": "exempt"}, "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"apiGroup": group, "kind": "User", "name": user}]});
    create(&Api::<ClusterRoleBinding>::all(admin.clone()), binding).await;
    exempt
}

fn dynamic_api<K: Resource<DynamicType = ()>>(client: &Client, namespace: &str) -> Api<DynamicObject> {
    let kind = ApiResource::erase::<K>(&());
    match namespace {
        "" => Api::all_with(client.clone(), &kind),
        namespace => Api::namespaced_with(client.clone(), namespace, &kind),
    }
}

fn object<K: Resource<DynamicType = ()>>(name: &str, spec: Value) -> DynamicObject {
    let object =
        json!({"apiVersion": K::api_version(&()), "kind": K::kind(&()), "metadata": {"name": name}, "spec": spec});
    serde_json::from_value(object).expect("an object")
}

/// Stores a Shoot that the schema rejects. The CRD is marked as newer meanwhile, so that the platform does not repair it.
async fn create_invalid_shoot(admin: &Client, shoots: &Api<DynamicObject>, shoot: &DynamicObject) {
    let crds = dynamic_api::<CustomResourceDefinition>(admin, "");
    let patch_crd = async |operations: Value| {
        let patch = Patch::<()>::Json(serde_json::from_value(operations).expect("a patch"));
        crds.patch("shoots.core.gardener.cloud", &PatchParams::default(), &patch).await.expect("the write succeeds");
    };
    let installed_by = "/metadata/annotations/cluster.openmcp.cloud~1installed-by";
    let path = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";
    let anything = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    patch_crd(json!([{"op": "replace", "path": path, "value": anything},
        {"op": "add", "path": "/spec/versions/0/selectableFields", "value": []},
        {"op": "replace", "path": installed_by, "value": "999.0.0"}]))
    .await;
    // kube-apiserver applies a new schema asynchronously.
    let started = tokio::time::Instant::now();
    while let Err(error) = shoots.create(&PostParams::default(), shoot).await {
        let is_old_schema = error.to_string().contains("spec.region in body must be of type string");
        assert!(is_old_schema && started.elapsed() < TIMEOUT, "admission must be skipped: {error}");
    }
    patch_crd(json!([{"op": "replace", "path": installed_by, "value": env!("CARGO_PKG_VERSION")}])).await;
}

fn has_condition(conditions: &[Condition], kind: &str, reason: &str, message: &str) -> bool {
    conditions
        .iter()
        .any(|condition| condition.type_ == kind && condition.reason == reason && condition.message.contains(message))
}

fn conditions(profile: &Stored<CachedProfile>) -> &[Condition] {
    match profile {
        Stored::Read(profile) => &profile.status.conditions,
        Stored::Unread(profile) => &profile.status.conditions,
    }
}

/// Waits for an `Unreadable` Event about an object of this kind, and returns its message.
async fn wait_for_event(admin: &Client, namespace: &str, kind: &str) -> String {
    let events = Api::<Event>::namespaced(admin.clone(), namespace);
    let found = async {
        loop {
            let params = ListParams::default().fields(&format!("reason=Unreadable,involvedObject.kind={kind}"));
            if let Some(event) = events.list(&params).await.expect("list succeeds").items.pop() {
                break event.message.unwrap_or_default();
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(crate::harness::TIMEOUT, found).await.expect("the event arrives")
}

fn central() -> Value {
    json!({"type": "local", "kubernetes": {"versions": [{"version": "1.30.1", "expirationDate": "2030-01-01T00:00:00Z"}]},
        "machineTypes": [{"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi"}]})
}

fn run(env: &TestEnv, arguments: &[&str]) -> (String, String) {
    let output = allot(env).args(arguments).env("KUBECONFIG", env.kubeconfig()).output().expect("the command runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{arguments:?}: {}", text(&output.stderr));
    (text(&output.stdout), text(&output.stderr))
}

#[tokio::test]
async fn undecodable_objects_do_not_affect_others() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "one").await;
    create_namespace(&admin, "two").await;
    let profiles = dynamic_api::<CloudProfile>(&admin, "");
    for name in ["central", "apart"] {
        profiles
            .create(&PostParams::default(), &object::<CloudProfile>(name, central()))
            .await
            .expect("the write succeeds");
    }
    let exempt = exempt_client(&env, &admin).await;
    let exempt_api = dynamic_api::<PrivateCloudProfile>(&exempt, "one");
    let invalid = object::<PrivateCloudProfile>("odd", json!({"parent": 5}));
    let params = PostParams::default();
    retry_forbidden(|| exempt_api.create(&params, &invalid)).await;
    let spec = json!({"cloudProfile": {"kind": "CloudProfile", "name": "central"}, "region": 5});
    create_invalid_shoot(&admin, &dynamic_api::<Shoot>(&exempt, "two"), &object::<Shoot>("odd", spec)).await;
    // This Event follows a change of the status, so a stop between the two would lose it.
    let profile_event = wait_for_event(&admin, "one", "PrivateCloudProfile").await;
    server.interrupt().await;

    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    // Other profiles are still rendered and finalized, even in the same namespace.
    let private = Api::<PrivateCloudProfile>::namespaced(admin.clone(), "two");
    create(&private, json!({"metadata": {"name": "mine"}, "spec": {"parent": "apart"}})).await;
    wait_for(&private, "mine", |profile| profile.status.as_ref().is_some_and(|status| status.cloud_profile.is_some()))
        .await;
    private.delete("mine", &DeleteParams::default()).await.expect("the write succeeds");
    wait_for_deletion(&private, "mine").await;

    let stored = Api::<Stored<CachedProfile>>::namespaced(admin.clone(), "one");
    let message = "the spec cannot be read: spec.parent: invalid type: integer `5`";
    wait_for(&stored, "odd", |profile| has_condition(conditions(profile), "Rendered", "Unreadable", message)).await;
    assert!(profile_event.contains(message));
    let message = "the Shoot cannot be decoded: spec.region: invalid type: integer `5`, expected a string";
    assert!(wait_for_event(&admin, "two", "Shoot").await.contains(message));
    let log = server.log();
    assert_eq!(log.matches("skipping undecodable object").count(), 2, "expected one log line per object: {log}");

    // An undecodable object that might use a profile blocks its deletion.
    let cloud_profiles = Api::<CloudProfile>::all(admin.clone());
    cloud_profiles.delete("central", &DeleteParams::default()).await.expect("the write succeeds");
    let blocked = "1 private profiles, 1 Shoots; 2 of these cannot be read and might use this profile; delete them";
    wait_for(&cloud_profiles, "central", |profile| {
        has_condition(&profile.status.clone().unwrap_or_default().conditions, "InUse", "DeletionBlocked", blocked)
    })
    .await;
    let (_, stderr) = run(&env, &["catalog", "expiring", "--within", "5000d"]);
    for part in ["PrivateCloudProfile one/odd cannot be read", "Shoot two/odd cannot be read"] {
        assert!(stderr.contains(part), "{part:?} is not in {stderr}");
    }
    let (stdout, _) = run(&env, &["explain", "cloudprofile", "central"]);
    for part in ["one/odd (cannot be read)", "two/odd (cannot be read)"] {
        assert!(stdout.contains(part), "{part:?} is not in {stdout}");
    }

    // Fixing or deleting the objects unblocks the deletion.
    let fix = Patch::Merge(json!({"spec": {"parent": "apart"}}));
    dynamic_api::<PrivateCloudProfile>(&admin, "one")
        .patch("odd", &PatchParams::default(), &fix)
        .await
        .expect("the write succeeds");
    wait_for(&stored, "odd", |profile| has_condition(conditions(profile), "Rendered", "AllGood", "")).await;
    let shoots = dynamic_api::<Shoot>(&admin, "two");
    let confirm = Patch::Merge(crate::garden::deletable(json!({})));
    shoots.patch("odd", &PatchParams::default(), &confirm).await.expect("an invalid Shoot accepts the confirmation");
    shoots.delete("odd", &DeleteParams::default()).await.expect("the write succeeds");
    wait_for_deletion(&cloud_profiles, "central").await;
}
