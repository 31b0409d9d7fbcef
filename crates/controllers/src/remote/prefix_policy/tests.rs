//! Tests of the name prefix policy against mock API servers.

use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest};
use allotment_core::access::prefix_policy::MAX_IDENTITIES_PER_TENANT;
use allotment_framework::{FailureSignal, fixed_env};
use http::{Method, Request, Response};
use kube::client::Body;
use tower::service_fn;

use super::*;
use crate::requests::cache::State;

/// Returns a mock server with a fixed response, and the log of its request methods.
fn server(code: u16, body: Value) -> (Client, Arc<Mutex<Vec<Method>>>) {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let log = requests.clone();
    let service = service_fn(move |request: Request<Body>| {
        locked(&log).push(request.method().clone());
        let response = Response::builder().status(code).body(Body::from(body.to_string().into_bytes()));
        async move { Ok::<_, std::io::Error>(response.expect("a response")) }
    });
    (Client::new(service, "default"), requests)
}

#[tokio::test]
async fn writes_only_while_leader() {
    let policy = |stamp: &str, holder: &str| {
        let [policy, _] = Policy { table: &Table::default(), stamp, holder }.objects();
        let mut policy = policy;
        policy["metadata"]["resourceVersion"] = json!("7");
        policy["metadata"]["uid"] = json!("u");
        policy
    };
    let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview",
        "metadata": {}, "spec": {}, "status": {"allowed": true}});
    let forbidden = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 403, "reason": "Forbidden",
        "message": "leadership was lost"});
    for (existing, code, response, expected) in [
        (Some(policy("a", "me")), 403, &forbidden, Some(vec![])),
        (Some(policy("b", "me")), 403, &forbidden, None),
        // A new leader rewrites the policy once.
        (Some(policy("a", "before")), 403, &forbidden, None),
        (Some(policy("a", "before")), 201, &review, Some(vec![Method::PATCH])),
        (Some(policy("b", "me")), 201, &review, Some(vec![Method::PATCH])),
        (None, 403, &forbidden, None),
        (None, 201, &review, Some(vec![Method::POST])),
    ] {
        let (platform, _) = server(code, response.clone());
        let (admin, requests) = server(200, policy("a", "me"));
        let writer = FencedWriter { platform, holder: OnceLock::new() };
        let policies = dynamic_api::<ValidatingAdmissionPolicy>(&admin);
        let object = existing.clone().map(|existing| serde_json::from_value(existing).expect("an object"));
        let [desired, _] = Policy { table: &Table::default(), stamp: "a", holder: "me" }.objects();
        let outcome = writer.ensure(&policies, &desired, object).await;
        let rejected = matches!(outcome, Err(PolicyError::NotLeader(_)));
        assert_eq!(rejected, expected.is_none(), "{existing:?} {code}: {outcome:?}");
        assert_eq!(*locked(&requests), expected.unwrap_or_default(), "{existing:?} {code}");
    }
}

/// Returns a mock server that stores created objects and enforces the stored policy.
fn enforcing_server() -> (Client, Arc<Mutex<BTreeMap<String, Value>>>) {
    let stored = Arc::new(Mutex::new(BTreeMap::<String, Value>::new()));
    let objects = stored.clone();
    let service = service_fn(move |request: Request<Body>| {
        let objects = objects.clone();
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect_bytes().await.map_err(std::io::Error::other)?;
            let response = |code: u16, body: &Value| {
                let body = Body::from(body.to_string().into_bytes());
                Response::builder().status(code).body(body).map_err(std::io::Error::other)
            };
            let rejected = |code: u16, message: &str| {
                response(
                    code,
                    &json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "message": message,
"reason": if code == 404 { "NotFound" } else { "Forbidden" }}),
                )
            };
            let path = head.uri.path().to_owned();
            let mut objects = locked(&objects);
            if path.ends_with("/v1") {
                let resource = |name: &str| json!({"name": name, "singularName": "", "namespaced": false, "kind": "K", "verbs": []});
                return response(
                    200,
                    &json!({"kind": "APIResourceList", "groupVersion": GROUP_VERSION, "resources": [
                    resource("validatingadmissionpolicies"), resource("validatingadmissionpolicybindings")]}),
                );
            }
            if head.method == Method::POST && head.uri.query().is_some_and(|query| query.contains("dryRun")) {
                let policy = objects.iter().find(|(path, _)| path.contains("policies/"));
                let stamp = policy.and_then(|(_, policy)| stamp_of(policy)).unwrap_or_default();
                return rejected(403, &format!("denied request: prefixes are enforced as of {stamp};"));
            }
            if head.method == Method::POST {
                let mut object: Value = serde_json::from_slice(&body).map_err(std::io::Error::other)?;
                object["metadata"]["resourceVersion"] = json!("7");
                let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
                objects.insert(format!("{path}/{name}"), object.clone());
                return response(201, &object);
            }
            match objects.get(&path) {
                Some(object) => response(200, object),
                None => rejected(404, "not found"),
            }
        }
    });
    (Client::new(service, "default"), stored)
}

/// Returns a manager for one shared Cluster, `n/c` with UID `here`, whose tenant has `access` AccessRequests.
fn fixture(access: usize) -> PrefixPolicies {
    let cache = RequestsCache::new(State::new(Duration::from_secs(1800)), FailureSignal::default());
    let version = "cluster.openmcp.cloud/v1alpha1";
    let decode = |object: Value| serde_json::from_value(object).expect("valid object");
    cache.apply_response::<Cluster>(decode(json!({"apiVersion": version, "kind": "Cluster",
        "metadata": {"name": "c", "namespace": "n", "uid": "here", "resourceVersion": "1"},
        "spec": {"clusterProviderRef": {"name": "p", "profile": "p"}, "kubernetes": {}, "purposes": [], "dedicated": false,
            "tenants": [{"requestUID": "u-r", "namespace": "team", "name": "r", "prefix": "foo-"}]}})));
    let decode = |object: Value| serde_json::from_value(object).expect("valid object");
    cache.apply_response::<ClusterRequest>(decode(json!({"apiVersion": version, "kind": "ClusterRequest",
        "metadata": {"name": "r", "namespace": "team", "uid": "u-r", "resourceVersion": "1"}, "spec": {"purposes": ["w"]}})));
    for index in 0..access {
        let annotations = json!({"cluster.openmcp.cloud/live-in": "here", "cluster.openmcp.cloud/live-in-name": "n/c"});
        let request = json!({"apiVersion": version, "kind": "AccessRequest", "metadata": {"name": format!("a{index}"),
            "namespace": "team", "uid": format!("u-{index:05}"), "resourceVersion": "1", "annotations": annotations},
            "spec": {"requestRef": {"name": "r"}, "permissions": []}});
        cache.apply_response::<AccessRequest>(serde_json::from_value(request).expect("valid object"));
    }
    let review =
        json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "metadata": {}, "spec": {}});
    let platform = service_fn(move |request: Request<Body>| {
        let marker = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {}});
        let body = if request.method() == Method::GET { &marker } else { &review };
        std::future::ready(Ok::<_, std::io::Error>(Response::new(Body::from(body.to_string().into_bytes()))))
    });
    let (platform, env) = (Client::new(platform, "default"), fixed_env());
    PrefixPolicies::new(Tasks::default(), platform, Arc::new(cache), env)
}

#[tokio::test(start_paused = true)]
async fn recreates_deleted_policy_when_the_table_is_full() {
    let prefix_policies = fixture(MAX_IDENTITIES_PER_TENANT + 40);
    let (admin, stored) = enforcing_server();
    let key = ObjectKey::new("n", "c");
    let policy = |stored: &BTreeMap<String, Value>| {
        stored.iter().find(|(path, _)| path.contains("policies/")).map(|(_, policy)| policy.to_string())
    };
    for time in ["first", "after deletion"] {
        prefix_policies.admit(&key, "here", &admin, "u-00000").await.expect("the request fits in the table");
        let late =
            prefix_policies.admit(&key, "here", &admin, &format!("u-{:05}", MAX_IDENTITIES_PER_TENANT + 20)).await;
        assert!(matches!(late, Err(PolicyError::NoRoom(CapacityError::OfTenant))), "{time}: {late:?}");
        assert_eq!(late.expect_err("the table is full").reason(), AccessReason::PrefixTableFull);
        let text = policy(&locked(&stored)).expect("the policy exists");
        assert!(text.contains("'foo-':'team/r'") && text.contains("access-u-00000"), "{time}");
        assert!(!text.contains(&format!("access-u-{:05}", MAX_IDENTITIES_PER_TENANT + 20)), "{time}");
        locked(&stored).retain(|path, _| !path.contains(POLICY_NAME));
        // Simulate the watch noticing the deletion.
        let state = prefix_policies.state_of("here");
        state.lock().await.as_mut().expect("the policy was enforced").checked_at = Timestamp::MIN;
    }
}

#[tokio::test(start_paused = true)]
async fn rejects_unknown_clusters() {
    let prefix_policies = fixture(1);
    for (key, uid, known) in [("c", "here", true), ("c", "before", false), ("d", "here", false)] {
        let (admin, stored) = enforcing_server();
        let admitted = prefix_policies.admit(&ObjectKey::new("n", key), uid, &admin, "u-00000").await;
        assert_eq!(admitted.is_ok(), known, "{key} {uid}: {admitted:?}");
        assert!(known || matches!(admitted, Err(PolicyError::Unknown)), "{key} {uid}: {admitted:?}");
        assert_eq!(locked(&stored).is_empty(), !known, "{key} {uid}");
    }
}

/// Returns a mock server that enforces the policy, except for every third of its first `flaky_requests` requests.
fn flaky_server(flaky_requests: usize, otherwise: u16) -> Client {
    let requests = Arc::new(Mutex::new(0));
    let service = service_fn(move |_: Request<Body>| {
        let index = {
            let mut requests = locked(&requests);
            *requests += 1;
            *requests
        };
        let status = |code: u16, message: &str| json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "message": message});
        let namespace = json!({"kind": "Namespace", "apiVersion": "v1", "metadata": {"name": POLICY_NAME}});
        let (code, body) = match (index < flaky_requests && index % 3 == 0, otherwise) {
            (true, 201) => (201, namespace),
            (true, code) => (code, status(code, "their/name is no name")),
            (false, _) => (403, status(403, "denied request: prefixes are enforced as of s;")),
        };
        let response = Response::builder().status(code).body(Body::from(body.to_string().into_bytes()));
        async move { response.map_err(std::io::Error::other) }
    });
    Client::new(service, "default")
}

#[tokio::test(start_paused = true)]
async fn waits_until_enforcement_is_stable() {
    let (now, settle) = (Duration::ZERO, SETTLE_PERIOD);
    for (server, stamp, settle, expected) in [
        (flaky_server(0, 201), "s", now, Ok(now)),
        (flaky_server(0, 201), "s", settle, Ok(settle)),
        // One replica lacks the policy at first, which restarts the settle period.
        (flaky_server(12, 201), "s", settle, Ok(settle + Duration::from_millis(660))),
        (flaky_server(12, 422), "s", settle, Ok(settle + Duration::from_millis(660))),
        (flaky_server(usize::MAX, 201), "s", settle, Err("the probe request was admitted")),
        (flaky_server(0, 201), "another", now, Err(STALE)),
        (flaky_server(usize::MAX, 422), "s", settle, Err("another admission check")),
    ] {
        let started = tokio::time::Instant::now();
        let result = wait_until_enforced(&server, stamp, settle).await;
        match expected {
            Ok(expected) => {
                result.expect("the policy is enforced");
                let elapsed = started.elapsed();
                let slack = Duration::from_millis(150);
                assert!(
                    elapsed >= expected.saturating_sub(slack) && elapsed <= expected + slack,
                    "{elapsed:?}, not {expected:?}"
                );
            }
            Err(expected) => {
                let error = result.expect_err("the policy is not enforced").redacted();
                assert!(error.contains(expected) && !error.contains("their/name"), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn webhooks_count_as_confined_only_if_the_policy_rejects_their_probe() {
    let denial = |message: &str| json!({"kind": "Status", "status": "Failure", "code": 403, "message": message});
    let (enforcing, _) = server(403, denial("denied request: prefixes are enforced as of 1;"));
    check_webhooks_confined(&enforcing).await.expect("the policy saw the probe");
    let (exempting, _) = server(201, webhook_probe());
    assert!(matches!(check_webhooks_confined(&exempting).await, Err(PolicyError::WebhooksNotConfined)));
    let (forbidding, _) = server(403, denial("the user cannot create this resource"));
    assert!(matches!(check_webhooks_confined(&forbidding).await, Err(PolicyError::Api(_))));
}
