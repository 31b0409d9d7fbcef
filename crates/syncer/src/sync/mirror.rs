//! Shows a tenant the host's Nodes, classes, Service range and Events.

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError};
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use allotment_workloads::{Kind, Object};

use super::{Result, Scope, Work};
use crate::api::{code, rejection};
use crate::cache;
use crate::names::{SOURCE_UID, Source};
use crate::translate::environment::WAITER_NAME;
use crate::translate::mirror::{self, UNAVAILABLE_TAINT};
use crate::translate::pod::References;
use crate::translate::update::contains;
use crate::views::{Metadata, Pod};

/// The number of Nodes that a cluster sees in addition to those that run its Pods.
const MAX_SPARE_NODES: usize = 10;
/// The time for which deletions of Pods are collected, because finding the unused Nodes reads all Pods.
const UNUSED_NODE_DELAY: Duration = Duration::from_secs(10);
/// The time for which an Event waits for its object, which arrives through another connection.
const EARLY_EVENT_TIMEOUT: Duration = Duration::from_secs(10);
const EARLY_EVENT_INTERVAL: Duration = Duration::from_secs(2);
const DEFAULT_SERVICE_CIDR: &str = "kubernetes";

impl Scope<'_> {
    pub(super) async fn sync_nodes(&self) -> Result<()> {
        let cache = &self.syncer.cache;
        let permitted =
            cache.texts(Kind::Node, "", usize::MAX).into_iter().filter(|it| !it.contains(UNAVAILABLE_TAINT));
        let mut nodes: Vec<Object> = permitted.take(MAX_SPARE_NODES).filter_map(|text| cache::parse(&text)).collect();
        let names = self.map_copies(Kind::Pod, |pod| Some(Pod(pod).node_name().to_owned())).await;
        let mut used: BTreeSet<&str> = names.iter().map(String::as_str).collect();
        used.retain(|name| nodes.iter().all(|node| node.name() != *name));
        nodes.extend(used.into_iter().filter_map(|name| cache.get(Kind::Node, "", name)));
        self.mirror_all(Kind::Node, self.list(Kind::Node, None).await?, nodes.iter().map(Object::to_value).collect())
            .await
    }

    /// Schedules the removal of Nodes that no longer run a Pod, unless the cluster sees all Nodes anyway.
    pub(super) fn enqueue_nodes_if_needed(&self) {
        let nodes = self.syncer.cache.texts(Kind::Node, "", MAX_SPARE_NODES + 1);
        if nodes.len() > MAX_SPARE_NODES || nodes.iter().any(|node| node.contains(UNAVAILABLE_TAINT)) {
            self.syncer.queue.add_after(Work::Nodes.key(&self.cluster.namespace), UNUSED_NODE_DELAY);
        }
    }

    /// Returns the permitted StorageClasses. The first is the default.
    pub(super) fn storage_classes(&self) -> Vec<String> {
        self.syncer.storage_classes()
    }

    pub(super) async fn sync_classes(&self) -> Result<()> {
        let ingress_classes = self.settings.ingress.as_ref().map(|it| it.classes.clone()).unwrap_or_default();
        for (kind, names) in [(Kind::StorageClass, self.storage_classes()), (Kind::IngressClass, ingress_classes)] {
            let copy = |(index, name): (usize, &String)| {
                Some(mirror::class(kind, &self.syncer.cache.get(kind, "", name)?, index == 0))
            };
            let mut desired: Vec<Value> = names.iter().enumerate().filter_map(copy).collect();
            let mut current = Vec::new();
            let sources = &self.syncer.leader.replica.sources;
            let tenant = &self.cluster.tenant;
            for source in self.keys(kind).await? {
                if sources.is_own(tenant, &source).await.map_err(ReconcileError::other)? {
                    desired.retain(|class| Metadata(class).name() != source.name);
                } else {
                    current.extend(self.read(&source).await?);
                }
            }
            self.mirror_all(kind, current, desired).await?;
        }
        self.sync_service_range().await
    }

    /// Makes the default ServiceCIDR report the range from which the host allocates cluster IPs.
    async fn sync_service_range(&self) -> Result<()> {
        const KIND: Kind = Kind::ServiceCIDR;
        if self.registry().is_some_and(|registry| registry.find(KIND.group(), "v1", KIND.plural()).is_none()) {
            return Ok(());
        }
        let fetch = || async {
            match self.syncer.connection.api.get(KIND, "", DEFAULT_SERVICE_CIDR).await {
                Err(error) if code(&error) == Some(403) => Ok(Value::Null),
                found => found.map(|found| found.map_or(Value::Null, |found| found.field("spec.cidrs").clone())),
            }
        };
        let ranges = self.syncer.service_ranges.get_or_try_init(fetch).await?;
        let current = self.read(&Source::new(KIND, "", DEFAULT_SERVICE_CIDR)).await?;
        if let Some(current) = current.as_ref().filter(|current| current.field("spec.cidrs") != ranges) {
            self.tenant.delete(KIND, current, None).await?;
        }
        if ranges.is_null() || current.is_some_and(|it| it.field("spec.cidrs") == ranges && it.is("Ready")) {
            return Ok(());
        }
        let ready = json!({"type": "Ready", "status": "True", "reason": "", "lastTransitionTime": (time::format(self.now())),
            "message": "Kubernetes default Service CIDR is ready"});
        let desired = json!({"metadata": {"name": DEFAULT_SERVICE_CIDR}, "spec": {"cidrs": (ranges.clone())},
            "status": {"conditions": [ready]}});
        self.mirror(KIND, desired).await
    }

    /// Replaces the `current` copies of a cluster-scoped kind with `desired`.
    async fn mirror_all(&self, kind: Kind, current: Vec<Object>, desired: Vec<Value>) -> Result<()> {
        for object in current {
            if desired.iter().all(|wanted| Metadata(wanted).name() != object.name()) {
                self.tenant.delete(kind, &object, None).await?;
            }
        }
        for object in desired {
            self.mirror(kind, object).await?;
        }
        Ok(())
    }

    /// Creates or updates a cluster-scoped copy and its status.
    pub(super) async fn mirror(&self, kind: Kind, mut desired: Value) -> Result<()> {
        let is_current = |current: &Object, desired: &Value| {
            // These fields can also be removed.
            let exact = ["metadata.labels", "metadata.annotations", "spec.taints", "spec.unschedulable"];
            let is_empty = |object: &Value, path: &str| object.map(path).is_some_and(|map| map.is_empty());
            contains(current, desired)
                && exact.iter().all(|it| current.field(it) == desired.field(it) || is_empty(desired, it))
        };
        let created = desired.clone();
        let status = desired.take_field("status");
        let current = match self.read(&Source::new(kind, "", Metadata(&desired).name())).await? {
            Some(current) => current,
            // Admission taints a new Node as not ready, so even this object can need an update.
            None => self.tenant.create(kind, created.clone()).await?,
        };
        let object = if is_current(&current, &desired) {
            current
        } else {
            desired.set("metadata.resourceVersion", current.text("metadata.resourceVersion"));
            match self.tenant.update(kind, "", desired).await {
                // The host has replaced the object, and an immutable field differs.
                Err(error) if rejection(&error).is_some() => {
                    self.tenant.delete(kind, &current, None).await?;
                    self.tenant.create(kind, created).await?
                }
                result => result?,
            }
        };
        if !status.is_null() && !contains(object.field("status"), &status) {
            self.tenant.set_status(kind, &object, status).await?;
        }
        Ok(())
    }

    /// Copies the host Event `name` if it is about a copy. The cache then drops it.
    pub(super) async fn sync_event(&self, name: &str) -> Result<Next> {
        let Some(event) = self.syncer.cache.get(Kind::Event, &self.cluster.namespace, name) else {
            return Ok(Next::Change);
        };
        let about = event.field("involvedObject");
        let copy = Kind::named(about.text("kind"))
            .and_then(|kind| self.host.cached(kind, about.text("name")))
            .filter(|it| it.uid() == about.text("uid"));
        let age = |created| self.syncer.leader.env.now().duration_since(created).unsigned_abs();
        let is_new =
            time::parse(event.text("metadata.creationTimestamp")).is_ok_and(|it| age(it) < EARLY_EVENT_TIMEOUT);
        if copy.is_none() && is_new {
            return Ok(Next::After(EARLY_EVENT_INTERVAL));
        }
        // The tenant does not see the init container that the syncer adds, unless it fails.
        let is_hidden =
            event.text("type") == "Normal" && about.text("fieldPath").ends_with(&format!("{{{WAITER_NAME}}}"));
        let copy = if is_hidden { None } else { copy };
        if let Some((copy, source)) = copy.and_then(|copy| Source::of_copy(&copy).map(|source| (copy, source)))
            && let Some(subject) = self.read(&source).await?.filter(|it| copy.annotation(SOURCE_UID) == Some(it.uid()))
        {
            let mut names = if source.kind == Kind::Pod { References::of(&subject).sources } else { Vec::new() };
            names.push(source.clone());
            let message = self.cluster.restore_names(event.text("message"), &source.namespace, &names);
            let mut desired = mirror::event(&event, source.kind, &subject, &message);
            let written =
                match self.read(&Source::new(Kind::Event, &source.namespace, Metadata(&desired).name())).await? {
                    Some(current) if current.int("count") == desired.int("count") => Ok(current),
                    Some(current) => {
                        desired.set("metadata.resourceVersion", current.text("metadata.resourceVersion"));
                        self.tenant.update(Kind::Event, "", desired).await
                    }
                    None => self.tenant.create(Kind::Event, desired).await,
                };
            // A terminating namespace and a full quota reject Events.
            if let Err(error) = written
                && rejection(&error).is_none()
            {
                return Err(error.into());
            }
        }
        self.syncer.cache.forget(Kind::Event, &event);
        Ok(Next::Change)
    }
}
