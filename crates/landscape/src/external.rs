//! External mode: the platform runs against an API server that it does not own.
//!
//! # Flow
//! Every replica creates the namespaces, serves the webhooks and keeps its caches warm ([`ExternalLandscape::stand_by`]). The
//! leader installs the webhook configurations first, so that no object is stored without admission. It then installs
//! the CRDs, roles and default objects ([`ExternalLandscape::install`]) and runs the controllers ([`ExternalLandscape::run_controllers`]).

mod retry;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::gardener::GardenerConfig;
use allotment_api::hosts::HostConfig;
use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::nodes::NodePool;
use allotment_api::requests::AccessRequest;
use allotment_apiserver::auth::GROUP_MASTERS;
use allotment_controllers::controlplanes::ControlPlaneOptions;
use allotment_controllers::framework::{
    DataDirId, Env, LeaderElector, LeaseTiming, LogThrottle, Tasks, Term, log_failure,
};
use allotment_controllers::providers::Deployments;
use allotment_controllers::{Controllers, ControllersBuilder, Settings};
use allotment_core::placement::Strategy;
use allotment_machinery::backoff::exponential;
use allotment_pki::KeySource;
use futures::future::join;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::retry::{retry, with_timeout};
use crate::admission::Context;
use crate::admission::bypass_audit::BypassAudit;
use crate::admission::in_flight::InFlightWrites;
use crate::admission::signer::{SignatureCheck, Signer};
use crate::admission::snapshots::{SnapshotAdmission, SnapshotSigner};
use crate::areas::{self, Area};
use crate::error::{LandscapeError, call_failed};
use crate::install::manifests::Installer;
use crate::install::{conflicts, disabled, permissions, watch};
use crate::logical_clusters::{LogicalClusters, OptionalAreas};
use crate::webhook::{Authenticator, CaStore, Configurations, Webhook, WebhookAddress, WebhookCa, redacting_client};

/// Name of the leader election Lease in namespace `allot-system`.
pub const LEASE: &str = "allot-controllers";
const FIELD_MANAGER: &str = "allot-controllers";
/// Interval for reconciling the installation when no watch event arrives.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);
/// Delay between a watch event and reconciliation.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// Number of changes without a quiet minute after which the debounce delay starts to double.
const BACKOFF_THRESHOLD: u32 = 16;
const MAX_DEBOUNCE: Duration = Duration::from_millis(25_600);
/// Delay between a change of the installation and the audit, in which the API server loads the webhooks again.
const AUDIT_DELAY: Duration = Duration::from_secs(2);
/// Timeout for one audit. The objects that it has signed by then stay signed.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(300);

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
        let (client, areas) = (redacting_client(client), areas::enabled(&settings));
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
        let (throttle, in_flight) =
            (LogThrottle::default(), Arc::new(InFlightWrites::new(admission.clone(), env.clone())));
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

    /// Enables nested control planes. The landscape adds the logical runtime to `options`.
    ///
    /// If permissions are missing or another system serves the kinds, it logs a warning and leaves them disabled.
    ///
    /// # Errors
    /// Fails if the API server is unavailable.
    pub async fn with_control_planes(mut self, mut options: ControlPlaneOptions) -> Result<Self, LandscapeError> {
        if let Some(obstacle) = self.obstacle::<NestedControlPlane>(areas::controlplanes::AREA).await? {
            warn!("nested control planes are disabled: {obstacle}, then restart");
            return Ok(self);
        }
        self.admission.set_control_planes(options.clone());
        self = self.with_area(areas::controlplanes::AREA);
        if options.nodes.is_some() {
            if let Some(obstacle) = self.obstacle::<NodePool>(areas::nodes::AREA).await? {
                warn!("worker nodes are disabled: {obstacle}, then restart");
                options.nodes = None;
            } else {
                self = self.with_area(areas::nodes::AREA);
            }
        }
        self.optional.control_planes = Some(options);
        Ok(self)
    }

    /// Enables projects, groups and Shoot placement, unless the catalog is disabled.
    ///
    /// If permissions are missing or another system serves the kinds, it logs a warning and leaves them disabled.
    ///
    /// # Errors
    /// Fails if the API server is unavailable.
    pub async fn with_tenancy(mut self) -> Result<Self, LandscapeError> {
        if self.settings.without_catalog {
            return Ok(self);
        }
        if let Some(obstacle) = self.obstacle::<RoleBinding>(areas::tenancy::AREA).await? {
            warn!("projects and Shoot placement are disabled: {obstacle}, then restart");
            return Ok(self);
        }
        self.optional.tenancy = true;
        Ok(self.with_area(areas::tenancy::AREA))
    }

    /// Sets the Shoot scheduler's strategy, unless its ConfigMap sets one.
    #[must_use]
    pub fn with_scheduling_strategy(mut self, strategy: Strategy) -> Self {
        self.optional.scheduling_strategy = strategy;
        self
    }

    /// Enables the provider `gardener`.
    ///
    /// If permissions are missing or an external provider defines its kinds, it logs a warning and leaves it disabled.
    ///
    /// # Errors
    /// Fails if the API server is unavailable.
    pub async fn with_gardener(mut self) -> Result<Self, LandscapeError> {
        if let Some(obstacle) = self.obstacle::<GardenerConfig>(areas::gardener::AREA).await? {
            warn!("the provider builtin:gardener is disabled: {obstacle}, then restart");
            return Ok(self);
        }
        self.optional.gardener = true;
        Ok(self.with_area(areas::gardener::AREA))
    }

    /// Enables the provider `virtual`.
    ///
    /// If permissions are missing or an external provider defines its kind, it logs a warning and leaves it disabled.
    ///
    /// # Errors
    /// Fails if the API server is unavailable.
    pub async fn with_virtual_clusters(mut self) -> Result<Self, LandscapeError> {
        if let Some(obstacle) = self.obstacle::<HostConfig>(areas::hosts::AREA).await? {
            warn!("virtual clusters are disabled: {obstacle}, then restart");
            return Ok(self);
        }
        self.optional.hosts = true;
        Ok(self.with_area(areas::hosts::AREA))
    }

    fn with_area(mut self, area: Area) -> Self {
        self.areas.push(area);
        self.webhook = OnceLock::new();
        self
    }

    /// Returns why an area that watches `K` cannot run on this API server, and the fix.
    async fn obstacle<K>(&self, area: Area) -> Result<Option<String>, LandscapeError>
    where
        K: Resource<DynamicType = ()> + Clone + fmt::Debug + DeserializeOwned,
    {
        let (client, area) = (&self.client, &[area]);
        let mut missing = permissions::missing(client, area).await?;
        // Some authorizers cannot list their rules, so try a request too.
        let listed = Api::<K>::all(client.clone()).list(&ListParams::default().limit(1)).await;
        if missing.is_empty() && matches!(listed, Err(kube::Error::Api(status)) if status.code == 403) {
            missing.push(format!("list {}", K::plural(&())));
        }
        if let Some(first) = missing.first() {
            let user = &self.user;
            return Ok(Some(format!("{user} lacks permissions such as `{first}`; apply deploy/controllers/rbac.yaml")));
        }
        match check_kinds(client, area).await {
            Err(LandscapeError::Foreign { found }) => Ok(Some(format!("another system manages {found}; remove it"))),
            result => result.map(|()| None),
        }
    }

    /// Returns the platform's user name on the API server.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Returns the required permissions that the platform lacks, such as `list, watch namespaces`.
    ///
    /// # Errors
    /// Fails if the API server is unavailable.
    pub async fn missing_permissions(&self) -> Result<Vec<String>, LandscapeError> {
        permissions::missing(&self.client, &self.areas).await
    }

    /// Checks that no other system serves the kinds of the enabled areas.
    ///
    /// # Errors
    /// Fails on a conflict, or if the API server is unavailable.
    pub async fn check_kinds(&self) -> Result<(), LandscapeError> {
        check_kinds(&self.client, &self.areas).await
    }

    fn installer(&self, client: &Client) -> Installer<'_> {
        Installer::new(client.clone(), FIELD_MANAGER, &self.areas).preserving_foreign(self.throttle.clone())
    }

    /// Returns the handler for admission reviews.
    pub fn webhook(&self) -> Webhook {
        let build = || {
            let chain = areas::admission_chain(&self.areas, &self.admission);
            Webhook::new(chain.with_last(SignatureCheck(self.authenticator.key.clone())))
                .with_claims(self.in_flight.clone())
        };
        self.webhook.get_or_init(build).clone()
    }

    /// Returns the handler for the mutating webhook, for callers that can get objects signed.
    #[doc(hidden)]
    pub fn signing_webhook(&self) -> Webhook {
        let (key, context) = (self.authenticator.key.clone(), self.admission.clone());
        let [chain, rules] = [(); 2].map(|()| areas::admission_chain(&self.areas, &context));
        let chain = chain.with_last(SnapshotSigner(SnapshotAdmission(context.clone())));
        Webhook::new(chain.with_last(Signer { key, context, rules }))
    }

    /// Lets the validating webhook hold the claims of catalog writes in `tasks`, until the API server has stored them.
    #[doc(hidden)]
    pub fn hold_claims_in(&self, tasks: &Tasks) {
        self.in_flight.run_in(tasks);
    }

    /// Returns the authenticator for the webhooks' callers.
    #[doc(hidden)]
    pub fn authenticator(&self) -> Arc<Authenticator> {
        self.authenticator.clone()
    }

    /// Keeps the authenticator current in `tasks`, and returns when it is ready.
    #[doc(hidden)]
    pub async fn start_authenticator(&self, tasks: &Tasks) {
        let (authenticator, client) = (self.authenticator(), self.client.clone());
        let synced = [CancellationToken::new(), CancellationToken::new()];
        let [has_key, is_sharing] = synced.clone();
        tasks.spawn(async move {
            join(authenticator.watch(&client, has_key), authenticator.share_announcements(&client, is_sharing)).await;
        });
        join(synced[0].cancelled(), synced[1].cancelled()).await;
    }

    /// Creates the platform's namespaces, which the Lease requires. Retries transient errors indefinitely.
    ///
    /// # Errors
    /// Fails if the API server rejects a request.
    pub async fn namespaces(&self) -> Result<(), LandscapeError> {
        let installer = self.installer(&self.client);
        retry(|| installer.namespaces()).await
    }

    /// Returns this replica's leader elector.
    pub fn leader_elector(&self, timing: LeaseTiming, data_dir: DataDirId) -> LeaderElector {
        let (client, identity) = (self.client.clone(), self.identity.clone());
        LeaderElector::new(client, SYSTEM_NAMESPACE, LEASE, identity, self.env.clone(), timing)
            .with_data_dir_id(data_dir)
    }

    /// Returns the webhook CA, if a leader has created it.
    ///
    /// # Errors
    /// Fails if its Secret cannot be read.
    pub async fn webhook_ca(&self) -> Result<Option<WebhookCa>, LandscapeError> {
        self.ca_store(self.client.clone()).read().await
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

    /// On a shared store, serves the virtual clusters to their Pods until `tasks` stop, also as a standby.
    #[doc(hidden)]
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

    /// Installs the webhook CA and configurations. The leader calls it with its [`Self::leader_client`].
    ///
    /// # Errors
    /// Fails if the API server rejects a request.
    pub async fn install_webhooks(&self, client: &Client) -> Result<(), LandscapeError> {
        retry(|| self.ensure_webhooks(client, true)).await
    }

    /// Installs the CRDs, waits until the webhooks are in effect, then installs roles and default objects. The leader
    /// calls it with its [`Self::leader_client`].
    ///
    /// # Errors
    /// Fails if the API server rejects a request.
    pub async fn install(&self, client: &Client) -> Result<(), LandscapeError> {
        let installer = self.installer(client);
        retry(|| installer.crds()).await?;
        retry(|| self.probe_webhooks(client)).await?;
        retry(|| installer.roles()).await?;
        retry(|| installer.defaults()).await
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
        let (admission, started) = (self.admission.clone(), controllers.clone());
        tasks.spawn(async move {
            // The standby caches are more complete until these have synced.
            started.synced().await;
            admission.controllers.set(started);
        });
        controllers
    }

    /// Repairs the webhook configurations and CRDs after every change, and periodically. This also rotates the
    /// webhooks' tokens, and reports the objects that bypassed admission. Runs until dropped.
    pub async fn reconcile_installation(&self, client: &Client) {
        let repaired = Notify::new();
        join(self.repair_installation(client, &repaired), self.audit(client, &repaired)).await;
    }

    /// Audits the signatures now, and after every change of the installation. The hourly rotation is such a change.
    async fn audit(&self, client: &Client, repaired: &Notify) {
        let resources = self.areas.iter().flat_map(Area::resources).flat_map(|(_, plurals)| plurals).collect();
        let audit = BypassAudit { client, env: &self.env, manager: FIELD_MANAGER, resources };
        let mut repeats = 0_u32;
        loop {
            let is_done = self.authenticator.required_key().is_none()
                || match timeout(AUDIT_TIMEOUT, audit.run()).await {
                    Ok(Ok(is_done)) => is_done,
                    Ok(Err(error)) => {
                        log_failure(&self.throttle, "failed to check the admission signatures, retrying", &error);
                        false
                    }
                    Err(_) => false,
                };
            repeats = if is_done { 0 } else { repeats.saturating_add(1) };
            if is_done {
                repaired.notified().await;
            }
            sleep(exponential(AUDIT_DELAY, RESYNC_INTERVAL, repeats.saturating_sub(1))).await;
        }
    }

    async fn repair_installation(&self, client: &Client, repaired: &Notify) {
        let installer = self.installer(client).reporting_repairs(self.env.clone());
        let (mut changes, mut changed) = (watch::changes(client, &self.areas), 0_u32);
        loop {
            tokio::select! {
                biased;
                () = changes.next() => {
                    // Back off if another controller keeps reverting the repairs.
                    let delay = exponential(DEBOUNCE, MAX_DEBOUNCE, changed.saturating_sub(BACKOFF_THRESHOLD));
                    changes.skip_for(delay).await;
                    changed = changed.saturating_add(1);
                }
                () = sleep(RESYNC_INTERVAL) => changed = 0,
            }
            if let Err(error) = with_timeout(self.ensure_webhooks(client, false)).await {
                log_failure(&self.throttle, "failed to reconcile webhooks, retrying", &error);
            }
            if changed > 0 {
                repaired.notify_one();
            }
            if let Err(error) = with_timeout(installer.crds()).await {
                log_failure(&self.throttle, "failed to reconcile CRDs, retrying", &error);
            }
            if let Err(error) = with_timeout(conflicts::check_api_services(client, &self.areas)).await {
                log_failure(
                    &self.throttle,
                    "the check for conflicting APIServices failed, retrying in a minute",
                    &error,
                );
            }
        }
    }

    async fn ensure_webhooks(&self, client: &Client, is_takeover: bool) -> Result<(), LandscapeError> {
        // Read this before any write. In an initialized landscape, a missing configuration was deleted.
        let is_initialized = self.installer(client).is_initialized().await?;
        // Replicas start to serve when the CA exists, and need the key by then.
        let paths = &self.authenticator.ensure_paths(client, &*self.keys, FIELD_MANAGER).await?;
        let bundle = self.ca_store(client.clone()).ensure().await?;
        let (address, user) = (&self.address, self.user.as_str());
        let (env, term, areas) = (&self.env, self.identity.as_str(), &self.areas);
        let (manager, bundle) = (FIELD_MANAGER, bundle.as_str());
        let disabled = &disabled::leftover_rules(client, areas).await?;
        Configurations {
            client,
            env,
            manager,
            term,
            address,
            paths,
            user,
            bundle,
            areas,
            disabled,
            is_initialized,
            is_takeover,
        }
        .apply()
        .await
    }

    fn ca_store(&self, client: Client) -> CaStore {
        CaStore::new(client, self.keys.clone(), self.env.clone(), FIELD_MANAGER)
    }

    /// Checks that the API server calls both webhooks, with a dry run that must be mutated and then fail validation.
    async fn probe_webhooks(&self, client: &Client) -> Result<(), LandscapeError> {
        let rule = serde_json::json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]});
        let probe = serde_json::json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
            "metadata": {"name": "probe"}, "spec": {"permissions": [{"rules": [rule]}]}});
        let kind = "AccessRequest";
        let probe: AccessRequest = serde_json::from_value(probe)
            .map_err(|error| LandscapeError::Manifest { kind, source: Box::new(error) })?;
        let params = PostParams { dry_run: true, field_manager: Some(FIELD_MANAGER.to_owned()) };
        let not_ready =
            |reason: String| LandscapeError::Wait { what: "the admission webhooks".to_owned(), source: reason.into() };
        match Api::<AccessRequest>::namespaced(client.clone(), SYSTEM_NAMESPACE).create(&params, &probe).await {
            Err(kube::Error::Api(status)) if status.code == 422 => Ok(()),
            // The mutating webhook is not in effect yet. Any other 403 is a missing permission, which is permanent.
            Err(kube::Error::Api(status)) if status.code == 403 && status.message.contains("admission webhook") => {
                Err(not_ready(status.message.clone()))
            }
            Err(error) => Err(call_failed("probe the admission webhooks".to_owned(), error)),
            Ok(_) => Err(not_ready("the API server does not call the webhooks yet".to_owned())),
        }
    }
}

async fn check_kinds(client: &Client, areas: &[Area]) -> Result<(), LandscapeError> {
    // Check APIServices first, because discovery fails while an aggregated server is down.
    with_timeout(conflicts::check_api_services(client, areas)).await?;
    conflicts::check_resources(client, areas).await
}

/// Returns a warning if other clients probably share this identity. They would bypass the ownership rules.
fn shared_identity_warning(user: &str, groups: &[String]) -> Option<&'static str> {
    if groups.iter().any(|group| group == GROUP_MASTERS) {
        return Some("the platform runs as a member of system:masters");
    }
    let is_dedicated = user.starts_with("system:serviceaccount:") && !user.ends_with(":default");
    (!is_dedicated).then_some("the platform does not run as a dedicated ServiceAccount")
}
