//! The commands of transfer Pods, which work on the model's volumes, and their faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_volumes::{Chunks, Contents, Failure, Fingerprint, Inventory, Mount, Room};
use allotment_workloads::{Kind, Object};
use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use tokio_util::sync::CancellationToken;

use super::LifecycleBug;
use super::history::History;
use super::script::Cut;
use super::volumes::{Content, Defect};
use crate::invariants::InvariantChecker;
use crate::virtual_clusters::SimulatedHost;
use crate::virtual_clusters::model::{CLAIM, SOURCE, claim_names, is_running};

/// The time that one claim takes to unpack, in which other steps can interfere.
const FILL_TIME: Duration = Duration::from_secs(3);
const DATABASE_BYTES: u64 = 1 << 20;
/// The second and last chunk of an archive. The first is a [`Content`] as JSON.
const TRAILER: &[u8] = b"end";

/// The faults of the disks and the streams.
#[derive(Debug, Default)]
pub(super) struct DiskFaults {
    /// The hosts that have no room for the content of a claim.
    pub(super) full: BTreeSet<&'static str>,
    /// The hosts whose disks take the content of a claim into their cache, and then fail to write it.
    pub(super) failing: BTreeSet<&'static str>,
    /// How each of the next archives ends early.
    pub(super) cuts: Vec<Cut>,
    pub(super) bug: Option<LifecycleBug>,
    /// The cache that some injected bugs keep.
    archives: BTreeMap<String, Content>,
}

impl DiskFaults {
    pub(super) fn repair(&mut self) {
        self.full.clear();
        self.failing.clear();
        self.cuts.clear();
    }
}

/// The volumes of all hosts, as one process reaches them.
pub(crate) struct Disks {
    pub(crate) checker: Arc<InvariantChecker>,
    pub(crate) hosts: Vec<Arc<SimulatedHost>>,
    /// Cancelled when the process crashes. Its commands end then.
    pub(crate) crashed: CancellationToken,
}

/// A mounted volume.
struct Volume {
    name: String,
    has_running_database: bool,
}

#[async_trait]
impl Contents for Disks {
    async fn keep_alive(&self, mount: &Mount) -> Result<(), Failure> {
        self.open(mount).await.map(drop)
    }

    async fn measure(&self, mount: &Mount) -> Result<Inventory, Failure> {
        Ok(inventory(&self.content(mount).await?))
    }

    async fn read(&self, mount: &Mount) -> Result<Chunks, Failure> {
        let content = self.content(mount).await?;
        let mut chunks = vec![Ok(Bytes::from(serde_json::to_vec(&content).expect("the content is JSON")))];
        match self.with_history(|history| history.disk_faults.cuts.pop()) {
            None => chunks.push(Ok(Bytes::from_static(TRAILER))),
            Some(Cut::WithError) => chunks.push(Err(Failure::transient("the stream was cut"))),
            Some(Cut::Silently) => {}
        }
        Ok(stream::iter(chunks).boxed())
    }

    async fn fill(&self, mount: &Mount, mut archive: Chunks, _room: Room) -> Result<Inventory, Failure> {
        let half_filled = Content { last_write: None, defect: Some(Defect::HalfFilled) };
        self.store(mount, half_filled.clone()).await?;
        tokio::time::sleep(FILL_TIME).await;
        if self.with_history(|history| history.disk_faults.full.contains(mount.place.host.as_str())) {
            return Err(Failure::permanent("the disk is full"));
        }
        let mut bytes = Vec::new();
        while let Some(chunk) = archive.next().await {
            bytes.extend_from_slice(&chunk?);
        }
        let decode = |json| serde_json::from_slice(json).map_err(|_| Failure::permanent("the archive is damaged"));
        let Some(json) = bytes.strip_suffix(TRAILER) else {
            let bug = self.with_history(|history| history.disk_faults.bug);
            let reported = if bug == Some(LifecycleBug::VerificationSkipped) { decode(&bytes)? } else { half_filled };
            return Ok(inventory(&reported));
        };
        self.flush(mount, decode(json)?).await
    }
}

impl Disks {
    /// Writes unpacked files to the disk, and describes them as the cache has them.
    async fn flush(&self, mount: &Mount, mut content: Content) -> Result<Inventory, Failure> {
        let cached = inventory(&content);
        let fails = self.with_history(|history| history.disk_faults.failing.contains(mount.place.host.as_str()));
        if fails {
            content.defect = Some(Defect::Unwritten);
        }
        self.store(mount, content).await?;

        let is_checked = self.with_history(|history| history.disk_faults.bug != Some(LifecycleBug::FlushUnchecked));
        if fails && is_checked {
            return Err(Failure::permanent("the disk has failed to write"));
        }
        Ok(cached)
    }

    /// Returns what a reader sees on a volume.
    async fn content(&self, mount: &Mount) -> Result<Content, Failure> {
        let volume = self.open(mount).await?;
        Ok(self.with_history(|history| {
            let mut content = history.content(&volume.name);
            if volume.has_running_database {
                content.defect = Some(Defect::Torn);
            }
            let cache_key = match history.disk_faults.bug {
                Some(LifecycleBug::ArchiveOutdated) => format!("{}/{}", mount.place.namespace, mount.claim),
                // The claims of both teams have the same name.
                Some(LifecycleBug::ArchiveOfOtherTeam) => mount.claim.clone(),
                _ => return content,
            };
            history.disk_faults.archives.entry(cache_key).or_insert(content).clone()
        }))
    }

    /// Replaces the files on a volume. The process can crash afterwards, as after any other write.
    async fn store(&self, mount: &Mount, content: Content) -> Result<(), Failure> {
        let volume = self.open(mount).await?;
        let line = format!("filled host {} volume {} with {content:?}", mount.place.host, volume.name);
        self.with_history(|history| history.volumes.insert(volume.name, content));
        let mut report = self.checker.report();
        report.trace.lines.push(line);
        report.count_toward_crash();
        Ok(())
    }

    /// Returns the volume that a command in a transfer Pod sees.
    async fn open(&self, mount: &Mount) -> Result<Volume, Failure> {
        if self.crashed.is_cancelled() {
            std::future::pending::<()>().await;
        }
        let host = self.hosts.iter().find(|host| host.name.config == mount.place.host).expect("a simulated host");
        if !host.is_reachable() {
            return Err(Failure::transient("the host does not respond"));
        }
        let tenant = host.name.tenant;
        let namespace = mount.place.namespace.as_str();
        let mut report = self.checker.report();
        let objects = &mut report.model.virtual_clusters;
        let mounts_claim = |pod: &Object| pod.namespace() == namespace && claim_names(pod).any(|it| it == mount.claim);
        let pod = objects.get(tenant, Kind::Pod, namespace, &mount.pod);
        let Some(pod) = pod.filter(|pod| is_running(pod) && mounts_claim(pod)).map(|pod| pod.uid().to_owned()) else {
            return Err(Failure::transient("the transfer Pod does not run"));
        };
        objects.last_commands.insert(pod, self.checker.now());
        let claim = objects.get(tenant, CLAIM, namespace, &mount.claim);
        let claim = claim.ok_or_else(|| Failure::transient("the claim is gone"))?;
        // A database also runs while it stops.
        let is_database = |pod: &Object| pod.annotation(SOURCE).is_some() && pod.text("status.phase") == "Running";
        let has_running_database = objects.all(tenant, Kind::Pod).any(|pod| mounts_claim(pod) && is_database(pod));
        Ok(Volume { name: claim.text("spec.volumeName").to_owned(), has_running_database })
    }

    fn with_history<T>(&self, edit: impl FnOnce(&mut History) -> T) -> T {
        edit(self.checker.report().model.lifecycle.as_mut().expect("the scenario has a history"))
    }
}

/// Describes files by their sizes and times, which do not show that a database ran during a read.
fn inventory(content: &Content) -> Inventory {
    let (bytes, modes) = match &content.last_write {
        _ if content.defect == Some(Defect::HalfFilled) => (1, 0),
        Some(write) => (DATABASE_BYTES, write.counter),
        None => return Inventory::default(),
    };
    Inventory { bytes, files: Fingerprint { entries: 2, length: bytes, modes, owners: 0 } }
}
