//! The end of the owner's freedoms while the host or the cluster rejects writes, or a Pod is slow to stop.

use super::registry::{SETTLE, restart};
use super::*;
use crate::translate::tests::{object, parse, settings};
use crate::translate::traffic::{Publisher, host_names};

const OPENED: &str = "{servesTenants: true}";

fn rule(host: &str, path: &str) -> String {
    let backend = "{service: {name: web, port: {number: 80}}}";
    format!("{{host: {host}, http: {{paths: [{{path: '{path}', pathType: Prefix, backend: {backend}}}]}}}}")
}

#[tokio::test(start_paused = true)]
async fn withdrawn_name_ends_although_the_host_rejects_the_update() {
    let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
    let syncer = restart(&mut fixture, "{}", None).await;
    let rules = format!("[{}, {}]", rule("app.example.com", "/"), rule("a.busy.test", "/"));
    let ingress = parse(&format!("{{metadata: {{name: web, namespace: default}}, spec: {{rules: {rules}}}}}"));
    fixture.api("v-busy").create(Kind::Ingress, ingress).await.unwrap();
    let host = fixture.api("host");
    let name = Source::new(Kind::Ingress, "default", "web").copy_name();
    let published = async || {
        sleep(SETTLE).await;
        let copy = host.get(Kind::Ingress, &namespace("v-busy"), &name).await.unwrap().unwrap();
        host_names(Kind::Ingress, &copy).join(" ")
    };
    assert_eq!(published().await, "app.example.com a.busy.test");

    drop(syncer);
    fixture.traffic.lock().unwrap().rejected = format!("PUT {}", Kind::Ingress.path(&namespace("v-busy"), &name));
    let _syncer = restart(&mut fixture, OPENED, None).await;
    assert_eq!(published().await, "a.busy.test");
    assert_eq!(fixture.syncer.find_outdated(), None);
}

#[test]
fn copy_with_a_pattern_needs_the_freedom() {
    let cluster = cluster();
    let own = format!("{}.test", cluster.subdomain());
    for (owner, path, expected) in [("{}", "/a(.*)", true), (OPENED, "/a(.*)", false), (OPENED, "/a", true)] {
        let settings = settings(&format!("owner: {owner}, ingress: {{classes: [a], domain: test, namespaces: [a]}}"));
        let copy = object(Kind::Ingress, &format!("spec: {{rules: [{}]}}", rule(&own, path)));
        let is_permitted = Publisher::new(&cluster, &settings, None).permits_copy(Kind::Ingress, &copy);
        assert_eq!(is_permitted, expected, "{owner} {path}");
    }
}

#[tokio::test(start_paused = true)]
async fn immutable_names_hold_neither_the_withdrawal_nor_pods() {
    let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
    let syncer = restart(&mut fixture, "{}", None).await;
    let tenant = fixture.api("v-busy");
    fixture.create_pod("v-busy", "first", 0).await;
    sleep(SETTLE * 2).await;
    let path = Kind::ConfigMap.path("kube-system", "coredns");
    tenant.send(Method::PATCH, &path, Some(parse("{immutable: true}"))).await.unwrap();

    drop(syncer);
    let _syncer = restart(&mut fixture, OPENED, None).await;
    fixture.create_pod("v-busy", "second", 0).await;
    sleep(SETTLE).await;
    assert_eq!(fixture.syncer.find_outdated(), None);
    assert!(fixture.has_copy("v-busy", "second"));
    let events = tenant.send(Method::GET, &Kind::Event.path("kube-system", ""), None).await.unwrap();
    assert!(events.list("items").iter().any(|event| event.text("reason") == "FailedSync"));
}

#[tokio::test(start_paused = true)]
async fn withdrawal_waits_for_the_pods_of_the_registry() {
    let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
    let syncer = restart(&mut fixture, "{}", None).await;
    let pod = "{metadata: {name: a, namespace: default}, spec: {containers: [{name: a, image: 'localhost:5001/a'}]}}";
    fixture.api("v-busy").create(Kind::Pod, parse(pod)).await.unwrap();
    sleep(SETTLE * 2).await;
    // This host has no kubelets and so no grace periods. A finalizer keeps the Pod instead.
    let host = fixture.api("host");
    let name = Source::new(Kind::Pod, "default", "a").copy_name();
    let path = Kind::Pod.path(&namespace("v-busy"), &name);
    host.send(Method::PATCH, &path, Some(parse("metadata: {finalizers: [example.com/slow]}"))).await.unwrap();

    drop(syncer);
    let _syncer = restart(&mut fixture, OPENED, None).await;
    assert!(host.get(Kind::Pod, &namespace("v-busy"), &name).await.unwrap().unwrap().is_terminating());
    assert!(fixture.syncer.find_outdated().unwrap().starts_with("Pod default/a of Cluster"));
    assert!(fixture.syncer.find_outdated().unwrap().contains("`registry`"));
    host.send(Method::PATCH, &path, Some(parse("metadata: {finalizers: null}"))).await.unwrap();
    sleep(SETTLE).await;
    assert_eq!(fixture.syncer.find_outdated(), None);
}

#[tokio::test(start_paused = true)]
async fn withdrawal_names_the_terminating_pod_that_has_a_mount() {
    let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
    let syncer = restart(&mut fixture, "{}", None).await;
    fixture.create_pod("v-busy", "first", 0).await;
    sleep(SETTLE * 2).await;
    drop(syncer);

    // This host has no nodes that could attach a directory, so the test writes the copy.
    let host = fixture.api("host");
    let name = Source::new(Kind::Pod, "default", "first").copy_name();
    let mut copy = host.get(Kind::Pod, &namespace("v-busy"), &name).await.unwrap().unwrap().to_value();
    host.delete(Kind::Pod, &Object::new(copy.clone()), Some(0)).await.unwrap();
    copy.take_field("metadata.resourceVersion");
    copy.set("metadata.finalizers", parse("[example.com/slow]"));
    copy.set("spec.volumes", parse("[{name: src, persistentVolumeClaim: {claimName: mount.src}}]"));
    copy.set("spec.containers", parse("[{name: main, image: app}]"));
    copy.take_field("spec.initContainers");
    let copy = host.create(Kind::Pod, copy).await.unwrap();
    host.delete(Kind::Pod, &copy, None).await.unwrap();

    let _syncer = restart(&mut fixture, OPENED, None).await;
    let message = fixture.syncer.find_outdated().unwrap();
    assert!(message.starts_with("Pod default/first of Cluster") && message.contains("`mounts`"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn cluster_beyond_its_share_loses_its_traffic_and_does_not_hold_the_withdrawal() {
    let mut fixture = Fixture::without_clusters(32 << 20, "9").await;
    let syncer = restart(&mut fixture, "{}", None).await;
    fixture.create_pod("v-busy", "first", 0).await;
    sleep(SETTLE * 2).await;
    let host = fixture.api("host");
    let policies = async || {
        let all = host.list(Kind::NetworkPolicy, &namespace("v-busy")).await.unwrap();
        all.iter().map(|policy| policy.name().to_owned()).collect::<Vec<_>>()
    };
    let before = policies().await;

    drop(syncer);
    let tenant = fixture.api("v-busy");
    let names: Vec<String> = (0..40).map(|index| format!("p{index}")).collect();
    for name in &names {
        let mut policy =
            parse(&format!("{{metadata: {{name: {name}, namespace: default}}, spec: {{podSelector: {{}}}}}}"));
        policy.set_entry("metadata.annotations", "padding", "x".repeat(100_000));
        tenant.create(Kind::NetworkPolicy, policy).await.unwrap();
    }
    let _syncer = restart(&mut fixture, OPENED, None).await;
    sleep(SETTLE * 6).await;
    assert_eq!(fixture.syncer.find_outdated(), None);
    assert_eq!(policies().await, ["allot-deny"]);
    let events = tenant.list(Kind::Event, "default").await.unwrap();
    assert!(events.iter().any(|event| event.text("message").starts_with("all traffic")));

    for name in &names {
        tenant.send(Method::DELETE, &Kind::NetworkPolicy.path("default", name), None).await.unwrap();
    }
    sleep(SETTLE * 24).await;
    let after = policies().await;
    assert!(before.iter().all(|name| after.contains(name)), "{after:?}");
}
