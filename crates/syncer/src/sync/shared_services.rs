//! Shows a cluster the Services that its host shares with it.
//!
//! Each is a headless Service whose only endpoint is the host Service's cluster IP. It has no copy on the host, so no
//! Ingress or load balancer can lead to it, and editing it changes only the cluster's DNS. The egress rule comes from
//! the host's Service alone.

use allotment_api::hosts::SHARED_SERVICE;
use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::{REJECTION_RETRY_INTERVAL, Result, Scope, Syncer};
use crate::api::rejection;
use crate::names::Source;
use crate::translate::network_policy::SharedBackend;
use crate::translate::update::contains;
use crate::views::HEADLESS;

impl Syncer {
    /// Returns whether a change of an object in a cluster can concern a shared Service.
    pub(super) fn concerns_shared_service(&self, source: &Source) -> bool {
        self.wiring.shared_services.iter().any(|shared| match source.kind {
            Kind::Namespace => shared.namespace == source.name,
            Kind::Service | Kind::EndpointSlice => shared.namespace == source.namespace && shared.name == source.name,
            _ => false,
        })
    }
}

impl Scope<'_> {
    /// Returns the Services that the cluster gets.
    pub(super) fn shared_services(&self) -> Vec<&SharedBackend> {
        let is_chosen = |shared: &&SharedBackend| {
            let entries = self.settings.shared_services.iter();
            entries.filter(|it| it.namespace == shared.namespace && it.name == shared.name).any(|entry| {
                let teams = &entry.request_namespaces;
                teams.is_empty() || self.request().is_some_and(|request| teams.contains(&request.namespace))
            })
        };
        self.syncer.wiring.shared_services.iter().filter(is_chosen).collect()
    }

    pub(super) async fn sync_shared_services(&self) -> Result<Next> {
        let shared = self.shared_services();
        let sources = &self.syncer.leader.replica.sources;
        for kind in [Kind::EndpointSlice, Kind::Service] {
            for entry in sources.entries(&self.cluster.tenant, kind, None).await.map_err(ReconcileError::other)? {
                let body = entry.body();
                self.turn.spend(body.len()).await;
                let object = Object::summary(&body);
                if object.label(SHARED_SERVICE).is_some()
                    && !shared.iter().any(|it| it.namespace == object.namespace() && it.name == object.name())
                {
                    self.tenant.delete(kind, &object, None).await?;
                }
            }
        }
        let mut next = Next::Change;
        for shared in shared {
            match self.ensure_shared_service(shared).await {
                Err(ReconcileError::Api(error)) if rejection(&error).is_some() => {
                    let [(kind, service), _] = objects(shared);
                    let message =
                        format!("the host's Service cannot appear: {}", rejection(&error).unwrap_or_default());
                    self.warn(kind, &Object::new(service), "FailedSync", &message).await;
                    next = Next::After(REJECTION_RETRY_INTERVAL);
                }
                result => result?,
            }
        }
        Ok(next)
    }

    async fn ensure_shared_service(&self, shared: &SharedBackend) -> Result<()> {
        if self.read(&Source::new(Kind::Namespace, "", &shared.namespace)).await?.is_none() {
            self.tenant.create(Kind::Namespace, json!({"metadata": {"name": (shared.namespace.as_str())}})).await?;
        }
        for (kind, desired) in objects(shared) {
            match self.read(&Source::new(kind, &shared.namespace, &shared.name)).await? {
                None => drop(self.tenant.create(kind, desired).await?),
                Some(own) if own.label(SHARED_SERVICE).is_none() => {
                    let message = "this object hides a Service that the host shares; delete it to get that one";
                    self.warn(kind, &own, "HidesSharedService", message).await;
                    break;
                }
                Some(current) if contains(&current, &desired) && !current.has("spec.selector") => {}
                // Some fields are immutable. The deletion causes the next reconcile.
                Some(edited) => self.tenant.delete(kind, &edited, None).await?,
            }
        }
        Ok(())
    }
}

fn objects(shared: &SharedBackend) -> [(Kind, Value); 2] {
    let namespace = shared.namespace.as_str();
    let name = shared.name.as_str();
    let metadata = json!({"name": name, "namespace": namespace, "labels": {SHARED_SERVICE: "true"}});
    let port = |source: &Value| {
        let mut port = json!({});
        ["appProtocol", "name", "port", "protocol"].into_iter().for_each(|it| port.set(it, source.field(it).clone()));
        port
    };
    let ports: Vec<Value> = shared.ports.iter().map(port).collect();
    let service = json!({"metadata": (metadata.clone()), "spec": {"clusterIP": HEADLESS, "ports": (ports.clone())}});
    let endpoint = json!({"addresses": [(shared.cluster_ip.to_string())], "conditions": {"ready": true}});
    let mut slice = json!({"metadata": metadata, "addressType": "IPv4", "endpoints": [endpoint], "ports": ports});
    slice.set_entry("metadata.labels", "kubernetes.io/service-name", name);
    [(Kind::Service, service), (Kind::EndpointSlice, slice)]
}
