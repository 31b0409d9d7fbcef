//! The invariants of the life cycle that are checked on every write.

use allotment_api::hosts::GROUP as HOST_GROUP;
use allotment_api::requests::{Cluster, ClusterSnapshot};
use allotment_core::requests::copied_snapshot;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::quantity::Quantity;
use allotment_store::{Event, EventKind};
use allotment_workloads::{Kind, Object, is_finished};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;

use super::HOSTS;
use super::deleted_claims::Deletion;
use super::history::History;
use super::steps::CRON_JOB;
use super::volumes::Database;
use crate::model::Model;
use crate::virtual_clusters::model::{CLAIM, SOURCE, SOURCE_UID, Write, claim_names, describe};
use crate::virtual_clusters::{HostName, WORK_IMAGE};

/// The `idleGrace` of the Purpose, less the second that timestamps can lose.
const IDLE_GRACE: SignedDuration = SignedDuration::from_secs(299);
const GRACE_WAIVED: &str = "cluster.openmcp.cloud/idle-grace-waived-by";

/// The first rule that a write breaks.
type Checked = Result<(), String>;

/// One write, with the state before it.
struct Check<'a> {
    model: &'a Model,
    history: &'a mut History,
    now: Timestamp,
}

/// An object of a virtual cluster on a host.
#[derive(Clone, Copy)]
struct Hosted<'a> {
    host: HostName,
    /// The cluster's storage tenant.
    tenant: &'a str,
    object: &'a Object,
}

/// Checks a write to the platform API, before the model applies it.
pub(crate) fn check_platform_write(model: &mut Model, event: &Event, now: Timestamp, violations: &mut Vec<String>) {
    let Some(mut history) = model.lifecycle.take() else { return };
    if event.kind != EventKind::Deleted {
        violations.extend(history.images.check_platform_write(model, event, now).err());
        violations.extend(history.visits.check_platform_write(model, event, now).err());
        violations.extend(Check { model, history: &mut history, now }.platform_write(event).err());
    }
    model.lifecycle = Some(history);
}

/// Checks and applies a write on a host or in a virtual cluster.
pub(crate) fn check_cluster_write(model: &mut Model, write: Write<'_>, now: Timestamp, violations: &mut Vec<String>) {
    let Some(mut history) = model.lifecycle.take() else { return };
    let mut check = Check { model, history: &mut history, now };
    let checked = match HOSTS.into_iter().find(|host| host.tenant == write.tenant) {
        Some(host) => check.host_write(host, &write),
        None => check.tenant_write(&write),
    };
    violations.extend(checked.err());
    violations.extend(history.images.check_cluster_write(model, &write, now).err());
    violations.extend(history.visits.check_cluster_write(model, &write).err());
    model.lifecycle = Some(history);
    model.virtual_clusters.record(write);
}

impl<'a> Check<'a> {
    fn platform_write(&mut self, event: &Event) -> Checked {
        let entry = &event.entry;
        let object = || json::parse(&entry.body()).expect("a stored object is JSON");
        match entry.resource.as_str() {
            "projects.core.gardener.cloud" => {
                let versions = self.history.quotas.entry(format!("garden-{}", entry.name)).or_default();
                versions.record(self.now, object().field("spec.quota"));
            }
            "seedbindings.core.gardener.cloud" => {
                let versions = self.history.zones.entry(entry.namespace.to_string()).or_default();
                versions.record(self.now, &object().list("seedSelector.matchExpressions")[0]);
            }
            resource if resource.ends_with(HOST_GROUP) => {
                let versions = self.history.drains.entry(entry.name.to_string()).or_default();
                versions.record(self.now, object().field("spec.drain"));
            }
            "configmaps" if object().has("data.takeOver") && self.is_latest_instance(&object()) => {
                self.history.awaits_takeover = false;
            }
            "clusters.cluster.openmcp.cloud" => return self.cluster_write(&Object::new(object())),
            "clustersnapshots.cluster.openmcp.cloud" => {
                self.record_snapshot(&serde_json::from_slice(&entry.body()).expect("the object is a ClusterSnapshot"));
            }
            _ => {}
        }
        Ok(())
    }

    fn record_snapshot(&mut self, snapshot: &ClusterSnapshot) {
        let source = snapshot.annotations().get(ClusterSnapshot::SOURCE_UID);
        let tenant = source.and_then(|uid| self.model.storage_tenant(uid));
        if snapshot.spec.has_volumes()
            && let Some(database) = tenant.and_then(|tenant| self.database_of(&tenant))
        {
            self.history.request_snapshot(&snapshot.desired_data_id(), database);
        }
    }

    /// A backup can hold the record of an earlier takeover.
    fn is_latest_instance(&self, record: &Value) -> bool {
        record.text("data.restoredAt").parse().ok() == self.history.restored_at
    }

    fn cluster_write(&mut self, after: &Object) -> Checked {
        let Some((key, before)) = self.model.cluster(after.uid()) else { return Ok(()) };
        let Some(tenant) = self.model.storage_tenant(after.uid()) else { return Ok(()) };
        let old_host = &before.spec.cluster_provider_ref.profile;
        let new_host = after.text("spec.clusterProviderRef.profile");
        if old_host != new_host {
            if !self.history.permits(&key.namespace, &[new_host], self.now) {
                return Err(format!("Cluster {key} has moved to host {new_host}, which its team's binding excludes"));
            }
            self.history.add_consent(&tenant, self.history.consent_of_drain(old_host, self.now));
            self.history.cluster(&tenant).has_moved = true;
        }
        let is_released = after.list("spec.tenants").iter().all(|tenant| tenant.flag("released"));
        let cluster = self.history.cluster(&tenant);
        if is_released != before.spec.tenants.iter().all(|tenant| tenant.released) {
            cluster.released_at = is_released.then_some(self.now);
        }
        let is_in_grace = cluster.released_at.is_some_and(|time| self.now < time + IDLE_GRACE);
        if after.is_terminating() && is_in_grace && after.annotation(GRACE_WAIVED).is_none() {
            return Err(format!("Cluster {key} was deleted within its grace"));
        }
        Ok(())
    }

    fn tenant_write(&mut self, write: &Write<'_>) -> Checked {
        let Some(object) = &write.after else { return Ok(()) };
        let is_new =
            self.model.virtual_clusters.before(write).is_none() && object.map("status").is_none_or(|it| it.is_empty());
        let awaits_takeover = self.history.awaits_takeover;
        let cluster = self.history.cluster(write.tenant);
        match (write.kind, object.text("status.reason")) {
            (Kind::Pod, "Moving" | "Restarting") => _ = cluster.restarting_pods.insert(object.uid().to_owned()),
            (Kind::Pod, "Sleeping") => _ = cluster.restarting_pods.remove(object.uid()),
            (Kind::Event, _) if object.text("reason") == "VolumeChanged" => cluster.is_warned = true,
            (Kind::Job, _) if is_new && awaits_takeover && object.name().starts_with(CRON_JOB) => {
                return Err(format!("{} was created before the takeover", describe(Kind::Job, object)));
            }
            _ => {}
        }
        Ok(())
    }

    fn host_write(&mut self, host: HostName, write: &Write<'_>) -> Checked {
        let before = self.model.virtual_clusters.before(write);
        let Some(object) = write.after.as_ref().or(before) else { return Ok(()) };
        if !is_workload(object) {
            return Ok(());
        }
        let Some(tenant) = self.tenant_of(host, object) else { return Ok(()) };
        let hosted = Hosted { host, tenant, object };
        let enters =
            |phase| object.text("status.phase") == phase && before.is_none_or(|it| it.text("status.phase") != phase);
        let is_deleted =
            (write.after.is_none() || object.is_terminating()) && before.is_some_and(|it| !it.is_terminating());
        let runs = |pod: Option<&Object>| pod.is_some_and(|pod| pod.text("status.phase") == "Running");
        if write.kind == Kind::Pod && runs(before) && !runs(write.after.as_ref()) {
            self.record_stop(hosted);
        }
        let checked = match write.kind {
            Kind::Pod | CLAIM if before.is_none() => self.check_quota(write.kind, hosted),
            Kind::Pod if enters("Running") => self.check_start(hosted),
            Kind::Pod if (enters("Succeeded") || enters("Failed")) && has_done_its_work(object) => {
                self.record_success(hosted);
                Ok(())
            }
            CLAIM if is_deleted => self.check_volume_deletion(hosted),
            _ => Ok(()),
        };
        checked.map_err(|problem| format!("{} on host {} {problem}", describe(write.kind, object), host.config))
    }

    /// Checks that a new Pod or claim fits the quota of its team, with the amounts that the hosts reserve.
    fn check_quota(&mut self, kind: Kind, new: Hosted<'_>) -> Checked {
        // A move fills its claims before the cluster has its new host.
        let is_ahead = !self.is_on_own_host(&new);
        let cluster = self.history.cluster(new.tenant);
        let keeps_room = match kind {
            Kind::Pod => cluster.restarting_pods.contains(source_uid(new.object)),
            _ => cluster.has_moved || is_ahead,
        };
        if keeps_room {
            return Ok(());
        }
        let Some(team) = self.team_of(new.tenant) else { return Ok(()) };
        let is_counted = |other: &Hosted<'_>| {
            self.team_of(other.tenant) == Some(team)
                && self.is_on_own_host(other)
                && !other.object.is_terminating()
                && !is_finished(other.object)
                // The backup cannot know what the original has started since.
                && created(other.object) > self.history.restored_at.unwrap_or(Timestamp::MIN)
        };
        let all: Vec<Hosted<'_>> = self.all(kind).filter(is_counted).chain([new]).collect();
        for resource in ["pods", "cpu", "storage"] {
            let used: i128 = all.iter().map(|it| reserved(kind, it.object, resource)).sum();
            let mut quotas = self.history.quotas.get(team).into_iter().flat_map(|it| it.recent(self.now));
            if used > 0 && !quotas.any(|quota| nanos(quota.text(resource)).is_none_or(|hard| used <= hard)) {
                return Err(format!("takes {team} beyond its quota of {resource}"));
            }
        }
        Ok(())
    }

    fn check_start(&mut self, pod: Hosted<'_>) -> Checked {
        let Some(work) = work_of(pod.object) else { return Ok(()) };
        if self.is_abandoned(&pod) {
            return Ok(());
        }
        if self.history.cluster(pod.tenant).finished_jobs.contains(work) {
            return Err("repeats a Job that has finished".to_owned());
        }
        let is_rival = |other: &Hosted<'_>| {
            other.tenant == pod.tenant
                && work_of(other.object) == Some(work)
                && other.object.text("status.phase") == "Running"
                && !self.is_abandoned(other)
                && !self.history.was_lost_since(other.host.config, created(other.object))
        };
        if let Some(rival) = self.all(Kind::Pod).find(is_rival) {
            return Err(format!("runs at once with {} on host {}", rival.object.name(), rival.host.config));
        }
        let Some(volume) = self.volume_of(pod) else { return Ok(()) };
        let snapshot = self.cluster_of(pod.tenant).and_then(copied_snapshot);
        let Some(database) = self.database_of(pod.tenant) else { return Ok(()) };
        let claim = self.claim_of(pod).map_or("", source_uid);
        self.history.record_claim_use(pod.tenant, claim, source_uid(pod.object));
        self.history.start_database(&database, snapshot, volume)
    }

    fn record_stop(&mut self, pod: Hosted<'_>) {
        if let Some(volume) = self.volume_of(pod)
            && let Some(database) = self.database_of(pod.tenant)
        {
            self.history.stop_database(&database, volume);
        }
    }

    fn record_success(&mut self, pod: Hosted<'_>) {
        // A Pod that someone has deleted takes its result with it.
        let is_known = !pod.object.is_terminating()
            && !self.history.was_lost_since(pod.host.config, created(pod.object))
            && created(pod.object) > self.history.restored_at.unwrap_or(Timestamp::MIN);
        if is_known {
            self.history.cluster(pod.tenant).finished_jobs.extend(work_of(pod.object).map(str::to_owned));
        }
    }

    /// Checks that no volume with the newest data ends before its Cluster, unless someone has agreed to an empty one,
    /// or has deleted both its claim and the Pod that holds it.
    fn check_volume_deletion(&mut self, claim: Hosted<'_>) -> Checked {
        let is_in_use = self.cluster_of(claim.tenant).is_some_and(|it| it.metadata.deletion_timestamp.is_none());
        let volume = claim.object.text("spec.volumeName");
        let has_newest_data = |volume: &str| self.history.has_newest_data(claim.tenant, volume);
        let is_duplicate = |other: Hosted<'_>| {
            let other_volume = other.object.text("spec.volumeName");
            other.tenant == claim.tenant
                && other_volume != volume
                && !other.object.is_terminating()
                && has_newest_data(other_volume)
        };
        let is_only_copy = has_newest_data(volume) && !self.all(CLAIM).any(is_duplicate);
        let cluster = self.history.cluster(claim.tenant);
        let is_newest = is_only_copy || cluster.newer_volumes.contains(volume);
        if !is_in_use || !is_newest || cluster.consent.empty {
            return Ok(());
        }

        match self.history.deletion_of(claim.tenant, source_uid(claim.object), &self.model.virtual_clusters) {
            Deletion::NotRequested => {
                Err("was deleted although it has newer data than the claim's other volumes".to_owned())
            }
            Deletion::HeldBy(pod) => Err(format!("was deleted although Pod {} holds it", pod.name())),
            Deletion::Due => Ok(()),
        }
    }

    /// Returns whether an object was left behind on a lost host.
    fn is_abandoned(&self, hosted: &Hosted<'_>) -> bool {
        !self.is_on_own_host(hosted) && self.history.was_lost_since(hosted.host.config, created(hosted.object))
    }

    fn is_on_own_host(&self, hosted: &Hosted<'_>) -> bool {
        self.cluster_of(hosted.tenant).is_some_and(|it| it.spec.cluster_provider_ref.profile == hosted.host.config)
    }

    /// Returns the tenants' objects of a kind on both hosts.
    fn all(&self, kind: Kind) -> impl Iterator<Item = Hosted<'a>> {
        let objects = &self.model.virtual_clusters;
        let all = HOSTS.into_iter().flat_map(move |host| objects.all(host.tenant, kind).map(move |it| (host, it)));
        all.filter(|(_, object)| is_workload(object))
            .filter_map(|(host, object)| Some(Hosted { host, tenant: self.tenant_of(host, object)?, object }))
    }

    fn tenant_of(&self, host: HostName, object: &Object) -> Option<&'a str> {
        self.model.virtual_clusters.tenant_on(host.tenant, object)
    }

    /// Returns the name of the volume that a Pod mounts.
    fn volume_of(&self, pod: Hosted<'_>) -> Option<&'a str> {
        Some(self.claim_of(pod)?.text("spec.volumeName"))
    }

    fn claim_of(&self, pod: Hosted<'_>) -> Option<&'a Object> {
        let claim = claim_names(pod.object).next()?;
        self.model.virtual_clusters.get(pod.host.tenant, CLAIM, pod.object.namespace(), claim)
    }

    fn database_of(&self, tenant: &str) -> Option<Database> {
        Some(Database { team: self.team_of(tenant)?.to_owned(), tenant: tenant.to_owned() })
    }

    fn cluster_of(&self, tenant: &str) -> Option<&'a Cluster> {
        let (uid, _) = self.model.control_planes().find(|(_, stored)| stored == tenant)?;
        Some(self.model.cluster(&uid)?.1)
    }

    /// Returns the namespace of a cluster's team.
    fn team_of(&self, tenant: &str) -> Option<&'a str> {
        Some(&self.cluster_of(tenant)?.spec.tenants.last()?.namespace)
    }
}

/// Returns whether a host object is the copy of something that a user runs. That excludes CoreDNS.
fn is_workload(copy: &Object) -> bool {
    copy.annotation(SOURCE).is_some_and(|source| source.contains("/default/"))
}

/// Returns the name of the Job or the StatefulSet of a Pod. The replicas of a Deployment may run at once.
fn work_of(pod: &Object) -> Option<&str> {
    let is_exclusive = matches!(pod.list("spec.containers").first()?.text("image"), "db" | WORK_IMAGE);
    let name = pod.annotation(SOURCE)?.rsplit('/').next()?;
    let (owner, _) = name.rsplit_once('-')?;
    is_exclusive.then_some(owner)
}

fn source_uid(copy: &Object) -> &str {
    copy.annotation(SOURCE_UID).unwrap_or_default()
}

fn has_done_its_work(pod: &Object) -> bool {
    pod.list("status.containerStatuses").iter().any(|status| status.int("state.terminated.exitCode") == Some(0))
}

fn created(object: &Object) -> Timestamp {
    object.time("metadata.creationTimestamp").expect("a stored object has a creation time")
}

/// Returns what a host reserves of a resource for an object, in billionths of its unit.
fn reserved(kind: Kind, object: &Object, resource: &str) -> i128 {
    let amount = match (kind, resource) {
        (Kind::Pod, "pods") => "1",
        (Kind::Pod, "cpu") => object.list("spec.containers")[0].text("resources.requests.cpu"),
        (CLAIM, "storage") => object.text("spec.resources.requests.storage"),
        _ => "0",
    };
    nanos(amount).unwrap_or(0)
}

fn nanos(amount: &str) -> Option<i128> {
    Some(amount.parse::<Quantity>().ok()?.nanos())
}
