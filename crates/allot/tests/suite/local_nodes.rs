//! The verb for local nodes, and the admission of NodePools. No test here starts a node.

use allotment_api::names::{ADMISSION_SIGNATURE, API_VERSION, SHARED_FILE};
use allotment_api::nodes::NodePool;
use allotment_api::nodes::names::{
    ALLOW_ROOT, HAS_LOCAL_NODES, LOCAL_NODES_ROLE, LOCAL_NODES_VERB, MAY_USE_LOCAL_NODES,
};
use allotment_api::traits::LOCAL_NODES;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::create_cluster::check_command;
use crate::garden::Verb::{Create, Get, Merge};
use crate::garden::{Garden, User, builtin};
use crate::harness::{Server, TestEnv, allot, eventually, external_only, kube_apiserver_in_soak};
use crate::webhook_callers::{delete_webhooks, wait_for_signed_objects};

const DENIED: &[&str] = &[LOCAL_NODES_VERB];

fn object(kind: &str, name: &str, spec: Value) -> Value {
    let (api_version, namespace) = match kind {
        "NodePool" | "NestedControlPlane" => ("controlplane.cluster.x-k8s.io/v1alpha4", Some("team")),
        "ProviderConfig" => ("nested.cluster.openmcp.cloud/v1alpha1", None),
        "Purpose" => (API_VERSION, None),
        _ => (API_VERSION, Some("team")),
    };
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec})
}

pub(crate) fn access(name: &str, field: &str, target: &str) -> Value {
    let rules = json!([{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get"]}]);
    object("AccessRequest", name, json!({field: {"name": target}, "permissions": [{"rules": rules}]}))
}

/// Returns the access of a shared file that can create Pods.
fn root_share(name: &str, field: &str, target: &str) -> Value {
    let mut share = access(name, field, target);
    share["metadata"]["annotations"] = json!({SHARED_FILE: "true"});
    share["spec"]["permissions"][0]["rules"] = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["create"]}]);
    share
}

/// Returns a user with the verb and a colleague without it. Both can write all kinds, and have every verb in `team`.
async fn users(garden: &Garden) -> (User, User) {
    let rbac = "rbac.authorization.k8s.io/v1";
    garden.admin.can(Create, &builtin("Namespace", "team")).await;
    let rules = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["create", "patch", "update"]}]);
    let writer = json!({"apiVersion": rbac, "kind": "ClusterRole", "metadata": {"name": "writer"}, "rules": rules});
    garden.admin.can(Create, &writer).await;
    for (kind, namespace, role, names) in [
        ("ClusterRoleBinding", None, LOCAL_NODES_ROLE, &["owner"][..]),
        ("ClusterRoleBinding", None, "writer", &["owner", "colleague"]),
        ("RoleBinding", Some("team"), "cluster-admin", &["owner", "colleague"]),
    ] {
        let subjects = Vec::from_iter(names.iter().map(|name| json!({"kind": "User", "name": name})));
        let binding = json!({"apiVersion": rbac, "kind": kind, "metadata": {"name": role, "namespace": namespace},
            "subjects": subjects, "roleRef": {"kind": "ClusterRole", "name": role}});
        garden.admin.can(Create, &binding).await;
    }
    (garden.user("owner").await, garden.user("colleague").await)
}

async fn wait_for(garden: &Garden, object: &Value, verdict: &str, text: &str) -> Value {
    let matches = |it: &Value| it["status"]["status"] == verdict && it["status"]["message"].to_string().contains(text);
    garden.admin.wait_for(object, matches).await
}

#[tokio::test]
async fn every_path_to_a_cluster_needs_the_verb() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    let (admin, (owner, colleague)) = (&garden.admin, users(&garden).await);

    let sized = object("ClusterRequest", "sized", json!({"purposes": ["workload"], "nodes": 2}));
    colleague.cannot(Create, &sized, DENIED).await;
    wait_for(&garden, &owner.can(Create, &sized).await, "Denied", "--local-nodes").await;
    colleague.cannot(Merge(json!({"spec": {"nodes": 3}})), &sized, DENIED).await;
    owner.cannot(Merge(json!({"spec": {"nodes": 17}})), &sized, &["spec.nodes", "1 to 16"]).await;
    // The trait alone decides who gets a profile.
    let config = json!({"providerRef": "nested", "runtime": "logical", "traits": [LOCAL_NODES]});
    admin.can(Create, &object("ProviderConfig", "marked", config)).await;
    wait_for(&garden, &sized, "Granted", "ready").await;

    let own = wait_for(&garden, &owner.can(Create, &access("own", "requestRef", "sized")).await, "Granted", "").await;
    let mut copy = access("copy", "requestRef", "sized");
    copy["metadata"]["annotations"][MAY_USE_LOCAL_NODES] = own["metadata"]["annotations"][MAY_USE_LOCAL_NODES].clone();
    wait_for(&garden, &colleague.can(Create, &copy).await, "Denied", LOCAL_NODES_VERB).await;
    let edit = || Merge(json!({"spec": {"ttl": "1h"}}));
    assert!(admin.can(edit(), &copy).await["metadata"]["annotations"][MAY_USE_LOCAL_NODES].is_null());
    colleague.cannot(edit(), &own, DENIED).await;
    let vouch = || Merge(json!({"metadata": {"annotations": {MAY_USE_LOCAL_NODES: "true"}}}));
    wait_for(&garden, &owner.can(vouch(), &copy).await, "Granted", "").await;
    let share = |flags: &str, code: i32, expected: &str| {
        let line = format!("share cluster sized -n team {flags}");
        check_command(allot(&env).current_dir(env.path()).env("KUBECONFIG", env.kubeconfig()), &line, code, expected);
    };
    share("--with eve", 0, "role view");
    share("--with eve --role edit", 1, "would give root");
    share("--user eve --role edit", 1, "would give root");
    share("--with eve", 0, "role view");
    share("--with eve --role edit --allow-root", 0, "role edit");
    share("--with eve --ttl 1h", 0, "role edit");
    // A lower role ends the consent, but not the tokens that the earlier role could create.
    share("--with eve --role view", 3, "role view");
    share("--with eve --role edit", 1, "would give root");

    // The console and manifests get the same protection.
    let mut file = root_share("sized.bob", "requestRef", "sized");
    owner.cannot(Create, &file, &["would give root", ALLOW_ROOT]).await;
    file["metadata"]["annotations"][ALLOW_ROOT] = json!("true");
    wait_for(&garden, &owner.can(Create, &file).await, "Granted", "").await;
    let early = owner.can(Create, &root_share("early", "clusterRef", "direct")).await;

    let cluster = object("Cluster", "direct", json!({"clusterProviderRef": {"name": "nested", "profile": "marked"}}));
    colleague.cannot(Create, &cluster, DENIED).await;
    owner.can(Create, &cluster).await;
    admin.wait_for(&cluster, |it| it["metadata"]["annotations"][HAS_LOCAL_NODES] == "true").await;
    let direct = colleague.can(Create, &access("direct", "clusterRef", "direct")).await;
    wait_for(&garden, &direct, "Denied", LOCAL_NODES_VERB).await;
    owner.cannot(Create, &root_share("late", "clusterRef", "direct"), &["would give root"]).await;
    wait_for(&garden, &early, "Denied", "would give root").await;
    let allow = Merge(json!({"metadata": {"annotations": {ALLOW_ROOT: "true"}}}));
    wait_for(&garden, &owner.can(allow, &early).await, "Granted", "").await;

    for (name, dedicated) in [("spare", true), ("shared", false)] {
        let spec =
            json!({"dedicated": dedicated, "warm": 1, "profiles": ["marked"], "traits": [{"trait": LOCAL_NODES}]});
        let purpose = colleague.can(Create, &object("Purpose", name, spec)).await;
        admin.wait_for(&purpose, |it| it["status"].to_string().contains(LOCAL_NODES_VERB)).await;
        admin.wait_for(&owner.can(vouch(), &purpose).await, |it| it["status"]["clusters"] == 1).await;
        let request = |user: &str| object("ClusterRequest", &format!("{name}-{user}"), json!({"purposes": [name]}));
        wait_for(&garden, &colleague.can(Create, &request("colleague")).await, "Denied", LOCAL_NODES_VERB).await;
        wait_for(&garden, &owner.can(Create, &request("owner")).await, "Granted", "").await;
    }
}

#[tokio::test]
async fn mounts_need_the_verb_and_a_cluster_that_can_have_them() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    let (owner, colleague) = users(&garden).await;
    let mounts = |path: &str| json!([{"directory": "/home/owner/src", "path": path}]);
    let set = |mounts: Value| Merge(json!({"spec": {"mounts": mounts}}));

    let request = object("ClusterRequest", "dev", json!({"purposes": ["mcp"], "mounts": mounts("/src")}));
    colleague.cannot(Create, &request, DENIED).await;
    wait_for(&garden, &owner.can(Create, &request).await, "Denied", "--nodes 1").await;
    colleague.cannot(set(mounts("/other")), &request, DENIED).await;
    colleague.cannot(Merge(json!({"spec": {"priority": 0, "purposes": ["workload"]}})), &request, DENIED).await;
    owner.cannot(set(mounts("/src/../etc")), &request, &["spec.mounts[0].path", "`..`"]).await;
    owner.cannot(set(json!([{"directory": "/proc", "path": "/a"}])), &request, &["spec.mounts[0].directory"]).await;

    // The edit that removes the mounts also removes the mark, and the request then gets a logical cluster.
    colleague.can(set(Value::Null), &request).await;
    wait_for(&garden, &request, "Granted", "").await;
    owner.cannot(set(mounts("/src")), &request, &["Pods run on the platform's machine", MAY_USE_LOCAL_NODES]).await;

    let config = json!({"providerRef": "nested", "nodePool": {"source": {"local": {"mounts": mounts("/src")}}}});
    owner.cannot(Create, &object("ProviderConfig", "own", config), &["spec.mounts"]).await;
    let pool = object("NodePool", "a", json!({"controlPlane": "c", "source": {"local": {"mounts": mounts("/src")}}}));
    colleague.cannot(Create, &pool, DENIED).await;
    owner.can(Create, &pool).await;
    let change = |path: &str| Merge(json!({"spec": {"source": {"local": {"mounts": mounts(path)}}}}));
    owner.cannot(change("/etc/app"), &pool, &["spec.source.local.mounts[0].path", "/etc"]).await;
    owner.can(change("/other"), &pool).await;
}

#[tokio::test]
async fn local_pools_need_the_verb_and_are_limited() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    let (owner, colleague) = users(&garden).await;

    let config =
        object("ProviderConfig", "own", json!({"providerRef": "nested", "nodePool": {"source": {"local": {}}}}));
    colleague.cannot(Create, &config, DENIED).await;
    owner.can(Create, &config).await;
    owner.cannot(Merge(json!({"spec": {"nodePool": null}})), &config, &["immutable"]).await;
    owner.cannot(Merge(json!({"spec": {"runtime": "logical"}})), &config, &["cannot have nodes"]).await;

    let template = json!({"apiGroup": "example.com", "kind": "ExampleMachineTemplate", "name": "small"});
    let pool = json!({"source": {"clusterAPI": {"infrastructureRef": template}}});
    let mut cloud = object("ProviderConfig", "cloud", json!({"providerRef": "nested", "nodePool": pool}));
    colleague.cannot(Create, &cloud, &["spec.nodePool.source.clusterAPI.templateNamespace"]).await;
    cloud["spec"]["nodePool"]["source"]["clusterAPI"]["templateNamespace"] = json!("templates");
    colleague.can(Create, &cloud).await;
    let source = json!({"clusterAPI": {"infrastructureRef": {"name": "large"}}});
    colleague.can(Merge(json!({"spec": {"nodePool": {"source": source}}})), &cloud).await;

    let pool = |name, plane: &str, source: &str| {
        object("NodePool", name, json!({"controlPlane": plane, "source": {source: {}}}))
    };
    let mut copying = pool("copying", "third", "clusterAPI");
    copying["spec"]["source"] = cloud["spec"]["nodePool"]["source"].clone();
    colleague.cannot(Create, &copying, &["you may not get ExampleMachineTemplate templates/small"]).await;
    copying["spec"]["source"]["clusterAPI"]["templateNamespace"] = json!("team");
    colleague.can(Create, &copying).await;
    colleague.can(Create, &pool("manual", "other", "manual")).await;
    colleague.cannot(Create, &pool("a", "plane", "local"), DENIED).await;
    owner.can(Create, &pool("a", "plane", "local")).await;
    owner.cannot(Create, &pool("b", "plane", "manual"), &["spec.source", "NodePool a"]).await;
    owner.can(Create, &pool("b", "plane", "local")).await;
    for (user, replicas, expected) in
        [(&colleague, 2, LOCAL_NODES_VERB), (&owner, 16, "17 local nodes"), (&owner, 15, "Ok(")]
    {
        let pools = Api::<NodePool>::namespaced(user.0.clone(), "team");
        let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
        let result = pools.patch_scale("a", &PatchParams::default(), &patch).await;
        assert!(format!("{result:?}").contains(expected), "{result:?}");
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn unsigned_objects_get_no_local_nodes_unless_they_predate_the_upgrade() {
    external_only!("embedded mode has no webhooks");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    let (admin, (owner, colleague)) = (&garden.admin, users(&garden).await);
    let annotate = |key: &str, value: Option<&str>| Merge(json!({"metadata": {"annotations": {key: value}}}));
    let config = json!({"providerRef": "nested", "runtime": "logical", "traits": [LOCAL_NODES]});
    admin.can(Create, &object("ProviderConfig", "marked", config)).await;
    let cluster = |name| object("Cluster", name, json!({"clusterProviderRef": {"name": "nested", "profile": name}}));
    let signed = owner.can(Create, &cluster("marked")).await;
    admin.wait_for(&signed, |it| it["status"]["providerStatus"]["hasLocalNodes"] == true).await;
    colleague.can(Create, &object("NestedControlPlane", "plane", json!({}))).await;
    wait_for_signed_objects(&admin.0).await;

    assert!(server.interrupt().await.success());
    delete_webhooks(&admin.0).await;
    let spares = json!({"dedicated": true, "warm": 1, "profiles": ["marked"], "traits": [{"trait": LOCAL_NODES}]});
    let mut forged = [
        object("ClusterRequest", "forged", json!({"purposes": ["workload"], "nodes": 1})),
        object("Purpose", "forged", spares),
        object("NodePool", "forged", json!({"controlPlane": "plane", "source": {"local": {}}})),
        cluster("pooled"),
    ];
    // The profile is not published, because this server has no local nodes.
    forged[3]["metadata"]["finalizers"] = json!(["nested.cluster.openmcp.cloud/plane"]);
    forged[3]["spec"]["kubernetes"] = json!({"version": "1.36"});
    for object in &mut forged {
        object["metadata"]["annotations"] = json!({MAY_USE_LOCAL_NODES: "true", HAS_LOCAL_NODES: "true"});
        eventually(async || colleague.send(&Create, object).await).await;
    }
    let config = json!({"providerRef": "nested", "runtime": "logical", "nodePool": {"source": {"local": {}}}});
    admin.can(Create, &object("ProviderConfig", "pooled", config)).await;
    colleague.can(annotate(HAS_LOCAL_NODES, None), &signed).await;
    let spec = json!({"clusterRef": {"namespace": "team", "name": "marked"}, "machines": {"source": {"local": {}}},
        "provider": {"type": "sandbox", "region": "lab"}, "settings": {"controlPlaneRuntime": "process"}});
    let seed = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "Seed", "metadata": {"name": "forged"}, "spec": spec});
    colleague.can(Create, &seed).await;

    let server = Server::start(&env).await;
    let [request, purpose, pool, cluster] = &forged;
    admin.wait_for_reason(pool, "Ready", "AdmissionBypassed").await;
    let is_held = |seed: &Value| seed["status"].to_string().contains(ADMISSION_SIGNATURE);
    admin.wait_for(&seed, is_held).await;
    for object in [request, purpose, cluster, &colleague.can(Create, &access("a", "clusterRef", "marked")).await] {
        admin.wait_for(object, |it| it["status"].to_string().contains(LOCAL_NODES_VERB)).await;
    }
    let edited = owner.can(Merge(json!({"spec": {"labels": {"a": "b"}}})), pool).await;
    assert!(edited["metadata"]["annotations"][ADMISSION_SIGNATURE].is_null());
    colleague.cannot(annotate(ADMISSION_SIGNATURE, Some("accept")), request, &["ask an administrator"]).await;
    admin.can(annotate(ADMISSION_SIGNATURE, Some("accept")), request).await;
    wait_for(&garden, request, "Granted", "").await;

    // Release 0.3 leaves unsigned objects, and a key without this annotation.
    assert!(server.interrupt().await.success());
    let metadata = json!({"namespace": "allot-planes", "name": "admission-key"});
    let key = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata});
    admin.can(annotate("cluster.openmcp.cloud/local-nodes-signed", None), &key).await;
    let _server = Server::start(&env).await;
    wait_for_signed_objects(&admin.0).await;
    for object in &forged {
        assert!(admin.can(Get, object).await["metadata"]["annotations"][ADMISSION_SIGNATURE].is_string());
    }
    admin.wait_for(purpose, |it| it["status"]["clusters"] == 1).await;
    admin.wait_for(pool, |it| !it["status"].to_string().contains("AdmissionBypassed")).await;
    admin.wait_for(&seed, |it| !is_held(it)).await;
}
