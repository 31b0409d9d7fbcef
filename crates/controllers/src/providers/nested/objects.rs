//! Writes the NestedControlPlane and the components of a Cluster. All four objects have the same name.
//!
//! The control plane is written last, so it shows that the writes to the components are complete.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::controlplanes::{
    ComponentKind, ComponentSpec, NestedAPIServer, NestedControlPlane, NestedControllerManager, NestedEtcd,
    RuntimeKind, names,
};
use allotment_api::names::PLANES_NAMESPACE;
use futures::future::try_join_all;
use kube::api::{ApiResource, DeleteParams, DynamicObject};
use kube::{Api, Client};
use serde_json::json;

use crate::cache::{RequestsCache, State};
use crate::contract::{ClusterContext, records};
use crate::framework::{Executor, ObjectKey, Operation, is_conflict, is_not_found, with_timeout};

const MANAGER: &str = "allot-nested";

pub(super) struct Objects {
    client: Client,
    executor: Executor<State>,
}

/// Returns the key of a Cluster's objects.
pub(super) fn key_of(context: &ClusterContext) -> ObjectKey {
    ObjectKey::new(PLANES_NAMESPACE, format!("c-{}", records::uid_hash(&context.uid)))
}

impl Objects {
    pub(super) fn new(client: Client, cache: Arc<RequestsCache>) -> Self {
        Objects { executor: Executor::new(client.clone(), MANAGER, cache), client }
    }

    pub(super) async fn create(
        &self,
        context: &ClusterContext,
        runtime: RuntimeKind,
        components: BTreeMap<ComponentKind, ComponentSpec>,
    ) -> kube::Result<()> {
        let key = &key_of(context);
        let metadata = records::metadata(key.name.clone(), context);
        let manifest = |kind: &str, spec| json!({"apiVersion": names::API_VERSION, "kind": kind, "metadata": metadata, "spec": spec});
        let applies = components.into_iter().map(|(kind, spec)| {
            let body = manifest(kind.kind(), json!(spec)).to_string();
            async move { self.write_component(kind, key, &Operation::Apply(&body)).await }
        });
        try_join_all(applies).await?;

        let reference =
            |kind: ComponentKind| json!({"apiVersion": names::API_VERSION, "kind": kind.kind(), "name": key.name});
        let references = ComponentKind::ALL.into_iter().map(|kind| (kind.field(), reference(kind)));
        let mut plane = manifest("NestedControlPlane", references.collect());
        plane["metadata"]["annotations"][names::RUNTIME] = json!(runtime);
        plane["metadata"]["annotations"][names::REQUESTED_VERSION] = json!(context.version);
        match self.executor.write::<NestedControlPlane>(key, &Operation::Create(&plane.to_string())).await {
            Err(error) if !is_conflict(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Sets the Kubernetes version. The control plane controller orders the updates and enforces the skew limits.
    pub(super) async fn set_version(&self, context: &ClusterContext, version: &str) -> kube::Result<()> {
        let key = key_of(context);
        let update = Operation::Patch(json!({"spec": {"version": version}}).to_string().into());
        for kind in [ComponentKind::ApiServer, ComponentKind::ControllerManager] {
            self.write_component(kind, &key, &update).await?;
        }
        let record = json!({"metadata": {"annotations": {names::REQUESTED_VERSION: context.version}}});
        self.executor.write::<NestedControlPlane>(&key, &Operation::Patch(record.to_string().into())).await.map(drop)
    }

    /// Deletes the next object that still exists. Returns whether all are gone.
    ///
    /// The control plane deletes its components. They remain only if it never adopted them.
    pub(super) async fn delete(&self, context: &ClusterContext) -> kube::Result<bool> {
        let name = key_of(context).name;
        for resource in [
            ApiResource::erase::<NestedControlPlane>(&()),
            ApiResource::erase::<NestedControllerManager>(&()),
            ApiResource::erase::<NestedAPIServer>(&()),
            ApiResource::erase::<NestedEtcd>(&()),
        ] {
            let api = Api::<DynamicObject>::namespaced_with(self.client.clone(), PLANES_NAMESPACE, &resource);
            let Some(object) = with_timeout(api.get_opt(&name)).await? else { continue };
            if object.metadata.deletion_timestamp.is_none()
                && let Err(error) = with_timeout(api.delete(&name, &DeleteParams::default())).await
                && !is_not_found(&error)
            {
                return Err(error);
            }
            return Ok(false);
        }
        Ok(true)
    }

    async fn write_component(&self, kind: ComponentKind, key: &ObjectKey, write: &Operation<'_>) -> kube::Result<()> {
        let client = &self.client;
        match kind {
            ComponentKind::Etcd => write.send::<NestedEtcd>(client, MANAGER, key).await.map(drop),
            ComponentKind::ApiServer => write.send::<NestedAPIServer>(client, MANAGER, key).await.map(drop),
            ComponentKind::ControllerManager => {
                write.send::<NestedControllerManager>(client, MANAGER, key).await.map(drop)
            }
        }
    }
}
