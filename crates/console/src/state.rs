//! The state that all requests of one user share.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use allotment_client::calls::dry_run::DryRun;
use allotment_client::connection::PlatformClient;
use k8s_openapi::api::authentication::v1::{SelfSubjectReview, UserInfo};
use kube::Api;
use kube::api::PostParams;
use tokio::sync::{Mutex, Notify};
use tokio_util::sync::CancellationToken;

use crate::cache::Cache;
use crate::certificates::Certificates;
use crate::cpu::CpuShare;
use crate::navigation::Navigation;
use crate::permissions::Permissions;
use crate::personal::Personal;
use crate::problem::Problem;
use crate::shell::Shell;

/// The state of a personal console, or of one session of a shared console.
pub(crate) struct Console {
    pub(crate) platform: PlatformClient,
    /// The caller's user name, if the API server reports it.
    pub(crate) user: Option<String>,
    /// The groups of a shared console's user.
    pub(crate) groups: RefCell<Vec<String>>,
    /// The issuer's grant that the session revokes at its end, unless a newer session has taken it over.
    pub(crate) grant: RefCell<Option<String>>,
    /// Notified whenever a view is rendered.
    pub(crate) rendered: Notify,
    /// Whether the process also serves other users, and so must not trust this one.
    pub(crate) is_shared: bool,
    /// Cancelled when the session ends.
    pub(crate) ended: CancellationToken,
    pub(crate) cpu: Rc<CpuShare>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) certificates: Arc<Certificates>,
    pub(crate) navigation: Arc<Navigation>,
    pub(crate) permissions: Arc<Permissions>,
    pub(crate) personal: Arc<Personal>,
    /// The URL below which the platform serves clusters, if that is not the URL of its API server.
    pub(crate) clusters_url: Option<String>,
    pub(crate) shell: Arc<Shell>,
    pub(crate) dry_run: Mutex<DryRun>,
}

impl Console {
    pub(crate) fn new(
        platform: PlatformClient,
        user: Option<String>,
        cache: Cache,
        shell: Shell,
    ) -> anyhow::Result<Self> {
        Ok(Console {
            user,
            groups: RefCell::default(),
            grant: RefCell::default(),
            rendered: Notify::new(),
            is_shared: false,
            ended: CancellationToken::new(),
            cpu: Rc::new(CpuShare::unlimited()),
            cache: Arc::new(cache),
            certificates: Arc::default(),
            navigation: Arc::default(),
            permissions: Arc::default(),
            personal: Arc::default(),
            clusters_url: None,
            shell: Arc::new(shell),
            dry_run: Mutex::new(DryRun::new(&platform)?),
            platform,
        })
    }
}

/// Asks the API server who the caller is.
pub(crate) async fn user_info(client: &kube::Client) -> Result<UserInfo, Problem> {
    let api = Api::<SelfSubjectReview>::all(client.clone());
    let review = api.create(&PostParams::default(), &SelfSubjectReview::default()).await?;
    Ok(review.status.and_then(|status| status.user_info).unwrap_or_default())
}
