//! Reads and writes the objects of one cluster on its host.
//!
//! # Guarantees
//! An object without the cluster's mark is never returned, and therefore never changed or deleted.

mod events;
mod new_service;
mod own_pod;
mod scratch;

use std::net::IpAddr;
use std::time::Duration;

use allotment_apiserver::shares::{HostMemory, Priority};
use allotment_fields::Fields as _;
use allotment_machinery::backoff::exponential;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};
use futures::future::try_join_all;
use kube::core::Status;
use kube::{Error, Result};

use crate::api::{Api, code};
use crate::cache::Cache;
use crate::names::{SOURCE, VirtualCluster};
use crate::settings::Settings;
use crate::translate::namespace::{self, Wiring};
use crate::translate::update;
use crate::views::{Metadata, Pod};
pub(crate) use events::read_warning;

/// The longest grace period of a Pod whose cluster is destroyed.
pub(crate) const FINAL_GRACE_SECONDS: i64 = 30;

/// The reason of the rejection that a write gets if the cache has no room for its result.
pub(crate) const EXCEEDED_SHARE: &str = "ExceededShare";
/// A new RoleBinding takes effect once the host's authorizer has seen it, usually within a few milliseconds.
const FIRST_BINDING_POLL_INTERVAL: Duration = Duration::from_millis(1);
const BINDING_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_BINDING_POLLS: u32 = 100;
/// The host releases a Service's address shortly after it has reported the deletion.
const RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_RELEASE_POLLS: usize = 20;
const MAX_RECORD_CONFLICTS: usize = 3;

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
                    "{} {name} on the host lacks this platform's labels, so it must be deleted there",
                    kind.name()
                );
                Err(Error::Api(Box::new(Status::failure(&message, "Forbidden").with_code(403))))
            }
            object => Ok(object.map(|object| self.record(kind, object))),
        }
    }

    pub(crate) async fn create(&self, kind: Kind, object: Value) -> Result<Object> {
        let _reserved = self.reserve(kind, &object)?;
        let created = self.record(kind, self.api.create(kind, object.clone()).await?);
        self.keep_admission(kind, &object, created).await
    }

    /// Records what the host's admission has made of `desired`, so that no update reverts it.
    async fn keep_admission(&self, kind: Kind, desired: &Value, stored: Object) -> Result<Object> {
        let Some(mut updated) = update::record_admission(kind, desired, &stored) else { return Ok(stored) };
        // The host's controllers write to a new object too, for example to add a finalizer.
        for _ in 0..MAX_RECORD_CONFLICTS {
            match self.update(kind, "", updated).await {
                Err(error) if code(&error) == Some(409) => {
                    let latest = self.fetch(kind, stored.name()).await?.ok_or(error)?;
                    let Some(again) = update::record_admission(kind, desired, &latest) else { return Ok(latest) };
                    updated = again;
                }
                result => return result,
            }
        }
        self.update(kind, "", updated).await
    }

    pub(crate) async fn update(&self, kind: Kind, subresource: &str, object: Value) -> Result<Object> {
        let _reserved = self.reserve(kind, &object)?;
        Ok(self.record(kind, self.api.update(kind, subresource, object).await?))
    }

    /// Deletes an object, unless its deletion has started.
    pub(crate) async fn delete(&self, kind: Kind, object: &Object) -> Result<()> {
        if object.is_terminating() { Ok(()) } else { self.api.delete(kind, object, None).await }
    }

    /// Deletes the Pods that could take long to stop. A cluster that is gone needs no clean exit.
    ///
    /// A kubelet keeps the grace period with which it began a stop, so earlier deletions must respect this limit too.
    pub(crate) async fn shorten_grace_periods(&self) -> Result<()> {
        for pod in self.api.list(Kind::Pod, &self.cluster.namespace).await? {
            if Pod(&pod).grace_seconds() > Some(FINAL_GRACE_SECONDS) {
                self.api.delete(Kind::Pod, &pod, Some(FINAL_GRACE_SECONDS)).await?;
            }
        }
        Ok(())
    }

    /// Creates or updates an object, and returns it.
    pub(crate) async fn ensure(&self, kind: Kind, desired: Value) -> Result<Object> {
        let name = Metadata(&desired).name();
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
                Err(error) => self.existing(kind, Metadata(&desired).name(), error).await?,
                created => return created,
            },
        };
        let Some(updated) = update::object(kind, &current, &desired) else { return Ok(current) };
        let differs = |path: &str| desired.has(path) && desired.field(path) != current.field(path);
        // The host rejects an update of these fields, so the object is replaced.
        if current.flag("immutable") || differs("type") || differs("spec.clusterIP") {
            self.delete(kind, &current).await?;
            return self.create(kind, desired).await;
        }
        let stored = self.update(kind, "", updated).await?;
        self.keep_admission(kind, &desired, stored).await
    }

    /// Returns the object whose existence made a create fail with `error`, or else the error.
    ///
    /// A conflict can also come from the host's update of the quota. For a Service, the host first reports that its
    /// cluster IP is taken.
    pub(crate) async fn existing(&self, kind: Kind, name: &str, error: Error) -> Result<Object> {
        match (code(&error), kind) {
            (Some(409), _) | (Some(422), Kind::Service) => self.fetch(kind, name).await?.ok_or(error),
            _ => Err(error),
        }
    }

    /// Ensures the namespace itself, and the platform's permissions in it.
    pub(crate) async fn ensure_access(&self, settings: &Settings, user: &str) -> Result<()> {
        let [(_, namespace), ..] = namespace::access(self.cluster, settings, user);
        self.ensure(Kind::Namespace, namespace).await?;
        self.ensure_permissions(settings, user).await
    }

    /// Ensures the platform's permissions in a namespace that exists, and the ServiceAccount of its Pods.
    pub(crate) async fn ensure_permissions(&self, settings: &Settings, user: &str) -> Result<()> {
        let [_, (_, binding), (_, account)] = namespace::access(self.cluster, settings, user);
        self.ensure(Kind::RoleBinding, binding).await?;
        // The ServiceAccount is the first object that needs the binding, so its write shows when that takes effect.
        for polls in 0..MAX_BINDING_POLLS {
            let pause = exponential(FIRST_BINDING_POLL_INTERVAL, BINDING_POLL_INTERVAL, polls);
            match self.ensure(Kind::ServiceAccount, account.clone()).await {
                Err(error) if code(&error) == Some(403) => tokio::time::sleep(pause).await,
                result => return result.map(drop),
            }
        }
        self.ensure(Kind::ServiceAccount, account).await.map(drop)
    }

    /// Ensures the namespace and its guards. Several replicas can do that at once.
    async fn ensure_guards(&self, settings: &Settings, wiring: &Wiring) -> Result<()> {
        self.ensure_access(settings, &wiring.user).await?;
        let guards = namespace::guards(self.cluster, settings, wiring);
        try_join_all(guards.map(|(kind, guard)| self.ensure(kind, guard))).await?;
        Ok(())
    }

    /// Ensures the namespace and its guards, and returns the Service that leads to the platform. That Service comes
    /// last, so it shows that the namespace is complete. If it is missing, it gets `address` unless another Service has it.
    ///
    /// Only the leader may call this, once at a time for a cluster. The host's quota also counts the create of a Service
    /// that exists, until its next resync.
    pub(crate) async fn ensure_all(
        &self,
        settings: &Settings,
        wiring: &Wiring,
        address: Option<IpAddr>,
    ) -> Result<Object> {
        self.ensure_guards(settings, wiring).await?;
        let service = namespace::api_service(self.cluster);
        if let Some(address) = address {
            self.restore_service(service.clone(), address).await?;
        }
        self.ensure(Kind::Service, service).await
    }

    /// Takes the memory that a write of a tenant's object adds to the cache. The guards of a namespace need no share.
    fn reserve(&self, kind: Kind, object: &Value) -> Result<Option<HostMemory>> {
        let Some(cache) = self.cache else { return Ok(None) };
        let is_copy = Metadata(object).annotation(SOURCE).is_some();
        if !is_copy || !cache.is_watched(kind) {
            return Ok(None);
        }
        let Some(share) = self.api.share() else { return Ok(None) };
        let (cached, priority) = match cache.text(kind, &self.cluster.namespace, Metadata(object).name()) {
            // Running Pods can still change when no new ones fit.
            Some(text) => (text.len(), Priority::Deletion),
            None => (0, Priority::Ordinary),
        };
        let growth = object.to_vec().len().saturating_sub(cached);
        if growth == 0 {
            return Ok(None);
        }
        match share.reserve(growth, priority) {
            Ok(reserved) => Ok(Some(reserved)),
            Err(error) => Err(Error::Api(Box::new(Status::failure(&error.message, EXCEEDED_SHARE).with_code(403)))),
        }
    }

    /// Creates a Service at its former address, unless it exists or the address stays in use.
    async fn restore_service(&self, desired: Value, address: IpAddr) -> Result<()> {
        let mut desired = update::with_digest(desired);
        desired.set("spec.clusterIP", address.to_string());
        for _ in 0..MAX_RELEASE_POLLS {
            if self.fetch(Kind::Service, Metadata(&desired).name()).await?.is_some() {
                break;
            }
            match self.create(Kind::Service, desired.clone()).await {
                Err(error) if code(&error) == Some(422) => tokio::time::sleep(RELEASE_POLL_INTERVAL).await,
                result => return result.map(drop),
            }
        }
        Ok(())
    }

    fn record(&self, kind: Kind, object: Object) -> Object {
        if let Some(cache) = self.cache {
            cache.record(kind, &object);
        }
        object
    }
}

#[cfg(test)]
mod tests {
    use allotment_framework::client::{ClientConfig, Kubeconfig};
    use allotment_machinery::json;
    use hyper::server::conn::http1;
    use hyper_util::rt::TokioIo;

    use super::*;
    use crate::translate::tests::cluster;

    fn failure(code: u16, reason: &str) -> (u16, Value) {
        (code, json!({"kind": "Status", "status": "Failure", "reason": reason, "code": (i64::from(code))}))
    }

    /// Applies an object that is not cached, on a host with these responses to the create and to a read.
    async fn apply(kind: Kind, desired: Value, create: (u16, Value), read: (u16, Value)) -> Result<Object> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let text = format!(
            "{{current-context: a, contexts: [{{name: a, context: {{cluster: a}}}}], \
             clusters: [{{name: a, cluster: {{server: 'http://{}'}}}}]}}",
            listener.local_addr().unwrap()
        );
        let context = Kubeconfig::parse(text.as_bytes()).unwrap();
        let api = Api::new(ClientConfig::new(&context.context(None).unwrap()).unwrap().client().unwrap());
        let service = hyper::service::service_fn(move |request: http::Request<_>| {
            let (code, body) = if request.method() == http::Method::POST { &create } else { &read };
            std::future::ready(http::Response::builder().status(*code).body(body.to_string()))
        });
        let serve = async {
            let mut connections = tokio::task::JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()));
            }
        };
        let host = HostNamespace { api: &api, cache: None, cluster: &cluster() };
        tokio::select! {
            biased;
            result = host.apply(kind, None, desired) => result,
            () = serve => panic!("the listener failed"),
        }
    }

    #[tokio::test]
    async fn finds_the_service_that_admission_created_before_the_watch_reports_it() {
        let mut service = cluster().object("web");
        service.set("spec.clusterIP", "10.96.0.7");
        let stored = update::with_digest(service.clone());
        let found = apply(Kind::Service, service, failure(422, "Invalid"), (200, stored.clone())).await;
        assert_eq!(*found.unwrap(), stored);
    }

    #[tokio::test]
    async fn keeps_the_error_of_a_create_if_the_object_does_not_exist() {
        for (kind, status, reason) in [(Kind::Pod, 409, "Conflict"), (Kind::Service, 422, "Invalid")] {
            let result = apply(kind, cluster().object("web"), failure(status, reason), failure(404, "NotFound")).await;
            assert_eq!(code(&result.unwrap_err()), Some(status));
        }
    }
}
