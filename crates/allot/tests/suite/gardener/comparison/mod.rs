//! Sends the same writes to Gardener and to the platform's own garden. Only the differences in the manual may appear.
//!
//! `PROPTEST_RNG_SEED` selects the random cases. Without it, each run tries new ones, and a failure names their seed.

mod acceptance;
mod maintenance;
mod placement;

use std::hash::{BuildHasher as _, RandomState};

use allotment_fields::Fields as _;
use allotment_testutil::rng::Rng;
use kube::Client;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::garden::{Garden, api_of, ensure, read_documents};
use super::gardenlet::Behavior;
use crate::harness::{Server, TestEnv, client_without_retries, eventually, kube_apiserver_in_soak};

const PAST: &str = "2020-01-01T00:00:00Z";
const FUTURE: &str = "2090-01-01T00:00:00Z";

/// Gardener and a platform, both with the objects of `tests/gardener/compared-objects.yaml`.
struct Comparison {
    garden: Garden,
    platform: Client,
    seed: u64,
    rng: Rng,
    surprises: Vec<String>,
    _server: Server,
    _env: TestEnv,
}

impl Comparison {
    async fn start() -> Self {
        kube_apiserver_in_soak!();
        let garden = Garden::start().await;
        garden.set_behavior(Behavior::Silent);
        let env = TestEnv::new();
        let server = Server::start(&env).await;
        let platform = client_without_retries(&std::fs::read_to_string(env.kubeconfig()).expect("a file")).await;
        let seed = seed_of_run();
        let rng = Rng::from_seed(seed);
        let comparison = Comparison { garden, platform, seed, rng, surprises: Vec::new(), _server: server, _env: env };

        for object in read_documents("compared-objects.yaml") {
            comparison.store(&object).await;
            // Gardener already has the Project, and drops expired versions from a new profile.
            comparison.patch(&object, &json!({"spec": object["spec"]})).await;
        }
        comparison
    }

    /// Returns the clients of Gardener and of the platform, in that order.
    fn sides(&self) -> [&Client; 2] {
        [&self.garden.admin, &self.platform]
    }

    async fn store(&self, object: &Value) {
        for side in self.sides() {
            ensure(side, object).await;
        }
    }

    async fn patch(&self, object: &Value, patch: &Value) {
        for side in self.sides() {
            let api = api_of(side, object);
            let name = object.text("metadata.name");
            eventually(async || api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await).await;
        }
    }

    #[track_caller]
    fn assert_no_surprises(&self) {
        assert!(self.surprises.is_empty(), "with the seed {}:\n{}", self.seed, self.surprises.join("\n"));
    }
}

fn seed_of_run() -> u64 {
    let fixed = std::env::var("PROPTEST_RNG_SEED").ok().map(|text| text.parse().expect("a number"));
    fixed.unwrap_or_else(|| RandomState::new().hash_one(()))
}

/// Returns one of the objects that both sides store.
fn stored_object(kind: &str) -> Value {
    read_documents("compared-objects.yaml").into_iter().find(|object| object["kind"] == kind).expect(kind)
}

#[track_caller]
fn assert_documented(case: &str) {
    let page = super::read_page("integrations/gardener-manifests.md");
    let (_, table) = page.split_once("## Differences from Gardener").expect("the table");
    assert!(table.contains(&format!("\n| {case} |")), "the manual's table has no row {case:?}");
}
