//! The garbage collector (`k8s.io/kubernetes/pkg/controller/garbagecollector`). It deletes objects whose owners no
//! longer exist and completes foreground and orphan deletions.

use std::sync::Arc;

use allotment_machinery::json::{Map, Value};
use allotment_machinery::metadata::{FINALIZER_FOREGROUND, FINALIZER_ORPHAN};
use allotment_machinery::object::metadata_mut;
use allotment_store::Resource;

use super::client::{Client, Object, ReconcileError, retain};
use super::graph::{self, ObjectKey, Owner};
use super::index::{has_finalizer, may_be_deleting, uid};
use super::{SharedIndex, api_services};
use crate::endpoints::Propagation;
use crate::registry::Kind;

/// The state of an owner reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OwnerState {
    /// The owner exists.
    Solid,
    /// The owner does not exist, or was recreated with another UID.
    Dangling,
    /// The owner is in foreground deletion and waits for its dependents.
    Waiting,
    /// The owner's kind is unknown, belongs to an aggregated API, or cannot own this object.
    Unknown,
}

/// Deletes a dependent that has no owner left. Otherwise removes its references to deleted owners.
///
/// `aggregated` is the state of one owner that the caller has read from an aggregated API.
pub(super) async fn reconcile_dependent(
    client: &Client,
    index: &SharedIndex,
    key: &ObjectKey,
    aggregated: Option<(&Owner, OwnerState)>,
) -> Result<(), ReconcileError> {
    let Some(object) = client.get(key).await? else { return Ok(()) };
    let Some(metadata) = object.metadata() else { return Ok(()) };
    if object.is_deleting() {
        return if has_finalizer(metadata, FINALIZER_FOREGROUND) {
            reconcile_owner(client, index, key).await
        } else {
            client.finish_deletion(&object).await
        };
    }
    let owners = graph::owners(metadata);
    let mut found = Vec::with_capacity(owners.len());
    for owner in &owners {
        found.push(match (classify_owner(client, owner, key).await?, aggregated) {
            (OwnerState::Unknown, Some((known, state))) if known == owner => state,
            (state, _) => state,
        });
    }
    let any = |state: OwnerState| found.contains(&state);
    if owners.is_empty() || any(OwnerState::Unknown) && !any(OwnerState::Dangling) && !any(OwnerState::Waiting) {
        return Ok(());
    }
    if any(OwnerState::Solid) || any(OwnerState::Unknown) {
        let stale: Vec<&str> = owners
            .iter()
            .zip(&found)
            .filter(|(_, found)| matches!(found, OwnerState::Dangling | OwnerState::Waiting))
            .map(|(owner, _)| &*owner.uid)
            .collect();
        return if stale.is_empty() { Ok(()) } else { client.update(&object, without_owners(&object, &stale)).await };
    }
    let tenant = &client.tenant().tenant;
    let dependents: Vec<ObjectKey> = index.lock().dependents(tenant, object.uid());
    let propagation = if any(OwnerState::Waiting) && !dependents.is_empty() {
        // Unblock the owners, because an ownership cycle would deadlock.
        if index.lock().is_any_waiting(tenant, &dependents) {
            client.update(&object, without_blocking(&object)).await?;
            return Err(ReconcileError::Conflict);
        }
        Propagation::Foreground
    } else if has_finalizer(metadata, FINALIZER_ORPHAN) {
        Propagation::Orphan
    } else if has_finalizer(metadata, FINALIZER_FOREGROUND) {
        Propagation::Foreground
    } else {
        Propagation::Background
    };
    client.delete(&object.entry, Some(propagation)).await
}

/// Classifies an owner reference by reading the owner from the store.
async fn classify_owner(client: &Client, owner: &Owner, dependent: &ObjectKey) -> Result<OwnerState, ReconcileError> {
    let (group, version) = owner.api_version.split_once('/').unwrap_or(("", &owner.api_version));
    let registry = client.tenant().registry();
    let found = registry.kinds().find(|kind| kind.group == group && kind.kind == owner.kind);
    let Some(kind) = found.filter(|kind| kind.custom || kind.is_served()) else {
        return Ok(OwnerState::Unknown);
    };
    // A cluster-scoped object cannot have a namespaced owner.
    if kind.namespaced && dependent.namespace.is_empty() {
        return Ok(OwnerState::Unknown);
    }
    let namespace = if kind.namespaced { Arc::clone(&dependent.namespace) } else { Arc::from("") };
    let key = ObjectKey { resource: kind.resource(), namespace, name: Arc::from(&*owner.name) };
    let Some(found) = client.entry(&key).await?.filter(|found| uid(found, &found.body()) == &*owner.uid) else {
        let is_elsewhere = may_be_aggregated(client, kind, version).await?;
        return Ok(if is_elsewhere { OwnerState::Unknown } else { OwnerState::Dangling });
    };
    if !may_be_deleting(&found) {
        return Ok(OwnerState::Solid);
    }
    let waits = Object::read(found).is_some_and(|found| {
        found.is_deleting() && found.metadata().is_some_and(|metadata| has_finalizer(metadata, FINALIZER_FOREGROUND))
    });
    Ok(if waits { OwnerState::Waiting } else { OwnerState::Solid })
}

/// Returns whether an extension API server may hold the objects of a CRD's kind in `version`.
async fn may_be_aggregated(client: &Client, kind: &Kind, version: &str) -> Result<bool, ReconcileError> {
    let runs_pods = client.context().server.pod_host(&client.tenant().tenant).is_some();
    if !runs_pods || !kind.custom || kind.served(version).is_some() {
        return Ok(false);
    }
    // The APIService can be missing for a while, as during a reinstallation.
    if kind.versions.iter().all(|known| known.name != version) {
        return Ok(true);
    }
    let resource = Resource::new("apiservices", "apiregistration.k8s.io");
    let key = ObjectKey { resource, namespace: Arc::from(""), name: format!("{version}.{}", kind.group).into() };
    Ok(client.entry(&key).await?.is_some_and(|entry| api_services::service_of(&entry).is_some()))
}

/// Processes the `orphan` or `foregroundDeletion` finalizer of a terminating owner.
pub(super) async fn reconcile_owner(
    client: &Client,
    index: &SharedIndex,
    key: &ObjectKey,
) -> Result<(), ReconcileError> {
    let Some(object) = client.get(key).await? else { return Ok(()) };
    let Some(metadata) = object.metadata().filter(|_| object.is_deleting()) else { return Ok(()) };
    match release_dependents(client, index, object.uid(), metadata).await? {
        Some(finalizer) => client.remove_finalizer(&object, finalizer).await,
        None => client.finish_deletion(&object).await,
    }
}

/// Orphans the dependents of a terminating owner, or checks that none blocks it. Returns the finalizer to remove.
pub(super) async fn release_dependents(
    client: &Client,
    index: &SharedIndex,
    uid: &str,
    metadata: &Map,
) -> Result<Option<&'static str>, ReconcileError> {
    let tenant = &client.tenant().tenant;
    if has_finalizer(metadata, FINALIZER_ORPHAN) {
        let dependents = index.lock().dependents(tenant, uid);
        for dependent in dependents {
            if let Some(dependent) = client.get(&dependent).await? {
                let content = without_owners(&dependent, &[uid]);
                if content != dependent.content {
                    client.update(&dependent, content).await?;
                }
            }
        }
        return Ok(Some(FINALIZER_ORPHAN));
    }
    if !has_finalizer(metadata, FINALIZER_FOREGROUND) {
        return Ok(None);
    }
    let blocking = index.lock().blocking(tenant, uid);
    for dependent in blocking {
        // The index may be stale, so confirm that the dependent exists and still blocks.
        if client.get(&dependent).await?.is_some_and(|found| blocks(&found, uid)) {
            return Ok(None);
        }
    }
    Ok(Some(FINALIZER_FOREGROUND))
}

fn blocks(dependent: &Object, owner: &str) -> bool {
    let owners = dependent.metadata().map(graph::owners).unwrap_or_default();
    owners.iter().any(|reference| &*reference.uid == owner && reference.blocks)
}

/// Returns the object without the owner references that have these UIDs.
fn without_owners(object: &Object, uids: &[&str]) -> Map {
    let mut content = object.content.clone();
    if let Some(metadata) = metadata_mut(&mut content) {
        let named = |value: &Value| value.get("uid").and_then(Value::as_str).is_some_and(|uid| uids.contains(&uid));
        retain(metadata, "ownerReferences", |value| !named(value));
    }
    content
}

/// Returns the object with `blockOwnerDeletion` set to false on every owner reference.
fn without_blocking(object: &Object) -> Map {
    let mut content = object.content.clone();
    let owners = metadata_mut(&mut content).and_then(|metadata| metadata.get_mut("ownerReferences"));
    for owner in owners.and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(owner) = owner.as_object_mut() {
            owner.insert("blockOwnerDeletion", false);
        }
    }
    content
}
