//! The rules of the ClusterRoles that the platform installs cannot be replaced.

use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::harness::{Server, TestEnv, client, create, kube_apiserver_in_soak};

#[tokio::test]
async fn replacing_the_rules_is_rejected_with_the_correct_ones() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let (roles, params) = (Api::<ClusterRole>::all(client(&env.kubeconfig()).await), PatchParams::default());
    let rules = json!([{"apiGroups": [""], "resources": ["privatecloudprofile"], "verbs": ["modify-spec-kubernetes"]}]);
    for (name, correct) in [
        ("privatecloudprofile-modify-special-fields", "privatecloudprofiles"),
        ("allotment:requests-edit", "clusterrequests"),
    ] {
        for patch in [json!({"rules": rules}), json!({"aggregationRule": {"clusterRoleSelectors": [{}]}})] {
            let error = roles.patch(name, &params, &Patch::Merge(patch)).await.expect_err("a denial").to_string();
            assert!(error.contains("its rules must be") && error.contains(correct), "{error}");
        }
        let label = Patch::Merge(json!({"metadata": {"labels": {"team": "a"}}}));
        roles.patch(name, &params, &label).await.expect("metadata can change");
    }
    create(&roles, json!({"metadata": {"name": "own"}, "rules": rules})).await;

    let annotations = json!({"cluster.openmcp.cloud/installed-by": "999.0.0"});
    let upgrade = Patch::Merge(json!({"metadata": {"annotations": annotations}, "rules": rules}));
    roles.patch("allotment:requests-edit", &params, &upgrade).await.expect("another version has other rules");
}
