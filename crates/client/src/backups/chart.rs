//! Restores a backup to the platform that the Helm chart runs: it stops the replicas, replaces their store in a Pod, and
//! starts them again.
//!
//! An annotation of the Deployment records the step, so an interrupted restore continues when it is repeated.

use std::fs::File;
use std::time::Duration;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::requests::Cluster;
use allotment_api::restored::{REPORT_CONFIG_MAP, REPORT_ERROR, REPORT_RESULT};
use allotment_core::access::is_logical;
use allotment_framework::is_not_found;
use allotment_system::terminal::note;
use anyhow::{Context as _, Result, bail, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::restore_pod::RestorePod;
use super::{CONTROLLERS, CONTROLLERS_SELECTOR};
use crate::calls::errors;
use crate::connection::PlatformClient;

/// The annotation with the [`Record`].
const RECORD: &str = "allotment.dev/restore";
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The state of a restore that has not finished.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    /// The number of replicas before the restore.
    replicas: i32,
    /// The checksum of the backup that the store has got, if it has got one.
    imported: Option<String>,
}

struct Installation {
    client: Client,
    deployments: Api<Deployment>,
    config_maps: Api<ConfigMap>,
    deadline: Instant,
}

/// Restores `file`, and returns what the restore has reported. `checksum` identifies the file, and `flags` are those of
/// `allot restore` in the Pod.
pub async fn restore_to_chart(
    platform: &PlatformClient,
    file: File,
    checksum: String,
    flags: &[&str],
    timeout: Duration,
) -> Result<String> {
    let client = platform.client.clone();
    let installation = Installation {
        deployments: Api::namespaced(client.clone(), SYSTEM_NAMESPACE),
        config_maps: Api::namespaced(client.clone(), SYSTEM_NAMESPACE),
        client,
        deadline: Instant::now() + timeout,
    };
    let deployment = installation.read_deployment().await?;
    let mut record = match deployment.annotations().get(RECORD) {
        Some(text) => {
            serde_json::from_str(text).with_context(|| format!("the annotation {RECORD} is invalid; remove it"))?
        }
        None => {
            if !flags.contains(&"--replace") {
                installation.check_unused(&deployment).await?;
            }
            Record {
                replicas: deployment.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(1).max(1),
                imported: None,
            }
        }
    };

    let mut output = String::new();
    if record.imported.as_ref() != Some(&checksum) {
        record.imported = None;
        output = match installation.import(&deployment, &record, file, flags).await {
            Ok(output) => output,
            Err(error) => {
                // A server refuses a store that is partly restored, so starting it risks nothing.
                installation.scale(record.replicas, None).await?;
                return Err(error);
            }
        };
        record.imported = Some(checksum);
    }

    note("Starting the platform.");
    installation.scale(record.replicas, Some(&record)).await?;
    output.push_str(&installation.wait_until_ready().await?);
    installation.scale(record.replicas, None).await?;
    Ok(output)
}

impl Installation {
    async fn read_deployment(&self) -> Result<Deployment> {
        let found = self.deployments.get_opt(CONTROLLERS).await;
        let found = found.map_err(|error| errors::about("cannot read the platform's Deployment", &error))?;
        found.with_context(|| {
            format!("the cluster has no Deployment {SYSTEM_NAMESPACE}/{CONTROLLERS}; install the chart first")
        })
    }

    /// Refuses before it stops a working platform. The Pod repeats the check with the store itself.
    async fn check_unused(&self, deployment: &Deployment) -> Result<()> {
        if available_replicas(deployment) == 0 {
            return Ok(());
        }

        let clusters = Api::<Cluster>::all(self.client.clone()).list(&ListParams::default()).await;
        let clusters = clusters.map_err(|error| errors::about("cannot list the Clusters", &error))?;
        let count = clusters.iter().filter(|cluster| is_logical(cluster)).count();
        ensure!(
            count == 0,
            "the platform is running, and its store has the data of {count} of its Clusters; to discard that data, pass \
             --replace. Nothing was changed"
        );
        Ok(())
    }

    async fn import(&self, deployment: &Deployment, record: &Record, file: File, flags: &[&str]) -> Result<String> {
        note("Stopping the platform.");
        self.scale(0, Some(record)).await?;
        let pods = Api::<Pod>::namespaced(self.client.clone(), SYSTEM_NAMESPACE);
        while !pods.list_metadata(&ListParams::default().labels(CONTROLLERS_SELECTOR)).await?.items.is_empty() {
            self.pause("the platform's Pods are still running; check that nothing scales the Deployment up").await?;
        }

        note("Restoring the store.");
        let output = RestorePod { pods, deadline: self.deadline }.run(deployment, file, flags).await?;

        // It could be the report of an earlier restore.
        match self.config_maps.delete(REPORT_CONFIG_MAP, &DeleteParams::default()).await {
            Err(error) if !is_not_found(&error) => Err(errors::about("cannot delete the last report", &error)),
            _ => Ok(output),
        }
    }

    /// Sets the number of replicas and the record in one write.
    async fn scale(&self, replicas: i32, record: Option<&Record>) -> Result<()> {
        let record = record.map(serde_json::to_string).transpose()?;
        let patch = json!({"metadata": {"annotations": {RECORD: record}}, "spec": {"replicas": replicas}});
        let patched = self.deployments.patch(CONTROLLERS, &PatchParams::default(), &Patch::Merge(patch)).await;
        patched.map(drop).map_err(|error| errors::about("cannot scale the platform", &error))
    }

    /// Returns the leader's summary, once it has restored the API server's objects and serves the clusters.
    async fn wait_until_ready(&self) -> Result<String> {
        let mut shown_error = None;
        loop {
            let report = self.config_maps.get_opt(REPORT_CONFIG_MAP).await?;
            let mut report = report.and_then(|report| report.data).unwrap_or_default();
            if let Some(summary) = report.remove(REPORT_RESULT)
                && available_replicas(&self.read_deployment().await?) > 0
            {
                return Ok(summary);
            }

            if let Some(error) = report.remove(REPORT_ERROR).filter(|error| shown_error.as_ref() != Some(error)) {
                note(&format!("warning: the platform keeps trying: {error}"));
                shown_error = Some(error);
            }
            let logs = format!("`kubectl logs -n {SYSTEM_NAMESPACE} deployment/{CONTROLLERS}`");
            self.pause(&format!("the store is restored, but the platform is not ready; see {logs}")).await?;
        }
    }

    async fn pause(&self, state: &str) -> Result<()> {
        if Instant::now() >= self.deadline {
            bail!("timed out: {state}. To continue, run the command again");
        }
        sleep(POLL_INTERVAL).await;
        Ok(())
    }
}

fn available_replicas(deployment: &Deployment) -> i32 {
    deployment.status.as_ref().and_then(|status| status.available_replicas).unwrap_or(0)
}
