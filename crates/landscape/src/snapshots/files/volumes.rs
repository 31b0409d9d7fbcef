//! Passes the archives of an uploaded file to the transfer Pods that unpack them.

use std::sync::OnceLock;

use allotment_api::requests::{ClusterSnapshot, SnapshotVolumes};
use allotment_apiserver::status::ApiError;
use allotment_core::requests::ImportTarget;
use allotment_core::snapshots::file::{Record, Volume};
use allotment_syncer::{FileClaims, FileData, FileVolumes};
use allotment_volumes::{Claim, Sizes};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{SinkExt as _, StreamExt as _, TryFutureExt as _};
use tracing::warn;

use super::objects::{CLAIMS, Objects};
use super::reader::{Reader, unexpected};
use super::volume_failure;

/// The volumes of one import.
pub(super) struct Unpacker<'a> {
    volumes: FileVolumes,
    snapshot: &'a ClusterSnapshot,
    /// Set before anything is created there.
    host: OnceLock<String>,
}

/// Data whose claims are filled, from a file whose checksum is still unknown.
pub(super) struct Unpacked {
    data: FileData,
    sizes: Sizes,
}

impl<'a> Unpacker<'a> {
    pub(super) fn new(volumes: FileVolumes, snapshot: &'a ClusterSnapshot) -> Self {
        Unpacker { volumes, snapshot, host: OnceLock::new() }
    }

    /// Selects a host, and fills a claim there for each of the file's volumes.
    pub(super) async fn unpack(
        &self,
        reader: &mut Reader,
        listed: &[Volume],
        objects: &Objects<'_>,
        target: &ImportTarget,
    ) -> Result<Unpacked, ApiError> {
        let mut claims = Vec::new();
        for volume in listed {
            let mut all = objects.of_resource(CLAIMS);
            let claim = all.find(|it| *it.namespace == *volume.namespace && *it.name == *volume.name);
            let Some(claim) = claim else { return Err(reader.find_damage().await.unwrap_or(missing_claim(volume))) };
            claims.push(claim.clone());
        }
        let pods: Vec<_> = objects.of_resource("pods").cloned().collect();
        let claims = FileClaims::plan(&claims, &pods).map_err(volume_failure)?;
        let hosts: Vec<&str> = target.profiles.iter().map(|profile| profile.profile.as_str()).collect();
        let host = self.volumes.reserve(self.snapshot, &hosts, &claims).await.map_err(volume_failure)?;
        let host = self.host.get_or_init(|| host);
        let data = self.volumes.create(self.snapshot, host, &claims).await.map_err(volume_failure)?;

        let mut sizes = Sizes::new();
        for volume in listed {
            let claim = find_claim(&data, volume)?;
            let (sender, receiver) = mpsc::channel(1);
            let mut has_failed = false;
            let filling = self.volumes.fill(&data, &claim, receiver.map(Ok).boxed());
            let filling = filling.inspect_err(|_| has_failed = true).map_err(volume_failure);
            // The first failure ends both. A flaw of the file comes first, because it also cuts the archive short.
            match futures::future::try_join(forward(reader, sender), Box::pin(filling)).await {
                Ok(((), bytes)) => sizes.insert(claim.name, bytes),
                Err(error) if has_failed => return Err(reader.find_damage().await.unwrap_or(error)),
                Err(error) => return Err(error),
            };
        }
        Ok(Unpacked { data, sizes })
    }

    /// Makes the data available to copies. The file must have been verified.
    pub(super) async fn commit(&self, unpacked: &Unpacked) -> Result<SnapshotVolumes, ApiError> {
        self.volumes.commit(&unpacked.data, &unpacked.sizes).await.map_err(volume_failure)
    }

    /// Deletes the data of a failed import. The snapshot's controller does that too, but may have been too early.
    pub(super) async fn discard(&self) {
        let Some(host) = self.host.get() else { return };
        if let Err(failure) = self.volumes.delete(self.snapshot, host).await {
            warn!(host, cause = failure.message, "failed to delete the data of a failed import");
        }
    }
}

fn find_claim(data: &FileData, volume: &Volume) -> Result<Claim, ApiError> {
    let title = volume.title();
    let found = data.claims().find(|(claim, _)| claim.title == title);
    found.map(|(claim, _)| claim.clone()).ok_or_else(|| missing_claim(volume))
}

/// Sends the parts of the next archive.
async fn forward(reader: &mut Reader, mut parts: mpsc::Sender<Bytes>) -> Result<(), ApiError> {
    loop {
        match reader.next().await? {
            Record::Data(part) => {
                // The transfer has failed, and reports the cause.
                if parts.send(part.into()).await.is_err() {
                    return Ok(());
                }
            }
            Record::EndOfVolume => return Ok(()),
            _ => return Err(unexpected()),
        }
    }
}

fn missing_claim(volume: &Volume) -> ApiError {
    super::refused(format!("the file has the data of claim {}, but no valid claim with that name", volume.title()))
}
