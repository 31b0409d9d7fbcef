//! Reads a control plane from its cluster, and puts its components to sleep.

use allotment_api::controlplanes::{Component, ComponentKind, NestedControlPlane, names};
use allotment_core::controlplanes::transfer::{WAKE_REPLICAS, awaits_sleep, put_to_sleep, wake};
use allotment_core::metadata::annotation;
use allotment_framework::{ObjectKey, is_conflict, with_timeout};
use k8s_openapi::NamespaceResourceScope;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams};
use kube::{Api, Client, Resource};
use serde_json::{Value, json};

use crate::controlplanes::RuntimeError;

/// Maximum attempts at a write that conflicts with the controller's status updates.
const MAX_ATTEMPTS: usize = 10;

/// The place of a NestedControlPlane.
#[derive(Clone)]
pub struct Location {
    /// A client for the hosting cluster.
    pub client: Client,
    /// The namespace and name.
    pub key: ObjectKey,
}

/// Returns the API for the components of one kind.
pub fn component_api(client: &Client, namespace: &str, kind: ComponentKind) -> Api<DynamicObject> {
    let gvk = GroupVersionKind::gvk(names::GROUP, "v1alpha4", kind.kind());
    Api::namespaced_with(client.clone(), namespace, &ApiResource::from_gvk_with_plural(&gvk, kind.plural()))
}

impl Location {
    /// Puts `last` and the components that depend on it to sleep, in reverse start order.
    /// Returns what to wait for before calling again, or `None` once all have stopped.
    pub async fn sleep(&self, last: ComponentKind) -> Result<Option<String>, RuntimeError> {
        for component in self.components(&self.get().await?).await?.into_iter().rev() {
            if component.kind >= last
                && let Some(message) = awaits_sleep(&self.edit(component, put_to_sleep).await?)
            {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Wakes the components that [`Self::sleep`] stopped.
    pub async fn wake(&self) -> Result<(), RuntimeError> {
        for component in self.components(&self.get().await?).await? {
            self.edit(component, wake).await?;
        }
        Ok(())
    }

    /// Returns the NestedControlPlane, if it exists.
    pub async fn find(&self) -> Result<Option<NestedControlPlane>, RuntimeError> {
        Ok(with_timeout(self.api().get_opt(&self.key.name)).await?)
    }

    /// Returns the components of `ncp` that exist, in start order.
    pub async fn components(&self, ncp: &NestedControlPlane) -> Result<Vec<Component>, RuntimeError> {
        let mut components = Vec::new();
        for kind in ComponentKind::REFERENCED {
            let Some(name) = ncp.spec.component_name(kind) else { continue };
            let found = with_timeout(self.component_api(kind).get_opt(name)).await?;
            components.extend(found.as_ref().map(decode).transpose()?);
        }
        Ok(components)
    }

    /// Merges annotations into `ncp`, unless it was replaced. A null value removes one.
    pub async fn annotate(&self, ncp: &NestedControlPlane, annotations: Value) -> Result<(), RuntimeError> {
        let patch = Patch::Merge(json!({"metadata": {"uid": ncp.metadata.uid, "annotations": annotations}}));
        with_timeout(self.api::<NestedControlPlane>().patch(&self.key.name, &PatchParams::default(), &patch)).await?;
        Ok(())
    }

    /// Wakes only etcd. Returns whether a user had set its replicas to 0, which [`Self::turn_off_etcd`] does again.
    pub(super) async fn start_etcd(&self) -> Result<bool, RuntimeError> {
        let etcd = self.edit(self.etcd().await?, wake).await?;
        let was_turned_off = etcd.spec.replicas() == 0;
        if was_turned_off {
            self.edit(etcd, |etcd| etcd.spec.replicas = Some(1)).await?;
        }
        Ok(was_turned_off)
    }

    pub(super) async fn turn_off_etcd(&self) -> Result<(), RuntimeError> {
        self.edit(self.etcd().await?, |etcd| etcd.spec.replicas = Some(0)).await.map(drop)
    }

    async fn etcd(&self) -> Result<Component, RuntimeError> {
        let components = self.components(&self.get().await?).await?;
        let etcd = components.into_iter().find(|component| component.kind == ComponentKind::Etcd);
        etcd.ok_or_else(|| self.error("has no NestedEtcd"))
    }

    pub(super) async fn get(&self) -> Result<NestedControlPlane, RuntimeError> {
        Ok(with_timeout(self.api().get(&self.key.name)).await?)
    }

    pub(super) fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.key.namespace)
    }

    pub(super) fn component_api(&self, kind: ComponentKind) -> Api<DynamicObject> {
        component_api(&self.client, &self.key.namespace, kind)
    }

    pub(super) fn error(&self, problem: &str) -> RuntimeError {
        RuntimeError::other(format!("NestedControlPlane {} {problem}", self.key))
    }

    /// Stores a change of the replicas and their annotation, and returns the stored component.
    async fn edit(&self, mut component: Component, change: fn(&mut Component)) -> Result<Component, RuntimeError> {
        let api = self.component_api(component.kind);
        for _ in 0..MAX_ATTEMPTS {
            let mut changed = component.clone();
            change(&mut changed);
            if changed == component {
                return Ok(component);
            }
            let annotations = json!({WAKE_REPLICAS: annotation(&changed.metadata, WAKE_REPLICAS)});
            let metadata = json!({"resourceVersion": changed.metadata.resource_version, "annotations": annotations});
            let patch = Patch::Merge(json!({"metadata": metadata, "spec": {"replicas": changed.spec.replicas}}));
            component = match with_timeout(api.patch(changed.name(), &PatchParams::default(), &patch)).await {
                Err(error) if is_conflict(&error) => decode(&with_timeout(api.get(changed.name())).await?)?,
                result => return decode(&result?),
            };
        }
        Err(self.error(&format!("has a {} that keeps changing; try again", component.kind)))
    }
}

fn decode(object: &DynamicObject) -> Result<Component, RuntimeError> {
    serde_json::to_value(object).and_then(serde_json::from_value).map_err(RuntimeError::other)
}
