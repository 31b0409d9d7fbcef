//! ClusterSnapshots and their copies, in both modes.

use allotment_api::names::API_VERSION;
use allotment_api::requests::ClusterSnapshot;
use allotment_fields::Fields as _;
use k8s_openapi::ByteString;
use kube::Client;
use serde_json::{Value, json};

use crate::create_cluster::check_command;
use crate::garden::Verb::{Create, Delete, Get, List, Merge, MergeStatus};
use crate::garden::{User, builtin};
use crate::harness::{
    Server, TestEnv, allot, client, client_from, client_with_token, code, embedded_only, eventually, impersonate,
    kube_apiserver_in_soak,
};
use crate::permissions::restricted_kubeconfig;

fn object(kind: &str, key: &str, spec: Value) -> Value {
    let mut object = builtin(kind, key);
    (object["apiVersion"], object["spec"]) = (json!(API_VERSION), spec);
    object
}

fn snapshot(key: &str, source: &str) -> Value {
    object("ClusterSnapshot", key, json!({"clusterRequestRef": {"name": source}}))
}

async fn bind(admin: &User, namespace: &str, user: &str, role: &str) {
    let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": {"generateName": "member-", "namespace": namespace}, "subjects": [{"kind": "User", "name": user}],
        "roleRef": {"kind": "ClusterRole", "name": role}});
    admin.can(Create, &binding).await;
}

/// Takes the snapshot `golden` of the ClusterRequest `r` in a namespace.
pub(crate) async fn take(admin: &Client, namespace: &str) {
    let admin = User(admin.clone());
    let golden = admin.can(Create, &snapshot(&format!("{namespace}/golden"), "r")).await;
    admin.wait_for_reason(&golden, "Ready", "Taken").await;
}

/// Makes all new clusters of the Purpose `mcp` copies of that snapshot.
pub(crate) async fn use_by_default(admin: &Client, namespace: &str) {
    let admin = User(admin.clone());
    let patch = json!({"spec": {"snapshotRef": {"namespace": namespace, "name": "golden"}, "allowedNamespaces": {}}});
    let purpose = admin.can(Merge(patch), &object("Purpose", "mcp", json!({}))).await;
    admin.wait_for(&purpose, |it| it["status"]["observedGeneration"] == purpose["metadata"]["generation"]).await;
}

#[tokio::test]
async fn team_copies_a_snapshot_that_outlives_its_source() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = User(client(&env.kubeconfig()).await);
    admin.can(Create, &builtin("Namespace", "team")).await;
    for role in ["allotment:requests-view", "allotment:requests-edit", "allotment:snapshots-use"] {
        bind(&admin, "team", "system:serviceaccount:team:few", role).await;
    }
    let secrets = json!([{"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}]);
    let member = restricted_kubeconfig(&env, &admin.0, "team", secrets).await;
    let run = |line: &str, code: i32, expect: &str| {
        check_command(allot(&env).env("KUBECONFIG", &member), &format!("{line} -n team"), code, expect)
    };
    let create =
        |flags: &str, expect: &str| run(&format!("create cluster {flags} --static --write-kubeconfig -"), 0, expect);

    let base_config = create("base --version 1.35", "Created cluster");
    let (base, later) = (User(client_from(&base_config).await), builtin("ConfigMap", "default/later"));
    let fixture = base.can(Create, &builtin("Secret", "default/fixture")).await;
    let mut declared = builtin("Secret", "default/declared");
    declared["type"] = json!("kubernetes.io/service-account-token");
    declared["metadata"]["annotations"] = json!({"kubernetes.io/service-account.name": "app"});
    base.can(Create, &builtin("ServiceAccount", "default/app")).await;
    base.can(Create, &declared).await;
    let declared_token = async |user: &User| {
        user.wait_for(&declared, |it| it["data"]["token"].is_string()).await;
        let token: ByteString =
            serde_json::from_value(user.can(Get, &declared).await["data"]["token"].take()).expect("base64");
        String::from_utf8(token.0).expect("a token")
    };
    let source_token = declared_token(&base).await;
    let check_copy = async |kubeconfig: &str| {
        let copy = User(client_from(kubeconfig).await);
        let found = eventually(async || copy.send(&Get, &fixture).await).await;
        assert_eq!(found["metadata"]["uid"], fixture["metadata"]["uid"]);
        assert_eq!(code(copy.send(&Get, &later).await), 404);
        for (token, expected) in [(&source_token, 401), (&declared_token(&copy).await, 403)] {
            assert_eq!(code(User(client_with_token(kubeconfig, token).await).send(&Get, &fixture).await), expected);
        }
        assert_eq!(copy.0.apiserver_version().await.expect("a version").minor, "35");
    };
    run("create cluster first --from golden", 2, "SnapshotNotFound");
    run("explain cluster first", 0, "take one with `allot create snapshot`");
    run("explain request first", 0, "ClusterSnapshot team/golden does not exist");
    run("create snapshot golden --cluster typo", 1, "ClusterRequest team/typo does not exist");
    run("create snapshot golden --cluster base", 0, "contains 2 Secrets,");
    run("create snapshot golden --cluster base", 1, "pass --replace");
    base.can(Create, &later).await;
    // The command fails on a denial that the scheduler does not revise within a second.
    let denied = object("ClusterRequest", "team/first", json!({}));
    admin.wait_for(&denied, |it| it["status"]["status"] != "Denied").await;
    let first = create("first --from golden", "a copy of snapshot team/golden");
    check_copy(&first).await;
    create("first --from golden", "is not copied again");
    run("explain request first", 0, "copy of    ClusterSnapshot team/golden");
    let token = base_config.split("token: ").nth(1).and_then(|rest| rest.lines().next()).expect("a token");
    for (kubeconfig, expected) in [(&base_config, 200), (&first, 401)] {
        let holder = User(client_with_token(kubeconfig, token.trim_matches('"')).await);
        assert_eq!(code(holder.send(&Get, &fixture).await), expected);
    }
    run("create cluster base --from golden", 1, "different spec.snapshotRef;");
    run("create cluster newer --from golden --version 1.36", 2, "SnapshotVersionMismatch");
    run("cp backup base unused", 1, "allot create snapshot");
    let direct = check_other_teams(&env, &admin).await;
    check_simulation(&env);
    let late = abandon_snapshot(&admin, direct).await;

    // Neither a new source with the same name, a restart nor a wiped status changes the snapshot.
    let golden = admin.can(Get, &snapshot("team/golden", "base")).await;
    admin.cannot(Merge(json!({"spec": {"clusterRequestRef": {"name": "first"}}})), &golden, &["immutable"]).await;
    run("delete cluster base", 0, "");
    create("base", "Created cluster");
    server.kill();
    env.shorten_lease().await;
    let server = Server::start(&env).await;
    let admin = User(client(&env.kubeconfig()).await);
    eventually(async || admin.send(&MergeStatus(Value::Null), &golden).await).await;
    assert_eq!(
        admin.wait_for_reason(&golden, "Ready", "Taken").await["status"]["content"],
        golden["status"]["content"]
    );
    let second = create("second --from team/golden", "a copy of snapshot team/golden");

    run("delete snapshot golden", 0, "Deleted snapshot golden");
    run("get snapshots", 0, "No snapshots found");
    check_copy(&first).await;
    check_copy(&second).await;

    // A copy whose snapshot is gone fails instead of starting empty.
    server.wait_for_log("released the data of a deleted ClusterSnapshot").await;
    let mut config = object("ProviderConfig", "late", json!({"providerRef": "local"}));
    config["apiVersion"] = json!(format!("local.{API_VERSION}"));
    admin.can(Create, &config).await;
    admin.wait_for_reason(&late, "ClusterHealthy", "Failed").await;
}

/// Checks that `allot simulate` reads the snapshots that a request and the Purpose `ci` name.
fn check_simulation(env: &TestEnv) {
    let file = env.path().join("request.json");
    for (name, expect) in [("golden", "granted   1: 0 on existing"), ("another", "ConflictingSnapshots")] {
        let request = object("ClusterRequest", "team/r", json!({"purposes": ["ci"], "snapshotRef": {"name": name}}));
        std::fs::write(&file, request.to_string()).expect("a file");
        let line = format!("simulate -f {}", file.display());
        check_command(allot(env).env("KUBECONFIG", env.kubeconfig()), &line, 0, expect);
    }
}

/// Checks that only the verb `use` opens `team/golden` to a user who can write all kinds that name a snapshot.
/// Returns the manifest of a Cluster that is a copy.
async fn check_other_teams(env: &TestEnv, admin: &User) -> Value {
    admin.can(Create, &builtin("Namespace", "other")).await;
    bind(admin, "other", "guest", "cluster-admin").await;
    bind(admin, "team", "guest", "allotment:requests-edit").await;
    let rbac = "rbac.authorization.k8s.io/v1";
    let role = json!({"apiVersion": rbac, "kind": "ClusterRole", "metadata": {"name": "purposes"},
        "rules": [{"apiGroups": ["*"], "resources": ["purposes"], "verbs": ["create"]}]});
    let binding = json!({"apiVersion": rbac, "kind": "ClusterRoleBinding", "metadata": {"name": "purposes"},
        "subjects": [{"kind": "User", "name": "guest"}], "roleRef": {"kind": "ClusterRole", "name": "purposes"}});
    admin.can(Create, &role).await;
    admin.can(Create, &binding).await;
    let guest = User(impersonate(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig"), "guest").await);
    guest.cannot(Create, &snapshot("team/mine", "base"), &["needs full access", "get secrets"]).await;

    let users = |name: &str| {
        let reference = json!({"namespace": "team", "name": name});
        let mut cluster =
            object("Cluster", "other/direct", json!({"clusterProviderRef": {"name": "local", "profile": "local"}}));
        cluster["metadata"]["annotations"][ClusterSnapshot::COPY_OF] = json!(format!("team/{name}"));
        let request = object("ClusterRequest", "other/copy", json!({"purposes": ["mcp"], "snapshotRef": reference}));
        [request, object("Purpose", "ci", json!({"snapshotRef": reference})), cluster]
    };
    for object in ["golden", "missing"].into_iter().flat_map(users) {
        guest.cannot(Create, &object, &["needs the verb use"]).await;
    }
    bind(admin, "team", "guest", "allotment:snapshots-use").await;
    let [request, purpose, mut cluster] = users("golden");
    guest.wait_for_reason(&guest.can(Create, &request).await, "Ready", "ClusterReady").await;
    guest.can(Create, &purpose).await;
    let inherited = guest.can(Create, &object("ClusterRequest", "other/inherited", json!({"purposes": ["ci"]}))).await;
    // The snapshot's Secrets stay in its namespace, unless the Purpose selects others.
    guest.wait_for(&inherited, |it| it["status"]["reason"] == "NamespaceNotAllowed").await;
    admin.can(Merge(json!({"spec": {"allowedNamespaces": {}}})), &purpose).await;
    guest.wait_for_reason(&inherited, "Ready", "ClusterReady").await;
    guest.cannot(Create, &cluster, &["spec.kubernetes.version", "must be \"1.35."]).await;
    let golden = admin.can(Get, &snapshot("team/golden", "base")).await;
    cluster["spec"]["kubernetes"]["version"] = golden["status"]["content"]["version"].clone();
    let direct = guest.wait_for_reason(&guest.can(Create, &cluster).await, "ClusterHealthy", "AllGood").await;
    assert_eq!(direct["metadata"]["annotations"][ClusterSnapshot::COPY_OF_UID], golden["metadata"]["uid"]);
    cluster
}

/// Removes a snapshot's finalizer while it waits for a copy whose profile is not published. Returns that Cluster.
async fn abandon_snapshot(admin: &User, mut cluster: Value) -> Value {
    let brief = snapshot("team/brief", "base");
    admin.wait_for_reason(&admin.can(Create, &brief).await, "Ready", "Taken").await;
    cluster["metadata"]["name"] = json!("late");
    cluster["metadata"]["annotations"][ClusterSnapshot::COPY_OF] = json!("team/brief");
    cluster["spec"]["clusterProviderRef"]["profile"] = json!("late");
    admin.wait_for(&admin.can(Create, &cluster).await, |it| it["status"].is_object()).await;
    admin.can(Delete, &brief).await;
    admin.wait_for_reason(&brief, "Ready", "Deleting").await;
    admin.can(Merge(json!({"metadata": {"finalizers": null}})), &brief).await;
    admin.wait_for(&brief, Value::is_null).await;
    cluster
}

#[tokio::test]
async fn snapshot_that_exceeded_the_quota_is_replaced_by_the_next_attempt() {
    embedded_only!("the limit does not depend on the mode");
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &["--tenant-max-objects=250"]).await;
    let command = || {
        let mut command = allot(&env);
        command.env("KUBECONFIG", env.kubeconfig());
        command
    };
    check_command(&mut command(), "create cluster base", 0, "Created cluster");
    let take = |number: &usize| format!("create snapshot s{number} --cluster base");
    let fails =
        |number: &usize| !command().args(take(number).split(' ')).output().expect("allot runs").status.success();
    let failed = (0..20).find(fails).expect("the quota ends");
    check_command(&mut command(), &take(&failed), 2, "exceeded quota");
    check_command(&mut command(), "delete snapshot s0", 0, "Deleted snapshot");
    check_command(&mut command(), &take(&failed), 0, "Created snapshot");
}

#[tokio::test]
async fn spare_copies_give_no_owner_more_than_its_share() {
    embedded_only!("the shares do not depend on the mode");
    let env = TestEnv::new();
    // This leaves 32Mi for objects.
    let server = Server::start_with(&env, &["--memory-limit", "256Mi"]).await;
    let admin = User(client(&env.kubeconfig()).await);
    let line = "create cluster r --static --write-kubeconfig -";
    let source = check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), line, 0, "Created");
    let source = User(client_from(&source).await);
    for _ in 0..4 {
        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "metadata": {"generateName": "large-", "annotations": {"padding": "a".repeat(250_000)}},
            "roleRef": {"kind": "ClusterRole", "name": "view"}});
        source.can(Create, &binding).await;
    }
    take(&admin.0, "default").await;
    let spec = json!({"dedicated": true, "warm": 1, "allowedNamespaces": {},
        "snapshotRef": {"namespace": "default", "name": "golden"}});
    admin.can(Create, &object("Purpose", "copies", spec)).await;

    let is_ready =
        |it: &Value| it.list("status.conditions").iter().any(|it| it["type"] == "Ready" && it["status"] == "True");
    let is_refused = |it: &Value| it["status"].to_string().contains("exceeded share: namespace default");
    let request = async |key: &str| {
        eventually(async || {
            let clusters = admin.can(List, &object("Cluster", "allot-clusters/", json!({}))).await;
            let has_spare = clusters.list("").iter().any(|it| it.list("spec.tenants").is_empty() && is_ready(it));
            (has_spare || server.log().contains("the spare is not copied")).then_some(()).ok_or("no spare")
        })
        .await;
        let request = admin.can(Create, &object("ClusterRequest", key, json!({"purposes": ["copies"]}))).await;
        admin.wait_for(&request, |it| is_ready(it) || is_refused(it)).await
    };
    let mut granted = 0;
    while is_ready(&request(&format!("default/copy-{granted}")).await) {
        granted += 1;
    }
    let usage = http::Request::get("/usage/self").body(Vec::new()).expect("a request");
    let storage = source.0.request::<Value>(usage).await.expect("the usage")["storage"].take();
    assert!(granted > 0 && storage["used"].as_u64() <= storage["limit"].as_u64(), "{granted} copies: {storage}");
    admin.can(Create, &builtin("Namespace", "other")).await;
    assert!(is_ready(&request("other/copy").await));
}
