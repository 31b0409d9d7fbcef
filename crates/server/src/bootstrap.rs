//! The record of `allot bootstrap`. It keeps a frozen or moved data directory from starting as a platform, and the
//! platform Cluster from being deleted.

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::requests::Cluster;
use allotment_core::requests::STORES_LANDSCAPE;
use allotment_framework::is_not_found;
use allotment_landscape::Landscape;
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure};
use anyhow::{Context as _, Result};
use futures::future::{BoxFuture, LocalBoxFuture};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The ConfigMap in `allot-system` that holds the [`Record`].
const CONFIG_MAP: &str = "landscape";

/// The progress of `allot bootstrap`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// The bootstrap server runs the landscape.
    Preparing,
    /// Neither side runs controllers.
    Frozen,
    /// The platform Cluster has the landscape. This state is permanent.
    Moved,
}

/// The state of a move, and its destination once that is known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub state: State,
    /// `namespace/name` of the platform Cluster.
    #[serde(default)]
    pub cluster: String,
    /// The URL of the platform Cluster.
    #[serde(default)]
    pub server: String,
}

impl Record {
    /// Reads the record. A ConfigMap without a known state is not one.
    pub fn read(client: &Client) -> BoxFuture<'_, Result<Option<Self>>> {
        Box::pin(async move {
            let stored = config_maps(client).get_opt(CONFIG_MAP).await;
            let stored = stored.with_context(|| format!("cannot read ConfigMap {SYSTEM_NAMESPACE}/{CONFIG_MAP}"))?;
            Ok(stored.and_then(|map| serde_json::from_value(json!(map.data)).ok()))
        })
    }

    pub fn write<'a>(&'a self, client: &'a Client) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CONFIG_MAP}, "data": self});
            let params = PatchParams::apply("allot-bootstrap").force();
            let written = config_maps(client).patch(CONFIG_MAP, &params, &Patch::Apply(map)).await;
            written.map(drop).with_context(|| format!("cannot write ConfigMap {SYSTEM_NAMESPACE}/{CONFIG_MAP}"))
        })
    }

    /// Describes the destination.
    pub fn destination(&self) -> String {
        format!("Cluster {} at {}", self.cluster, self.server)
    }

    fn check_can_run(&self, dir: &DataDir) -> Result<(), Failure> {
        match self.state {
            State::Preparing => Ok(()),
            State::Moved => Err(dir.moved_to(&self.destination())),
            State::Frozen => {
                let root = dir.root().display();
                let destination = self.destination();
                let message = format!(
                    "data directory {root} is frozen, because its move to {destination} was interrupted; run \
                     `allot bootstrap` again"
                );
                Err(Failure::new(Code::DataDirForeign, message))
            }
        }
    }
}

/// Marks the Cluster that the landscape was moved to, if there is one. Call it before the controllers start.
pub(crate) async fn protect_platform_cluster(client: &Client) -> Result<()> {
    let Some(Record { state: State::Moved, cluster, .. }) = Record::read(client).await? else { return Ok(()) };
    let Some((namespace, name)) = cluster.split_once('/') else { return Ok(()) };
    let params = PatchParams { field_manager: Some("allot-bootstrap".to_owned()), ..PatchParams::default() };
    let patch = Patch::Merge(json!({"metadata": {"annotations": {STORES_LANDSCAPE: "true"}}}));
    match Api::<Cluster>::namespaced(client.clone(), namespace).patch(name, &params, &patch).await {
        Err(error) if !is_not_found(&error) => {
            Err(error).with_context(|| format!("cannot mark Cluster {cluster}, which stores the landscape"))
        }
        _ => Ok(()),
    }
}

fn config_maps(client: &Client) -> Api<ConfigMap> {
    Api::namespaced(client.clone(), SYSTEM_NAMESPACE)
}

/// The purpose for which a `PlatformServer` starts.
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    /// The platform runs controllers for as long as it serves.
    Permanent,
    /// The platform runs controllers only until its landscape is frozen.
    Bootstrap,
}

impl Usage {
    /// Rejects a moved directory before anything in it changes.
    pub(crate) fn check_dir(self, dir: &DataDir) -> Result<(), Failure> {
        match self {
            Usage::Permanent => dir.check_not_moved(),
            Usage::Bootstrap => Ok(()),
        }
    }

    /// Enforces the record of a move. Call it before the server accepts connections.
    pub(crate) async fn check_record(self, landscape: &Landscape, dir: &DataDir) -> Result<(), Failure> {
        match (self, Record::read(landscape.client()).await?) {
            (Usage::Permanent, Some(record)) => record.check_can_run(dir)?,
            (Usage::Bootstrap, Some(record)) if record.state != State::Preparing => landscape.freeze(),
            _ => {}
        }
        Ok(())
    }
}
