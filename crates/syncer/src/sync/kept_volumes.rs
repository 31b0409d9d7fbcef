//! Keeps the volumes of a cluster that has left a host, or is missing (docs/adr/virtual-clusters.md#older-volumes).
//!
//! # Guarantees
//! A volume does not expire while its claim uses an older one, or has none.

use allotment_api::requests::Cluster;
use allotment_controllers::instance::read_instance;
use allotment_core::requests::RETENTION;
use allotment_fields::Fields as _;
use allotment_framework::{ObjectKey, ReconcileError};
use allotment_machinery::json::Value;
use allotment_machinery::time;
use allotment_store::Tenant;
use allotment_workloads::{Kind, Object};
use jiff::Timestamp;
use tracing::warn;

use super::sweep::list;
use super::{Result, Syncer};
use crate::cache::parse;
use crate::names::{CLUSTER, CLUSTER_ID, DELETE_AFTER, Source};
use crate::snapshot_data::DataRecord;
use crate::translate::claim_deletion::has_wanted_data;
use crate::translate::remove_annotation;
use crate::translate::volume_history::{self, Left, holds_data};

const CLAIM: Kind = Kind::PersistentVolumeClaim;
/// Annotation on a kept namespace whose volumes have newer data than those that its cluster uses.
pub(super) const HAS_NEWER_DATA: &str = "virtual.allotment.dev/has-newer-data";

/// The value of [`HAS_NEWER_DATA`] for [`Age::InUseAtTakeover`].
const SINCE_TAKEOVER: &str = "takeover";

/// How the data in a kept namespace compares with the data that its cluster uses.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Age {
    Older,
    Newer,
    /// The original platform has used it last. It may have claims that the backup lacks, so it stays newer.
    InUseAtTakeover,
}

impl Age {
    fn recorded_on(namespace: &Object) -> Age {
        match namespace.annotation(HAS_NEWER_DATA) {
            Some(SINCE_TAKEOVER) => Age::InUseAtTakeover,
            Some(_) => Age::Newer,
            None => Age::Older,
        }
    }

    fn record_on(self, namespace: &mut Value) {
        match self {
            Age::Older => remove_annotation(namespace, HAS_NEWER_DATA),
            Age::Newer => namespace.set_entry("metadata.annotations", HAS_NEWER_DATA, "true"),
            Age::InUseAtTakeover => namespace.set_entry("metadata.annotations", HAS_NEWER_DATA, SINCE_TAKEOVER),
        }
    }
}

/// Why and how long a namespace stays.
#[derive(Clone, Copy)]
pub(super) struct Retention {
    /// The deadline, unless it starts now.
    pub(super) end: Option<Timestamp>,
    /// Whether the cluster runs on another host, where its claims get other volumes.
    pub(super) has_moved: bool,
    pub(super) age: Age,
}

pub(super) fn recorded_end(object: &Object) -> Option<Timestamp> {
    object.annotation(DELETE_AFTER)?.parse().ok()
}

impl Syncer {
    /// Describes the namespaces and claims that the host keeps.
    pub(crate) fn kept_volumes(&self) -> Vec<String> {
        let deadline =
            |it: &Object| if it.is_terminating() { None } else { it.annotation(DELETE_AFTER).map(str::to_owned) };
        let mut kept = Vec::new();
        for namespace in self.cache.list(Kind::Namespace, "", usize::MAX) {
            let name = namespace.name();
            let cluster = namespace.annotation(CLUSTER).unwrap_or_default();
            if let Ok(Some(record)) = DataRecord::of(&namespace) {
                let describe = |end| format!("namespace {name} of ClusterSnapshot {} until {end}", record.snapshot);
                kept.extend(deadline(&namespace).map(describe));
                continue;
            }
            if let Some(end) = deadline(&namespace) {
                kept.push(match namespace.annotation(HAS_NEWER_DATA) {
                    Some(_) => format!(
                        "namespace {name}, which has newer data than Cluster {cluster} uses, without a deadline"
                    ),
                    None => format!("namespace {name} of Cluster {cluster} until {end}"),
                });
                continue;
            }
            let claims = self.cache.texts(CLAIM, name, usize::MAX);
            for claim in claims.iter().filter(|text| text.contains(DELETE_AFTER)).filter_map(|text| parse(text)) {
                let describe = |end| format!("claim {name}/{} of Cluster {cluster} until {end}", claim.name());
                kept.extend(deadline(&claim).map(describe));
            }
        }
        kept
    }

    /// Returns the end of a retention on the host, which a takeover can postpone.
    pub(super) async fn retention_end(&self, recorded: Option<Timestamp>) -> Result<Option<Timestamp>> {
        let now = self.leader.env.now();
        let Some(passed) = recorded.filter(|end| *end <= now) else { return Ok(recorded) };
        Ok(Some(read_instance(&self.leader.platform).await?.retention_end(passed, now)))
    }

    /// Returns the cached claims of a namespace that have a volume.
    pub(crate) fn volumes(&self, namespace: &str) -> Vec<Object> {
        let mut claims = self.cache.list(CLAIM, namespace, usize::MAX);
        claims.retain(|claim| holds_data(claim));
        claims
    }

    /// Records on a claim of the host when its cluster stopped using it.
    pub(crate) async fn mark_left(&self, copy: &Object, time: Timestamp) -> kube::Result<()> {
        let mut marked = copy.to_value();
        volume_history::leave(&mut marked, time);
        let marked = self.connection.api.update(CLAIM, "", marked).await?;
        self.cache.record(CLAIM, &marked);
        Ok(())
    }

    /// Compares the volumes in a namespace with those that its claims have on the cluster's present host.
    pub(super) async fn age_of(&self, namespace: &Object, cluster: &Cluster, end: Option<Timestamp>) -> Result<Age> {
        let recorded = Age::recorded_on(namespace);
        if recorded == Age::InUseAtTakeover || (end.is_none() && self.was_left_by_takeover(namespace).await?) {
            return Ok(Age::InUseAtTakeover);
        }
        match self.compare_volumes(namespace, cluster).await {
            Ok(true) => Ok(Age::Newer),
            Ok(false) => Ok(Age::Older),
            // An outage of the other host must not keep this one from stopping the Pods. It only delays a deletion.
            Err(_) if end.is_none_or(|end| self.leader.env.now() < end) => Ok(recorded),
            Err(error) => Err(error),
        }
    }

    /// Returns whether a namespace without a deadline comes from the original platform. A drain would have set one.
    async fn was_left_by_takeover(&self, namespace: &Object) -> Result<bool> {
        let is_lost = self.connection.config.spec.drain.as_ref().is_some_and(|drain| drain.host_is_lost);
        if is_lost {
            return Ok(false);
        }
        self.predates_takeover(namespace.time("metadata.creationTimestamp")).await
    }

    async fn compare_volumes(&self, namespace: &Object, cluster: &Cluster) -> Result<bool> {
        let kept = self.volumes(namespace.name());
        if kept.is_empty() {
            return Ok(false);
        }
        let replica = &self.leader.replica;
        let host = &cluster.spec.cluster_provider_ref.profile;
        let connection = replica.connections.get(&self.leader.platform, host).await.map_err(ReconcileError::other)?;
        let connection = connection.ok_or_else(|| ReconcileError::other(format!("host {host} does not exist")))?;
        let current = list(&connection.api, CLAIM, namespace.name()).await?;
        let tenant = Tenant::logical(namespace.annotation(CLUSTER_ID).unwrap_or_default());
        for kept in &kept {
            let is_newer = match current.iter().find(|current| current.name() == kept.name()) {
                Some(current) => volume_history::has_newer_data(kept, current),
                // A backup can bring back a claim whose volume has expired.
                None => {
                    let Some(source) = Source::of_copy(kept) else { continue };
                    let claim = replica.sources.get(&tenant, &source).await.map_err(ReconcileError::other)?;
                    claim.is_some_and(|claim| has_wanted_data(&claim))
                }
            };
            if is_newer {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Stops the workloads in a namespace that has volumes, and returns until when it must stay.
    pub(super) async fn retain_volumes(
        &self,
        namespace: &Object,
        cluster: &ObjectKey,
        retention: Retention,
    ) -> Result<Option<Timestamp>> {
        let api = &self.connection.api;
        let name = namespace.name();
        let now = self.leader.env.now();
        let had_newer_data = Age::recorded_on(namespace) != Age::Older;
        let has_newer_data = retention.age != Age::Older;
        let deadline = match retention.end {
            // Earlier releases know only the deadline, so it must not pass.
            Some(end) if has_newer_data && now < end => end,
            Some(end) if !has_newer_data && !had_newer_data => end,
            _ => now + RETENTION,
        };
        if deadline <= now {
            return Ok(None);
        }
        let mut volumes = list(api, CLAIM, name).await?;
        volumes.retain(|claim| holds_data(claim));
        if volumes.is_empty() {
            return Ok(None);
        }
        for copy in volumes.iter().filter(|copy| retention.has_moved && Left::of(copy).is_none()) {
            // An earlier release has recorded only the deadline.
            let left_at = retention.end.map_or(now, |end| now.min(end - RETENTION));
            self.mark_left(copy, left_at).await?;
        }
        for kind in [Kind::GRPCRoute, Kind::HTTPRoute, Kind::Ingress, Kind::Pod, Kind::Service] {
            for object in self.cache.list(kind, name, usize::MAX).iter().filter(|it| !it.is_terminating()) {
                api.delete(kind, object, None).await?;
            }
        }
        let mut marked = namespace.to_value();
        marked.set_entry("metadata.annotations", DELETE_AFTER, time::format(deadline));
        retention.age.record_on(&mut marked);
        if marked != **namespace {
            api.update(Kind::Namespace, "", marked).await?;
            warn!(host = self.name, namespace = name, %cluster, %deadline, has_newer_data,
                "keeping the volumes of a missing or moved Cluster; to free them now, delete the namespace");
        }
        Ok(Some(deadline))
    }
}
