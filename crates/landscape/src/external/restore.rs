//! Runs the restore of the API server's objects until it succeeds.

use std::time::Duration;

use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::restored::{REPORT_ERROR, REPORT_RESULT};
use allotment_controllers::instance::{REFRESH_INTERVAL, postpone_restore};
use allotment_framework::{error_chain, with_timeout};
use allotment_store::Write;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use tokio::time::sleep;
use tracing::{info, warn};

use super::ExternalLandscape;
use crate::admission_key::{AdmissionKey, KEY_SECRET};
use crate::backups::{self, BackupSettings, Handover, Kinds, Restore, has_pending_objects};
use crate::error::{LandscapeError, call_failed};
use crate::logical_clusters::LogicalClusters;

const RETRY_INTERVAL: Duration = Duration::from_secs(2);

type Cause = Box<dyn std::error::Error + Send + Sync>;
/// A function that moves what a control plane keeps outside the store.
type HandOver<'a> = &'a (dyn Fn(&Handover) -> Result<(), Cause> + Sync);

impl ExternalLandscape {
    /// Makes `clusters` serve backups that include the objects of this API server.
    pub fn serve_backups(
        &self,
        clusters: &LogicalClusters,
        settings: BackupSettings,
        tasks: &allotment_framework::Tasks,
    ) {
        clusters.add_backup_route(settings, Some(Kinds::of(&self.areas)));
        backups::watch_age(tasks, self.client.clone(), clusters.server());
    }

    /// Creates the objects that a restored store holds for the API server, if it has any. The leader calls it after it has
    /// recorded the restored instance, and before it starts the controllers, which would act on a partial copy.
    pub async fn restore_objects(&self, client: &Client, clusters: &LogicalClusters, hand_over: HandOver<'_>) {
        while let Err(error) = self.restore_once(client, clusters, hand_over).await {
            let cause = error_chain(&error);
            if self.throttle.record(&cause).is_some() {
                warn!(error = %cause, "failed to restore the objects of the API server, retrying");
            }
            // The log has the cause too.
            let _ = backups::report(client, REPORT_ERROR, &cause).await;
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn restore_once(
        &self,
        client: &Client,
        clusters: &LogicalClusters,
        hand_over: HandOver<'_>,
    ) -> Result<(), LandscapeError> {
        let store = clusters.server().store();
        if !has_pending_objects(store.as_ref()).await.map_err(failed("read the store"))? {
            return Ok(());
        }
        let entries = store.list_tenant(&backups::tenant()).await.map_err(failed("read the store"))?.entries;
        info!(objects = entries.len(), "restoring the objects of the API server");

        let key = self.wait_for_enforced_key(client).await?;
        let restored = Restore::new(client.clone(), entries, key).run(&Kinds::of(&self.areas)).await?;
        for control_plane in &restored.control_planes {
            move_storage(clusters, control_plane).await.map_err(failed("move the data of a control plane"))?;
            hand_over(control_plane).map_err(failed("move the directory of a control plane"))?;
        }

        let postponed = postpone_restore(client, restored.finished_at.max(self.env.now())).await;
        postponed.map_err(|error| call_failed("record the time of the restore".to_owned(), error))?;
        // Until then, this process can still act on the earlier time, by which the copies are new objects.
        sleep(REFRESH_INTERVAL).await;

        let reported = backups::report(client, REPORT_RESULT, &restored.summary).await;
        reported.map_err(|error| call_failed("report the restore".to_owned(), error))?;
        store.commit(Write::DropTenant { tenant: backups::tenant() }).await.map_err(failed("write to the store"))?;
        info!("{}", restored.summary);
        Ok(())
    }

    /// Returns the admission key once it trusts no new object without a signature. A new key trusts all existing ones.
    async fn wait_for_enforced_key(&self, client: &Client) -> Result<AdmissionKey, LandscapeError> {
        let audited = self.bypass_audit(client).run().await;
        audited.map_err(|error| call_failed("sign the existing objects".to_owned(), error))?;

        let secrets = Api::<Secret>::namespaced(client.clone(), PLANES_NAMESPACE);
        let secret = with_timeout(secrets.get(KEY_SECRET)).await;
        let secret = secret.map_err(|error| call_failed(format!("read Secret {KEY_SECRET}"), error))?;
        let key = AdmissionKey::read(&secret).filter(|key| key.is_complete && key.covers_local_nodes);
        let key = key.ok_or_else(|| failed("sign the existing objects")("the admission key is not in force yet"))?;

        // The key also trusts the AccessRequests from the second of its creation.
        sleep(Duration::from_secs(1)).await;
        Ok(key)
    }
}

/// Moves the data of a control plane of the logical runtime to its new UID.
async fn move_storage(clusters: &LogicalClusters, Handover { from, to }: &Handover) -> Result<(), Cause> {
    let tenants = clusters.backend();
    if tenants.has_storage(from).await? {
        tenants.copy_storage(from, to).await?;
        tenants.remove(from).await?;
    }
    Ok(())
}

fn failed<E: Into<Cause>>(what: &'static str) -> impl FnOnce(E) -> LandscapeError {
    move |error| LandscapeError::Restore { what, source: error.into() }
}
