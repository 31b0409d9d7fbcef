//! The provider `gardener` against real Gardener, as a project member's ServiceAccount.

mod comparison;
mod faults;
mod garden;
mod gardenlet;
mod load;
mod regions;

use allotment_api::requests::ClusterProvider;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use self::garden::{CORE, Garden};
use crate::agent::fixture::{apply, condition, example};
use crate::create_cluster::check_command;
use crate::harness::{
    allot, client, client_from, code, create, embedded_only, eventually, external_only, isolated, until, wait_for,
};
use crate::teams::Fixture;

/// The flags with which a request gets a Shoot of examples/gardener/remote.yaml.
const SHOOT: &str = "--trait infrastructure/vendor/lab";

/// The label by which the Seed `lab` is in `eu`.
const AREA: &str = "example.com/area";

/// A platform with the provider of the guide, and the team `shop`.
struct Platform {
    admin: Client,
    fixture: Fixture,
}

impl Platform {
    async fn of(fixture: Fixture) -> Self {
        Platform { admin: client(&fixture.env.kubeconfig()).await, fixture }
    }

    /// Works like [`Self::start`], with the commands of the guide.
    async fn follow_guide(garden: &Garden) -> Self {
        let platform = Platform::of(Fixture::new().await).await;
        let env = &platform.fixture.env;
        std::fs::write(env.path().join("garden.yaml"), garden.member_kubeconfig().await).expect("a file");

        let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/gardener/remote.yaml");
        for line in [arguments_in_guide("kubectl", "create secret"), format!("apply -f {example}")] {
            let mut kubectl = isolated(env, &std::env::var("KUBECTL").expect("KUBECTL is set"));
            check_command(kubectl.current_dir(env.path()).env("KUBECONFIG", env.kubeconfig()), &line, 0, "created");
        }
        platform.wait_until_usable().await;
        platform
    }

    async fn start(garden: &Garden) -> Self {
        let platform = Platform::of(Fixture::new().await).await;
        for object in provider_objects(garden).await {
            apply(&platform.admin, object).await;
        }
        platform.wait_until_usable().await;
        platform
    }

    /// Runs a command, checks its exit code and output, and returns its stdout.
    #[track_caller]
    fn check(&self, line: &str, code: i32, expected: &str) -> String {
        let env = &self.fixture.env;
        check_command(allot(env).current_dir(env.path()).env("KUBECONFIG", env.kubeconfig()), line, code, expected)
    }

    /// Repeats a command until its output has the text.
    async fn sees(&self, line: &str, expected: &str) {
        eventually(async || {
            let output = crate::harness::run(&self.fixture.env, &Vec::from_iter(line.split(' ')));
            let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            if text.contains(expected) { Ok(()) } else { Err(text) }
        })
        .await;
    }

    /// Restricts the team to the Seeds with a label.
    async fn bind_team(&self, key: &str, value: &str) {
        let binding = json!({"apiVersion": CORE, "kind": "SeedBinding", "metadata": {"name": "area", "namespace": "garden-shop"},
            "seedSelector": {"matchLabels": {key: value}}});
        apply(&self.admin, binding).await;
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

fn read_page(path: &str) -> String {
    std::fs::read_to_string(format!("{}/../../docs/{path}", env!("CARGO_MANIFEST_DIR"))).expect(path)
}

/// Returns the arguments of a command in the guide's steps for another garden.
fn arguments_in_guide(program: &str, verb: &str) -> String {
    let guide = read_page("tasks/use-the-gardener-provider.md");
    let mut commands = guide.lines().filter_map(|line| line.trim_start().strip_prefix(program));
    commands.find(|arguments| arguments.trim_start().starts_with(verb)).expect(verb).trim().to_owned()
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
#[ignore = "needs real Gardener and kubectl"]
async fn cluster_is_requested_upgraded_revoked_and_deleted() {
    embedded_only!("the soak run has the same path on an external API server");
    check_main_path().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener and kubectl"]
async fn platform_on_kubernetes_gets_a_cluster_from_gardener() {
    external_only!("another test has the same path on the embedded API server");
    check_main_path().await;
}

async fn check_main_path() {
    let mut garden = Garden::start().await;
    let platform = Platform::follow_guide(&garden).await;
    platform.bind_team(AREA, "eu").await;
    let jane = platform.fixture.member("jane", "--team shop");

    let guided = arguments_in_guide("allot", "create cluster");
    let create_line = format!("{guided} --version 1.33 --static --timeout 3m --write-kubeconfig -");
    let owner = client_from(&jane.check(&create_line, 0, "Created")).await;
    let maps = Api::<ConfigMap>::default_namespaced(owner.clone());
    let kept = create(&maps, json!({"metadata": {"name": "kept"}})).await;
    let shoot = only_shoot(&garden).await;
    assert_eq!(shoot.data["spec"]["seedSelector"], json!({"matchLabels": {AREA: "eu"}}));
    jane.check("explain cluster dev", 0, &format!("Shoot {}", shoot.name_any()));

    jane.check("upgrade cluster dev --version 1.34 --timeout 3m", 0, "runs Kubernetes 1.34.3");
    assert_eq!(eventually(async || owner.apiserver_version().await).await.minor, "34");
    assert_eq!(eventually(async || maps.get("kept").await).await.uid(), kept.uid());

    let shared = jane.check("share cluster dev --with bob --role edit --static --write-kubeconfig -", 0, "Shared");
    let shared = Api::<ConfigMap>::default_namespaced(client_from(&shared).await);
    eventually(async || shared.get("kept").await).await;
    garden.stop_apiserver().await;
    // The exit code says that only a logical cluster could also end the tokens that bob may have created.
    jane.check("share cluster dev --with bob --revoke", 3, "Revoked bob's access");
    eventually(async || match code(shared.get("kept").await) {
        401 | 403 => Ok(()),
        other => Err(other),
    })
    .await;

    garden.start_apiserver().await;
    jane.check("delete cluster dev --now --timeout 3m", 0, "cluster dev");
    let shoots = garden.shoots();
    until("the Shoot is deleted", async || {
        shoots.list(&Default::default()).await.is_ok_and(|list| list.items.is_empty())
    })
    .await;
}
