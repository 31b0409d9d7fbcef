//! Writes the statuses of a control plane and its in-tree components, and emits Events for their transitions.

use allotment_api::controlplanes::{Component, NestedControlPlane, NestedControlPlaneStatus, StatusVersions, names};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::ownership::is_paused;
use allotment_core::controlplanes::status::{ComponentReport, is_error, mark_paused, transitions};
use allotment_core::controlplanes::update::record_reached;
use allotment_fields::Fields as _;
use allotment_framework::{Operation, emit, error_chain, new_event, with_timeout};
use futures::future::try_join_all;
use kube::api::{ApiResource, DynamicObject};
use kube::{Api, Resource, ResourceExt};
use serde_json::{Value, json};
use tracing::debug;

use super::Pass;

impl Pass<'_> {
    pub(super) async fn write_statuses(&mut self) -> Result<(), kube::Error> {
        let writes = &self.controller.writes;
        let now = self.controller.env.now();
        if !self.plane.initialized && self.report.is_initialized() {
            let annotation = [(names::INITIALIZED.to_owned(), "true".to_owned())];
            writes.edit(&mut self.ncp, |ncp| ncp.annotations_mut().extend(annotation)).await?;
            self.plane.initialized = true;
        }
        self.write_components().await?;
        let old = self.ncp.status.clone().unwrap_or_default();
        let mut new = self.report.status(&self.ncp, now);
        new.common.conditions.extend(self.nodes.condition(&self.ncp, now));
        new.common.conditions.extend(self.cluster_network_condition(now));
        self.write_status(&new).await?;
        for (reason, message) in transitions(&old.common.conditions, &new.common.conditions) {
            self.emit(reason, message).await;
        }
        Ok(())
    }

    pub(super) async fn write_paused(&mut self, message: &str) -> Result<(), kube::Error> {
        let now = self.controller.env.now();
        for report in &self.report.components {
            if !report.is_external {
                self.pause_component(&mut report.component.clone(), message).await?;
            }
        }
        let edit = |ncp: &mut NestedControlPlane| {
            mark_paused(&mut ncp.status.get_or_insert_default().common, ncp.metadata.generation, message, now);
        };
        self.controller.writes.edit(&mut self.ncp, edit).await
    }

    /// Writes the control plane's status together with `status.versions`, which the cached type lacks.
    async fn write_status(&self, status: &NestedControlPlaneStatus) -> Result<(), kube::Error> {
        let versions = json!(StatusVersions::of(status).versions);
        let after = NestedControlPlane { status: Some(status.clone()), ..self.ncp.clone() };
        let mut patch: Value = match Operation::update_status(&self.ncp, &after)? {
            Some(Operation::PatchStatus(patch)) => serde_json::from_str(&patch).map_err(kube::Error::SerdeError)?,
            _ if self.cluster.is_none() => return Ok(()),
            // Cluster API also needs the field in a status that an earlier release wrote.
            _ => {
                if self.read_stored_versions().await? == versions {
                    return Ok(());
                }
                json!({"metadata": {"resourceVersion": self.ncp.resource_version()}})
            }
        };
        *patch.field_mut("status.versions") = versions;
        let operation = Operation::PatchStatus(patch.to_string().into());
        self.controller.writes.send(&self.ncp, Some(operation)).await.map(drop)
    }

    /// Reads `status.versions` from the API server.
    async fn read_stored_versions(&self) -> Result<Value, kube::Error> {
        let resource = ApiResource::erase::<NestedControlPlane>(&());
        let client = self.controller.client.clone();
        let api = Api::<DynamicObject>::namespaced_with(client, &self.plane.namespace, &resource);
        let mut stored = with_timeout(api.get(&self.plane.name)).await?;
        Ok(stored.data.take_field("status.versions"))
    }

    /// Writes the statuses in start order, so that no component appears ready before the one that it depends on.
    async fn write_components(&mut self) -> Result<(), kube::Error> {
        let writes = &self.controller.writes;
        let mut reports = std::mem::take(&mut self.report.components);
        let active = reports.iter_mut().filter(|report| owns_status(report) && !is_paused(&report.component.metadata));
        let records = active.map(|ComponentReport { component, state, .. }| {
            writes.edit_component(component, |component| record_reached(&mut component.metadata, state))
        });
        try_join_all(records).await?;
        for report in &mut reports {
            if owns_status(report) {
                self.write_component(report).await?;
            }
        }
        self.report.components = reports;
        Ok(())
    }

    async fn write_component(&self, report: &mut ComponentReport) -> Result<(), kube::Error> {
        if is_paused(&report.component.metadata) {
            let message = format!("remove the annotation {} to resume", names::PAUSED);
            return self.pause_component(&mut report.component, &message).await;
        }
        let writes = &self.controller.writes;
        let status = report.status(Some(&self.plane), self.controller.env.now());
        let new_error = report.new_error();
        writes.edit_component(&mut report.component, |component| component.status = Some(status)).await?;
        if let Some(problem) = new_error {
            self.emit(problem.reason, &problem.message).await;
        }
        Ok(())
    }

    async fn pause_component(&self, component: &mut Component, message: &str) -> Result<(), kube::Error> {
        let generation = component.metadata.generation;
        let now = self.controller.env.now();
        let edit = |component: &mut Component| {
            mark_paused(&mut component.status.get_or_insert_default().common, generation, message, now);
        };
        self.controller.writes.edit_component(component, edit).await
    }

    /// Emits an Event for the control plane. The problems of its components are reported there too.
    async fn emit(&self, reason: Reason, message: &str) {
        let type_ = if is_error(reason) { "Warning" } else { "Normal" };
        let event = new_event(self.controller.env.now(), self.ncp.object_ref(&()), type_, reason, message);
        if let Err(error) = with_timeout(emit(&self.controller.client, &event)).await {
            debug!(object = %self.plane.key(), error = %error_chain(&error), "failed to write an Event");
        }
    }
}

/// Returns whether the component still exists, and no external controller writes its status.
fn owns_status(report: &ComponentReport) -> bool {
    let metadata = &report.component.metadata;
    let is_gone = metadata.deletion_timestamp.is_some() && metadata.finalizers.as_ref().is_none_or(Vec::is_empty);
    !report.is_external && !is_gone
}
