//! Which cluster gets a release, and whether the command waits for workloads there.

use allotment_api::traits::SIMULATED_ROLLOUTS;
use serde_json::json;

use super::fixture::{payload, workload};
use crate::harness::{self, Server, TestEnv, embedded_only};
use crate::merge::TERMINAL;

#[tokio::test]
#[ignore = "needs python3"]
async fn names_its_target_and_waits_only_where_workloads_become_ready() {
    embedded_only!("the commands do not depend on the platform's API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let release = payload(&env, "1.0.0", &[("10_a", workload("Deployment", "web", json!({}), json!({})))]);
    let check = |line: &str, expected: &str, unexpected: &str| {
        let mut command = harness::allot(&env);
        command.env("KUBECONFIG", env.kubeconfig()).args(line.replace("PAYLOAD", &release).split(' '));
        let output = command.output().expect("allot runs");
        let text = String::from_utf8([output.stderr, output.stdout].concat()).expect("UTF-8");
        assert!(output.status.success() && text.contains(expected) && !text.contains(unexpected), "{line}: {text}");
    };
    check("create cluster plain --payload PAYLOAD --write-kubeconfig -", "Not waiting", "Added ProviderConfig");
    let simulated = format!("create cluster simulated --payload PAYLOAD --trait {SIMULATED_ROLLOUTS}");
    check(&simulated, "Added ProviderConfig simulated", "Not waiting");
    check("release apply PAYLOAD --cluster simulated", "Target: cluster simulated at https://", "warning");
    check("release apply PAYLOAD --cluster plain --no-wait", "0 written", "warning");
    check("release status --cluster plain -n default", "1.0.0", "warning");

    let mut declined = std::process::Command::new("python3");
    declined.args(["-c", TERMINAL, "n", env!("CARGO_BIN_EXE_allot"), "release", "apply", &release, "--no-wait"]);
    let output = declined.env("HOME", env.path()).env("KUBECONFIG", env.kubeconfig()).output().expect("python3 runs");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    check("release apply PAYLOAD --dry-run", "+ Deployment.apps default/web", "Continue?");
    check("release apply PAYLOAD --no-wait", "warning: the target is the platform itself", "Continue?");
}
