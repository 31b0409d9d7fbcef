//! The state that all requests to the console share.

use std::sync::Arc;

use allotment_client::connection::PlatformClient;
use allotment_client::dry_run::DryRun;
use tokio::sync::Mutex;

use crate::cache::Cache;
use crate::certificates::Certificates;
use crate::guard::Guard;
use crate::shell::Shell;

/// The state that all requests share.
pub(crate) struct Console {
    pub(crate) platform: PlatformClient,
    /// The caller's user name, if the API server reports it.
    pub(crate) user: Option<String>,
    pub(crate) guard: Guard,
    pub(crate) cache: Arc<Cache>,
    pub(crate) certificates: Arc<Certificates>,
    pub(crate) shell: Arc<Shell>,
    pub(crate) dry_run: Mutex<DryRun>,
}
