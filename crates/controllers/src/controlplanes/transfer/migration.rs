//! Moves a control plane, with its data and CAs, to another cluster or namespace.
//!
//! # Guarantees
//! The source accepts no write from the snapshot on, and the target accepts none before the commit. The commit is one
//! write to the target. Before it, the copy can be repeated. After it, the target's data is never replaced.

use std::sync::Arc;

use allotment_api::controlplanes::ComponentKind::{ApiServer, Etcd};
use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind, names};
use allotment_core::controlplanes::ownership::is_paused;
use allotment_core::controlplanes::transfer::awaits_sleep;
use allotment_core::controlplanes::{ControlPlane, can_migrate};
use allotment_core::metadata::annotation;
use allotment_framework::Env;
use kube::ResourceExt as _;
use serde_json::json;

use super::{Backup, Location, restore_in_pod};
use crate::controlplanes::{Runtime, RuntimeError};

/// Annotation of the target with the source's UID.
const SOURCE: &str = "controlplane.allotment.dev/migrated-from";
/// Annotation of an uncommitted target with the generation of the source's sleeping API server.
const PENDING: &str = "controlplane.allotment.dev/migration-pending";

/// A move of one control plane. A control plane controller must run for both locations.
pub struct Migration {
    /// The existing control plane.
    pub source: Location,
    /// The new control plane. It has the same name, and its namespace must exist.
    pub target: Location,
    /// The runtime of the new control plane.
    pub runtime: RuntimeKind,
}

/// The caller's next step in a migration.
#[derive(Debug)]
pub enum MigrationStep {
    /// Call [`Migration::prepare`] again soon. The text says what it waits for.
    Waiting(String),
    /// Copy the data, and then call [`Migration::commit`].
    Copy {
        /// The control plane to read.
        source: ControlPlane,
        /// The control plane to overwrite.
        target: ControlPlane,
    },
    /// Delete the source once the target is ready.
    Committed,
}

impl Migration {
    /// Stops the source's API server, and then creates the sleeping target. It does not wait for either.
    pub async fn prepare(&self) -> Result<MigrationStep, RuntimeError> {
        let existing = self.target.find().await?;
        if let Some(target) = &existing {
            if target.metadata.deletion_timestamp.is_some() {
                return Ok(MigrationStep::Waiting("waiting for an earlier copy to be deleted".to_owned()));
            }
            if !target.annotations().contains_key(PENDING) {
                self.check_committed(target).await?;
                return self.target.wake().await.map(|()| MigrationStep::Committed);
            }
        }
        let mut backup = Backup::read(&self.source).await?;
        self.check_movable(&backup)?;
        self.check_readable(&backup).await?;
        let waiting = self.source.sleep(ApiServer).await?;
        let (None, Some(generation)) = (&waiting, sleeping_generation(&backup)) else {
            return Ok(MigrationStep::Waiting(waiting.unwrap_or_else(|| "the API server has stopped".to_owned())));
        };

        let source = backup.plane();
        if existing.as_ref().is_some_and(|target| annotation(&target.metadata, SOURCE) != Some(&source.uid)) {
            return Err(self.unrelated_target());
        }
        let target = match existing {
            Some(target) if !is_paused(&target.metadata) => target,
            _ => {
                let marks = [
                    (SOURCE, source.uid.as_str()),
                    (PENDING, generation.as_str()),
                    (names::RUNTIME, self.runtime.as_str()),
                ];
                backup.control_plane.annotations_mut().extend(marks.map(|(key, value)| (key.into(), value.into())));
                backup.recreate(&self.target).await?
            }
        };
        if annotation(&target.metadata, PENDING) != Some(&generation) {
            self.target.annotate(&target, json!({PENDING: generation})).await?;
        }
        // The other runtimes must set up the storage. The logical one would only report that it is missing.
        if self.runtime != RuntimeKind::Logical {
            if is_paused(&target.metadata) {
                self.target.annotate(&target, json!({names::PAUSED: null})).await?;
            }
            if let Some(message) = self.target.sleep(Etcd).await? {
                return Ok(MigrationStep::Waiting(message));
            }
        }
        Ok(MigrationStep::Copy { source, target: ControlPlane::of(&target, self.runtime) })
    }

    /// Streams a snapshot of the source's etcd into the target. This can take minutes.
    ///
    /// `runtimes` must include the target's runtime, unless that is the kubernetes runtime.
    pub async fn copy_etcd(&self, runtimes: &[Arc<dyn Runtime>], env: &Env) -> Result<(), RuntimeError> {
        let (backup, target) = self.read_pending().await?;
        let snapshot = backup.snapshot(&self.source).await?;
        if self.runtime == RuntimeKind::Kubernetes {
            return restore_in_pod(&self.target, snapshot, env.now()).await;
        }
        let runtime = runtimes.iter().find(|runtime| runtime.kind() == self.runtime);
        let runtime = runtime.ok_or_else(|| self.target.error("needs a runtime that this installation lacks"))?;
        let version = backup.etcd_version().unwrap_or_default();
        runtime.restore(&ControlPlane::of(&target, self.runtime), version, snapshot).await
    }

    /// Records that the target has all data, and wakes it. Fails if the source may have accepted writes meanwhile.
    pub async fn commit(&self) -> Result<(), RuntimeError> {
        let (_, target) = self.read_pending().await?;
        self.target.annotate(&target, json!({PENDING: null, names::PAUSED: null})).await?;
        self.target.wake().await
    }

    /// Reads the source and the target, and checks that both are as [`Self::prepare`] left them.
    async fn read_pending(&self) -> Result<(Backup, NestedControlPlane), RuntimeError> {
        let backup = Backup::read(&self.source).await?;
        let target = self.target.get().await?;
        match sleeping_generation(&backup) {
            Some(generation) if annotation(&target.metadata, PENDING) == Some(&generation) => Ok((backup, target)),
            _ => Err(self.source.error("changed during its migration, so its data must be copied again")),
        }
    }

    fn check_movable(&self, backup: &Backup) -> Result<(), RuntimeError> {
        let from = backup.plane().runtime;
        let to = self.runtime;
        let obstacle = if !can_migrate(from, to) {
            format!("the {to} runtime cannot read the data of the {from} runtime")
        } else if let Some(kind) = backup.unmanaged_component() {
            format!("its {kind} is missing or external")
        } else if let Some(name) = backup.pools().first().map(|pool| pool.name_any()) {
            format!("its nodes would keep the old address; delete NodePool {name}, and recreate it afterwards")
        } else if let Some(name) = backup.missing_authorities().first() {
            format!("Secret {name} is missing; restore it")
        } else if from != RuntimeKind::Logical && backup.etcd_addresses().is_empty() {
            "its etcd is not running; see `allot explain controlplane`".to_owned()
        } else {
            return Ok(());
        };
        Err(self.source.error(&format!("cannot be migrated: {obstacle}")))
    }

    /// Keeps a substitute's data out of Pods, where kube-apiserver would ignore it and start as an empty cluster.
    async fn check_readable(&self, backup: &Backup) -> Result<(), RuntimeError> {
        let moves_into_pods = (backup.plane().runtime, self.runtime) == (RuntimeKind::Process, RuntimeKind::Kubernetes);
        if moves_into_pods && backup.has_substitute_data(&self.source).await? {
            return Err(self.source.error(
                "cannot be migrated: the kubernetes runtime cannot read the data of the built-in substitute \
                 `allot apiserver`; migrate it back, or to a Seed with the process runtime",
            ));
        }
        Ok(())
    }

    /// Checks that deleting the source loses nothing. The target could be left from an earlier migration.
    async fn check_committed(&self, target: &NestedControlPlane) -> Result<(), RuntimeError> {
        let Some(source) = self.source.find().await? else { return Ok(()) };
        if annotation(&target.metadata, SOURCE) != source.metadata.uid.as_deref() {
            return Err(self.unrelated_target());
        }
        let components = self.source.components(&source).await?;
        if components.iter().any(|component| component.kind == ApiServer && component.spec.replicas() > 0) {
            return Err(self.source.error("was woken after its migration; delete the copy that you do not need"));
        }
        Ok(())
    }

    fn unrelated_target(&self) -> RuntimeError {
        self.target.error("already exists at the destination, and is not a copy of the source; delete it there")
    }
}

/// Returns the generation of the API server if it has stopped. Waking it changes the generation.
fn sleeping_generation(backup: &Backup) -> Option<String> {
    let apiserver = backup.component(ApiServer).filter(|apiserver| awaits_sleep(apiserver).is_none())?;
    Some(apiserver.metadata.generation?.to_string())
}
