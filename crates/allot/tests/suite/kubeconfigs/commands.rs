//! Commands and the `existing` provider with split kubeconfigs, broken servers and an authenticating proxy.

use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use allotment_api::requests::{AccessRequest, Cluster};
use allotment_machinery::yaml;
use http::Request;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use kube::Api;
use kube::client::Body;
use serde_json::{Value, json};

use super::fixture::{Identity, StandIn, encode, kubeconfig, output, respond, write_script};
use crate::access::{is_granted, setup_access};
use crate::commands::{check, output_text};
use crate::harness::{
    Server, TestEnv, allot, client, client_from, client_with_token, create, create_namespace, embedded_only, wait_for,
};
use crate::{existing, kind};

fn parse(text: &[u8]) -> Value {
    serde_json::from_slice(&yaml::parse(str::from_utf8(text).expect("UTF-8")).expect("YAML").to_vec()).expect("JSON")
}

/// Runs a command against a stand-in.
async fn run(authority: &Identity, server: &StandIn, arguments: &str) -> Output {
    let env = TestEnv::new();
    let document = kubeconfig(&server.url(), authority, json!({"token": "t"}));
    std::fs::write(env.kubeconfig(), document.to_string()).expect("a file");
    let mut command = allot(&env);
    command.args(arguments.split(' ')).env("KUBECONFIG", env.kubeconfig());
    output(command).await
}

#[tokio::test]
async fn commands_end_when_the_server_is_broken() {
    embedded_only!("it uses no platform");
    let authority = Identity::new("ca", None);
    let unavailable = StandIn::start(&authority, |_| async { respond(503, "") }).await;
    check(&run(&authority, &unavailable, "credential a").await, 1, &["status 503"]);
    assert_eq!(unavailable.take_calls().len(), 2, "the version and the AccessRequest are requested once");

    let silent = StandIn::start(&authority, |_| std::future::pending()).await;
    let commands =
        ["request a --purpose mcp --wait", "access a --wait", "cp kubeconfig a --wait", "certs a --rotate ca"];
    let commands = commands.map(|command| format!("{command} --timeout 1s"));
    for output in futures::future::join_all(commands.iter().map(|command| run(&authority, &silent, command))).await {
        check(&output, 1, &["timed out after 1.0 s"]);
    }
}

#[tokio::test]
async fn discovery_waits_for_a_slow_credential_plugin() {
    embedded_only!("it uses no platform");
    let (env, authority) = (TestEnv::new(), Identity::new("ca", None));
    let server = StandIn::start(&authority, |_| async { respond(404, "") }).await;
    let (plugin, dir) = (env.path().join("plugin"), env.path().join(".kube"));
    // The default context has three seconds to respond.
    write_script(&plugin, r#"sleep 4; touch "$0.done"; echo '{"status": {"token": "t"}}'"#);
    let document = kubeconfig(&server.url(), &authority, json!({"exec": {"command": plugin}}));
    std::fs::create_dir_all(&dir).expect("a directory");
    std::fs::write(dir.join("config"), document.to_string()).expect("a file");
    let mut command = allot(&env);
    command.args(["get", "clusters"]);
    let text = output_text(&output(command).await);
    assert!(plugin.with_extension("done").exists(), "{text}");
}

#[tokio::test]
async fn credential_waits_for_an_expired_token_to_be_renewed() {
    embedded_only!("it uses no platform");
    let (authority, reads) = (Identity::new("ca", None), Arc::new(AtomicUsize::new(0)));
    let server = StandIn::start(&authority, move |request: Request<Incoming>| {
        let body = if request.uri().path().contains("/secrets/") {
            let (token, year) = if reads.fetch_add(1, Ordering::Relaxed) == 0 { ("old", 2000) } else { ("new", 2200) };
            let expiration = encode(&format!("{year}-01-01T00:00:00Z"));
            json!({"metadata": {"name": "s"}, "data": {"token": encode(token), "expirationTimestamp": expiration}})
        } else {
            json!({"metadata": {"name": "a"}, "spec": {}, "status": {"status": "Granted",
                "access": {"type": "Token", "clusterUID": "u", "secretRef": {"name": "s"}}}})
        };
        std::future::ready(respond(200, &body.to_string()))
    })
    .await;
    check(&run(&authority, &server, "credential a").await, 0, &[r#""token":"new""#]);
}

#[tokio::test]
async fn access_works_from_split_files_and_merging_keeps_edits() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let (access, _) = setup_access(&client(&env.kubeconfig()).await, "team").await;
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}]);
    let spec = json!({"requestRef": {"name": "r"}, "permissions": [{"namespace": "kube-public", "rules": rules}]});
    create(&access, json!({"metadata": {"name": "b"}, "spec": spec})).await;
    wait_for(&access, "b", is_granted).await;

    // The file that is merged into has the platform's context, but not its cluster and user.
    let mine = env.path().join("mine");
    let text =
        "\u{feff}current-context: p\r\ncontexts: [{name: p, context: {cluster: allotment, user: allotment}}]\r\n";
    std::fs::write(&mine, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("a file");
    let merge = || {
        let arguments = ["access", "b", "-n", "team", "--merge", "--yes"];
        let list = format!("mine:{}", env.kubeconfig().display());
        allot(&env).args(arguments).env("KUBECONFIG", list).current_dir(env.path()).output().expect("allot runs")
    };
    check(&merge(), 0, &["add to"]);
    let mut merged = parse(&std::fs::read(&mine).expect("the file"));
    assert_eq!(merged["contexts"][1]["context"]["namespace"], "kube-public");
    let arguments: Vec<String> =
        serde_json::from_value(merged["users"][0]["user"]["exec"]["args"].clone()).expect("args");
    check(&allot(&env).args(arguments).output().expect("allot runs"), 0, &["ExecCredential"]);

    merged["contexts"][1]["context"]["namespace"] = json!("web");
    std::fs::write(&mine, merged.to_string()).expect("a file");
    check(&merge(), 0, &["is already up to date"]);
    merged["clusters"][0]["cluster"]["server"] = json!("https://127.0.0.1:1");
    std::fs::write(&mine, merged.to_string()).expect("a file");
    let updated = merge();
    check(&updated, 0, &["update in"]);
    let merged = parse(&std::fs::read(&mine).expect("the file"));
    assert_eq!(merged["contexts"][1]["context"]["namespace"], "web", "{}", output_text(&updated));
}

#[tokio::test]
async fn access_is_pending_while_a_proxy_rejects_the_clusters_tokens() {
    embedded_only!("the access controller is the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    existing::request_cluster(&admin, "logical", json!({"purposes": ["mcp"]})).await;
    let target = kind::standalone_admin(&kind::grant_access(&admin, "logical", "logical").await).await;

    // Like Rancher, the proxy knows only its own token unless JWT authentication is enabled.
    let (authority, accepts_jwt) = (Identity::new("ca", None), Arc::new(AtomicBool::new(false)));
    let (upstream, enabled) = (client_from(&target).await, accepts_jwt.clone());
    let proxy = StandIn::start(&authority, move |request: Request<Incoming>| {
        let (upstream, target, enabled) = (upstream.clone(), target.clone(), enabled.clone());
        async move {
            let (mut head, body) = request.into_parts();
            let authorization = head.headers.remove("authorization").expect("a token");
            let upstream = match authorization.to_str().expect("ASCII").trim_start_matches("Bearer ") {
                "rancher" => upstream,
                token if enabled.load(Ordering::Relaxed) => client_with_token(&target, token).await,
                _ => return respond(401, "must authenticate"),
            };
            head.uri = head.uri.to_string().trim_start_matches("/k8s/clusters/c-1").parse().expect("a path");
            let Ok(body) = body.collect().await else { return respond(400, "") };
            let response = upstream.send(Request::from_parts(head, Body::from(body.to_bytes()))).await;
            response.unwrap_or_else(|_| respond(502, ""))
        }
    })
    .await;
    let url = format!("{}/k8s/clusters/c-1", proxy.url());
    existing::apply_example(&admin, &kubeconfig(&url, &authority, json!({"token": "rancher"})).to_string()).await;
    let spec = json!({"clusterProviderRef": {"name": "existing", "profile": "production"}, "purposes": ["mcp"]});
    create(&Api::<Cluster>::namespaced(admin.clone(), "team"), json!({"metadata": {"name": "c"}, "spec": spec})).await;

    let access = Api::<AccessRequest>::namespaced(admin, "team");
    create(&access, json!({"metadata": {"name": "a"}, "spec": {"clusterRef": {"name": "c"}, "permissions": []}})).await;
    let is_rejected =
        |found: &AccessRequest| found.status.as_ref().is_some_and(|status| status.reason == "TokenRejected");
    let status = wait_for(&access, "a", is_rejected).await.status.expect("a status");
    assert!(status.message.starts_with(&url) && status.access.is_none(), "{status:?}");
    accepts_jwt.store(true, Ordering::Relaxed);
    wait_for(&access, "a", is_granted).await;
}
