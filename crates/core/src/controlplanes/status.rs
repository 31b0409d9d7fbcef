//! Computes the status of components and control planes. The old status contributes only transition times.

use allotment_api::controlplanes::{
    CommonStatus, Component, ComponentKind, ComponentStatus, ComponentSummary, Initialization, NestedControlPlane,
    NestedControlPlaneStatus, RuntimeKind,
};
use allotment_api::reasons::{ConditionType, ControlPlanePhase as Phase, ControlPlaneReason as Reason};
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use k8s_openapi::jiff::Timestamp;

use super::ignored::not_applied_message;
use super::order::Dependency;
use super::ownership::is_paused;
use super::update::{UpdatePlan, applied_spec, has_started, parse, reached_version};
use super::{BUILT_IN_VERSION, ControlPlane, Problem, Readiness, Workload, WorkloadState};
use crate::conditions::{self, DesiredCondition};

/// The conditions that a control plane repeats from its components.
const INHERITED: [ConditionType; 5] = [
    ConditionType::DataLoss,
    ConditionType::QuotaExceeded,
    ConditionType::UpdateBlocked,
    ConditionType::UpdateAvailable,
    ConditionType::NotApplied,
];

/// A component and what one reconcile has found out about it.
#[derive(Clone, Debug)]
pub struct ComponentReport {
    /// The component.
    pub component: Component,
    /// Whether an external controller runs it. The remaining fields are then empty.
    pub is_external: bool,
    /// What it should run.
    pub update: UpdatePlan,
    /// What the runtime reports.
    pub state: WorkloadState,
    /// The reason why its workload could not be applied.
    pub problem: Option<Problem>,
    /// The dependency that it waits for.
    pub waiting: Option<Problem>,
}

/// What one reconcile has found out about a control plane.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The components, in start order.
    pub components: Vec<ComponentReport>,
    /// A problem of the control plane itself. It is set whenever a component is missing.
    pub problem: Option<Problem>,
    /// An explanation, if a CA Secret was deleted.
    pub ca_missing: Option<String>,
}

impl ComponentReport {
    /// Creates a report without findings.
    pub fn new(component: Component, is_external: bool) -> Self {
        let (update, state) = Default::default();
        ComponentReport { component, is_external, update, state, problem: None, waiting: None }
    }

    /// Returns the component's kind.
    pub fn kind(&self) -> ComponentKind {
        self.component.kind
    }

    /// Returns whether Allotment should run the component.
    pub fn is_managed(&self) -> bool {
        !self.is_external && self.component.metadata.deletion_timestamp.is_none()
    }

    /// Returns the component as the dependency of the next one.
    pub fn as_dependency(&self) -> Dependency<'_> {
        Dependency { component: &self.component, is_external: self.is_external, is_serving: self.is_serving() }
    }

    /// Returns the status of an in-tree component. `plane` is `None` if no control plane owns it.
    pub fn status(&self, plane: Option<&ControlPlane>, now: Timestamp) -> ComponentStatus {
        let ComponentReport { component, update, state, .. } = self;
        let problem = self.not_ready();
        let initialized = plane.is_some_and(|plane| plane.initialized);
        let phase = phase(problem.as_ref(), plane.is_some() && has_started(component), initialized);
        let is_built_in = plane.is_some_and(|plane| plane.runtime == RuntimeKind::Logical);
        let success = if is_built_in { "built into Allotment's API server" } else { "the workload passes its probes" };
        // The other built-in components have the Kubernetes version that the control plane serves.
        let has_version = !is_built_in || component.kind != ComponentKind::Etcd;
        let version = state.version.as_deref().map(|version| if has_version { version } else { BUILT_IN_VERSION });
        let mut available = None;
        if has_version && let Some(head) = &update.available {
            let channel = component.spec.channel();
            available = Some(format!("channel {channel} has version {head}; set spec.version to update"));
        }
        let mut not_applied = None;
        if let Some(plane) = plane
            && !state.not_applied.is_empty()
        {
            not_applied = Some(not_applied_message(plane.runtime, &state.not_applied.join("; ")));
        }
        let blocked = update.blocked.clone();
        let conditions = [
            Some(readiness(ConditionType::Ready, problem, success)),
            while_true(ConditionType::DataLoss, Reason::DataLoss, state.data_loss.clone()),
            while_true(ConditionType::QuotaExceeded, Reason::QuotaExceeded, state.quota_exceeded.clone()),
            blocked.and_then(|blocked| while_true(ConditionType::UpdateBlocked, blocked.reason, Some(blocked.message))),
            while_true(ConditionType::UpdateAvailable, Reason::NewChannelHead, available),
            while_true(ConditionType::NotApplied, Reason::UnsupportedByRuntime, not_applied),
        ];
        let common = common(&component.metadata, self.conditions(), phase, conditions.into_iter().flatten(), now);
        let is_apiserver = component.kind == ComponentKind::ApiServer;
        ComponentStatus {
            common: CommonStatus { version: version.map(str::to_owned), members: state.members.clone(), ..common },
            addresses: state.addresses.clone(),
            apiserver_service: if is_apiserver { plane.map(service_reference) } else { None },
        }
    }

    /// Returns a problem that needs attention and that the stored status does not show yet.
    pub fn new_error(&self) -> Option<Problem> {
        let Problem { reason, message } = self.not_ready().filter(|problem| is_error(problem.reason))?;
        let is_known = self.conditions().iter().any(|condition| condition.reason == reason.as_str());
        (!is_known).then(|| Problem::new(reason, self.describe(&message)))
    }

    fn is_serving(&self) -> bool {
        if self.is_external {
            return self.component.is_ready();
        }
        self.state.readiness == Readiness::Ready && self.waiting.is_none()
    }

    fn is_sleeping(&self) -> bool {
        self.not_ready().is_some_and(|problem| problem.reason == Reason::Sleeping)
    }

    /// Returns the most useful reason why the component is not ready: what a user must fix comes first.
    pub(super) fn not_ready(&self) -> Option<Problem> {
        let paused_spec = is_paused(&self.component.metadata).then(|| applied_spec(&self.component)).flatten();
        let is_asleep = paused_spec.as_ref().unwrap_or(&self.component.spec).replicas() == 0;
        let sleeping = || Problem::new(Reason::Sleeping, "spec.replicas is 0; set it to 1 to wake the component");
        if self.is_external {
            let waiting = Problem::new(Reason::Starting, "waiting for its external controller to set status.ready");
            return (!self.is_serving()).then(|| if is_asleep { sleeping() } else { waiting });
        }
        if self.component.metadata.deletion_timestamp.is_some() {
            let message = self.problem.as_ref().map_or("the component is being deleted", |problem| &problem.message);
            return Some(Problem::new(Reason::Deleting, message));
        }
        let problem = self.update.problem.clone().or_else(|| self.problem.clone());
        problem.or_else(|| match &self.state.readiness {
            Readiness::Stopped if is_asleep => Some(sleeping()),
            _ if is_asleep => Some(Problem::new(Reason::Starting, "spec.replicas is 0, and the workload is stopping")),
            _ if self.waiting.is_some() => self.waiting.clone(),
            Readiness::Ready => None,
            Readiness::NotReady(problem) => Some(problem.clone()),
            Readiness::Stopped => Some(Problem::new(Reason::Starting, "the workload has not started yet")),
        })
    }

    fn conditions(&self) -> &[Condition] {
        self.component.status.as_ref().map_or(&[], |status| &status.common.conditions)
    }

    fn version(&self) -> Option<String> {
        self.component.status.as_ref()?.common.version.clone()
    }

    fn describe(&self, message: &str) -> String {
        format!("{} {}: {message}", self.kind(), self.component.name())
    }
}

impl Report {
    /// Returns the report of one component.
    pub fn get(&self, role: ComponentKind) -> Option<&ComponentReport> {
        self.components.iter().find(|report| report.kind() == role)
    }

    /// Returns the component that limits the version of `kind` most, with its version.
    pub fn peer(&self, kind: ComponentKind) -> Option<(ComponentKind, &str)> {
        let peers = self.components.iter().filter(|peer| match kind {
            ComponentKind::Etcd => false,
            // A sleeping client cannot reach a new version, so it must not hold back the API server.
            ComponentKind::ApiServer => peer.kind().is_client() && peer.component.spec.replicas() > 0,
            ComponentKind::ControllerManager | ComponentKind::Scheduler => peer.kind() == ComponentKind::ApiServer,
        });
        let versions = peers.filter_map(|peer| {
            let version = reached_version(&peer.component).or_else(|| peer.update.target.as_ref()?.0.version())?;
            Some((peer.kind(), version))
        });
        versions.min_by_key(|(_, version)| parse(version))
    }

    /// Returns the planned workload of a component.
    pub fn workload(&self, role: ComponentKind) -> Option<&Workload> {
        self.get(role)?.update.target.as_ref().map(|(_, workload)| workload)
    }

    /// Returns the version of the API server's planned template, or the one that an external API server reports.
    pub fn apiserver_version(&self) -> Option<&str> {
        let planned = self.workload(ComponentKind::ApiServer).map(|workload| workload.version.as_str());
        planned
            .or_else(|| Some(reached_version(&self.get(ComponentKind::ApiServer)?.component)?.trim_start_matches('v')))
    }

    /// Returns whether the first start is complete. A sleeping controller manager does not delay this, because the
    /// control plane stores data without it.
    pub fn is_initialized(&self) -> bool {
        ComponentKind::REFERENCED.into_iter().all(|kind| {
            let may_sleep = kind == ComponentKind::ControllerManager;
            self.get(kind).is_some_and(|report| report.is_serving() || (may_sleep && report.is_sleeping()))
        })
    }

    /// Returns the status of the control plane. The statuses of its components must be up to date.
    pub fn status(&self, ncp: &NestedControlPlane, now: Timestamp) -> NestedControlPlaneStatus {
        let problem = self.not_ready();
        let initialized = ncp.is_initialized();
        let started = self.components.iter().any(|report| has_started(&report.component));
        let phase = phase(problem.as_ref(), initialized || (started && self.problem.is_none()), initialized);
        let apiserver = self.get(ComponentKind::ApiServer);
        let is_serving = apiserver.is_some_and(ComponentReport::is_serving);
        let unavailable = if is_serving { None } else { problem.clone() };
        let own = [
            Some(readiness(ConditionType::Ready, problem, "all components are ready")),
            Some(readiness(ConditionType::Available, unavailable, "the API server responds")),
            while_true(ConditionType::CAMissing, Reason::CAMissing, self.ca_missing.clone()),
        ];
        let conditions = own.into_iter().chain(INHERITED.map(|kind| self.inherit(kind))).flatten();
        let old = ncp.status.as_ref().map_or(&[][..], |status| &status.common.conditions);
        let mut common = common(&ncp.metadata, old, phase, conditions, now);
        common.version = apiserver.and_then(ComponentReport::version);
        let mut components = Vec::new();
        for report in &self.components {
            let error = report.not_ready().filter(|problem| is_error(problem.reason));
            common.errors.extend(error.map(|problem| report.describe(&problem.message)));
            common.members.extend(report.state.members.iter().cloned());
            components.push(ComponentSummary {
                kind: report.kind().to_string(),
                name: report.component.name().to_owned(),
                version: report.version(),
                program: report.state.program.clone(),
            });
        }
        let initialization = Some(Initialization { control_plane_initialized: initialized });
        NestedControlPlaneStatus {
            common,
            initialized,
            initialization,
            external_managed_control_plane: true,
            components,
        }
    }

    fn not_ready(&self) -> Option<Problem> {
        self.problem.clone().or_else(|| {
            let problems = self.components.iter().filter_map(|report| Some((report, report.not_ready()?)));
            let (report, problem) =
                problems.min_by_key(|(_, problem)| (problem.reason != Reason::Sleeping, !is_error(problem.reason)))?;
            let reason = if report.is_sleeping() { Reason::ComponentSleeping } else { Reason::ComponentsNotReady };
            Some(Problem::new(reason, report.describe(&problem.message)))
        })
    }

    /// Combines the components' conditions of one type.
    fn inherit(&self, kind: ConditionType) -> Option<DesiredCondition> {
        let found = self.components.iter().filter_map(|report| {
            let condition = conditions::find(report.conditions(), kind).filter(|found| found.status == "True")?;
            Some((Reason::from_text(&condition.reason)?, report.describe(&condition.message)))
        });
        let (reasons, messages): (Vec<_>, Vec<_>) = found.unzip();
        while_true(kind, *reasons.first()?, Some(messages.join(". ")))
    }
}

/// Adds the `Paused` condition and leaves the rest of the status as it is.
pub fn mark_paused(status: &mut CommonStatus, generation: Option<i64>, message: &str, now: Timestamp) {
    let paused = DesiredCondition::new(ConditionType::Paused, true, Reason::Paused.as_str(), message);
    let paused = paused.to_condition(&status.conditions, generation, now);
    conditions::set(&mut status.conditions, paused);
    status.ready.get_or_insert(false);
    status.healthy.get_or_insert(false);
}

/// Returns whether a reason needs attention, as opposed to describing progress or a user's choice.
pub fn is_error(reason: Reason) -> bool {
    !is_progress(reason)
        && !matches!(
            reason,
            Reason::Ready
                | Reason::Sleeping
                | Reason::ComponentSleeping
                | Reason::Paused
                | Reason::NewChannelHead
                | Reason::UnsupportedByRuntime
        )
}

/// Returns the conditions in `new` that deserve an Event, because their reason is new and is not routine progress.
pub fn transitions<'a>(old: &[Condition], new: &'a [Condition]) -> Vec<(Reason, &'a str)> {
    new.iter()
        .filter(|new| new.type_ != ConditionType::Available.as_str())
        .filter(|new| !old.iter().any(|old| old.type_ == new.type_ && old.reason == new.reason))
        .filter_map(|new| Some((Reason::from_text(&new.reason)?, new.message.as_str())))
        .filter(|(reason, _)| !is_progress(*reason))
        .collect()
}

fn is_progress(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::RefNotFound
            | Reason::ComponentsNotReady
            | Reason::WaitingForControlPlane
            | Reason::WaitingForEtcd
            | Reason::WaitingForAPIServer
            | Reason::Starting
            | Reason::Deleting
    )
}

fn phase(problem: Option<&Problem>, started: bool, initialized: bool) -> Phase {
    match problem.map(|problem| problem.reason) {
        None => Phase::Ready,
        Some(Reason::Deleting) => Phase::Deleting,
        Some(Reason::Sleeping | Reason::ComponentSleeping) => Phase::Sleeping,
        Some(_) if !started => Phase::Pending,
        Some(_) if initialized => Phase::NotReady,
        Some(_) => Phase::Provisioning,
    }
}

fn common(
    metadata: &ObjectMeta,
    old: &[Condition],
    phase: Phase,
    conditions: impl Iterator<Item = DesiredCondition>,
    now: Timestamp,
) -> CommonStatus {
    let conditions: Vec<_> = conditions.map(|desired| desired.to_condition(old, metadata.generation, now)).collect();
    let errors = conditions.iter().filter(|condition| Reason::from_text(&condition.reason).is_some_and(is_error));
    let mut errors: Vec<_> = errors.map(|condition| condition.message.clone()).collect();
    errors.dedup();
    CommonStatus {
        ready: Some(phase == Phase::Ready),
        healthy: Some(phase == Phase::Ready),
        phase: Some(phase.to_string()),
        errors,
        observed_generation: metadata.generation,
        conditions,
        ..CommonStatus::default()
    }
}

fn readiness(kind: ConditionType, problem: Option<Problem>, success: &str) -> DesiredCondition {
    match problem {
        Some(problem) => DesiredCondition::new(kind, false, problem.reason.as_str(), problem.message),
        None => DesiredCondition::new(kind, true, Reason::Ready.as_str(), success),
    }
}

/// Returns a condition that is present only while there is a message.
fn while_true(kind: ConditionType, reason: Reason, message: Option<String>) -> Option<DesiredCondition> {
    Some(DesiredCondition::new(kind, true, reason.as_str(), message?))
}

fn service_reference(plane: &ControlPlane) -> ObjectReference {
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Service".to_owned()),
        name: Some(plane.workload_name(ComponentKind::ApiServer)),
        namespace: Some(plane.namespace.clone()),
        ..ObjectReference::default()
    }
}
