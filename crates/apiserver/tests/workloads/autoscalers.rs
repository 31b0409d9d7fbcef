//! HorizontalPodAutoscalers with the host's metrics. `streams::metrics` tests those of aggregated APIs.

use super::*;

const HPA: Kind = Kind::HorizontalPodAutoscaler;

fn autoscaler(name: &str, spec: Value) -> Value {
    let cpu = json!({"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}});
    let base = json!({
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}, "maxReplicas": 8,
        "metrics": [{"type": "Resource", "resource": cpu}]
    });
    json!({"metadata": {"name": name}, "spec": (allotment_machinery::patch::merge::apply(base, spec))})
}

/// Returns a Deployment whose Pods request 100m of CPU, and use `cpu`.
fn deployment(cpu: &str) -> Value {
    let container = json!({"name": "main", "image": "v1", "resources": {"requests": {"cpu": "100m"}}});
    workload(json!({"template": {"metadata": {"annotations": {"cpu": cpu}}, "spec": {"containers": [container]}}}))
}

fn path_in(tenant: &str, kind: Kind, name: &str) -> String {
    format!("/clusters/{tenant}{}", kind.path("default", name))
}

impl Cluster {
    /// Starts a cluster with one Pod that uses `cpu`, and then creates its autoscaler.
    async fn autoscaled(cpu: &str, spec: Value) -> Self {
        let cluster = Cluster::new().await;
        cluster.create(Kind::Deployment, deployment(cpu)).await;
        cluster.settle().await;
        cluster.create(HPA, autoscaler("web", spec)).await;
        cluster.settle().await;
        cluster
    }

    async fn replicas(&self) -> i64 {
        self.get(Kind::Deployment, "web").await.int("spec.replicas").expect("replicas")
    }

    /// Waits for the next cycle, and returns the replicas.
    async fn cycle(&self) -> i64 {
        wait(15).await;
        self.settle().await;
        self.replicas().await
    }

    async fn set_usage(&self, cpu: &str) {
        for name in self.names(Kind::Pod).await {
            self.patch(Kind::Pod, &name, json!({"metadata": {"annotations": {"cpu": cpu}}})).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn scales_up_by_one_step_in_each_cycle_and_down_after_five_minutes() {
    let cluster = Cluster::autoscaled("100m", json!({})).await;
    assert_eq!([cluster.replicas().await, cluster.cycle().await, cluster.cycle().await], [2, 4, 8]);
    cluster.cycle().await;
    let status = cluster.get(HPA, "web").await;
    assert_eq!(reason(&status, "ScalingLimited"), "TooManyReplicas");
    assert_eq!(status.list("status.currentMetrics")[0].int("resource.current.averageUtilization"), Some(100));
    cluster.set_usage("5m").await;
    wait(270).await;
    assert_eq!(reason(&cluster.get(HPA, "web").await, "AbleToScale"), "ScaleDownStabilized");
    assert_eq!(cluster.replicas().await, 8);
    wait(30).await;
    assert_eq!(cluster.cycle().await, 1);
    let events = cluster.events("SuccessfulRescale").await;
    assert_eq!((events.len(), events[0].text("source.component")), (4, "horizontal-pod-autoscaler"));
}

#[tokio::test(start_paused = true)]
async fn steady_autoscaler_writes_nothing_and_rebuilds_a_wiped_status() {
    let cluster = Cluster::autoscaled("50m", json!({})).await;
    let (revision, before) = (cluster.0.revision().await, cluster.get(HPA, "web").await);
    wait(600).await;
    assert_eq!(cluster.0.revision().await, revision);
    cluster.patch(HPA, "web/status", json!({"status": null})).await;
    assert!(!cluster.get(HPA, "web").await.is("ScalingActive"));
    assert_eq!(cluster.cycle().await, 1);
    let after = cluster.get(HPA, "web").await;
    assert!(after.is("ScalingActive"));
    assert_eq!(after.field("status.currentMetrics"), before.field("status.currentMetrics"));
}

#[tokio::test(start_paused = true)]
async fn restart_delays_scaling_down_by_one_window() {
    let cluster = Cluster::autoscaled("100m", json!({})).await;
    cluster.set_usage("1m").await;
    cluster.0.server.stop().await;
    let cluster = Cluster(Fixture::with_pod_host(cluster.0.store).await);
    wait(290).await;
    assert_eq!(cluster.replicas().await, 2);
    wait(30).await;
    assert_eq!(cluster.replicas().await, 1);
}

#[tokio::test(start_paused = true)]
async fn edit_applies_at_once_and_deletion_ends_scaling() {
    let cluster = Cluster::autoscaled("50m", json!({})).await;
    cluster.edit(HPA, json!({"minReplicas": 3})).await;
    assert_eq!(cluster.replicas().await, 3);
    cluster.0.delete(&path(HPA, "web")).await;
    cluster.edit(Kind::Deployment, json!({"replicas": 1})).await;
    assert_eq!(cluster.cycle().await, 1);
}

#[tokio::test(start_paused = true)]
async fn two_autoscalers_for_the_same_pods_stop_until_one_is_deleted() {
    let cluster = Cluster::autoscaled("50m", json!({})).await;
    cluster.create(HPA, autoscaler("twin", json!({}))).await;
    cluster.settle().await;
    cluster.set_usage("100m").await;
    assert_eq!(cluster.cycle().await, 1);
    assert_eq!(reason(&cluster.get(HPA, "web").await, "ScalingActive"), "AmbiguousSelector");
    cluster.0.delete(&path(HPA, "twin")).await;
    assert_eq!(cluster.cycle().await, 2);
}

#[tokio::test(start_paused = true)]
async fn bounds_apply_without_metrics_but_only_in_clusters_that_run_pods() {
    let cluster = Cluster::new().await;
    for (tenant, replicas, message) in [("pods-bare", 2, "install metrics-server"), ("plain", 1, "")] {
        cluster.0.tenant(tenant).await;
        cluster.0.create(&path_in(tenant, Kind::Deployment, ""), deployment("1")).await;
        let request =
            cluster.0.request("POST", &path_in(tenant, HPA, ""), &autoscaler("web", json!({"minReplicas": 2})));
        assert_eq!(cluster.0.raw(request).await.headers().get("warning"), None);
        wait(20).await;
        assert_eq!(
            cluster.0.get(&path_in(tenant, Kind::Deployment, "web")).await.body.int("spec.replicas"),
            Some(replicas)
        );
        let found = Object::new(cluster.0.get(&path_in(tenant, HPA, "web")).await.body);
        assert!(found.condition("ScalingActive").map_or("", |it| it.text("message")).ends_with(message), "{found:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_metrics_delay_neither_other_clusters_nor_rollouts() {
    let cluster = Cluster::new().await;
    let slow = |kind, name: &str| path_in("pods-slow", kind, name);
    cluster.0.tenant("pods-slow").await;
    cluster.0.create(&slow(Kind::Deployment, ""), deployment("1")).await;
    for index in 0..80 {
        cluster.0.create(&slow(HPA, ""), autoscaler(&format!("a{index}"), json!({}))).await;
    }
    cluster.create(Kind::Deployment, deployment("100m")).await;
    cluster.settle().await;
    cluster.create(HPA, autoscaler("web", json!({}))).await;
    cluster.0.patch(&slow(Kind::Deployment, "web"), &json!({"spec": {"replicas": 3}})).await;
    wait(1).await;
    assert_eq!(cluster.replicas().await, 2);
    assert_eq!(cluster.0.get(&slow(Kind::Pod, "")).await.body.list("items").len(), 3);
    wait(15).await;
    assert!(cluster.0.get(&slow(HPA, "a0")).await.body.to_string().contains("did not respond within 12s"));
}

#[tokio::test(start_paused = true)]
async fn scales_a_custom_resource_and_reports_unusable_targets() {
    let cluster = Cluster::new().await;
    let version = json!({
        "name": "v1", "served": true, "storage": true,
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
        "subresources": {"scale": {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}}
    });
    let crd = json!({"metadata": {"name": "pools.example.com"}, "spec": {
        "group": "example.com", "scope": "Namespaced", "names": {"plural": "pools", "kind": "Pool"}, "versions": [version]
    }});
    cluster.0.create("/clusters/pods/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd).await;
    let pools = "/clusters/pods/apis/example.com/v1/namespaces/default/pools";
    let pool =
        json!({"apiVersion": "example.com/v1", "kind": "Pool", "metadata": {"name": "web"}, "spec": {"size": 20}});
    cluster.0.create(pools, pool).await;
    for (index, (api_version, kind, name, expect)) in [
        ("example.com/v1", "Pool", "web", "able to update the target scale to 8"),
        ("example.com/v1", "Pool", "web?x#y", "\"web?x#y\" not found"),
        ("example.com/v1", "Pond", "web", "no matches for kind \"Pond\" in group \"example.com\""),
        ("apps/v1", "DaemonSet", "web", "could not find the requested resource"),
    ]
    .into_iter()
    .enumerate()
    {
        let (target, own) = (json!({"apiVersion": api_version, "kind": kind, "name": name}), format!("a{index}"));
        cluster.create(HPA, autoscaler(&own, json!({"scaleTargetRef": target}))).await;
        cluster.settle().await;
        let found = cluster.get(HPA, &own).await;
        assert!(found.condition("AbleToScale").is_some_and(|it| it.text("message").contains(expect)), "{found:?}");
    }
    assert_eq!(cluster.0.get(&format!("{pools}/web")).await.body.int("spec.size"), Some(8));
}

#[tokio::test(start_paused = true)]
async fn reports_a_rejected_rescale() {
    let cluster = Cluster::autoscaled("50m", json!({})).await;
    let admission = "/clusters/pods/apis/admissionregistration.k8s.io/v1";
    let rule = json!({"operations": ["UPDATE"], "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments/scale"]});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false", "message": "frozen"}]});
    let binding = json!({"policyName": "p", "validationActions": ["Deny"]});
    for (resource, spec) in [("validatingadmissionpolicies", policy), ("validatingadmissionpolicybindings", binding)] {
        cluster.0.create(&format!("{admission}/{resource}"), json!({"metadata": {"name": "p"}, "spec": spec})).await;
    }
    cluster.set_usage("100m").await;
    assert_eq!(cluster.cycle().await, 1);
    assert_eq!(reason(&cluster.get(HPA, "web").await, "AbleToScale"), "FailedUpdateScale");
    assert!(cluster.events("FailedRescale").await[0].text("message").ends_with("frozen"));
}
