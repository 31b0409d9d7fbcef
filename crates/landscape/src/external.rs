//! External mode: the platform runs against an API server that it does not own.
//!
//! # Flow
//! Every replica creates the namespaces, serves the webhooks and keeps its caches warm ([`ExternalLandscape::stand_by`]). The
//! leader installs the webhook configurations first, so that no object is stored without admission. It then installs
//! the CRDs, roles and default objects ([`ExternalLandscape::install`]) and runs the controllers ([`ExternalLandscape::run_controllers`]).

mod installation;
mod optional_areas;
mod repair;
mod restore;
mod retry;
mod webhooks;

use std::fmt;
use std::sync::{Arc, OnceLock};

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_apiserver::auth::GROUP_MASTERS;
use allotment_controllers::providers::Deployments;
use allotment_controllers::{Controllers, ControllersBuilder, Settings};
use allotment_framework::{DataDirId, Env, LeaderElector, LeaseTiming, LogThrottle, Tasks, Term};
use allotment_pki::KeySource;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::api::PostParams;
use kube::{Api, Client};
use tracing::warn;

use crate::admission::Context;
use crate::admission::in_flight::InFlightWrites;
use crate::areas::{self, Area};
use crate::error::{LandscapeError, call_failed};
use crate::logical_clusters::{LogicalClusters, OptionalAreas};
use crate::webhook::{Authenticator, Webhook, WebhookAddress, redacting_client};

/// Name of the leader election Lease in namespace `allot-system`.
pub const LEASE: &str = "allot-controllers";
const FIELD_MANAGER: &str = "allot-controllers";

/// Configuration of an [`ExternalLandscape`].
pub struct ExternalConfig {
    /// A client of the external API server.
    pub client: Client,
    /// The clock and random source.
    pub seams: Env,
    /// Source of new private keys.
    pub keys: Arc<dyn KeySource>,
    /// The address at which the API server reaches the webhooks.
    pub address: WebhookAddress,
    /// Controller settings.
    pub settings: Settings,
    /// The landscape name that is passed to external providers.
    pub environment: String,
    /// This replica's identity for leader election. It must never be reused.
    pub identity: String,
}

impl fmt::Debug for ExternalConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ExternalConfig").field("address", &self.address).finish_non_exhaustive()
    }
}

/// A landscape on an external API server.
pub struct ExternalLandscape {
    client: Client,
    env: Env,
    keys: Arc<dyn KeySource>,
    address: WebhookAddress,
    settings: Settings,
    environment: String,
    identity: String,
    throttle: LogThrottle,
    /// The platform's user name on the API server.
    user: String,
    areas: Vec<Area>,
    admission: Arc<Context>,
    authenticator: Arc<Authenticator>,
    in_flight: Arc<InFlightWrites>,
    /// The handler for `areas`, built on first use.
    webhook: OnceLock<Webhook>,
    optional: OptionalAreas,
}

impl fmt::Debug for ExternalLandscape {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ExternalLandscape").field("user", &self.user).finish_non_exhaustive()
    }
}

impl ExternalLandscape {
    /// Connects to the API server and determines the platform's user name.
    ///
    /// # Errors
    /// Fails if the SelfSubjectReview fails or returns no user name.
    pub async fn connect(config: ExternalConfig) -> Result<Self, LandscapeError> {
        let ExternalConfig { client, seams: env, keys, address, settings, environment, identity } = config;
        let client = redacting_client(client);
        let areas = areas::enabled(&settings);
        let reviews = Api::<SelfSubjectReview>::all(client.clone());
        let response = reviews.create(&PostParams::default(), &SelfSubjectReview::default()).await;
        let response = response.map_err(|error| call_failed("determine the platform's user name".to_owned(), error))?;
        let user_info = response.status.and_then(|status| status.user_info).unwrap_or_default();
        let user = user_info.username.filter(|name| !name.is_empty()).ok_or(LandscapeError::Nobody)?;
        if let Some(reason) = shared_identity_warning(&user, &user_info.groups.unwrap_or_default()) {
            warn!(%user, "{reason}; admission treats every client with this identity as the platform, so use a dedicated \
             ServiceAccount");
        }
        let admission = Arc::new(Context::new(&user, env.clock.clone()));
        let authenticator = Arc::new(Authenticator::new(env.clone(), admission.key.clone()));
        admission.set_client(client.clone());
        let throttle = LogThrottle::default();
        let in_flight = Arc::new(InFlightWrites::new(admission.clone(), env.clone()));
        Ok(ExternalLandscape {
            client,
            env,
            keys,
            address,
            settings,
            environment,
            identity,
            throttle,
            user,
            areas,
            in_flight,
            admission,
            authenticator,
            webhook: OnceLock::new(),
            optional: OptionalAreas::default(),
        })
    }

    /// Returns the platform's user name on the API server.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Returns this replica's leader elector.
    pub fn leader_elector(&self, timing: LeaseTiming, data_dir: DataDirId) -> LeaderElector {
        let client = self.client.clone();
        let identity = self.identity.clone();
        LeaderElector::new(client, SYSTEM_NAMESPACE, LEASE, identity, self.env.clone(), timing)
            .with_data_dir_id(data_dir)
    }

    /// Starts the caches in `tasks` without any controllers, and gives them to admission once they have synced.
    pub async fn stand_by(&self, tasks: &Tasks) {
        let builder = ControllersBuilder::watch_only(tasks, &self.client).admission_check(Some(self.authenticator()));
        let controllers = self.optional.watch_only(builder, &self.settings);
        controllers.synced().await;
        self.admission.controllers.set(controllers);
    }

    /// Gives admission's caches to `clusters`. A standby that serves a shared store calls it after [`Self::stand_by`].
    pub fn share_caches(&self, clusters: &LogicalClusters) {
        clusters.connect(&self.client, &self.admission);
        if let Some(controllers) = self.admission.controllers.get() {
            clusters.set_controllers(&controllers);
        }
    }

    /// On a shared store, revokes access to `clusters` until `tasks` stop. A standby calls it after [`Self::stand_by`].
    pub fn revoke_as_standby(&self, clusters: &LogicalClusters, tasks: &Tasks) {
        if let Some(controllers) = self.admission.controllers.get() {
            clusters.revoke_as_standby(tasks, &self.client, &controllers);
        }
    }

    /// On a shared store, serves the virtual clusters to their Pods until `tasks` stop, also as a standby.
    pub fn serve_pods(&self, clusters: &LogicalClusters, tasks: &Tasks) {
        clusters.serve_pods(tasks, &self.optional);
    }

    /// Stops admission from using the caches. Call it when their watches end, because they then become stale.
    pub fn clear_caches(&self) {
        self.admission.controllers.clear();
    }

    /// Returns a client that rejects writes after leadership is lost.
    pub fn leader_client(&self, term: &Term) -> Client {
        term.fenced_client(self.client.clone())
    }

    /// Starts the controllers in `tasks`. The leader calls it with its [`Self::leader_client`].
    ///
    /// On a shared store, pass them to [`LogicalClusters::set_controllers`] once they have synced.
    pub fn run_controllers(&self, tasks: &Tasks, client: &Client, clusters: &LogicalClusters) -> Arc<Controllers> {
        clusters.connect(&self.client, &self.admission);
        let images = Deployments::new(client.clone(), self.environment.clone());
        let providers = clusters.providers(client.clone()).with_runner(Arc::new(images));
        let providers = providers.with_admission_check(self.authenticator());
        let controllers =
            clusters.start_controllers(tasks, client, providers, &self.env, &self.settings, &self.optional);
        let admission = self.admission.clone();
        let started = controllers.clone();
        tasks.spawn(async move {
            // The standby caches are more complete until these have synced.
            started.synced().await;
            admission.controllers.set(started);
        });
        controllers
    }
}

/// Returns a warning if other clients probably share this identity. They would bypass the ownership rules.
fn shared_identity_warning(user: &str, groups: &[String]) -> Option<&'static str> {
    if groups.iter().any(|group| group == GROUP_MASTERS) {
        return Some("the platform runs as a member of system:masters");
    }
    let is_dedicated = user.starts_with("system:serviceaccount:") && !user.ends_with(":default");
    if !is_dedicated {
        return Some("the platform does not run as a dedicated ServiceAccount");
    }
    None
}
