//! Reads, applies and deletes the objects of one control plane, and never those of another.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use allotment_api::controlplanes::ComponentKind;
use allotment_api::controlplanes::names::CONTROL_PLANE_UID_LABEL;
use allotment_api::reasons::ControlPlaneReason;
use allotment_core::controlplanes::kubernetes::Observed;
use allotment_core::controlplanes::{ControlPlane, Problem};
use allotment_framework::{ObjectKey, Operation, is_not_found, with_timeout};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cache::State;
use crate::area::{Cache, Cached};
use crate::controlplanes::RuntimeError;

const FIELD_MANAGER: &str = "allot-kubernetes-runtime";

/// A kind that the runtime manages.
pub(super) trait Managed:
    Cached<State>
    + Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + Serialize
    + DeserializeOwned
{
}

impl<K> Managed for K where
    K: Cached<State>
        + Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + Serialize
        + DeserializeOwned
{
}

/// The objects of one control plane on the hosting cluster.
pub(super) struct Objects<'a> {
    pub(super) plane: &'a ControlPlane,
    pub(super) client: &'a Client,
    pub(super) cache: &'a Cache<State>,
}

impl Objects<'_> {
    pub(super) fn get<K: Managed>(&self, name: &str) -> Option<Arc<K>> {
        let key = ObjectKey::new(&self.plane.namespace, name);
        K::objects(&mut self.cache.write()).get(&key).filter(|object| self.is_ours(object.as_ref())).cloned()
    }

    pub(super) fn observe(&self, kind: ComponentKind) -> Observed {
        let name = self.plane.workload_name(kind);
        Observed {
            stateful_set: self.get(&name),
            pods: self.by_ordinal(&format!("{name}-")),
            claims: self.by_ordinal(&self.claim_prefix(kind)),
        }
    }

    /// Fails if the StatefulSet would mount a volume that an earlier control plane of the same name left behind.
    pub(super) fn check_claims(&self, kind: ComponentKind) -> Result<(), Problem> {
        let claims = self.numbered::<PersistentVolumeClaim>(&self.claim_prefix(kind));
        claims
            .values()
            .find(|claim| !self.is_ours(claim.as_ref()))
            .map_or(Ok(()), |claim| Err(self.conflict(claim.as_ref())))
    }

    /// Applies an object, unless neither it nor the stored object has changed since the last apply.
    ///
    /// Comparing the two directly would not work, because the server adds defaults and normalizes quantities.
    pub(super) async fn apply<K: Managed>(&self, desired: &K) -> Result<(), RuntimeError> {
        let key = ObjectKey::of(desired.meta());
        let body = serde_json::to_string(desired).map_err(RuntimeError::other)?;
        if let Some(existing) = self.get::<K>(&key.name) {
            let last = self.cache.read().applied.get(&existing.uid().unwrap_or_default()).copied();
            if last == Some(fingerprint(&body, existing.as_ref())?) {
                return Ok(());
            }
        } else if let Some(found) =
            with_timeout(Api::<K>::namespaced(self.client.clone(), &key.namespace).get_opt(&key.name)).await?
            && !self.is_ours(&found)
        {
            return Err(self.conflict(&found).into());
        }
        let stored =
            Operation::Apply(&body).send::<K>(self.client, FIELD_MANAGER, &key).await.map_err(|error| match error {
                kube::Error::Api(status) if status.code == 422 => {
                    let message = format!(
                        "the hosting cluster rejected an object: {}; check spec.patches and spec.resources",
                        status.message
                    );
                    RuntimeError::Blocked(Problem::new(ControlPlaneReason::PatchInvalid, message))
                }
                error => error.into(),
            })?;
        if let Some(stored) = stored {
            let fingerprint = fingerprint(&body, &stored)?;
            self.cache.write().applied.insert(stored.uid().unwrap_or_default(), fingerprint);
            self.cache.apply_response(stored);
        }
        Ok(())
    }

    /// Deletes the named object if it exists. Returns whether it was already gone.
    pub(super) async fn delete_named<K: Managed>(&self, name: &str) -> Result<bool, RuntimeError> {
        self.delete(self.get::<K>(name).as_ref()).await
    }

    /// Deletes an observed object, but not a later one with its name. Returns whether it was already gone.
    pub(super) async fn delete<K: Managed>(&self, object: Option<&Arc<K>>) -> Result<bool, RuntimeError> {
        let Some(object) = object else { return Ok(true) };
        if object.meta().deletion_timestamp.is_some() {
            return Ok(false);
        }
        let key = ObjectKey::of(object.meta());
        let uid = object.uid().unwrap_or_default();
        let operation = Operation::Delete { uid: &uid, resource_version: None };
        match operation.send::<K>(self.client, FIELD_MANAGER, &key).await {
            Ok(_) => Ok(false),
            Err(error) if is_not_found(&error) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    fn claim_prefix(&self, kind: ComponentKind) -> String {
        format!("data-{}-", self.plane.workload_name(kind))
    }

    fn by_ordinal<K: Managed>(&self, prefix: &str) -> BTreeMap<u32, Arc<K>> {
        self.numbered::<K>(prefix).into_iter().filter(|(_, object)| self.is_ours(object.as_ref())).collect()
    }

    /// Returns the objects of any control plane whose name is `prefix` and a number.
    fn numbered<K: Managed>(&self, prefix: &str) -> BTreeMap<u32, Arc<K>> {
        let mut state = self.cache.write();
        let objects = K::objects(&mut state).in_namespace(&self.plane.namespace);
        objects
            .filter_map(|(key, object)| Some((key.name.strip_prefix(prefix)?.parse().ok()?, object.clone())))
            .collect()
    }

    fn is_ours<K: Managed>(&self, object: &K) -> bool {
        object.labels().get(CONTROL_PLANE_UID_LABEL) == Some(&self.plane.uid)
    }

    fn conflict<K: Managed>(&self, object: &K) -> Problem {
        let kind = K::kind(&());
        let name = object.name_any();
        let uid = &self.plane.uid;
        let message = format!(
            "{kind} {name} does not belong to this control plane; delete it, or hand it over with the label \
             {CONTROL_PLANE_UID_LABEL}={uid}"
        );
        Problem::new(ControlPlaneReason::NameConflict, message)
    }
}

/// Hashes an applied body together with the fields of the stored object that an apply can change.
fn fingerprint<K: Managed>(body: &str, stored: &K) -> Result<u64, RuntimeError> {
    let value = serde_json::to_value(stored).map_err(RuntimeError::other)?;
    let mut hasher = DefaultHasher::new();
    (body, stored.labels(), stored.annotations()).hash(&mut hasher);
    (&value["metadata"]["ownerReferences"], &value["spec"], &value["data"]).hash(&mut hasher);
    Ok(hasher.finish())
}
