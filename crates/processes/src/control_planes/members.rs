//! The members of one control plane, and the workload state that they add up to.

use std::collections::BTreeMap;
use std::path::PathBuf;

use allotment_api::controlplanes::{ComponentKind, EtcdAddress, Member};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::{ControlPlane, Problem, Readiness, WorkloadState};
use anyhow::Result;

use super::directory::MemberId;
use super::launch::{LOOPBACK, Launch};
use super::substitute;
use super::supervisor::{MemberState, OnChange, Supervisor};

/// The supervisors of one control plane.
pub(super) struct Members {
    pub(super) dir: PathBuf,
    pub(super) on_change: OnChange,
    supervisors: BTreeMap<MemberId, Supervisor>,
}

impl Members {
    pub(super) fn new(dir: PathBuf, on_change: OnChange) -> Self {
        Members { dir, on_change, supervisors: BTreeMap::new() }
    }

    /// Starts the missing supervisors, which adopt the processes that are running.
    pub(super) fn adopt(&mut self) -> Result<()> {
        for id in ComponentKind::ALL.into_iter().flat_map(MemberId::with_sidecars) {
            if self.supervisors.get(&id).is_none_or(Supervisor::has_panicked) {
                self.supervisors.insert(id, Supervisor::start(self.dir.clone(), id, self.on_change.clone())?);
            }
        }
        Ok(())
    }

    pub(super) fn state(&self, id: MemberId) -> MemberState {
        self.supervisors.get(&id).map(Supervisor::state).unwrap_or_default()
    }

    /// Returns the members of a component that run or should run.
    pub(super) fn active(&self, kind: ComponentKind) -> Vec<(MemberId, MemberState)> {
        MemberId::all(kind).map(|id| (id, self.state(id))).filter(|(_, state)| !state.is_stopped()).collect()
    }

    pub(super) fn set_desired(&self, id: MemberId, launch: Option<Launch>) -> Result<()> {
        self.supervisors.get(&id).map_or(Ok(()), |supervisor| supervisor.set_desired(launch))
    }

    /// Begins to stop a component. Returns whether it has stopped.
    pub(super) fn stop(&self, kind: ComponentKind) -> Result<bool> {
        MemberId::with_sidecars(kind).try_for_each(|id| self.set_desired(id, None))?;
        Ok(MemberId::with_sidecars(kind).all(|id| self.state(id).is_stopped()))
    }

    /// Stops the next component in reverse start order. Returns whether all have stopped.
    pub(super) fn stop_in_order(&self) -> Result<bool> {
        for kind in ComponentKind::ALL.into_iter().rev() {
            if !self.stop(kind)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn observe(&self, plane: &ControlPlane, kind: ComponentKind) -> WorkloadState {
        let members = self.active(kind);
        let states = || members.iter().map(|(_, state)| state);
        let readiness = match members.iter().filter(|(_, it)| !it.is_ready()).min_by_key(|(_, it)| it.problem.is_none())
        {
            _ if members.is_empty() => return WorkloadState::default(),
            None => Readiness::Ready,
            Some((id, state)) => Readiness::NotReady(state.problem.clone().unwrap_or_else(|| {
                let activity = if state.desired.is_some() { "starting" } else { "stopping" };
                Problem::new(Reason::Starting, format!("{id} is {activity}"))
            })),
        };
        // Rollouts go up the ordinals, so the last member keeps the old version until the end.
        let version = states().rev().find_map(|state| state.version.clone());
        let mut revisions: Vec<_> = states().filter_map(|it| Some(&it.running.as_ref()?.secrets_revision)).collect();
        revisions.dedup();
        let member = |(id, state): &(MemberId, MemberState)| Member {
            name: format!("{}-{id}", plane.cluster_name),
            restart_count: state.restart_count,
            last_exit: state.last_exit.clone(),
        };
        let address = |state: &MemberState| {
            let port = state.desired_spec().filter(|_| kind == ComponentKind::Etcd)?.ports.start.into();
            Some(EtcdAddress { ip: Some(LOOPBACK.to_owned()), hostname: None, port })
        };
        let is_substitute =
            states().filter_map(|it| it.running.as_ref().or(it.desired_spec())).any(|it| it.is_substitute);
        let upstream = version.as_ref().map(|version| format!("{} {version}", kind.program()));
        let limits_error = states().find_map(|state| state.limits_error.as_ref());
        WorkloadState {
            secrets_revision: (readiness == Readiness::Ready && revisions.len() == 1).then(|| revisions[0].clone()),
            readiness,
            program: is_substitute.then(|| substitute::name(kind)).or(upstream),
            version,
            members: members.iter().map(member).collect(),
            addresses: states().filter_map(address).collect(),
            not_applied: limits_error.iter().map(|error| format!("spec.resources.limits: {error}")).collect(),
            ..WorkloadState::default()
        }
    }
}
