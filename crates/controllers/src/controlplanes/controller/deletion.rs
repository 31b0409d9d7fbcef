//! Removes workloads, and deletes a control plane in the reverse order of its creation.

use std::time::Duration;

use allotment_api::controlplanes::{Component, names};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::Problem;
use allotment_core::controlplanes::ownership::{has_claimed_name, is_paused, remove_finalizer};
use allotment_core::controlplanes::update::remember_version;
use allotment_core::metadata::has_finalizer;

use super::{Pass, bounded};
use crate::controlplanes::{Progress, RuntimeError};

const REMOVAL_POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Pass<'_> {
    /// Succeeds once the finalizer is removed. Until then, the error says what the deletion waits for.
    pub(super) async fn delete(&mut self) -> Result<(), RuntimeError> {
        if !has_finalizer(&self.ncp.metadata, names::FINALIZER) {
            return Ok(());
        }
        let writes = &self.controller.writes;
        if let Some(mut last) = self.report.components.pop() {
            let component = &mut last.component;
            let message = format!("waiting for {} {} to be deleted", component.kind, component.name());
            if component.metadata.deletion_timestamp.is_none() {
                writes.delete_component(component.clone()).await?;
            } else {
                self.finalize(component).await?;
                self.report.components.push(last);
            }
            return Err(Problem::new(Reason::Deleting, message).into());
        }
        if has_claimed_name(&self.ncp) {
            if bounded(self.runtime()?.purge(&self.plane)).await? == Progress::Pending {
                self.requeue_after(REMOVAL_POLL_INTERVAL);
                return Err(Problem::new(Reason::Deleting, "waiting for the data to be deleted").into());
            }
            self.delete_service().await?;
            self.read_secrets().await?;
            for secret in self.secrets.values().rev() {
                if self.plane.owns(&secret.metadata) {
                    writes.delete(secret.as_ref()).await?;
                }
            }
        }
        Ok(writes.edit(&mut self.ncp, |ncp| remove_finalizer(&mut ncp.metadata)).await?)
    }

    /// Removes the workloads of components that were deleted on their own.
    pub(super) async fn finalize_components(&mut self) -> Result<(), RuntimeError> {
        for index in (0..self.report.components.len()).rev() {
            let component = &self.report.components[index].component;
            if component.metadata.deletion_timestamp.is_some() && !is_paused(&component.metadata) {
                let mut component = component.clone();
                self.controller
                    .writes
                    .edit(&mut self.ncp, |ncp| remember_version(&mut ncp.metadata, &component))
                    .await?;
                self.finalize(&mut component).await?;
                self.report.components[index].component = component;
            }
        }
        Ok(())
    }

    pub(super) async fn remove_workload(&mut self, component: &Component) -> Result<Progress, RuntimeError> {
        if !has_finalizer(&component.metadata, names::FINALIZER) {
            return Ok(Progress::Done);
        }
        let progress = bounded(self.runtime()?.remove(&self.plane, component.kind)).await?;
        if progress == Progress::Pending {
            self.requeue_after(REMOVAL_POLL_INTERVAL);
        }
        Ok(progress)
    }

    /// Removes a component's workload and then its finalizer.
    async fn finalize(&mut self, component: &mut Component) -> Result<Progress, RuntimeError> {
        let progress = self.remove_workload(component).await?;
        if progress == Progress::Done {
            let writes = &self.controller.writes;
            writes.edit_component(component, |component| remove_finalizer(&mut component.metadata)).await?;
        }
        Ok(progress)
    }
}
