//! The order and the speed with which a tenant's NetworkPolicies reach the host.

use allotment_api::hosts::NETWORK_POLICIES;

use super::*;
use crate::translate::network_policy::POD_CLASS;

const KIND: Kind = Kind::NetworkPolicy;

impl Fixture {
    async fn label(&self, kind: Kind, namespace: &str, name: &str, key: &str, value: &str) {
        let patch = json!({"metadata": {"labels": {key: value}}});
        self.api("v-busy").send(Method::PATCH, &kind.path(namespace, name), Some(patch)).await.unwrap();
    }

    async fn enforce(&self, mode: &str) {
        self.label(Kind::Namespace, "", "kube-system", NETWORK_POLICIES, mode).await;
    }

    /// Creates a policy that admits the namespaces of the team `red` to the Pods of an app.
    async fn create_policy(&self, app: &str) {
        let rule = json!({"from": [{"namespaceSelector": {"matchLabels": {"team": "red"}}}]});
        let spec = json!({"podSelector": {"matchLabels": {"app": app}}, "ingress": [rule]});
        let policy = json!({"metadata": {"name": app, "namespace": "default"}, "spec": spec});
        self.api("v-busy").create(KIND, policy).await.unwrap();
    }

    fn host_policies(&self) -> Vec<Object> {
        self.syncer.cache.list(KIND, &namespace("v-busy"), usize::MAX)
    }

    fn host_policy_names(&self) -> Vec<String> {
        self.host_policies().iter().map(|policy| policy.name().to_owned()).collect()
    }

    /// Returns the resources of the host's Pods and policies that were written since the last call, without repetitions.
    fn take_writes(&self) -> Vec<String> {
        let requests = std::mem::take(&mut self.traffic.lock().unwrap().requests);
        let resource =
            |line: &String| ["networkpolicies", "pods"].into_iter().find(|it| line.contains(&format!("/{it}")));
        let writes = requests.iter().filter(|line| !line.starts_with("GET"));
        let mut resources: Vec<String> = writes.filter_map(resource).map(str::to_owned).collect();
        resources.dedup();
        resources
    }
}

#[tokio::test(start_paused = true)]
async fn policies_apply_unless_the_cluster_opts_out() {
    let fixture = Fixture::new(1 << 30).await;
    fixture.enforce("Ignored").await;
    let unrestricted = fixture.host_policies()[0].field("spec").clone();
    fixture.label(Kind::Pod, "default", "first", "app", "db").await;
    fixture.create_policy("db").await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(fixture.host_policy_names(), ["allot"]);

    let unlabeled = json!({"metadata": {"labels": {NETWORK_POLICIES: (Value::Null)}}});
    let holder = Kind::Namespace.path("", "kube-system");
    fixture.api("v-busy").send(Method::PATCH, &holder, Some(unlabeled)).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert_eq!(fixture.host_policy_names(), ["allot", "allot-deny", "allot-egress"]);
    let copy = Source::new(Kind::Pod, "default", "first").copy_name();
    let copy = fixture.syncer.cache.get(Kind::Pod, &namespace("v-busy"), &copy).unwrap();
    let selects =
        |policy: &Object| policy.field("spec.podSelector").to_string().contains(copy.label(POD_CLASS).unwrap());
    assert_eq!(fixture.host_policies().iter().map(selects).collect::<Vec<_>>(), [false, false, true]);

    // The host's copy is repaired, and then nothing is written any more.
    fixture.api("host").delete(KIND, &fixture.host_policies()[1], None).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert_eq!(fixture.host_policy_names(), ["allot", "allot-deny", "allot-egress"]);
    fixture.take_writes();
    fixture.label(Kind::Namespace, "", "default", "unrelated", "label").await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(fixture.take_writes(), [""; 0]);

    fixture.enforce("Ignored").await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(fixture.host_policy_names(), ["allot", "allot-deny"]);
    assert_eq!(fixture.host_policies()[0].field("spec"), &unrestricted);
}

#[tokio::test(start_paused = true)]
async fn pods_and_their_labels_wait_for_a_policy_that_the_host_rejects() {
    let fixture = Fixture::new(1 << 30).await;
    fixture.take_writes();
    fixture.traffic.lock().unwrap().rejected = format!("POST {}", KIND.path(&namespace("v-busy"), ""));
    fixture.create_policy("db").await;
    fixture.create_pod("v-busy", "second", 0).await;
    fixture.label(Kind::Pod, "default", "first", "app", "db").await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(fixture.take_writes(), ["networkpolicies"]);
    assert!(fixture.obstacle("second").await.starts_with("the host rejected the request"));

    fixture.traffic.lock().unwrap().rejected.clear();
    sleep(Duration::from_secs(20)).await;
    assert_eq!(fixture.take_writes()[..3], ["networkpolicies", "pods", "networkpolicies"]);
    assert!(fixture.has_copy("v-busy", "second"));
}

#[tokio::test(start_paused = true)]
async fn change_of_50_policies_with_50_pods_reaches_the_host_within_a_second() {
    let fixture = Fixture::new(1 << 30).await;
    for name in (0..50).map(|index| format!("app{index}")) {
        fixture.create_pod("v-busy", &name, 0).await;
        fixture.label(Kind::Pod, "default", &name, "app", &name).await;
        fixture.create_policy(&name).await;
    }
    sleep(Duration::from_secs(30)).await;
    let admitting = |name: &str| {
        let is_admitted = |policy: &&Object| policy.field("spec.ingress").to_string().contains(name);
        fixture.host_policies().iter().filter(is_admitted).count()
    };
    // Each label changes every policy.
    for name in ["kube-public", "kube-system"] {
        assert_eq!(admitting(name), 0);
        fixture.label(Kind::Namespace, "", name, "team", "red").await;
        sleep(Duration::from_secs(1)).await;
        assert_eq!(admitting(name), 50);
    }
}
