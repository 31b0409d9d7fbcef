//! Records the holder in a target cluster, and rejects the writes of every other instance.
//!
//! # Guarantees
//! A conditional write to the record decides between instances. No write starts more than [`VALIDITY`] after a check has
//! confirmed the holder. Requests in flight and open streams are not interrupted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_core::instance::{HolderRecord, NotHolder, decide_holder};
use allotment_framework::{is_conflict, is_not_found, with_timeout};
use http::{Method, Request, header};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ObjectMeta, PostParams};
use kube::client::Body;
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tracing::info;

use super::current::{CurrentInstance, Shared, created};

const HOLDER: &str = "allotment.dev/holder";
const TAKEN_OVER_AT: &str = "allotment.dev/taken-over-at";
/// The time for which one check covers further writes.
const VALIDITY: Duration = Duration::from_secs(1);

/// The kind of the empty object whose annotations name the holder. Each platform has its own.
#[derive(Clone, Copy, Debug)]
pub enum RecordKind {
    /// For a host, where the platform can write no other cluster-scoped kind.
    Namespace,
    /// For a cluster with tenants, who can often change namespaces.
    ClusterRole,
}

/// The reason why a write was not sent.
#[derive(Debug, thiserror::Error)]
pub enum FenceError {
    /// The instance does not hold the target.
    #[error(transparent)]
    NotHolder(#[from] NotHolder),
    /// A record could not be read or written.
    #[error("cannot check which instance of the platform holds the cluster")]
    Request(#[from] kube::Error),
}

/// The connection of one instance to one target cluster.
#[derive(Clone)]
pub struct Fence {
    instance: CurrentInstance,
    target: Client,
    kind: RecordKind,
    created: Timestamp,
    /// Whether the target needs no record until there has been a takeover.
    is_lazy: bool,
    confirmed_at: Arc<Mutex<Option<Instant>>>,
}

impl Fence {
    /// Creates a fence for the cluster that `object` refers to. Without one, the cluster counts as newer than any backup.
    pub fn new(instance: &CurrentInstance, target: Client, kind: RecordKind, object: Option<&ObjectMeta>) -> Self {
        let created = object.map_or(Timestamp::MAX, created);
        Fence { instance: instance.clone(), target, kind, created, is_lazy: false, confirmed_at: Arc::default() }
    }

    /// Creates a fence for a cluster that the platform created. No other instance can add it, so only a takeover is recorded.
    pub(crate) fn of_own_cluster(instance: &CurrentInstance, target: Client) -> Self {
        Fence { is_lazy: true, ..Fence::new(instance, target, RecordKind::ClusterRole, None) }
    }

    /// Returns a client that calls [`Self::hold`] before each request that can change the cluster.
    pub fn client(&self) -> Client {
        let fence = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let fence = fence.clone();
            let is_write = is_write(&request);
            async move {
                if is_write {
                    // The caller must not mistake the status of a failed check for that of its own request.
                    fence.hold().await.map_err(|error| kube::Error::Service(Box::new(error)))?;
                }
                fence.target.send(request).await
            }
        });
        Client::new(service, self.target.default_namespace())
    }

    /// Confirms that this instance holds the cluster, and claims it if it may.
    pub async fn hold(&self) -> Result<(), FenceError> {
        let Some(shared) = &self.instance.0 else { return Ok(()) };
        let mut confirmed_at = self.confirmed_at.lock().await;
        if confirmed_at.is_none_or(|at| at.elapsed() >= VALIDITY) {
            match Box::pin(self.ensure_record(shared)).await {
                // Another controller or replica has usually just written the same record.
                Err(FenceError::Request(error)) if is_conflict(&error) => Box::pin(self.ensure_record(shared)).await?,
                result => result?,
            }
            *confirmed_at = Some(Instant::now());
        }
        Ok(())
    }

    /// Deletes the record. Fails unless this instance holds the cluster.
    pub(crate) async fn release(&self) -> kube::Result<()> {
        let Some(shared) = &self.instance.0 else { return Ok(()) };
        let (api, record) = self.kind.locate(self.client(), &shared.platform_id);
        match api.delete(&record.name_any(), &DeleteParams::default()).await {
            Err(error) if !is_not_found(&error) => Err(error),
            _ => Ok(()),
        }
    }

    async fn ensure_record(&self, shared: &Shared) -> Result<(), FenceError> {
        let instance = shared.ensure().await?;
        let (api, empty) = self.kind.locate(self.target.clone(), &shared.platform_id);
        let name = empty.name_any();
        let params = PostParams::default();
        let mut object = with_timeout(api.get_opt(&name)).await?.unwrap_or(empty);
        let current = parse(object.annotations());
        let desired = decide_holder(&instance, self.created, current.as_ref(), shared.env.now())?;
        if current.as_ref() == Some(&desired) || (self.is_lazy && desired.taken_over_at.is_none()) {
            return Ok(());
        }
        object.annotations_mut().extend(render(desired));
        match object.resource_version() {
            Some(_) => with_timeout(api.replace(&name, &params, &object)).await?,
            None => with_timeout(api.create(&params, &object)).await?,
        };
        if let Some(former) = current.filter(|former| former.instance != instance.id) {
            info!(former = former.instance, "took over a cluster from another instance of the platform");
            // Let the former holder's last check expire.
            sleep(VALIDITY).await;
        }
        Ok(())
    }
}

impl CurrentInstance {
    /// Returns the annotations that an object of the platform in an outside system must get before this instance uses it.
    /// As in [`Fence::of_own_cluster`], only a takeover is recorded.
    pub(crate) async fn desired_holder(
        &self,
        annotations: &BTreeMap<String, String>,
    ) -> Result<Option<BTreeMap<String, String>>, FenceError> {
        let Some(shared) = &self.0 else { return Ok(None) };
        let current = parse(annotations);
        // An instance that has lost the object needs an ID before it can take it back.
        let instance = if current.is_some() { shared.ensure().await? } else { shared.read().await? };
        let desired = decide_holder(&instance, Timestamp::MAX, current.as_ref(), shared.env.now())?;
        Ok((desired.taken_over_at.is_some() && current.as_ref() != Some(&desired)).then(|| render(desired)))
    }
}

impl RecordKind {
    /// Returns the API of a platform's record, and the object without a holder.
    fn locate(self, target: Client, platform_id: &str) -> (Api<DynamicObject>, DynamicObject) {
        let (resource, prefix, label) = match self {
            // The host's admission policy requires this prefix and label.
            RecordKind::Namespace => {
                let label = ("pod-security.kubernetes.io/enforce".to_owned(), "restricted".to_owned());
                (ApiResource::erase::<Namespace>(&()), "allot-v-holder", Some(label))
            }
            RecordKind::ClusterRole => (ApiResource::erase::<ClusterRole>(&()), "allot-holder", None),
        };
        let mut object = DynamicObject::new(&format!("{prefix}-{platform_id}"), &resource).data(json!({}));
        object.labels_mut().extend(label);
        (Api::all_with(target, &resource), object)
    }
}

fn render(record: HolderRecord) -> BTreeMap<String, String> {
    let taken_over_at = record.taken_over_at.map(|time| (TAKEN_OVER_AT.to_owned(), time.to_string()));
    taken_over_at.into_iter().chain([(HOLDER.to_owned(), record.instance)]).collect()
}

fn parse(annotations: &BTreeMap<String, String>) -> Option<HolderRecord> {
    let taken_over_at = annotations.get(TAKEN_OVER_AT).and_then(|time| time.parse().ok());
    Some(HolderRecord { instance: annotations.get(HOLDER)?.clone(), taken_over_at })
}

/// `exec`, `attach` and `portforward` can be GET requests. An access review is a POST that stores nothing.
fn is_write(request: &Request<Body>) -> bool {
    request.headers().contains_key(header::UPGRADE)
        || (request.method() != Method::GET && !request.uri().path().starts_with("/apis/authorization.k8s.io/"))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use allotment_machinery::sync::IgnorePoison as _;

    use super::*;
    use allotment_framework::{error_chain, fixed_env};

    #[tokio::test(start_paused = true)]
    async fn former_holder_can_only_read() {
        let holder = Arc::new(std::sync::Mutex::new("own"));
        let recorded = holder.clone();
        // One object serves as both the instance and the holder's record.
        let respond = tower::service_fn(move |_: Request<Body>| {
            let metadata = json!({"annotations": {HOLDER: *recorded.lock().ignore_poison()}});
            let body = json!({"metadata": metadata, "data": {"id": "own"}}).to_string().into_bytes();
            async move { Ok::<_, Infallible>(http::Response::new(Body::from(body))) }
        });
        let (server, instance) = (Client::new(respond, "default"), CurrentInstance::new("p".into(), fixed_env()));
        instance.set_client(&server);
        let client = Fence::new(&instance, server, RecordKind::Namespace, None).client();
        for name in ["own", "other"] {
            *holder.lock().ignore_poison() = name;
            tokio::time::advance(VALIDITY).await;
            for (request, is_fenced) in [
                (Request::get("/api/v1/pods"), false),
                (Request::post("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"), false),
                (Request::delete("/api/v1/namespaces/n"), true),
                (Request::post("/api/v1/namespaces/n/serviceaccounts/s/token"), true),
                (Request::get("/api/v1/namespaces/n/pods/p/exec").header(header::UPGRADE, "websocket"), true),
            ] {
                let error = client.send(request.body(Body::empty()).unwrap()).await.err();
                let names_the_fix = error.map(|error| error_chain(&error).contains("allot take-over"));
                assert_eq!(names_the_fix, (is_fenced && name == "other").then_some(true));
            }
        }
    }
}
