//! The steps in which volumes travel: snapshots with volumes, their copies, moves and drains.

use std::time::Duration;

use allotment_api::names::API_VERSION;
use allotment_api::requests::ClusterSnapshot;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use allotment_workloads::{Kind, Object};
use http::Method;

use super::HOSTS;
use super::script::{COPY, Goal, Jobs, Name};
use super::steps::{Actors, key, path};
use crate::virtual_clusters::HostName;
use crate::virtual_clusters::model::{CLAIM, claim_names, is_running, is_transfer_pod};

/// The name of each team's snapshot with volumes.
pub(super) const SNAPSHOT: &str = "golden";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of polls after which a goal counts as missed.
const MAX_POLLS: usize = 300;

impl Actors<'_> {
    /// Takes the team's snapshot, or replaces it.
    pub(super) async fn take_snapshot(&self, name: Name, jobs: Jobs) {
        let mut spec = json!({
            "clusterRequestRef": {"name": (name.cluster)}, "withVolumes": true,
            "interruptJobs": (jobs == Jobs::Interrupt),
        });
        if self.snapshot(name).await.is_some() {
            spec.set("serial", self.serial as i64);
            self.admin().send(Method::PATCH, &snapshot_path(name), json!({"spec": spec})).await;
            return;
        }
        let object =
            json!({"apiVersion": API_VERSION, "kind": "ClusterSnapshot", "metadata": {"name": SNAPSHOT}, "spec": spec});
        self.admin().send(Method::POST, &path(name, "clustersnapshots"), object).await;
    }

    pub(super) async fn delete_snapshot(&self, name: Name) {
        self.admin().send(Method::DELETE, &snapshot_path(name), json!({})).await;
    }

    pub(super) async fn copy_with_volumes(&self) {
        self.request(COPY, json!({"purposes": ["mcp"], "snapshotRef": {"name": SNAPSHOT}})).await;
    }

    pub(super) async fn move_cluster(&self, name: Name, host: HostName, jobs: Jobs) {
        let target = json!({
            "host": (host.config), "interruptJobs": (jobs == Jobs::Interrupt),
            "requestedAt": (time::format(self.platform.now())),
        });
        self.patch_request(name, json!({"spec": {"moveTo": target}})).await;
    }

    /// Drains one host with its volumes, and uncordons the other.
    pub(super) async fn drain_with_volumes(&self, host: HostName, jobs: Jobs) {
        for other in HOSTS.into_iter().filter(|other| *other != host) {
            self.set_drain(other, Value::Null).await;
        }
        let drain = json!({
            "withVolumes": true, "interruptJobs": (jobs == Jobs::Interrupt),
            "requestedAt": (time::format(self.platform.now())),
            "acceptEmptyVolumes": null, "acceptOlderVolumes": null, "hostIsLost": null,
        });
        self.set_drain(host, drain).await;
    }

    /// Waits until the platform has reached a goal, and records a violation if it does not.
    pub(super) async fn await_goal(&mut self, goal: Goal) {
        for _ in 0..MAX_POLLS {
            self.wait(POLL_INTERVAL).await;
            if self.has_reached(goal).await {
                return;
            }
        }
        self.platform.checker.report().violations.push(format!("the platform has not reached {goal:?}"));
    }

    /// Returns the snapshot of a cluster's team.
    pub(super) async fn snapshot(&self, name: Name) -> Option<ClusterSnapshot> {
        let object = self.admin().send(Method::GET, &snapshot_path(name), json!({})).await?;
        Some(serde_json::from_slice(&object.to_vec()).expect("the response is a ClusterSnapshot"))
    }

    async fn has_reached(&self, goal: Goal) -> bool {
        match goal {
            Goal::Database(name, host) => self.host_of(name) == Some(host) && self.runs_database(name, host),
            Goal::Snapshot(name, host) => self.snapshot(name).await.is_some_and(|it| is_complete_on(&it, host)),
            Goal::NoSnapshot(name) => {
                // A request for the snapshot itself would also fail during a crash.
                let list = self.admin().send(Method::GET, &path(name, "clustersnapshots"), json!({})).await;
                list.is_some_and(|list| list.list("items").is_empty())
            }
            Goal::NoCluster(name) => {
                let report = self.platform.checker.report();
                let mut tenants = report.model.clusters.values().flat_map(|cluster| &cluster.spec.tenants);
                let key = key(name);
                !tenants.any(|tenant| tenant.namespace == key.namespace && tenant.name == key.name)
            }
            Goal::Asleep(name) => self.sleeps_behind_listener(name),
            Goal::Serving(name) => self.is_serving(name),
            Goal::Freedoms(name) => self.uses_all_freedoms(name),
            Goal::HalfFilledClaim => self.has_half_filled_claim(),
            Goal::NoHalfFilledClaim => !self.has_half_filled_claim(),
        }
    }

    fn runs_database(&self, name: Name, host: HostName) -> bool {
        let tenant = self.tenant(name);
        let report = self.platform.checker.report();
        let objects = &report.model.virtual_clusters;
        let is_own = |pod: &Object| objects.tenant_on(host.tenant, pod) == tenant.as_deref();
        let is_database = |pod: &Object| claim_names(pod).next().is_some() && !is_transfer_pod(pod);
        objects.all(host.tenant, Kind::Pod).any(|pod| is_running(pod) && is_database(pod) && is_own(pod))
    }

    fn has_half_filled_claim(&self) -> bool {
        let report = self.platform.checker.report();
        let history = report.model.lifecycle.as_ref().expect("the scenario has a history");
        let mut claims = HOSTS.iter().flat_map(|host| report.model.virtual_clusters.all(host.tenant, CLAIM));
        claims.any(|claim| !claim.is_terminating() && history.content(claim.text("spec.volumeName")).defect.is_some())
    }
}

/// Returns whether copies get the version that the spec asks for, with its volumes from this host.
fn is_complete_on(snapshot: &ClusterSnapshot, host: HostName) -> bool {
    let volumes = snapshot.usable_content().and_then(|content| content.volumes.as_ref());
    snapshot.data_id() == snapshot.desired_data_id() && volumes.is_some_and(|volumes| volumes.host == host.config)
}

fn snapshot_path(name: Name) -> String {
    format!("{}/{SNAPSHOT}", path(name, "clustersnapshots"))
}
