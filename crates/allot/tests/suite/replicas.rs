//! Leader election, failover and webhook configuration of `allot controllers`.

use std::collections::BTreeSet;

use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestGrant};
use allotment_testkit::ports;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::access::setup_access;
use crate::harness::{
    LEADER_MESSAGE, SHORT_LEASE, STANDBY_MESSAGE, Server, TIMEOUT, TestEnv, allot, client, client_from, code, create,
    create_namespace, eventually, external_only, kube_apiserver_in_soak, wait_for,
};
use crate::requests::is_ready;

fn request(name: &str) -> serde_json::Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest", "metadata": {"name": name},
        "spec": {"purposes": ["mcp"]}})
}

async fn holder(admin: &Client) -> String {
    let lease = Api::<Lease>::namespaced(admin.clone(), "allot-system").get("allot-controllers").await;
    lease.expect("the Lease").spec.and_then(|spec| spec.holder_identity).unwrap_or_default()
}

/// Waits until the Lease has a holder other than `former`, and returns it.
async fn wait_for_new_holder(admin: &Client, former: &str) -> String {
    eventually(async || {
        let current = holder(admin).await;
        let is_new = !current.is_empty() && current != former;
        if is_new { Ok(current) } else { Err(format!("the Lease has the holder {current:?}")) }
    })
    .await
}

#[tokio::test]
#[ignore = "needs kube-apiserver and promtool"]
async fn failover_grants_each_request_once() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let first = Server::replica(&env, "first", &[]).await;
    let ([port], audit_log) = (ports::unused().expect("a port"), env.path().join("audit.log"));
    let flags = [format!("--webhook-listen=127.0.0.1:{port}"), format!("--audit-log-path={}", audit_log.display())];
    let second = Server::replica(&env, "second", &[&flags[0], &flags[1]]).await;
    assert!(
        first.log().contains(LEADER_MESSAGE) && second.log().contains(STANDBY_MESSAGE),
        "{}\n{}",
        first.log(),
        second.log()
    );
    let admin = client(&env.kubeconfig()).await;
    let (_, kubeconfig) = setup_access(&admin, "before").await;
    create_namespace(&admin, "n").await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "n");
    let names: Vec<String> = (0..30).map(|number| format!("r{number}")).collect();
    for name in &names {
        create(&requests, request(name)).await;
    }
    let before = holder(&admin).await;
    first.kill();
    env.shorten_lease().await;
    second.wait_for_log(LEADER_MESSAGE).await;
    assert_ne!(holder(&admin).await, before);
    for name in &names {
        wait_for(&requests, name, is_ready).await;
    }
    let grants = Api::<ClusterRequestGrant>::namespaced(admin.clone(), "n").list(&ListParams::default()).await;
    let grants = grants.expect("list succeeds").items;
    let cluster_uids: BTreeSet<&str> = grants.iter().map(|grant| grant.spec.cluster_ref.uid.as_str()).collect();
    assert_eq!(
        (grants.len(), cluster_uids.len()),
        (names.len(), names.len()),
        "each request must have its own Cluster"
    );
    let clusters = Api::<Cluster>::namespaced(admin.clone(), "n").list(&ListParams::default()).await;
    let clusters = clusters.expect("list succeeds").items;
    assert_eq!(clusters.len(), names.len(), "an extra Cluster was created");
    for cluster in &clusters {
        assert_eq!(cluster.spec.tenants.len(), 1, "{}", cluster.name_any());
    }
    let target = Api::<Namespace>::all(client_from(&kubeconfig).await);
    assert_eq!(code(target.list(&ListParams::default()).await), 200, "earlier kubeconfigs must keep working");
    crate::audit::check_denial(&audit_log, &admin, "before", target.into_client()).await;
    crate::monitoring::check_leader(&admin, port).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn graceful_shutdown_releases_the_lease() {
    external_only!("tests `allot controllers`");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    // The test would time out if it had to wait for this Lease to expire.
    let flags = ["--lease-duration", "10m"];
    let second_flags = ["--lease-duration", "15s"];
    let first = Server::replica(&env, "first", &flags).await;
    let second = Server::replica(&env, "second", &second_flags).await;
    assert!(second.log().contains(STANDBY_MESSAGE), "{}", second.log());
    assert!(first.interrupt().await.success());
    second.wait_for_log(LEADER_MESSAGE).await;
    let admin = client(&env.kubeconfig()).await;
    create(&Api::<ClusterRequest>::namespaced(admin.clone(), "default"), request("r")).await;
    wait_for(&Api::<ClusterRequest>::namespaced(admin, "default"), "r", is_ready).await;
    crate::backup::external::check_store_operations(&env, second).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn paused_leader_steps_down_after_resuming() {
    external_only!("tests `allot controllers`");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let first = Server::replica(&env, "first", &SHORT_LEASE).await;
    let admin = client(&env.kubeconfig()).await;
    // The first replica can lose its short Lease at any time, so read its identity while it has no rival.
    let before = wait_for_new_holder(&admin, "").await;
    let second = Server::replica(&env, "second", &[]).await;
    first.signal("STOP");
    let now = wait_for_new_holder(&admin, &before).await;
    first.signal("CONT");
    first.wait_for_log("lost the leader Lease").await;
    second.wait_for_log(LEADER_MESSAGE).await;
    first.wait_for_log(STANDBY_MESSAGE).await;
    assert_eq!(holder(&admin).await, now, "the old leader took the Lease back");
    create(&Api::<ClusterRequest>::namespaced(admin.clone(), "default"), request("r")).await;
    wait_for(&Api::<ClusterRequest>::namespaced(admin, "default"), "r", is_ready).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn webhook_outage_blocks_only_allotment_kinds() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::replica(&env, "first", &[]).await;
    let admin = client(&env.kubeconfig()).await;
    server.kill();
    env.shorten_lease().await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "default");
    let object: ClusterRequest = serde_json::from_value(request("r")).expect("a request");
    let rejected = requests.create(&PostParams::default(), &object).await.expect_err("the webhook is down");
    let text = rejected.to_string();
    assert!(text.contains("failed calling webhook \"") && text.contains("cluster.openmcp.cloud\""), "{text}");
    assert_eq!(code(Api::<Cluster>::namespaced(admin.clone(), "default").list(&ListParams::default()).await), 200);
    create_namespace(&admin, "others").await;
    let maps = Api::<ConfigMap>::namespaced(admin.clone(), "others");
    create(&maps, json!({"metadata": {"name": "m"}})).await;
    maps.delete("m", &DeleteParams::default()).await.expect("delete succeeds");

    let server = Server::replica(&env, "again", &[]).await;
    server.wait_for_log(LEADER_MESSAGE).await;
    create(&requests, request("r")).await;
    wait_for(&requests, "r", is_ready).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn webhook_rules_cover_only_allotment_groups() {
    external_only!("tests `allot controllers`");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::replica(&env, "first", &[]).await;
    let admin = client(&env.kubeconfig()).await;
    let mutating = Api::<MutatingWebhookConfiguration>::all(admin.clone()).list(&ListParams::default()).await;
    let validating = Api::<ValidatingWebhookConfiguration>::all(admin).list(&ListParams::default()).await;
    let (mutating, validating) = (mutating.expect("list succeeds").items, validating.expect("list succeeds").items);
    for metadata in [&mutating[0].metadata, &validating[0].metadata] {
        for key in ["admissions.enforcer/disabled", "remediation.webhook.shoot.gardener.cloud/exclude"] {
            let label = metadata.labels.as_ref().and_then(|labels| labels.get(key));
            assert_eq!(label.map(String::as_str), Some("true"), "without {key}, a service would change the webhooks");
        }
    }
    let mutating = mutating.into_iter().flat_map(|found| found.webhooks);
    let mut validating: Vec<_> = validating.into_iter().flat_map(|found| found.webhooks).flatten().collect();

    // This webhook fails closed for a built-in kind, so it must select only the namespaces of teams.
    let of_teams = validating.extract_if(.., |hook| hook.name.starts_with("team-namespaces.")).next();
    let selector = serde_json::json!(of_teams.expect("a webhook").object_selector);
    let has_label = serde_json::json!({"key": "project.gardener.cloud/name", "operator": "Exists"});
    assert_eq!(selector, serde_json::json!({"matchExpressions": [has_label]}));

    let mutating = mutating
        .flatten()
        .map(|hook| (hook.rules, hook.failure_policy, hook.client_config.ca_bundle, hook.match_conditions));
    let validating = validating
        .into_iter()
        .filter(|hook| !["roles.", "dependents.", "announce."].iter().any(|prefix| hook.name.starts_with(prefix)))
        .map(|hook| (hook.rules, hook.failure_policy, hook.client_config.ca_bundle, hook.match_conditions));
    let all: Vec<_> = mutating.chain(validating).collect();
    assert_eq!(all.len(), 3);
    let built_in = ["local", "existing", "kind"].map(|name| format!("{name}.cluster.openmcp.cloud"));
    let allotment_groups: Vec<&str> =
        ["cluster.openmcp.cloud"].into_iter().chain(built_in.iter().map(String::as_str)).collect();
    let (mut resource_rules, mut provider_rules) = (0, 0);
    for ((rules, policy, bundle, conditions), expected) in all.into_iter().zip(["Ignore", "Fail", "Fail"]) {
        assert_eq!(policy.as_deref(), Some(expected));
        assert!(bundle.is_some_and(|bundle| bundle.0.starts_with(b"-----BEGIN CERTIFICATE-----")));
        for rule in rules.expect("rules") {
            let groups = rule.api_groups.expect("groups");
            if groups == allotment_groups {
                continue;
            }
            let by_resource = [
                "core.gardener.cloud",
                "controlplane.cluster.x-k8s.io",
                "nested.cluster.openmcp.cloud",
                "gardener.cluster.openmcp.cloud",
                "virtual.cluster.openmcp.cloud",
            ];
            if by_resource.iter().any(|group| groups == [*group]) {
                // Other systems may serve other resources in these groups.
                let resources = rule.resources.expect("resources");
                assert!(
                    !resources.is_empty() && !resources.iter().any(|resource| resource.starts_with('*')),
                    "{resources:?}"
                );
                resource_rules += 1;
                continue;
            }
            // In other groups, only writes by external providers are reviewed.
            provider_rules += 1;
            let providers_only = "request.userInfo.username.startsWith('system:serviceaccount:allot-system:provider-')";
            assert!(
                conditions.iter().flatten().any(|condition| condition.expression == providers_only),
                "{conditions:?}"
            );
        }
    }
    assert_eq!((resource_rules, provider_rules), (14, 2));
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn data_dir_is_bound_to_one_api_server() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::replica(&env, "first", &[]).await;
    server.kill();
    env.shorten_lease().await;
    let check = |arguments: &[&str], message: &str| {
        let output = allot(&env).args(arguments).arg("--data-dir").arg(env.data()).output().expect("allot runs");
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(11), "{text}");
        assert!(text.contains(message), "{text}");
    };
    check(&["up", "--listen", "127.0.0.1:0"], "belongs to `allot controllers`");
    let kubeconfig = env.controller_kubeconfig();
    std::fs::write(env.data().join("platform"), "another\n").expect("the write succeeds");
    let arguments = ["controllers", "--lease-duration", "3s", "--kubeconfig", kubeconfig.to_str().expect("a path")];
    check(&arguments, "belongs to another API server");
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn leader_that_cannot_listen_releases_the_lease() {
    external_only!("tests `allot controllers`");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    env.kubernetes().await;
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let listen = taken.local_addr().expect("an address").to_string();
    let kubeconfig = env.controller_kubeconfig();
    let mut command = allot(&env);
    // The Lease must survive a stall while the replica waits for the address, which takes twice this duration.
    command.args(["controllers", "--lease-duration", "9s", "--listen", &listen]);
    command.arg("--kubeconfig").arg(kubeconfig).arg("--data-dir").arg(env.data());
    let task = tokio::task::spawn_blocking(move || command.output().expect("allot runs"));
    let output = tokio::time::timeout(TIMEOUT, task).await.expect("the process exits").expect("no panic");
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(13), "{text}");
    assert_eq!(holder(&client(&env.kubeconfig()).await).await, "", "the Lease was not released");
}
