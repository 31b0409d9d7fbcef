//! Verifies that data, kubeconfigs, scripts and Rust programs from version 0.1 keep working.

mod fixture;
mod rust_api;
mod superset;

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, ResourceExt as _};
use serde_json::Value;

use crate::fixture::Fixture;
use crate::superset::check_superset;

#[test]
fn store_opens_with_every_object() {
    let output = Fixture::new().run("store check --data-dir data -o json");
    let report: Value = serde_json::from_slice(&output.stdout).expect("a JSON report");
    assert_eq!([&report["objects"], &report["tenants"], &report["revision"]], [516, 3, 158]);
    assert_eq!(report["folder"], "data/store");
}

#[tokio::test]
async fn kubeconfigs_keep_exactly_their_access() {
    let fixture = Fixture::start().await;
    for (kubeconfig, namespace, author) in
        [("build", "default", "build"), ("shop", "shop-web", "shop"), ("token", "shop-web", "shop")]
    {
        let client = fixture.client(kubeconfig).await;
        let hello = Api::<ConfigMap>::namespaced(client.clone(), namespace).get("hello").await.expect(kubeconfig);
        assert_eq!(hello.data.expect("the ConfigMap has data")["from"], author);
        let denied = Api::<ConfigMap>::namespaced(client, "kube-system").get("hello").await;
        assert!(matches!(&denied, Err(kube::Error::Api(status)) if status.code == 403), "{kubeconfig}: {denied:?}");
    }
}

#[tokio::test]
async fn routes_serve_the_recorded_resources_and_objects() {
    let fixture = Fixture::start().await;
    let client = fixture.client("admin").await;
    for route in json_lines(include_str!("v0.1/routes.jsonl")) {
        let path = route["path"].as_str().expect("a path");
        let request = http::Request::get(path).body(Vec::new()).expect("a valid request");
        let body = client.request_text(request).await.expect(path);
        if let Some(recorded) = route.get("body") {
            assert_eq!(check_superset(recorded, &serde_json::from_str(&body).expect(path)), Ok(()), "{path}");
        }
    }
}

#[tokio::test]
async fn commands_keep_their_exit_codes_and_json_output() {
    let fixture = Fixture::start().await;
    for mut case in json_lines(include_str!("v0.1/commands.jsonl")) {
        if case["command"] == "version -o json" {
            case["stdout"]["version"] = env!("CARGO_PKG_VERSION").into();
        }
        let command = case["command"].as_str().expect("a command");
        let output = fixture.run(command);
        assert_eq!(output.status.code().map(i64::from), case["exitCode"].as_i64(), "allot {command}: {output:?}");
        if let Some(recorded) = case.get("stdout") {
            let current = serde_json::from_slice(&output.stdout).expect(command);
            assert_eq!(check_superset(recorded, &current), Ok(()), "allot {command}");
        }
    }
}

/// Version 0.1 replaces CRDs that have its own version. After a rollback, that would prune `requesterGroups`.
#[tokio::test]
async fn upgraded_crds_are_marked_as_newer() {
    let fixture = Fixture::start().await;
    let crds = Api::<CustomResourceDefinition>::all(fixture.client("admin").await);
    let crd = crds.get_metadata("purposes.cluster.openmcp.cloud").await.expect("the CRD");
    let version = &crd.annotations()["cluster.openmcp.cloud/installed-by"];
    assert!(version == env!("CARGO_PKG_VERSION") && version != "0.1.0", "{version}");
}

#[test]
fn sample_deployment_names_this_version() {
    let deployment = include_str!("../../../../deploy/controllers/deployment.yaml");
    assert!(deployment.contains(concat!("image: allot:", env!("CARGO_PKG_VERSION"), "\n")));
}

#[test]
fn commands_keep_their_flags() {
    let fixture = Fixture::new();
    for line in include_str!("v0.1/flags.txt").lines() {
        let (command, flags) = line.split_once(':').expect("a command and its flags");
        let help = String::from_utf8(fixture.run(&format!("{command} -h")).stdout).expect("UTF-8");
        let options = help.lines().filter(|line| line.trim_start().starts_with('-'));
        let declared: Vec<&str> = options.flat_map(|line| line.trim_start().split([' ', ',', '[']).take(3)).collect();
        for flag in flags.split_whitespace() {
            assert!(declared.contains(&flag), "allot {command} lost {flag}:\n{help}");
        }
    }
}

fn json_lines(text: &str) -> impl Iterator<Item = Value> {
    text.lines().map(|line| serde_json::from_str(line).expect("a JSON line"))
}
