//! Claims the cluster name, adopts the referenced components and releases the others.

use allotment_api::controlplanes::{Component, ComponentKind, NestedControlPlane};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::Problem;
use allotment_core::controlplanes::joinable::select_scheduler;
use allotment_core::controlplanes::orphaning::is_orphan;
use allotment_core::controlplanes::ownership::{
    adopt, check_cluster_name, check_secret_owners, claim, disown, has_claimed_name, remove_finalizer,
    resolve_reference,
};
use allotment_core::controlplanes::update::inherit_version;
use allotment_framework::{ObjectKey, with_timeout};
use futures::future::try_join_all;
use kube::Api;

use super::Pass;
use crate::controlplanes::{Progress, RuntimeError};

impl Pass<'_> {
    /// Makes the report list exactly the referenced components that the control plane can own.
    pub(super) async fn adopt_components(&mut self) -> Result<(), RuntimeError> {
        let controller = self.controller;
        let referenced = self.resolve_references();
        if self.ncp.metadata.deletion_timestamp.is_none() && referenced.iter().any(is_orphan) {
            self.confirm_not_deleted().await?;
        }
        self.claim_name(!referenced.is_empty()).await?;
        self.release_unreferenced(&referenced).await?;
        let plane = &self.plane;
        let ncp = &self.ncp;
        let adoptions = referenced.into_iter().map(|component| async move {
            let mut report = controller.report_of(component);
            let edit = |component: &mut Component| {
                adopt(&mut component.metadata, plane, report.is_external);
                if !report.is_external {
                    inherit_version(component, &ncp.metadata);
                }
            };
            controller.writes.edit_component(&mut report.component, edit).await?;
            Ok::<_, kube::Error>(report)
        });
        self.report.components = try_join_all(adoptions).await?;
        Ok(())
    }

    /// Bypasses the cache, because an adoption would turn an orphan deletion into one that deletes the data.
    async fn confirm_not_deleted(&self) -> Result<(), RuntimeError> {
        let api = Api::<NestedControlPlane>::namespaced(self.controller.client.clone(), &self.plane.namespace);
        match with_timeout(api.get(&self.plane.name)).await?.metadata.deletion_timestamp {
            Some(_) => Err(Problem::new(Reason::Deleting, "the control plane is being deleted").into()),
            None => Ok(()),
        }
    }

    /// Returns the usable components, and reports a reference that has none.
    fn resolve_references(&mut self) -> Vec<Component> {
        let state = self.controller.cache.read();
        let mut components = Vec::new();
        let mut problems = Vec::new();
        for kind in ComponentKind::REFERENCED {
            let find = |name: &str| state.component(kind, &ObjectKey::new(&self.plane.namespace, name));
            match resolve_reference(&self.ncp, kind, find) {
                Ok(component) => components.push(component),
                Err(problem) => problems.push(problem),
            }
        }
        components
            .extend(select_scheduler(&self.plane, &state.schedulers_of(&self.plane)).cloned().map(Component::from));
        // A component that does not exist may be about to be created, so other problems come first.
        self.report.problem = problems.into_iter().min_by_key(|problem| problem.reason == Reason::RefNotFound);
        components
    }

    async fn claim_name(&mut self, fix_name: bool) -> Result<(), RuntimeError> {
        let controller = self.controller;
        let plane = &self.plane;
        let _guard = if has_claimed_name(&self.ncp) { None } else { Some(controller.name_lock.lock().await) };
        check_cluster_name(&self.ncp, &plane.cluster_name, controller.cache.read().namesakes(plane))?;
        check_secret_owners(plane, &self.base_secrets())?;
        // The finalizer could never be removed without the runtime.
        self.runtime()?;
        Ok(controller.writes.edit(&mut self.ncp, |ncp| claim(&mut ncp.metadata, plane, fix_name)).await?)
    }

    /// Stops and disowns components whose reference was changed before the control plane was initialized.
    async fn release_unreferenced(&mut self, referenced: &[Component]) -> Result<(), RuntimeError> {
        let name_of = |role| match role {
            ComponentKind::Scheduler => referenced.iter().find(|other| other.kind == role).map(Component::name),
            _ => self.ncp.spec.component_name(role),
        };
        let owned = self.report.components.iter().map(|report| &report.component);
        let unreferenced: Vec<_> = owned.filter(|owned| name_of(owned.kind) != Some(owned.name())).cloned().collect();
        for mut component in unreferenced {
            if self.remove_workload(&component).await? == Progress::Pending {
                let message = format!("waiting for the replaced {} {} to stop", component.kind, component.name());
                return Err(Problem::new(Reason::ComponentsNotReady, message).into());
            }
            let release = |component: &mut Component| {
                disown(&mut component.metadata, &self.plane);
                remove_finalizer(&mut component.metadata);
            };
            self.controller.writes.edit_component(&mut component, release).await?;
        }
        Ok(())
    }
}
