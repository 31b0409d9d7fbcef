//! Conditional writes that keep a reconcile's own copies of objects current, and skip writes that change nothing.

use allotment_api::controlplanes::{Component, ComponentKind, NestedAPIServer, NestedControllerManager, NestedEtcd};
use allotment_api::nodes::NestedScheduler;
use allotment_framework::{ObjectKey, Operation, is_not_found};
use kube::Resource;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cache::State;
use crate::area::{Cached, Executor};

/// A kind that this area writes.
pub(crate) trait Object:
    Cached<State> + Resource<DynamicType = ()> + Clone + PartialEq + Serialize + DeserializeOwned
{
}

impl<K> Object for K where
    K: Cached<State> + Resource<DynamicType = ()> + Clone + PartialEq + Serialize + DeserializeOwned
{
}

pub(crate) struct Writes(pub(crate) Executor<State>);

impl Writes {
    pub(super) async fn create<K: Object>(&self, object: &K) -> Result<K, kube::Error> {
        let body = serde_json::to_string(object).map_err(kube::Error::SerdeError)?;
        self.send(object, Some(Operation::Create(&body))).await
    }

    /// Writes the difference between two states, which must be either in the status or outside it.
    pub(super) async fn replace<K: Object>(&self, before: &K, after: &K) -> Result<K, kube::Error> {
        let operation = match Operation::update(before, after)? {
            None => Operation::update_status(before, after)?,
            update => update,
        };
        self.send(before, operation).await
    }

    /// Edits either the status or the rest of an object, and replaces the object with the server's response.
    pub(crate) async fn edit<K: Object>(&self, object: &mut K, edit: impl FnOnce(&mut K)) -> Result<(), kube::Error> {
        let mut after = object.clone();
        edit(&mut after);
        if after != *object {
            *object = self.replace(object, &after).await?;
        }
        Ok(())
    }

    /// Works like [`Self::edit`] for a component of any kind.
    pub(super) async fn edit_component(
        &self,
        component: &mut Component,
        edit: impl FnOnce(&mut Component),
    ) -> Result<(), kube::Error> {
        let mut after = component.clone();
        edit(&mut after);
        if after != *component {
            let before = component.clone();
            *component = match component.kind {
                ComponentKind::Etcd => self.replace::<NestedEtcd>(&before.into(), &after.into()).await?.into(),
                ComponentKind::ApiServer => {
                    self.replace::<NestedAPIServer>(&before.into(), &after.into()).await?.into()
                }
                ComponentKind::ControllerManager => {
                    self.replace::<NestedControllerManager>(&before.into(), &after.into()).await?.into()
                }
                ComponentKind::Scheduler => {
                    self.replace::<NestedScheduler>(&before.into(), &after.into()).await?.into()
                }
            };
        }
        Ok(())
    }

    /// Deletes an object, unless it has changed, is terminating or is gone.
    pub(crate) async fn delete<K: Object>(&self, object: &K) -> Result<(), kube::Error> {
        let metadata = object.meta();
        let uid = metadata.uid.as_deref().unwrap_or_default();
        let resource_version = metadata.resource_version.as_deref();
        let operation = metadata.deletion_timestamp.is_none().then_some(Operation::Delete { uid, resource_version });
        match self.send(object, operation).await {
            Err(error) if !is_not_found(&error) => Err(error),
            _ => Ok(()),
        }
    }

    pub(super) async fn delete_component(&self, component: Component) -> Result<(), kube::Error> {
        match component.kind {
            ComponentKind::Etcd => self.delete::<NestedEtcd>(&component.into()).await,
            ComponentKind::ApiServer => self.delete::<NestedAPIServer>(&component.into()).await,
            ComponentKind::ControllerManager => self.delete::<NestedControllerManager>(&component.into()).await,
            ComponentKind::Scheduler => self.delete::<NestedScheduler>(&component.into()).await,
        }
    }

    /// Returns the response, or `object` if there is none.
    pub(super) async fn send<K: Object>(&self, object: &K, operation: Option<Operation<'_>>) -> Result<K, kube::Error> {
        let response = match operation {
            Some(operation) => self.0.write_returning(&ObjectKey::of(object.meta()), &operation).await?,
            None => None,
        };
        Ok(response.unwrap_or_else(|| object.clone()))
    }
}
