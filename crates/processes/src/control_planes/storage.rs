//! Checks etcd's storage in the background, so that an idle control plane is rarely reconciled.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::controlplanes::ComponentKind::Etcd;
use allotment_controllers::runtimes::etcd::{EtcdClient, EtcdCredentials};
use allotment_machinery::sync::IgnorePoison as _;
use anyhow::{Context as _, Result};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::directory::MemberId;
use super::launch::ProcessSpec;
use super::members::Members;
use super::restore;
use super::supervisor::OnChange;

/// The interval between checks for lost or full storage.
const INTERVAL: Duration = Duration::from_secs(5);
/// Etcd's default for `--quota-backend-bytes`.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

/// Requests a reconcile when data appears or disappears, a restore is submitted, or etcd crosses its quota.
pub(super) struct StorageMonitor {
    shared: Arc<Shared>,
    _tasks: JoinSet<()>,
}

struct Shared {
    dir: PathBuf,
    on_change: OnChange,
    state: Mutex<State>,
}

struct State {
    /// The members that had data in the last reconcile, or `None` while the checks are paused.
    stored: Option<Vec<MemberId>>,
    /// The running members, with their client URLs.
    running: Vec<(ProcessSpec, String)>,
    is_full: bool,
}

impl StorageMonitor {
    pub(super) fn start(members: &Members, stored: Vec<MemberId>, running: Vec<(ProcessSpec, String)>) -> Self {
        let state = Mutex::new(State { stored: Some(stored), running, is_full: false });
        let shared = Arc::new(Shared { dir: members.dir.clone(), on_change: members.on_change.clone(), state });
        let mut tasks = JoinSet::new();
        tasks.spawn(shared.clone().check_files());
        // This check has its own task, because it may defragment the database.
        tasks.spawn(shared.clone().check_quota());
        StorageMonitor { shared, _tasks: tasks }
    }

    /// Records what a reconcile has seen, and resumes the checks.
    pub(super) fn update(&self, stored: Vec<MemberId>, running: Vec<(ProcessSpec, String)>) {
        let mut state = self.shared.state.lock().ignore_poison();
        (state.stored, state.running) = (Some(stored), running);
    }

    pub(super) fn pause(&self) {
        let mut state = self.shared.state.lock().ignore_poison();
        (state.stored, state.running) = (None, Vec::new());
    }

    pub(super) fn is_full(&self) -> bool {
        self.shared.state.lock().ignore_poison().is_full
    }
}

impl Shared {
    async fn check_files(self: Arc<Self>) {
        loop {
            sleep(INTERVAL).await;
            let Some(stored) = self.state.lock().ignore_poison().stored.clone() else { continue };
            if members_with_data(&self.dir).ok() != Some(stored) || restore::is_pending(&self.dir) {
                (self.on_change)();
            }
        }
    }

    async fn check_quota(self: Arc<Self>) {
        loop {
            let running = self.state.lock().ignore_poison().running.clone();
            let mut results = Vec::new();
            // One member at a time, so that defragmentation never blocks a majority.
            for (spec, url) in running {
                results.extend(is_member_full(&self.dir, &spec, &url).await.ok());
            }
            if let Some(is_full) = results.into_iter().max() {
                let was_full = std::mem::replace(&mut self.state.lock().ignore_poison().is_full, is_full);
                if was_full != is_full {
                    (self.on_change)();
                }
            }
            sleep(INTERVAL).await;
        }
    }
}

pub(super) fn members_with_data(dir: &Path) -> Result<Vec<MemberId>> {
    MemberId::all(Etcd).filter_map(|id| id.has_data(dir).map(|has| has.then_some(id)).transpose()).collect()
}

async fn is_member_full(dir: &Path, spec: &ProcessSpec, url: &str) -> Result<bool> {
    let quota = match spec.flag("--quota-backend-bytes") {
        None | Some("0") => DEFAULT_QUOTA_BYTES,
        // A negative value disables the quota.
        Some(bytes) => bytes.parse().unwrap_or(u64::MAX),
    };
    let client = connect(dir, spec, url)?;
    Ok(client.check_quota(&client.status().await?, quota).await?)
}

/// Creates a client from etcd's own files, which remain when a Secret is deleted.
pub(super) fn connect(dir: &Path, spec: &ProcessSpec, url: &str) -> Result<EtcdClient> {
    let read = |flag| anyhow::Ok(fs::read(dir.join(spec.flag(flag).with_context(|| format!("{flag} is not set"))?))?);
    let ca = read("--trusted-ca-file")?;
    let certificate = read("--peer-cert-file")?;
    let key = read("--peer-key-file")?;
    Ok(EtcdClient::new(url, EtcdCredentials { ca: &ca, certificate: &certificate, key: &key })?)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_a_reconcile_only_while_a_change_is_unobserved() {
        let (dir, requests) = (tempfile::tempdir().expect("a directory"), Arc::new(AtomicUsize::new(0)));
        let counter = requests.clone();
        let on_change = move || _ = counter.fetch_add(1, Ordering::Relaxed);
        let monitor = StorageMonitor::start(&Members::new(dir.path().to_owned(), Arc::new(on_change)), vec![], vec![]);
        for (stored, is_lost) in [(vec![], false), (vec![MemberId::etcd(0)], true), (vec![], false)] {
            monitor.update(stored, vec![]);
            sleep(INTERVAL * 3).await;
            assert_eq!(requests.swap(0, Ordering::Relaxed) > 0, is_lost);
        }
        monitor.update(vec![MemberId::etcd(0)], vec![]);
        monitor.pause();
        sleep(INTERVAL * 3).await;
        assert_eq!(requests.load(Ordering::Relaxed), 0);
    }
}
