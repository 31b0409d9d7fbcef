//! The shares of watches, memory and storage, and streamed lists, as clients see them.

mod growth;
mod hosts;

use std::io::Read as _;
use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::ResponseBody;
use allotment_apiserver::auth::{GROUP_MASTERS, UserInfo};
use allotment_apiserver::shares::{OwnedPart, Party, PlatformScope, ShareLimits, SharePolicy};
use allotment_machinery::json::{Value, parse};
use allotment_machinery::{json, yaml};
use allotment_store::{HistoryLimits, Memory, Part, Store, StoreError, Tenant};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};

use crate::fixture::{Fixture, JsonResponse};
use crate::{CONFIG_MAPS, config_map, names};

/// A policy in which a cluster belongs to the first letter of its name, and is released if that ends with `-old`.
#[derive(Debug)]
struct ByLetter;

#[async_trait::async_trait]
impl SharePolicy for ByLetter {
    fn party(&self, cluster: &Tenant, _: &str) -> Party {
        Party { owner: Some(cluster.as_str()[..1].to_owned()), ..Party::default() }
    }

    fn owners(&self, cluster: &Tenant) -> Vec<OwnedPart> {
        let (owner, is_released) = (cluster.as_str()[..1].to_owned(), cluster.as_str().ends_with("-old"));
        Vec::from_iter((!cluster.is_platform()).then(|| OwnedPart { prefix: String::new(), owner, is_released }))
    }

    fn released_remedy(&self, _owner: &str) -> String {
        "delete them".to_owned()
    }

    async fn platform_scope(&self, _: &dyn Store, name: &str) -> Result<Option<PlatformScope>, StoreError> {
        Ok(Some(PlatformScope { name: name.to_owned(), namespaces: vec![name.to_owned()], common_prefix: None }))
    }
}

/// Starts a server with `memory` MiB. An eighth is for storage, and a 32nd for each user's responses.
async fn start(memory: u64, clusters: &[&str]) -> Fixture {
    let fixture = Fixture::with_store(Memory::new(0, HistoryLimits { events: 1000, bytes: 256 << 10 })).await;
    with_shares(fixture, memory, clusters).await
}

async fn with_shares(fixture: Fixture, memory: u64, clusters: &[&str]) -> Fixture {
    let mut limits = ShareLimits::default();
    (limits.memory, limits.user_watches, limits.platform_bytes) = (Some(memory << 20), 2, 250_000);
    fixture.server.set_share_limits(limits);
    fixture.server.set_share_policy(Arc::new(ByLetter));
    for cluster in clusters {
        fixture.tenant(cluster).await;
    }
    fixture
}

/// Builds a request of a remote user, who is the administrator of every logical cluster.
fn request(fixture: &Fixture, user: &str, method: &str, path: &str, body: &Value) -> Request<Full<Bytes>> {
    let mut request = fixture.request(method, path, body);
    let groups = if path.starts_with("/clusters/") { vec![GROUP_MASTERS.to_owned()] } else { Vec::new() };
    request.extensions_mut().insert(UserInfo { name: user.to_owned(), groups, ..UserInfo::default() });
    request
}

async fn send(fixture: &Fixture, user: &str, method: &str, path: &str, body: &Value) -> JsonResponse {
    fixture.execute(request(fixture, user, method, path, body)).await
}

async fn open(fixture: &Fixture, user: &str, path: &str, headers: &[(&'static str, &str)]) -> Response<ResponseBody> {
    let mut request = request(fixture, user, "GET", path, &Value::Null);
    for (name, value) in headers {
        request.headers_mut().insert(*name, value.parse().expect("a header"));
    }
    fixture.raw(request).await
}

async fn read(response: Response<ResponseBody>) -> Bytes {
    response.into_body().collect().await.expect("infallible").to_bytes()
}

async fn bind(fixture: &Fixture, user: &str, role: &str) {
    let role_ref = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role});
    let binding =
        json!({"metadata": {"name": user}, "roleRef": role_ref, "subjects": [{"kind": "User", "name": user}]});
    fixture.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding).await;
}

fn maps(cluster: &str) -> String {
    format!("/clusters/{cluster}{CONFIG_MAPS}")
}

/// Creates ConfigMaps of 100 kB until one is rejected. Returns their number and the message.
async fn fill(fixture: &Fixture, user: &str, path: &str) -> (usize, String) {
    for count in 0..100 {
        let response = send(fixture, user, "POST", path, &config_map(&format!("m{count}"), &"x".repeat(100_000))).await;
        if response.code != 201 {
            assert_eq!(response.code, 403, "{}", response.body);
            return (count, response.text("message"));
        }
    }
    panic!("{path} has no limit");
}

#[tokio::test]
async fn impersonation_adds_no_watches_and_only_platform_administrators_are_exempt() {
    let fixture = start(64, &["a"]).await;
    bind(&fixture, "operator", "cluster-admin").await;
    let mut held = Vec::new();
    for (number, expected) in [200, 200, 429].into_iter().enumerate() {
        let other = format!("other-{number}");
        let headers = [("impersonate-user", other.as_str()), ("impersonate-group", GROUP_MASTERS)];
        held.push(open(&fixture, "u", &format!("{}?watch=1", maps("a")), &headers).await);
        assert_eq!(held[2 * number].status(), expected);
        held.push(open(&fixture, "operator", &format!("{CONFIG_MAPS}?watch=1"), &[]).await);
        assert_eq!(held[2 * number + 1].status(), 200);
    }
    let message = String::from_utf8_lossy(&read(held.remove(4)).await).into_owned();
    assert!(message.contains("holds 2 of its limit of 2 watches"), "{message}");
    let metrics = fixture.server.render_metrics().await;
    for line in [r#"share_owner_used{resource="watches",owner="a"} 2"#, r#"rejections_total{resource="watches"} 1"#] {
        assert!(metrics.contains(line), "{metrics}");
    }
    fixture.server.add_metrics(|| "team_usage 1\n".to_owned());
    assert!(fixture.server.render_metrics().await.contains("team_usage"));
}

#[tokio::test]
async fn one_owners_clusters_leave_storage_for_a_neighbor() {
    let clusters = ["a1", "a2", "a3", "a4"];
    let fixture = start(32, &[&clusters[..], &["b"]].concat()).await;
    let mut counts = Vec::new();
    for cluster in clusters {
        let (count, message) = fill(&fixture, "u", &maps(cluster)).await;
        assert!(message.contains("of its limit of") && message.contains("memory limit"), "{message}");
        counts.push(count);
    }
    assert_eq!(counts, [20, 7, 0, 0], "a cluster gets half of 4 MiB, and its owner two thirds");
    assert_eq!(fill(&fixture, "v", &maps("b")).await.0, 7);

    let stored = || fixture.store.footprint(Part::Tenant(&Tenant::logical("a1")));
    let before = stored();
    assert_eq!(send(&fixture, "u", "DELETE", &format!("{}/m0", maps("a1")), &Value::Null).await.code, 200);
    assert!((100_000..101_000).contains(&(before - stored())));
    fixture.server.remove_tenant(&Tenant::logical("a1")).await.expect("the cluster is removed");
    assert!(fill(&fixture, "u", &maps("a3")).await.0 > 10);
}

#[tokio::test]
async fn clusters_that_have_not_started_yet_count_toward_their_owner() {
    let fixture = start(32, &["a1", "a2", "a3"]).await;
    for cluster in ["a1", "a2"] {
        fill(&fixture, "u", &maps(cluster)).await;
    }
    let fixture = with_shares(fixture.restarted().await, 32, &["a3"]).await;
    fixture.server.expect_stored_tenants().await.expect("a list");
    assert_eq!(fill(&fixture, "u", &maps("a3")).await.0, 0);
}

#[tokio::test]
async fn released_data_counts_and_is_reported_but_blocks_no_platform_write() {
    let fixture = start(32, &["a1-old", "a2-old", "a3", "b"]).await;
    fixture.create("/api/v1/namespaces", json!({"metadata": {"name": "a"}})).await;
    bind(&fixture, "u", "edit").await;
    for cluster in ["a1-old", "a2-old"] {
        fill(&fixture, "u", &maps(cluster)).await;
    }
    let (count, message) = fill(&fixture, "u", &maps("a3")).await;
    assert!(count == 0 && message.contains("a has released still store 27"), "{message}");
    assert!(message.ends_with("bytes; delete them"), "{message}");
    let map = config_map("m", &"x".repeat(100_000));
    assert_eq!(send(&fixture, "u", "POST", "/api/v1/namespaces/a/configmaps", &map).await.code, 201);

    // A user without any permission sees only its own owner.
    let usage = async |cluster: &str| {
        let mut request = fixture.request("GET", &format!("/clusters/{cluster}/usage/self"), &Value::Null);
        request.extensions_mut().insert(UserInfo { name: "reader".to_owned(), ..UserInfo::default() });
        serde_json::from_slice::<serde_json::Value>(&read(fixture.raw(request).await).await).expect("JSON")
    };
    let (own, other) = (usage("a3").await, usage("b").await);
    assert!(own["storage"]["owner"] == "a" && own["storage"]["released"].as_u64() > Some(2_700_000), "{own}");
    assert!(other["storage"]["owner"] == "b" && other["storage"]["released"] == 0, "{other}");
    let watches = serde_json::json!({"resource": "watches", "level": "identity", "cluster": null, "name": "reader",
        "used": 0, "limit": 2});
    assert!(own["shares"].as_array().is_some_and(|rows| rows.contains(&watches)), "{own}");
    assert_eq!(send(&fixture, "v", "GET", "/usage/self", &Value::Null).await.code, 403);
}

#[tokio::test]
async fn platform_limit_stops_users_but_not_administrators_or_revocations() {
    let fixture = start(1024, &[]).await;
    bind(&fixture, "u", "cluster-admin").await;
    let rule = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]});
    let role = json!({"metadata": {"name": "maps"}, "rules": [rule]});
    fixture.create("/apis/rbac.authorization.k8s.io/v1/clusterroles", role).await;
    bind(&fixture, "v", "maps").await;
    let (count, message) = fill(&fixture, "v", CONFIG_MAPS).await;
    assert!(count == 2 && message.contains("limit of 250000 bytes") && message.contains("--platform-max"), "{message}");
    assert_eq!(fill(&fixture, "v", "/api/v1/namespaces/kube-public/configmaps").await.0, 2);
    assert_eq!(send(&fixture, "u", "POST", CONFIG_MAPS, &config_map("admin", &"x".repeat(60_000))).await.code, 201);
    assert_eq!(send(&fixture, "v", "POST", CONFIG_MAPS, &config_map("small", "")).await.code, 403);
    let metrics = fixture.server.render_metrics().await;
    assert!(metrics.contains(r#"{resource="stored_bytes",owner="namespace default"} 26"#), "{metrics}");
    let update = config_map("m0", &"x".repeat(100_100));
    assert_eq!(send(&fixture, "v", "PUT", &format!("{CONFIG_MAPS}/m0"), &update).await.code, 200);
}

#[tokio::test]
async fn body_that_cannot_be_parsed_within_the_memory_gets_413() {
    let fixture = start(64, &["a"]).await;
    let dense = json!({"metadata": {"name": "m"}, "items": (vec![json!({"a": 1}); 20_000])});
    let response = send(&fixture, "u", "POST", &maps("a"), &dense).await;
    assert!(response.code == 413 && response.text("message").contains("the limit is 5592405"), "{}", response.body);
    assert_eq!(send(&fixture, "u", "POST", &maps("a"), &config_map("m", &dense.to_string())).await.code, 201);
}

#[tokio::test(start_paused = true)]
async fn unread_responses_stop_only_their_holder() {
    let fixture = start(64, &["a"]).await;
    fixture.create(&maps("a"), config_map("m", &"x".repeat(500_000))).await;
    let (path, mut frames) = (format!("{}/m", maps("a")), Vec::new());
    for _ in 0..5 {
        // The connection has taken the frame, but has not sent it.
        frames.push(open(&fixture, "u", &path, &[]).await.into_body().frame().await);
    }
    let rejected = send(&fixture, "u", "GET", &path, &Value::Null).await;
    assert!(rejected.code == 429 && rejected.text("message").contains("unsent responses"), "{}", rejected.body);
    assert_eq!(open(&fixture, "v", &path, &[]).await.status(), 200);
    assert_eq!(send(&fixture, "u", "DELETE", &format!("{path}?dryRun=All"), &Value::Null).await.code, 200);
    frames.clear();
    assert_eq!(open(&fixture, "u", &path, &[]).await.status(), 200);
}

/// Returns a cluster with 30 ConfigMaps of 100 kB, which exceed a user's share of responses.
async fn large_collection() -> (Fixture, String) {
    let fixture = start(64, &["a"]).await;
    for number in 0..30 {
        let mut map = config_map(&format!("m{number:02}"), &"line\n".repeat(17_000));
        let metadata = map.as_object_mut().and_then(|map| map.get_mut("metadata")?.as_object_mut());
        metadata.expect("metadata").insert("labels", json!({"large": "yes"}));
        fixture.create(&maps("a"), map).await;
    }
    fixture.wait_for(&format!("{}/kube-root-ca.crt", maps("a")), |response| response.code == 200).await;
    (fixture, format!("{}?labelSelector=large", maps("a")))
}

#[tokio::test]
async fn large_lists_are_streamed_in_every_format() {
    let (fixture, path) = large_collection().await;
    let expected = fixture.get(&path).await.body;
    assert_eq!(names(&expected).len(), 30);

    let mut body = open(&fixture, "u", &path, &[("accept", "application/yaml")]).await.into_body();
    let mut text = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.expect("infallible").into_data().expect("data");
        assert!(frame.len() < 500_000, "a frame of {} bytes", frame.len());
        text.extend_from_slice(&frame);
    }
    assert!(text == yaml::to_string(&expected).into_bytes());

    for query in ["", "&pretty=true"] {
        let compressed =
            read(open(&fixture, "u", &format!("{path}{query}"), &[("accept-encoding", "gzip")]).await).await;
        let mut plain = Vec::new();
        flate2::read::GzDecoder::new(&compressed[..]).read_to_end(&mut plain).expect("gzip");
        assert!(parse(&plain).expect("JSON") == expected, "{query}");
    }
    let accept = [("accept", "application/json;as=Table;g=meta.k8s.io;v=v1")];
    let table = parse(&read(open(&fixture, "u", &path, &accept).await).await).expect("JSON");
    assert_eq!(table.get("rows").and_then(Value::as_array).map(<[Value]>::len), Some(30));
}

#[tokio::test]
async fn unread_watch_does_not_keep_deleted_objects() {
    let (fixture, path) = large_collection().await;
    let watch = open(&fixture, "u", &format!("{path}&watch=1"), &[]).await;
    fixture.server.remove_tenant(&Tenant::logical("a")).await.expect("the cluster is removed");
    let held = |row: &&serde_json::Value| row["level"] == "server" && row["resource"] == "response_bytes";
    let report = fixture.server.share_report();
    assert_eq!(report.as_array().and_then(|rows| rows.iter().find(held)).expect("a total")["used"], 0);
    let events = tokio::time::timeout(Duration::from_secs(20), read(watch)).await.expect("the watch ends");
    assert!(events.len() < 1000, "{} bytes were kept", events.len());
}
