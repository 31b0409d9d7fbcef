//! Compares a running platform's responses with the recorded routes, objects and access.

use std::collections::{BTreeMap, BTreeSet};

use allotment_testutil::polling::eventually;
use k8s_openapi::api::authorization::v1::SelfSubjectRulesReview;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::corrections::{
    correct_cluster_health, correct_etcd_versions, ignore_instance, narrow_onboarding, remove_compute_trait,
};
use crate::fixture::Fixture;
use crate::superset::check_superset;

/// Asserts that every route in `file` serves its recorded content.
pub(crate) async fn assert_routes(fixture: &Fixture, file: &str) {
    let mut routes = fixture.json_lines(file);
    routes.iter_mut().for_each(remove_cluster_findings);
    routes.iter_mut().for_each(correct_etcd_versions);
    routes.iter_mut().for_each(correct_cluster_health);
    routes.iter_mut().for_each(remove_compute_trait);
    routes.iter_mut().for_each(ignore_instance);
    routes.iter_mut().for_each(narrow_onboarding);
    let clients = clients(fixture, &routes).await;
    for route in &routes {
        // A controller may report another status for a moment after it starts.
        eventually(async || check_response(&clients[kubeconfig(route)], route).await).await;
    }
}

/// Removes the findings about Clusters from recorded ClusterRequests. Since version 0.3, a status only counts most of
/// them, because they name other teams' Clusters. `commands.jsonl` checks that administrators still get them all.
fn remove_cluster_findings(route: &mut Value) {
    let items = route.pointer_mut("/body/items").and_then(Value::as_array_mut).into_iter().flatten();
    for findings in items.filter_map(|item| item.pointer_mut("/status/findings")?.as_array_mut()) {
        findings.retain(|finding| finding.get("cluster").is_none());
    }
}

/// Asserts that the kubeconfigs in `access.jsonl` get their recorded responses, and have exactly their recorded rules.
pub(crate) async fn assert_access(fixture: &Fixture) {
    let cases = fixture.json_lines("access.jsonl");
    let clients = clients(fixture, &cases).await;
    for case in &cases {
        let (name, namespace) = (kubeconfig(case), &case["namespace"]);
        let Some(recorded) = case["rules"].as_array() else {
            assert_eq!(check_response(&clients[name], case).await, Ok(()));
            continue;
        };
        let (recorded, current) = (permissions(recorded), permissions(&rules(&clients[name], namespace).await));
        let (lost, gained): (Vec<_>, Vec<_>) =
            (recorded.difference(&current).collect(), current.difference(&recorded).collect());
        assert!(recorded == current, "{name}.kubeconfig in {namespace} lost {lost:?} and gained {gained:?}");
    }
}

fn kubeconfig(case: &Value) -> &str {
    case["kubeconfig"].as_str().unwrap_or("admin")
}

async fn clients<'a>(fixture: &Fixture, cases: &'a [Value]) -> BTreeMap<&'a str, Client> {
    let mut clients = BTreeMap::new();
    for name in cases.iter().map(kubeconfig).collect::<BTreeSet<_>>() {
        clients.insert(name, fixture.client(name).await);
    }
    clients
}

/// Gets the case's `path`. The response must be an error with its `code`, or else a success that contains its `body`.
pub(crate) async fn check_response(client: &Client, case: &Value) -> Result<(), String> {
    let path = case["path"].as_str().expect("a path");
    let request = http::Request::get(path).body(Vec::new()).expect("a valid request");
    let result = match (client.request_text(request).await, case.get("code")) {
        (Ok(body), None) => case
            .get("body")
            .map_or(Ok(()), |recorded| check_superset(recorded, &serde_json::from_str(&body).expect(path))),
        (Err(kube::Error::Api(status)), Some(code)) if *code == status.code => Ok(()),
        (response, _) => Err(format!("unexpected response {response:?}")),
    };
    result.map_err(|error| format!("{path} with {}.kubeconfig: {error}", kubeconfig(case)))
}

/// Returns the client's resource and non-resource rules in a namespace.
async fn rules(client: &Client, namespace: &Value) -> Vec<Value> {
    let review = serde_json::from_value(json!({"metadata": {}, "spec": {"namespace": namespace}})).expect("a review");
    let api = Api::<SelfSubjectRulesReview>::all(client.clone());
    let status = api.create(&PostParams::default(), &review).await.expect("review the rules").status.expect("a status");
    let status = serde_json::to_value(status).expect("a status serializes");
    ["resourceRules", "nonResourceRules"]
        .iter()
        .filter_map(|field| status[field].as_array())
        .flatten()
        .cloned()
        .collect()
}

/// Expands rules into single permissions, so that their order and grouping do not matter.
fn permissions(rules: &[Value]) -> BTreeSet<String> {
    let expand = |rule: &Value| {
        let fields = ["verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs"];
        let lists = fields.iter().filter_map(|field| rule[field].as_array()).filter(|list| !list.is_empty());
        lists.fold(vec![String::new()], |prefixes, list| {
            prefixes.iter().flat_map(|prefix| list.iter().map(move |item| format!("{prefix}{item} "))).collect()
        })
    };
    rules.iter().flat_map(expand).collect()
}
