//! The provider `gardener` against real Gardener, as a project member's ServiceAccount.

mod faults;
mod garden;
mod gardenlet;

use allotment_api::requests::ClusterProvider;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use self::garden::Garden;
use crate::agent::fixture::{apply, condition, example};
use crate::create_cluster::check_command;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, code, create, embedded_only, eventually, external_only, wait_for,
};

/// The flags with which a request gets a Shoot of examples/gardener/remote.yaml.
const SHOOT: &str = "--trait infrastructure/vendor/lab";

/// A platform with the provider of the guide.
struct Platform {
    admin: Client,
    _server: Server,
    env: TestEnv,
}

impl Platform {
    async fn start(garden: &Garden) -> Self {
        let env = TestEnv::new();
        let platform = Platform { _server: Server::start(&env).await, admin: client(&env.kubeconfig()).await, env };
        for object in provider_objects(garden).await {
            apply(&platform.admin, object).await;
        }
        platform.wait_until_usable().await;
        platform
    }

    /// Runs a command, checks its exit code and output, and returns its stdout.
    #[track_caller]
    fn check(&self, line: &str, code: i32, expected: &str) -> String {
        let mut command = allot(&self.env);
        check_command(
            command.current_dir(self.env.path()).env("KUBECONFIG", self.env.kubeconfig()),
            line,
            code,
            expected,
        )
    }

    /// Repeats a command until its output has the text.
    async fn sees(&self, line: &str, expected: &str) {
        eventually(async || {
            let output = crate::harness::run(&self.env, &Vec::from_iter(line.split(' ')));
            let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            if text.contains(expected) { Ok(()) } else { Err(text) }
        })
        .await;
    }

    async fn change_template(&self, template: Value) {
        let configs = garden::api(&self.admin, "gardener.cluster.openmcp.cloud/v1alpha1", "ProviderConfig", None);
        let patch = Patch::Merge(json!({"spec": {"shootTemplate": template}}));
        configs.patch("dev", &PatchParams::default(), &patch).await.expect("a write");
    }

    async fn wait_until_usable(&self) {
        let is_usable = |provider: &ClusterProvider| {
            condition(provider, "ConfigsUsable", "status") != "False"
                && json!(provider.status)["profiles"][0].is_object()
        };
        wait_for(&Api::all(self.admin.clone()), "gardener", is_usable).await;
    }
}

/// Returns the Secret of the guide, and its example.
async fn provider_objects(garden: &Garden) -> Vec<Value> {
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "garden", "namespace": "allot-system"},
        "stringData": {"kubeconfig": garden.member_kubeconfig().await}});
    [vec![secret], example("remote")].concat()
}

async fn only_shoot(garden: &Garden) -> DynamicObject {
    let [shoot] = garden.shoots().list(&Default::default()).await.expect("a list").items.try_into().expect("one Shoot");
    shoot
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs real Gardener"]
async fn cluster_is_requested_upgraded_revoked_and_deleted() {
    embedded_only!("the soak run has the same path on an external API server");
    check_main_path().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn platform_on_kubernetes_gets_a_cluster_from_gardener() {
    external_only!("another test has the same path on the embedded API server");
    check_main_path().await;
}

async fn check_main_path() {
    let mut garden = Garden::start().await;
    let platform = Platform::start(&garden).await;

    let create_line =
        format!("create cluster dev {SHOOT} --pods --version 1.33 --static --timeout 3m --write-kubeconfig -");
    let owner = client_from(&platform.check(&create_line, 0, "Created")).await;
    let maps = Api::<ConfigMap>::default_namespaced(owner.clone());
    let kept = create(&maps, json!({"metadata": {"name": "kept"}})).await;
    platform.check("explain cluster dev", 0, &format!("Shoot {}", only_shoot(&garden).await.name_any()));

    platform.check("upgrade cluster dev --version 1.34 --timeout 3m", 0, "runs Kubernetes 1.34.3");
    assert_eq!(eventually(async || owner.apiserver_version().await).await.minor, "34");
    assert_eq!(eventually(async || maps.get("kept").await).await.uid(), kept.uid());

    let shared = platform.check("share cluster dev --with bob --role edit --static --write-kubeconfig -", 0, "Shared");
    let shared = Api::<ConfigMap>::default_namespaced(client_from(&shared).await);
    eventually(async || shared.get("kept").await).await;
    garden.stop_apiserver().await;
    // The exit code says that only a logical cluster could also end the tokens that bob may have created.
    platform.check("share cluster dev --with bob --revoke", 3, "Revoked bob's access");
    eventually(async || match code(shared.get("kept").await) {
        401 | 403 => Ok(()),
        other => Err(other),
    })
    .await;

    garden.start_apiserver().await;
    platform.check("delete cluster dev --now --timeout 3m", 0, "Deleted");
    assert_eq!(garden.shoots().list(&Default::default()).await.expect("a list").items.len(), 0);
}
