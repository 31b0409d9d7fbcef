//! Reconciles a cluster as a whole: its host namespace, its DNS server and its usage.

use std::net::IpAddr;
use std::time::Duration;

use allotment_api::names::HOST_USAGE;
use allotment_apiserver::server::{ApiServiceAddresses, PodHost as _};
use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError};
use allotment_lifecycle::StoppedPods;
use allotment_machinery::json::{self, Value};
use allotment_workloads::{Kind, Object};
use futures::future::try_join_all;
use kube::ResourceExt as _;

use super::kept_volumes::HAS_NEWER_DATA;
use super::traffic::ROUTE_KINDS;
use super::{Result, Scope, Work};
use crate::names::{DELETE_AFTER, PLATFORM, Source};
use crate::translate::environment::api_address;
use crate::translate::namespace::API_SERVICE;
use crate::translate::traffic::route::UNPUBLISHED_KINDS;
use crate::translate::{dns, metrics, remove_annotation, usage_report};
use crate::views::{Metadata, Service};

/// The interval at which the copies that no watch covers are compared with their sources.
const RESYNC_INTERVAL: Duration = Duration::from_secs(600);
const SYNCED_KINDS: &[Kind] = &[Kind::Service, Kind::PersistentVolumeClaim, Kind::Pod, Kind::PodDisruptionBudget];

impl Scope<'_> {
    pub(super) async fn resync(&self) -> Result<Next> {
        [Work::Nodes, Work::Classes, Work::Namespace, Work::Dns, Work::Endpoints, Work::Usage, Work::Drains]
            .iter()
            .for_each(|work| self.enqueue(work));
        self.enqueue(&Work::Offers);
        self.enqueue(&Work::Announcement);
        self.follow_request();
        self.schedule_traffic_report();
        let has_namespace = self.namespace().is_some();
        let mut sources = Vec::new();
        let mut unwatched = Vec::new();
        for &kind in SYNCED_KINDS.iter().chain(&ROUTE_KINDS).chain(&UNPUBLISHED_KINDS) {
            sources.extend(self.keys(kind).await?);
            sources.extend(self.map_copies(kind, Source::of_copy).await);
        }
        for source in sources {
            self.enqueue(&Work::Object(source));
        }
        // The rest enforces no freedom, and the cluster's share can make it fail.
        self.state.first_pass.complete(&Work::Resync.key(&self.cluster.namespace));
        // A volume is the only trace of a claim that was deleted just before a crash.
        let volumes = self.list(Kind::PersistentVolume, None).await?;
        for claim in volumes.iter().map(|volume| volume.field("spec.claimRef")).filter(|claim| claim.has("name")) {
            let source = Source::new(Kind::PersistentVolumeClaim, claim.text("namespace"), claim.text("name"));
            self.enqueue(&Work::Object(source));
        }
        let data_kinds: &[Kind] = if has_namespace { &[Kind::ConfigMap, Kind::Secret] } else { &[] };
        for &kind in data_kinds {
            let copies = self
                .host
                .api
                .list_metadata(kind, &self.cluster.namespace, &format!("labelSelector={PLATFORM}"))
                .await?;
            unwatched.extend(copies.iter().filter(|copy| self.cluster.owns(copy)).filter_map(Source::of_copy));
        }
        self.check_again(unwatched);
        Ok(if has_namespace { Next::After(RESYNC_INTERVAL) } else { Next::Change })
    }

    /// Makes the syncer read its ConfigMaps and Secrets from the host again. `found` are the sources of some.
    fn check_again(&self, mut found: Vec<Source>) {
        let mut memory = self.state.memory();
        found.extend(memory.copies.keys().chain(memory.tokens.keys()).cloned());
        for source in &found {
            match source.kind {
                Kind::Pod => drop(memory.tokens.insert(source.clone(), None)),
                _ => _ = memory.copies.insert(source.clone(), false),
            }
        }
        drop(memory);
        found.into_iter().for_each(|source| self.enqueue(&Work::Object(source)));
    }

    pub(super) fn namespace(&self) -> Option<Object> {
        self.host.cached(Kind::Namespace, &self.cluster.namespace).filter(|namespace| !namespace.is_terminating())
    }

    /// Repairs the namespace if the cluster has one.
    pub(super) async fn sync_namespace(&self) -> Result<()> {
        self.state.api_address.lock().await.take();
        if let Some(namespace) = self.namespace() {
            // A move or a backup has brought the cluster back.
            if namespace.annotation(DELETE_AFTER).is_some() {
                let mut kept = namespace.to_value();
                remove_annotation(&mut kept, DELETE_AFTER);
                remove_annotation(&mut kept, HAS_NEWER_DATA);
                self.host.update(Kind::Namespace, "", kept).await?;
            }
            self.syncer.queue.add_after(Work::Resync.key(&self.cluster.namespace), RESYNC_INTERVAL);
            self.enqueue(&Work::NetworkPolicies);
            self.enqueue(&Work::Visits);
            self.prepare().await?;
        }
        // The writes above have changed the cached namespace.
        if let Some(namespace) = self.namespace() {
            self.ensure_attributed(Kind::Namespace, &namespace).await?;
        }
        Ok(())
    }

    /// Creates the namespace unless it is known to be complete. Returns the address of the API server's Service.
    pub(super) async fn prepare(&self) -> Result<IpAddr> {
        let mut known = self.state.api_address.lock().await;
        if let Some(address) = *known {
            return Ok(address);
        }
        let wiring = &self.syncer.wiring;
        let cluster_ip = cluster_ip(&self.host.ensure_all(self.settings, wiring, self.lost_api_address()).await?)?;
        let uid = self.host.cached(Kind::Namespace, &self.cluster.namespace).map(|it| it.uid().to_owned());
        // The ConfigMaps and Secrets of an earlier namespace are gone, and no watch has reported that.
        if std::mem::replace(&mut self.state.memory().namespace_uid, uid.clone()) != uid {
            self.check_again(Vec::new());
        }
        let addresses = ApiServiceAddresses { cluster_ip, endpoint: wiring.platform };
        self.syncer.leader.replica.set_api_service(&self.cluster.tenant, Some(addresses));
        Ok(*known.insert(cluster_ip))
    }

    /// Returns the address that Pods have for the API server, if its Service was deleted.
    fn lost_api_address(&self) -> Option<IpAddr> {
        if self.host.cached(Kind::Service, API_SERVICE).is_some() {
            return None;
        }
        let known = || Some(self.syncer.leader.replica.api_service(&self.cluster.tenant)?.cluster_ip);
        self.syncer.cache.list(Kind::Pod, &self.cluster.namespace, 1).first().and_then(api_address).or_else(known)
    }

    /// Repairs CoreDNS if the cluster has Pods.
    pub(super) async fn sync_dns(&self) -> Result<()> {
        self.state.dns_address.lock().await.take();
        if !self.keys(Kind::Pod).await?.is_empty() {
            self.prepare_dns().await?;
            self.refresh_names().await?;
        }
        Ok(())
    }

    /// Creates the missing objects of CoreDNS, and returns its address. The tenant can edit them, except for the image
    /// and the local names.
    pub(super) async fn prepare_dns(&self) -> Result<IpAddr> {
        let mut known = self.state.dns_address.lock().await;
        if let Some(address) = *known {
            return Ok(address);
        }
        let mut objects = dns::objects(&self.settings.dns_image);
        let deployment = objects.pop();
        // Like CoreDNS, this role is of no use before the first Pod.
        objects.push(metrics::reader_role());
        let service = objects.iter().position(|(kind, _)| *kind == Kind::Service);
        let writes: Vec<_> = objects.into_iter().map(|(kind, desired)| self.ensure_dns_object(kind, desired)).collect();
        let objects = try_join_all(writes).await?;
        if let Some((kind, desired)) = deployment {
            self.ensure_dns_object(kind, desired).await?;
        }
        let service = service.ok_or_else(|| ReconcileError::other("CoreDNS has no Service"))?;
        Ok(*known.insert(cluster_ip(&objects[service])?))
    }

    async fn ensure_dns_object(&self, kind: Kind, desired: Value) -> Result<Object> {
        if kind == Kind::ConfigMap {
            return self.ensure_dns_config(desired).await;
        }
        let object = self.read_or_create(kind, desired).await?;
        let mut updated = object.to_value();
        dns::set_image(&mut updated, &self.settings.dns_image);
        if updated != *object {
            self.tenant.update(kind, "", updated).await?;
        }
        Ok(object)
    }

    pub(super) async fn read_or_create(&self, kind: Kind, desired: Value) -> Result<Object> {
        let source = Source::new(kind, Metadata(&desired).namespace(), Metadata(&desired).name());
        match self.read(&source).await? {
            Some(object) => Ok(object),
            None => Ok(self.tenant.create(kind, desired).await?),
        }
    }

    /// Copies the status of the host's ResourceQuota to the Cluster, where the cluster's users can read it.
    pub(super) async fn report_usage(&self) -> Result<()> {
        let quota = self.own_quota().filter(|quota| quota.has("status.used"));
        let report = quota.map(|quota| usage_report::render(quota.field("status"), self.settings));

        // A host miscounts the objects that are created together with a quota, and corrects that minutes later. A
        // sleeping cluster must cost no write.
        let is_stopped = self.sleep().is_some_and(|record| record.stopped_pods() == StoppedPods::All);
        if is_stopped
            && let (Some(old), Some(new)) = (self.reported_usage(), &report)
            && usage_report::is_recount(&old, new)
        {
            return Ok(());
        }
        self.annotate_cluster(HOST_USAGE, report.map(|report| report.to_string())).await
    }

    fn reported_usage(&self) -> Option<Value> {
        let cluster = self.cached_cluster()?;
        json::parse(cluster.annotations().get(HOST_USAGE)?.as_bytes()).ok()
    }
}

fn cluster_ip(service: &Object) -> Result<IpAddr> {
    let missing = |_| ReconcileError::other(format!("Service {} has no cluster IP", service.name()));
    Service(service).cluster_ip().parse().map_err(missing)
}
