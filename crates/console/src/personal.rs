//! The user's personal access, and the connections that use it.
//!
//! No watch reports this access, because a guest cannot read the AccessRequest that names them. Views poll it instead.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::tenancy::login::{AccessName, LoginInfo, PersonalAccess};
use allotment_client::access::login_server::LoginServer;
use allotment_client::access::roles;
use allotment_client::clusters::pods::Pods;
use allotment_client::connection::PlatformClient;
use allotment_client::login::login_command;
use allotment_core::write::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use tokio::time::{Instant, timeout};

use crate::problem::Problem;

/// The time for which a listing is kept.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The time after which a view is shown without the listing.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for which a connection is reused. Each new one takes a token, which the audit log records.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(5 * 60);
/// A user has few clusters open at once.
const MAX_CONNECTIONS: usize = 4;

/// The recent results for one user.
#[derive(Default)]
pub(crate) struct Personal {
    listing: Mutex<Option<Dated<Listing>>>,
    /// By AccessRequest.
    connections: Mutex<BTreeMap<ObjectKey, Dated<Pods>>>,
}

/// The clusters to which the user has personal access.
#[derive(Default)]
pub(crate) struct Listing {
    /// The command that signs in to the platform, if the user can have personal access.
    pub(crate) login_command: Option<String>,
    /// By ClusterRequest.
    pub(crate) clusters: BTreeMap<ObjectKey, PersonalCluster>,
    /// Why the clusters are unknown.
    pub(crate) problem: Option<Problem>,
}

/// The user's access with the highest role in one cluster.
pub(crate) struct PersonalCluster {
    pub(crate) access: ObjectKey,
    pub(crate) shared_by: String,
    pub(crate) role: &'static str,
    /// The namespace in the cluster, unless the access is cluster-wide.
    pub(crate) namespace: Option<String>,
}

struct Dated<T> {
    created: Instant,
    value: Arc<T>,
}

impl Personal {
    pub(crate) async fn listing(&self, platform: &PlatformClient, trusted_urls: &[&str]) -> Arc<Listing> {
        if let Some(recent) = self.listing.lock().ignore_poison().as_ref()
            && recent.created.elapsed() < REFRESH_INTERVAL
        {
            return recent.value.clone();
        }
        let timed_out = Problem::Failed("the platform's login server did not respond".to_owned());
        let result = timeout(LIST_TIMEOUT, list(platform, trusted_urls)).await.unwrap_or(Err(timed_out));
        let listing = result.unwrap_or_else(|problem| Listing { problem: Some(problem), ..Listing::default() });
        let value = Arc::new(listing);
        *self.listing.lock().ignore_poison() = Some(Dated { created: Instant::now(), value: value.clone() });
        value
    }

    /// Connects with personal access. Returns `None` unless a trusted URL issues its tokens.
    pub(crate) async fn connect(
        &self,
        platform: &PlatformClient,
        trusted_urls: &[&str],
        access: &ObjectKey,
    ) -> Result<Option<Arc<Pods>>, Problem> {
        if let Some(recent) = self.recent_connection(access) {
            return Ok(Some(recent));
        }
        let name = AccessName { namespace: access.namespace.clone(), name: access.name.clone() };
        let Some(pods) = Pods::with_login(trusted_urls, platform, &name).await? else { return Ok(None) };
        let value = Arc::new(pods);
        let mut connections = self.connections.lock().ignore_poison();
        if connections.len() >= MAX_CONNECTIONS {
            connections.clear();
        }
        connections.insert(access.clone(), Dated { created: Instant::now(), value: value.clone() });
        Ok(Some(value))
    }

    /// Drops the connections after a failed read, because a change of the access ends its tokens.
    pub(crate) fn disconnect(&self) {
        self.connections.lock().ignore_poison().clear();
    }

    pub(crate) fn clear(&self) {
        self.listing.lock().ignore_poison().take();
        self.disconnect();
    }

    fn recent_connection(&self, access: &ObjectKey) -> Option<Arc<Pods>> {
        let mut connections = self.connections.lock().ignore_poison();
        connections.retain(|_, connection| connection.created.elapsed() < CONNECTION_LIFETIME);
        connections.get(access).map(|connection| connection.value.clone())
    }
}

impl Listing {
    pub(crate) fn has_login(&self) -> bool {
        self.login_command.is_some()
    }
}

async fn list(platform: &PlatformClient, trusted_urls: &[&str]) -> Result<Listing, Problem> {
    let Some(server) = LoginServer::of(platform, trusted_urls).await? else { return Ok(Listing::default()) };
    let info = LoginInfo { server: server.endpoint().clone(), ..LoginInfo::default() };
    let clusters = server.list().await?.into_iter().map(summarize).collect();
    Ok(Listing { login_command: Some(login_command(&info)), clusters, problem: None })
}

fn summarize(personal: PersonalAccess) -> (ObjectKey, PersonalCluster) {
    let summary = PersonalCluster {
        access: ObjectKey::new(personal.access.namespace, personal.access.name),
        shared_by: personal.shared_by,
        role: roles::name_of(&personal.permissions, &personal.prefix),
        namespace: personal.permissions.first().and_then(|permission| permission.namespace.clone()),
    };
    (ObjectKey::new(personal.cluster.namespace, personal.cluster.name), summary)
}
