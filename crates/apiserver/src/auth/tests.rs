//! Authentication and authorization tests against an in-process server.

use std::sync::{Arc, Mutex};

use allotment_machinery::env::{Clock, Entropy};
use allotment_machinery::json;
use allotment_machinery::json::{Value, parse};
use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys, ServiceAccountKeys};
use allotment_store::{HistoryLimits, Memory, Tenant};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt as _, Full};
use rustls_pki_types::CertificateDer;
use tower::ServiceExt as _;

use super::mint_service_account_token;
use super::{AccessConfig, GROUP_MASTERS, PeerCertificates, ServiceAccountIssuer, TokenSpec, UserInfo};
use crate::registry::Registry;
use crate::server::{ApiServer, ServerConfig, TenantConfig, bootstrap_template};
use crate::service::ApiService;

/// 2026-07-01T00:00:00Z
const START: i64 = 1_782_864_000;
const ISSUER: &str = "https://kubernetes.default.svc";

/// A clock that only the test advances.
#[derive(Debug)]
struct FakeClock(Mutex<i64>);

impl Clock for FakeClock {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::from_second(*self.0.lock().expect("not poisoned")).expect("a time")
    }
}

#[derive(Debug, Default)]
struct Counter(Mutex<u64>);

impl Entropy for Counter {
    fn fill(&self, out: &mut [u8]) {
        let mut next = self.0.lock().expect("not poisoned");
        for part in out.chunks_mut(8) {
            *next += 1;
            part.copy_from_slice(&next.to_be_bytes()[8 - part.len()..]);
        }
    }
}

struct Fixture {
    server: ApiServer,
    clock: Arc<FakeClock>,
    authorities: Vec<CertificateAuthority>,
}

/// The credentials of a request.
#[derive(Clone, Default)]
struct Credentials {
    token: Option<String>,
    chain: Option<PeerCertificates>,
    user: Option<UserInfo>,
    headers: Vec<(&'static str, String)>,
}

fn admin() -> Credentials {
    Credentials { user: Some(UserInfo::in_process("system:test", &[GROUP_MASTERS])), ..Credentials::default() }
}

fn bearer(token: &str) -> Credentials {
    Credentials { token: Some(token.to_owned()), ..Credentials::default() }
}

impl Fixture {
    /// Creates the tenants `one` and `two`, each with its own CA, keys and static token.
    async fn new() -> Self {
        let clock = Arc::new(FakeClock(Mutex::new(START)));
        let server = ApiServer::start(ServerConfig {
            store: Arc::new(Memory::new(0, HistoryLimits::default())),
            clock: Arc::clone(&clock) as Arc<dyn Clock>,
            entropy: Arc::<Counter>::default(),
            builtin: Registry::new(crate::builtin::kinds()),
            admission: Vec::new(),
            readiness: Vec::new(),
        });
        let key = || RandomKeys.generate().expect("a key");
        let mut authorities = Vec::new();
        for name in ["one", "two"] {
            let ca = CertificateAuthority::new("cluster-ca", key(), START, 365 * 86_400).expect("a CA");
            let user = UserInfo { name: format!("static-{name}"), ..UserInfo::default() };
            let config = TenantConfig {
                tenant: Tenant::logical(name),
                version: "1.36.0".to_owned(),
                server_url: format!("https://127.0.0.1:1/clusters/{name}"),
                root_ca_pem: ca.certificate().to_pem().into(),
                access: AccessConfig {
                    static_tokens: vec![(format!("secret-{name}"), user)],
                    client_authorities: ca.bundle(),
                    service_accounts: Some(ServiceAccountIssuer {
                        issuer: ISSUER.to_owned(),
                        keys: ServiceAccountKeys::new(key(), &[]).expect("keys"),
                        audiences: Vec::new(),
                    }),
                    anonymous: false,
                },
                template: Arc::new(bootstrap_template(clock.now())),
            };
            server.ensure_tenant(config).await.expect("a tenant");
            authorities.push(ca);
        }
        Fixture { server, clock, authorities }
    }

    async fn send(&self, credentials: &Credentials, method: &str, path: &str, body: Value) -> (u16, Value) {
        let mut request = Request::builder().method(method).uri(path).header("content-type", "application/json");
        if let Some(token) = &credentials.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        for (name, value) in &credentials.headers {
            request = request.header(*name, value);
        }
        let body = if body.is_null() { Bytes::new() } else { Bytes::from(body.to_vec()) };
        let mut request = request.body(Full::new(body)).expect("a request");
        if let Some(chain) = &credentials.chain {
            request.extensions_mut().insert(chain.clone());
        }
        if let Some(user) = &credentials.user {
            request.extensions_mut().insert(user.clone());
        }
        let response = ApiService::new(self.server.clone()).oneshot(request).await.expect("infallible");
        let code = response.status().as_u16();
        let bytes = response.into_body().collect().await.expect("infallible").to_bytes();
        (code, parse(&bytes).unwrap_or_default())
    }

    /// Returns the authenticated identity as `NAME GROUP,GROUP`, or the error's code and message.
    async fn who_am_i(&self, credentials: &Credentials, tenant: &str) -> String {
        let path = format!("/clusters/{tenant}/apis/authentication.k8s.io/v1/selfsubjectreviews");
        let body = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});
        let (code, body) = self.send(credentials, "POST", &path, body).await;
        if code != 201 {
            return format!("{code} {}", text(&body, &["message"]));
        }
        let groups = body.at(&["status", "userInfo", "groups"]).and_then(Value::as_array).unwrap_or_default();
        let groups: Vec<&str> = groups.iter().filter_map(Value::as_str).collect();
        format!("{} {}", text(&body, &["status", "userInfo", "username"]), groups.join(","))
    }

    async fn create(&self, path: &str, body: Value) -> Value {
        let (code, body) = self.send(&admin(), "POST", path, body).await;
        assert_eq!(code, 201, "{path}: {body}");
        body
    }

    fn client(&self, tenant: usize, name: &str, lifetime_secs: i64) -> Credentials {
        let leaf = Leaf {
            common_name: name.to_owned(),
            organization: Some("team".to_owned()),
            usage: LeafUsage::Client,
            names: Vec::new(),
            lifetime_secs,
        };
        let key = RandomKeys.generate().expect("a key");
        let pair = self.authorities[tenant].issue(&leaf, key, START).expect("a leaf");
        let chain: Vec<_> =
            pair.chain().iter().map(|certificate| CertificateDer::from(certificate.der().to_vec())).collect();
        Credentials { chain: Some(PeerCertificates::new(&chain)), ..Credentials::default() }
    }

    fn set_time(&self, second: i64) {
        *self.clock.0.lock().expect("not poisoned") = second;
    }

    async fn account(&self, tenant: &str) -> String {
        let path = format!("/clusters/{tenant}/api/v1/namespaces/default/serviceaccounts");
        self.create(&path, json!({"metadata": {"name": "robot"}})).await;
        self.token(tenant, 600).await
    }

    async fn token(&self, tenant: &str, lifetime_secs: i64) -> String {
        let state = self.server.tenant(&Tenant::logical(tenant)).expect("the tenant");
        let spec = TokenSpec { namespace: "default", name: "robot", audiences: &[], lifetime_secs };
        let minted = mint_service_account_token(&self.server, &state, &spec).await.expect("a token");
        minted.token.to_string()
    }
}

fn text<'a>(value: &'a Value, path: &[&str]) -> &'a str {
    value.at(path).and_then(Value::as_str).unwrap_or_default()
}

const UNAUTHORIZED: &str = "401 Unauthorized";

#[tokio::test]
async fn certificate_is_limited_to_its_tenant_and_lifetime() {
    let fixture = Fixture::new().await;
    let alice = fixture.client(0, "alice", 3600);
    assert_eq!(fixture.who_am_i(&alice, "one").await, "alice team,system:authenticated");
    assert_eq!(fixture.who_am_i(&alice, "two").await, UNAUTHORIZED);
    fixture.set_time(START + 3601);
    assert_eq!(fixture.who_am_i(&alice, "one").await, UNAUTHORIZED, "a cached certificate must expire");
    let nameless = fixture.client(0, "", 86_400);
    assert_eq!(fixture.who_am_i(&nameless, "one").await, UNAUTHORIZED);
}

#[tokio::test]
async fn replacing_the_ca_revokes_certificates() {
    let fixture = Fixture::new().await;
    let alice = fixture.client(0, "alice", 3600);
    assert_eq!(fixture.who_am_i(&alice, "one").await, "alice team,system:authenticated");
    let tenant = fixture.server.tenant(&Tenant::logical("one")).expect("the tenant");
    tenant.access.set_client_authorities(fixture.authorities[1].bundle());
    assert_eq!(fixture.who_am_i(&alice, "one").await, UNAUTHORIZED);
}

#[tokio::test]
async fn rejects_invalid_credentials() {
    let fixture = Fixture::new().await;
    let basic = Credentials { headers: vec![("authorization", "Basic YTpi".to_owned())], ..Credentials::default() };
    let forged = bearer("eyJhbGciOiJub25lIn0.e30.");
    for credentials in [Credentials::default(), bearer("nonsense"), bearer("secret-two"), bearer(""), basic, forged] {
        assert_eq!(fixture.who_am_i(&credentials, "one").await, UNAUTHORIZED);
    }
    assert_eq!(fixture.who_am_i(&bearer("secret-one"), "one").await, "static-one system:authenticated");
}

#[tokio::test]
async fn token_is_limited_to_its_tenant_lifetime_and_account() {
    let fixture = Fixture::new().await;
    let robot = bearer(&fixture.account("one").await);
    fixture.account("two").await;
    let expect = "system:serviceaccount:default:robot system:serviceaccounts,system:serviceaccounts:default,\
                  system:authenticated";
    assert_eq!(fixture.who_am_i(&robot, "one").await, expect);
    assert_eq!(fixture.who_am_i(&robot, "two").await, UNAUTHORIZED, "same account name in another tenant");
    fixture.set_time(START + 600);
    assert_eq!(fixture.who_am_i(&robot, "one").await, UNAUTHORIZED, "expired");
    let robot = bearer(&fixture.token("one", 60).await);
    assert_eq!(fixture.who_am_i(&robot, "one").await, expect);
    let path = "/clusters/one/api/v1/namespaces/default/serviceaccounts";
    fixture.send(&admin(), "DELETE", &format!("{path}/robot"), Value::Null).await;
    assert_eq!(fixture.who_am_i(&robot, "one").await, UNAUTHORIZED, "deleted");
    fixture.create(path, json!({"metadata": {"name": "robot"}})).await;
    assert_eq!(fixture.who_am_i(&robot, "one").await, UNAUTHORIZED, "recreated with a new UID");
}

const SECRETS: &str = "/clusters/one/api/v1/namespaces/default/secrets";

impl Fixture {
    /// Polls a Secret until `condition` holds, and returns the last response.
    async fn wait_for_secret(&self, name: &str, condition: impl Fn(u16, &Value) -> bool) -> Value {
        let path = format!("{SECRETS}/{name}");
        let settled = async {
            loop {
                let (code, body) = self.send(&admin(), "GET", &path, Value::Null).await;
                if condition(code, &body) {
                    return body;
                }
                tokio::task::yield_now().await;
            }
        };
        let settled = tokio::time::timeout(std::time::Duration::from_secs(10), settled).await;
        settled.unwrap_or_else(|_| panic!("timed out waiting for Secret {name}"))
    }

    /// Creates a service account token Secret and waits for its token.
    async fn token_secret(&self, name: &str) -> String {
        let metadata = json!({"name": name, "annotations": {"kubernetes.io/service-account.name": "robot"}});
        self.create(SECRETS, json!({"metadata": metadata, "type": "kubernetes.io/service-account-token"})).await;
        let filled = self.wait_for_secret(name, |_, secret| !text(secret, &["data", "token"]).is_empty()).await;
        let decode = |field: &str| {
            let bytes = STANDARD.decode(text(&filled, &["data", field])).expect("base64");
            String::from_utf8(bytes).expect("UTF-8")
        };
        assert_eq!(decode("namespace"), "default");
        let state = self.server.tenant(&Tenant::logical("one")).expect("the tenant");
        assert_eq!(decode("ca.crt"), *state.root_ca_pem);
        decode("token")
    }
}

#[tokio::test]
async fn legacy_token_requires_its_secret_and_account() {
    let fixture = Fixture::new().await;
    fixture.account("one").await;
    fixture.account("two").await;
    let (kept, taken) = (bearer(&fixture.token_secret("kept").await), bearer(&fixture.token_secret("taken").await));
    let expect = "system:serviceaccount:default:robot system:serviceaccounts,system:serviceaccounts:default,\
                  system:authenticated";
    fixture.set_time(START + 10 * 365 * 24 * 3600);
    assert_eq!(fixture.who_am_i(&kept, "one").await, expect, "legacy tokens do not expire");
    assert_eq!(fixture.who_am_i(&kept, "two").await, UNAUTHORIZED);
    assert_eq!(fixture.who_am_i(&taken, "one").await, expect);
    fixture.send(&admin(), "DELETE", &format!("{SECRETS}/taken"), Value::Null).await;
    assert_eq!(fixture.who_am_i(&taken, "one").await, UNAUTHORIZED, "the Secret was deleted");
    let again = bearer(&fixture.token_secret("taken").await);
    let (code, mut secret) = fixture.send(&admin(), "GET", &format!("{SECRETS}/taken"), Value::Null).await;
    assert_eq!(code, 200);
    let data = secret.as_object_mut().and_then(|secret| secret.object_mut("data")).expect("data");
    data.insert("token", "b3RoZXI=");
    fixture.send(&admin(), "PUT", &format!("{SECRETS}/taken"), secret).await;
    assert_eq!(fixture.who_am_i(&again, "one").await, UNAUTHORIZED, "the Secret contains another token");

    let path = "/clusters/one/api/v1/namespaces/default/serviceaccounts";
    fixture.send(&admin(), "DELETE", &format!("{path}/robot"), Value::Null).await;
    assert_eq!(fixture.who_am_i(&kept, "one").await, UNAUTHORIZED, "the ServiceAccount was deleted");
    fixture.wait_for_secret("kept", |code, _| code == 404).await;
    fixture.wait_for_secret("taken", |code, _| code == 404).await;
    let metadata = json!({"name": "early", "annotations": {"kubernetes.io/service-account.name": "robot"}});
    fixture.create(SECRETS, json!({"metadata": metadata, "type": "kubernetes.io/service-account-token"})).await;
    fixture.wait_for_secret("early", |code, _| code == 404).await;
}

#[tokio::test]
async fn logical_clusters_do_not_expose_the_platforms_metrics() {
    let fixture = Fixture::new().await;
    let mut request = Request::get("/clusters/one/metrics").body(Full::new(Bytes::new())).expect("a request");
    request.extensions_mut().insert(admin().user.expect("an in-process user"));
    let response = ApiService::new(fixture.server.clone()).oneshot(request).await.expect("infallible");
    let body = response.into_body().collect().await.expect("infallible").to_bytes();
    let text = String::from_utf8_lossy(&body);
    let families: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).collect();
    assert_eq!(
        families,
        ["apiserver_request_total", "apiserver_store_objects", "apiserver_store_size_bytes"],
        "{text}"
    );
    assert!(text.contains("Stored objects of this cluster"), "{text}");
    let (_, root) = fixture.send(&admin(), "GET", "/clusters/one/", Value::Null).await;
    let paths = root.at(&["paths"]).and_then(Value::as_array).unwrap_or_default();
    assert!(paths.contains(&Value::from("/apis")) && paths.contains(&Value::from("/metrics")), "{root}");
}

#[tokio::test]
async fn key_rotation_revokes_tokens_unless_the_old_key_is_kept() {
    let fixture = Fixture::new().await;
    let robot = bearer(&fixture.account("one").await);
    let tenant = fixture.server.tenant(&Tenant::logical("one")).expect("the tenant");
    let old = tenant.access.service_account_issuer().expect("an issuer");
    assert!(fixture.who_am_i(&robot, "one").await.starts_with("system:serviceaccount:"));
    let new = RandomKeys.generate().expect("a key");
    let with = |also: &[allotment_pki::PublicKey]| {
        let keys = ServiceAccountKeys::new(new.clone(), also).expect("keys");
        Some(ServiceAccountIssuer { keys, ..(*old).clone() })
    };
    tenant.access.set_service_account_issuer(with(old.keys.verifying()));
    assert!(fixture.who_am_i(&robot, "one").await.starts_with("system:serviceaccount:"));
    tenant.access.set_service_account_issuer(with(&[]));
    assert_eq!(fixture.who_am_i(&robot, "one").await, UNAUTHORIZED);
}

#[tokio::test]
async fn only_in_process_users_get_short_lived_tokens() {
    let fixture = Fixture::new().await;
    fixture.account("one").await;
    let path = "/clusters/one/api/v1/namespaces/default/serviceaccounts/robot/token";
    let token_request = |seconds: i64| json!({"kind": "TokenRequest", "spec": {"expirationSeconds": seconds}});
    let external = Credentials {
        user: Some(UserInfo { groups: vec![GROUP_MASTERS.to_owned()], ..UserInfo::default() }),
        ..Credentials::default()
    };
    for (credentials, seconds, expect) in [
        (&external, 599, "spec.expirationSeconds: Invalid value: 599: may not specify a duration less than 10 minutes"),
        (&external, 600, ""),
        (&external, (1 << 32) + 1, "may not specify a duration larger than 2^32 seconds"),
        (&admin(), 60, ""),
        (&admin(), 0, "may not specify a duration less than 10 minutes"),
    ] {
        let (code, body) = fixture.send(credentials, "POST", path, token_request(seconds)).await;
        assert_eq!(code, if expect.is_empty() { 201 } else { 422 }, "{seconds}: {body}");
        assert!(text(&body, &["message"]).contains(expect), "{seconds}: {body}");
    }
}

#[tokio::test]
async fn cannot_impersonate_in_process_users() {
    let fixture = Fixture::new().await;
    let headers =
        vec![("impersonate-user", "x".to_owned()), ("impersonate-extra-allotment.dev%2fin-process", "true".to_owned())];
    let identity = fixture.who_am_i(&Credentials { headers, ..admin() }, "one").await;
    assert!(identity.starts_with("400 "), "{identity}");
}

/// Calls `who_am_i` as the robot account of tenant `one`, with the given impersonation headers.
async fn robot_as(fixture: &Fixture, token: &str, headers: &[(&'static str, &str)]) -> String {
    let headers = headers.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
    fixture.who_am_i(&Credentials { headers, ..bearer(token) }, "one").await
}

impl Fixture {
    /// Grants cluster-wide permissions to the robot account of tenant `one`.
    async fn allow_robot(&self, name: &str, rules: Value) {
        let rbac = "/clusters/one/apis/rbac.authorization.k8s.io/v1";
        self.create(&format!("{rbac}/clusterroles"), json!({"metadata": {"name": name}, "rules": rules})).await;
        let binding = json!({
            "metadata": {"name": name}, "roleRef": {"kind": "ClusterRole", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": "robot", "namespace": "default"}]
        });
        self.create(&format!("{rbac}/clusterrolebindings"), binding).await;
    }
}

#[tokio::test]
async fn constrained_impersonation_limits_user_and_verb() {
    const GROUP: &str = "authentication.k8s.io";
    let fixture = Fixture::new().await;
    let token = fixture.account("one").await;
    let jane = [("impersonate-user", "jane")];
    let robot = "User \"system:serviceaccount:default:robot\" cannot";
    let none = format!(
        "403 selfsubjectreviews.{GROUP} is forbidden: {robot} impersonate-on:user-info:create resource \
         \"selfsubjectreviews\" in API group \"{GROUP}\" at the cluster scope"
    );
    assert_eq!(robot_as(&fixture, &token, &jane).await, none);
    let verbs = json!(["impersonate-on:user-info:create", "impersonate-on:arbitrary-node:create"]);
    fixture
        .allow_robot("on", json!([{"apiGroups": [GROUP], "resources": ["selfsubjectreviews"], "verbs": verbs}]))
        .await;
    let denied = robot_as(&fixture, &token, &jane).await;
    let expect = format!(
        "403 users.{GROUP} \"jane\" is forbidden: {robot} impersonate:user-info resource \"users\" in API group \
         \"{GROUP}\" at the cluster scope"
    );
    assert_eq!(denied, expect);
    let rules = json!([
        {"apiGroups": [GROUP], "resources": ["users"], "verbs": ["impersonate:user-info"], "resourceNames": ["jane"]},
        {"apiGroups": [GROUP], "resources": ["groups"], "verbs": ["impersonate:user-info"]},
        {"apiGroups": [GROUP], "resources": ["nodes"], "verbs": ["impersonate:arbitrary-node"]}
    ]);
    fixture.allow_robot("who", rules).await;
    assert_eq!(robot_as(&fixture, &token, &jane).await, "jane system:authenticated");
    assert!(robot_as(&fixture, &token, &[("impersonate-user", "bob")]).await.starts_with("403 users."));
    let masters = robot_as(&fixture, &token, &[jane[0], ("impersonate-group", "system:masters")]).await;
    assert!(masters.ends_with("impersonating the system:masters group is not allowed"), "{masters}");
    let node = robot_as(&fixture, &token, &[("impersonate-user", "system:node:n")]).await;
    assert_eq!(node, "system:node:n system:nodes,system:authenticated");
    let (code, body) = fixture
        .send(
            &Credentials { headers: vec![("impersonate-user", "jane".to_owned())], ..bearer(&token) },
            "GET",
            "/clusters/one/version",
            Value::Null,
        )
        .await;
    assert_eq!(code, 403, "{body}");
    assert!(text(&body, &["message"]).contains("cannot impersonate-on:user-info:get path \"/version\""), "{body}");
}

#[tokio::test]
async fn legacy_impersonation_is_unconstrained() {
    let fixture = Fixture::new().await;
    let token = fixture.account("one").await;
    let rules = json!([{"apiGroups": [""], "resources": ["users", "groups"], "verbs": ["impersonate"]}]);
    fixture.allow_robot("old", rules).await;
    let node = robot_as(&fixture, &token, &[("impersonate-user", "system:node:n")]).await;
    assert_eq!(node, "system:node:n system:authenticated");
    let masters =
        robot_as(&fixture, &token, &[("impersonate-user", "x"), ("impersonate-group", "system:masters")]).await;
    assert_eq!(masters, "x system:masters,system:authenticated");
    // The last successful mode is tried first, so its error is returned.
    let denied = robot_as(&fixture, &token, &[("impersonate-user", "x"), ("impersonate-uid", "u")]).await;
    assert!(denied.contains("cannot impersonate resource \"uids\""), "{denied}");
}

#[tokio::test]
async fn rbac_changes_apply_to_the_next_request() {
    let fixture = Fixture::new().await;
    let alice = fixture.client(0, "alice", 3600);
    let rbac = "/clusters/one/apis/rbac.authorization.k8s.io/v1/namespaces/default";
    let secrets = "/clusters/one/api/v1/namespaces/default/secrets";
    let rules = json!([{"verbs": ["list"], "apiGroups": [""], "resources": ["secrets"]}]);
    fixture.create(&format!("{rbac}/roles"), json!({"metadata": {"name": "r"}, "rules": rules})).await;
    for _ in 0..5 {
        assert_eq!(fixture.send(&alice, "GET", secrets, Value::Null).await.0, 403);
        let binding = json!({
            "metadata": {"name": "b"}, "subjects": [{"kind": "Group", "name": "team"}],
            "roleRef": {"kind": "Role", "name": "r"}
        });
        fixture.create(&format!("{rbac}/rolebindings"), binding).await;
        assert_eq!(fixture.send(&alice, "GET", secrets, Value::Null).await.0, 200);
        let (code, _) = fixture.send(&admin(), "DELETE", &format!("{rbac}/rolebindings/b"), Value::Null).await;
        assert_eq!(code, 200);
    }
    let other = fixture.client(1, "alice", 3600);
    let other_secrets = secrets.replace("one", "two");
    assert_eq!(
        fixture.send(&other, "GET", &other_secrets, Value::Null).await.0,
        403,
        "tenants must not share permissions"
    );
}

#[tokio::test]
async fn aggregated_roles_track_source_roles() {
    let fixture = Fixture::new().await;
    let roles = "/clusters/one/apis/rbac.authorization.k8s.io/v1/clusterroles";
    let rule = json!({"verbs": ["get"], "apiGroups": ["example.com"], "resources": ["things"]});
    let label = "rbac.authorization.k8s.io/aggregate-to-view";
    fixture
        .create(roles, json!({"metadata": {"name": "part", "labels": {label: "true"}}, "rules": [(rule.clone())]}))
        .await;
    let has_rule = || async {
        let (_, role) = fixture.send(&admin(), "GET", &format!("{roles}/admin"), Value::Null).await;
        role.get("rules").and_then(Value::as_array).unwrap_or_default().contains(&rule)
    };
    let until = |expected: bool| async move {
        let limit = tokio::time::timeout(std::time::Duration::from_secs(20), async {
            while has_rule().await != expected {
                tokio::task::yield_now().await;
            }
        });
        limit.await.unwrap_or_else(|_| {
            panic!("admin {} the rule of a role that is part of view", if expected { "lacks" } else { "keeps" })
        });
    };
    until(true).await;
    fixture.send(&admin(), "DELETE", &format!("{roles}/part"), Value::Null).await;
    until(false).await;
}
