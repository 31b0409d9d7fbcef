//! Rejects a write after which an owner's host would stop Pods, unless the owner has accepted that
//! (docs/adr/virtual-clusters.md#the-owners-host).

use allotment_admission::Denial;
use allotment_api::hosts::{FINALIZER, Freedom, OwnerSettings, STOP_PODS};
use allotment_api::requests::Cluster;
use allotment_apiserver::server::AdmissionRequest;
use allotment_apiserver::status::ApiError;
use allotment_core::metadata::has_finalizer;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::text::join_truncated;
use allotment_syncer::{StoppedPod, pods_stopped_by};
use kube::{Api, Client, ResourceExt as _};

use super::context::{Context, denial_error};
use super::local_nodes::may_use_local_nodes;
use super::lookup::{LookupError, failed, for_each_object, with_timeout};

pub(crate) const MAX_NAMED_PODS: usize = 20;

/// A change of a host's `spec.owner` that a write makes or causes.
pub(crate) struct Withdrawal<'a> {
    pub(crate) host: &'a str,
    pub(crate) before: &'a OwnerSettings,
    pub(crate) after: &'a OwnerSettings,
    /// The value of the host's annotation [`STOP_PODS`].
    pub(crate) stop_pods: Option<&'a str>,
}

impl Withdrawal<'_> {
    /// Rejects the write if a Pod would stop, or if the Pods cannot be read.
    pub(super) async fn validate(&self, context: &Context, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let withdrawn = self.unaccepted_freedoms();
        if withdrawn.is_empty() {
            return Ok(());
        }

        let stopped = self.describe_stopped_pods(context, &withdrawn).await?;
        if stopped.is_empty() {
            return Ok(());
        }

        let host = self.host;
        // Another person must not learn what runs in the owner's clusters.
        let detail = if may_use_local_nodes(context, request).await? {
            format!(
                "host {host} would withdraw freedoms, and so stop the Pods {}; to stop them, add --yes to the allot \
                 command, or set the annotation {STOP_PODS}=true on the host's ProviderConfig; to give a freedom to \
                 all people instead, name it in --keep (spec.owner.keep)",
                join_truncated(&stopped, MAX_NAMED_PODS)
            )
        } else {
            format!(
                "host {host} would withdraw freedoms, and so stop Pods of the machine's owner; ask the owner to run \
                 `allot create host {host} --owner-only=false`"
            )
        };
        let error = FieldError::forbidden(&Path::new("spec"), &detail);
        Err(denial_error(Denial::Invalid(vec![error]), request))
    }

    /// Returns the withdrawn freedoms without which a Pod stops, unless the owner has accepted that.
    pub(crate) fn unaccepted_freedoms(&self) -> Vec<Freedom> {
        if self.stop_pods == Some("true") {
            return Vec::new();
        }

        // The other freedoms concern no Pod.
        let mut withdrawn = vec![Freedom::Mounts, Freedom::Registry];
        withdrawn.retain(|freedom| self.before.allows(*freedom) && !self.after.allows(*freedom));
        withdrawn
    }

    async fn describe_stopped_pods(&self, context: &Context, withdrawn: &[Freedom]) -> Result<Vec<String>, ApiError> {
        let client = context.client().ok_or(LookupError::NoClient)?;
        let clusters = async { self.list_clusters(client).await.map_err(failed("the Clusters of the host")) };

        let mut lines = Vec::new();
        for cluster in with_timeout(clusters).await? {
            let (store, tenant) = context.objects_of(&cluster)?;
            let pods = pods_stopped_by(store, &tenant, withdrawn).await;
            let pods = pods.map_err(|error| ApiError::unavailable(error.to_string()))?;
            lines.extend(pods.iter().map(|pod| describe_stopped_pod(pod, &cluster)));
        }
        Ok(lines)
    }

    /// Lists the virtual clusters of the host. The cache could still lack a new one.
    pub(crate) async fn list_clusters(&self, client: &Client) -> kube::Result<Vec<Cluster>> {
        let api = Api::<Cluster>::all(client.clone());

        let mut clusters = Vec::new();
        let visit = |cluster: Cluster| {
            let is_virtual = has_finalizer(&cluster.metadata, FINALIZER);
            let is_on_host = is_virtual && cluster.spec.cluster_provider_ref.profile == self.host;
            if is_on_host && cluster.metadata.deletion_timestamp.is_none() {
                clusters.push(cluster);
            }
        };
        for_each_object(&api, visit).await?;
        Ok(clusters)
    }
}

pub(crate) fn describe_stopped_pod(pod: &StoppedPod, cluster: &Cluster) -> String {
    // Users know a cluster by the name of its request.
    let cluster = cluster.spec.tenants.first().map_or_else(|| cluster.name_any(), |it| it.name.clone());
    format!("{} in cluster {cluster} ({})", pod.name, pod.freedom)
}
