//! `allot console` over plain HTTP: its guards, its permissions and its actions. `tests/console` drives a browser.

mod deletions;
mod members;
mod views;

use std::path::Path;
use std::process::Stdio;

use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, Purpose};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::ListParams;
use kube::config::Kubeconfig;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::harness::{
    Server, TIMEOUT, TestEnv, allot, client, client_from, create, create_namespace, retry_forbidden, wait_for,
};

/// A console process, which is killed when this is dropped.
pub(crate) struct Console {
    _child: Child,
    host: String,
    token: String,
}

impl Console {
    pub(crate) async fn start(env: &TestEnv, kubeconfig: &Path, flags: &[&str]) -> Self {
        let mut command = Command::from(allot(env));
        command.arg("console").arg("--kubeconfig").arg(kubeconfig).args(flags);
        let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("allot starts");
        let mut lines = BufReader::new(child.stdout.take().expect("stdout")).lines();
        let url = lines.next_line().await.expect("text").expect("a URL");
        let (host, token) = url.trim_start_matches("http://").split_once("/#token=").expect("a token");
        assert!(host.starts_with("127.0.0.1:") && token.len() >= 32, "{url}");
        Console { _child: child, host: host.to_owned(), token: token.to_owned() }
    }

    /// Sends a request with the headers of the console's own page. A change to an empty value omits a header.
    async fn send(&self, target: &str, changes: &[(&str, &str)], body: &str) -> BufReader<TcpStream> {
        let (origin, bearer) = (format!("http://{}", self.host), format!("Bearer {}", self.token));
        // HTTP/1.0 responses are not chunked.
        let mut request = format!("{target} HTTP/1.0\r\ncontent-length: {}\r\n", body.len());
        for (name, value) in [("host", &*self.host), ("origin", &*origin), ("authorization", &*bearer)] {
            let value = changes.iter().find(|(changed, _)| *changed == name).map_or(value, |(_, value)| *value);
            if !value.is_empty() {
                request.push_str(&format!("{name}: {value}\r\n"));
            }
        }
        let mut socket = TcpStream::connect(&self.host).await.expect("the console listens");
        socket.write_all(format!("{request}\r\n{body}").as_bytes()).await.expect("the request is sent");
        BufReader::new(socket)
    }

    /// Returns the status code and the whole response.
    async fn call(&self, target: &str, changes: &[(&str, &str)], body: &str) -> (u16, String) {
        let (mut socket, mut text) = (self.send(target, changes, body).await, String::new());
        timeout(TIMEOUT, socket.read_to_string(&mut text)).await.expect("the response ends").expect("text");
        (text.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status code"), text)
    }

    pub(crate) async fn act(&self, action: &str, fields: Value) -> (u16, Value) {
        let (code, text) = self.call(&format!("POST /api/actions/{action}"), &[], &fields.to_string()).await;
        (code, serde_json::from_str(text.split_once("\r\n\r\n").expect("a body").1).expect("JSON"))
    }

    async fn watch(&self, path: &str) -> Events {
        Events(self.send(&format!("GET /api/views{path}"), &[], "").await)
    }
}

struct Events(BufReader<TcpStream>);

impl Events {
    /// Returns the next event that contains `text`.
    async fn wait_for(&mut self, text: &str) -> String {
        let mut last = String::new();
        let found = timeout(TIMEOUT, async {
            while !last.contains(text) {
                let mut line = String::new();
                assert_ne!(self.0.read_line(&mut line).await.expect("text"), 0, "the stream ended after {last}");
                if line.starts_with("data: ") {
                    last = line;
                }
            }
        })
        .await;
        assert!(found.is_ok(), "expected {text:?} in {last}");
        last
    }
}

/// One test covers everything, because each starts a kube-apiserver in external mode.
#[tokio::test]
async fn serves_only_its_own_page_and_only_what_rbac_allows() {
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    for namespace in ["team", "other"] {
        create_namespace(&admin, namespace).await;
    }
    let console = Console::start(&env, &env.kubeconfig(), &[]).await;
    rejects_foreign_requests(&console, &admin).await;
    grants_access_without_showing_credentials(&env, &console, &admin).await;
    corrects_only_requests_without_a_cluster(&console).await;
    says_how_long_data_lasts(&console, &admin).await;
    follows_the_permissions_of_a_tenant(&env, &admin).await;
}

async fn rejects_foreign_requests(console: &Console, admin: &kube::Client) {
    let request = json!({"namespace": "team", "name": "foreign", "purpose": "mcp"}).to_string();
    let wrong_token = format!("Bearer {}", "A".repeat(console.token.len()));
    let cases = [
        ("authorization", "", 401),
        ("authorization", wrong_token.as_str(), 401),
        ("host", "console.example", 403),
        ("host", "", 403),
        ("origin", "http://127.0.0.1:1", 403),
        ("origin", "null", 403),
    ];
    for (header, value, expect) in cases {
        for (target, body) in [("GET /api/views/", ""), ("POST /api/actions/request", request.as_str())] {
            assert_eq!(console.call(target, &[(header, value)], body).await.0, expect, "{target} {header}: {value}");
        }
    }
    assert_eq!(console.call("POST /api/actions/request", &[("origin", "")], &request).await.0, 403);
    assert_eq!(console.call("GET /api/actions/request", &[], "").await.0, 404);
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    assert!(requests.get_opt("foreign").await.expect("a response").is_none());

    for target in ["GET /clusters", "GET /assets/console.js"] {
        let (code, text) = console.call(target, &[("authorization", ""), ("origin", "")], "").await;
        assert_eq!(code, 200, "{text}");
        assert!(text.contains("content-security-policy: default-src 'none'; script-src 'self';"), "{text}");
        assert!(!text.contains("unsafe-") && !text.contains("set-cookie") && !text.contains(&console.token), "{text}");
        assert_eq!(console.call(target, &[("host", "console.example"), ("origin", "")], "").await.0, 403);
    }
}

async fn grants_access_without_showing_credentials(env: &TestEnv, console: &Console, admin: &kube::Client) {
    let mut page = console.watch("/requests/other/hidden").await;
    page.wait_for("does not exist").await;
    let fields = json!({"namespace": "other", "name": "hidden", "purpose": "mcp"});
    assert_eq!(console.act("request", fields).await.1["location"], "/requests/other/hidden");
    page.wait_for("Request access").await;
    let request = Api::<ClusterRequest>::namespaced(admin.clone(), "other").get("hidden").await.expect("a request");
    let select = |uid: Option<String>| json!({"namespace": "other", "name": "hidden", "uid": uid, "role": "view"});
    wait_for(&Api::<ClusterRequestGrant>::namespaced(admin.clone(), "other"), "hidden", |_| true).await;
    assert_eq!(console.act("access", select(request.uid())).await.0, 200);
    let api = Api::<AccessRequest>::namespaced(admin.clone(), "other");
    let is_granted = |it: &AccessRequest| it.status.as_ref().is_some_and(|it| it.status == Some(Verdict::Granted));
    let access = wait_for(&api, "hidden", is_granted).await;
    let shown = page.wait_for("Download kubeconfig").await + &console.watch("/").await.wait_for("Overview").await;

    let (code, reply) = console.act("download", select(access.uid())).await;
    assert_eq!(code, 200, "{reply}");
    assert!(reply["message"].to_string().contains("It expires in "), "{}", reply["message"]);
    let downloaded = reply["download"]["text"].as_str().expect("a kubeconfig");
    let granted = client_from(downloaded).await;
    granted.apiserver_version().await.expect("the kubeconfig works");
    let own = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    for credential in credentials(&own) {
        assert!(!shown.contains(&credential) && !downloaded.contains(&credential), "the caller's credential leaked");
    }
    assert!(credentials(downloaded).iter().all(|token| !shown.contains(token)), "a page contains a token");

    let mut share = select(request.uid());
    for (colleague, code) in [("bob", 200), ("Bob", 422)] {
        share["with"] = json!(colleague);
        assert_eq!(console.act("share", share.clone()).await.0, code, "{colleague}");
    }
    let spec = json!({"requestRef": {"name": "gone"}, "permissions": access.spec.permissions});
    create(&api, json!({"metadata": {"name": "gone"}, "spec": spec})).await;
    console.watch("/requests/other/gone").await.wait_for("Revoke access other/gone").await;
    for name in ["hidden.bob", "gone"] {
        let fields = json!({"namespace": "other", "name": name, "purpose": "mcp", "role": "view"});
        assert_eq!(console.act("request", fields).await.0, 422, "{name}");
    }

    // A confirmation does not apply to a later object with the same name.
    for action in ["revoke", "delete", "kubeconfig", "request"] {
        assert_eq!(console.act(action, select(Some("earlier".to_owned()))).await.0, 422, "{action}");
    }
    assert!(api.get("hidden").await.expect("the access remains").metadata.deletion_timestamp.is_none());
}

async fn corrects_only_requests_without_a_cluster(console: &Console) {
    let fields = |version: &str| json!({"namespace": "other", "name": "retry", "purpose": "mcp", "version": version, "role": "view"});
    assert_eq!(console.act("request", fields("1.12")).await.1["location"], "/requests/other/retry?role=view");
    let mut page = console.watch("/requests/other/retry").await;
    page.wait_for("This request is denied").await;
    console.watch("/requests/other/retry/edit").await.wait_for("Choose them again").await;
    assert_eq!(console.act("request", fields("")).await.0, 200);
    page.wait_for("This cluster runs no Pods").await;
    assert_eq!(console.act("request", fields("1.12")).await.0, 422);
    console.watch("/requests/other/retry?tab=events").await.wait_for("Last seen").await;
    assert!(
        !console
            .watch("/requests/other/retry?tab=yaml")
            .await
            .wait_for("runsPods: false")
            .await
            .contains("managedFields")
    );
}

async fn says_how_long_data_lasts(console: &Console, admin: &kube::Client) {
    let spec = json!({"dedicated": false, "defaultLifetime": "8h", "maxLifetime": "72h"});
    create(&Api::<Purpose>::all(admin.clone()), json!({"metadata": {"name": "review"}, "spec": spec})).await;
    let form = console.watch("/requests/new?purpose=review").await.wait_for("8h (default)").await;
    assert_eq!(form.matches("7 days").count(), 1, "only access can last that long: {form}");
    console.act("request", json!({"namespace": "other", "name": "shop", "purpose": "review", "lifetime": "3h"})).await;
    let stored = Api::<ClusterRequest>::namespaced(admin.clone(), "other").get("shop").await.expect("a request");
    assert_eq!(json!(stored)["spec"]["lifetime"], "3h");
    console.watch("/requests/other/shop").await.wait_for("your namespaces remain").await;
}

/// Returns the tokens and keys in a kubeconfig.
fn credentials(kubeconfig: &str) -> Vec<String> {
    let config = serde_json::to_value(Kubeconfig::from_yaml(kubeconfig).expect("a kubeconfig")).expect("JSON");
    let values = ["token", "client-key-data"].map(|field| config["users"][0]["user"][field].as_str());
    let found: Vec<String> = values.into_iter().flatten().map(str::to_owned).collect();
    assert!(!found.is_empty(), "the kubeconfig has no credential");
    found
}

async fn follows_the_permissions_of_a_tenant(env: &TestEnv, admin: &kube::Client) {
    let rule = json!({"apiGroups": ["cluster.openmcp.cloud"], "resources": ["*"], "verbs": ["get", "list", "watch"]});
    create(&Api::<Role>::namespaced(admin.clone(), "team"), json!({"metadata": {"name": "ada"}, "rules": [rule]}))
        .await;
    let bindings = Api::<RoleBinding>::namespaced(admin.clone(), "team");
    let binding = json!({
        "metadata": {"name": "ada"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "ada"},
        "subjects": [{"kind": "User", "name": "ada"}],
    });
    create(&bindings, binding.clone()).await;
    // In the other namespace, the tenant can read Clusters but not requests.
    let rule = json!({"apiGroups": ["cluster.openmcp.cloud"], "resources": ["clusters"], "verbs": ["list", "watch"]});
    create(&Api::<Role>::namespaced(admin.clone(), "other"), json!({"metadata": {"name": "ada"}, "rules": [rule]}))
        .await;
    create(&Api::<RoleBinding>::namespaced(admin.clone(), "other"), binding).await;
    let mut config = Kubeconfig::read_from(env.kubeconfig()).expect("a kubeconfig");
    for auth in config.auth_infos.iter_mut().filter_map(|user| user.auth_info.as_mut()) {
        auth.impersonate = Some("ada".to_owned());
    }
    let kubeconfig = env.path().join("ada.kubeconfig");
    std::fs::write(&kubeconfig, serde_json::to_string(&config).expect("JSON")).expect("a file");
    let (visible, all) = (Api::<ClusterRequest>::namespaced(client(&kubeconfig).await, "team"), ListParams::default());
    retry_forbidden(|| visible.list(&all)).await;
    let clusters = Api::<Cluster>::namespaced(client(&kubeconfig).await, "other");
    retry_forbidden(|| clusters.list(&all)).await;

    let console = Console::start(env, &kubeconfig, &["-n", "team", "-n", "other"]).await;
    let mut page = console.watch("/requests").await;
    let empty = page.wait_for("No clusters yet").await;
    assert!(empty.contains("; ClusterRequests in team.") && !empty.contains("/providers"), "{empty}");
    console.watch("/clusters").await.wait_for("Clusters in other, team").await;
    let request = json!({"metadata": {"name": "own"}, "spec": {"purposes": ["unknown"]}});
    create(&Api::<ClusterRequest>::namespaced(admin.clone(), "team"), request).await;
    assert!(!page.wait_for("/requests/team/own").await.contains("other/hidden"));
    let shown = empty + &console.watch("/requests/team/own").await.wait_for("This request is denied").await;
    for action in ["/requests/new", "/own/edit", "data-action"] {
        assert!(!shown.contains(action), "a reader is offered {action} in {shown}");
    }
    console.watch("/requests/other/hidden").await.wait_for("You do not have access").await;
    let fields = json!({"namespace": "team", "name": "second", "purpose": "mcp"});
    assert_eq!(console.act("request", fields).await.0, 403);

    bindings.delete("ada", &Default::default()).await.expect("the write succeeds");
    assert!(!page.wait_for("You do not have access").await.contains("/requests/team/own"));
}
