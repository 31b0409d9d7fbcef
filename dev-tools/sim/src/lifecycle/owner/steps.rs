//! The owner's steps: they take a host, use its freedoms, and open it.

use allotment_api::hosts::{Freedom, HostConfig, STOP_PODS};
use allotment_api::names::API_VERSION;
use allotment_core::requests::is_closed_to_others;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;
use http::Method;

use super::invariants::{find_hosted_clusters, has_member, used_freedoms};
use super::{FREE_DOMAIN, OWNERS_HOST, Owner, REGISTRY_IMAGE, SIMULATED_FREEDOMS};
use crate::lifecycle::script::{ClusterMode, Name};
use crate::lifecycle::steps::{Actors, READY_WAIT};
use crate::virtual_clusters::configs_path;

/// The namespace and the name of the Cluster that the owner's host is.
const CLUSTER_NAMESPACE: &str = "allot-clusters";
const CLUSTER_NAME: &str = "laptop";

impl Actors<'_> {
    /// Makes the first host an owner's host.
    ///
    /// Such a host must be a Cluster of the platform. A logical one stands in for it and issues the credentials, while
    /// the syncer's requests still reach the simulated host.
    pub(in crate::lifecycle) async fn make_owners_host(&mut self, kept: &'static [Freedom]) {
        self.platform.enable_faults(false);

        let cluster = json!({
            "apiVersion": API_VERSION, "kind": "Cluster", "metadata": {"name": CLUSTER_NAME},
            "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "kubernetes": {"version": "1.36.3"}},
        });
        let clusters = format!("/apis/{API_VERSION}/namespaces/{CLUSTER_NAMESPACE}/clusters");
        self.admin().send(Method::POST, &clusters, cluster).await.expect("the Cluster is valid");
        self.wait(READY_WAIT).await;

        let keep: Vec<Value> = kept.iter().map(|freedom| Value::from(freedom.as_str())).collect();
        let source =
            json!({"kubeconfigRef": null, "clusterRef": {"namespace": CLUSTER_NAMESPACE, "name": CLUSTER_NAME}});
        let patch = json!({"spec": {"host": source, "owner": {"keep": keep}}});
        self.patch_owners_host(patch).await.expect("no other person has access yet");
        self.with_history(|history| history.owner = Some(Owner { kept, ..Owner::default() }));
        self.wait(READY_WAIT).await;

        self.platform.enable_faults(self.has_faults);
    }

    /// Gives the cluster's web server a name outside its domains, and runs an image of the registry. Every Pod has the
    /// other freedoms.
    pub(in crate::lifecycle) async fn use_freedoms(&self, name: Name) {
        let Some(client) = self.client(name) else { return };
        for object in ClusterMode::Preview.routes() {
            client.create(object).await;
        }

        let path = Kind::Ingress.path("default", "web");
        if let Some(ingress) = client.send(Method::GET, &path, json!({})).await {
            let default_rule = ingress.list("spec.rules")[0].clone();
            let mut free_rule = default_rule.clone();
            free_rule.set("host", format!("{}.{}.{FREE_DOMAIN}", name.cluster, name.team));
            client.send(Method::PATCH, &path, json!({"spec": {"rules": [default_rule, free_rule]}})).await;
        }

        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "tool", "namespace": "default"},
            "spec": {"automountServiceAccountToken": false, "containers": [{"name": "main", "image": REGISTRY_IMAGE}]},
        });
        client.create(pod).await;
    }

    /// Makes the write of a command's `--yes`.
    pub(in crate::lifecycle) async fn accept_stopped_pods(&self) {
        self.patch_owners_host(json!({"metadata": {"annotations": {STOP_PODS: "true"}}})).await;
    }

    /// Makes the write of `allot create host --owner-only=false`.
    pub(in crate::lifecycle) async fn open_host(&self) {
        self.patch_owners_host(json!({"spec": {"owner": {"servesTenants": true}}})).await;
    }

    /// Returns whether a cluster uses every freedom that the invariants can see.
    pub(in crate::lifecycle) fn uses_all_freedoms(&self, name: Name) -> bool {
        let Some(tenant) = self.tenant(name) else { return false };
        used_freedoms(&self.platform.checker.report().model.virtual_clusters, &tenant) == SIMULATED_FREEDOMS
    }

    /// Describes a withdrawal that a converged platform has not started, or has not finished.
    pub(in crate::lifecycle) async fn find_unfinished_withdrawal(&self) -> Option<String> {
        if self.with_history(|history| history.owner.is_none()) {
            return None;
        }
        let config = self.admin().send(Method::GET, &config_path(), json!({})).await.expect("the host exists");
        let config: HostConfig = serde_json::from_slice(&config.to_vec()).expect("the response is a ProviderConfig");

        let report = self.platform.checker.report();
        let model = &report.model;
        let owner = model.lifecycle.as_ref()?.owner.as_ref()?;
        if config.spec.serves_only_owner() {
            return has_member(model, owner).then(|| "the host serves only its owner beside a member".to_owned());
        }
        if is_closed_to_others(&config) {
            return Some(format!("the owner's host stays closed to other people: {:?}", config.status));
        }

        find_hosted_clusters(model).into_iter().find_map(|cluster| {
            let freedom = owner.find_withdrawn_freedom(model, &cluster.tenant)?;
            Some(format!("Cluster {} keeps the withdrawn freedom {freedom}", cluster.key))
        })
    }

    async fn patch_owners_host(&self, patch: Value) -> Option<Value> {
        self.admin().send(Method::PATCH, &config_path(), patch).await
    }
}

/// Returns whether a Pod needs the freedom `registry` on the owner's host.
pub(in crate::lifecycle) fn uses_registry(pod: &Value) -> bool {
    pod.list("spec.containers").iter().any(|container| container.text("image") == REGISTRY_IMAGE)
}

fn config_path() -> String {
    format!("{}/{}", configs_path(), OWNERS_HOST.config)
}
