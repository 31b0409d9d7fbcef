//! A garden with the objects from `examples/gardener`.

use allotment_api::catalog::Shoot;
use allotment_api::placement::Seed;
use allotment_api::requests::ClusterProvider;
use allotment_api::tenancy::Project;
use allotment_machinery::yaml;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde::Serialize;
use serde_json::{Value, json};

use crate::harness::{TestEnv, client, eventually, run, wait_for};

pub(crate) struct Garden {
    pub(crate) admin: Client,
}

impl Garden {
    /// Creates the projects `ledger` and `blog`, and the Seed `vault`.
    pub(crate) async fn create(env: &TestEnv) -> Self {
        let garden = Garden { admin: client(&env.kubeconfig()).await };
        garden.apply_example("landscape").await;
        for name in ["ledger", "blog"] {
            wait_for(&Api::<Project>::all(garden.admin.clone()), name, |it| json!(it.status)["phase"] == "Ready").await;
        }
        wait_for(&garden.seeds(), "vault", Seed::is_ready).await;
        garden
    }

    pub(crate) async fn add_provider(&self) {
        self.apply_example("provider").await;
        let providers = Api::<ClusterProvider>::all(self.admin.clone());
        let provider =
            wait_for(&providers, "gardener", |it| json!(it.status)["profiles"][1]["name"] == "ledger-workerless").await;
        for profile in provider.status.unwrap_or_default().profiles {
            assert_eq!(profile.opt_in_trait.as_deref(), Some("infrastructure/vendor/sandbox"), "{}", profile.name);
        }
    }

    /// Gives the users `admin` and `viewer` those roles in the project `blog`.
    pub(super) async fn add_members(&self) {
        let member =
            |role| json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": role, "role": role});
        let project = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "Project", "metadata": {"name": "blog"},
            "spec": {"members": [member("admin"), member("viewer")]}});
        apply(&self.admin, project).await;
    }

    pub(super) async fn add_second_seed(&self) {
        self.apply_example("second-seed").await;
        wait_for(&self.seeds(), "annex", Seed::is_ready).await;
    }

    pub(super) async fn apply_example(&self, name: &str) {
        for object in example(name) {
            apply(&self.admin, object).await;
        }
    }

    pub(super) fn seeds(&self) -> Api<Seed> {
        Api::all(self.admin.clone())
    }

    pub(super) fn shoots(&self, project: &str) -> Api<Shoot> {
        Api::namespaced(self.admin.clone(), &format!("garden-{project}"))
    }
}

pub(crate) fn example(name: &str) -> Vec<Value> {
    let path = format!("{}/../../examples/gardener/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
    let documents = yaml::parse_stream(&std::fs::read_to_string(path).expect("an example")).expect("YAML");
    documents.iter().map(|document| serde_json::from_slice(&document.value.to_vec()).expect("JSON")).collect()
}

pub(crate) async fn apply(client: &Client, object: Value) {
    let object: DynamicObject = serde_json::from_value(object).expect("an object");
    let kind = GroupVersionKind::try_from(object.types.clone().expect("a kind")).expect("a valid kind");
    let api: Api<DynamicObject> = match object.namespace() {
        Some(namespace) => Api::namespaced_with(client.clone(), &namespace, &ApiResource::from_gvk(&kind)),
        None => Api::all_with(client.clone(), &ApiResource::from_gvk(&kind)),
    };
    api.patch(&object.name_any(), &PatchParams::apply("test").force(), &Patch::Apply(&object)).await.expect(&kind.kind);
}

/// Stores a kubeconfig in the Secret `allot-system/remote`.
pub(super) async fn store_kubeconfig(client: &Client, text: &str) {
    let (metadata, data) = (json!({"name": "remote", "namespace": "allot-system"}), ByteString(text.into()));
    apply(client, json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"kubeconfig": data}}))
        .await;
}

pub(crate) fn secret_text(secret: &Secret, key: &str) -> String {
    String::from_utf8(secret.data.as_ref().expect("data")[key].0.clone()).expect("text")
}

/// Returns a field of a status condition, or an empty string.
pub(crate) fn condition(object: &impl Serialize, kind: &str, field: &str) -> String {
    let object = json!(object);
    let found = object["status"]["conditions"].as_array().into_iter().flatten().find(|it| it["type"] == kind);
    found.and_then(|condition| condition[field].as_str()).unwrap_or_default().to_owned()
}

/// Waits until the Shoot's current spec is in effect on `seed`.
pub(super) async fn wait_until_on(shoots: &Api<Shoot>, name: &str, seed: &str) -> Shoot {
    wait_for(shoots, name, |shoot| {
        let status = json!(shoot.status);
        let is_current = status["observedGeneration"].as_i64() == shoot.metadata.generation;
        is_current && status["seedName"] == seed && status["lastOperation"]["state"] == "Succeeded"
    })
    .await
}

pub(super) fn migrate(env: &TestEnv, project: &str, name: &str, seed: &str) -> Result<(), String> {
    let output = run(env, &["shoot", "migrate", name, "--seed", seed, "-n", &format!("garden-{project}")]);
    if output.status.success() { Ok(()) } else { Err(format!("{output:?}")) }
}

pub(super) async fn request_kubeconfig(shoots: &Api<Shoot>, name: &str, seconds: i64) -> kube::Result<Value> {
    let request = json!({"spec": {"expirationSeconds": seconds}});
    shoots.create_subresource("adminkubeconfig", name, &PostParams::default(), &request).await
}

/// Returns an admin kubeconfig for the Shoot `web`.
pub(super) async fn admin_kubeconfig(shoots: &Api<Shoot>) -> String {
    let response = eventually(async || request_kubeconfig(shoots, "web", 600).await).await;
    let bytes: ByteString = serde_json::from_value(response["status"]["kubeconfig"].clone()).expect("base64");
    String::from_utf8(bytes.0).expect("text")
}
