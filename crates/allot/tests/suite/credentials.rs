//! Checks that admin credentials stay in `allot-planes`, by scanning all objects, logs and metrics.

use kube::api::{DynamicObject, ListParams};
use kube::discovery::{Discovery, verbs};
use kube::{Api, Client, ResourceExt};
use serde_json::Value;

use crate::access::setup_access;
use crate::harness::{Server, TestEnv, client, is_external, kube_apiserver_in_soak};

/// "PRIVATE KEY" as plain text, and in base64 at each of its three alignments.
const KEYS: [&str; 4] = ["PRIVATE KEY", "UFJJVkFURSBLRV", "BSSVZBVEUgS0VZ", "QUklWQVRFIEtFW"];
/// The start of a JWT, as plain text and in base64.
const TOKENS: [&str; 2] = ["eyJhbGciOi", "ZXlKaGJHY2lPa"];

fn contains_any(text: &str, markers: &[&str]) -> bool {
    markers.iter().any(|marker| text.contains(marker))
}

/// Returns the kind, namespace, name and JSON of every stored object.
async fn all_objects(admin: &Client) -> Vec<(String, String, String, String)> {
    let discovery = Discovery::new(admin.clone()).run_aggregated().await.expect("discovery");
    let mut found = Vec::new();
    for (resource, capabilities) in discovery.groups().flat_map(|group| group.resources_by_stability()) {
        if !capabilities.supports_operation(verbs::LIST) {
            continue;
        }
        let objects = Api::<DynamicObject>::all_with(admin.clone(), &resource);
        for object in objects.list(&ListParams::default()).await.expect("list succeeds").items {
            let text = serde_json::to_string(&object).expect("JSON");
            let namespace = object.namespace().unwrap_or_default();
            found.push((resource.kind.clone(), namespace, object.name_any(), text));
        }
    }
    found
}

#[tokio::test]
async fn admin_credentials_stay_in_one_namespace() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start_with(&env, &["--access-token-lifetime", "10m"]).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "team").await;

    let all = all_objects(&admin).await;
    let kinds: std::collections::BTreeSet<&str> = all.iter().map(|(kind, ..)| kind.as_str()).collect();
    for kind in ["Secret", "Cluster", "ClusterRequestGrant", "AccessRequest", "ConfigMap", "ClusterProvider"] {
        assert!(kinds.contains(kind), "{kind} was not scanned: {kinds:?}");
    }
    let mut key_secrets = 0;
    let mut token_secrets = 0;
    for (kind, namespace, name, text) in &all {
        if kind == "Secret" && namespace == "allot-planes" {
            key_secrets += usize::from(contains_any(text, &KEYS));
            continue;
        }
        assert!(!contains_any(text, &KEYS), "{kind} {namespace}/{name} holds a private key");
        if contains_any(text, &TOKENS) {
            assert_eq!((kind.as_str(), namespace.as_str()), ("Secret", "team"), "{name} holds a token");
            token_secrets += 1;
        }
    }
    // In external mode, the namespace also holds the webhook CA.
    assert_eq!(
        (key_secrets, token_secrets),
        (1 + usize::from(is_external()), 1),
        "the markers must match the known credentials"
    );

    // The only token belongs to the AccessRequest's ServiceAccount.
    let (_, _, _, secret) =
        all.iter().find(|(kind, namespace, ..)| kind == "Secret" && namespace == "team").expect("the access Secret");
    let secret: Value = serde_json::from_str(secret).expect("JSON");
    let token = secret["data"]["token"].as_str().expect("a token");
    let token: k8s_openapi::ByteString = serde_json::from_value(token.into()).expect("base64");
    let token = String::from_utf8(token.0).expect("text");
    let claims = token.split('.').nth(1).expect("claims");
    // Convert base64url to padded standard base64.
    let padded = format!("{}{}", claims.replace('-', "+").replace('_', "/"), "=".repeat((4 - claims.len() % 4) % 4));
    let claims: k8s_openapi::ByteString = serde_json::from_value(padded.into()).expect("base64");
    let claims: Value = serde_json::from_slice(&claims.0).expect("claims");
    let subject = claims["sub"].as_str().expect("a subject");
    assert!(subject.starts_with("system:serviceaccount:allot-access:access-"), "{subject}");

    let request = http::Request::get("/metrics").body(Vec::new()).expect("a request");
    let metrics = admin.request_text(request).await.expect("metrics");
    assert!(metrics.contains("# TYPE"), "unexpected metrics: {metrics}");
    assert!(
        !contains_any(&metrics, &KEYS) && !contains_any(&metrics, &TOKENS) && !metrics.contains(&token),
        "the metrics leak a secret"
    );
    assert!(server.interrupt().await.success());
    let log = std::fs::read_to_string(env.path().join("log")).expect("the log");
    assert!(!log.is_empty() && !contains_any(&log, &KEYS) && !contains_any(&log, &TOKENS), "the log leaks a secret");
}
