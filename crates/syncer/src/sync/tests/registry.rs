//! The announcement of the owner's registry, and the end of that freedom.

use super::*;
use crate::translate::registry::announcement_source;
use crate::translate::tests::{parse, settings};

pub(super) const SETTLE: Duration = Duration::from_secs(5);

/// Replaces the syncer of `v-busy`, as a change of the host does. Dropping the result stops it.
pub(super) async fn restart(
    fixture: &mut Fixture,
    owner: &str,
    registry_port: Option<u16>,
) -> tokio::task::JoinSet<()> {
    let mut connection = Connection::clone(&fixture.syncer.connection);
    connection.settings.owner = settings(&format!("owner: {owner}")).owner;
    connection.config.spec.owner.clone_from(&connection.settings.owner);
    let leader = fixture.syncer.leader.clone();
    let platform = leader.replica.platform.clone();
    fixture.syncer = Arc::new(Syncer::new(leader, "other", Arc::new(connection), Wiring { registry_port, ..wiring() }));
    let tasks = fixture.syncer.tasks().into_iter().collect();
    let tenant = Tenant::logical("v-busy");
    let namespace = namespace("v-busy");
    fixture.syncer.add(&VirtualCluster { tenant, platform, host: "other".into(), namespace, ..cluster() });
    sleep(SETTLE).await;
    tasks
}

async fn announcement(fixture: &Fixture) -> Option<Object> {
    sleep(SETTLE).await;
    let source = announcement_source();
    fixture.api("v-busy").get(source.kind, &source.namespace, &source.name).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn announcement_is_repaired_and_no_copy_gets_it() {
    let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
    let _syncer = restart(&mut fixture, "{registryPort: 5001}", Some(5001)).await;
    let first = announcement(&fixture).await.unwrap();
    assert_eq!(first.entry("data", "localRegistryHosting.v1"), Some("host: \"localhost:5001\"\n"));
    let is_copied = crate::copy_rule("configmaps").unwrap();
    assert!(!is_copied(&mut first.to_value()));
    assert!(is_copied(&mut parse("metadata: {name: local-registry-hosting, namespace: kube-public}")));

    let path = Kind::ConfigMap.path(first.namespace(), first.name());
    let edit = parse("{immutable: true, data: {localRegistryHosting.v1: other}}");
    fixture.api("v-busy").send(Method::PATCH, &path, Some(edit)).await.unwrap();
    assert_eq!(announcement(&fixture).await.unwrap().field("data"), first.field("data"));
}

#[tokio::test(start_paused = true)]
async fn withdrawal_ends_the_announcement_and_the_pods_of_the_registry() {
    let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
    let syncer = restart(&mut fixture, "{registryPort: 5001}", Some(5001)).await;
    let tenant = fixture.api("v-busy");
    let pushed =
        "{metadata: {name: pushed, namespace: default}, spec: {containers: [{name: a, image: 'localhost:5001/a'}]}}";
    tenant.create(Kind::Pod, parse(pushed)).await.unwrap();
    fixture.create_pod("v-busy", "other", 0).await;
    sleep(SETTLE * 2).await;
    assert!(fixture.has_copy("v-busy", "pushed"));

    drop(syncer);
    let _syncer = restart(&mut fixture, "{registryPort: 5001, servesTenants: true}", None).await;
    assert_eq!(announcement(&fixture).await, None);
    assert!(!fixture.has_copy("v-busy", "pushed") && fixture.has_copy("v-busy", "other"));
    let events = tenant.send(Method::GET, &Kind::Event.path("default", ""), None).await.unwrap();
    assert!(events.list("items").iter().any(|event| event.text("reason") == "ServesTenants"));

    let own = "metadata: {name: local-registry-hosting, namespace: kube-public}";
    tenant.create(Kind::ConfigMap, parse(own)).await.unwrap();
    assert!(announcement(&fixture).await.is_some(), "a user's own announcement stays");
}

#[tokio::test(start_paused = true)]
async fn host_without_local_nodes_reads_no_cluster_for_its_images() {
    let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
    let mut connection = Connection::clone(&fixture.syncer.connection);
    connection.config.spec.host.cluster_ref = serde_json::from_str(r#"{"name": "lab", "namespace": "a"}"#).unwrap();
    fixture.syncer = Arc::new(Syncer::new(fixture.syncer.leader.clone(), "other", Arc::new(connection), wiring()));
    let _syncer = restart(&mut fixture, "null", None).await;
    fixture.create_pod("v-busy", "first", 0).await;
    sleep(SETTLE * 2).await;
    assert!(fixture.has_copy("v-busy", "first"), "the platform API has no Cluster, so a read would stop the Pod");
}
