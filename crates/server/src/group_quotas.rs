//! Limits what users store in the namespaces of ProjectGroups on an external API server.
//!
//! Every user can create a group, and that server has no shares. The group's roles cannot change a ResourceQuota.

use std::time::Duration;

use allotment_api::tenancy::names::ROLE_LABEL;
use allotment_controllers::framework::watch_events;
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Namespace, ResourceQuota};
use kube::api::{ListParams, PostParams};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Map, Value, json};
use tracing::warn;

/// The name of the ResourceQuota. An operator can edit it, because it is only created.
const NAME: &str = "allot-storage";
/// Maximum objects of each resource that a group's roles can create. Most objects can have 1.5 MiB.
///
/// Admission limits Allotment's own kinds. A quota on a new CRD would reject all its objects until the quota
/// controller has discovered it.
const MAX_OBJECTS: [(&str, &str); 3] =
    [("count/configmaps", "10"), ("count/secrets", "20"), ("count/serviceaccounts", "10")];
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Creates the quota of each group's namespace. Runs until it is dropped.
pub(crate) async fn run(client: Client) {
    let config = watcher::Config::default().labels(&format!("{ROLE_LABEL}=projectgroup"));
    loop {
        let events = watch_events(Api::<Namespace>::all(client.clone()), config.clone());
        let mut namespaces = events.default_backoff().applied_objects().boxed();
        // After a failure, the other namespaces are still served until the watch starts again.
        let mut retry_at = None;
        loop {
            let next = match retry_at {
                Some(time) => tokio::time::timeout_at(time, namespaces.next()).await.unwrap_or_default(),
                None => namespaces.next().await,
            };
            let Some(namespace) = next else { break };
            let Some(namespace) = namespace.ok().filter(|it| it.metadata.deletion_timestamp.is_none()) else {
                continue;
            };
            if let Err(error) = ensure(&client, &namespace.name_any()).await
                && retry_at.is_none()
            {
                warn!(%error, namespace = namespace.name_any(), "failed to create a ProjectGroup's ResourceQuota, retrying");
                retry_at = Some(tokio::time::Instant::now() + RETRY_INTERVAL);
            }
        }
    }
}

async fn ensure(client: &Client, namespace: &str) -> anyhow::Result<()> {
    let quotas = Api::<ResourceQuota>::namespaced(client.clone(), namespace);
    if quotas.list_metadata(&ListParams::default().fields(&format!("metadata.name={NAME}"))).await?.items.is_empty() {
        let hard: Map<String, Value> =
            MAX_OBJECTS.iter().map(|(name, count)| ((*name).to_owned(), json!(count))).collect();
        let quota = serde_json::from_value(json!({"metadata": {"name": NAME}, "spec": {"hard": hard}}))?;
        quotas.create(&PostParams::default(), &quota).await?;
    }
    Ok(())
}
