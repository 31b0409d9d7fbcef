//! Virtual clusters on a host that enforces NetworkPolicies.

mod network_policies;

use std::time::Duration;

use super::platform::{BUSYBOX, PlatformWithHost, wait_for_probe};
use super::workloads::{WEB, apply, reach_web};
use crate::harness::{Kubectl, has_add_ons, signal_daemon};
use network_policies::wait_for_connection;

/// The node's address, where kube-apiserver listens.
const HOST_API: &str = "10.244.0.1 6443";
/// Longer than the first probe of a host waits for its policies.
const PLUGIN_DELAY: Duration = Duration::from_secs(8);

#[test]
#[ignore = "needs a kubelet with NODE_ADD_ONS=network-policies,traefik"]
fn pods_reach_only_their_own_cluster() {
    if !has_add_ons("network-policies") {
        return;
    }
    let Some(platform) = PlatformWithHost::start() else { return };
    let isolated_since = platform.wait_for_host("NetworkIsolated", "True");
    probe_with_a_slow_plugin(&platform);
    let provider = "get clusterprovider virtual -o json";
    platform.admin().wait_until(provider, "", |provider| !provider.contains("administrators-only"));

    let (first, second) = (platform.create_cluster("first"), platform.create_cluster("second"));
    [&first, &second].into_iter().for_each(|cluster| apply(cluster, WEB));
    // The name `web` resolves only if the Pod reaches CoreDNS, and CoreDNS reaches the API.
    [&first, &second].into_iter().for_each(|cluster| drop(reach_web(cluster)));
    wait_for_connection(&first, "deployment/web", "kubernetes.default.svc.cluster.local 443", true);
    wait_for_connection(&first, "deployment/web", HOST_API, false);
    assert_eq!(platform.wait_for_host("NetworkIsolated", "True"), isolated_since);
    connect_from_a_new_pod(&second);

    platform.configure_host(r#"{"ingress":{"classes":["public"],"domain":"example.com","namespaces":["ingress"]}}"#);
    let (ingress, bystander) = (Kubectl::at("ingress"), Kubectl::at("bystander"));
    for host in [&ingress, &bystander] {
        host.run(&format!("create namespace {}", host.namespace));
        host.wait_until(&format!("run client --image={BUSYBOX} -- httpd -f -p 8080"), "", |_| true);
    }
    let pod = first.run("get pods -o jsonpath={.items[0].status.podIP}") + " 8080";
    let service = first.run("get service web -o jsonpath={.spec.clusterIP}") + " 80";
    for target in [&pod, &service] {
        wait_for_connection(&first, "deployment/web", target, true);
        wait_for_connection(&ingress, "client", target, true);
        wait_for_connection(&second, "deployment/web", target, false);
        wait_for_connection(&bystander, "client", target, false);
    }
    // No policy protects this Pod, so only the cluster's egress rules deny the connection.
    let unprotected = bystander.run("get pod client -o jsonpath={.status.podIP}") + " 8080";
    wait_for_connection(&ingress, "client", &unprotected, true);
    wait_for_connection(&first, "deployment/web", &unprotected, false);
    // The platform's port forwarding needs no rule.
    first.run("get --raw /api/v1/namespaces/default/services/web:80/proxy/hostname");

    bystander.run("delete namespaces ingress bystander --wait=false");
    platform.delete_clusters(&["first", "second"]);
}

/// Runs a Pod that looks up a Service and connects at once, without a second attempt, as a hook does.
fn connect_from_a_new_pod(cluster: &Kubectl) {
    cluster.run(&format!("run once --image={BUSYBOX} --restart=Never -- wget -qO- http://web/hostname"));
    let phase = "get pod once -o jsonpath={.status.phase}";
    cluster.wait_until(phase, "", |phase| ["Succeeded", "Failed"].contains(&phase));
    assert_eq!(cluster.run(phase), "Succeeded", "{}", cluster.run("logs once"));
}

/// Runs a probe whose Pods get their policies late, as on a busy host.
fn probe_with_a_slow_plugin(platform: &PlatformWithHost) {
    signal_daemon("network-policies", "STOP");
    platform.start_probe();
    Kubectl::at("default")
        .wait_until("get pods -A -l probe=client -o jsonpath={..phase}", "", |it| it.contains("Running"));
    std::thread::sleep(PLUGIN_DELAY);
    signal_daemon("network-policies", "CONT");
    wait_for_probe(false);
}
