//! The loads in which the platform's controllers take memory for the hostile user. Each fails unless it reaches a limit.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Size;
use crate::users::{User, cluster_request, grant, is_ready, request_cluster};

const BATCH: &str = "/apis/batch/v1/namespaces/default";
/// The number of copies. About half of them fit the user's share.
const COPIES: usize = 12;

pub(super) async fn create_jobs(user: &User, size: Size) -> Result<()> {
    let request = json!({"purposes": ["mcp"], "traits": [{"trait": "kubernetes.io/apis/compute"}]});
    request_cluster(&user.platform, "virtual", request).await?;
    let everything = json!({"rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]});
    let cluster = grant(&user.platform, "virtual", everything).await?.caller;
    let container = json!({"name": "main", "image": "busybox", "args": vec!["a"; 60_000]});
    let spec = json!({"suspend": true, "template": {"spec": {"restartPolicy": "Never", "containers": [container]}}});
    let schedule = json!({"schedule": "@yearly", "jobTemplate": {"spec": spec}});
    let cron_job = json!({"metadata": {"name": "owner"}, "spec": schedule});
    let created = cluster.expect("POST", &format!("{BATCH}/cronjobs"), Some(&cron_job)).await?;
    let uid = &created["metadata"]["uid"];
    let owner = json!({"apiVersion": "batch/v1", "kind": "CronJob", "name": "owner", "uid": uid, "controller": true});
    let job = json!({"metadata": {"generateName": "job-", "ownerReferences": [owner]}, "spec": spec});
    for _ in 0..size.pick(14, 440) {
        cluster.expect("POST", &format!("{BATCH}/jobs"), Some(&job)).await?;
    }
    let events = cluster.core("events?fieldSelector=reason=ExceededShare,involvedObject.name=owner");
    cluster.wait_for(&events, |_, list| list["items"][0].is_object()).await.map(drop)
}

pub(super) async fn create_copies(user: &User) -> Result<()> {
    let platform = &user.platform;
    let requests = user.cluster_requests();
    let source = user.dedicated.first().context("a cluster is missing")?;
    // Each copy counts the full size of bindings, so a few of them weigh as much as 30,000 other objects.
    let binding = json!({
        "metadata": {"generateName": "large-", "annotations": {"padding": "a".repeat(250_000)}},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
    });
    for _ in 0..32 {
        source.expect("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", Some(&binding)).await?;
    }
    let copy = json!({"purposes": ["mcp"], "snapshotRef": {"name": "large"}});
    for index in 0..COPIES {
        let request = cluster_request(json!({"name": format!("copy-{index}")}), copy.clone());
        platform.expect("POST", &requests, Some(&request)).await?;
    }
    let snapshot = json!({
        "apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterSnapshot", "metadata": {"name": "large"},
        "spec": {"clusterRequestRef": {"name": "own-0"}},
    });
    platform.expect("POST", &requests.replace("clusterrequests", "clustersnapshots"), Some(&snapshot)).await?;
    let is_refused = |request: &Value| request["status"].to_string().contains("exceeded share");
    let mut refused = 0;
    for index in 0..COPIES {
        let path = format!("{requests}/copy-{index}");
        refused += usize::from(is_refused(&platform.wait_for(&path, |_, it| is_ready(it) || is_refused(it)).await?));
    }
    let usage = source.expect("GET", "/usage/self", None).await?;
    let [used, limit] = ["used", "limit"].map(|field| usage["storage"][field].as_u64());
    ensure!((1..COPIES).contains(&refused) && used <= limit, "{refused} copies were refused: {}", usage["storage"]);
    Ok(())
}
