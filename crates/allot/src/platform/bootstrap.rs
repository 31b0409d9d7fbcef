//! The bootstrap server, and the record that keeps a frozen or moved data directory from running controllers.

use std::path::Path;
use std::sync::Arc;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_controllers::framework::{FailureSignal, Tasks};
use allotment_controllers::{Controllers, Settings};
use allotment_landscape::Landscape;
use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{DataDir, Options, Platform};
use crate::exit::{Code, Failure};

/// The ConfigMap in `allot-system` that holds the [`Record`].
const CONFIG_MAP: &str = "landscape";

/// The progress of `allot bootstrap`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum State {
    /// The bootstrap server runs the landscape.
    Preparing,
    /// Neither side runs controllers.
    Frozen,
    /// The platform Cluster has the landscape. This state is permanent.
    Moved,
}

/// The state of a move, and its destination once that is known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) state: State,
    /// `namespace/name` of the platform Cluster.
    #[serde(default)]
    pub(crate) cluster: String,
    /// The URL of the platform Cluster.
    #[serde(default)]
    pub(crate) server: String,
}

impl Record {
    /// Reads the record. A ConfigMap without a known state is not one.
    pub(crate) async fn read(client: &Client) -> Result<Option<Self>> {
        let stored = config_maps(client).get_opt(CONFIG_MAP).await;
        let stored = stored.with_context(|| format!("cannot read ConfigMap {SYSTEM_NAMESPACE}/{CONFIG_MAP}"))?;
        Ok(stored.and_then(|map| serde_json::from_value(json!(map.data)).ok()))
    }

    pub(crate) async fn write(&self, client: &Client) -> Result<()> {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": CONFIG_MAP}, "data": self});
        let params = PatchParams::apply("allot-bootstrap").force();
        let written = config_maps(client).patch(CONFIG_MAP, &params, &Patch::Apply(map)).await;
        written.map(drop).with_context(|| format!("cannot write ConfigMap {SYSTEM_NAMESPACE}/{CONFIG_MAP}"))
    }

    /// Describes the destination.
    pub(crate) fn destination(&self) -> String {
        format!("Cluster {} at {}", self.cluster, self.server)
    }

    fn check_can_run(&self, dir: &DataDir) -> Result<(), Failure> {
        match self.state {
            State::Preparing => Ok(()),
            State::Moved => Err(dir.moved_to(&self.destination())),
            State::Frozen => {
                let (root, destination) = (dir.root().display(), self.destination());
                let message = format!(
                    "data directory {root} is frozen, because its move to {destination} was interrupted; run \
                     `allot bootstrap` again"
                );
                Err(Failure::new(Code::DataDirForeign, message))
            }
        }
    }
}

fn config_maps(client: &Client) -> Api<ConfigMap> {
    Api::namespaced(client.clone(), SYSTEM_NAMESPACE)
}

/// The purpose for which a [`Platform`] starts.
#[derive(Clone, Copy)]
pub(super) enum Usage {
    /// The platform runs controllers for as long as it serves.
    Permanent,
    /// The platform runs controllers only until its landscape is frozen.
    Bootstrap,
}

impl Usage {
    /// Rejects a moved directory before anything in it changes.
    pub(super) fn check_dir(self, dir: &DataDir) -> Result<(), Failure> {
        match self {
            Usage::Permanent => dir.check_not_moved(),
            Usage::Bootstrap => Ok(()),
        }
    }

    /// Enforces the record of a move. Call it before the server accepts connections.
    pub(super) async fn check_record(self, landscape: &Landscape, dir: &DataDir) -> Result<(), Failure> {
        match (self, Record::read(landscape.client()).await?) {
            (Usage::Permanent, Some(record)) => record.check_can_run(dir)?,
            (Usage::Bootstrap, Some(record)) if record.state != State::Preparing => landscape.freeze(),
            _ => {}
        }
        Ok(())
    }
}

/// An embedded platform whose controllers start on demand and stop before its API does.
pub(crate) struct BootstrapServer {
    platform: Platform,
    landscape: Landscape,
    settings: Settings,
    controllers: Tasks,
}

impl BootstrapServer {
    /// Starts the API server. It is frozen if the record says so.
    pub(crate) async fn start(options: Options, failure_signal: FailureSignal) -> Result<Self, Failure> {
        let settings = options.settings();
        let (platform, landscape, credentials) =
            Platform::serve(Usage::Bootstrap, options, failure_signal.clone()).await?;
        credentials.publish(&platform.tasks)?;
        Ok(BootstrapServer { platform, landscape, settings, controllers: Tasks::with_failure_signal(failure_signal) })
    }

    /// Returns the client that can still write to a frozen server.
    pub(crate) fn client(&self) -> &Client {
        self.landscape.client()
    }

    pub(crate) fn dir(&self) -> &DataDir {
        &self.platform.dir
    }

    /// Returns the path of the admin kubeconfig.
    pub(crate) fn kubeconfig(&self) -> &Path {
        self.platform.kubeconfig()
    }

    /// Starts the controllers. Call it only while the state is [`State::Preparing`].
    pub(crate) async fn start_controllers(&self) -> Arc<Controllers> {
        let controllers = self.landscape.start_controllers(&self.controllers, self.client(), &self.settings);
        controllers.synced().await;
        controllers
    }

    /// Stops the controllers, and rejects users' writes until the process exits.
    pub(crate) async fn freeze(&self) {
        self.landscape.freeze();
        self.controllers.stop().await;
    }

    pub(crate) async fn stop(self) {
        self.controllers.stop().await;
        self.platform.stop().await;
    }
}
