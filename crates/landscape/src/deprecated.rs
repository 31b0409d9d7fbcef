//! Former names of public items.

use allotment_controllers::Settings;
use allotment_controllers::frame::{DataDirId, LeaderElector, LeaseTiming, Tasks, Term};
use kube::Client;

use crate::webhook::WebhookCa;
use crate::{ExternalConfig, ExternalLandscape, Landscape, LandscapeError, LogicalClusters, LogicalClustersConfig};

/// Former name of [`ExternalLandscape`].
#[deprecated(note = "use `ExternalLandscape`")]
pub type Beside = ExternalLandscape;

/// Former name of [`ExternalConfig`].
#[deprecated(note = "use `ExternalConfig`")]
pub type BesideConfig = ExternalConfig;

/// Former name of [`LogicalClusters`].
#[deprecated(note = "use `LogicalClusters`")]
pub type Planes = LogicalClusters;

/// Former name of [`LogicalClustersConfig`].
#[deprecated(note = "use `LogicalClustersConfig`")]
pub type PlanesConfig = LogicalClustersConfig;

impl Landscape {
    /// Calls [`Self::supervise_controllers`].
    #[deprecated(note = "use `supervise_controllers`")]
    pub async fn keep_controllers(self, tasks: &Tasks, settings: Settings) {
        self.supervise_controllers(tasks, settings).await;
    }
}

impl ExternalLandscape {
    /// Calls [`Self::missing_permissions`].
    #[deprecated(note = "use `missing_permissions`")]
    pub async fn missing_rights(&self) -> Result<Vec<String>, LandscapeError> {
        self.missing_permissions().await
    }

    /// Calls [`Self::leader_elector`].
    #[deprecated(note = "use `leader_elector`")]
    pub fn candidate(&self, timing: LeaseTiming, data_dir: DataDirId) -> LeaderElector {
        self.leader_elector(timing, data_dir)
    }

    /// Calls [`Self::webhook_ca`].
    #[deprecated(note = "use `webhook_ca`")]
    pub async fn authority(&self) -> Result<Option<WebhookCa>, LandscapeError> {
        self.webhook_ca().await
    }

    /// Calls [`Self::clear_caches`].
    #[deprecated(note = "use `clear_caches`")]
    pub fn rest(&self) {
        self.clear_caches();
    }

    /// Calls [`Self::leader_client`].
    #[deprecated(note = "use `leader_client`")]
    pub fn guarded(&self, term: &Term) -> Client {
        self.leader_client(term)
    }

    /// Calls [`Self::reconcile_installation`].
    #[deprecated(note = "use `reconcile_installation`")]
    pub async fn keep(&self, client: &Client) {
        self.reconcile_installation(client).await;
    }
}
