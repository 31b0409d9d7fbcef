//! The inspection commands: `explain cluster --dry-run`, `simulate`, `top` and `tree`.
//!
//! `permissions` covers their behavior for restricted users.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use allotment_api::reasons::Verdict;
use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestGrant, Purpose};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::access::setup_access;
use crate::harness::{
    Server, TestEnv, allot, client, create, create_namespace, embedded_only, run, signal, wait_for, wait_for_deletion,
};

/// Runs a command that must succeed, and parses its stdout as JSON.
#[track_caller]
pub(crate) fn run_json(env: &TestEnv, arguments: &[&str]) -> Value {
    let output = run(env, arguments);
    assert!(output.status.success(), "{arguments:?}: {}", output_text(&output));
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{arguments:?}: {error}: {}", output_text(&output)))
}

pub(crate) fn output_text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[track_caller]
pub(crate) fn check(output: &Output, code: i32, expected_parts: &[&str]) {
    let text = output_text(output);
    assert_eq!(output.status.code(), Some(code), "{text}");
    for part in expected_parts {
        assert!(text.contains(part), "expected {part:?} in: {text}");
    }
}

/// Dry-runs a create and returns the `Warning` headers.
pub(crate) async fn warnings(client: &Client, namespace: &str, request: &Value) -> Vec<String> {
    let path = format!("/apis/cluster.openmcp.cloud/v1alpha1/namespaces/{namespace}/clusterrequests?dryRun=All");
    post_for_warnings(client, &path, request).await
}

/// Creates an object and returns the `Warning` headers.
pub(crate) async fn post_for_warnings(client: &Client, path: &str, request: &Value) -> Vec<String> {
    send_for_warnings(client, http::Request::post(path).header("content-type", "application/json"), request).await
}

/// Sends a merge patch and returns the `Warning` headers.
pub(crate) async fn patch_for_warnings(client: &Client, path: &str, patch: &Value) -> Vec<String> {
    let request = http::Request::patch(path).header("content-type", "application/merge-patch+json");
    send_for_warnings(client, request, patch).await
}

async fn send_for_warnings(client: &Client, request: http::request::Builder, body: &Value) -> Vec<String> {
    let request = request.body(serde_json::to_vec(body).expect("JSON").into());
    let response = client.send(request.expect("a request")).await.expect("a response");
    assert!(response.status().is_success(), "{}", response.status());
    let texts = response.headers().get_all("warning").iter().map(|header| header.to_str().expect("text"));
    texts.map(|text| text.trim_start_matches("299 - ").trim_matches('"').replace("\\\"", "\"")).collect()
}

pub(crate) fn manifest(name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest", "metadata": {"name": name},
        "spec": spec})
}

#[tokio::test]
async fn dry_run_predicts_the_actual_decision() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let purposes = Api::<Purpose>::all(admin.clone());
    for (name, spec) in [
        ("pair", json!({"maxTenants": 2})),
        ("few", json!({"dedicated": true, "maxClusters": 1})),
        ("others", json!({"allowedNamespaces": {"matchLabels": {"no": "body"}}})),
        ("nowhere", json!({"namespace": "not-there"})),
    ] {
        let purpose = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose",
            "metadata": {"name": name}, "spec": spec});
        create(&purposes, purpose).await;
        wait_for(&purposes, name, |purpose| purpose.status.is_some()).await;
    }
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    let grants = Api::<ClusterRequestGrant>::namespaced(admin.clone(), "team");
    let clusters = Api::<Cluster>::all(admin.clone());
    let specs = [
        json!({"purposes": ["pair"], "prefix": "foo-"}),
        json!({"purposes": ["pair"], "prefix": "foo-"}),
        json!({"purposes": ["pair"]}),
        json!({"purposes": ["pair"], "kubernetes": {"version": "1.99"}}),
        json!({"purposes": ["few"]}),
        json!({"purposes": ["few"]}),
        json!({"purposes": ["others"]}),
        json!({"purposes": ["nowhere"]}),
        json!({"purposes": ["nope"]}),
        json!({"purposes": ["mcp"], "traits": [{"or": [{"trait": "a/b"}, {"trait": "c/d"}]}]}),
        json!({"purposes": ["workload", "pair"], "prefix": "x-"}),
    ];
    for (index, spec) in specs.iter().enumerate() {
        let name = format!("r{index}");
        let before: Vec<String> = clusters
            .list(&ListParams::default())
            .await
            .expect("list succeeds")
            .items
            .iter()
            .map(|cluster| cluster.metadata.uid.clone().expect("a UID"))
            .collect();
        let file = env.path().join("shape.json");
        std::fs::write(&file, serde_json::to_string(&manifest(&name, spec)).expect("JSON")).expect("a file");
        let file = file.to_str().expect("text");
        let report = run_json(&env, &["explain", "request", "--dry-run", "-n", "team", "-f", file, "-o", "json"]);
        let warned = warnings(&admin, "team", &manifest(&name, spec)).await;
        let summary = report["answer"].as_str().expect("a response");
        assert!(warned.iter().any(|text| text == summary), "{summary}: {warned:?}");
        assert!(requests.get_opt(&name).await.expect("get succeeds").is_none(), "a dry run stored {name}");

        create(&requests, manifest(&name, spec)).await;
        let decided = wait_for(&requests, &name, |request: &ClusterRequest| {
            request.status.as_ref().is_some_and(|status| status.status.is_some())
        });
        let status = decided.await.status.expect("decided");
        assert_eq!(report["status"], json!(status.status), "{spec}: {report}");
        if status.status == Some(Verdict::Granted) {
            let bound = grants.get(&name).await.expect("a Grant").spec.cluster_ref;
            let existed = before.contains(&bound.uid);
            let expect = if existed { json!(format!("{}/{}", bound.namespace, bound.name)) } else { Value::Null };
            assert_eq!(report["cluster"], expect, "{spec}");
            assert_eq!(report["profile"].is_string(), !existed, "{spec}");
            let honored = status.conditions.iter().find(|condition| condition.type_ == "PrefixHonored");
            let missed = honored.filter(|condition| condition.status == "False").map(|condition| &condition.reason);
            assert_eq!(report["prefixNotHonored"], json!(missed), "{spec}");
        } else {
            assert_eq!(summary, format!("would be {}: {}", status.status.expect("decided"), status.reason));
            assert_eq!(report["message"], json!(status.message), "{spec}");
            let listed = warned.iter().filter(|text| text.starts_with("finding: ")).count();
            assert_eq!(listed, status.findings.len(), "{spec}: {warned:?}");
            // An administrator's JSON output also has the findings that the status omits.
            let explained = run_json(&env, &["explain", "request", &name, "-n", "team", "-o", "json"]);
            let all = report["findings"].as_array().expect("findings");
            assert!(status.findings.iter().all(|finding| all.contains(&json!(finding))), "{spec}: {report}");
            assert_eq!(json!(all.len() - listed), json!(status.findings_omitted.unwrap_or(0)), "{spec}");
            assert_eq!(explained["findings"], report["findings"], "{spec}");
        }
    }
    // For an existing request, a changed spec is previewed and an unchanged one shows the current status.
    let explain = |name: &str, flags: &[&str]| {
        run(&env, &[&["explain", "request", name, "-n", "team", "--dry-run"], flags].concat())
    };
    check(&explain("r8", &["-p", "mcp"]), 0, &["would create a Cluster from local/local"]);
    check(&explain("r8", &["-p", "nope"]), 0, &["Denied (UnknownPurpose)"]);
    check(&explain("r0", &["-p", "mcp"]), 0, &["would stay Granted on Cluster", "is already granted"]);
    check(&explain("new", &["-p", "pair", "--prefix", "No"]), 1, &["spec.prefix"]);
    std::fs::write(env.path().join("odd.yaml"), "kind: Purpose\napiVersion: cluster.openmcp.cloud/v1alpha1\n")
        .expect("a file");
    let odd = env.path().join("odd.yaml");
    check(&explain("new", &["-f", odd.to_str().expect("text")]), 1, &["Purpose (1)", "contains no ClusterRequest"]);
    let misspelt = json!({"purposes": ["pair"], "prefx": "a-"});
    std::fs::write(&odd, serde_json::to_string(&manifest("x", &misspelt)).expect("JSON")).expect("a file");
    check(&explain("new", &["-f", odd.to_str().expect("text")]), 1, &["prefx"]);
}

#[tokio::test]
async fn simulate_predicts_the_outcome_and_writes_nothing() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let purposes = Api::<Purpose>::all(admin.clone());
    let trio = |max: u32| {
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose", "metadata": {"name": "trio"},
            "spec": {"maxTenants": 3, "maxClusters": max}})
    };
    create(&purposes, trio(3)).await;
    wait_for(&purposes, "trio", |purpose| purpose.status.is_some()).await;
    check(&run(&env, &["request", "first", "-n", "team", "-p", "trio", "--wait"]), 0, &["Granted"]);
    let arguments = ["simulate", "-n", "team", "-p", "trio", "--count", "10", "-o", "json"];
    let report = run_json(&env, &arguments);
    let clusters = Api::<Cluster>::all(admin.clone());
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    let existing = clusters.list(&ListParams::default()).await.expect("list succeeds").items;
    let known = requests.list(&ListParams::default()).await.expect("list succeeds").items;
    assert_eq!((existing.len(), known.len()), (1, 1), "a simulation wrote something");
    assert_eq!(report["requests"]["granted"], 8, "{report}");
    assert_eq!(report["requests"]["pending"], 2, "{report}");
    assert_eq!(report["requests"]["reasons"][0]["reason"], "MaxClustersReached");
    assert_eq!(report["newClusters"][0]["clusters"], 2, "{report}");
    assert_eq!(report["existingClusters"][0]["requests"], 2, "{report}");
    assert_eq!(report, run_json(&env, &arguments), "the simulation must be deterministic");

    for index in 0..10 {
        create(&requests, manifest(&format!("r{index}"), &json!({"purposes": ["trio"]}))).await;
    }
    let mut granted = 0;
    for index in 0..10 {
        let name = format!("r{index}");
        let decided = wait_for(&requests, &name, |request: &ClusterRequest| {
            request.status.as_ref().is_some_and(|status| status.status.is_some())
        });
        let status = decided.await.status.expect("decided");
        granted += usize::from(status.status == Some(Verdict::Granted));
    }
    assert_eq!(granted, 8);
    assert_eq!(clusters.list(&ListParams::default()).await.expect("list succeeds").items.len(), 3);

    // Raising maxClusters would unblock the pending requests.
    let file = env.path().join("trio.yaml");
    std::fs::write(&file, serde_json::to_string(&trio(4)).expect("JSON")).expect("a file");
    let report = run_json(&env, &["simulate", "--purpose-file", file.to_str().expect("text"), "-o", "json"]);
    assert_eq!(
        (&report["waitingBefore"]["count"], &report["waitingBefore"]["granted"]),
        (&json!(2), &json!(2)),
        "{report}"
    );
    let text = run(&env, &["simulate", "-n", "team", "-p", "trio", "--without-provider", "local"]);
    check(&text, 0, &["NoReadyProvider", "no new Cluster"]);
    let cluster = existing[0].metadata.name.clone().expect("a name");
    let drained =
        run(&env, &["simulate", "-n", "team", "-p", "workload", "--drain", &format!("allot-clusters/{cluster}")]);
    check(&drained, 0, &["granted   1"]);
    check(&run(&env, &["simulate", "--drain", "no/where"]), 1, &["--drain", "no/where"]);
    check(&run(&env, &["simulate", "--without-provider", "missing"]), 1, &["--without-provider", "missing"]);
    check(&run(&env, &["simulate", "-p", "trio", "--prefix", "No"]), 1, &["spec.prefix"]);
    let typo = run(&env, &["simulate", "-n", "typo", "-p", "trio"]);
    check(&typo, 1, &["namespaces \"typo\" not found", "select another namespace with -n"]);
    assert!(typo.stdout.is_empty(), "{}", output_text(&typo));
    // Without arguments, the command reports on the requests that are not granted.
    create(&requests, manifest("lone", &json!({"purposes": ["nope"]}))).await;
    let report = run(&env, &["simulate"]);
    check(
        &report,
        0,
        &["currently pending or denied", "denied    1 for nope: UnknownPurpose", "2 for trio: MaxClusters"],
    );
}

#[tokio::test]
async fn top_counts_manual_clusters_like_the_purpose_status() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    for name in ["team", "strangers"] {
        create_namespace(&admin, name).await;
    }
    let namespaces = Api::<Namespace>::all(admin.clone());
    let label = json!({"metadata": {"labels": {"may": "ask"}}});
    namespaces.patch("team", &PatchParams::default(), &Patch::Merge(&label)).await.expect("the write succeeds");
    let purposes = Api::<Purpose>::all(admin.clone());
    let purpose = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose",
        "metadata": {"name": "own"}, "spec": {"maxClusters": 1, "allowedNamespaces": {"matchLabels": {"may": "ask"}}}});
    create(&purposes, purpose).await;
    let create_cluster = async |namespace: &str| {
        let cluster = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
            "metadata": {"name": "hand"}, "spec": {"purposes": ["own"], "dedicated": false,
            "clusterProviderRef": {"name": "local", "profile": "local"}, "kubernetes": {"version": "1.36.3"}}});
        create(&Api::<Cluster>::namespaced(admin.clone(), namespace), cluster).await;
    };
    create_cluster("strangers").await;
    let assert_count = async |count: i64, full: bool| {
        wait_for(&purposes, "own", |purpose| {
            purpose.status.as_ref().is_some_and(|status| status.clusters == Some(count))
        })
        .await;
        let report = run_json(&env, &["top", "purposes", "-o", "json"]);
        let items = report["purposes"]["items"].as_array().expect("items");
        let row = items.iter().find(|item| item["purpose"] == "own").expect("the object exists");
        assert_eq!((&row["clusters"], &row["full"]), (&json!(count), &json!(full)), "{row}");
    };
    assert_count(0, false).await;
    create_cluster("team").await;
    assert_count(1, true).await;
}

#[tokio::test]
async fn top_shows_requests_and_streams_changes() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "team").await;
    let report = run_json(&env, &["top", "-o", "json"]);
    let cluster = &report["clusters"]["items"][0];
    assert_eq!((&cluster["health"], &cluster["tenants"], &cluster["room"]), (&json!("Ready"), &json!(1), &json!(1)));
    assert_eq!(cluster["access"], 1, "{report}");
    assert_eq!(report["requests"]["granted"], 1);
    assert_eq!(report["providers"]["items"][0]["ready"], true);
    let mcp = report["purposes"]["items"].as_array().and_then(|all| all.iter().find(|item| item["purpose"] == "mcp"));
    assert_eq!(mcp.expect("the object exists")["clusters"], 1, "{report}");
    let elsewhere = run_json(&env, &["top", "-n", "default", "-o", "json"]);
    assert_eq!((&elsewhere["clusters"]["total"], &elsewhere["requests"]["granted"]), (&json!(0), &json!(0)));

    let mut watching = allot(&env)
        .args(["top", "requests", "--watch=1s", "-o", "json"])
        .env("KUBECONFIG", env.kubeconfig())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("allot runs");
    let mut lines = BufReader::new(watching.stdout.take().expect("a pipe")).lines();
    let mut next = || -> Value {
        let line = lines.next().expect("more output").expect("a line");
        serde_json::from_str(&line).expect("one JSON document per line")
    };
    assert_eq!(next()["requests"]["notGranted"], 0);
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    create(&requests, manifest("odd", &json!({"purposes": ["nope"]}))).await;
    let seen =
        std::iter::from_fn(|| Some(next())).find(|report| report["requests"]["items"][0]["reason"] == "UnknownPurpose");
    let odd = seen.expect("the request is listed")["requests"]["items"][0].clone();
    assert_eq!((&odd["request"], &odd["status"]), (&json!("team/odd"), &json!("Denied")));
    requests.delete("odd", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "odd").await;
    assert!(std::iter::from_fn(|| Some(next())).any(|report| report["requests"]["notGranted"] == 0));
    watching.kill().expect("the process is running");
    watching.wait().expect("the process exits");
}

/// Starts `allot top --watch` and returns its output lines.
fn watching(env: &TestEnv, stderr: &std::path::Path) -> (Child, Lines<BufReader<ChildStdout>>) {
    let mut watching = allot(env)
        .args(["top", "requests", "--watch=1s", "-o", "json"])
        .env("KUBECONFIG", env.kubeconfig())
        .stdout(Stdio::piped())
        .stderr(std::fs::File::create(stderr).expect("a file"))
        .spawn()
        .expect("allot runs");
    let lines = BufReader::new(watching.stdout.take().expect("a pipe")).lines();
    (watching, lines)
}

/// Waits for a child to exit, and returns its exit code.
async fn wait_for_exit(mut child: Child) -> Option<i32> {
    let started = tokio::time::Instant::now();
    loop {
        if let Some(status) = child.try_wait().expect("the process status") {
            return status.code();
        }
        if started.elapsed() > Duration::from_secs(20) {
            child.kill().expect("the process is running");
            child.wait().expect("the process exits");
            panic!("the command did not exit");
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn top_watch_exits_on_closed_pipe_and_survives_restart() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let errors = env.path().join("errors");
    // Nothing changes, so the command must detect the closed pipe without writing.
    let (child, mut lines) = watching(&env, &errors);
    lines.next().expect("more output").expect("a line");
    drop(lines);
    assert_eq!(wait_for_exit(child).await, Some(0));

    let (mut child, mut lines) = watching(&env, &errors);
    let mut next =
        || serde_json::from_str::<Value>(&lines.next().expect("more output").expect("a line")).expect("JSON");
    assert_eq!(next()["requests"]["notGranted"], 0);
    server.interrupt().await;
    let started = tokio::time::Instant::now();
    while !std::fs::read_to_string(&errors).expect("a file").contains("retrying") {
        assert!(started.elapsed() < Duration::from_secs(20), "the outage was not reported");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "default");
    create(&requests, manifest("odd", &json!({"purposes": ["nope"]}))).await;
    assert!(std::iter::from_fn(|| Some(next())).any(|report| report["requests"]["notGranted"] == 1));
    child.kill().expect("the process is running");
    child.wait().expect("the process exits");
}

/// Starts a mock server that responds to `max` requests with empty lists, and then hangs. Returns its kubeconfig and a
/// task that completes when a request is hanging.
async fn hanging_server(env: &TestEnv, max: usize) -> (String, tokio::task::JoinHandle<TcpStream>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let server = format!("http://{}", listener.local_addr().expect("an address"));
    let hangs = tokio::spawn(async move {
        // The client opens another connection if the last one has not returned to its pool yet.
        let (requests, mut connections) = (Arc::new(AtomicUsize::new(0)), tokio::task::JoinSet::new());
        loop {
            tokio::select! {
                biased;
                Some(ended) = connections.join_next() => {
                    if let Ok(Some(hanging)) = ended {
                        return hanging;
                    }
                }
                accepted = listener.accept() => {
                    connections.spawn(serve_empty_lists(accepted.expect("a connection").0, requests.clone(), max));
                }
            }
        }
    });
    let kubeconfig = json!({"apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": server}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}], "users": [{"name": "c", "user": {}}]});
    let path = env.path().join("hangs.kubeconfig");
    std::fs::write(&path, kubeconfig.to_string()).expect("a file");
    (path.to_str().expect("text").to_owned(), hangs)
}

/// Responds until the server has had `max` requests, and then returns the connection. Returns `None` if it closes.
async fn serve_empty_lists(mut connection: TcpStream, requests: Arc<AtomicUsize>, max: usize) -> Option<TcpStream> {
    loop {
        let mut buffer = Vec::new();
        while !buffer.ends_with(b"\r\n\r\n") {
            connection.read_buf(&mut buffer).await.ok().filter(|read| *read > 0)?;
        }
        if requests.fetch_add(1, Ordering::Relaxed) >= max {
            return Some(connection);
        }
        let body = json!({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": [], "major": "1",
            "minor": "36", "gitVersion": "", "gitCommit": "", "gitTreeState": "", "buildDate": "",
            "goVersion": "", "compiler": "", "platform": ""})
        .to_string();
        let head = format!("HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
        connection.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.ok()?;
    }
}

#[tokio::test]
async fn top_watch_exits_on_sigint_during_a_hung_request() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    // Serve the version and five lists, so that the second refresh hangs.
    let (kubeconfig, hangs) = hanging_server(&env, 6).await;
    let mut command = allot(&env);
    command.args(["top", "--watch=1s", "--kubeconfig", &kubeconfig]).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().expect("allot runs");
    let _kept = child.stdout.take();
    let hanging = tokio::time::timeout(Duration::from_secs(20), hangs).await.expect("a second refresh");
    signal(child.id(), "INT");
    assert_eq!(wait_for_exit(child).await, Some(0));
    drop(hanging);
}

#[tokio::test]
async fn tree_shows_spares_access_and_policies() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "team").await;
    let policies = Api::<allotment_api::requests::AccessPolicy>::namespaced(admin.clone(), "team");
    create(
        &policies,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessPolicy", "metadata": {"name": "open"},
        "spec": {"from": [{"namespace": "guests"}], "names": ["r"], "permissions": [
            {"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}]}}),
    )
    .await;
    let purposes = Api::<Purpose>::all(admin.clone());
    create(
        &purposes,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose",
        "metadata": {"name": "fast"}, "spec": {"dedicated": true, "warm": 1}}),
    )
    .await;
    let spare_named = wait_for(&purposes, "fast", |purpose| {
        purpose.metadata.annotations.as_ref().is_some_and(|annotations| !annotations.is_empty())
    });
    spare_named.await;
    let policy = "      └─ AccessPolicy team/open allows access from guests";
    let outputs = std::iter::repeat_with(|| run(&env, &["tree"]));
    // The spare is created just after its name is recorded.
    let last = outputs.take(100).find(|output| output_text(output).contains("(spare)")).expect("the spare is shown");
    check(&last, 0, &["AccessRequest team/a Granted", policy.trim(), "[fast]"]);
    check(&run(&env, &["tree", "-n", "team", "-o", "name"]), 0, &["cluster.cluster.openmcp.cloud/mcp-"]);
}

#[test]
fn prints_help_and_completions() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    check(&run(&env, &["simulate", "--help"]), 0, &["Examples:", "allot simulate"]);
    check(&run(&env, &["help", "explain", "request"]), 0, &["Examples:", "--dry-run"]);
    check(&run(&env, &["help", "nothing"]), 64, &["allot help"]);
    for shell in ["bash", "zsh", "fish"] {
        check(&run(&env, &["completion", shell]), 0, &["simulate", "dry-run", "leaf-lifetime"]);
    }
}
