//! Cases that the golden recordings of this group do not cover.

use allotment_machinery::json;

use super::*;
use crate::builtin::rules::testing::check;

#[test]
fn validates_webhook_targets_rules_and_conditions() {
    let webhook = |client: Value, resources: Value, condition: &str| {
        json!({"webhooks": [{
            "name": "a.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"], "clientConfig": client,
            "rules": [{"operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": resources}],
            "matchConditions": [{"name": "c", "expression": condition}]
        }]})
    };
    let valid = webhook(json!({"url": "https://[::1]:8443/a"}), json!(["*", "pods/*"]), "request.namespace in ['a']");
    check(&VALIDATING_WEBHOOKS, None, valid, &[]);
    check(
        &MUTATING_WEBHOOKS,
        None,
        webhook(json!({"url": "https://me@example.com/?a"}), json!(["pods/*", "pods/log"]), "request.name"),
        &[
            "webhooks[0].rules[0].resources[1]: Invalid value: \"pods/log\": if 'pods/*' is present, must not specify pods/log",
            "webhooks[0].clientConfig.url: Invalid value: \"me\": user information is not permitted in the URL",
            "webhooks[0].clientConfig.url: Invalid value: \"a\": query parameters are not permitted in the URL",
            "webhooks[0].matchConditions[0].expression: Invalid value: \"request.name\": must evaluate to bool but got string",
        ],
    );
    check(
        &MUTATING_WEBHOOKS,
        None,
        webhook(json!({"service": {"name": "s", "path": "/a//"}}), json!(["pods"]), "true"),
        &[
            "webhooks[0].clientConfig.service.namespace: Required value",
            "webhooks[0].clientConfig.service.path: Invalid value: \"/a//\": segment[1] may not be empty",
        ],
    );
}

#[test]
fn validates_mutations() {
    let policy = json!({"spec": {
        "matchConstraints": {"resourceRules": [
            {"operations": ["DELETE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}
        ]},
        "variables": [{"name": "key", "expression": "'/a'"}],
        "mutations": [
            {"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'remove', path: variables.key}]"}},
            {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": "variables.key"}},
            {"patchType": "JSONPatch"}
        ]
    }});
    check(
        &MUTATING_POLICY,
        None,
        policy,
        &[
            "spec.matchConstraints.resourceRules.operations: Unsupported value: \"DELETE\": supported values: \"*\", \"CONNECT\", \"CREATE\", \"UPDATE\"",
            "spec.mutations[1].applyConfiguration.expression: Invalid value: \"variables.key\": must evaluate to Object but got string",
            "spec.mutations[2].jsonPatch: Required value: must be specified when patchType is JSONPatch",
            "spec.reinvocationPolicy: Required value",
        ],
    );
}

#[test]
fn only_new_expressions_get_the_strict_checks() {
    let policy = |expressions: &[&str]| {
        let validations: Vec<Value> = expressions.iter().map(|source| json!({"expression": (*source)})).collect();
        let rule = json!({"operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]});
        json!({"spec": {"matchConstraints": {"resourceRules": [rule]}, "validations": validations}})
    };
    let error = "spec.validations[0].expression: Invalid value: \"object.new\": must evaluate to bool but got dyn";
    check(&VALIDATING_POLICY, None, policy(&["object.new"]), &[error]);
    let all = ["object.new", "object.old", "true || '%d'.format(['a']) == ''"];
    check(&VALIDATING_POLICY, Some(policy(&all[1..])), policy(&all), &[error]);
}
