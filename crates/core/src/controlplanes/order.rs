//! The start order: the API server depends on etcd, and the controller manager and scheduler on the API server.

use allotment_api::controlplanes::{Component, ComponentKind, RuntimeKind};
use allotment_api::reasons::ControlPlaneReason as Reason;

use super::update::has_started;
use super::{Problem, Readiness, WorkloadState};

/// The component that another one depends on.
#[derive(Clone, Copy, Debug)]
pub struct Dependency<'a> {
    /// The component.
    pub component: &'a Component,
    /// Whether an external controller runs it.
    pub is_external: bool,
    /// Whether its workload is usable, even if its spec has a problem.
    pub is_serving: bool,
}

/// The effect of a dependency on a component.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The component can run.
    Open,
    /// The component keeps running and receives updates, but is not ready.
    Degraded(Problem),
    /// The component's workload must not be started or changed.
    Closed(Problem),
}

/// Decides whether a component can run. `find` looks up the control plane's other components.
pub fn decide_gate<'a>(
    runtime: RuntimeKind,
    component: &Component,
    find: impl FnOnce(ComponentKind) -> Option<Dependency<'a>>,
) -> Gate {
    let (kind, reason) = match component.kind {
        ComponentKind::Etcd => return Gate::Open,
        ComponentKind::ApiServer => (ComponentKind::Etcd, Reason::WaitingForEtcd),
        ComponentKind::ControllerManager | ComponentKind::Scheduler => {
            (ComponentKind::ApiServer, Reason::WaitingForAPIServer)
        }
    };
    let Some(Dependency { component: other, is_external, is_serving }) = find(kind) else {
        return Gate::Closed(Problem::new(reason, format!("the control plane has no {kind}; create it")));
    };
    let name = other.name();
    let waiting = |goal| Problem::new(reason, format!("waiting for {kind} {name} to {goal}"));
    if is_external && is_serving && runtime == RuntimeKind::Logical {
        let message = format!(
            "the logical runtime cannot use the external {kind} {name}; recreate the control plane on the process or \
             kubernetes runtime"
        );
        return Gate::Closed(Problem::new(Reason::RuntimeMismatch, message));
    }
    if is_external && kind == ComponentKind::Etcd && etcd_servers(other).is_empty() {
        return Gate::Closed(waiting("report status.addresses"));
    }
    match (is_serving, has_started(component)) {
        (true, _) => Gate::Open,
        (false, true) => Gate::Degraded(waiting("become ready")),
        (false, false) => Gate::Closed(waiting("become ready")),
    }
}

/// Returns whether the only API server is starting or being replaced.
///
/// A controller manager must not start meanwhile. It would exit after ten seconds and then wait for its backoff.
pub fn is_restarting(apiserver: &WorkloadState) -> bool {
    apiserver.readiness != Readiness::Stopped && apiserver.secrets_revision.is_none() && apiserver.members.len() <= 1
}

/// Returns the client URLs that a NestedEtcd reports. They are sorted, so that their order cannot cause a restart.
pub fn etcd_servers(etcd: &Component) -> Vec<String> {
    let addresses = etcd.status.iter().flat_map(|status| &status.addresses);
    let mut urls: Vec<String> = addresses.filter_map(|address| address.url()).collect();
    urls.sort();
    urls
}
