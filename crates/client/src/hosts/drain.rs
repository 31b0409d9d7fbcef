//! Cordons a host, and moves its clusters and the data of its snapshots to other hosts.

use std::time::Duration;

use allotment_api::hosts::{HostConfig, HostDrain};
use allotment_api::requests::{Cluster, ClusterSnapshot};
use allotment_core::snapshots::volumes::DataIndex;
use allotment_core::write::ObjectKey;
use allotment_lifecycle::{MoveStatus, Record, Whereabouts};
use allotment_machinery::text::join_truncated;
use allotment_system::duration;
use allotment_system::progress::Progress;
use anyhow::{bail, ensure};
use kube::api::{Patch, PatchParams, ValidationDirective};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{MAX_LISTED_CLUSTERS, failed};
use crate::calls::listing;
use crate::calls::scope::Scope;
use crate::clusters::moves::new_request_time;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time in which the platform replaces the obstacles that it has recorded for earlier settings.
const SETTLE_TIME: Duration = Duration::from_secs(2);
/// Maximum number of clusters and snapshots whose progress is shown at a time.
const MAX_SHOWN_TRANSFERS: usize = 6;

/// A cluster or a snapshot, as a drain sees it.
struct Resident {
    uid: Option<String>,
    title: String,
    /// The host that has it, or gets it. A snapshot without data has none.
    host: Option<String>,
    /// Whether the drained host still has any of it.
    is_on_host: bool,
    is_damaged: bool,
    is_copying: bool,
    obstacle: Option<String>,
    progress: Option<String>,
    /// The text to show without an obstacle or progress.
    default_state: &'static str,
}

/// Stops or resumes the scheduling of new clusters. Resuming also ends a drain.
pub async fn set_cordoned(scope: &Scope, name: &str, is_cordoned: bool) -> anyhow::Result<()> {
    let spec = if is_cordoned { json!({"cordoned": true}) } else { json!({"cordoned": null, "drain": null}) };
    patch(scope, name, spec).await.map(drop)
}

/// Starts a drain. With volumes, it also repeats the transfers that have failed.
pub async fn start_drain(scope: &Scope, name: &str, drain: &HostDrain) -> anyhow::Result<()> {
    let hosts = Api::<HostConfig>::all(scope.platform.client.clone());
    if let Some(to) = &drain.to {
        let found = hosts.get_opt(to).await.map_err(|error| failed(to, &error))?;
        ensure!(found.is_some(), "host {to} does not exist; see `allot get hosts`");
    }
    let mut requested_at = None;
    if drain.with_volumes {
        let previous = hosts.get(name).await.map_err(|error| failed(name, &error))?.spec.drain;
        requested_at = Some(new_request_time(previous.and_then(|drain| drain.requested_at).as_ref()));
    }
    let settings = json!({
        "to": drain.to,
        "acceptEmptyVolumes": drain.accept_empty_volumes,
        "hostIsLost": drain.host_is_lost,
        // An earlier platform rejects these fields, but not their removal.
        "acceptOlderVolumes": drain.accept_older_volumes.then_some(true),
        "withVolumes": drain.with_volumes.then_some(true),
        "interruptJobs": drain.interrupt_jobs.then_some(true),
        "requestedAt": requested_at,
    });
    patch(scope, name, json!({"drain": settings})).await.map(drop)
}

/// Starts a drain, and waits until the host has no cluster, and with volumes no data of a snapshot. `report` gets a line
/// for each one that has moved.
pub async fn drain(scope: &Scope, name: &str, drain: &HostDrain, report: &dyn Fn(&str)) -> anyhow::Result<()> {
    let mut waiting = residents(scope, name, drain).await?;
    waiting.retain(|resident| resident.is_on_host);
    let started = Instant::now();
    start_drain(scope, name, drain).await?;
    let mut progress = Progress::start();
    loop {
        let mut remaining = Vec::new();
        for resident in residents(scope, name, drain).await? {
            let was_waiting = waiting.iter().any(|old| old.uid == resident.uid);
            // A damaged record does not say that the move has finished.
            if resident.is_on_host || (was_waiting && resident.is_damaged) {
                remaining.push(resident);
            } else if was_waiting && let Some(host) = &resident.host {
                std::mem::replace(&mut progress, Progress::start()).end();
                report(&format!("Moved {} to host {host}.", resident.title));
            }
        }
        waiting = remaining;
        let is_blocked = waiting.iter().all(|it| it.obstacle.is_some()) && started.elapsed() >= SETTLE_TIME;
        if waiting.is_empty() {
            progress.end();
            return Ok(());
        }
        if is_blocked || scope.remaining().is_zero() {
            progress.end();
            let lines: String = waiting.iter().take(MAX_LISTED_CLUSTERS).map(Resident::describe).collect();
            let kinds = if drain.with_volumes { "clusters and snapshots" } else { "clusters" };
            bail!(
                "after {}, host {name} still has {} of its {kinds}:{lines}\nThe drain continues until you run `allot \
                 host uncordon {name}`.",
                duration::human(Duration::from_secs(started.elapsed().as_secs())),
                waiting.len()
            );
        }
        let copying = waiting.iter().filter_map(|it| Some(format!("{}: {}", it.title, it.progress.as_ref()?)));
        let status = copying.take(MAX_SHOWN_TRANSFERS).collect::<Vec<_>>().join("\n");
        if !status.is_empty() {
            progress.advance(0, 0, &status);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Names the snapshots that have data on a host.
pub async fn snapshots_on(scope: &Scope, host: &str) -> anyhow::Result<Option<String>> {
    let snapshots = list_snapshots(scope).await?;
    let on_host = snapshots.iter().filter(|snapshot| Resident::of_snapshot(snapshot, host).is_on_host);
    let names = join_truncated(on_host.map(|snapshot| ObjectKey::of(&snapshot.metadata)), MAX_LISTED_CLUSTERS);
    Ok(Some(names).filter(|names| !names.is_empty()))
}

async fn patch(scope: &Scope, name: &str, spec: Value) -> anyhow::Result<HostConfig> {
    let params = PatchParams { field_validation: Some(ValidationDirective::Strict), ..PatchParams::default() };
    let api = Api::<HostConfig>::all(scope.platform.client.clone());
    api.patch(name, &params, &Patch::Merge(json!({"spec": spec}))).await.map_err(|error| failed(name, &error))
}

/// Lists everything that a drain could move, whichever host has it. Running transfers come first.
async fn residents(scope: &Scope, host: &str, drain: &HostDrain) -> anyhow::Result<Vec<Resident>> {
    let clusters = listing::all::<Cluster>(&scope.platform, None).await?;
    let mut residents: Vec<_> = clusters.iter().map(|cluster| Resident::of_cluster(cluster, host)).collect();
    if drain.with_volumes {
        residents.extend(list_snapshots(scope).await?.iter().map(|snapshot| Resident::of_snapshot(snapshot, host)));
    }
    residents.sort_by_key(|resident| !resident.is_copying);
    Ok(residents)
}

async fn list_snapshots(scope: &Scope) -> anyhow::Result<Vec<ClusterSnapshot>> {
    Ok(listing::all::<ClusterSnapshot>(&scope.platform, None).await?)
}

impl Resident {
    fn of_cluster(cluster: &Cluster, drained: &str) -> Self {
        let host = &cluster.spec.cluster_provider_ref.profile;
        let is_virtual = cluster.finalizers().iter().any(|name| name == allotment_api::hosts::FINALIZER);
        // Users know a Cluster by its request, if it has one.
        let title = match cluster.spec.tenants.iter().find(|tenant| !tenant.released) {
            Some(tenant) => format!("cluster {}/{}", tenant.namespace, tenant.name),
            None => format!("Cluster {}", ObjectKey::of(&cluster.metadata)),
        };
        let is_leaving = Whereabouts::known(cluster).origin.as_deref() == Some(drained);
        let mut resident = Resident {
            uid: cluster.uid(),
            title,
            host: Some(host.clone()),
            is_on_host: is_virtual && (host == drained || is_leaving),
            is_damaged: false,
            is_copying: false,
            obstacle: None,
            progress: None,
            default_state: "waiting for its Pods to stop",
        };

        match Record::of(cluster) {
            Ok(record) => resident.set_move(record.move_status()),
            Err(damage) => {
                resident.is_damaged = true;
                resident.obstacle = Some(damage.to_string());
            }
        }
        resident
    }

    fn set_move(&mut self, status: Option<MoveStatus<'_>>) {
        match status {
            None => {}
            Some(MoveStatus::Waiting(cause)) => self.progress = Some(cause.to_owned()),
            Some(MoveStatus::Blocked(cause)) => self.obstacle = Some(cause.to_owned()),
            Some(MoveStatus::Transferring { progress, .. }) => {
                self.is_copying = true;
                self.progress = progress.map(str::to_owned);
            }
            Some(MoveStatus::Leaving { has_volumes, obstacle, .. }) => {
                self.is_copying = has_volumes;
                self.obstacle = obstacle.map(str::to_owned);
            }
        }
    }

    fn of_snapshot(snapshot: &ClusterSnapshot, drained: &str) -> Self {
        let entries: Vec<_> = DataIndex::known(snapshot).versions.into_values().collect();
        let on_host = entries.iter().find(|entry| entry.hosts().any(|host| host == drained));
        let state = on_host.map(|entry| entry.drain.clone()).unwrap_or_default();
        Resident {
            uid: snapshot.uid(),
            title: format!("snapshot {}", ObjectKey::of(&snapshot.metadata)),
            host: entries.last().map(|entry| entry.host.clone()),
            is_on_host: on_host.is_some(),
            is_damaged: false,
            is_copying: on_host.is_some_and(|entry| entry.other_host.is_some()),
            obstacle: state.obstacle,
            progress: state.progress,
            default_state: "waiting for its data to move",
        }
    }

    fn describe(&self) -> String {
        let state = self.obstacle.as_deref().or(self.progress.as_deref()).unwrap_or(self.default_state);
        format!("\n  {}: {state}", self.title)
    }
}
