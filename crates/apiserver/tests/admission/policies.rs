//! Mutating admission policies, and the access that the params of a policy require.

use allotment_apiserver::auth::UserInfo;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;

use super::{CONFIG_MAPS, GROUP, assert_fails, config_map, rule, with};
use crate::fixture::Fixture;

const PODS: &str = "/api/v1/namespaces/default/pods?dryRun=All";

async fn install(fixture: &Fixture, name: &str, resource: &str, policy: Value, binding: Value) {
    let defaults = json!({"matchConstraints": {"resourceRules": [(rule(resource))]}, "reinvocationPolicy": "Never"});
    for (plural, spec) in
        [("policies", with(defaults, policy)), ("policybindings", with(json!({"policyName": name}), binding))]
    {
        let object = json!({"metadata": {"name": name}, "spec": spec});
        fixture.create(&format!("{GROUP}/mutatingadmission{plural}"), object).await;
    }
}

fn apply(expression: &str) -> Value {
    json!({"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}})
}

fn patch(expression: &str) -> Value {
    json!({"patchType": "JSONPatch", "jsonPatch": {"expression": expression}})
}

#[tokio::test]
async fn mutations_use_params_and_variables_and_survive_a_restart() {
    let fixture = Fixture::new().await;
    fixture.create(CONFIG_MAPS, with(config_map("sidecar"), json!({"data": {"image": "proxy:1"}}))).await;
    let policy = json!({
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "variables": [
            {"name": "unused", "expression": "object.missing"},
            {"name": "image", "expression": "params.data.image"},
            {"name": "key", "expression": "'example.com/count'"}
        ],
        "mutations": [
            (apply("Object{spec: Object.spec{containers: [Object.spec.containers{name: 'proxy', image: variables.image}]}}")),
            (patch("[JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey(variables.key), \
                    value: string(size(object.spec.containers))}]")),
            (patch("[JSONPatch{op: 'test', path: '/kind', value: 'Job'}, JSONPatch{op: 'remove', path: '/spec'}]"))
        ]
    });
    install(&fixture, "p", "pods", policy, json!({"paramRef": {"name": "sidecar", "parameterNotFoundAction": "Deny"}}))
        .await;
    let fixture = fixture.restarted().await;
    fixture.wait_for("/api/v1/namespaces/default/serviceaccounts/default", |response| response.code == 200).await;
    let pod = json!({"metadata": {"name": "a", "labels": {"a": "b"}}, "spec": {"containers": [{"name": "app", "image": "i"}]}});
    let created = fixture.client("POST", PODS, &pod).await;
    assert_eq!(created.body.entry("metadata.labels", "example.com/count").unwrap_or_default(), "2", "{}", created.body);
    let containers = created.body.at(&["spec", "containers"]).and_then(Value::as_array).expect("containers");
    let sidecar = containers.iter().find(|container| container.get("image") == Some(&json!("proxy:1"))).expect("added");
    assert!(sidecar.get("imagePullPolicy").and(sidecar.get("volumeMounts")).is_some(), "not defaulted: {sidecar}");

    fixture.delete(&format!("{CONFIG_MAPS}/sidecar")).await;
    let denied = fixture.client("POST", PODS, &pod).await;
    assert_fails(&denied, 403, "policy 'p' with binding 'p' denied request: failed to configure binding: no params");
}

#[tokio::test]
async fn a_failed_mutation_follows_the_failure_policy() {
    let fixture = Fixture::new().await;
    let roles = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
    let mutations = json!({"mutations": [(apply("Object{rules: [Object.rules{verbs: ['get']}]}"))]});
    install(
        &fixture,
        "lenient",
        "clusterroles",
        with(mutations.clone(), json!({"failurePolicy": "Ignore"})),
        json!({}),
    )
    .await;
    assert_eq!(fixture.client("POST", roles, &json!({"metadata": {"name": "a"}})).await.code, 201);
    install(&fixture, "strict", "clusterroles", mutations, json!({})).await;
    let denied = fixture.client("POST", roles, &json!({"metadata": {"name": "b"}})).await;
    assert_fails(&denied, 403, "may not mutate atomic arrays, maps or structs: .rules");
}

#[tokio::test]
async fn the_author_of_a_policy_must_be_able_to_read_its_params() {
    let fixture = Fixture::new().await;
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let rules = json!([
        {"apiGroups": ["admissionregistration.k8s.io"], "resources": ["*"], "verbs": ["create"]},
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}
    ]);
    fixture.create(&format!("{rbac}/clusterroles"), json!({"metadata": {"name": "author"}, "rules": rules})).await;
    let binding = json!({
        "metadata": {"name": "author"}, "subjects": [{"kind": "User", "name": "bob"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "author"}
    });
    fixture.create(&format!("{rbac}/clusterrolebindings"), binding).await;
    let policy = |kind: &str| {
        json!({
            "paramKind": {"apiVersion": "v1", "kind": kind}, "validations": [{"expression": "true"}],
            "matchConstraints": {"resourceRules": [(rule("pods"))]}
        })
    };
    let binding = |policy: &str| {
        let reference = json!({"name": "a", "namespace": "default", "parameterNotFoundAction": "Deny"});
        json!({"policyName": policy, "validationActions": ["Deny"], "paramRef": reference})
    };
    for (plural, spec, code) in [
        ("policies", policy("Secret"), 422),
        ("policies", policy("ConfigMap"), 201),
        ("policybindings", binding("not-yet-created"), 422),
        ("policybindings", binding("a"), 201),
    ] {
        let object = json!({"metadata": {"name": "a"}, "spec": spec});
        let mut request = fixture.request("POST", &format!("{GROUP}/validatingadmission{plural}"), &object);
        request.extensions_mut().insert(UserInfo { name: "bob".to_owned(), ..UserInfo::default() });
        let response = fixture.execute(request).await;
        assert_eq!(response.code, code, "{object}: {}", response.body);
    }
}

#[tokio::test]
async fn policies_apply_to_webhook_configurations_but_not_to_policies() {
    let fixture = Fixture::new().await;
    let policies = format!("{GROUP}/validatingadmissionpolicies");
    let validations = json!([{"expression": "false", "message": "refused", "reason": "Forbidden"}]);
    let spec = json!({"matchConstraints": {"resourceRules": [(rule("*"))]}, "validations": validations});
    fixture.create(&policies, json!({"metadata": {"name": "all"}, "spec": spec})).await;
    let binding = json!({"metadata": {"name": "all"}, "spec": {"policyName": "all", "validationActions": ["Deny"]}});
    fixture.create(&format!("{GROUP}/validatingadmissionpolicybindings"), binding).await;
    for phase in ["mutating", "validating"] {
        let path = format!("{GROUP}/{phase}webhookconfigurations");
        assert_fails(&fixture.client("POST", &path, &json!({"metadata": {"name": "c"}})).await, 403, "refused");
    }
    assert_eq!(fixture.client("DELETE", &format!("{policies}/all"), &Value::Null).await.code, 200);
}
