//! Deletes objects for delete manifests and for pruning. A pass does not wait for finalizers; the next one checks again.

use std::collections::BTreeSet;

use allotment_core::releases::ObjectId;
use allotment_core::releases::apply::{ApplyError, ObjectState};
use kube::api::ObjectMeta;
use tracing::debug;

use super::objects::Object;
use super::pass::Pass;
use super::{discovery, fingerprint};

impl Pass<'_> {
    /// Starts or resumes the deletion that the inventory records for an object.
    pub(super) async fn delete(&self, id: &ObjectId) -> Result<(), ApplyError> {
        let entry = self.state().inventory.objects.get(id).cloned();
        let Some(mut entry) = entry.filter(|entry| entry.state == ObjectState::Deleting) else { return Ok(()) };
        let is_deleted = match self.observe(id).await? {
            Some((object, live)) if fingerprint::is_deletion_target(&entry, &live) => {
                entry.fingerprint = fingerprint::of_identity(&live);
                // Record the target first, so that the pass after a crash spares a new object with the same name.
                self.state().unsaved.insert(id.clone(), entry.clone());
                self.checkpoint().await?;
                self.request_deletion(&object, &live).await?
            }
            _ => true,
        };
        if is_deleted {
            (entry.state, entry.fingerprint) = (ObjectState::Deleted, String::new());
        }
        let mut state = self.state();
        state.unsaved.insert(id.clone(), entry.clone());
        state.inventory.objects.insert(id.clone(), entry);
        Ok(())
    }

    /// Handles the objects that the release does not mention: tracks their deletions, forgets the orphans that no
    /// longer exist and, with `prune`, deletes the others.
    pub(super) async fn sweep(&self, prune: bool, unmanaged: &[ObjectId]) -> Result<(), ApplyError> {
        let protected = self.plan.protected(unmanaged);
        let mentioned: BTreeSet<ObjectId> = self.plan.tasks.iter().map(|task| task.id.clone()).collect();
        let deleting = self.state().inventory.in_state(ObjectState::Deleting);
        for id in deleting {
            if !mentioned.contains(&id) {
                self.track_deletion(&id).await?;
            }
        }
        let mut orphans = self.state().inventory.in_state(ObjectState::Orphaned);
        // Namespaces and CRDs go last, because they take other objects with them.
        orphans.sort_by_key(|id| ["Namespace", "CustomResourceDefinition"].contains(&id.kind.as_str()));
        for id in orphans {
            match self.sweep_orphan(&id, prune && !protected.contains(&id)).await {
                Err(error) if !prune => debug!(%error, "keeping an orphan that cannot be read"),
                result => result?,
            }
        }
        Ok(())
    }

    async fn track_deletion(&self, id: &ObjectId) -> Result<(), ApplyError> {
        self.delete(id).await?;
        let objects = &mut self.state().inventory.objects;
        if objects.get(id).is_some_and(|entry| entry.state == ObjectState::Deleted) {
            objects.remove(id);
        }
        Ok(())
    }

    async fn sweep_orphan(&self, id: &ObjectId, prune: bool) -> Result<(), ApplyError> {
        // The inventory also lists objects that a pass never reached, and names that other clients have reused.
        let Some((object, live)) = self.observe(id).await?.filter(|(_, live)| fingerprint::is_managed(live)) else {
            self.state().inventory.objects.remove(id);
            return Ok(());
        };
        if prune {
            let is_deleted = self.request_deletion(&object, &live).await?;
            let mut state = self.state();
            state.pruned.push(id.clone());
            if is_deleted {
                state.inventory.objects.remove(id);
            } else if let Some(entry) = state.inventory.objects.get_mut(id) {
                (entry.state, entry.fingerprint) = (ObjectState::Deleting, fingerprint::of_identity(&live));
            }
        }
        Ok(())
    }

    /// Deletes the object unless it is terminating already. Returns whether it no longer exists.
    async fn request_deletion(&self, object: &Object<'_>, live: &ObjectMeta) -> Result<bool, ApplyError> {
        if live.deletion_timestamp.is_some() {
            return Ok(false);
        }
        self.state().written += 1;
        object.delete(live).await.map_err(|error| object.error("delete", &error))
    }

    /// Reads an object through any version of its kind, because the manifest's version may have been removed.
    pub(super) async fn observe<'o>(
        &'o self,
        id: &'o ObjectId,
    ) -> Result<Option<(Object<'o>, ObjectMeta)>, ApplyError> {
        let Some(kind) = self.plan.kinds.get(id) else {
            let is_unknown = self.plan.kinds.unavailable.contains(&id.group);
            return if is_unknown { Err(discovery::unavailable(&id.group)) } else { Ok(None) };
        };
        for version in kind.served.iter().chain(&kind.defined) {
            let object = Object::new(self.client, id, version, &kind.plural);
            if let Some(live) = object.metadata().await.map_err(|error| object.error("read", &error))? {
                return Ok(Some((object, live)));
            }
        }
        Ok(None)
    }
}
