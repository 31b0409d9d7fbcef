//! Tokens and webhooks end with the managed ServiceAccount through which they were created.

use std::convert::Infallible;

use allotment_apiserver::auth::{GROUP_MASTERS, TokenSpec, UserInfo, mint_service_account_token};
use allotment_apiserver::service::ApiService;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::Tenant;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Request;
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use tower::ServiceExt as _;

use super::server::WebhookServer;
use super::{assert_fails, config_map, rule};
use crate::fixture::{Fixture, JsonResponse, next};

const NAMESPACES: &str = "/clusters/a/api/v1/namespaces";
const MANAGED: &str = "/clusters/a/api/v1/namespaces/managed/serviceaccounts";
const DEFAULT: &str = "/clusters/a/api/v1/namespaces/default/serviceaccounts/default";
const SECRETS: &str = "/clusters/a/api/v1/namespaces/default/secrets";
const CONFIG_MAPS: &str = "/clusters/a/api/v1/namespaces/default/configmaps";
const AS_MASTERS: [(&str, &str); 2] = [("impersonate-user", "root"), ("impersonate-group", "system:masters")];
const ORIGIN: &str = "allotment.dev/access";

/// A logical cluster in which every ServiceAccount is an administrator, with the tokens of two managed accounts.
struct Cluster {
    fixture: Fixture,
    owner: String,
    bob: String,
}

impl Cluster {
    async fn new() -> Self {
        let cluster = Cluster::unmanaged().await;
        cluster.fixture.server.set_managed_accounts("managed", "access-");
        cluster
    }

    /// Returns the cluster as an earlier release served it.
    async fn unmanaged() -> Self {
        let fixture = crate::tokens::fixture().await;
        fixture.server.set_webhook_allowed_addresses(vec!["127.0.0.1".parse().expect("a range")]);
        fixture.create(NAMESPACES, named("managed")).await;
        let binding = json!({
            "metadata": {"name": "all"}, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "Group", "name": "system:serviceaccounts"}]
        });
        fixture.create("/clusters/a/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding).await;
        let (owner, bob) = (grant(&fixture, "access-owner").await, grant(&fixture, "access-bob").await);
        Cluster { fixture, owner, bob }
    }

    async fn send(&self, token: &str, method: &str, path: &str, body: &Value) -> JsonResponse {
        self.fixture.execute(request(token, method, path, body, &[])).await
    }

    async fn create(&self, token: &str, path: &str, body: &Value) -> JsonResponse {
        let response = self.send(token, "POST", path, body).await;
        assert_eq!(response.code, 201, "{}", response.body);
        response
    }

    async fn token(&self, token: &str, account: &str) -> String {
        self.create(token, &format!("{account}/token"), &for_a_year()).await.text("status.token")
    }

    /// Waits until the token controller has filled a Secret, and returns its token.
    async fn read_token(&self, path: &str) -> String {
        self.fixture.wait_for(path, |secret| !secret.text("data.token").is_empty()).await;
        let encoded = self.fixture.get(path).await.text("data.token");
        String::from_utf8(STANDARD.decode(encoded).expect("base64")).expect("text")
    }

    /// Waits until the token controller has replaced the token `old` of the Secret `name`, and returns the new one.
    async fn next_token(&self, name: &str, old: &str) -> String {
        let path = format!("{SECRETS}/{name}");
        self.fixture.wait_for(&path, |secret| secret.text("data.token") != STANDARD.encode(old)).await;
        self.read_token(&path).await
    }

    async fn secret_token(&self, token: &str, name: &str) -> String {
        self.create(token, SECRETS, &token_secret(name, "default")).await;
        self.read_token(&format!("{SECRETS}/{name}")).await
    }

    async fn code(&self, token: &str) -> u16 {
        self.send(token, "GET", SECRETS, &Value::Null).await.code
    }

    async fn revoke_bob(&self) {
        self.fixture.delete(&format!("{MANAGED}/access-bob")).await;
    }
}

async fn grant(fixture: &Fixture, name: &str) -> String {
    fixture.create(MANAGED, named(name)).await;
    fixture.create(&format!("{MANAGED}/{name}/token"), json!({"spec": {}})).await.text("status.token")
}

pub(super) fn request(
    token: &str,
    method: &str,
    path: &str,
    body: &Value,
    headers: &[(&str, &str)],
) -> Request<Full<Bytes>> {
    let content_type = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    let mut builder = Request::builder().method(method).uri(path).header("content-type", content_type);
    for (name, value) in headers {
        builder = builder.header(*name, *value);
    }
    let body = if body.is_null() { Bytes::new() } else { Bytes::from(body.to_vec()) };
    builder.header("authorization", format!("Bearer {token}")).body(Full::new(body)).expect("a request")
}

pub(super) fn named(name: &str) -> Value {
    json!({"metadata": {"name": name}})
}

pub(super) fn for_a_year() -> Value {
    json!({"spec": {"expirationSeconds": (365 * 24 * 3600)}})
}

fn token_secret(name: &str, account: &str) -> Value {
    let metadata = json!({"name": name, "annotations": {"kubernetes.io/service-account.name": account}});
    json!({"metadata": metadata, "type": "kubernetes.io/service-account-token"})
}

fn without_origin() -> Value {
    json!({"metadata": {"annotations": {ORIGIN: null}}})
}

#[tokio::test]
async fn only_the_platform_uses_managed_accounts() {
    let cluster = Cluster::new().await;
    let (owner, secrets) = (format!("{MANAGED}/access-owner"), format!("{NAMESPACES}/managed/secrets"));
    for (method, path, body) in [
        ("POST", format!("{owner}/token"), for_a_year()),
        ("POST", secrets, token_secret("s", "access-owner")),
        ("PATCH", format!("{MANAGED}/access-bob"), json!({"metadata": {"finalizers": ["example.com/hold"]}})),
        ("PATCH", owner.clone(), json!({"metadata": {"annotations": {ORIGIN: "access-bob"}}})),
    ] {
        for headers in [&[][..], &AS_MASTERS[..]] {
            let response = cluster.fixture.execute(request(&cluster.bob, method, &path, &body, headers)).await;
            assert_fails(&response, 403, "only the platform can");
        }
    }
    let as_owner = [("impersonate-user", "system:serviceaccount:managed:access-owner")];
    let response = cluster.fixture.execute(request(&cluster.bob, "GET", SECRETS, &Value::Null, &as_owner)).await;
    assert_fails(&response, 403, "only the platform can impersonate it");

    // Deleting an account does not free its name, which still has the account's permissions.
    let binding = json!({"metadata": {"name": "access-owner"}, "roleRef": {"kind": "ClusterRole", "name": "view"}});
    cluster.fixture.create("/clusters/a/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding).await;
    assert_eq!(cluster.send(&cluster.bob, "DELETE", &owner, &Value::Null).await.code, 200);
    assert_fails(&cluster.send(&cluster.bob, "POST", MANAGED, &named("access-owner")).await, 403, "can create it");
    let response = cluster.fixture.execute(request(&cluster.bob, "GET", SECRETS, &Value::Null, &as_owner)).await;
    assert_fails(&response, 403, "only the platform can impersonate it");
}

#[tokio::test]
async fn only_an_unbound_request_in_the_process_gets_a_long_lived_token() {
    let cluster = Cluster::new().await;
    let fixture = &cluster.fixture;
    let path = format!("{MANAGED}/access-bob/token");
    let lifetime = |response: &JsonResponse| response.body.int("spec.expirationSeconds");
    let long_lived = fixture.create(&path, for_a_year()).await;
    assert_eq!(lifetime(&long_lived), Some(365 * 24 * 3600));

    // The admin certificate of a logical control plane has this identity.
    let mut from_admin = fixture.request("POST", &path, &for_a_year());
    let admin = UserInfo { name: "admin".to_owned(), groups: vec![GROUP_MASTERS.to_owned()], ..UserInfo::default() };
    from_admin.extensions_mut().insert(admin);
    // A Pod's host sends this request, with the lifetime in the Pod's spec.
    let spec = json!({"serviceAccountName": "access-bob", "containers": [{"name": "c", "image": "i"}]});
    fixture.create(&format!("{NAMESPACES}/managed/pods"), json!({"metadata": {"name": "p"}, "spec": spec})).await;
    let mut for_pod = for_a_year();
    for_pod.set("spec.boundObjectRef", json!({"apiVersion": "v1", "kind": "Pod", "name": "p"}));
    for limited in [fixture.execute(from_admin).await, fixture.create(&path, for_pod).await] {
        assert_eq!(lifetime(&limited), Some(24 * 3600), "{}", limited.body);
        assert_eq!(cluster.code(&limited.text("status.token")).await, 200);
    }

    // The holder can neither get another one nor pass for the process.
    let token = long_lived.text("status.token");
    assert_fails(&cluster.send(&token, "POST", &path, &for_a_year()).await, 403, "only the platform can");
    let as_process = [AS_MASTERS[0], AS_MASTERS[1], ("impersonate-extra-allotment.dev%2fin-process", "true")];
    let response = fixture.execute(request(&token, "POST", &path, &for_a_year(), &as_process)).await;
    assert_fails(&response, 400, "cannot be impersonated");
}

#[tokio::test]
async fn long_lived_token_outlasts_an_epoch_and_ends_with_its_account() {
    let cluster = Cluster::new().await;
    let account = format!("{MANAGED}/access-bob");
    let token = cluster.fixture.create(&format!("{account}/token"), for_a_year()).await.text("status.token");
    let derived = cluster.token(&token, DEFAULT).await;

    let lowered = json!({"metadata": {"annotations": {"allotment.dev/access-epoch": "second"}}});
    assert_eq!(cluster.fixture.patch(&account, &lowered).await.code, 200);
    assert_eq!([cluster.code(&token).await, cluster.code(&derived).await], [200, 401]);

    cluster.revoke_bob().await;
    assert_eq!(cluster.code(&token).await, 401);
    cluster.fixture.create(MANAGED, named("access-bob")).await;
    assert_eq!(cluster.code(&token).await, 401, "a new account of the same name does not revive it");
}

#[tokio::test]
async fn tokens_end_with_the_access_that_obtained_them() {
    let cluster = Cluster::new().await;
    let (owner, bob) = (cluster.owner.as_str(), cluster.bob.as_str());
    let kept = [cluster.token(owner, DEFAULT).await, cluster.secret_token(owner, "kept").await];
    let (direct, from_secret) = (cluster.token(bob, DEFAULT).await, cluster.secret_token(bob, "s").await);
    let forged = [AS_MASTERS[0], AS_MASTERS[1], ("impersonate-extra-allotment.dev%2forigin", "x")];
    let impersonated = request(bob, "POST", &format!("{DEFAULT}/token"), &for_a_year(), &forged);
    cluster.create(bob, MANAGED, &named("access-own")).await;
    for path in [format!("{MANAGED}/access-own"), format!("{SECRETS}/s")] {
        assert_eq!(cluster.send(bob, "PATCH", &path, &without_origin()).await.code, 200);
    }
    let label = json!({"metadata": {"labels": {"seen": "yes"}}});
    assert_eq!(cluster.send(owner, "PATCH", &format!("{SECRETS}/s"), &label).await.code, 200);
    let ended = [
        cluster.token(&direct, DEFAULT).await,
        cluster.token(&from_secret, DEFAULT).await,
        cluster.secret_token(&direct, "indirect").await,
        cluster.fixture.execute(impersonated).await.text("status.token"),
        cluster.token(bob, &format!("{MANAGED}/access-own")).await,
        from_secret,
        direct.clone(),
    ];
    for token in &ended {
        assert_eq!(cluster.code(token).await, 200);
    }
    let watch = format!("{NAMESPACES}/default/pods?watch=true");
    let mut watch = cluster.fixture.open_watch(request(&direct, "GET", &watch, &Value::Null, &[])).await;

    cluster.revoke_bob().await;
    for (index, token) in ended.iter().enumerate() {
        assert_eq!(cluster.code(token).await, 401, "token {index}");
    }
    for token in &kept {
        assert_eq!(cluster.code(token).await, 200);
    }
    let event = next(&mut watch).await.expect("an error event");
    assert_eq!(event.at(&["object", "code"]).and_then(Value::as_i64), Some(401), "{event}");
    grant(&cluster.fixture, "access-bob").await;
    assert_eq!(cluster.code(&direct).await, 401, "a recreated account has a new UID");
}

#[tokio::test]
async fn new_epoch_ends_the_tokens_that_an_account_obtained_before() {
    let cluster = Cluster::new().await;
    let bob = cluster.bob.as_str();
    for epoch in ["2", "3"] {
        let tokens = [cluster.token(bob, DEFAULT).await, cluster.secret_token(bob, &format!("s{epoch}")).await];
        assert_eq!([cluster.code(&tokens[0]).await, cluster.code(&tokens[1]).await], [200, 200]);
        let watch = format!("{NAMESPACES}/default/pods?watch=true");
        let mut watch = cluster.fixture.open_watch(request(&tokens[0], "GET", &watch, &Value::Null, &[])).await;
        let path = format!("{MANAGED}/access-bob");
        let patch = json!({"metadata": {"annotations": {"allotment.dev/access-epoch": epoch}}});
        assert_eq!(cluster.send(bob, "PATCH", &path, &patch).await.code, 403);
        assert_eq!(cluster.fixture.patch(&path, &patch).await.code, 200);
        assert_eq!([cluster.code(&tokens[0]).await, cluster.code(&tokens[1]).await], [401, 401]);
        assert_eq!(cluster.code(bob).await, 200);
        let event = next(&mut watch).await.expect("an error event");
        assert_eq!(event.at(&["object", "code"]).and_then(Value::as_i64), Some(401), "{event}");
    }
}

#[tokio::test]
async fn editor_cannot_delete_managed_accounts() {
    let cluster = Cluster::new().await;
    let bindings = "/clusters/a/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
    let binding = json!({
        "metadata": {"name": "editors"}, "roleRef": {"kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "Group", "name": "system:serviceaccounts"}]
    });
    cluster.fixture.create(bindings, binding).await;
    cluster.fixture.delete(&format!("{bindings}/all")).await;
    for path in [MANAGED.to_owned(), format!("{MANAGED}/access-owner")] {
        let response = cluster.send(&cluster.bob, "DELETE", &path, &Value::Null).await;
        assert_fails(&response, 403, "only the platform can delete it");
    }
    assert_eq!(cluster.code(&cluster.owner).await, 200);
    cluster.create(&cluster.bob, MANAGED, &named("access-own")).await;
    assert_eq!(cluster.send(&cluster.bob, "DELETE", &format!("{MANAGED}/access-own"), &Value::Null).await.code, 200);
}

#[tokio::test]
async fn filled_token_secret_has_only_the_annotations_of_kubernetes() {
    let (cluster, path) = (Cluster::new().await, format!("{SECRETS}/s"));
    let token = cluster.secret_token(&cluster.bob, "s").await;
    assert_eq!(cluster.fixture.get(&path).await.body.at(&["metadata", "annotations", ORIGIN]), None);
    let adoption = json!({"metadata": {"annotations": {ORIGIN: "access-owner"}}});
    assert_eq!(cluster.send(&cluster.owner, "PATCH", &path, &adoption).await.code, 200);
    assert_eq!(cluster.code(&token).await, 200);
    cluster.revoke_bob().await;
    assert_eq!(cluster.code(&token).await, 401, "the former user knows the token");
}

#[tokio::test]
async fn ended_token_is_replaced_by_one_that_ends_with_any_revocation() {
    let cluster = Cluster::new().await;
    let first = cluster.secret_token(&cluster.bob, "s").await;
    cluster.revoke_bob().await;
    let second = cluster.next_token("s", &first).await;
    let derived = cluster.token(&second, DEFAULT).await;
    grant(&cluster.fixture, "access-bob").await;
    assert_eq!([cluster.code(&first).await, cluster.code(&second).await], [401, 200]);

    cluster.revoke_bob().await;
    assert_eq!([cluster.code(&second).await, cluster.code(&derived).await], [401, 401]);
    let third = cluster.next_token("s", &second).await;
    assert_eq!(cluster.code(&third).await, 200);

    let blocked = json!({"metadata": {"annotations": {"allotment.dev/access-users": "ended ann"}}});
    assert_eq!(cluster.fixture.patch(&format!("{MANAGED}/access-owner"), &blocked).await.code, 200);
    assert_eq!(cluster.code(&third).await, 401);
}

#[tokio::test]
async fn heir_gets_only_the_token_secrets_without_an_origin() {
    let cluster = Cluster::new().await;
    let owned = cluster.secret_token(&cluster.owner, "owned").await;
    cluster.fixture.create(SECRETS, token_secret("copied", "default")).await;
    let copied = cluster.read_token(&format!("{SECRETS}/copied")).await;

    let heir = json!({"metadata": {"annotations": {"allotment.dev/access-handover": "inherit"}}});
    let account = format!("{MANAGED}/access-bob");
    assert_eq!(cluster.send(&cluster.bob, "PATCH", &account, &heir).await.code, 403);
    assert_eq!(cluster.fixture.patch(&account, &heir).await.code, 200);
    assert_eq!(cluster.code(&copied).await, 200, "a token that is in use stays valid");

    cluster.revoke_bob().await;
    assert_eq!([cluster.code(&copied).await, cluster.code(&owned).await], [401, 200]);
}

#[tokio::test]
async fn copy_of_a_token_secret_does_not_keep_its_token_valid() {
    let cluster = Cluster::new().await;
    let token = cluster.secret_token(&cluster.bob, "s").await;
    cluster.fixture.delete(&format!("{SECRETS}/s")).await;
    let copy = json!({"metadata": {"name": "s"}, "stringData": {"token": (token.as_str())}});
    cluster.create(&cluster.bob, SECRETS, &copy).await;
    assert_eq!(cluster.code(&token).await, 401);
}

#[tokio::test]
async fn upgrade_ends_only_lasting_tokens_of_managed_accounts() {
    let cluster = Cluster::unmanaged().await;
    let (server, secrets) = (&cluster.fixture.server, format!("{NAMESPACES}/managed/secrets"));
    cluster.create(&cluster.bob, &secrets, &token_secret("s", "access-owner")).await;
    let borrowed = [
        cluster.token(&cluster.bob, &format!("{MANAGED}/access-owner")).await,
        cluster.read_token(&format!("{secrets}/s")).await,
    ];
    let spec = TokenSpec { namespace: "managed", name: "access-owner", audiences: &[], lifetime_secs: 24 * 3600 };
    let tenant = server.tenant(&Tenant::logical("a")).expect("a tenant");
    let issued = mint_service_account_token(server, &tenant, &spec).await.expect("a token").token.to_string();
    let other = cluster.token(&cluster.owner, DEFAULT).await;
    assert_eq!([cluster.code(&borrowed[0]).await, cluster.code(&borrowed[1]).await], [200, 200]);

    server.set_managed_accounts("managed", "access-");
    assert_eq!([cluster.code(&borrowed[0]).await, cluster.code(&borrowed[1]).await], [401, 401]);
    cluster.send(&cluster.bob, "PATCH", &format!("{secrets}/s"), &json!({"data": {"token": null}})).await;
    assert_eq!(
        cluster.code(&cluster.read_token(&format!("{secrets}/s")).await).await,
        401,
        "nor is the next token valid"
    );
    assert_eq!([cluster.code(&issued).await, cluster.code(&other).await], [200, 200]);
    let path = format!("{MANAGED}/access-owner/token");
    let response = cluster.fixture.execute(request(&other, "POST", &path, &for_a_year(), &AS_MASTERS)).await;
    assert_fails(&response, 403, "only the platform can");
}

#[tokio::test]
async fn webhook_of_a_revoked_user_is_not_called_until_it_is_adopted() {
    let cluster = Cluster::new().await;
    let server = WebhookServer::start(|_, _| json!({"allowed": true})).await;
    let webhook = json!({
        "name": "bob.example.com", "clientConfig": (server.client_config("/")), "rules": [(rule("configmaps"))],
        "sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 30
    });
    let paths =
        ["mutating", "validating"].map(|phase| format!("/clusters/a{}/{phase}webhookconfigurations", super::GROUP));
    for path in &paths {
        cluster.create(&cluster.bob, path, &json!({"metadata": {"name": "c"}, "webhooks": [(webhook.clone())]})).await;
    }
    cluster.create(&cluster.owner, CONFIG_MAPS, &config_map("before")).await;
    assert_eq!(server.take_requests().len(), 2);

    cluster.revoke_bob().await;
    let refused = cluster.send(&cluster.owner, "POST", CONFIG_MAPS, &config_map("after")).await;
    assert_fails(&refused, 500, "`kubectl annotate mutatingwebhookconfiguration c allotment.dev/access-`");

    // The configurations stay writable, so a former user cannot lock the cluster.
    assert_eq!(cluster.send(&cluster.owner, "DELETE", &format!("{}/c", paths[0]), &Value::Null).await.code, 200);
    let refused = cluster.send(&cluster.owner, "POST", CONFIG_MAPS, &config_map("after")).await;
    assert_fails(&refused, 500, "has ended; review ValidatingWebhookConfiguration c");
    assert!(server.take_requests().is_empty());

    let adopted = cluster.send(&cluster.owner, "PATCH", &format!("{}/c", paths[1]), &without_origin()).await;
    assert_eq!(adopted.body.entry("metadata.annotations", ORIGIN).unwrap_or_default(), "access-owner");
    cluster.create(&cluster.owner, CONFIG_MAPS, &config_map("adopted")).await;
    assert_eq!(server.take_requests().len(), 1);
}

#[tokio::test]
async fn optional_webhook_of_a_revoked_user_is_skipped_with_a_warning() {
    let cluster = Cluster::new().await;
    let server = WebhookServer::start(|_, _| json!({"allowed": true})).await;
    let webhook = json!({
        "name": "bob.example.com", "clientConfig": (server.client_config("/")), "rules": [(rule("configmaps"))],
        "sideEffects": "None", "admissionReviewVersions": ["v1"], "failurePolicy": "Ignore"
    });
    let path = format!("/clusters/a{}/mutatingwebhookconfigurations", super::GROUP);
    cluster.create(&cluster.bob, &path, &json!({"metadata": {"name": "c"}, "webhooks": [webhook]})).await;

    cluster.revoke_bob().await;
    let response = cluster.fixture.raw(request(&cluster.owner, "POST", CONFIG_MAPS, &config_map("after"), &[])).await;
    assert_eq!((response.status().as_u16(), server.take_requests().len()), (201, 0));
    let warning = response.headers()["warning"].to_str().expect("text");
    assert!(warning.contains("has ended; review MutatingWebhookConfiguration c"), "{warning}");
}

#[tokio::test]
async fn conversion_webhook_of_a_revoked_user_is_not_called() {
    let (cluster, server) = (Cluster::new().await, WebhookServer::start(super::conversion::convert).await);
    let versions = [("v1", "size", true), ("v2", "length", false)];
    let versions = versions.map(|(name, field, storage)| super::conversion::version(name, field, storage));
    let webhook = json!({"conversionReviewVersions": ["v1"], "clientConfig": (server.client_config("/"))});
    let spec = json!({
        "group": "example.com", "scope": "Cluster", "names": {"plural": "widgets", "kind": "Widget"},
        "versions": (versions.to_vec()), "conversion": {"strategy": "Webhook", "webhook": webhook}
    });
    let crd = json!({"metadata": {"name": "widgets.example.com"}, "spec": spec});
    cluster.create(&cluster.bob, "/clusters/a/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd).await;
    let (v1, v2) = ("/clusters/a/apis/example.com/v1/widgets", "/clusters/a/apis/example.com/v2/widgets/w");
    cluster.fixture.wait_for(v1, |response| response.code == 200).await;
    let widget =
        json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}, "spec": {"size": 1}});
    cluster.create(&cluster.owner, v1, &widget).await;
    assert_eq!((cluster.fixture.get(v2).await.code, server.take_requests().len()), (200, 1));
    cluster.revoke_bob().await;
    assert_fails(&cluster.fixture.get(v2).await, 500, "has ended; review CustomResourceDefinition widgets.example.com");
    assert!(server.take_requests().is_empty());
}

#[tokio::test]
async fn write_whose_body_arrives_after_the_revocation_is_rejected() {
    let cluster = Cluster::new().await;
    let (reading, is_reading) = tokio::sync::oneshot::channel();
    let (revoked, is_revoked) = tokio::sync::oneshot::channel();
    let body = futures::stream::once(async move {
        reading.send(()).expect("the test waits");
        is_revoked.await.expect("the test continues");
        Ok::<_, Infallible>(Frame::data(Bytes::from(named("late").to_vec())))
    });
    let delayed = request(&cluster.bob, "POST", NAMESPACES, &Value::Null, &[]).map(|_| StreamBody::new(body));
    let revocation = async {
        is_reading.await.expect("the server reads the body");
        cluster.revoke_bob().await;
        revoked.send(()).expect("the request waits");
    };
    let (response, ()) = tokio::join!(ApiService::new(cluster.fixture.server.clone()).oneshot(delayed), revocation);
    assert_eq!(response.expect("infallible").status(), 401);
    assert_eq!(cluster.fixture.get(&format!("{NAMESPACES}/late")).await.code, 404);
}
