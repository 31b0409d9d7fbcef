//! The temporary server of `allot bootstrap`.

use std::path::Path;
use std::sync::Arc;

use allotment_controllers::{Controllers, Settings};
use allotment_framework::{FailureSignal, Tasks};
use allotment_landscape::Landscape;
use allotment_system::data_dir::DataDir;
use allotment_system::exit::Failure;
use anyhow::Result;
use futures::future::LocalBoxFuture;
use kube::Client;

use super::{Options, PlatformServer};
use crate::bootstrap::Usage;

/// An embedded platform whose controllers start on demand and stop before its API does.
pub struct BootstrapServer {
    platform: PlatformServer,
    pub landscape: Landscape,
    settings: Settings,
    controllers: Tasks,
}

impl BootstrapServer {
    /// Starts the API server. It is frozen if the record says so.
    pub fn start(options: Options, failure_signal: FailureSignal) -> LocalBoxFuture<'static, Result<Self, Failure>> {
        Box::pin(async move {
            let settings = options.settings();
            let (platform, landscape, credentials) =
                PlatformServer::serve(Usage::Bootstrap, options, failure_signal.clone()).await?;
            credentials.publish(&platform.tasks)?;
            Ok(BootstrapServer {
                platform,
                landscape,
                settings,
                controllers: Tasks::with_failure_signal(failure_signal),
            })
        })
    }

    /// Returns the client that can still write to a frozen server.
    pub fn client(&self) -> &Client {
        self.landscape.client()
    }

    pub fn dir(&self) -> &DataDir {
        &self.platform.dir
    }

    /// Returns the path of the admin kubeconfig.
    pub fn kubeconfig(&self) -> &Path {
        self.platform.kubeconfig()
    }

    /// Starts the controllers. Call it only while the state is `State::Preparing`.
    pub fn start_controllers(&self) -> LocalBoxFuture<'_, Arc<Controllers>> {
        Box::pin(async move {
            let controllers = self.landscape.start_controllers(&self.controllers, self.client(), &self.settings);
            controllers.synced().await;
            controllers
        })
    }

    /// Stops the controllers, and rejects users' writes until the process exits.
    pub fn freeze(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            self.landscape.freeze();
            self.controllers.stop().await;
        })
    }

    pub fn stop(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            self.controllers.stop().await;
            self.platform.stop().await;
        })
    }
}
