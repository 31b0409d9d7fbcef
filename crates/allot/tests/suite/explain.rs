//! `allot catalog` and `allot explain` against a server, as an admin and as restricted users.

use std::path::PathBuf;

use allotment_api::catalog::{CloudProfile, PrivateCloudProfile, Shoot};
use allotment_machinery::yaml;
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::Api;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams, ResourceExt};
use kube::config::Kubeconfig;
use serde_json::Value;

use crate::harness::{Server, TestEnv, allot, client, create_namespace, embedded_only, wait_for};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/catalog/");

/// Applies an example file.
async fn apply(admin: &kube::Client, name: &str) {
    let text = std::fs::read_to_string(format!("{EXAMPLES}{name}")).expect("an example");
    for document in yaml::parse_stream(&text).expect("YAML") {
        let object: DynamicObject = serde_json::from_slice(&document.value.to_vec()).expect("an object");
        let types = object.types.clone().expect("a kind");
        let (group, version) = types.api_version.split_once('/').expect("a group");
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &types.kind));
        let api: Api<DynamicObject> = match object.namespace() {
            Some(namespace) => Api::namespaced_with(admin.clone(), &namespace, &kind),
            None => Api::all_with(admin.clone(), &kind),
        };
        let params = PatchParams::apply("test");
        api.patch(&object.name_any(), &params, &Patch::Apply(&object)).await.expect("the write succeeds");
    }
}

/// Writes a kubeconfig that impersonates `user`, and returns its path.
fn acting_as(env: &TestEnv, user: &str) -> PathBuf {
    let text = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let mut kubeconfig = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    for auth in kubeconfig.auth_infos.iter_mut().filter_map(|user| user.auth_info.as_mut()) {
        auth.impersonate = Some(user.to_owned());
    }
    let path = env.path().join(format!("{user}.kubeconfig"));
    std::fs::write(&path, serde_json::to_string(&kubeconfig).expect("JSON")).expect("a file is written");
    path
}

/// Runs a command and returns its exit code, stdout and stderr.
fn run(env: &TestEnv, kubeconfig: &PathBuf, arguments: &[&str]) -> (Option<i32>, String, String) {
    let output = allot(env).args(arguments).env("KUBECONFIG", kubeconfig).output().expect("the command runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

#[tokio::test]
async fn explains_visible_profiles_and_shoots() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team-green").await;
    for name in ["roles.yaml", "central.yaml", "longer.yaml", "shoot.yaml"] {
        apply(&admin, name).await;
    }
    let (admin_config, ada, guest) = (env.kubeconfig(), acting_as(&env, "ada"), acting_as(&env, "guest"));

    let (code, out, err) = run(&env, &admin_config, &["catalog", "diff", "own", "-n", "team-green", "--exit-code"]);
    assert_eq!(code, Some(1), "{err}");
    assert!(out.contains("\n+ spec.machineTypes[m5.xlarge]\n") && err.is_empty(), "{out}{err}");

    let (code, out, err) = run(&env, &admin_config, &["explain", "cloudprofile", "central", "-o", "json"]);
    let report: Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!((code, err.as_str()), (Some(0), ""));
    assert_eq!(report["privateCloudProfiles"], serde_json::json!(["team-green/own"]));
    assert_eq!(report["shoots"], serde_json::json!(["team-green/shop"]));

    // A team member can see only their namespace, and gets a hint to pass -n.
    let (code, _, err) = run(&env, &ada, &["explain", "cloudprofile", "central"]);
    assert_eq!(code, Some(0), "{err}");
    assert_eq!(err.matches("; select one of your namespaces with -n").count(), 2, "{err}");
    let (code, out, err) = run(&env, &ada, &["explain", "cloudprofile", "central", "-n", "team-green"]);
    assert_eq!((code, err.as_str()), (Some(0), ""), "{out}");
    assert!(out.contains("1 private profile (team-green/own) in namespace team-green"), "{out}");
    let (code, out, err) = run(&env, &ada, &["explain", "shoot", "shop", "-n", "team-green", "-o", "json"]);
    let report: Value = serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}: {out}{err}"));
    assert_eq!((code, &report["summary"]), (Some(0), &"all that it uses is given".into()));
    assert_eq!(
        (&report["couldChangeTo"][0]["name"], &report["couldChangeTo"][0]["allowed"]),
        (&"own".into(), &true.into())
    );
    let days = ["catalog", "expiring", "--within", "40000d", "-n", "team-green", "-o", "json"];
    let (code, out, err) = run(&env, &ada, &days);
    let report: Value = serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}: {out}{err}"));
    assert_eq!((code, &report["versions"][0]["shoots"][0]), (Some(0), &"team-green/shop".into()));

    // A user without roles can see only CloudProfiles.
    let (code, out, err) = run(&env, &guest, &["explain", "cloudprofile", "central", "-n", "team-green"]);
    assert_eq!(code, Some(0), "{err}");
    assert!(out.contains("children   not visible") && !out.contains("team-green/"), "{out}");
    let (code, out, _) = run(&env, &guest, &["explain", "shoot", "shop", "-n", "team-green"]);
    assert_eq!((code, out.as_str()), (Some(1), ""));
}

#[tokio::test]
async fn forbidden_lists_are_not_reported_as_empty() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team-green").await;
    for name in ["roles.yaml", "central.yaml", "longer.yaml", "shoot.yaml"] {
        apply(&admin, name).await;
    }
    let (ada, guest) = (acting_as(&env, "ada"), acting_as(&env, "guest"));
    wait_for(&Api::<CloudProfile>::all(admin.clone()), "central", |profile| {
        profile
            .status
            .iter()
            .flat_map(|status| &status.conditions)
            .any(|condition| condition.message.starts_with("1 private profiles, 1 Shoots"))
    })
    .await;
    let (_, out, _) = run(&env, &guest, &["explain", "cloudprofile", "central"]);
    assert!(
        out.contains("deletion   would wait for dependents that you cannot see: 1 private profiles, 1 Shoots"),
        "{out}"
    );
    let (_, out, _) = run(&env, &guest, &["explain", "cloudprofile", "central", "-o", "json"]);
    let report: Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!((&report["deletionWaitsFor"], report.get("unseen").is_some()), (&Value::Null, true), "{report}");
    let near = ["catalog", "expiring", "--within", "1h"];
    let (code, out, err) = run(&env, &guest, &near);
    assert_eq!((code, out.as_str()), (Some(0), ""), "{err}");
    assert!(err.contains("no visible versions expire before"), "{err}");

    // Expiry dates are unknown without access to CloudProfiles.
    let bindings = Api::<ClusterRoleBinding>::all(admin.clone());
    bindings.delete("allotment:cloudprofiles-view", &DeleteParams::default()).await.expect("the write succeeds");
    let forbidden = async {
        while run(&env, &ada, &["explain", "cloudprofile", "central"]).0 == Some(0) {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(crate::harness::TIMEOUT, forbidden).await.expect("the permissions are revoked");
    let (code, out, err) = run(&env, &ada, &[near.as_slice(), &["-n", "team-green"]].concat());
    assert_eq!((code, out.as_str()), (Some(1), ""), "{err}");
    assert!(err.starts_with("error: cannot list cloudprofiles: "), "{err}");
    assert!(err.contains("CloudProfiles are required to determine expiry dates"), "{err}");
    assert!(!err.contains("not found") && !err.contains("versions expire"), "{err}");
}

#[tokio::test]
async fn explain_shoot_reports_terminating_or_missing_profile() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team-green").await;
    for name in ["central.yaml", "longer.yaml", "shoot.yaml"] {
        apply(&admin, name).await;
    }
    let kubeconfig = env.kubeconfig();
    let (code, out, err) = run(&env, &kubeconfig, &["catalog", "diff", "own", "none", "-n", "team-green"]);
    assert_eq!(code, Some(1), "{out}");
    assert!(out.contains("+++ PrivateCloudProfile team-green/own\n"), "the existing profile is missing: {out}");
    assert!(err.contains("PrivateCloudProfile team-green/none: "), "{err}");

    let with_profile = |profile: &str| {
        let spec = serde_json::json!({"cloudProfile": {"kind": "PrivateCloudProfile", "name": profile}});
        serde_json::json!({"spec": spec})
    };
    let shoots = Api::<Shoot>::namespaced(admin.clone(), "team-green");
    let patch = Patch::Merge(with_profile("own"));
    shoots.patch("shop", &PatchParams::default(), &patch).await.expect("patch succeeds");
    let private = Api::<PrivateCloudProfile>::namespaced(admin.clone(), "team-green");
    private.delete("own", &DeleteParams::default()).await.expect("delete succeeds");
    let explain = |profile: &str| {
        let text = std::fs::read_to_string(format!("{EXAMPLES}shoot.yaml")).expect("an example");
        let mut value: Value =
            serde_json::from_slice(&yaml::parse_stream(&text).expect("YAML")[0].value.to_vec()).expect("JSON");
        value["spec"]["cloudProfile"] = with_profile(profile)["spec"]["cloudProfile"].clone();
        value["metadata"]["name"] = "another".into();
        let file = env.path().join("another.json");
        std::fs::write(&file, value.to_string()).expect("a file is written");
        let (code, out, err) = run(&env, &kubeconfig, &["explain", "shoot", "-f", file.to_str().expect("a path")]);
        assert_eq!(code, Some(0), "{err}");
        // A List that contains only the Shoot gives the same result.
        let lists = [
            serde_json::json!({"apiVersion": "v1", "kind": "List", "items": [value]}),
            serde_json::json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "ShootList",
                "items": [{"metadata": value["metadata"], "spec": value["spec"]}]}),
        ];
        for list in lists {
            std::fs::write(&file, list.to_string()).expect("a file is written");
            let listed = run(&env, &kubeconfig, &["explain", "shoot", "-f", file.to_str().expect("a path")]);
            assert_eq!((listed.0, &listed.1), (Some(0), &out), "{}", listed.2);
        }
        out
    };
    let out = explain("own");
    let rejected = "verdict    would be rejected: PrivateCloudProfile \"own\" is being deleted: choose another profile";
    assert!(out.contains(rejected), "{out}");
    let out = explain("none");
    assert!(out.contains("verdict    would be rejected: PrivateCloudProfile team-green/none does not exist"), "{out}");
    let (_, out, _) = run(&env, &kubeconfig, &["explain", "shoot", "shop", "-n", "team-green"]);
    assert!(out.contains("deletion   its profile is being deleted and is waiting for this Shoot"), "{out}");
}

#[tokio::test]
async fn profiles_in_files_override_the_server() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team-green").await;
    for name in ["central.yaml", "longer.yaml"] {
        apply(&admin, name).await;
    }
    let example = |name: &str| -> Value {
        let text = std::fs::read_to_string(format!("{EXAMPLES}{name}")).expect("an example");
        serde_json::from_slice(&yaml::parse_stream(&text).expect("YAML")[0].value.to_vec()).expect("JSON")
    };
    let write = |name: &str, value: &Value| {
        let file = env.path().join(name);
        std::fs::write(&file, value.to_string()).expect("a file is written");
        file.to_str().expect("a path").to_owned()
    };
    let kubeconfig = env.kubeconfig();
    let explain = |files: &[&String]| {
        let arguments = ["explain", "shoot"].into_iter().chain(files.iter().flat_map(|file| ["-f", file.as_str()]));
        run(&env, &kubeconfig, &arguments.collect::<Vec<_>>())
    };
    let check = |files: &[&String], expect: &str| {
        let (code, out, err) = explain(files);
        assert!(code == Some(0) && out.contains(&format!("verdict    {expect}")), "{expect}: {out}{err}");
    };
    let machine = serde_json::json!([{"name": "m9.large", "cpu": "4", "gpu": "0", "memory": "8Gi"}]);
    let mut shoot = example("shoot.yaml");
    shoot["spec"]["cloudProfile"] = serde_json::json!({"kind": "PrivateCloudProfile", "name": "own"});
    shoot["spec"]["provider"]["workers"][0]["machine"]["type"] = "m9.large".into();
    let (rejected, accepted) =
        ("would be rejected: the profile does not support 1 setting", "the profile supports all settings");
    let shoot_file = write("shoot.json", &shoot);
    check(&[&shoot_file], rejected);

    let mut private = example("longer.yaml");
    private["spec"]["machineTypes"] = machine.clone();
    // Server-set fields in an exported file are ignored.
    private["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    private["status"] = serde_json::json!({"cloudProfile": 1});
    let private_file = write("own.json", &private);
    check(&[&shoot_file, &private_file], accepted);
    private["metadata"].as_object_mut().expect("an object").remove("namespace");
    check(&[&shoot_file, &write("here.json", &private)], accepted);
    private["metadata"]["namespace"] = "team-blue".into();
    check(&[&shoot_file, &write("elsewhere.json", &private)], rejected);

    // The parent can also come from a file, and all objects can be in one List.
    let mut central = example("central.yaml");
    central["spec"]["machineTypes"] = machine;
    check(&[&write("central.json", &central), &shoot_file], accepted);
    shoot["spec"]["cloudProfile"]["name"] = "new".into();
    (private["metadata"]["name"], private["metadata"]["namespace"]) = ("new".into(), "team-green".into());
    private["spec"].as_object_mut().expect("an object").remove("machineTypes");
    let list = serde_json::json!({"apiVersion": "v1", "kind": "List", "items": [shoot, private, central]});
    check(&[&write("all.json", &list)], accepted);

    // A large file is read to its end, including a NamespacedCloudProfile and a malformed date.
    shoot["spec"]["cloudProfile"]["kind"] = "NamespacedCloudProfile".into();
    private["kind"] = "NamespacedCloudProfile".into();
    central["spec"]["kubernetes"]["versions"][2]["expirationDate"] = "2098-01-1T00:00:00Z".into();
    let padding = "# padding\n".repeat(512 * 1024);
    let large = env.path().join("large.yaml").to_str().expect("a path").to_owned();
    std::fs::write(&large, format!("{shoot}\n---\n{padding}---\n{private}\n---\n{central}\n"))
        .expect("a file is written");
    check(&[&large], accepted);
    let (_, out, err) = explain(&[&large]);
    assert!(
        out.contains("CloudProfile: 2098-01-01T00:00:00Z") && err.contains("use \"2098-01-01T00:00:00Z\""),
        "{out}{err}"
    );
    assert!(out.contains("profile    NamespacedCloudProfile new"), "{out}");

    let (code, _, err) = explain(&[&shoot_file, &private_file, &private_file]);
    let twice = "PrivateCloudProfile team-green/own is defined more than once: remove the duplicate";
    assert!(code == Some(1) && err.contains(twice), "{err}");
    let (code, _, err) = explain(&[&private_file]);
    assert!(code == Some(1) && err.contains("own.json contains no Shoot"), "{err}");
}

#[tokio::test]
async fn lint_fetches_parents_from_the_server() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let kubeconfig = env.kubeconfig();
    let file = format!("{EXAMPLES}longer.yaml");
    let lint = |more: &[&str]| run(&env, &kubeconfig, &[&["catalog", "lint", file.as_str()], more].concat());
    let (code, out, _) = lint(&["--server"]);
    let missing = "CloudProfile \"central\" is neither in the files nor on the server: create it, or add its file";
    assert!(code == Some(1) && out.contains(missing), "{code:?} {out}");
    apply(&admin, "central.yaml").await;
    let (code, out, err) = lint(&["--server"]);
    assert_eq!((code, out.as_str()), (Some(0), ""), "{err}");
    let (code, out, _) = lint(&[]);
    assert!(code == Some(1) && out.contains("is in none of the files: add its file"), "{code:?} {out}");
    // Invalid parent names are reported along with the other errors.
    let invalid = env.path().join("odd.yaml");
    let manifest = |name: &str, parent: &str| {
        format!(
            "---\n{{apiVersion: core.gardener.cloud/v1beta1, kind: PrivateCloudProfile, metadata: {{name: {name}, namespace: team}}, \
             spec: {{parent: '{parent}'}}}}\n"
        )
    };
    let text =
        [manifest("one", "a b"), manifest("two", "../../../api/v1/namespaces"), manifest("three", "none")].concat();
    std::fs::write(&invalid, text).expect("a file is written");
    let invalid = invalid.to_str().expect("a path");
    let (code, out, err) = run(&env, &kubeconfig, &["catalog", "lint", "--server", &file, invalid]);
    assert_eq!((code, out.lines().count()), (Some(1), 3), "{out} {err}");
    for parent in ["a b", "../../../api/v1/namespaces"] {
        let message = format!("spec.parent: Invalid value: {parent:?}: a lowercase RFC 1123 subdomain");
        assert!(out.contains(&message), "{message:?} is not in {out}");
    }
    let nowhere = env.path().join("nowhere");
    let (code, out, err) = run(&env, &nowhere, &["catalog", "lint", "--server", &file]);
    assert_eq!((code, out.as_str()), (Some(2), ""), "{err}");
}
