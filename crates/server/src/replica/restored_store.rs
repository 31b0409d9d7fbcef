//! Gives a restored store to the API server on which a replica starts, which can be another than that of the backup.

use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_framework::{LeaderElector, is_not_found};
use allotment_landscape::{Handover, has_pending_objects};
use allotment_processes::control_planes::handover;
use allotment_store::Store;
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure};
use anyhow::Context as _;
use kube::api::ListParams;
use kube::{Api, Client};

use super::Replica;
use crate::shared_identity::SharedIdentity;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Replica {
    /// Lets this replica lead with a restored store, although the API server may have recorded another one.
    pub(super) async fn adopt_restored_store(&self, client: &Client) -> Result<(), Failure> {
        let Some(server) = &self.shared else {
            let dir = DataDir::inspect(&self.dir)?;
            if dir.is_unbound() {
                claim(&self.elector, client, dir.platform()?.as_ref() == Some(&self.platform)).await?;
            }
            return Ok(());
        };

        let store = server.clusters.server().store().as_ref();
        if has_pending_objects(store).await?
            && let Some(mut identity) = SharedIdentity::load(store).await?
        {
            claim(&self.elector, client, identity.platform.as_ref() == Some(&self.platform)).await?;
            identity.platform = Some(self.platform.clone());
            // Replicas that start together write the same value, so only a failure of all of them matters.
            if let Err(error) = identity.save(store).await
                && SharedIdentity::load(store).await?.is_none_or(|stored| stored.platform != identity.platform)
            {
                return Err(error.into());
            }
        }
        Ok(())
    }

    /// Moves the directory of a control plane of the process runtime, if the administrator has put it back.
    pub(super) fn hand_over(&self, Handover { from, to }: &Handover) -> anyhow::Result<()> {
        if handover::has_directory((&self.dir, from))? {
            handover::hand_over((&self.dir, from), (&self.dir, to))?;
        }
        Ok(())
    }
}

/// Waits until the leader has created all objects of a restored store. A standby would revoke the access that lacks some.
pub(super) async fn wait_until_restored(store: &dyn Store) {
    while !matches!(has_pending_objects(store).await, Ok(false)) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// `is_original` says whether the backup was taken on this API server.
async fn claim(elector: &LeaderElector, client: &Client, is_original: bool) -> Result<(), Failure> {
    if !elector.requires_other_data_dir().await.context("cannot read which store the platform has")? {
        return Ok(());
    }

    if !is_original && has_clusters(client).await.context("cannot list the Clusters")? {
        let message = "the store was restored from a backup of another platform than the one on this API server, which has \
            Clusters; restore it on a Kubernetes cluster without them";
        return Err(Failure::new(Code::DataDirForeign, message));
    }
    Ok(elector.replace_data_dir_id().await.context("cannot record the restored store")?)
}

async fn has_clusters(client: &Client) -> kube::Result<bool> {
    match Api::<Cluster>::all(client.clone()).list(&ListParams::default().limit(1)).await {
        Err(error) if is_not_found(&error) => Ok(false),
        listed => Ok(!listed?.items.is_empty()),
    }
}
