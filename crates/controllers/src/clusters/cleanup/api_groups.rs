//! Confirms and ends the claims on a shared Cluster's API groups, deletes the CRDs that their owners give up, and
//! removes the webhooks that they may no longer have. It also gives each owner of webhooks its own priority level.

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_core::api_groups::{Claims, WebhookOwners, crds_to_delete, review_claims};
use allotment_fields::Fields as _;
use allotment_framework::{Next, ObjectKey, ReconcileError, error_chain};
use futures::StreamExt as _;
use jiff::Timestamp;
use kube::{Client, ResourceExt};
use tracing::{debug, info, warn};

use super::{CLUSTER_TIMEOUT, CleanupController, RETRY_INTERVAL, writable_prefixes};
use crate::remote::{flow_control, owned_crds, owned_webhooks, prefix_scan};

/// Interval between the lists of a cluster's CRDs, which no watch covers. An owner waits this long for a deletion.
const CRD_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of CRDs whose objects are listed at the same time.
const MAX_CONCURRENCY: usize = 16;

/// The inputs of a review. A change makes the next one due at once.
#[derive(PartialEq)]
pub(super) struct Inputs {
    claims: Claims,
    are_settled: bool,
    /// The prefixes of the former tenants that can no longer write.
    revoked: BTreeSet<String>,
    /// The prefixes of the former tenants whose team has asked to delete their data.
    to_delete: BTreeSet<String>,
    webhook_owners: WebhookOwners,
}

impl CleanupController {
    /// Reviews the Cluster's claims, if that is due. A failure is only logged, and leaves the claims as they are.
    pub(super) async fn review_api_groups(&self, key: &ObjectKey, cluster: &Cluster, uid: &str) -> Next {
        // The tenants' requests report damaged claims, and a repair changes the Cluster.
        let Ok(claims) = Claims::of(cluster) else { return Next::Change };
        if claims.is_empty() {
            self.history().reviews.remove(uid);
            return Next::Change;
        }
        let revoked = self.revoked_prefixes(cluster, uid);
        let to_delete = &self.prefixes_to_delete(key, cluster) & &revoked;
        let webhook_owners = WebhookOwners::of(&self.cache.read().index, cluster);
        let inputs = Inputs { are_settled: claims.are_settled(cluster), claims, revoked, to_delete, webhook_owners };
        let due = self.history().reviews.get(uid).filter(|(last, _)| *last == inputs).map(|(_, due)| *due);
        if let Some(due) = due.filter(|due| self.env.now() < *due) {
            return Next::After(self.env.until(due));
        }
        let review = Box::pin(self.review(key, cluster, uid, &inputs));
        let interval = match tokio::time::timeout(CLUSTER_TIMEOUT, review).await {
            Ok(Ok(())) => CRD_POLL_INTERVAL,
            // The claims or the Cluster may only have changed meanwhile, and that event must not wait.
            Ok(Err(error)) => {
                debug!(cluster = %key, error = %error_chain(&error), "failed to review the claims on API groups");
                return Next::After(RETRY_INTERVAL);
            }
            Err(_) => RETRY_INTERVAL,
        };
        let due = self.env.now().saturating_add(interval).unwrap_or(Timestamp::MAX);
        self.history().reviews.insert(uid.to_owned(), (inputs, due));
        Next::After(interval)
    }

    fn revoked_prefixes(&self, cluster: &Cluster, uid: &str) -> BTreeSet<String> {
        let revoked = self.history().revoked.get(uid).cloned().unwrap_or_default();
        let former = cluster.spec.tenants.iter().filter(|tenant| revoked.contains_key(&tenant.request_uid));
        let prefixes: BTreeSet<String> = former.map(|tenant| tenant.prefix.clone()).collect();
        match self.providers.keeps_prefixes(&self.cache, cluster) {
            true => prefixes,
            false => &prefixes - &writable_prefixes(cluster, &revoked, self.env.now()),
        }
    }

    async fn remove_ended_webhooks(&self, key: &ObjectKey, uid: &str, cluster: &Client) -> Result<(), kube::Error> {
        let configurations = owned_webhooks::list(cluster).await?;
        // An older state could lack the group or the access with which a listed configuration was written.
        let owners = self.webhook_owners(key, uid);
        // One failure must not keep the webhooks of the other tenants alive.
        let mut result = Ok(());
        for configuration in &configurations {
            let Some(removal) = owners.decide_removal(configuration, self.env.now()) else { continue };
            let name = configuration.text("metadata.name");
            match owned_webhooks::remove(cluster, configuration, &removal).await {
                Ok(()) => {
                    info!(cluster = %key, name, "removed the webhooks of a tenant without its API group or access")
                }
                Err(error) => {
                    warn!(cluster = %key, name, error = %error_chain(&error), "failed to remove a tenant's webhooks");
                    result = Err(error);
                }
            }
        }
        result
    }

    /// Only logs a failure, because the claims do not depend on it. The next review tries again.
    async fn update_flow_control(&self, key: &ObjectKey, uid: &str, cluster: &Client) {
        let objects = self.webhook_owners(key, uid).flow_control_objects();
        if let Err(error) = flow_control::replace(cluster, &objects).await {
            warn!(cluster = %key, error = %error_chain(&error), "failed to update the priority levels of webhooks");
        }
    }

    fn webhook_owners(&self, key: &ObjectKey, uid: &str) -> WebhookOwners {
        let state = self.cache.read();
        let current = state.index.cluster(key).filter(|cluster| cluster.metadata.uid.as_deref() == Some(uid));
        current.map(|cluster| WebhookOwners::of(&state.index, cluster)).unwrap_or_default()
    }

    async fn review(
        &self,
        key: &ObjectKey,
        cluster: &Cluster,
        uid: &str,
        inputs: &Inputs,
    ) -> Result<(), ReconcileError> {
        let admin = self.providers.admin_access(&self.cache, cluster).await?;
        // This comes first, so that a group's next owner never meets the webhooks of the last one.
        self.remove_ended_webhooks(key, uid, &admin.client).await?;
        // A logical cluster limits the calls of each group itself.
        if !self.providers.keeps_prefixes(&self.cache, cluster) {
            self.update_flow_control(key, uid, &admin.client).await;
        }
        let crds = owned_crds::list(&admin.client, inputs.are_settled).await?;
        if !inputs.are_settled {
            let apis = prefix_scan::aggregated_apis(&admin.client).await?;
            let aggregated = apis.iter().filter_map(|api| Some(api.split_once('/')?.0.to_owned())).collect();
            let reviewed = review_claims(cluster, inputs.claims.clone(), &crds, &aggregated, &inputs.revoked);
            if reviewed != inputs.claims {
                // Other tenants can join meanwhile, without affecting the result.
                let current = self.cache.read().clusters.get(key).cloned();
                let has_same_claims = |it: &Cluster| Claims::of(it).is_ok_and(|claims| claims == inputs.claims);
                let current = current.filter(|it| it.uid().as_deref() == Some(uid) && has_same_claims(it));
                if let Some(current) = current {
                    self.executor.apply(&reviewed.write(&current)).await?;
                    // The end of a claim can end its prefix's quarantine.
                    self.history().scans.remove(uid);
                }
                return Ok(());
            }
        }
        let doomed = crds_to_delete(cluster, &inputs.claims, &crds, &inputs.to_delete);
        if doomed.is_empty() || !self.are_released(key, cluster, &inputs.to_delete).await? {
            return Ok(());
        }
        // Concurrently, so that one owner's conversion webhook cannot hold up the others.
        let deletions: Vec<_> = doomed.iter().map(|(crd, prefix)| delete(key, &admin.client, crd, prefix)).collect();
        futures::stream::iter(deletions).buffer_unordered(MAX_CONCURRENCY).collect::<()>().await;
        Ok(())
    }
}

async fn delete(key: &ObjectKey, cluster: &Client, crd: &str, prefix: &str) {
    match owned_crds::delete_unless_used(cluster, crd, prefix).await {
        Ok(true) => info!(cluster = %key, crd, "deleting a CRD, as its owner has asked"),
        Ok(false) => {}
        Err(error) => debug!(cluster = %key, crd, error = %error_chain(&error), "failed to delete a CRD"),
    }
}
