//! Writes a NestedControlPlane and its components for their owner. All four objects have the same name.
//!
//! The control plane is written last, so it shows that the writes to the components are complete.

use std::collections::BTreeMap;

use allotment_api::controlplanes::{
    ComponentKind, ComponentSpec, NestedAPIServer, NestedControlPlane, NestedControllerManager, NestedEtcd,
    RuntimeKind, names,
};
use allotment_api::nodes::NestedScheduler;
use allotment_core::nodes::templates::GENERATED_LABEL;
use allotment_framework::{ObjectKey, Operation, is_conflict, is_not_found, with_timeout};
use futures::future::try_join_all;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ObjectMeta};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

/// The objects of one control plane.
pub(crate) struct PlaneObjects<'a> {
    pub(crate) client: &'a Client,
    pub(crate) manager: &'static str,
    pub(crate) key: ObjectKey,
}

impl PlaneObjects<'_> {
    pub(crate) async fn get(&self) -> kube::Result<Option<NestedControlPlane>> {
        with_timeout(Api::namespaced(self.client.clone(), &self.key.namespace).get_opt(&self.key.name)).await
    }

    /// Creates the objects and records the `requested` version. Returns `None` if the control plane already exists.
    pub(crate) async fn create(
        &self,
        metadata: ObjectMeta,
        runtime: RuntimeKind,
        components: BTreeMap<ComponentKind, ComponentSpec>,
        requested: &str,
    ) -> kube::Result<Option<NestedControlPlane>> {
        let key = &self.key;
        let manifest = |kind: &str, spec| json!({"apiVersion": names::API_VERSION, "kind": kind, "metadata": metadata, "spec": spec});
        let applies = components.into_iter().map(|(kind, spec)| {
            let body = manifest(kind.kind(), json!(spec)).to_string();
            async move { self.write_component(kind, &Operation::Apply(&body)).await }
        });
        try_join_all(applies).await?;

        let reference =
            |kind: ComponentKind| json!({"apiVersion": names::API_VERSION, "kind": kind.kind(), "name": key.name});
        let references = ComponentKind::REFERENCED.into_iter().map(|kind| (kind.field(), reference(kind)));
        let mut plane = manifest("NestedControlPlane", references.collect());
        plane["metadata"]["annotations"][names::RUNTIME] = json!(runtime);
        plane["metadata"]["annotations"][names::REQUESTED_VERSION] = json!(requested);
        match Operation::Create(&plane.to_string()).send(self.client, self.manager, key).await {
            Err(error) if is_conflict(&error) => Ok(None),
            result => result,
        }
    }

    /// Sets the Kubernetes version. The control plane controller orders the updates and enforces the skew limits.
    pub(crate) async fn set_version(&self, version: &str, requested: &str) -> kube::Result<Option<NestedControlPlane>> {
        let update = Operation::Patch(json!({"spec": {"version": version}}).to_string().into());
        for kind in [ComponentKind::ApiServer, ComponentKind::ControllerManager] {
            self.write_component(kind, &update).await?;
        }
        let record = json!({"metadata": {"annotations": {names::REQUESTED_VERSION: requested}}});
        Operation::Patch(record.to_string().into()).send(self.client, self.manager, &self.key).await
    }

    /// Deletes the next object that still exists. Returns whether all are gone.
    ///
    /// The control plane deletes its components. They remain only if it never adopted them.
    pub(crate) async fn delete(&self) -> kube::Result<bool> {
        for resource in [
            ApiResource::erase::<NestedControlPlane>(&()),
            ApiResource::erase::<NestedControllerManager>(&()),
            ApiResource::erase::<NestedAPIServer>(&()),
            ApiResource::erase::<NestedEtcd>(&()),
        ] {
            if !self.delete_object(&resource, |_| true).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Deletes the Cluster API Cluster that a pool has created. Returns whether it is gone, with its machines.
    ///
    /// Call it once the control plane is gone, so that no pool creates the Cluster again.
    pub(crate) async fn delete_cluster(&self) -> kube::Result<bool> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(names::CLUSTER_API_GROUP, "v1beta2", "Cluster"));
        self.delete_object(&resource, |cluster| cluster.labels().contains_key(GENERATED_LABEL)).await
    }

    async fn delete_object(&self, resource: &ApiResource, is_own: fn(&DynamicObject) -> bool) -> kube::Result<bool> {
        let ObjectKey { namespace, name } = &self.key;
        let api = Api::<DynamicObject>::namespaced_with(self.client.clone(), namespace, resource);
        let object = match with_timeout(api.get(name)).await {
            Ok(object) if is_own(&object) => object,
            Err(error) if !is_not_found(&error) => return Err(error),
            _ => return Ok(true),
        };
        if object.metadata.deletion_timestamp.is_none()
            && let Err(error) = with_timeout(api.delete(name, &DeleteParams::default())).await
            && !is_not_found(&error)
        {
            return Err(error);
        }
        Ok(false)
    }

    async fn write_component(&self, kind: ComponentKind, write: &Operation<'_>) -> kube::Result<()> {
        let PlaneObjects { client, manager, key } = self;
        match kind {
            ComponentKind::Etcd => write.send::<NestedEtcd>(client, manager, key).await.map(drop),
            ComponentKind::ApiServer => write.send::<NestedAPIServer>(client, manager, key).await.map(drop),
            ComponentKind::ControllerManager => {
                write.send::<NestedControllerManager>(client, manager, key).await.map(drop)
            }
            ComponentKind::Scheduler => write.send::<NestedScheduler>(client, manager, key).await.map(drop),
        }
    }
}
