//! Makes the cluster in which the controllers run a host.

use std::convert::Infallible;
use std::time::Duration;

use allotment_api::hosts::HostConfig;
use allotment_framework::is_conflict;
use allotment_system::terminal::note;
use futures::future::LocalBoxFuture;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::add::{Addition, PROVIDER, Settings, Source, create_provider, new_spec};
use super::failed;
use crate::calls::errors;
use crate::calls::scope::{Scope, post_params};
use crate::connection::PlatformClient;

/// The annotation with the flags that the controllers have applied last. Later edits stay until the flags change.
const APPLIED_FLAGS: &str = "allotment.dev/applied-flags";
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(250);
const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The host that the controllers maintain.
pub struct InClusterHost {
    pub platform: PlatformClient,
    /// The flags of `allot create host` that result in `settings`.
    pub flags: Vec<String>,
    pub settings: Settings,
}

impl InClusterHost {
    pub const NAME: &str = "in-cluster";

    /// Creates and configures the host and its ClusterProvider, and then waits forever. Every replica can run it.
    ///
    /// It retries, because the leader must first install the CRDs, and an ingress controller can be installed later.
    pub fn maintain(self) -> LocalBoxFuture<'static, Infallible> {
        Box::pin(async move {
            let mut interval = MIN_RETRY_INTERVAL;
            while let Err(error) = self.ensure().await {
                if interval == MAX_RETRY_INTERVAL {
                    note(&format!(
                        "warning: cannot set up host {}, retrying: {}",
                        Self::NAME,
                        errors::describe(&error)
                    ));
                }
                tokio::time::sleep(interval).await;
                interval = MAX_RETRY_INTERVAL.min(interval * 2);
            }
            std::future::pending().await
        })
    }

    async fn ensure(&self) -> anyhow::Result<()> {
        let api = Api::<HostConfig>::all(self.platform.client.clone());
        let host = self.create(&api).await.map_err(|error| failed(Self::NAME, &error))?;
        let flags = self.flags.join(" ");
        if host.annotations().get(APPLIED_FLAGS).map_or("", String::as_str) == flags {
            return Ok(());
        }

        let scope = Scope::new(self.platform.clone(), None, MAX_RETRY_INTERVAL);
        let addition = Addition { name: Self::NAME, source: Source::Unchanged, settings: self.settings.clone() };
        addition.apply(&scope, &api, Some(&host), &self.settings.traffic).await?;

        let record = Patch::Merge(json!({"metadata": {"annotations": {APPLIED_FLAGS: flags}}}));
        api.patch(Self::NAME, &PatchParams::default(), &record).await.map_err(|error| failed(Self::NAME, &error))?;
        Ok(())
    }

    async fn create(&self, api: &Api<HostConfig>) -> kube::Result<HostConfig> {
        let mut spec = new_spec();
        spec.host.in_cluster = true;
        create_provider(&self.platform.client, PROVIDER).await?;
        match api.create(&post_params(), &HostConfig::new(Self::NAME, spec)).await {
            Err(error) if is_conflict(&error) => api.get(Self::NAME).await,
            created => created,
        }
    }
}
