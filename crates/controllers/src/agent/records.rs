//! Stores each Shoot's record in a Secret in `allot-planes`.

use std::sync::Arc;

use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::placement::Seed;
use allotment_core::agent::Record;
use allotment_framework::{ObjectKey, Operation, is_not_found, with_timeout};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, ObjectMeta};
use kube::{Api, Client, ResourceExt};

use super::SHOOT_UID_LABEL;
use super::shoots::ShootController;
pub(super) use crate::contract::records::shoot_of;
use crate::contract::records::{self, SHOOT_ANNOTATION};

/// Annotation of a record with the UID of a control plane that has NodePools. Clients cannot read it from the Seed.
const CONTROL_PLANE_UID: &str = "agent.allotment.dev/control-plane-uid";

/// A record, and the version of the Secret that it was read from.
pub(super) struct StoredRecord {
    pub(super) record: Record,
    secret: Arc<Secret>,
}

impl ShootController {
    pub(super) fn load(&self, shoot: &ObjectKey) -> Option<StoredRecord> {
        let state = self.cache.read();
        Some(StoredRecord {
            record: state.records.get(shoot)?.clone(),
            secret: state.secrets.get(&key(shoot))?.clone(),
        })
    }

    /// Writes the record, and fails with a conflict unless it replaces `old`.
    pub(super) async fn save(&self, shoot: &ObjectKey, old: Option<&StoredRecord>, new: &Record) -> kube::Result<()> {
        let key = key(shoot);
        let data = Some(records::encode(new));
        let Some(StoredRecord { secret, .. }) = old else {
            let secret = Secret { metadata: metadata(key.clone(), shoot, new), data, ..Secret::default() };
            let body = serde_json::json!(secret).to_string();
            return self.executor.write::<Secret>(&key, &Operation::Create(&body)).await.map(drop);
        };
        match Operation::update(secret.as_ref(), &Secret { data, ..Secret::clone(secret) })? {
            Some(update) => self.executor.write::<Secret>(&key, &update).await.map(drop),
            None => Ok(()),
        }
    }

    /// Records the UID of the control plane. Returns whether that needed a write.
    pub(super) async fn save_uid(&self, StoredRecord { secret, .. }: &StoredRecord, uid: String) -> kube::Result<bool> {
        let mut updated = Secret::clone(secret);
        updated.annotations_mut().insert(CONTROL_PLANE_UID.to_owned(), uid);
        let Some(update) = Operation::update(secret.as_ref(), &updated)? else { return Ok(false) };
        self.executor.write::<Secret>(&ObjectKey::of(&secret.metadata), &update).await.map(|_| true)
    }

    pub(super) async fn delete_record(&self, StoredRecord { secret, .. }: &StoredRecord) -> kube::Result<()> {
        let key = ObjectKey::of(&secret.metadata);
        let uid = secret.metadata.uid.as_deref().unwrap_or_default();
        let delete = Operation::Delete { uid, resource_version: secret.metadata.resource_version.as_deref() };
        match self.executor.write::<Secret>(&key, &delete).await {
            Err(error) if !is_not_found(&error) => return Err(error),
            _ => self.cache.evict::<Secret>(&key, uid),
        }
        Ok(())
    }
}

/// Returns the UID of a Shoot's control plane, which names the directory of its local nodes.
pub async fn shoot_control_plane_uid(client: &Client, shoot: &ObjectKey) -> kube::Result<Option<String>> {
    let record = Api::<Secret>::namespaced(client.clone(), PLANES_NAMESPACE).get_opt(&key(shoot).name).await?;
    Ok(record.and_then(|record| record.annotations().get(CONTROL_PLANE_UID).cloned()))
}

/// Returns whether a record holds a terminating Seed, according to the API server.
pub(crate) async fn is_seed_held(client: &Client, seed: &Seed) -> kube::Result<bool> {
    if seed.is_externally_managed() {
        return Ok(false);
    }
    let secrets = Api::<Secret>::namespaced(client.clone(), PLANES_NAMESPACE);
    let secrets = with_timeout(secrets.list(&ListParams::default().labels(SHOOT_UID_LABEL))).await?;
    Ok(secrets.iter().filter_map(decode).any(|(_, record)| record.holds(seed)))
}

/// Returns the metadata of an object that belongs to `shoot`.
pub(super) fn metadata(object: ObjectKey, shoot: &ObjectKey, record: &Record) -> ObjectMeta {
    ObjectMeta {
        namespace: Some(object.namespace),
        name: Some(object.name),
        labels: Some([(SHOOT_UID_LABEL.to_owned(), record.shoot_uid.clone())].into()),
        annotations: Some([(SHOOT_ANNOTATION.to_owned(), shoot.to_string())].into()),
        ..ObjectMeta::default()
    }
}

pub(super) fn decode(secret: &Secret) -> Option<(ObjectKey, Record)> {
    shoot_of(&secret.metadata).zip(records::decode(secret))
}

/// Returns the key of a record. It contains the namespace, so that the Shoots of two projects cannot collide.
fn key(shoot: &ObjectKey) -> ObjectKey {
    ObjectKey::new(PLANES_NAMESPACE, format!("shoot.{}.{}", shoot.namespace, records::uid_hash(&shoot.name)))
}
