//! The dependencies that all plugins share, and conversions between the API server's types and the rules' types.

use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use allotment_admission::{Caller, Config, Denial, Operation, Write};
use allotment_api::catalog;
use allotment_api::names::GROUP;
use allotment_api::requests::Cluster;
use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest};
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_controllers::cluster_id;
use allotment_controllers::controlplanes::ControlPlaneOptions;
use allotment_core::controlplanes::Channels;
use allotment_framework::ObjectKey;
use allotment_machinery::env::Clock;
use allotment_machinery::json;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::{Store, Tenant};
use kube::Client;
use serde::Serialize;

use super::signatures::is_signed;
use crate::admission_key::CurrentKey;
use crate::controllers::CurrentControllers;
use crate::directory::ServedClusters;

/// The dependencies of an admission plugin.
pub(crate) struct Context {
    pub(super) config: Config,
    pub(super) clock: Arc<dyn Clock>,
    /// The source of cached objects. It is empty during startup and restarts, so plugins must work without it.
    pub(crate) controllers: CurrentControllers,
    /// The store, in embedded mode.
    pub(super) store: Option<Arc<dyn Store>>,
    /// The store, in embedded mode and only if other replicas admit writes to it too.
    pub(super) shared_store: Option<Arc<dyn Store>>,
    /// Whether another replica may be running the controllers, in embedded mode.
    pub(crate) is_standby: AtomicBool,
    /// The key that signs objects, in external mode.
    pub(crate) key: CurrentKey,
    pub(crate) logical_clusters: Mutex<Option<ServedClusters>>,
    client: OnceLock<Client>,
    pub(super) control_planes: OnceLock<ControlPlaneOptions>,
}

impl fmt::Debug for Context {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Context").field("config", &self.config).finish_non_exhaustive()
    }
}

impl Context {
    /// Creates a context that treats `platform_user` as the platform's own identity.
    pub(crate) fn new(platform_user: &str, clock: Arc<dyn Clock>) -> Self {
        let config = Config { platform_users: [platform_user.to_owned()].into() };
        Context {
            config,
            clock,
            controllers: CurrentControllers::default(),
            store: None,
            shared_store: None,
            is_standby: AtomicBool::new(false),
            key: CurrentKey::default(),
            logical_clusters: Mutex::default(),
            client: OnceLock::new(),
            control_planes: OnceLock::new(),
        }
    }

    /// Returns the store with the objects of a logical or virtual Cluster, and their tenant there.
    ///
    /// # Errors
    /// Fails if this replica does not serve the Cluster yet, so that a check of its objects cannot be skipped.
    pub(super) fn objects_of(&self, cluster: &Cluster) -> Result<(Arc<dyn Store>, Tenant), ApiError> {
        let served = self.logical_clusters.lock().ignore_poison().clone();
        let found = served.and_then(|served| served.find(&ObjectKey::of(&cluster.metadata), &cluster_id(cluster)));
        let (server, tenant) = found
            .ok_or_else(|| ApiError::unavailable("the cluster's objects cannot be checked yet; retry in a moment"))?;
        Ok((server.store().clone(), tenant))
    }

    /// Gives the plugins the store. They coordinate with other replicas through it, if it is shared.
    pub(crate) fn with_store(mut self, store: &Arc<dyn Store>) -> Self {
        self.store = Some(store.clone());
        self.shared_store = store.is_shared().then(|| store.clone());
        self
    }

    /// Sets the client for lookups, unless one is set. The embedded server needs its plugins before it has clients.
    pub(crate) fn set_client(&self, client: Client) {
        let _ = self.client.set(client);
    }

    /// Sets the templates and runtimes that control planes are validated against, unless they are set.
    pub(crate) fn set_control_planes(&self, options: ControlPlaneOptions) {
        let _ = self.control_planes.set(options);
    }

    pub(super) fn channels(&self) -> Arc<Channels> {
        self.control_planes.get().map_or_else(Channels::embedded, |options| options.channels.clone())
    }

    /// Returns whether a stored object of Gardener's API group has bypassed admission.
    pub(super) fn is_unsigned(&self, resource: &str, object: &impl Serialize) -> bool {
        self.key.get().is_some_and(|key| key.is_complete && !is_signed(&key, resource, &serde_json::json!(object)))
    }

    pub(super) fn client(&self) -> Option<&Client> {
        self.client.get()
    }

    /// Returns whether `group` has kinds of the platform, and an external API server serves them.
    pub(super) fn is_external_platform_group(&self, group: &str) -> bool {
        let is_external = self.store.is_none();
        is_external && (group.ends_with(GROUP) || group == catalog::GROUP)
    }

    /// Converts a request to the input of the pure rules. Returns `None` for CONNECT.
    pub(super) fn write<'a>(&self, request: &'a AdmissionRequest<'_>, caller: &'a Caller) -> Option<Write<'a>> {
        Some(Write {
            operation: operation(request)?,
            kind: request.kind,
            subresource: request.subresource,
            namespace: request.namespace,
            name: request.name,
            object: &*request.object,
            old: request.old,
            caller,
            now: self.clock.now(),
        })
    }
}

/// Returns the request's operation, or `None` for CONNECT, which stores nothing.
pub(super) fn operation(request: &AdmissionRequest<'_>) -> Option<Operation> {
    match request.operation {
        AdmissionOperation::Create => Some(Operation::Create),
        AdmissionOperation::Update => Some(Operation::Update),
        AdmissionOperation::Delete => Some(Operation::Delete),
        AdmissionOperation::Connect => None,
    }
}

pub(super) fn caller(user: &UserInfo) -> Caller {
    Caller { username: user.name.clone(), uid: user.uid.clone(), groups: user.groups.clone() }
}

pub(super) fn denial_error(denial: Denial, request: &AdmissionRequest<'_>) -> ApiError {
    match denial {
        Denial::Invalid(errors) => ApiError::invalid(request.group, request.kind, request.name, &errors),
        Denial::Forbidden(message) => {
            let about = ErrorSubject { group: request.group, resource: request.resource, name: request.name };
            ApiError::forbidden(about, &message)
        }
    }
}

/// Encodes a value for insertion into the admitted object.
pub(super) fn to_json(value: &impl Serialize) -> Result<json::Value, ApiError> {
    let text = serde_json::to_vec(value).map_err(|error| ApiError::internal(error.to_string()))?;
    json::parse(&text).map_err(|error| ApiError::internal(error.to_string()))
}
