//! Records the owners whose orphan deletion finished while an aggregated API could not be listed.
//!
//! Dependents in that API may still refer to such an owner. The record keeps them from being collected, even after a
//! restart. It is a ConfigMap that maps each owner's UID to the API versions that were missed, separated by commas.

use allotment_machinery::json::{Map, Value};

use super::aggregated_listing::Listing;
use super::api_services::core_key;
use super::client::{Client, Object, ReconcileError};
use super::graph::{ObjectKey, Owner};

/// The record's ConfigMap, if it exists.
pub(super) struct OrphanedOwners(Option<Object>);

impl OrphanedOwners {
    pub(super) async fn read(client: &Client) -> Result<Self, ReconcileError> {
        Ok(OrphanedOwners(client.get(&key()).await?))
    }

    /// Records an owner and the API versions in which its dependents were not orphaned.
    pub(super) async fn record(client: &Client, uid: &str, missed: &[String]) -> Result<(), ReconcileError> {
        let key = key();
        if client.entry(&key).await?.is_none() {
            let mut empty = Map::new();
            empty.insert("metadata", Map::new());
            // The entry needs its own write, because this one also succeeds if it loses a race.
            client.create(&key, empty).await?;
        }
        let found = client.get(&key).await?.ok_or(ReconcileError::Conflict)?;
        let mut data = data_of(&found).cloned().unwrap_or_default();
        data.insert(uid, missed.join(","));
        update(client, &found, data).await
    }

    /// Returns the UIDs of the recorded owners among `owners`.
    pub(super) fn among<'a>(&self, owners: &'a [Owner]) -> Vec<&'a str> {
        let Some(data) = self.0.as_ref().and_then(data_of) else { return Vec::new() };
        owners.iter().map(|owner| &*owner.uid).filter(|uid| data.contains_key(uid)).collect()
    }

    /// Removes the owners that have no dependents left. The listing must have begun after the record was read.
    pub(super) async fn prune(&self, client: &Client, listing: &Listing) -> Result<(), ReconcileError> {
        let Some(found) = &self.0 else { return Ok(()) };
        let Some(current) = data_of(found) else { return Ok(()) };
        let mut data = current.clone();
        data.retain(|uid, missed| is_needed(listing, uid, missed.as_str().unwrap_or_default()));
        if data.len() == current.len() { Ok(()) } else { update(client, found, data).await }
    }
}

/// Returns whether a dependent may still refer to a recorded owner.
fn is_needed(listing: &Listing, uid: &str, missed: &str) -> bool {
    let is_listed = missed.split(',').all(|version| listing.listed.iter().any(|listed| listed == version));
    !is_listed || !listing.dependents(uid).is_empty()
}

fn key() -> ObjectKey {
    core_key("configmaps", "kube-system", "allotment-orphaned-owners")
}

fn data_of(config_map: &Object) -> Option<&Map> {
    config_map.content.get("data").and_then(Value::as_object)
}

async fn update(client: &Client, config_map: &Object, data: Map) -> Result<(), ReconcileError> {
    let mut content = config_map.content.clone();
    if data.is_empty() {
        content.remove("data");
    } else {
        content.insert("data", data);
    }
    client.update(config_map, content).await
}
