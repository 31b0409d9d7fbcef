//! Moves a Cluster off a drained host (docs/adr/virtual-clusters.md#moves).
//!
//! One write names the new host and records the old one. No syncer has the cluster while that record exists. The Pods
//! are detached before the old host stops them, and the addresses and volumes afterwards.

use std::time::Duration;

use allotment_api::hosts::{HostConfig, HostDrain};
use allotment_api::names::MOVE;
use allotment_api::reasons::HostCondition;
use allotment_core::requests::Move;
use allotment_machinery::json::Value;
use allotment_workloads::well_known::DEFAULT_STORAGE_CLASS;
use allotment_workloads::{Fields as _, Kind, Object};
use serde_json::json;

use super::{Lifecycle, RECHECK_INTERVAL, Result, failed};
use crate::connections::has_passed;
use crate::names::Source;
use crate::translate::reset::{self, MOVING, stop_reason};

/// The interval at which the old host is asked for the cluster's Pods.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Lifecycle<'_> {
    /// Returns false while the cluster is between two hosts.
    pub(super) async fn reconcile_move(&mut self) -> Result<bool> {
        let state = Move::of(&self.object);
        if let Some(from) = state.from {
            return self.finish_move(from).await;
        }
        let config = self.hosts.config(&self.cluster.host);
        let obstacle = match config.as_ref().and_then(|config| Some((config, config.spec.drain.as_ref()?))) {
            Some((config, drain)) if !self.context.going => {
                let Some(obstacle) = self.start_move(config, drain).await? else { return Ok(false) };
                self.requeue(RECHECK_INTERVAL);
                Some(obstacle)
            }
            _ if state.obstacle.is_none() => return Ok(true),
            _ => None,
        };
        self.record_move(&Move::new(None, obstacle)).await.map(|()| true)
    }

    /// Gives the Cluster its new host, or returns the obstacle.
    async fn start_move(&mut self, config: &HostConfig, drain: &HostDrain) -> Result<Option<String>> {
        let (hosts, from) = (self.hosts, &self.cluster.host);
        if !drain.host_is_lost && !has_passed(config, HostCondition::Connected) {
            return Ok(Some(unavailable(from)));
        }
        // A claim that is still pending here can be bound on the host.
        let name = |claim: &Object| Some(format!("{}/{}", claim.namespace(), claim.name()));
        if !drain.accept_empty_volumes
            && let Some(claim) = self.find(Kind::PersistentVolumeClaim, name).await?
        {
            return Ok(Some(format!(
                "the volume of claim {claim} would be empty; to accept that, pass --accept-empty-volumes"
            )));
        }
        // Each choice must count the previous ones toward maxClusters.
        let _turn = hosts.selecting.lock().await;
        let same = hosts.names_of_same_cluster(from);
        let is_same = |name: &str| same.iter().any(|same| same == name);
        let selected = self.controllers.with_snapshot(|it| it.select_host(&self.object, drain.to.as_deref(), &is_same));
        let to = match selected {
            Ok(to) => to,
            Err(obstacle) => return Ok(Some(obstacle)),
        };
        let state = Move::new(Some(from.clone()), None).encode();
        self.patch(json!({"metadata": {"annotations": {MOVE: state}}, "spec": {"clusterProviderRef": to}})).await?;
        self.requeue(Duration::ZERO);
        Ok(None)
    }

    async fn finish_move(&mut self, from: String) -> Result<bool> {
        let (key, now) = (&self.cluster.key, self.hosts.leader.env.now());
        self.hosts.remove_cluster(key, |_| true);
        self.rewrite_all(Kind::Pod, &|pod| {
            match stop_reason(pod) {
                Some(_) => drop(pod.take("spec.nodeName")),
                None => reset::stop_pod(pod, MOVING, pod.has("spec.nodeName"), now),
            }
            true
        })
        .await?;
        let config = self.hosts.config(&from);
        // Only a forced deletion removes the ProviderConfig of a host that a cluster is leaving.
        let is_lost = config.as_ref().map_or(self.hosts.configs("").is_some(), |config| {
            config.spec.drain.as_ref().is_some_and(|drain| drain.host_is_lost)
        });
        let is_down = config.is_some_and(|config| !has_passed(&config, HostCondition::Connected));
        let is_vacated = match self.hosts.syncer(&from).filter(|_| !is_lost && !is_down) {
            Some(syncer) => syncer.vacate(self.cluster).await,
            None => is_lost,
        };
        if !is_vacated {
            self.requeue(if is_down { RECHECK_INTERVAL } else { POLL_INTERVAL });
            let obstacle = is_down.then(|| unavailable(&from));
            return self.record_move(&Move::new(Some(from), obstacle)).await.map(|()| false);
        }
        // `allot host remove` reads the kept volumes from the host's status.
        self.hosts.recheck(&from);
        self.forget_host().await?;
        self.record_move(&Move::default()).await.map(|()| true)
    }

    /// Removes the addresses and the volumes that the old host has assigned.
    async fn forget_host(&self) -> Result<()> {
        let is_default = |class: &Object| class.annotation(DEFAULT_STORAGE_CLASS) == Some("true");
        let mut default = self.find(Kind::StorageClass, |it| is_default(it).then(|| it.name().to_owned())).await?;
        let source = Source::new(Kind::StorageClass, "", default.as_deref().unwrap_or_default());
        if self.sources().is_own(&self.cluster.tenant, &source).await.map_err(failed)? {
            default = None;
        }
        self.rewrite_all(Kind::PersistentVolumeClaim, &|claim| {
            // The new host's default class can have another name.
            if claim.field("spec.storageClassName").as_str() == default.as_deref() {
                claim.take("spec.storageClassName");
            }
            reset::reset_claim(claim)
        })
        .await?;
        self.rewrite_all(Kind::PersistentVolume, &|_| false).await?;
        self.rewrite_all(Kind::Ingress, &reset::reset_load_balancer).await?;
        // The API server maintains its own Service.
        let is_own =
            |it: &Value| (it.text("metadata.namespace"), it.text("metadata.name")) == ("default", "kubernetes");
        self.rewrite_all(Kind::Service, &|service| is_own(service) || reset::reset_service(service)).await
    }

    async fn rewrite_all(&self, kind: Kind, edit: &(dyn Fn(&mut Value) -> bool + Sync)) -> Result<()> {
        let (sources, tenant) = (self.sources(), &self.cluster.tenant);
        for source in sources.keys(tenant, kind).await.map_err(failed)? {
            sources.rewrite(tenant, &source, edit).await.map_err(failed)?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn record_move(&mut self, state: &Move) -> Result<()> {
        self.patch(json!({"metadata": {"annotations": {MOVE: state.encode()}}})).await
    }
}

fn unavailable(host: &str) -> String {
    format!("host {host} is unavailable, so its Pods may still run; repair it, or pass --lost")
}
