//! The clients and settings of the hosts. Every replica has them, for admission and for streams.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::hosts::HostConfig;
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::reasons::{HostCondition, HostReason};
use allotment_controllers::instance::{CurrentInstance, Fence, FenceError, RecordKind};
pub(crate) use allotment_controllers::providers::host_role::secret_of;
use allotment_controllers::providers::untrusted_client;
use allotment_fields::Fields as _;
use allotment_framework::client::ClientConfig;
use allotment_framework::error_chain;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_machinery::{json, yaml};
use allotment_workloads::Kind;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use kube::{Client, ResourceExt as _};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::api::Api;
use crate::names::digest;
use crate::settings::Settings;
use crate::translate::namespace::Wiring;

/// The time after which a replica reads a ProviderConfig and its Secret again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for one request to a host outside the syncer, while a user or a check waits.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The conditions of the features that a host can lack.
pub(crate) const FEATURES: [HostCondition; 5] = [
    HostCondition::Volumes,
    HostCondition::Metrics,
    HostCondition::DisruptionBudgets,
    HostCondition::Routes,
    HostCondition::GrpcRoutes,
];

/// A host, as its ProviderConfig described it at one time.
#[derive(Clone)]
pub(crate) struct Connection {
    /// Its writes fail unless this instance of the platform holds the host.
    pub(crate) api: Api,
    fence: Fence,
    pub(crate) settings: Settings,
    /// The platform's user name on the host.
    pub(crate) user: String,
    /// A digest of the credentials.
    pub(crate) credentials: String,
    pub(crate) config: HostConfig,
    read_at: Instant,
}

/// The reason why a host cannot be used, with its fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Problem {
    pub(crate) reason: HostReason,
    pub(crate) message: String,
}

#[derive(Default)]
pub(crate) struct Connections {
    known: Mutex<BTreeMap<String, Arc<Connection>>>,
    /// The clients that a simulation uses for its hosts, whatever their kubeconfigs say.
    pub(crate) in_process: Mutex<BTreeMap<String, Client>>,
    pub(crate) instance: CurrentInstance,
}

impl Problem {
    pub(crate) fn new(reason: HostReason, message: impl Into<String>) -> Self {
        Problem { reason, message: message.into() }
    }

    /// Describes a failed request to the host.
    pub(crate) fn of_request(error: &kube::Error) -> Self {
        match error {
            kube::Error::Api(status) if status.code == 401 => Problem::new(
                HostReason::HostUnavailable,
                "the host rejects the credentials; run `allot create host` again",
            ),
            kube::Error::Api(status) if status.code == 403 => Problem::new(
                HostReason::MissingPermissions,
                format!("{}; run `allot create host` again", status.message),
            ),
            error => {
                let message =
                    format!("{}; check that the host runs and that the platform reaches it", error_chain(error));
                Problem::new(HostReason::HostUnavailable, message)
            }
        }
    }
}

impl Connection {
    #[cfg(test)]
    pub(crate) fn for_test(client: Client, config: HostConfig) -> Self {
        let fence = Fence::new(&CurrentInstance::default(), client.clone(), RecordKind::Namespace, None);
        let api = Api::new(client);
        let settings = Settings::new(&config.spec);
        let user = "syncer".to_owned();
        Connection { api, fence, settings, user, credentials: String::new(), config, read_at: Instant::now() }
    }

    /// Confirms that this instance of the platform holds the host.
    pub(crate) async fn hold(&self) -> Result<(), Problem> {
        self.fence.hold().await.map_err(|error| match error {
            FenceError::NotHolder(cause) => Problem::new(HostReason::Taken, cause.to_string()),
            FenceError::Request(error) => Problem::of_request(&error),
        })
    }

    pub(crate) fn is_ready(&self) -> bool {
        has_passed(&self.config, HostCondition::Ready)
    }

    /// Returns whether the host has one of the [`FEATURES`].
    pub(crate) fn offers(&self, feature: HostCondition) -> bool {
        self.settings.offers(feature)
    }

    /// Returns the facts that the leader has published, once it listens for the host's Pods.
    pub(crate) fn wiring(&self) -> Option<Wiring> {
        let status = self.config.status.as_ref()?;
        let platform = status.platform_address.as_ref()?.parse().ok()?;
        Some(self.wiring_with(platform, visit_address(&self.config), &status.nameservers))
    }

    pub(crate) fn wiring_with(
        &self,
        platform: SocketAddr,
        visits: Option<SocketAddr>,
        nameservers: &[String],
    ) -> Wiring {
        Wiring {
            user: self.user.clone(),
            platform,
            visits,
            platform_namespace: self
                .config
                .spec
                .host
                .in_cluster
                .then(|| self.api.client.default_namespace().to_owned()),
            nameservers: nameservers.iter().filter_map(|address| address.parse().ok()).collect(),
            pod_setup: Default::default(),
            shared_services: Vec::new(),
            offers: Default::default(),
            registry_port: None,
            controllers: Vec::new(),
        }
    }
}

/// Returns the address for visits that the leader has published.
pub(crate) fn visit_address(config: &HostConfig) -> Option<SocketAddr> {
    config.status.as_ref()?.visit_address.as_ref()?.parse().ok()
}

pub(crate) fn has_passed(config: &HostConfig, check: HostCondition) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.type_ == check.as_str() && condition.status == "True")
}

/// Returns whether a host has the condition `Freedoms`, which shows that its nodes serve or have served an owner.
pub(crate) fn has_freedoms(config: &HostConfig) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.type_ == HostCondition::Freedoms.as_str())
}

/// Returns whether a host's status says that its local nodes are starting.
pub(crate) fn is_starting(config: &HostConfig) -> bool {
    has_reason(config, HostCondition::Ready, HostReason::Starting)
}

/// Returns whether another instance of the platform holds a host, or may hold it.
pub(crate) fn is_taken(config: &HostConfig) -> bool {
    has_reason(config, HostCondition::Connected, HostReason::Taken)
}

pub(crate) fn has_reason(config: &HostConfig, check: HostCondition, reason: HostReason) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.type_ == check.as_str() && condition.reason == reason.as_str())
}

/// Runs requests to a host with a timeout.
pub(crate) async fn within_timeout<T>(requests: impl Future<Output = kube::Result<T>>) -> kube::Result<T> {
    tokio::time::timeout(REQUEST_TIMEOUT, requests).await.map_err(|elapsed| kube::Error::Service(Box::new(elapsed)))?
}

impl Connections {
    pub(crate) fn in_process(&self, host: &str) -> Option<Client> {
        self.in_process.lock().ignore_poison().get(host).cloned()
    }

    /// Returns a host, or `None` if its ProviderConfig does not exist. While the platform's API server is unavailable,
    /// the result can be older than [`REFRESH_INTERVAL`].
    pub(crate) async fn get(&self, platform: &Client, name: &str) -> Result<Option<Arc<Connection>>, Problem> {
        let cached = self.known.lock().ignore_poison().get(name).cloned();
        if cached.as_ref().is_some_and(|it| it.is_ready() && it.read_at.elapsed() < REFRESH_INTERVAL) {
            return Ok(cached);
        }
        match within_timeout(kube::Api::<HostConfig>::all(platform.clone()).get_opt(name)).await {
            Ok(Some(config)) => self.refresh(platform, config).await.map(Some),
            Ok(None) => {
                self.known.lock().ignore_poison().remove(name);
                Ok(None)
            }
            Err(_) if cached.is_some() => Ok(cached),
            Err(error) => Err(unreadable("its ProviderConfig", &error)),
        }
    }

    /// Reads the credentials of `config`. The client is reused unless they have changed.
    pub(crate) async fn refresh(&self, platform: &Client, config: HostConfig) -> Result<Arc<Connection>, Problem> {
        let name = config.name_any();
        if let Some(error) = crate::settings::validate_config(&name, &config.spec).first() {
            return Err(invalid(error.to_string()));
        }
        let kubeconfig = match secret_of(&config) {
            Some((secret, key)) => Some(read_kubeconfig(platform, &secret, key).await?),
            None => None,
        };
        let credentials = kubeconfig.as_ref().map(|text| digest(text.as_bytes())).unwrap_or_default();
        let cached = self.known.lock().ignore_poison().get(&name).filter(|it| it.credentials == credentials).cloned();
        let (api, fence, user) = match cached {
            Some(cached) => (cached.api.clone(), cached.fence.clone(), cached.user.clone()),
            None => {
                let (api, user) =
                    connect(self.in_process(&name), kubeconfig.as_ref().map(|text| text.as_str())).await?;
                let fence = Fence::new(&self.instance, api.client, RecordKind::Namespace, Some(&config.metadata));
                (Api::new(fence.client()), fence, user)
            }
        };
        let features = FEATURES.into_iter().filter(|feature| has_passed(&config, *feature)).collect();
        let had_owner = config.spec.owner.is_none() && has_freedoms(&config);
        let settings = Settings { features, had_owner, ..Settings::new(&config.spec) };
        let connection =
            Arc::new(Connection { api, fence, settings, user, credentials, config, read_at: Instant::now() });
        self.known.lock().ignore_poison().insert(name, connection.clone());
        Ok(connection)
    }
}

async fn read_kubeconfig(platform: &Client, name: &str, key: &str) -> Result<Zeroizing<String>, Problem> {
    let secret = within_timeout(Api::new(platform.clone()).get(Kind::Secret, PLANES_NAMESPACE, name)).await;
    let secret = secret.map_err(|error| unreadable("its Secret", &error))?;
    let bytes = secret.and_then(|secret| STANDARD.decode(secret.entry("data", key)?).ok()).map(Zeroizing::new);
    let text = bytes.and_then(|bytes| Some(Zeroizing::new(yaml::decode(&bytes).ok()?.into_owned())));
    text.ok_or_else(|| {
        invalid(format!(
            "Secret {PLANES_NAMESPACE}/{name} has no kubeconfig in the key {key:?}; run `allot create host`"
        ))
    })
}

/// Returns a client and its user name. Without a kubeconfig, it uses the ServiceAccount of the platform's Pod.
async fn connect(in_process: Option<Client>, kubeconfig: Option<&str>) -> Result<(Api, String), Problem> {
    let client = match (in_process, kubeconfig) {
        (Some(client), _) => Ok(client),
        (None, Some(text)) => untrusted_client(text).map_err(|fault| format!("the kubeconfig cannot be used: {fault}")),
        (None, None) => match ClientConfig::in_cluster().transpose() {
            Some(config) => config.and_then(|config| config.client()).map_err(|error| error.to_string()),
            None => Err("spec.host.inCluster: the platform does not run in a Pod; use `allot create host`".to_owned()),
        },
    };
    let api = Api::new(client.map_err(invalid)?);
    let review = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});
    let review = api.send(Method::POST, "/apis/authentication.k8s.io/v1/selfsubjectreviews", Some(review));
    let review = within_timeout(review).await.map_err(|error| Problem::of_request(&error))?;
    Ok((api, review.text("status.userInfo.username").to_owned()))
}

fn invalid(message: String) -> Problem {
    Problem::new(HostReason::InvalidConfig, message)
}

fn unreadable(what: &str, error: &kube::Error) -> Problem {
    Problem::new(HostReason::HostUnavailable, format!("the platform cannot read {what}: {}", error_chain(error)))
}
