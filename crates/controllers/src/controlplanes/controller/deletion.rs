//! Removes workloads, and deletes a control plane in the reverse order of its creation.

use std::time::Duration;

use allotment_api::controlplanes::{Component, ComponentStatus, names};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::orphaning::Orphaning;
use allotment_core::controlplanes::ownership::{has_claimed_name, is_paused, remove_finalizer};
use allotment_core::controlplanes::status::ComponentReport;
use allotment_core::controlplanes::update::remember_version;
use allotment_core::controlplanes::{Problem, Readiness};
use allotment_core::metadata::has_finalizer;
use kube::ResourceExt as _;

use super::{POLL_INTERVAL, Pass, bounded};
use crate::controlplanes::{Progress, RuntimeError};

pub(super) const REMOVAL_POLL_INTERVAL: Duration = Duration::from_millis(250);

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
            self.purge_machines().await.map_err(|problem| Problem::new(Reason::Deleting, problem.message))?;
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

    /// Keeps running a terminating control plane that has dependents.
    pub(super) async fn keep_for_dependents(&mut self, message: String) -> Result<(), RuntimeError> {
        self.requeue_after(POLL_INTERVAL);
        self.converge().await?;
        self.report.problem = Some(Problem::new(Reason::Deleting, message));
        Ok(())
    }

    /// Keeps running a control plane whose deletion orphans the components, and reports how to finish the deletion.
    pub(super) async fn keep_orphaned(&mut self, orphaning: Orphaning) -> Result<(), RuntimeError> {
        let Orphaning::Kept(components) = orphaning else {
            self.keep_serving().await?;
            let message = "waiting for the garbage collector to orphan the components";
            return Err(Problem::new(Reason::Deleting, message).into());
        };
        // Once the components are adopted again, only this annotation shows the deletion's policy.
        let record = [(names::ORPHANED.to_owned(), self.plane.uid.clone())];
        self.controller.writes.edit(&mut self.ncp, |ncp| ncp.annotations_mut().extend(record)).await?;
        self.converge().await?;
        let other = self.report.problem.take().map(|problem| format!("; {}", problem.message)).unwrap_or_default();
        let message = format!(
            "the components were orphaned and keep running, but the data cannot outlive the control plane; save it \
             with `allot controlplane backup`, and then delete {} to delete the data{other}",
            components.join(", ")
        );
        self.report.problem = Some(Problem::new(Reason::Deleting, message));
        Ok(())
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

    /// Removes the workloads of components that an external controller has taken over. Their data is kept.
    ///
    /// Only a component that Allotment has run has the finalizer.
    pub(super) async fn hand_over_components(&mut self) -> Result<(), RuntimeError> {
        for index in (0..self.report.components.len()).rev() {
            let ComponentReport { component, is_external, .. } = &self.report.components[index];
            if !is_external || !has_finalizer(&component.metadata, names::FINALIZER) || is_paused(&component.metadata) {
                continue;
            }
            let mut component = component.clone();
            if self.observe_role(component.kind).await?.readiness == Readiness::Ready {
                // The status describes the workload that is about to stop.
                let reset = |component: &mut Component| component.status = Some(ComponentStatus::default());
                self.controller.writes.edit_component(&mut component, reset).await?;
            }
            self.finalize(&mut component).await?;
            self.report.components[index].component = component;
        }
        Ok(())
    }

    pub(super) async fn remove_workload(&mut self, component: &Component) -> Result<Progress, RuntimeError> {
        if !has_finalizer(&component.metadata, names::FINALIZER) {
            return Ok(Progress::Done);
        }
        let runtime = self.runtime()?;
        let progress = bounded(runtime.remove(&self.plane, component.kind)).await?;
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
