//! Reads and writes the objects of one cluster on its host.
//!
//! # Guarantees
//! An object without the cluster's mark is never returned, and therefore never changed or deleted.

use std::time::Duration;

use allotment_apiserver::shares::{HostMemory, Priority};
use allotment_machinery::json::Value;
use allotment_workloads::{Fields as _, Kind, Object};
use futures::future::try_join_all;
use kube::core::Status;
use kube::{Error, Result};

use crate::api::{Api, code};
use crate::cache::Cache;
use crate::names::{SOURCE, VirtualCluster};
use crate::settings::Settings;
use crate::translate::namespace::{self, Wiring};
use crate::translate::update;

/// The reason of the rejection that a write gets if the cache has no room for its result.
pub(crate) const EXCEEDED_SHARE: &str = "ExceededShare";
/// A new RoleBinding takes effect once the host's authorizer has seen it.
const BINDING_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_BINDING_POLLS: usize = 100;

#[derive(Clone, Copy)]
pub(crate) struct HostNamespace<'a> {
    pub(crate) api: &'a Api,
    /// Only the leader has a cache.
    pub(crate) cache: Option<&'a Cache>,
    pub(crate) cluster: &'a VirtualCluster,
}

impl HostNamespace<'_> {
    pub(crate) fn cached(&self, kind: Kind, name: &str) -> Option<Object> {
        self.cache?.get(kind, &self.cluster.namespace, name).filter(|object| self.cluster.owns(object))
    }

    /// Reads an object from the host. Fails if it belongs to someone else.
    pub(crate) async fn fetch(&self, kind: Kind, name: &str) -> Result<Option<Object>> {
        let namespace = &self.cluster.namespace;
        let object = match self.api.get(kind, namespace, name).await {
            // The platform has permissions only in namespaces that exist.
            Err(error)
                if code(&error) == Some(403) && self.api.get(Kind::Namespace, "", namespace).await?.is_none() =>
            {
                None
            }
            result => result?,
        };
        match object {
            Some(object) if !self.cluster.owns(&object) => {
                let message = format!(
                    "{} {name} on the host lacks this platform's labels; ask the host's operator to delete it",
                    kind.name()
                );
                Err(Error::Api(Box::new(Status::failure(&message, "Forbidden").with_code(403))))
            }
            object => Ok(object.map(|object| self.record(kind, object))),
        }
    }

    pub(crate) async fn create(&self, kind: Kind, object: Value) -> Result<Object> {
        let _reserved = self.reserve(kind, &object)?;
        Ok(self.record(kind, self.api.create(kind, object).await?))
    }

    pub(crate) async fn update(&self, kind: Kind, subresource: &str, object: Value) -> Result<Object> {
        let _reserved = self.reserve(kind, &object)?;
        Ok(self.record(kind, self.api.update(kind, subresource, object).await?))
    }

    /// Deletes an object, unless its deletion has started.
    pub(crate) async fn delete(&self, kind: Kind, object: &Object) -> Result<()> {
        if object.is_terminating() { Ok(()) } else { self.api.delete(kind, object, None).await }
    }

    /// Creates or updates an object, and returns it.
    pub(crate) async fn ensure(&self, kind: Kind, desired: Value) -> Result<Object> {
        let name = desired.text("metadata.name");
        let is_watched = self.cache.is_some_and(|cache| cache.is_watched(kind));
        let current = if is_watched { self.cached(kind, name) } else { self.fetch(kind, name).await? };
        self.apply(kind, current, desired).await
    }

    /// Like [`Self::ensure`], for a caller that knows or can guess the object's state.
    pub(crate) async fn apply(&self, kind: Kind, current: Option<Object>, desired: Value) -> Result<Object> {
        let desired = update::with_digest(desired);
        let current = match current {
            Some(current) => current,
            None => match self.create(kind, desired.clone()).await {
                Err(error) if code(&error) == Some(409) => {
                    self.fetch(kind, desired.text("metadata.name")).await?.ok_or(error)?
                }
                result => return result,
            },
        };
        let Some(updated) = update::object(kind, &current, &desired) else { return Ok(current) };
        let differs = |path: &str| desired.has(path) && desired.field(path) != current.field(path);
        if current.flag("immutable") || differs("type") || differs("spec.clusterIP") {
            self.delete(kind, &current).await?;
            return self.create(kind, desired).await;
        }
        self.update(kind, "", updated).await
    }

    /// Ensures the namespace itself, and the platform's permissions in it.
    pub(crate) async fn ensure_access(&self, settings: &Settings, user: &str) -> Result<()> {
        let [namespace, binding, (kind, account)] = namespace::access(self.cluster, settings, user);
        self.ensure(namespace.0, namespace.1).await?;
        self.ensure(binding.0, binding.1).await?;
        for _ in 0..MAX_BINDING_POLLS {
            match self.ensure(kind, account.clone()).await {
                Err(error) if code(&error) == Some(403) => tokio::time::sleep(BINDING_POLL_INTERVAL).await,
                result => return result.map(drop),
            }
        }
        self.ensure(kind, account).await.map(drop)
    }

    /// Ensures the namespace and its guards, and returns the Service that leads to the platform. That Service comes
    /// last, so it shows that the namespace is complete.
    pub(crate) async fn ensure_all(&self, settings: &Settings, wiring: &Wiring) -> Result<Object> {
        self.ensure_access(settings, &wiring.user).await?;
        let [guards @ .., (kind, service)] = namespace::guards(self.cluster, settings, wiring);
        try_join_all(guards.map(|(kind, guard)| self.ensure(kind, guard))).await?;
        self.ensure(kind, service).await
    }

    /// Takes the memory that a write of a tenant's object adds to the cache. The guards of a namespace need no share.
    fn reserve(&self, kind: Kind, object: &Value) -> Result<Option<HostMemory>> {
        let is_copy = object.entry("metadata.annotations", SOURCE).is_some();
        let cache = self.cache.filter(|cache| is_copy && cache.is_watched(kind));
        let Some((cache, share)) = cache.zip(self.api.share()) else { return Ok(None) };
        let (cached, priority) = match cache.text(kind, &self.cluster.namespace, object.text("metadata.name")) {
            // Running Pods can still change when no new ones fit.
            Some(text) => (text.len(), Priority::Deletion),
            None => (0, Priority::Ordinary),
        };
        let growth = object.to_vec().len().saturating_sub(cached);
        let reserved = (growth > 0).then(|| share.reserve(growth, priority)).transpose();
        reserved.map_err(|error| Error::Api(Box::new(Status::failure(&error.message, EXCEEDED_SHARE).with_code(403))))
    }

    fn record(&self, kind: Kind, object: Object) -> Object {
        self.cache.inspect(|cache| cache.record(kind, &object));
        object
    }
}
