//! The server of `allot up`, which runs the API server, the controllers and the built-in providers in one process.

pub mod bootstrap;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::RuntimeKind;
use allotment_api::tenancy::login::{Endpoint, LoginInfo, LoginIssuer};
use allotment_apiserver::AddressRange;
use allotment_apiserver::audit::AuditLog;
use allotment_apiserver::auth::OidcAuthenticator;
use allotment_apiserver::server::ApiServer;
use allotment_apiserver::shares::ShareLimits;
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_controllers::Settings;
use allotment_core::quota::TenantLimits;
use allotment_framework::{FailureSignal, LeaseTiming, Tasks};
use allotment_landscape::BackupSettings;
use allotment_landscape::{Config, Definitions, Landscape, VirtualClusters};
use allotment_pki::{CertificatePair, Kubeconfig, KubeconfigUser, RandomKeys};
use allotment_processes::control_planes::substitute::FlagCheck;
use allotment_processes::providers::{self, Children, ChildrenConfig};
use allotment_store::{EtcdOptions, Keyring};
use allotment_system::daemon::{CLUSTER_NAME, address_change};
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure};
use allotment_system::files::write_private;
use anyhow::Context as _;
use futures::future::LocalBoxFuture;
use tracing::warn;

use crate::bootstrap::Usage;
use crate::certificates::{self, Issuer};
use crate::control_planes::{self, ControlPlaneSettings};
use crate::env::system_env;
use crate::storage::{self, Claimed, Storage};
use crate::{etcd, fatal, fleets, listen, openmcp, outputs, replica, service, shared_identity, transfer, upgrade};

/// The options for starting a [`PlatformServer`].
#[derive(Clone, Debug)]
pub struct Options {
    pub data_dir: PathBuf,
    /// The keys for encryption at rest.
    pub keyring: Option<Keyring>,
    /// The listen address. If unset, the previous address or the default is used.
    pub listen: Option<SocketAddr>,
    pub control_planes: ControlPlaneSettings,
    /// The lifetime of tokens issued for AccessRequests.
    pub access_token_lifetime: Duration,
    /// The time that a new Cluster has to become ready before the scheduler tries another one.
    pub provisioning_deadline: Duration,
    /// The lifetime of the serving and admin certificates. They are reissued at startup and before they expire.
    pub leaf_lifetime: Duration,
    pub oidc: Option<Arc<OidcAuthenticator>>,
    /// The secret that `allot login` sends to the issuer. Everybody can read it.
    pub public_client_secret: Option<String>,
    pub audit_log: Option<AuditLog>,
    /// The default storage quota of logical clusters.
    pub tenant_limits: TenantLimits,
    /// The shares of users. The memory limit is detected if it is unset.
    pub share_limits: ShareLimits,
    pub simulate_rollouts: bool,
    pub webhook_allowed_addresses: Vec<AddressRange>,
    /// An additional path to write the admin kubeconfig to.
    pub kubeconfig: Option<PathBuf>,
    /// The directory of allowed provider executables. If unset, none may run.
    pub provider_dir: Option<PathBuf>,
    /// The advertised `https://HOST[:PORT]`. Defaults to the one in etcd, and then to the listen address.
    pub url: Option<String>,
    pub etcd: Option<EtcdOptions>,
    /// The duration of the leader's Lease, on etcd.
    pub lease_duration: Duration,
    /// The environment name to pass to providers.
    pub environment: String,
    /// The settings of the cluster provider for OpenMCP, if it runs.
    pub openmcp: Option<openmcp::Settings>,
}

impl Options {
    /// Returns the defaults of `allot up` for an embedded store in `data_dir`, except that any loopback port is used.
    pub fn on_loopback(data_dir: PathBuf, check_flags: FlagCheck) -> Self {
        Options {
            data_dir,
            keyring: None,
            listen: Some(([127, 0, 0, 1], 0).into()),
            control_planes: ControlPlaneSettings::new(check_flags),
            access_token_lifetime: Duration::from_secs(12 * 3600),
            provisioning_deadline: Duration::from_secs(30 * 60),
            leaf_lifetime: Duration::from_secs(90 * 24 * 3600),
            oidc: None,
            public_client_secret: None,
            audit_log: None,
            tenant_limits: TenantLimits::default(),
            share_limits: ShareLimits::default(),
            simulate_rollouts: false,
            webhook_allowed_addresses: Vec::new(),
            kubeconfig: None,
            provider_dir: None,
            url: None,
            etcd: None,
            lease_duration: Duration::from_secs(10),
            environment: "default".to_owned(),
            openmcp: None,
        }
    }

    pub(crate) fn settings(&self) -> Settings {
        Settings {
            access_token_lifetime: self.access_token_lifetime,
            provisioning_deadline: self.provisioning_deadline,
            without_catalog: false,
        }
    }
}

/// A running platform.
pub struct PlatformServer {
    dir: DataDir,
    kubeconfig: PathBuf,
    address: SocketAddr,
    url: String,
    server: ApiServer,
    virtual_clusters: Arc<VirtualClusters>,
    pub(crate) store: Storage,
    pub(crate) tasks: Tasks,
    /// The leader election and the controllers, on etcd.
    election: Tasks,
}

impl PlatformServer {
    /// Starts the platform, and returns once it can grant requests and the kubeconfig is written.
    ///
    /// `failure_signal` is triggered if an essential task fails, including during startup.
    pub fn start(options: Options, failure_signal: FailureSignal) -> LocalBoxFuture<'static, Result<Self, Failure>> {
        Box::pin(async move {
            let settings = options.settings();
            let timing = LeaseTiming::new(options.lease_duration);
            let (platform, landscape, credentials) =
                PlatformServer::serve(Usage::Permanent, options, failure_signal).await?;
            if let Err(error) = landscape.clusters().check_issuer(landscape.client()).await {
                platform.stop().await;
                return Err(error.into());
            }
            if platform.is_replica() {
                let identity = replica::lease_identity(&system_env());
                let may_lead = upgrade::finish(&platform.tasks, &platform.store);
                landscape.run_replica(&platform.election, settings, identity, timing, may_lead).await;
            } else {
                landscape.supervise_controllers(&platform.tasks, settings).await;
            }
            credentials.publish(&platform.tasks)?;
            Ok(platform)
        })
    }

    /// Serves the API and installs the platform's objects. The caller starts the controllers and publishes the
    /// credentials.
    async fn serve(
        usage: Usage,
        options: Options,
        failure_signal: FailureSignal,
    ) -> Result<(Self, Landscape, Credentials), Failure> {
        let definitions = tokio::task::spawn_blocking(Definitions::generate);
        if let Some(path) = &options.kubeconfig {
            outputs::check_kubeconfig(path)?;
        }
        let provider_dir = options.provider_dir.as_deref().map(providers::provider_dir).transpose()?;
        let dir = DataDir::inspect(&options.data_dir)?.with_keyring(options.keyring.clone());
        dir.check_embedded()?;
        let uses_etcd = options.etcd.is_some();
        storage::check_storage(&dir, uses_etcd)?;
        usage.check_dir(&dir)?;
        dir.undo_fs_group();
        let control_planes = control_planes::options(
            &options.control_planes,
            RuntimeKind::Logical,
            dir.root(),
            options.leaf_lifetime,
            uses_etcd,
        )?;
        let env = system_env();
        let Claimed { listener, storage: store, identity, url: public_url, former_urls } =
            claim(&dir, &options).await?;
        let address = listener.address;
        let own_url = format!("https://{address}");
        if let Some(previous) = dir.address()?.filter(|previous| *previous != address && public_url == own_url) {
            warn!("{}", address_change(previous, address));
        }
        dir.set_address(address)?;
        let now = env.now();
        // Without --url, the stored URL may be the address of another replica.
        let url = if options.url.is_some() || address.ip().is_unspecified() { public_url.clone() } else { own_url };
        let names = certificates::server_names(&public_url, &former_urls, address);
        let issuer = Issuer::new(&identity.authority, &names, options.leaf_lifetime);
        let certificates = issuer.serving_certificates(env.clone(), now)?;
        let root_ca_pem: Arc<str> = identity.authority.certificate().to_pem().into();

        let config = Config {
            store: store.store(),
            seams: env,
            keys: Arc::new(RandomKeys),
            authority: identity.authority.clone(),
            service_account_key: identity.service_account_key.clone(),
            created: identity.created()?,
            url: public_url.clone(),
            programs: store.programs(),
        };
        let landscape = Landscape::serve(config).await.map_err(anyhow::Error::from)?;
        usage.check_record(&landscape, &dir).await?;
        let server = landscape.server().clone();
        transfer::restored::publish(server.store().as_ref(), landscape.client()).await?;
        transfer::restored::suspend_access(landscape.clusters(), landscape.client()).await?;
        server.start_event_expiry();
        let listen = (!uses_etcd).then_some(address);
        let advertised = public_url.clone();
        let saved = shared_identity::SharedIdentity {
            identity,
            url: public_url,
            former_urls: former_urls.clone(),
            listen,
            platform: None,
        };
        server.expect_stored_tenants().await.context("cannot list the stored clusters")?;

        let tasks = Tasks::with_failure_signal(failure_signal.clone());
        fatal::monitor(&tasks, &server, &store);
        let backups = BackupSettings { identity: transfer::identity_object(&saved)?, keyring: options.keyring.clone() };
        landscape.clusters().serve_backups(backups, landscape.client().clone(), &tasks);
        let children = Children::new(ChildrenConfig {
            provider_dir,
            dir: dir.providers()?,
            client: landscape.client().clone(),
            url: url.clone(),
            root_ca_pem: root_ca_pem.clone(),
            environment: options.environment,
            tasks: tasks.clone(),
        });
        openmcp::set_token_lifetime(landscape.clusters(), options.openmcp.as_ref());
        let landscape = landscape
            .with_runner(Arc::new(children))
            .with_control_planes(control_planes)
            .with_gardener()
            .with_virtual_clusters()
            .with_scheduling_strategy(options.control_planes.scheduling_strategy)
            .with_tenancy()
            .with_leader_tasks(openmcp::embedded(options.openmcp, options.oidc.as_deref()));
        landscape.clusters().set_tenant_limits(options.tenant_limits);
        server.set_share_limits(crate::memory::with_detected_limit(options.share_limits));
        landscape.clusters().set_simulate_rollouts(options.simulate_rollouts);
        server.set_webhook_allowed_addresses(options.webhook_allowed_addresses.clone());
        server.set_oidc_authenticator(options.oidc.clone());
        let people = options.oidc.as_ref().and_then(|oidc| oidc.first_issuer()).map(|config| {
            // Everybody can read this, and the file may also hold a key.
            let ca = config.ca_pem.as_ref().map(|pem| allotment_pki::login::certificates_only(pem));
            LoginIssuer {
                endpoint: Endpoint { url: config.issuer_url.clone(), ca },
                client_id: config.client_id.clone(),
                client_secret: options.public_client_secret.clone(),
            }
        });
        server.set_former_urls(former_urls.clone());
        let info = LoginInfo {
            former_urls,
            server: Endpoint { url: advertised, ca: Some(root_ca_pem.to_string()) },
            issuer: people,
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            encryption_keys: options.keyring.as_ref().map(Keyring::ids).unwrap_or_default(),
            ..LoginInfo::default()
        };
        landscape.clusters().serve_logins(info, options.access_token_lifetime);
        server.set_audit_log(options.audit_log.clone());
        landscape.clusters().set_fleet_options(fleets::options());
        landscape.clusters().set_serving_certificates(certificates.clone());
        landscape.clusters().serve_shared_clusters();
        // A bootstrap server may never start its controllers.
        if matches!(usage, Usage::Permanent) {
            landscape.clusters().hold_requests_until_synced();
        }
        service::serve(&tasks, listener, server_config(certificates.clone())?, &server);
        // If the other thread panicked, repeating its work reports the cause.
        let definitions = async { definitions.await.unwrap_or_else(|_| Definitions::generate()) };
        landscape.ensure_with(definitions).await.map_err(anyhow::Error::from)?;

        let paths = [Some(dir.kubeconfig()), options.kubeconfig.clone()].into_iter().flatten().collect();
        let credentials = Credentials { issuer, certificates, issued_at: now, url: url.clone(), root_ca_pem, paths };
        let kubeconfig = options.kubeconfig.unwrap_or_else(|| dir.kubeconfig());
        let election = Tasks::with_failure_signal(failure_signal);
        let virtual_clusters = landscape.clusters().virtual_clusters();
        let platform =
            PlatformServer { dir, kubeconfig, address, url, server, virtual_clusters, store, tasks, election };
        Ok((platform, landscape, credentials))
    }

    /// Returns the path of the admin kubeconfig.
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// Returns the API server's URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns whether the store is etcd, which other replicas may use too.
    pub fn is_replica(&self) -> bool {
        self.store.is_shared()
    }

    pub fn data_dir(&self) -> &Path {
        self.dir.root()
    }

    /// Returns whether the API server listens on a loopback address.
    pub fn is_loopback(&self) -> bool {
        self.address.ip().is_loopback()
    }

    /// Stops the controllers and the API server, then closes the store.
    pub fn stop(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            // After a fatal error, the controllers may not work, and the stop has little time.
            if self.tasks.failure_signal().reason().is_none() {
                self.virtual_clusters.return_routes().await;
            }
            // Releasing the Lease needs the API server.
            self.election.stop().await;
            // Stop both concurrently: the listener waits for open requests, and watches end only when the server stops.
            tokio::join!(self.tasks.stop(), self.server.stop());
            self.store.close().await;
        })
    }
}

/// Opens the store, binds the address and loads the keys.
async fn claim(dir: &DataDir, options: &Options) -> Result<Claimed, Failure> {
    if let Some(etcd) = etcd::open_optional(options.etcd.clone()).await? {
        return Claimed::etcd(dir, etcd, options.listen, options.url.clone(), None).await;
    }
    // Validate the keys first. Opening the store can write, and an unusable directory must stay unchanged.
    let existing = dir.identity()?;
    let opened = listen::claim(dir, options.listen, listen::PortConflict::PickAnother).await?;
    Claimed::embedded(dir, opened, existing, options.url.clone())
}

/// The serving certificate and the admin kubeconfig files, which are renewed together.
struct Credentials {
    pub(crate) issuer: Issuer,
    certificates: Arc<ServingCertificates>,
    pub(crate) issued_at: jiff::Timestamp,
    url: String,
    pub(crate) root_ca_pem: Arc<str>,
    paths: Vec<PathBuf>,
}

impl Credentials {
    /// Writes the kubeconfigs, and starts the renewal in `tasks`.
    pub(crate) fn publish(self, tasks: &Tasks) -> Result<(), Failure> {
        let Credentials { url, root_ca_pem, issued_at, .. } = &self;
        let text = kubeconfig(url, root_ca_pem, self.issuer.admin(*issued_at)?);
        for path in &self.paths {
            let Err(error) = write_private(path, text.as_bytes()) else { continue };
            if outputs::can_reuse_kubeconfig(path, &error, url, root_ca_pem, issued_at.as_second()) {
                // Start anyway, so that the data stays readable on a full disk.
                warn!(path = %path.display(), %error, "failed to rewrite the kubeconfig, keeping the existing one");
                continue;
            }
            let message = format!("cannot write the kubeconfig {}: {error}", path.display());
            return Err(Failure::new(Code::Failed, message));
        }
        let issuer = self.issuer.clone();
        let serving = self.certificates.clone();
        let issued_at = self.issued_at;
        let rewrite = move |now| std::future::ready(self.rewrite(now));
        tasks.spawn(certificates::renew(issuer, serving, system_env(), issued_at, rewrite));
        Ok(())
    }

    /// Rewrites the files with a new certificate. Fails rather than overwrite a file that the user has replaced.
    fn rewrite(&self, now: jiff::Timestamp) -> anyhow::Result<()> {
        let text = kubeconfig(&self.url, &self.root_ca_pem, self.issuer.admin(now)?);
        for path in &self.paths {
            outputs::check_kubeconfig(path).map_err(|failure| failure.error)?;
            let written = write_private(path, text.as_bytes());
            written.with_context(|| format!("cannot write the kubeconfig {}", path.display()))?;
        }
        Ok(())
    }
}

fn kubeconfig(url: &str, root_ca_pem: &str, admin: CertificatePair) -> String {
    let kubeconfig = Kubeconfig {
        name: CLUSTER_NAME.to_owned(),
        server: url.to_owned(),
        ca_pem: Some(root_ca_pem.to_owned()),
        tls_server_name: None,
        namespace: None,
        user: KubeconfigUser::ClientCertificate(admin),
    };
    kubeconfig.to_yaml().to_string()
}
