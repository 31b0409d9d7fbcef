//! The controller for components that no control plane owns. They run nothing and say so.

use std::collections::BTreeSet;
use std::sync::Arc;

use allotment_api::controlplanes::ComponentKind;
use allotment_api::reasons::ControlPlaneReason;
use allotment_core::controlplanes::Problem;
use allotment_core::controlplanes::ownership::{is_external, remove_finalizer};
use allotment_core::controlplanes::status::ComponentReport;
use allotment_framework::{Env, Next, ObjectKey, Reconcile, ReconcileError};
use allotment_macros::async_impl;

use super::cache::State;
use super::writes::Writes;
use crate::area::Cache;

pub(super) struct OrphanController {
    pub(super) cache: Arc<Cache<State>>,
    pub(super) writes: Writes,
    pub(super) disabled: BTreeSet<ComponentKind>,
    pub(super) env: Env,
}

#[async_impl]
impl Reconcile for OrphanController {
    fn name(&self) -> &'static str {
        "control-plane-components"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        for role in ComponentKind::ALL {
            let orphan = {
                let state = self.cache.read();
                state.component(role, key).filter(|component| !state.has_owner(&component.metadata))
            };
            let Some(mut component) = orphan else { continue };
            self.writes.edit_component(&mut component, |component| remove_finalizer(&mut component.metadata)).await?;
            let mut report = ComponentReport::new(component.clone(), is_external(&component, &self.disabled));
            if report.is_managed() {
                let fix = match role {
                    ComponentKind::Scheduler => {
                        "create the one in spec.controlPlane, or delete its other scheduler".to_owned()
                    }
                    _ => format!("name it in spec.{} of one", role.field()),
                };
                let message = format!("no NestedControlPlane owns this {role}; {fix}");
                report.problem = Some(Problem::new(ControlPlaneReason::WaitingForControlPlane, message));
                let status = report.status(None, self.env.now());
                self.writes.edit_component(&mut component, |component| component.status = Some(status)).await?;
            }
        }
        Ok(Next::Change)
    }
}
