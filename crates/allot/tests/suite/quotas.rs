//! Storage quotas of the tenants of a shared cluster: the flags, the Purpose's override and `allot top`.

use std::time::Duration;

use allotment_api::requests::{AccessRequest, Purpose};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::harness::{
    Server, TIMEOUT, TestEnv, client, code, create_namespace, kube_apiserver_in_soak, retry_forbidden, run,
    wait_for_deletion,
};
use crate::prefixes::{grant_rule, request_shared};

/// Creates a ConfigMap of about 10 kB.
pub(crate) async fn add(maps: &Api<ConfigMap>) -> kube::Result<ConfigMap> {
    let map = json!({"metadata": {"generateName": "m-"}, "data": {"text": "x".repeat(10_000)}});
    maps.create(&PostParams::default(), &serde_json::from_value(map).expect("a ConfigMap")).await
}

/// Creates ConfigMaps until one is forbidden, and returns that message.
pub(crate) async fn fill(maps: &Api<ConfigMap>) -> String {
    for _ in 0..100 {
        match add(maps).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.code == 403 => return status.message,
            Err(error) => panic!("{error}"),
        }
    }
    panic!("the quota was not enforced");
}

#[tokio::test]
async fn full_tenant_blocks_neither_its_neighbor_nor_revocation() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    assert_eq!(run(&env, &["up", "--tenant-max-bytes", "0"]).status.code(), Some(64));
    let _server = Server::start_with(&env, &["--tenant-max-bytes", "50k", "--tenant-max-objects", "12"]).await;
    let admin = client(&env.kubeconfig()).await;
    let purposes = Api::<Purpose>::all(admin.clone());
    let set = async |spec: Value| {
        code(purposes.patch("workload", &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await)
    };
    assert_eq!(set(json!({"tenantMaxBytes": "-1Mi"})).await, 422);
    assert_eq!(set(json!({"permissionCeiling": null})).await, 200);
    create_namespace(&admin, "team").await;
    let tenant = async |name: &str| {
        request_shared(&admin, name, &format!("{name}-")).await;
        let rule = json!({"apiGroups": [""], "resources": ["namespaces", "configmaps"], "verbs": ["*"]});
        let client = grant_rule(&admin, "team", name, &json!({"requestRef": {"name": name}}), &rule).await;
        create_namespace(&client, &format!("{name}-app")).await;
        Api::<ConfigMap>::namespaced(client, &format!("{name}-app"))
    };

    let full = tenant("full").await;
    let message = fill(&full).await;
    assert!(message.contains("\"full-\"") && message.contains("limit of 50000 bytes"), "{message}");
    assert_eq!(code(add(&tenant("quiet").await).await), 200);
    let outside = fill(&Api::namespaced(full.clone().into_client(), "default")).await;
    assert!(outside.contains("outside its tenants' prefixes"), "{outside}");

    assert_eq!(set(json!({"tenantMaxBytes": "1Mi"})).await, 200);
    retry_forbidden(|| add(&full)).await;
    let message = fill(&full).await;
    assert!(message.contains("12 of its limit of 12 objects"), "{message}");

    let started = tokio::time::Instant::now();
    loop {
        let output = run(&env, &["top", "storage", "-n", "team", "-o", "json"]);
        assert_eq!(String::from_utf8_lossy(&output.stderr), "");
        let top: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let first = &top["storage"]["items"][0];
        if first["request"] == "team/full" && first["objects"] == 12 && first["maxBytes"] == 1 << 20 {
            break;
        }
        assert!(started.elapsed() < TIMEOUT, "{top}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }

    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    access.delete("full", &DeleteParams::default()).await.expect("the AccessRequest exists");
    wait_for_deletion(&access, "full").await;
    assert_eq!(code(Api::<Namespace>::all(full.into_client()).get("full-app").await), 401);
}
