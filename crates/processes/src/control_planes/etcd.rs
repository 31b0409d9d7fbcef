//! Runs a control plane's etcd: bootstrap, rolling updates, membership changes, and reports of lost or full storage.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use allotment_api::controlplanes::ComponentKind::{ApiServer, Etcd};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_controllers::runtimes::etcd::{EtcdClient, ListedMember};
use allotment_core::controlplanes::membership::{Health, Member, MembershipStep, Role, decide_membership};
use allotment_core::controlplanes::{ControlPlane, Problem, Readiness, WorkloadState};
use allotment_machinery::printable;
use allotment_system::files::write_private;
use anyhow::{Context as _, Result, ensure};
use futures::future::{join_all, try_join_all};
use tokio::time::Instant;
use tracing::{debug, info};

use super::directory::{self, MemberId};
use super::launch::{Launch, Template};
use super::members::Members;
use super::ports::Ports;
use super::storage::{StorageMonitor, connect, members_with_data};
use super::supervisor::MemberState;

/// The interval between membership steps. Etcd refuses changes for about 5 s after the previous one.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_millis(500);
/// The interval between reconciles while etcd is not ready, or waits to restart.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The interval between reconciles of a ready etcd. They repair the control plane's files.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);
/// The longest time for which a restart of etcd waits for the API server to stop.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of members that an API server must know. The largest cluster tolerates two failures.
const REDUNDANT_SERVERS: usize = 3;

/// The cached facts about one etcd cluster. They are rebuilt from etcd after a restart.
#[derive(Default)]
pub(super) struct EtcdCluster {
    /// The members, if etcd has confirmed them, and no change or restart has happened since.
    settled: Option<Vec<MemberId>>,
    /// The members' restart counts at the previous reconcile, which may have missed a short outage.
    restart_counts: Vec<i32>,
    storage: Option<StorageMonitor>,
    /// The Secrets revision of the API server that a restart waits for, and the start of that wait.
    draining: Option<(String, Instant)>,
}

impl EtcdCluster {
    /// Takes the next step towards `replicas` members, which is at least 1.
    pub(super) async fn ensure(
        &mut self,
        members: &Members,
        template: &Template<'_>,
        replicas: u32,
    ) -> Result<WorkloadState> {
        let plane = template.plane;
        let stored = members_with_data(&members.dir)?;
        if stored.is_empty() && !plane.initialized {
            let id = MemberId::etcd(0);
            let peer_args = peer_args(template.ports, [0], "new");
            members.set_desired(id, Some(Launch { spec: template.spec(id), peer_args, needs_data: false }))?;
        }
        let mut outdated = None;
        if stored.len() > 1 || !self.awaits_apiserver(members, template) {
            outdated = update_members(members, template, &stored)?;
        }

        let wanted: Vec<_> = (0..replicas).map(MemberId::etcd).collect();
        let active = members.active(Etcd);
        let restart_counts: Vec<_> = active.iter().map(|(_, state)| state.restart_count).collect();
        let has_restarted = restart_counts != self.restart_counts || active.iter().any(|(_, it)| !it.is_ready());
        self.restart_counts = restart_counts;
        let mut split = None;
        if has_restarted || stored != wanted || self.settled.as_ref() != Some(&wanted) {
            self.settled = None;
            match step_membership(members, template, replicas).await {
                Ok(is_done) => self.settled = (is_done && stored == wanted).then_some(wanted),
                Err(error) => {
                    debug!(control_plane = %plane.key(), "etcd membership is unchanged: {error:#}");
                    split = error.downcast::<Problem>().ok();
                }
            }
        }

        let mut state = self.observe(members, plane)?;
        let running = members.active(Etcd).into_iter();
        let running = running.filter_map(|(id, state)| Some((state.running?, template.ports.client_url(id.ordinal))));
        match &self.storage {
            Some(storage) => storage.update(stored, running.collect()),
            None => self.storage = Some(StorageMonitor::start(members, stored, running.collect())),
        }
        if state.readiness == Readiness::Ready && self.draining.is_none() {
            state.recheck_after = Some(RESYNC_INTERVAL);
        }
        // The member that held up the update can have become ready since.
        if let Some(id) = outdated.filter(|_| state.readiness == Readiness::Ready) {
            state.readiness = Readiness::NotReady(Problem::new(Reason::Starting, format!("{id} is about to restart")));
            state.recheck_after = Some(MEMBERSHIP_INTERVAL);
        }
        if self.settled.is_none() && state.data_loss.is_none() {
            state.recheck_after = Some(MEMBERSHIP_INTERVAL);
            if let Some(problem) = split {
                state.readiness = Readiness::NotReady(problem);
            } else if state.readiness == Readiness::Ready {
                let message = format!("etcd is scaling to {}", printable::counted(replicas as usize, "member"));
                state.readiness = Readiness::NotReady(Problem::new(Reason::Starting, message));
            }
        }
        Ok(state)
    }

    /// Stops the storage checks, which can change etcd, until the next call of [`Self::ensure`].
    pub(super) fn pause(&self) {
        if let Some(storage) = &self.storage {
            storage.pause();
        }
    }

    pub(super) fn observe(&self, members: &Members, plane: &ControlPlane) -> Result<WorkloadState> {
        let mut state = members.observe(plane, Etcd);
        state.recheck_after = Some(RETRY_INTERVAL);
        let stored = members_with_data(&members.dir)?;
        // A member that lost its data during sleep has no launch.
        let voters = read_voters(&members.dir)?;
        let needs_data = |id| members.state(id).desired.is_some_and(|launch| launch.needs_data);
        let expected = MemberId::all(Etcd).filter(|id| voters.contains(&id.ordinal) || needs_data(*id));
        let lost = expected.filter(|id| !stored.contains(id)).count();
        // Without a majority, the survivors may lack acknowledged writes and cannot replace the others.
        if plane.initialized && lost >= stored.len() {
            let message = format!(
                "{} etcd members have lost their data in {}; stop the platform and put that whole directory back, \
                 because it also holds the volumes of any local nodes, or run `allot controlplane restore BACKUP`",
                if stored.is_empty() { "all" } else { "too many" },
                members.dir.display(),
            );
            state.readiness = Readiness::NotReady(Problem::new(Reason::DataLoss, &message));
            state.data_loss = Some(message);
        }
        state.quota_exceeded = self.storage.as_ref().is_some_and(StorageMonitor::is_full).then(|| {
            "etcd has used 95% or more of its quota; delete objects, or raise --quota-backend-bytes in the \
             NestedEtcd's spec.patches"
                .to_owned()
        });
        Ok(state)
    }

    /// Returns whether a ready API server must restart, because it knows too few members to survive their failure.
    pub(super) fn has_outgrown(&self, apiserver: &MemberState) -> bool {
        let known = apiserver.running_peer_args.first().map(|flag| flag.split(',').count());
        let sizes = known.zip(self.settled.as_ref().map(Vec::len));
        apiserver.is_ready() && sizes.is_some_and(|(known, size)| known < size.min(REDUNDANT_SERVERS))
    }

    /// Returns whether a restart for a new CA should wait for the API server, which restarts for the same reason.
    ///
    /// Stopped together, etcd waits for the API server's watches to end, and the API server waits for etcd.
    fn awaits_apiserver(&mut self, members: &Members, template: &Template<'_>) -> bool {
        let etcd = members.state(MemberId::etcd(0));
        let is_outdated =
            etcd.is_ready() && etcd.running.is_some_and(|it| it.secrets_revision != template.secrets_revision);
        let apiserver = members.state(MemberId::first(ApiServer)).running;
        let Some(current) = apiserver.filter(|_| is_outdated).map(|spec| spec.secrets_revision) else {
            self.draining = None;
            return false;
        };
        let (old, since) = self.draining.get_or_insert_with(|| (current.clone(), Instant::now()));
        *old == current && since.elapsed() < DRAIN_TIMEOUT
    }
}

/// Returns the API server's `--etcd-servers` flag. It always names the first member, which survives every scale-down.
pub(super) fn servers_flag(dir: &Path, ports: Ports) -> Result<String> {
    let others = members_with_data(dir)?.into_iter().map(|id| id.ordinal).filter(|ordinal| *ordinal != 0);
    let urls: Vec<_> = [0].into_iter().chain(others).map(|ordinal| ports.client_url(ordinal)).collect();
    Ok(format!("--etcd-servers={}", urls.join(",")))
}

/// Asks a ready member whether the data belongs to `allot apiserver`. Returns `None` if no member responds.
pub(super) async fn has_substitute_data(members: &Members, ports: Ports) -> Option<bool> {
    let (id, state) = members.active(Etcd).into_iter().find(|(_, state)| state.ready)?;
    let client = connect(&members.dir, &state.running?, &ports.client_url(id.ordinal)).ok()?;
    client.has_substitute_data().await.ok()
}

/// Returns the recorded voting members. A missing or damaged record is empty until etcd lists them again.
fn read_voters(dir: &Path) -> Result<BTreeSet<u32>> {
    let path = dir.join(directory::VOTERS);
    let record = directory::if_exists(fs::read(&path)).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(record.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default())
}

fn record_voters(dir: &Path, listed: &[Member]) -> Result<()> {
    let voters: BTreeSet<_> = listed.iter().filter(|it| it.role != Role::Learner).map(|it| it.ordinal).collect();
    if voters != read_voters(dir)? {
        write_private(&dir.join(directory::VOTERS), &serde_json::to_vec(&voters)?)?;
    }
    Ok(())
}

/// Runs every member that has data. A ready member is replaced only while all others are ready.
///
/// Returns the first member that must wait for that.
fn update_members(members: &Members, template: &Template<'_>, stored: &[MemberId]) -> Result<Option<MemberId>> {
    let mut outdated = None;
    for &id in stored {
        let state = members.state(id);
        let is_needed = state.is_ready() && members.active(Etcd).iter().any(|(_, other)| !other.is_ready());
        let spec = state.running.filter(|_| is_needed).unwrap_or_else(|| template.spec(id));
        outdated = outdated.or((spec != template.spec(id)).then_some(id));
        // Etcd ignores these flags when it has data, and cannot create a cluster from them when it has none.
        let peer_args = peer_args(template.ports, [id.ordinal], "existing");
        members.set_desired(id, Some(Launch { spec, peer_args, needs_data: true }))?;
    }
    Ok(outdated)
}

/// Matches the processes to etcd's member list, and makes one change to the list. Returns whether none is needed.
async fn step_membership(members: &Members, template: &Template<'_>, replicas: u32) -> Result<bool> {
    let ports = template.ports;
    let listed = list_members(members, template).await?;
    // Members are removed one at a time, so a list that lacks several comes from a member that has split off.
    let stored = members_with_data(&members.dir)?;
    if stored.iter().filter(|id| listed.iter().all(|member| member.ordinal != id.ordinal)).count() > 1 {
        return Err(split_problem(&members.dir).into());
    }
    record_voters(&members.dir, &listed)?;
    for id in MemberId::all(Etcd) {
        match listed.iter().find(|member| member.ordinal == id.ordinal) {
            None => {
                // The data goes first, or the next reconcile would start the member again.
                directory::remove(&members.dir.join(id.data_dir()))?;
                members.set_desired(id, None)?;
                ensure!(members.state(id).is_stopped(), "{id} is stopping");
            }
            Some(Member { role: Role::Learner, health: Health::Unhealthy, .. }) if !id.has_data(&members.dir)? => {
                let peer_args = peer_args(ports, listed.iter().map(|member| member.ordinal), "existing");
                members.set_desired(id, Some(Launch { spec: template.spec(id), peer_args, needs_data: false }))?;
            }
            Some(_) => {}
        }
    }
    let step = decide_membership(replicas, &listed);
    if matches!(step, MembershipStep::Done | MembershipStep::WaitFor(_)) {
        return Ok(step == MembershipStep::Done);
    }
    let leader = listed.iter().find(|member| member.role == Role::Leader).context("there is no leader")?;
    let client = connect(&members.dir, &template.spec(MemberId::etcd(0)), &ports.client_url(leader.ordinal))?;
    client.apply(step, |ordinal| ports.peer_url(ordinal)).await?;
    info!(control_plane = %template.plane.key(), ?step, "changed the etcd membership");
    (members.on_change)();
    Ok(false)
}

/// Returns the member list as a quorum confirms it, with each member's health.
async fn list_members(members: &Members, template: &Template<'_>) -> Result<Vec<Member>> {
    let ports = template.ports;
    let spec = template.spec(MemberId::etcd(0));
    let client = |id: MemberId| connect(&members.dir, &spec, &ports.client_url(id.ordinal));
    let ready = MemberId::all(Etcd).filter(|id| members.state(*id).ready).map(client).collect::<Result<Vec<_>>>()?;
    let responses = join_all(ready.iter().map(EtcdClient::members)).await;
    let mut lists = responses.into_iter().flatten();
    let listed = lists.next().context("no member is ready and has a quorum")?;
    let ids = |list: &[ListedMember]| list.iter().map(|member| member.id).collect::<BTreeSet<_>>();
    if lists.any(|other| ids(&other) != ids(&listed)) {
        return Err(split_problem(&members.dir).into());
    }
    try_join_all(listed.into_iter().map(|entry| async move {
        let id = MemberId::all(Etcd).find(|id| entry.peer_urls.contains(&ports.peer_url(id.ordinal)));
        let id = id.with_context(|| format!("the member at {:?} is unknown", entry.peer_urls))?;
        // A learner may fail its readiness probe until it is promoted.
        let state = members.state(id);
        let responds = if entry.is_learner { state.running.is_some() } else { state.is_ready() };
        let status = if responds { client(id)?.status().await.ok() } else { None };
        anyhow::Ok(entry.observe(id.ordinal, status.as_ref(), id.has_data(&members.dir)?))
    }))
    .await
}

fn split_problem(dir: &Path) -> Problem {
    let message = format!(
        "the etcd members in {} belong to different clusters; run `allot controlplane restore BACKUP --force`",
        dir.join(directory::DATA).display()
    );
    Problem::new(Reason::RuntimeFailed, message)
}

fn peer_args(ports: Ports, ordinals: impl IntoIterator<Item = u32>, state: &str) -> Vec<String> {
    let peer = |ordinal| format!("{}={}", MemberId::etcd(ordinal), ports.peer_url(ordinal));
    let peers: Vec<_> = ordinals.into_iter().map(peer).collect();
    vec![format!("--initial-cluster={}", peers.join(",")), format!("--initial-cluster-state={state}")]
}
