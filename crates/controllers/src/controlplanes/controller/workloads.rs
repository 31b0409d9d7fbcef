//! Renders the components' workloads and hands them to the runtime in start order.

use allotment_api::controlplanes::names;
use allotment_api::controlplanes::{Component, ComponentKind, ComponentSpec, RuntimeKind};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::joinable::adapt_to_nodes;
use allotment_core::controlplanes::order::{Gate, decide_gate, etcd_servers, is_restarting};
use allotment_core::controlplanes::ownership::is_paused;
use allotment_core::controlplanes::status::ComponentReport;
use allotment_core::controlplanes::update::{
    UpdatePlan, applied_spec, decide_update, follows_apiserver, has_started, last_good,
};
use allotment_core::controlplanes::{Problem, Readiness, RenderInput, SecretKind, Workload, WorkloadState, render};
use allotment_core::metadata::annotation;

use super::secrets::{LoadedRevisions, Revisions};
use super::{Pass, bounded};
use crate::controlplanes::{DesiredWorkload, RuntimeError};

impl Pass<'_> {
    pub(super) fn plan_updates(&mut self) {
        for index in self.managed() {
            let component = &self.report.components[index].component;
            let render = |spec: &ComponentSpec| self.render(component.kind, spec);
            let update = if is_paused(&component.metadata) {
                UpdatePlan { target: last_good(component, render), ..UpdatePlan::default() }
            } else {
                decide_update(component, self.head(component), self.report.peer(component.kind), render)
            };
            self.report.components[index].update = update;
        }
    }

    /// Returns the version for a component that names none.
    fn head(&self, component: &Component) -> Result<String, Problem> {
        if !follows_apiserver(component) {
            return self.controller.options.channels.head(component.kind, component.spec.channel());
        }
        let version = self.report.apiserver_version().map(str::to_owned);
        version.ok_or_else(|| Problem::new(Reason::WaitingForAPIServer, "waiting for the API server's version"))
    }

    pub(super) async fn ensure_workloads(&mut self, revisions: &Revisions) -> Result<(), kube::Error> {
        for index in self.managed() {
            let state = match self.ensure_workload(index, revisions).await {
                Ok(Some(state)) => state,
                Ok(None) => self.observe(index).await?,
                Err(error) => {
                    self.report.components[index].problem = Some(self.problem_from(error)?);
                    self.observe(index).await?
                }
            };
            if let Some(delay) = state.recheck_after {
                self.requeue_after(delay);
            }
            self.report.components[index].state = state;
        }
        Ok(())
    }

    /// Reads the state of all workloads, while `problem` keeps the control plane from changing them.
    pub(super) async fn observe_workloads(&mut self, problem: &Problem) -> Result<(), kube::Error> {
        for index in self.managed() {
            let state = self.observe(index).await?;
            let report = &mut self.report.components[index];
            if state.readiness == Readiness::Stopped {
                report.waiting = Some(Problem::new(Reason::WaitingForControlPlane, &problem.message));
            }
            report.state = state;
        }
        Ok(())
    }

    /// Serves or supervises a paused control plane again after a restart. Pods need neither.
    pub(super) async fn keep_serving(&mut self) -> Result<(), RuntimeError> {
        if self.plane.runtime == RuntimeKind::Process {
            // Any call makes the runtime adopt the control plane's processes.
            bounded(self.runtime()?.observe(&self.plane, ComponentKind::ApiServer)).await?;
        }
        if self.plane.runtime != RuntimeKind::Logical || self.controller.cache.read().is_stopping(&self.ncp) {
            return Ok(());
        }
        self.read_secrets().await?;
        for index in self.managed() {
            let component = &self.report.components[index].component;
            if component.kind != ComponentKind::Scheduler
                && let Some((spec, workload)) = last_good(component, |spec| self.render(component.kind, spec))
            {
                self.apply(&Component { spec, ..component.clone() }, workload, "").await?;
            }
        }
        Ok(())
    }

    /// Returns what is known before the runtime is called: any component may run with any revision.
    pub(super) fn unknown_revisions(&self) -> LoadedRevisions {
        let managed = self.report.components.iter().filter(|report| report.is_managed());
        let started = managed.filter(|report| self.plane.initialized || has_started(&report.component));
        started.map(|report| (report.kind(), None)).collect()
    }

    pub(super) fn loaded_revisions(&self) -> LoadedRevisions {
        let running = self.report.components.iter().filter(|report| report.state.readiness != Readiness::Stopped);
        running.map(|report| (report.kind(), report.state.secrets_revision.clone())).collect()
    }

    /// Returns `None` if the workload must stay as it is.
    async fn ensure_workload(
        &mut self,
        index: usize,
        revisions: &Revisions,
    ) -> Result<Option<WorkloadState>, RuntimeError> {
        let component = &self.report.components[index].component;
        if component.kind == ComponentKind::Scheduler {
            self.node_runtime()?;
        }
        let gate = decide_gate(self.plane.runtime, component, |kind| {
            self.report.get(kind).map(ComponentReport::as_dependency)
        });
        let report = &mut self.report.components[index];
        match gate {
            Gate::Open => {}
            Gate::Degraded(problem) => report.waiting = Some(problem),
            Gate::Closed(problem) => {
                report.waiting = Some(problem);
                return Ok(None);
            }
        }
        let revision = revisions.get(&report.kind()).cloned().transpose()?;
        let Some((revision, (spec, workload))) = revision.zip(report.update.target.take()) else { return Ok(None) };
        if self.plane.runtime == RuntimeKind::Process
            && let Some(applied) = applied_spec(&report.component).filter(|applied| applied.patches != spec.patches)
            && self.render(workload.kind, &applied).is_ok()
        {
            return self.try_patches(index, (spec, workload), applied, &revision).await.map(Some);
        }
        self.record(index, &spec, None).await?;
        self.run_workload(index, spec, workload, &revision).await.map(Some)
    }

    pub(super) async fn run_workload(
        &mut self,
        index: usize,
        spec: ComponentSpec,
        mut workload: Workload,
        revision: &str,
    ) -> Result<WorkloadState, RuntimeError> {
        let mut component = Component { spec, ..self.report.components[index].component.clone() };
        // Whatever puts a control plane to sleep knows only the components that it refers to.
        let sleeps = workload.kind == ComponentKind::Scheduler && self.is_apiserver_asleep();
        // A client that has to restart anyway stays stopped until the API server is back. So does any during a rotation,
        // whose next step can begin while the controller manager is ready but still connecting.
        let waits = component.kind.is_client()
            && self.report.get(ComponentKind::ApiServer).is_some_and(|apiserver| is_restarting(&apiserver.state))
            && (annotation(&self.ncp.metadata, names::ROTATE).is_some()
                || self.observe(index).await?.secrets_revision.as_deref() != Some(revision));
        if sleeps || waits {
            component.spec.replicas = Some(0);
            workload.stateful_set.spec.get_or_insert_default().replicas = Some(0);
        }
        self.apply(&component, workload, revision).await
    }

    async fn apply(
        &self,
        component: &Component,
        mut workload: Workload,
        secrets_revision: &str,
    ) -> Result<WorkloadState, RuntimeError> {
        let mut secrets = self.base_secrets();
        if let (ComponentKind::Scheduler, Some(own)) = (workload.kind, self.secrets.get(&SecretKind::Scheduler)) {
            // Runtimes find a volume's Secret by name, so the key does not matter.
            secrets.insert(SecretKind::ControllerManager, own.clone());
        }
        let plane = &self.plane;
        let secrets = &secrets;
        let external_etcd = self.external_etcd().is_some();
        workload.adapt_to_ca(secrets);
        if let Some(network) = &self.nodes.network {
            adapt_to_nodes(&mut workload, plane, network, self.controller.options.image_registry.as_deref());
        }
        let desired =
            DesiredWorkload { plane, component, workload: &workload, secrets, secrets_revision, external_etcd };
        bounded(self.runtime()?.ensure(&desired)).await
    }

    async fn observe(&mut self, index: usize) -> Result<WorkloadState, kube::Error> {
        let component = &self.report.components[index].component;
        if !self.plane.initialized && !has_started(component) {
            return Ok(WorkloadState::default());
        }
        let state = self.observe_role(component.kind).await;
        state.or_else(|error| {
            Ok(WorkloadState { readiness: Readiness::NotReady(self.problem_from(error)?), ..WorkloadState::default() })
        })
    }

    pub(super) async fn observe_role(&self, role: ComponentKind) -> Result<WorkloadState, RuntimeError> {
        bounded(self.runtime()?.observe(&self.plane, role)).await
    }

    pub(super) fn is_apiserver_asleep(&self) -> bool {
        let apiserver = self.report.get(ComponentKind::ApiServer).map(|report| &report.component);
        apiserver.is_some_and(|component| component.spec.replicas() == 0 && !is_paused(&component.metadata))
    }

    pub(super) fn render(&self, role: ComponentKind, spec: &ComponentSpec) -> Result<Workload, Problem> {
        let options = &self.controller.options;
        let input = RenderInput {
            plane: &self.plane,
            kind: role,
            version: spec.version().unwrap_or_default(),
            spec,
            etcd_servers: &self.external_etcd().map(etcd_servers).unwrap_or_default(),
            image_registry: options.image_registry.as_deref(),
        };
        render(&options.channels, &input)
    }

    fn external_etcd(&self) -> Option<&Component> {
        self.report.get(ComponentKind::Etcd).filter(|report| report.is_external).map(|report| &report.component)
    }

    /// Returns the positions in the report of the components that Allotment runs.
    fn managed(&self) -> Vec<usize> {
        (0..self.report.components.len()).filter(|index| self.report.components[*index].is_managed()).collect()
    }
}
