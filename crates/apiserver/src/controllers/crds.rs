//! The CRD finalizer and naming controllers. They delete the custom resources of a terminating CRD and accept names
//! that no longer conflict.

use std::sync::Arc;

use allotment_store::Resource;

use super::client::{Client, ReconcileError};
use super::graph::ObjectKey;
use crate::crd;

/// Maximum deletions per reconcile, so other work is not starved.
const BATCH_SIZE: usize = 500;

/// Deletes a terminating CRD's custom resources, then removes its finalizer. If finalizers block some of them, their
/// deletion enqueues the CRD again.
pub(super) async fn finalize(client: &Client, name: &Arc<str>) -> Result<(), ReconcileError> {
    let key = ObjectKey {
        resource: Resource::new("customresourcedefinitions", "apiextensions.k8s.io"),
        namespace: Arc::from(""),
        name: Arc::clone(name),
    };
    let Some(mut crd) = client.get(&key).await? else { return Ok(()) };
    let has_finalizer =
        crd.metadata().is_some_and(|metadata| super::index::has_finalizer(metadata, crd::CLEANUP_FINALIZER));
    if !crd.is_deleting() || !has_finalizer {
        return Ok(());
    }
    let mut content = crd.content.clone();
    crd::mark_deletion_in_progress(&mut content, &client.now());
    if content != crd.content {
        client.update(&crd, content).await?;
        let Some(updated) = client.get(&key).await? else { return Ok(()) };
        crd = updated;
    }
    // A CRD's name, PLURAL.GROUP, is also the name of its resource in the store.
    let (plural, group) = name.split_once('.').unwrap_or((name, ""));
    let resource = Resource::new(plural, group);
    let (entries, more) = client.list(&resource, None, BATCH_SIZE).await?;
    for entry in &entries {
        client.delete(entry, None).await?;
    }
    let (remaining, _) = client.list(&resource, None, 1).await?;
    if remaining.is_empty() {
        let mut content = crd.content.clone();
        crd::finish_deletion(&mut content, &client.now());
        return client.update(&crd, content).await;
    }
    // Requeue for the next batch. Objects that wait for finalizers enqueue the CRD when they are deleted.
    if more > 0 { Err(ReconcileError::Conflict) } else { Ok(()) }
}

/// Accepts the names of the CRDs in `group` whose conflicts are resolved.
pub(super) async fn accept_names(client: &Client, group: &str) -> Result<(), ReconcileError> {
    let resource = Resource::new("customresourcedefinitions", "apiextensions.k8s.io");
    let _guard = client.tenant().lock_names(&client.context().server, group).await;
    let (entries, _) = client.list(&resource, None, 0).await?;
    for entry in &entries {
        if entry.name.split_once('.').is_none_or(|(_, crd_group)| crd_group != group) {
            continue;
        }
        let Some(crd) = client.read(entry).await?.filter(|crd| crd::has_name_conflict(&crd.content)) else { continue };
        let others = crd::NamesInUse::in_group(client.context(), group, &crd.entry.name, &entries).await;
        let mut content = crd.content.clone();
        crd::establish(&mut content, &others, &client.now());
        if content != crd.content {
            client.update(&crd, content).await?;
            // The next CRD must see these names. The update enqueues the group again.
            return Ok(());
        }
    }
    Ok(())
}
