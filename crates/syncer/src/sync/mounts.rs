//! Gives Pods the mounts of their cluster's request, and stops the Pods whose mount has been withdrawn.
//!
//! A volume of the type `hostPath` gives root on a node, so the syncer's role cannot create one. A host with mounts is a
//! Cluster of this platform, and the syncer writes these volumes with that Cluster's admin access.

use std::time::Duration;

use allotment_api::hosts::Freedom;
use allotment_api::nodes::Mount;
use allotment_core::nodes::mounts::{MountReport, REPORT, VOLUME_LABEL};
use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError};
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object, is_finished};
use kube::ResourceExt as _;

use super::gate::Refusal;
use super::{Result, Scope, Syncer, Work};
use crate::api::Api;
use crate::cache::parse;
use crate::connections::within_timeout;
use crate::names::Source;
use crate::policy::mounts::WITHHELD;
use crate::translate::mounts::{self, Place, claim_name, claims_of, is_mount_claim};
use crate::translate::namespace::GUARD;
use crate::views::{Claim, Pod};

const CLAIM: Kind = Kind::PersistentVolumeClaim;
const VOLUME: Kind = Kind::PersistentVolume;
/// The interval while the nodes attach a directory, for which a user waits.
const ATTACH_INTERVAL: Duration = Duration::from_millis(500);
/// The interval for everything else that no watch reports: a directory that comes or goes, and the end of a claim's use.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Syncer {
    /// Returns whether a Pod may still use a mount of the host's nodes.
    pub(crate) fn may_use_mount(&self, on_nodes: &Mount) -> bool {
        let Some(namespace) = mounts::namespace_of(on_nodes) else { return false };
        !self.is_listed() || self.pods_with_claim(namespace, &claim_name(on_nodes)).iter().any(|it| !is_finished(it))
    }

    /// Returns the claims of mounts in a host namespace.
    fn mount_claims(&self, namespace: &str) -> Vec<Object> {
        let texts = self.cache.texts(CLAIM, namespace, usize::MAX);
        let labelled = texts.iter().filter(|text| text.contains(VOLUME_LABEL));
        labelled.filter_map(|text| parse(text)).filter(|claim| is_mount_claim(claim)).collect()
    }

    /// Returns the quota of a host namespace, in whose use the claims of mounts do not count.
    pub(super) fn quota_without_mounts(&self, namespace: &str) -> Option<Object> {
        let mut quota = self.cache.get(Kind::ResourceQuota, namespace, GUARD)?.to_value();
        if let Some(used) = quota.get_mut("status").and_then(|it| it.get_mut("used")).and_then(Value::as_object_mut) {
            mounts::subtract_claims(used, self.mount_claims(namespace).len());
        }
        Some(Object::new(quota))
    }

    fn pods_with_claim(&self, namespace: &str, claim: &str) -> Vec<Object> {
        let texts = self.cache.texts(Kind::Pod, namespace, usize::MAX);
        let candidates = texts.iter().filter(|text| text.contains(claim)).filter_map(|text| parse(text));
        candidates.filter(|copy| claims_of(copy).any(|name| name == claim)).collect()
    }
}

impl Scope<'_> {
    /// Enqueues the work for mounts, if the cluster has or had any.
    pub(super) fn follow_mounts(&self) {
        let has_none = self.settings.requested_mounts.as_ref().is_some_and(Vec::is_empty);
        if !has_none || self.has_report() || !self.syncer.mount_claims(&self.cluster.namespace).is_empty() {
            self.enqueue(&Work::Mounts);
        }
    }

    /// Enqueues the work for mounts if a Pod has one that its cluster has lost.
    pub(super) fn check_mounts_of(&self, copy: &Object) {
        if !is_finished(copy) && claims_of(copy).any(|claim| self.is_withdrawn(claim)) {
            self.state.memory().uses_withdrawn_mount = true;
            self.enqueue(&Work::Mounts);
        }
    }

    /// Returns the cluster's quota on the host, without the room and the use of its mounts.
    pub(super) fn own_quota(&self) -> Option<Object> {
        let quota = self.syncer.quota_without_mounts(&self.cluster.namespace).filter(|it| self.cluster.owns(it))?;
        let mut quota = quota.to_value();
        if let Some(hard) = quota.get_mut("status").and_then(|it| it.get_mut("hard")).and_then(Value::as_object_mut) {
            mounts::subtract_claims(hard, self.settings.mounts().len());
        }
        Some(Object::new(quota))
    }

    /// Ends the use of withdrawn mounts, and reports the others.
    pub(super) async fn sync_mounts(&self) -> Result<Next> {
        let has_leftovers = self.release_withdrawn().await?;
        let Some(requested) = &self.settings.requested_mounts else { return Ok(Next::After(ATTACH_INTERVAL)) };
        let report = self.observe_mounts(requested);
        let text = report.as_ref().map(|report| serde_json::json!(report).to_string());
        let previous = std::mem::replace(&mut self.state.memory().mount_report, text.clone());
        if previous != text {
            // The quota has room for each mount's claim, and Pods may wait for a mount.
            self.enqueue(&Work::Namespace);
            self.syncer.wake(self.state);
        }
        self.annotate_cluster(REPORT, text).await?;
        Ok(match report {
            None if !requested.is_empty() => Next::After(ATTACH_INTERVAL),
            None if !has_leftovers => Next::Change,
            _ => Next::After(CHECK_INTERVAL),
        })
    }

    /// Prepares the `hostPath` volumes of a Pod that has passed the policy.
    pub(super) async fn ensure_mounts(&self, pod: &Object) -> Result<Option<Refusal>> {
        let mut is_pending = false;
        for volume in mounts::in_creation_order(Pod(pod)) {
            let Some(place) = Place::of(volume, self.settings.mounts()) else { continue };
            let machines = self.syncer.leader.replica.machines.get();
            let machines = machines.ok_or_else(|| ReconcileError::other("the platform has no local nodes"))?;
            if let Err(problem) = machines.prepare_host_path(place.mount, &place.relative, volume.host_path_type()) {
                // No watch reports a new file.
                let work = Work::Object(Source::of(Kind::Pod, pod));
                self.syncer.queue.add_after(work.key(&self.cluster.namespace), CHECK_INTERVAL);
                let path = volume.host_path().unwrap_or_default();
                return Ok(Some(Refusal::Waits(format!("hostPath {path} of volume {}: {problem}", volume.name()))));
            }
            let claim = self.ensure_claim(place.mount).await?;
            // The host's scheduler would delay a Pod whose claim is not bound. A change of the claim wakes the Pod.
            is_pending |= claim.is_terminating() || Claim(&claim).phase() != "Bound";
        }
        Ok(is_pending.then_some(Refusal::Pending))
    }

    /// Creates the volume before the claim, so that the host binds them at once.
    async fn ensure_claim(&self, mount: &Mount) -> Result<Object> {
        let name = claim_name(mount);
        let _turn = self.state.copying.lock().await;
        let claim = self.host.cached(CLAIM, &name);
        if let Some(claim) = claim.as_ref().filter(|claim| claim.is_terminating() || Claim(claim).phase() == "Bound") {
            return Ok(claim.clone());
        }
        let namespace = self.host.cached(Kind::Namespace, &self.cluster.namespace);
        let namespace = namespace.ok_or_else(|| ReconcileError::other("the cluster's host namespace is gone"))?;
        let admin = self.host_admin().await?;
        match within_timeout(admin.get(VOLUME, "", &mounts::volume_name(self.cluster, &name))).await? {
            None => drop(within_timeout(admin.create(VOLUME, mounts::volume(self.cluster, mount, &namespace))).await?),
            // A retained volume does not bind again after its claim was deleted.
            Some(volume) if volume.is_terminating() || (claim.is_none() && volume.has("spec.claimRef.uid")) => {
                if self.host.fetch(CLAIM, &name).await?.is_none() && self.cluster.owns(&volume) {
                    within_timeout(admin.delete(VOLUME, &volume, None)).await?;
                }
                return Err(ReconcileError::other("the earlier volume of a mount is being deleted"));
            }
            Some(_) => {}
        }
        match claim {
            Some(claim) => Ok(claim),
            None => match self.host.create(CLAIM, mounts::claim(self.cluster, mount)).await {
                Ok(claim) => Ok(claim),
                Err(error) => Ok(self.host.existing(CLAIM, &name, error).await?),
            },
        }
    }

    /// Stops the Pods of withdrawn mounts, and then deletes their claims. Returns whether any claim remains.
    async fn release_withdrawn(&self) -> Result<bool> {
        let withdrawn = |copy: &Object| {
            (!is_finished(copy) && claims_of(copy).any(|claim| self.is_withdrawn(claim))).then(|| copy.clone())
        };
        let mut claims = self.syncer.mount_claims(&self.cluster.namespace);
        claims.retain(|claim| self.cluster.owns(claim) && self.is_withdrawn(claim.name()));
        let was_flagged = std::mem::take(&mut self.state.memory().uses_withdrawn_mount);
        if claims.is_empty() && !was_flagged {
            return Ok(false);
        }
        for copy in self.map_copies(Kind::Pod, withdrawn).await {
            self.stop_for_mount(&copy).await?;
        }
        for claim in &claims {
            // The host keeps a claim for as long as a Pod names it. A deleted one could not serve the mount again.
            if claim.is_terminating() || !self.syncer.pods_with_claim(&self.cluster.namespace, claim.name()).is_empty()
            {
                continue;
            }
            let admin = self.host_admin().await?;
            let volume = within_timeout(admin.get(VOLUME, "", Claim(claim).volume_name())).await?;
            if let Some(volume) = volume.filter(|volume| self.cluster.owns(volume)) {
                within_timeout(admin.delete(VOLUME, &volume, None)).await?;
            }
            self.host.delete(CLAIM, claim).await?;
        }
        Ok(!claims.is_empty())
    }

    async fn stop_for_mount(&self, copy: &Object) -> Result<()> {
        let cause = match self.settings.allows(Freedom::Mounts) {
            true => "its mount has been changed or removed; check spec.mounts of the ClusterRequest",
            false => WITHHELD,
        };
        self.stop_for_withdrawal(copy, "MountWithdrawn", &format!("stopping the Pod, because {cause}")).await
    }

    /// Returns whether the cluster is known not to have the mount of a claim.
    fn is_withdrawn(&self, claim: &str) -> bool {
        self.settings.requested_mounts.is_some()
            && self.settings.mounts().iter().all(|mount| claim_name(mount) != claim)
    }

    /// Returns the report, unless the cluster has no mounts or the nodes have yet to attach one.
    fn observe_mounts(&self, requested: &[Mount]) -> Option<MountReport> {
        if requested.is_empty() {
            return None;
        }
        let report = |problem| Some(MountReport { mounts: requested.to_vec(), problem });
        if !self.settings.allows(Freedom::Mounts) {
            return report(Some(WITHHELD.to_owned()));
        }
        let Some(machines) = self.syncer.leader.replica.machines.get() else {
            return report(Some(WITHHELD.to_owned()));
        };
        for mount in requested {
            let state = machines.find_mount(&mounts::on_nodes(&self.cluster.namespace, mount))?;
            if state.problem.is_some() {
                return report(state.problem);
            }
        }
        report(None)
    }

    fn has_report(&self) -> bool {
        let cluster = self.cached_cluster();
        cluster.is_some_and(|cluster| cluster.annotations().contains_key(REPORT))
    }

    async fn host_admin(&self) -> Result<Api> {
        let missing = || ReconcileError::other("the host is no Cluster of this platform");
        let controllers = self.syncer.leader.controllers().ok_or_else(missing)?;
        let cluster = self.syncer.leader.cluster_of(&self.syncer.connection.config).ok_or_else(missing)?;
        Ok(Api::new(controllers.admin_access(&cluster).await.map_err(ReconcileError::other)?.client))
    }
}
