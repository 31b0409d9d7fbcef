//! Runs the watches, and applies the plans of [`translate`].

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::names::ACCESS_REQUEST;
use allotment_controllers::framework::{
    Change, Env, LogThrottle, Next, ObjectKey, Queue, Reconcile, ReconcileError, Tasks, error_chain, is_not_found,
    run_controller, watch_events,
};
use allotment_machinery::backoff::exponential;
use async_trait::async_trait;
use futures::StreamExt as _;
use http::HeaderValue;
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions, Request};
use kube::client::Body;
use kube::runtime::watcher::{Config, Event};
use kube::{Api, Client, Resource as _};
use tokio::sync::Notify;
use tracing::{info, warn};

use crate::settings::Settings;
use crate::state::{State, is_relevant};
use crate::translate::{self, Action, Input, Plan, Rejection, Write};
use crate::types::{Kind, MANAGED_LABEL, TENANT, is_terminating};

const FIELD_MANAGER: &str = "allot-openmcp";
const MAX_CONCURRENCY: usize = 8;
/// Maximum writes in one reconcile, before other keys get their turn.
const MAX_STEPS: usize = 32;
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
/// Maximum delay before the provider notices that OpenMCP's CRDs were installed.
const MAX_BACKOFF: Duration = Duration::from_secs(2);
/// The kinds that have a controller.
const RECONCILED: [Kind; 3] = [Kind::Profile, Kind::Cluster, Kind::Access];

/// Starts the provider in `tasks`. Only the leader may call it. It waits until OpenMCP's CRDs are installed.
pub fn start(tasks: &Tasks, client: &Client, env: &Env, settings: Settings) {
    let provider = Arc::new(Provider {
        settings,
        env: env.clone(),
        platform: client.clone(),
        tenant: impersonate_tenant(client.clone()),
        state: Mutex::default(),
        queues: Default::default(),
        synced: Notify::new(),
        throttle: LogThrottle::default(),
    });
    for kind in Kind::ALL {
        tasks.spawn(provider.clone().watch(kind));
    }
    let workers = tasks.clone();
    tasks.spawn(async move {
        // On a partial cache, objects that have not been listed yet would appear to be deleted.
        provider.synced.notified().await;
        info!(provider = provider.settings.provider, "serving OpenMCP's Clusters and AccessRequests");
        for (kind, queue) in RECONCILED.into_iter().zip(provider.queues.clone()) {
            workers.spawn(run_controller(Arc::new(Controller(kind, provider.clone())), queue, MAX_CONCURRENCY));
        }
    });
}

struct Provider {
    settings: Settings,
    env: Env,
    platform: Client,
    tenant: Client,
    state: Mutex<State>,
    /// The queues of [`RECONCILED`].
    queues: [Arc<Queue<ObjectKey>>; 3],
    synced: Notify,
    throttle: LogThrottle,
}

impl Provider {
    fn state(&self) -> MutexGuard<'_, State> {
        // After a panic, the next watch event panics too, which restarts the controllers with new caches.
        self.state.lock().expect("no update of the cache has panicked")
    }

    async fn watch(self: Arc<Self>, kind: Kind) {
        let labels = match kind {
            Kind::Secret | Kind::NativeRequest | Kind::NativeAccess => {
                format!("{MANAGED_LABEL}={}", self.settings.provider)
            }
            Kind::NativeSecret => ACCESS_REQUEST.to_owned(),
            Kind::Profile | Kind::Cluster | Kind::Access | Kind::Purpose => String::new(),
        };
        let api = Api::<DynamicObject>::all_with(self.platform.clone(), &kind.resource());
        let (mut events, mut failures) = (watch_events(api, Config::default().labels(&labels)), 0_u32);
        while let Some(event) = events.next().await {
            match event {
                Ok(event) => {
                    // `Init` precedes the list call, so it is no success.
                    failures = if matches!(event, Event::Init) { failures } else { 0 };
                    self.apply_event(kind, event);
                }
                Err(error) => {
                    let error = error_chain(&error);
                    if self.throttle.record(&error).is_some() {
                        warn!(
                            %error,
                            "the OpenMCP provider cannot watch {}s, retrying; install OpenMCP's CRDs, and on an \
                             external API server apply deploy/openmcp/rbac.yaml",
                            kind.name()
                        );
                    }
                    tokio::time::sleep(exponential(INITIAL_BACKOFF, MAX_BACKOFF, failures)).await;
                    failures = failures.saturating_add(1);
                }
            }
        }
    }

    fn apply_event(&self, kind: Kind, event: Event<DynamicObject>) {
        let event = match event {
            Event::InitApply(object) if !is_relevant(kind, &object) => return,
            Event::Apply(object) if !is_relevant(kind, &object) => Event::Delete(object),
            event => event,
        };
        let (mut state, ends_list) = (self.state(), matches!(event, Event::InitDone));
        for change in state.cache(kind).apply_event(event) {
            self.enqueue(&mut state, kind, &change);
        }
        if ends_list && state.is_synced() {
            self.synced.notify_one();
        }
    }

    fn enqueue(&self, state: &mut State, kind: Kind, change: &Change<DynamicObject>) {
        let [profiles, clusters, access] = &self.queues;
        for (kind, key) in state.index(kind, change) {
            match kind {
                Kind::Purpose => profiles.add(ObjectKey::cluster_wide(self.settings.profile_of(&key.name))),
                Kind::Profile => profiles.add(key),
                Kind::Cluster => clusters.add(key),
                _ => access.add(key),
            }
        }
    }

    /// Sends a write and caches its result, so that the next decision sees it.
    async fn apply(&self, write: &Write) -> Result<(), kube::Error> {
        // An operator who withdraws the tenant's permissions must not prevent a revocation.
        let client = match (write.kind, &write.action) {
            (Kind::NativeRequest, _) | (Kind::NativeAccess, Action::Create(_) | Action::Patch(_)) => &self.tenant,
            _ => &self.platform,
        };
        let written = match client.request_text(request(write).map_err(kube::Error::BuildRequest)?).await {
            Err(error) if is_not_found(&error) && matches!(write.action, Action::Delete { .. }) => None,
            response => Some(serde_json::from_str::<DynamicObject>(&response?).map_err(kube::Error::SerdeError)?),
        };
        let mut state = self.state();
        let change = match (&write.action, written) {
            (Action::Delete { uid }, written) if !written.as_ref().is_some_and(is_terminating) => {
                state.cache(write.kind).forget(&write.key, uid)
            }
            (_, written) => written.and_then(|object| state.cache(write.kind).apply_response(object)),
        };
        if let Some(change) = change {
            self.enqueue(&mut state, write.kind, &change);
        }
        Ok(())
    }
}

/// The controller of one of the [`RECONCILED`] kinds.
struct Controller(Kind, Arc<Provider>);

#[async_trait]
impl Reconcile for Controller {
    fn name(&self) -> &'static str {
        match self.0 {
            Kind::Profile => "openmcp-profiles",
            Kind::Cluster => "openmcp-clusters",
            _ => "openmcp-access",
        }
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let (Controller(kind, provider), mut rejections) = (self, Vec::<Rejection>::new());
        for _ in 0..MAX_STEPS {
            let (settings, now) = (&provider.settings, provider.env.now());
            let plan = translate::decide(
                &Input { settings, state: &provider.state(), now, rejections: &rejections },
                *kind,
                key,
            );
            let write = match plan {
                Plan::Write(write) => write,
                // Nothing reports that a rejected write would now succeed.
                Plan::Done(_) if !rejections.is_empty() => break,
                Plan::Done(at) => return Ok(at.map_or(Next::Change, |at| Next::After(provider.env.until(at)))),
            };
            match provider.apply(&write).await {
                Err(kube::Error::Api(status))
                    if is_rejection(&write, status.code) && !rejections.iter().any(|it| it.concerns(&write)) =>
                {
                    rejections.push(Rejection { write, code: status.code, message: status.message });
                }
                result => result?,
            }
        }
        Ok(Next::After(Duration::ZERO))
    }
}

/// Returns whether the status code needs a user's attention, unlike a lost race or an overloaded server.
fn is_rejection(write: &Write, code: u16) -> bool {
    matches!((code, &write.action), (400 | 403 | 422, _) | (404 | 409, Action::Create(_)))
}

fn request(write: &Write) -> Result<http::Request<Vec<u8>>, kube::core::request::Error> {
    let namespace = Some(write.key.namespace.as_str()).filter(|namespace| !namespace.is_empty());
    let (collection, name) =
        (Request::new(DynamicObject::url_path(&write.kind.resource(), namespace)), &write.key.name);
    let field_manager = Some(FIELD_MANAGER.to_owned());
    let patch = PatchParams { field_manager: field_manager.clone(), ..PatchParams::default() };
    match &write.action {
        Action::Create(body) => {
            collection.create(&PostParams { field_manager, dry_run: false }, body.to_string().into())
        }
        Action::Patch(body) => collection.patch(name, &patch, &Patch::Merge(body)),
        Action::PatchStatus(body) => collection.patch_subresource("status", name, &patch, &Patch::Merge(body)),
        Action::Delete { uid } => {
            let preconditions = Preconditions { uid: Some(uid.clone()), resource_version: None };
            collection.delete(name, &DeleteParams::default().preconditions(preconditions))
        }
    }
}

fn impersonate_tenant(platform: Client) -> Client {
    let service = tower::service_fn(move |mut request: http::Request<Body>| {
        request.headers_mut().insert("impersonate-user", HeaderValue::from_static(TENANT));
        let platform = platform.clone();
        async move { platform.send(request).await }
    });
    Client::new(service, "default")
}
